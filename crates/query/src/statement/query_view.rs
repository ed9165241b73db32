//! `CREATE VIEW` over any query: its text with exact names, its sources and its columns.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Query, Select, SelectItem, TableFactor, VisitorMut,
};

use alluvium_relations::identity::{key_named, table_reference};
use alluvium_relations::lower::result::with_output_names;
use alluvium_relations::name_lookup::{TableOrView, names_in, query_view};
use alluvium_relations::schemas;
use alluvium_relations::view::settings::stored_query;
use alluvium_relations::view_sources::{Renamed, argument, of_argument};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::Reading;
use alluvium_sql::syntax::printed;
use alluvium_sql::syntax::table_calls::TableCall;
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_sql::syntax::{
    MAIN, has_parameter, normalized, quoted, quoted_if_needed, split_version, tables_in,
};
use alluvium_sql::{StarExpansion, parser};
use alluvium_types::{Definition, Incarnation, QueryView, ViewSource};

use super::Change;
use super::create_table::name_calls;
use super::ddl::{Ddl, DdlAction};
use crate::plan::Planner;

const AS_OF: &str = "AS OF in a view; read the view AS OF an index";

impl Planner {
    /// The owner is left to the engine.
    pub(super) async fn query_view(
        &self,
        (name, replaces, columns): (String, bool, &[Ident]),
        query: Query,
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let (view, _) = self.stored_view(&name, columns, query, within.0, within.1).await?;
        let name =
            name.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))?;
        let put = DdlAction::Define(Definition::PutQueryView { name, view, replaces });
        Ok(Change::Define(Ddl { statement: "CREATE VIEW", actions: vec![put] }))
    }

    /// Returns the definition of a view, and the columns of its result.
    pub(super) async fn stored_view(
        &self,
        name: &str,
        columns: &[Ident],
        mut query: Query,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(QueryView, SchemaRef), Error> {
        if has_parameter(&query) {
            return Err(invalid("a view cannot have parameters"));
        }
        let query = &mut query;
        let mut names = names_in(&tables_in(query), scope)?;
        names.names_main = true;
        names.fold(query);
        query.walk_all(&mut QuoteCapitals);
        query.walk_all(&mut QualifySeries);
        name_calls(query);

        let mut calls = BindCalls { scope, tables: Vec::new(), columns: BTreeSet::new() };
        if let ControlFlow::Break(error) = query.walk_mut(&mut calls) {
            return Err(error);
        }
        let (mut sources, is_temporary) = (BTreeMap::new(), schemas::is_temporary(name));
        let tables = names.tables().map(|(schema, table)| schemas::stored(schema, table));
        for written in tables.chain(calls.tables) {
            if schemas::is_temporary(&written) && !is_temporary {
                return Err(unsupported("a permanent view over a temporary table or view"));
            }
            sources.insert(written.clone(), source(written, scope)?);
        }
        if is_temporary {
            query.walk_all(&mut by_reference(sources.values_mut(), scope)?);
        }
        let mode = scope.stored_mode()?;
        let (query, sources) =
            (stored_query(&mode, &printed(query)), sources.into_values().collect());
        let mut view = QueryView { query, columns: Vec::new(), sources, owner: None };
        let mut lowered =
            self.plan_definition((&view, Reading::AsWritten), scope, memory_bytes).await?;
        if !lowered.stars.is_empty() {
            view.query = stored_query(&mode, &ExpandStars(&lowered.stars).apply(&view.query)?);
            lowered = self.plan_definition((&view, Reading::Stored), scope, memory_bytes).await?;
        }
        let used = &lowered.referenced | &calls.columns;
        for source in &mut view.sources {
            source.used = source.columns.iter().filter(|it| used.contains(*it)).cloned().collect();
        }
        let result = with_output_names(lowered.plan.schema().inner());
        let result = lowered.described(&result, scope.mode.dialect);
        view.columns = described(&result, columns)?;
        Ok((view, result))
    }
}

fn source(written: String, scope: &QueryScope) -> Result<ViewSource, Error> {
    if split_version(&written).version.is_some() {
        return Err(unsupported(AS_OF));
    }
    let columns = match query_view(&written, true, scope)? {
        Some((_, record)) => record.view.columns.into_iter().map(|field| field.name).collect(),
        None => {
            let found = TableOrView::by_name(&written, scope.at, scope)?.map(|it| it.arrow());
            found.iter().flat_map(|it| it.fields()).map(|field| field.name().clone()).collect()
        }
    };
    match written.parse() {
        Ok(name) => Ok(ViewSource { written, name, columns, used: Vec::new() }),
        Err(error) => Err(invalid(format!("{error}"))),
    }
}

/// Makes a temporary view name committed tables by reference: the log does not know the view, so no
/// rename can update it.
fn by_reference<'a>(
    sources: impl Iterator<Item = &'a mut ViewSource>,
    scope: &QueryScope,
) -> Result<Renamed, Error> {
    let mut renamed = Vec::new();
    for source in sources {
        let key = key_named(source.name.as_str(), scope.at, scope)?;
        if let Some(key) = key.filter(|key| key.incarnation != Incarnation::UNMADE) {
            let name = std::mem::replace(&mut source.written, table_reference(key));
            renamed.push((name, vec![MAIN.to_owned(), quoted(&source.written)]));
        }
    }
    Ok(Renamed(renamed))
}

/// Gives the table of each table function its exact name, and collects what the functions read.
struct BindCalls<'a> {
    scope: &'a QueryScope,
    tables: Vec<String>,
    columns: BTreeSet<String>,
}

impl BindCalls<'_> {
    fn bind(&mut self, mut call: TableCall<'_>) -> Result<(), Error> {
        let computed = || unsupported("a computed name in a table function of a view");
        let argument = argument(&call.table().ok_or_else(computed)?, self.scope)?;
        if argument.name().version.is_some() {
            return Err(unsupported(AS_OF));
        }
        let name = of_argument(&argument, self.scope.at, self.scope)?.found.name().to_owned();
        let (schema, table) = schemas::split(&name, self.scope)?;
        call.set_table(format!("{}.{}", quoted_if_needed(schema), quoted_if_needed(table)));
        for column in call.columns() {
            self.columns.insert(column.ok_or_else(computed)?);
        }
        self.tables.push(name);
        Ok(())
    }
}

impl VisitorMut for BindCalls<'_> {
    type Break = Error;

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        match TableCall::of(factor).map(|call| self.bind(call)) {
            Some(Err(error)) => ControlFlow::Break(error),
            Some(Ok(())) | None => ControlFlow::Continue(()),
        }
    }
}

/// Writes out each `*` that would have another order in a stored text.
struct ExpandStars<'a>(&'a [StarExpansion]);

impl ExpandStars<'_> {
    fn apply(mut self, text: &str) -> Result<String, Error> {
        let mut query = parser::stored_query(text)?;
        query.walk_all(&mut self);
        Ok(printed(&query))
    }
}

impl VisitorMut for ExpandStars<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let column = |parts: &Vec<String>| {
            let parts = parts.iter().map(|part| Ident::with_quote('"', part));
            SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts.collect()))
        };
        for item in std::mem::take(&mut select.projection) {
            let is_at = |at| matches!(&item, SelectItem::Wildcard(it) if it.wildcard_token.0.span.start == at);
            match self.0.iter().find(|(at, _)| is_at(*at)) {
                Some((_, names)) => select.projection.extend(names.iter().map(column)),
                None => select.projection.push(item),
            }
        }
        ControlFlow::Continue(())
    }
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

/// Keeps `generate_series` returning rows in the stored text: see [`Reading`].
struct QualifySeries;

impl VisitorMut for QualifySeries {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Function(call) = expr
            && call.name.to_string().trim_matches('"') == "generate_series"
        {
            call.name = ["pg_catalog", "generate_series"].map(Ident::new).to_vec().into();
        }
        ControlFlow::Continue(())
    }
}
