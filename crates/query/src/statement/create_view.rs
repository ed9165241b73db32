//! `CREATE VIEW` and `ALTER VIEW ... ROTATE KEY`.
//!
//! A view that selects columns and rows of one table or view is stored as that, and may have
//! redactions. Its filter is planned here, to check it. Any other is a `query_view`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema as ArrowSchema, SchemaRef};
use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Distinct, Expr, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr,
    VisitorMut,
};

use alluvium_relations::condition::condition;
use alluvium_relations::condition::{with_declared_types, with_marks};
use alluvium_relations::name_lookup::{TableOrView, names_in, qualify, table_not_found};
use alluvium_relations::schemas::{self, is_temporary};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::corrections::guarded_filter;
use alluvium_semantics::error::{Error, invalid, nearest, unsupported};
use alluvium_semantics::functions::json::cast_name;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::ddl::{CreateView, ParsedView};
use alluvium_sql::syntax::calls::call;
use alluvium_sql::syntax::printed;
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_sql::syntax::{Relation, normalized, tables_in};
use alluvium_types::{DataType, Footing, RowFilter, Schema, ViewColumn, ViewDefinition};

use super::ddl::{Ddl, DdlAction};
use super::{Change, Unqualified, plain_table};
use crate::exec::error_mapping::from_datafusion;
use crate::plan::Planner;
use crate::plan::columns::declared_types;

impl Planner {
    /// Takes a statement about a view apart.
    pub(crate) async fn view_change(
        &self,
        text: ParsedView,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        match text {
            ParsedView::Rotate { name } => {
                Ok(Change::RotateKey { name: self.view_named(&name, scope)? })
            }
            ParsedView::Materialized(parsed) => {
                Box::pin(self.materialized_ddl(parsed, scope, memory_bytes)).await
            }
            ParsedView::Create(view) => {
                let CreateView { name, replaces, columns, mut query, redactions } = *view;
                self.rewrite_view_dates(&mut query, scope).await?;
                let name = schemas::new_name(&Relation { parts: name }, scope)?;
                if is_temporary(&name) {
                    if !redactions.is_empty() {
                        return Err(unsupported("redaction in a temporary view"));
                    }
                    let view = (name, replaces, columns.as_slice());
                    return self.query_view(view, query, (scope, memory_bytes)).await;
                }
                let (mut definition, footing) =
                    match self.definition(query.clone(), scope, memory_bytes) {
                        Err(Error::NotSupported { .. } | Error::Predicate { .. })
                            if redactions.is_empty() =>
                        {
                            let view = (name, replaces, columns.as_slice());
                            return self.query_view(view, query, (scope, memory_bytes)).await;
                        }
                        simple => simple?,
                    };
                if !columns.is_empty() && columns.len() != definition.columns.len() {
                    let (named, shown) = (columns.len(), definition.columns.len());
                    let message = format!(
                        "the number of column names ({named}) does not match the number of \
                         columns in the query ({shown})"
                    );
                    return Err(invalid(message));
                }
                for (column, name) in definition.columns.iter_mut().zip(&columns) {
                    column.name = normalized(name);
                }
                for (column, redaction) in redactions {
                    let is_named = |shown: &&mut ViewColumn| match column.quote_style {
                        Some(_) => shown.name == column.value,
                        None => shown.name.eq_ignore_ascii_case(&column.value),
                    };
                    let mut shown = definition.columns.iter_mut().filter(is_named);
                    match (shown.next(), shown.next()) {
                        (Some(only), None) if only.redaction.is_none() => {
                            only.redaction = Some(redaction);
                        }
                        (Some(_), _) => {
                            let name = column.value;
                            return Err(invalid(format!("column {name:?} is redacted twice")));
                        }
                        (None, _) => {
                            let (name, suggestion) = (column.value, None);
                            return Err(Error::ColumnNotFound { name, suggestion });
                        }
                    }
                }
                let actions = vec![DdlAction::PutView { name, definition, footing, replaces }];
                Ok(Change::Define(Ddl { statement: "CREATE VIEW", actions }))
            }
        }
    }

    /// Finds a view that a statement names.
    pub(crate) fn view_named(
        &self,
        name: &[Ident],
        scope: &Arc<QueryScope>,
    ) -> Result<String, Error> {
        let relation = qualify(&Relation { parts: name.to_vec() }, scope)?;
        let word = relation.name().name;
        match TableOrView::named(&word, relation.is_quoted(), scope.at, scope)? {
            Some(TableOrView::View(view)) => Ok(view.name.to_string()),
            Some(TableOrView::Dataset(_)) => Err(invalid(format!("{word:?} is not a view"))),
            None => Err(table_not_found(&word, scope.at, scope)?),
        }
    }

    /// Checks that a query is columns and rows of one table, and says which, and of what.
    fn definition(
        &self,
        mut query: Query,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(ViewDefinition, Footing), Error> {
        names_in(&tables_in(&query), scope)?.fold(&mut query);
        let is_whole = query.with.is_none()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
            && query.fetch.is_none();
        let SetExpr::Select(select) = *query.body else { return Err(unsupported_definition()) };
        if !is_whole || !is_plain(&select) {
            return Err(unsupported_definition());
        }
        let [from] = select.from.as_slice() else { return Err(unsupported_definition()) };
        let table = plain_table(from).map_err(|_not_one| unsupported_definition())?;
        let relation = Relation::of(table).ok_or_else(unsupported_definition)?;
        let named = qualify(&relation, scope)?.name();
        if is_temporary(&named.name) {
            return Err(unsupported_definition());
        }
        // One with an index has an alias by now, and was refused above.
        assert!(named.version.is_none(), "a plain table has no index");
        let found = TableOrView::named(&named.name, true, scope.at, scope)?;
        let missing = || Err(table_not_found(&named.name, scope.at, scope)?);
        let found = found.map_or_else(missing, Ok)?;
        let base = found.arrow();
        let hidden = match &found {
            TableOrView::Dataset(table) => table.hidden_column(&scope.sources.view)?,
            TableOrView::View(_) => None,
        };
        let columns = columns_of(select.projection, &relation.name().name, &base, hidden)?;
        let filter = select.selection.map(|mut filter| {
            filter.walk_all(&mut Unqualified { table });
            if let TableOrView::Dataset(table) = &found {
                filter.walk_all(&mut FormatLiterals(&table.schema));
            }
            let predicate = printed(&filter);
            let state = self.state(scope, memory_bytes)?;
            let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
            let formats = |column: &str| match &found {
                TableOrView::Dataset(table) => table.format_of(column),
                TableOrView::View(_) => None,
            };
            let table =
                TableOrView::by_name(found.name(), scope.at, scope)?.map_or_else(missing, Ok)?;
            let declared = declared_types(&table.into_provider(scope.at, scope))?;
            let marked = with_declared_types(&with_marks(&base, &formats), &declared);
            let mode = scope.stored_mode()?;
            let planned =
                row_filter((&state, &mode), &base, &marked, &predicate).map_err(recovered)?;
            let columns: BTreeSet<String> =
                planned.column_refs().into_iter().map(|column| column.name.clone()).collect();
            Ok::<_, Error>(RowFilter {
                predicate: mode.rules().stored(&predicate),
                columns: columns.into_iter().collect(),
            })
        });
        let base = found.name().parse().expect("it was found by this name");
        Ok((ViewDefinition { base, columns, filter: filter.transpose()? }, found.footing()))
    }
}

/// Plans a row filter. It is evaluated in UTC, so it must mean the same in the session's zone.
fn row_filter(
    (state, mode): (&SessionState, &SqlMode),
    columns: &SchemaRef,
    marked: &ArrowSchema,
    text: &str,
) -> datafusion::error::Result<datafusion::logical_expr::Expr> {
    let planned = |mode: &SqlMode| condition((state, mode), columns, marked.clone(), &text.into());
    let evaluated = |mode: &SqlMode| {
        guarded_filter(planned(mode)?, Arc::clone(columns).try_into()?, state, mode)
    };
    if mode.zone.is_some()
        && evaluated(mode)? != evaluated(&SqlMode { zone: None, ..mode.clone() })?
    {
        return Err(unsupported("redaction with a filter that depends on the time zone; write offsets, or set the time zone to UTC").into());
    }
    planned(mode)
}

/// Returns the columns that a query shows of a table.
fn columns_of(
    projection: Vec<SelectItem>,
    table: &str,
    base: &SchemaRef,
    hidden: Option<usize>,
) -> Result<Vec<ViewColumn>, Error> {
    let column = |name: &Ident, shown: &str| {
        if base.index_of(&name.value).is_err() {
            let suggestion =
                nearest(&name.value, base.fields().iter().map(|field| field.name().as_str()));
            return Err(Error::ColumnNotFound { name: name.value.clone(), suggestion });
        }
        let (name, source) = (shown.to_owned(), name.value.clone());
        Ok(ViewColumn { name, source, redaction: None })
    };
    let mut columns = Vec::new();
    for item in projection {
        #[expect(clippy::wildcard_enum_match_arm, reason = "a view shows columns alone")]
        match item {
            SelectItem::Wildcard(_) => {
                let shown = base.fields().iter().enumerate().filter(|it| Some(it.0) != hidden);
                let all = shown.map(|(_, field)| {
                    let (name, source) = (field.name().clone(), field.name().clone());
                    ViewColumn { name, source, redaction: None }
                });
                columns.extend(all);
            }
            SelectItem::UnnamedExpr(expr) => {
                let name = only_name(&expr, table)?;
                columns.push(column(name, &name.value)?);
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                columns.push(column(only_name(&expr, table)?, &normalized(&alias))?);
            }
            _ => return Err(unsupported_definition()),
        }
    }
    Ok(columns)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a view shows columns alone")]
fn only_name<'a>(expr: &'a Expr, table: &str) -> Result<&'a Ident, Error> {
    match expr {
        Expr::Identifier(name) => Ok(name),
        Expr::CompoundIdentifier(parts) => match parts.as_slice() {
            [.., of, name] if of.value.eq_ignore_ascii_case(table) => Ok(name),
            // A field of a column is not the column that has the same name.
            _ => Err(unsupported_definition()),
        },
        _ => Err(unsupported_definition()),
    }
}

fn is_plain(select: &Select) -> bool {
    let is_ungrouped = matches!(&select.group_by, GroupByExpr::Expressions(by, modifiers)
        if by.is_empty() && modifiers.is_empty());
    let is_distinct = matches!(select.distinct, Some(Distinct::Distinct | Distinct::On(_)));
    is_ungrouped
        && !is_distinct
        && select.having.is_none()
        && select.qualify.is_none()
        && select.top.is_none()
        && select.into.is_none()
        && select.lateral_views.is_empty()
        && select.named_window.is_empty()
        && select.connect_by.is_empty()
        && select.sort_by.is_empty()
        && select.cluster_by.is_empty()
        && select.distribute_by.is_empty()
}

fn unsupported_definition() -> Error {
    unsupported(
        "redaction in this view; a view with redactions selects columns from one table, or from a \
         view of that kind, with an optional WHERE clause",
    )
}

/// Casts the literals that a filter compares with a `uuid` or JSON column. A stored filter is
/// planned alone, where such a column is plain text.
struct FormatLiterals<'a>(&'a Schema);

impl VisitorMut for FormatLiterals<'_> {
    type Break = ();

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others compare nothing")]
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let operands: Vec<&mut Expr> = match expr {
            Expr::BinaryOp { left, op: BinaryOperator::Eq | BinaryOperator::NotEq, right } => {
                vec![left, right]
            }
            Expr::InList { expr, list, .. } => [expr.as_mut()].into_iter().chain(list).collect(),
            _ => Vec::new(),
        };
        let format = operands.iter().find_map(|operand| {
            let Expr::Identifier(name) = operand else { return None };
            let DataType::Formatted(format) = self.0.field(&name.value)?.data_type else {
                return None;
            };
            Some(format)
        });
        for operand in operands.into_iter().filter(|it| matches!(it, Expr::Value(_))) {
            if let Some(format) = format {
                *operand = call(cast_name(format), vec![operand.clone()]);
            }
        }
        ControlFlow::Continue(())
    }
}
