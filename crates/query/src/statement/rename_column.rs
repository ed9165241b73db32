//! `RENAME COLUMN` under views. They keep their columns and their results.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Ident, TableAlias, TableFactor, VisitorMut};

use alluvium_relations::schemas;
use alluvium_relations::view::settings::{of_stored_query, stored_query};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::{self, Fragment, compose, parse_predicate};
use alluvium_sql::syntax::check::Columns;
use alluvium_sql::syntax::table_calls::TableCall;
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_sql::syntax::{Relation, exact, printed, quoted_if_needed};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, Rules, ViewSource};

use super::spelled;

/// Returns whether a view reads a column of a table.
pub(super) fn is_read_by_view(
    table: &DatasetAt,
    column: &str,
    scope: &QueryScope,
) -> Result<bool, Error> {
    let (view, name) = (scope.sources.view.as_ref(), &table.record.name);
    let is_simple = catalog::views(view)?.iter().map(|(_, record)| &record.definition).any(|it| {
        let filtered = it.filter.iter().flat_map(|filter| &filter.columns);
        it.base == *name
            && it.columns.iter().map(|it| &it.source).chain(filtered).any(|it| it == column)
    });
    let mut sources =
        catalog::stored_queries(view)?.into_iter().flat_map(|(_, record)| record.view.sources);
    Ok(is_simple || sources.any(|it| it.name == *name && it.used.iter().any(|it| it == column)))
}

/// Returns the new SQL of the views that name a column. One that a table function reads the column
/// for gets none, and so refuses the rename.
pub(super) fn view_texts(
    table: &DatasetAt,
    (column, to): (&str, &str),
    scope: &QueryScope,
) -> Result<Vec<(DatasetName, String)>, Error> {
    let (view, mut texts) = (scope.sources.view.as_ref(), Vec::new());
    for name in catalog::dependents(view, &table.record.name)? {
        let filter = catalog::view_named(view, &name)?.and_then(|record| record.definition.filter);
        if let Some(filter) = filter.filter(|it| it.columns.iter().any(|it| it == column)) {
            let (rules, text) = Rules::of_stored(&filter.predicate);
            let mut condition = parse_predicate(text)?.expr;
            condition.walk_all(&mut Columns(|word: &Ident| {
                let is_meant = spelled(&table.arrow, word).is_ok_and(|it| it == column);
                Ok::<_, Error>(if is_meant { exact(to) } else { word.clone() })
            }));
            texts.push((name, rules.stored(&printed(&condition))));
        } else if let Some(record) = catalog::stored_query(view, &name)? {
            let mut sources = record.view.sources;
            sources
                .retain(|it| it.name == table.record.name && it.used.iter().any(|it| it == column));
            let (mode, text) = of_stored_query(&record.view.query);
            let query = &mut *parser::stored_query(text)?;
            if !sources.is_empty()
                && query.walk_mut(&mut UnderOldName { sources, column, to }).is_continue()
            {
                texts.push((name, stored_query(&mode, &printed(query))));
            }
        }
    }
    Ok(texts)
}

/// Replaces a source of a view by a subquery in which a renamed column has its old name.
struct UnderOldName<'a> {
    sources: Vec<ViewSource>,
    column: &'a str,
    to: &'a str,
}

impl VisitorMut for UnderOldName<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        // A subquery has no schema to qualify its columns with.
        let is_source = |parts: &[Ident]| {
            self.sources
                .iter()
                .any(|it| it.written == schemas::stored(&parts[0].value, &parts[1].value))
        };
        if let Expr::CompoundIdentifier(parts) = expr
            && 2 < parts.len()
            && is_source(parts)
        {
            parts.remove(0);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if TableCall::of(factor).is_some() {
            return ControlFlow::Break(());
        }
        let TableFactor::Table { name, alias, .. } = factor else {
            return ControlFlow::Continue(());
        };
        let parts = Relation::of(name).map(|it| it.parts).unwrap_or_default();
        let [schema, table] = &parts[..] else { return ControlFlow::Continue(()) };
        let written = schemas::stored(&schema.value, &table.value);
        let Some(source) = self.sources.iter().find(|it| it.written == written) else {
            return ControlFlow::Continue(());
        };
        if alias.as_ref().is_some_and(|it: &TableAlias| !it.columns.is_empty()) {
            return ControlFlow::Break(());
        }
        let word =
            |name: &str| Fragment::expr(Expr::Identifier(Ident::new(quoted_if_needed(name))));
        let items = source.used.iter().map(|it| match it == self.column {
            true => compose("{} AS {}", [word(self.to), Fragment::name(it)]),
            false => word(it),
        });
        let rows = compose("SELECT {} FROM {}", [Fragment::list(items), Fragment::path(&parts)]);
        let name = exact(&alias.as_ref().map_or(table, |it| &it.name).value);
        *factor = TableFactor::Derived {
            lateral: false,
            subquery: rows.into_query().into(),
            alias: Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None }),
            sample: None,
        };
        ControlFlow::Continue(())
    }
}
