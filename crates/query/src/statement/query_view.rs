//! `CREATE VIEW` over any query: its text with exact names, its sources and its columns.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::{Expr as PlanExpr, LogicalPlan};
use datafusion::sql::sqlparser::ast::{Expr, Ident, Statement, VisitorMut};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use alluvium_types::{Definition, QueryView, ViewSource};

use super::Change;
use super::create_table::name_calls;
use super::ddl::{Ddl, DdlAction};
use crate::error::{Error, invalid, unsupported};
use crate::name_lookup::{TableOrView, names_in, query_view};
use crate::parse::walk::WalkMut as _;
use crate::parse::{
    NameSchemas, Parsed, keep_printable, normalized, split_version, sql_statement_mut,
};
use crate::plan::Planner;
use crate::plan::formats::with_formats;
use crate::rewrite::duplicate_columns::with_output_names;
use crate::schemas;
use crate::scope::QueryScope;

impl Planner {
    /// The owner is left to the engine.
    pub(super) async fn query_view(
        &self,
        (name, replaces, columns): (String, bool, &[Ident]),
        mut tokens: Vec<TokenWithSpan>,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        if tokens.iter().any(|token| matches!(token.token, Token::Placeholder(_))) {
            return Err(invalid("a view cannot have parameters"));
        }
        tokens.iter_mut().try_for_each(keep_printable)?;
        let parsed = Parsed::of_tokens(tokens)?;
        let names = names_in(&parsed.relations, scope)?;
        let mut statement = parsed.resolve(&names)?;
        let Statement::Query(query) = sql_statement_mut(&mut statement)? else {
            return Err(invalid("a view must be a query"));
        };
        query.walk_all(&mut NameSchemas { names: &names, names_main: true });
        query.walk_all(&mut QuoteCapitals);
        name_calls(query);
        let mut sources = BTreeMap::new();
        for (schema, table) in names.tables() {
            let written = schemas::stored(schema, table);
            if schemas::is_temporary(&written) && !schemas::is_temporary(&name) {
                return Err(unsupported("a permanent view over a temporary table or view"));
            }
            sources.insert(written.clone(), source(written, scope)?);
        }
        let (query, sources) = (query.to_string(), sources.into_values().collect());
        let mut view = QueryView { query, columns: Vec::new(), sources, owner: None };
        let plan = self.plan_definition(&view, scope, memory_bytes).await?;
        let used = column_names(&plan);
        for source in &mut view.sources {
            source.used = source.columns.iter().filter(|it| used.contains(*it)).cloned().collect();
        }
        view.columns =
            described(&with_formats(&with_output_names(plan.schema().inner()), &plan), columns)?;
        let name =
            name.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))?;
        let put = DdlAction::Define(Definition::PutQueryView { name, view, replaces });
        Ok(Change::Define(Ddl { statement: "CREATE VIEW", actions: vec![put] }))
    }
}

fn source(written: String, scope: &QueryScope) -> Result<ViewSource, Error> {
    if split_version(&written).version.is_some() {
        return Err(unsupported("AS OF in a view; read the view AS OF an index"));
    }
    let columns = match query_view(&written, true, scope)? {
        Some((_, record)) => record.view.columns.into_iter().map(|field| field.name).collect(),
        None => {
            let found = TableOrView::by_name(&written, scope.at, scope)?.map(|it| it.arrow());
            found.iter().flat_map(|it| it.fields()).map(|field| field.name().clone()).collect()
        }
    };
    let name = written.parse().expect("it was found by this name");
    Ok(ViewSource { written, name, columns, used: Vec::new() })
}

/// Returns the names of all columns that a plan refers to, whatever their tables.
fn column_names(plan: &LogicalPlan) -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(plan.schema().fields().iter().map(|it| it.name().clone()));
    let walked = plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            expr.apply(|part| {
                if let PlanExpr::Column(column) | PlanExpr::OuterReferenceColumn(_, column) = part {
                    names.insert(column.name.clone());
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    });
    walked.expect("the visitor never fails");
    names
}

/// Returns the columns as the catalog lists them. A type that no table can hold is listed as text.
fn described(result: &Schema, names: &[Ident]) -> Result<Vec<alluvium_types::Field>, Error> {
    if result.fields().len() < names.len() {
        return Err(invalid("the view has more column names than its query has columns"));
    }
    let result = super::create_table::storable(result);
    let column = |(nth, field): (usize, &Arc<Field>)| {
        let field = field.as_ref().clone();
        let name = names.get(nth).map_or_else(|| field.name().clone(), normalized);
        let alone = Schema::new(vec![field.clone().with_name("column")]);
        match alluvium_rows::from_arrow(&alone, &[]) {
            Ok(_) => field.with_name(name),
            Err(_) => Field::new(name, DataType::Utf8, true),
        }
    };
    let columns = Schema::new(result.fields().iter().enumerate().map(column).collect::<Vec<_>>());
    let schema = alluvium_rows::from_arrow(&columns, &[]);
    Ok(schema.map_err(|error| invalid(error.to_string()))?.fields)
}

/// Quotes the names that PostgreSQL would fold, so that the text means the same there.
struct QuoteCapitals;

impl VisitorMut for QuoteCapitals {
    type Break = ();

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no column's name")]
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let names = match expr {
            Expr::Identifier(name) => std::slice::from_mut(name),
            Expr::CompoundIdentifier(names) => names,
            _ => &mut [],
        };
        for name in names.iter_mut().filter(|name| name.value != name.value.to_lowercase()) {
            name.quote_style = Some('"');
        }
        ControlFlow::Continue(())
    }
}
