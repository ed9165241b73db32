//! What the query of a view reads, in `FROM` and through table functions (ADR 0063).
//!
//! Invariant: within a view, no name is resolved with the reader's search path or at the reader's
//! index, and no column that a source has gained since the definition is visible.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::Column;
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr as PlanExpr, LogicalPlanBuilder};
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, TableAlias, TableFactor, VisitorMut};

use alluvium_scan::scope::{QueryScope, WithinView};
use alluvium_semantics::error::Error;
use alluvium_sql::parser::table_name;
use alluvium_sql::syntax::table_calls::TableCall;
use alluvium_sql::syntax::{MAIN, Relation, normalized};
use alluvium_state_machine::catalog::{ColumnUses, Reliance};
use alluvium_state_machine::{OnBranch, catalog};
use alluvium_types::{DatasetKey, LogIndex, ViewSource};

use crate::identity::{is_live, referenced, source_at, table_at, unmet_since, unmet_use};
use crate::lower::whole_table;
use crate::name_lookup::{TableOrView, qualify, table_not_found};
use crate::schemas::stored;
use crate::view::query::{QueryViewTable, with_names};

type Provider = Arc<dyn TableProvider>;

/// A table or simple view that a query reads.
pub struct Source {
    pub found: TableOrView,
    /// The columns that a view sees of it; `None` outside a view.
    pub columns: Option<Vec<String>>,
}

impl Source {
    fn whole(found: TableOrView) -> Self {
        Self { found, columns: None }
    }

    /// Refuses the changes of a simple view after an index, if it would see other columns in them.
    /// A view that calls `changes` on a table needs no such check: its reader cannot move the start.
    pub(crate) fn check_since(&self, after: LogIndex, scope: &QueryScope) -> Result<(), Error> {
        let TableOrView::View(view) = &self.found else { return Ok(()) };
        let uses = view.uses(&ColumnUses::new());
        check(view.name.as_str(), unmet_since(view.dataset(), &uses, after, scope)?)
    }

    /// Returns it as DataFusion reads it. `at` is the index at which it was found.
    pub fn into_provider(self, at: LogIndex, scope: &Arc<QueryScope>) -> PlanResult<Provider> {
        with_columns(self.found.into_provider(at, scope), self.columns)
    }
}

/// Parses the first argument of a table function. Outside a view it gets its schema.
pub fn argument(text: &str, scope: &QueryScope) -> Result<Relation, Error> {
    let relation = table_name(text)?;
    match scope.within {
        Some(_) => Ok(unchecked(&relation)),
        None => qualify(&relation, scope),
    }
}

/// Returns a name as one word. Its schema need not exist any more.
fn unchecked(relation: &Relation) -> Relation {
    let mut parts = relation.parts.iter().rev();
    let last = parts.next().expect("a name has a part");
    let schema = parts.next().map_or_else(|| MAIN.to_owned(), normalized);
    Relation { parts: vec![Ident { value: stored(&schema, &last.value), ..last.clone() }] }
}

/// Finds what an [`argument`] means at an index.
pub fn of_argument(argument: &Relation, at: LogIndex, scope: &QueryScope) -> Result<Source, Error> {
    let (name, is_quoted) = (argument.name().name, argument.is_quoted());
    let found = match &scope.within {
        Some(view) => within((&name, is_quoted), view, at, scope)?,
        None => TableOrView::named(&name, is_quoted, at, scope)?.map(Source::whole),
    };
    found.map_or_else(|| Err(table_not_found(&name, at, scope)?), Ok)
}

/// Finds what the query of a view means by a word.
pub fn within(
    (word, is_quoted): (&str, bool),
    view: &WithinView,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<Source>, Error> {
    match view.sources.iter().find(|source| source.written == word) {
        Some(source) => match recorded(source, at, scope)? {
            Some(found) => Ok(Some(found)),
            None => Err(table_not_found(source.name.as_str(), at, scope)?),
        },
        None => unrecorded((word, is_quoted), view, at, scope),
    }
}

fn recorded(
    source: &ViewSource,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<Source>, Error> {
    let (metadata, name) = (scope.sources.view.as_ref(), &source.name);
    let columns = Some(source.columns.clone());
    let uses: ColumnUses = source.used.iter().map(|it| (it.clone(), Reliance::Type)).collect();
    let key = match referenced(&source.written) {
        Some(key) => is_live(key, scope)?.then_some(key),
        None if catalog::view_changed_at(metadata, name)?.is_some() => {
            let found = TableOrView::by_name(name.as_str(), at, scope)?;
            if let Some(TableOrView::View(view)) = &found {
                view.check(&uses, scope)?;
            }
            return Ok(found.map(|found| Source { found, columns }));
        }
        None => catalog::view_source(metadata, name)?,
    };
    let Some(key) = key.filter(|key| scope.can_read(*key)) else { return Ok(None) };
    let Some(table) = source_at(key, Some(name.clone()), at, scope)? else { return Ok(None) };
    let on_main = referenced(&source.written).is_none().then_some(name);
    check(table.name(), unmet_use(&table, &uses, (on_main, LogIndex::MAX), scope)?)?;
    Ok(Some(Source { found: TableOrView::Dataset(table), columns }))
}

/// Finds a source that an earlier version did not record: the argument of a table function, or a
/// table with the name of a `WITH` query. It is what the name meant when the view was defined.
fn unrecorded(
    (word, is_quoted): (&str, bool),
    view: &WithinView,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<Source>, Error> {
    let (metadata, defined_at) = (scope.sources.view.as_ref(), view.defined_at);
    let Some(on_main) = key_then((word, is_quoted), defined_at, scope)? else {
        let found = TableOrView::named(word, is_quoted, at, scope)?;
        let view = found.filter(|found| matches!(found, TableOrView::View(_)));
        return Ok(view.map(Source::whole));
    };
    let Some(key) = catalog::counterpart(metadata, on_main)? else { return Ok(None) };
    if !scope.can_read(key) || !is_live(key, scope)? {
        return Ok(None);
    }
    let floor = catalog::dataset(metadata, key, LogIndex::MAX)?.map_or(at, |it| it.floor);
    let defined_at = defined_at.max(floor);
    let (Some(defined), Some(table)) =
        (table_at(key, None, defined_at, scope)?, table_at(key, None, at, scope)?)
    else {
        return Ok(None);
    };
    let columns = Vec::from_iter(defined.schema.fields.into_iter().map(|field| field.name));
    // Nothing records what it uses, or has kept that from being widened since.
    let query = view.query.to_lowercase();
    let words = Vec::from_iter(query.split(|it: char| !it.is_alphanumeric() && it != '_'));
    let mut uses = ColumnUses::new();
    // A query that needs a missing column cannot be planned.
    for column in columns.iter().filter(|it| table.schema.field(it).is_some()) {
        let folded = column.to_lowercase();
        if words.contains(&folded.as_str()) || query.contains(&format!("\"{folded}\"")) {
            uses.insert(column.clone(), Reliance::Order);
        } else if query.contains('*') {
            uses.insert(column.clone(), Reliance::Values);
        }
    }
    check(table.name(), unmet_use(&table, &uses, (None, defined_at), scope)?)?;
    Ok(Some(Source { found: TableOrView::Dataset(table), columns: Some(columns) }))
}

/// Returns the table of main that had a name at an index. The search path of the view's owner is not
/// known, so it is the table in `public`, or else the only one in another schema.
fn key_then(
    (word, is_quoted): (&str, bool),
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<DatasetKey>, Error> {
    let names = catalog::names(&OnBranch::new(scope.sources.view.as_ref(), None), at)?;
    let is_word =
        |name: &str| name == word || (!is_quoted && name.to_lowercase() == word.to_lowercase());
    let only = |is_meant: &dyn Fn(&str) -> bool| {
        let mut meant = names.iter().filter(|(name, _)| is_meant(name));
        meant.next().filter(|_| meant.next().is_none()).map(|(_, key)| *key)
    };
    let in_public = only(&|name| name == word).or_else(|| only(&is_word));
    let views = catalog::view_names(scope.sources.view.as_ref())?;
    if in_public.is_some() || views.iter().any(|view| is_word(view.as_str())) {
        return Ok(in_public);
    }
    Ok(only(&|name| name.split_once('.').is_some_and(|(_, table)| is_word(table))))
}

fn check(name: &str, fault: Option<String>) -> Result<(), Error> {
    fault.map_or(Ok(()), |reason| Err(Error::ViewBroken { view: name.to_owned(), reason }))
}

/// Hides all but `columns`, if they are given.
pub fn with_columns(table: Provider, columns: Option<Vec<String>>) -> PlanResult<Provider> {
    let schema = table.schema();
    let is_whole = |columns: &Vec<String>| schema.fields().iter().map(|it| it.name()).eq(columns);
    let Some(columns) = columns.filter(|columns| !is_whole(columns)) else { return Ok(table) };
    let kept = columns.iter().filter(|name| schema.index_of(name).is_ok());
    let scan = LogicalPlanBuilder::scan("source", provider_as_source(table), None)?;
    let plan = scan.project(kept.map(|name| PlanExpr::Column(Column::from_name(name))))?.build()?;
    Ok(Arc::new(ViewTable::new(plan, None)))
}

/// Returns a table for a reader that stores the columns at some positions in a `numeric` without a
/// size. A view then fails where it would round one of their values to zero.
pub fn for_storing(table: &Provider, positions: Vec<usize>) -> PlanResult<Provider> {
    if let Some(source) = whole_table(table) {
        let names = Vec::from_iter(table.schema().fields().iter().map(|it| it.name().clone()));
        let schema = source.schema();
        let positions = positions.iter().filter_map(|it| schema.index_of(&names[*it]).ok());
        let source = for_storing(&source, positions.collect())?;
        return with_columns(source, Some(names));
    }
    let Some(view) = table.downcast_ref::<QueryViewTable>() else { return Ok(Arc::clone(table)) };
    let names = view.plan.schema().fields().iter().map(|it| it.name());
    let plan = with_names(view.definition.lower(positions)?.plan, names)?;
    Ok(Arc::new(QueryViewTable { plan, ..view.clone() }))
}

/// Renames the sources in the query of a view: each word, to the parts of a name as SQL has them.
pub struct Renamed(pub Vec<(String, Vec<String>)>);

impl Renamed {
    fn name_of(&self, written: &Relation) -> Option<&Vec<String>> {
        let word = unchecked(written).name().name;
        self.0.iter().find(|(before, _)| *before == word).map(|(_, after)| after)
    }
}

impl VisitorMut for Renamed {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let Some(mut call) = TableCall::of(factor) {
            let written = call.table().and_then(|text| table_name(&text).ok());
            if let Some(name) = written.and_then(|written| self.name_of(&written)) {
                call.set_table(name.join("."));
            }
        } else if let TableFactor::Table { name, alias, .. } = factor
            // Every source is qualified, and a `WITH` query is not.
            && let Some(mut written) = Relation::of(name).filter(|it| it.parts.len() == 2)
            && let Some(now) = self.name_of(&written)
        {
            let table = written.parts.swap_remove(1);
            let columns = Vec::new();
            alias.get_or_insert(TableAlias { explicit: true, name: table, columns, at: None });
            *name = ObjectName::from(Vec::from_iter(now.iter().map(Ident::new)));
        }
        ControlFlow::Continue(())
    }
}
