//! Folds the names of a write, part by part.
//!
//! An unquoted name is spelled as a column or table that its part of the statement can see. The
//! parts are each step, the source of an `INSERT` or a `MERGE`, and the rest of that write. A part
//! knows the result columns of those that it reads, and not their tables.

#![expect(clippy::wildcard_enum_match_arm, reason = "few nodes are writes or name a result")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Cte, Ident, OutputClause, Query, Select, SelectItem, SetExpr, Statement as SqlStatement,
    TableAlias, TableFactor, Visit, Visitor, With,
};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::compose;
use alluvium_sql::syntax::walk::Walk as _;
use alluvium_sql::syntax::{Names, Relation, has_subquery, tables_in};
use alluvium_sql::{postgres_name, write_in};

use super::names::write_of;
use crate::plan::Planner;

pub(super) struct Folder<'a> {
    pub(super) planner: &'a Planner,
    pub(super) scope: &'a QueryScope,
    /// The tables that the statement reads.
    pub(super) read: Vec<Relation>,
    /// The targets of the writes that are still to be folded, in order.
    pub(super) targets: std::vec::IntoIter<Option<(Relation, DatasetAt)>>,
    /// The result columns of the steps so far.
    pub(super) earlier: Vec<String>,
    /// The schema and the name of each table that has been found.
    pub(super) tables: Vec<(String, String)>,
}

fn returning_of(write: &mut SqlStatement) -> &mut [SelectItem] {
    let list = match write {
        SqlStatement::Insert(it) => it.returning.as_mut(),
        SqlStatement::Update(it) => it.returning.as_mut(),
        SqlStatement::Delete(it) => it.returning.as_mut(),
        SqlStatement::Merge(it) => match &mut it.output {
            Some(OutputClause::Returning { select_items, .. }) => Some(select_items),
            _ => None,
        },
        _ => None,
    };
    list.map_or(&mut [], |it| it)
}

/// Exchanges the query that is the source of a write, if it has one, with another.
fn swap_source(write: &mut SqlStatement, other: &mut Option<Box<Query>>) {
    match write {
        SqlStatement::Insert(insert) => std::mem::swap(&mut insert.source, other),
        SqlStatement::Merge(merge) => {
            if let TableFactor::Derived { subquery, .. } = &mut merge.source {
                let other =
                    other.get_or_insert_with(|| compose("SELECT 1", []).into_query().into());
                std::mem::swap(subquery, other);
            }
        }
        _ => {}
    }
}

/// Collects the names that a part of a statement gives to columns.
struct Aliases(Vec<String>);

impl Visitor for Aliases {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.0.extend(select.projection.iter().filter_map(name_of));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } = factor {
            self.0.extend(alias.iter().flat_map(|it| &it.columns).map(|it| it.name.value.clone()));
        }
        ControlFlow::Continue(())
    }
}

fn name_of(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::UnnamedExpr(expr) => Some(postgres_name(expr)),
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        _ => None,
    }
}

/// Returns the names of a folded select list. A `*` counts as all names of its `part`.
fn listed(list: &[SelectItem], part: &impl Visit, names: &Names) -> Vec<String> {
    list.iter().map(name_of).collect::<Option<_>>().unwrap_or_else(|| {
        let mut all = Aliases(names.all().chain(list.iter().filter_map(name_of)).collect());
        _ = part.walk(&mut all);
        all.0
    })
}

/// Returns the result columns of a folded query under an alias.
fn result_of(query: &Query, alias: Option<&TableAlias>, names: &Names) -> Vec<String> {
    let mut body = query.body.as_ref();
    let own = loop {
        match body {
            SetExpr::Select(select) => break listed(&select.projection, query, names),
            SetExpr::Query(inner) => body = &inner.body,
            SetExpr::SetOperation { left, .. } => body = left,
            _ => break Vec::new(),
        }
    };
    renamed(own, alias)
}

fn renamed(mut columns: Vec<String>, alias: Option<&TableAlias>) -> Vec<String> {
    columns.extend(alias.iter().flat_map(|it| &it.columns).map(|it| it.name.value.clone()));
    columns
}

/// Spells a name now, so that the folding of its statement leaves it.
fn fix(name: &mut Ident, names: &Names) {
    if name.quote_style.is_none() {
        *name = Ident::with_quote_and_span('"', name.span, names.spell(&name.value));
    }
}

impl Folder<'_> {
    /// Returns the names of the tables among `named`, of a target, and of some result columns.
    fn names(
        &mut self,
        named: &[Relation],
        target: Option<&Relation>,
        results: &[String],
    ) -> Result<Names, Error> {
        let is_named = |table: &&Relation| named.iter().any(|it| it.location() == table.location());
        let read = self.read.iter().filter(is_named).cloned().collect();
        let mut names = self.planner.names_of(read, target, self.scope)?;
        self.earlier.iter().chain(results).for_each(|name| names.add(name));
        self.tables.extend(names.tables().map(|it| (it.0.to_owned(), it.1.to_owned())));
        names.lowers_with_queries = true;
        Ok(names)
    }

    pub(super) fn statement(&mut self, statement: &mut SqlStatement) -> Result<(), Error> {
        let SqlStatement::Query(query) = statement else {
            return self.write(&mut None, statement).map(drop);
        };
        let mut steps = Vec::new();
        if let Some(With { cte_tables, .. }) = &mut query.with {
            let last = cte_tables.iter().rposition(|it| write_in(&it.query).is_some());
            steps.extend(cte_tables.drain(..last.map_or(0, |it| it + 1)));
        }
        for Cte { alias, query, .. } in &mut steps {
            let (columns, names) = self.query(query)?;
            names.fold_with_query(alias);
            self.earlier.extend(renamed(columns, Some(alias)));
        }
        self.query(query)?;
        query.with.iter_mut().for_each(|it| drop(it.cte_tables.splice(0..0, steps.drain(..))));
        Ok(())
    }

    /// Folds a query or a write with its `WITH` clause. Returns its result columns, and its names.
    fn query(&mut self, query: &mut Query) -> Result<(Vec<String>, Names), Error> {
        if let Some(write) = write_of(&mut query.body) {
            return self.write(&mut query.with, write);
        }
        let names = self.names(&tables_in(query), None, &[])?;
        names.fold(query);
        Ok((result_of(query, None, &names), names))
    }

    fn write(
        &mut self,
        with: &mut Option<With>,
        write: &mut SqlStatement,
    ) -> Result<(Vec<String>, Names), Error> {
        let (target, table) = self.targets.next().flatten().unzip();
        let has_source = match &*write {
            SqlStatement::Insert(_) => true,
            SqlStatement::Merge(it) => {
                with.is_some() || matches!(it.source, TableFactor::Derived { .. })
            }
            _ => false,
        };
        let (mut source, mut results, mut named) = (None, Vec::new(), Vec::new());
        if has_source {
            swap_source(write, &mut source);
            results = self.source(with, &mut source, write)?;
        } else {
            named = tables_in(with);
        }
        named.extend(tables_in(write));
        let names = self.names(&named, target.as_ref(), &results)?;
        let own = Names::of_columns(table.iter().flat_map(|it| &it.schema.fields), &names);
        for item in returning_of(write) {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                fix(alias, &own);
            }
        }
        names.fold(write);
        if !has_source {
            names.fold_with(with);
        }
        let returned = returning_of(write).to_vec();
        let columns = listed(&returned, &returned, &names);
        if has_source {
            swap_source(write, &mut source);
        }
        Ok((columns, names))
    }

    /// Folds the source that was taken from a write, and its `WITH` clause. Returns the result
    /// columns that the rest of the write can read.
    fn source(
        &mut self,
        with: &mut Option<With>,
        source: &mut Option<Box<Query>>,
        rest: &mut SqlStatement,
    ) -> Result<Vec<String>, Error> {
        let names = self.names(&[tables_in(with), tables_in(source)].concat(), None, &[])?;
        names.fold_with(with);
        names.fold(source);
        let mut results = Vec::new();
        if let (SqlStatement::Merge(merge), Some(source)) = (&mut *rest, source)
            && let TableFactor::Derived { alias, .. } = &mut merge.source
        {
            alias
                .iter_mut()
                .flat_map(|it| &mut it.columns)
                .for_each(|it| fix(&mut it.name, &names));
            results = result_of(source, alias.as_ref(), &names);
        }
        if matches!(rest, SqlStatement::Merge(_)) || has_subquery(rest) {
            let queries = with.iter().flat_map(|it| &it.cte_tables);
            results.extend(queries.flat_map(|it| result_of(&it.query, Some(&it.alias), &names)));
        }
        Ok(results)
    }
}
