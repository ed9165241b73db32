//! Plans the views over queries that a statement reads, each with the privileges of its owner.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::execution::context::SessionState;
use datafusion::sql::sqlparser::ast::Query;

use alluvium_relations::identity::referenced;
use alluvium_relations::lower::Lowered;
use alluvium_relations::lower::result::ResultColumn;
use alluvium_relations::name_lookup::query_view;
use alluvium_relations::view::query::{Definition, QueryViewTable, with_names};
use alluvium_relations::view::settings::{of_stored_query, selects_by_time};
use alluvium_relations::view_sources::with_columns;
use alluvium_scan::scope::{QueryScope, WithinView};
use alluvium_semantics::error::Error;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::syntax::split_version;
use alluvium_sql::{Reading, SqlType};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::QueryViewRecord;
use alluvium_types::{DataType, DatasetName, Field, LogIndex, QueryView, Revision, Rights};

use super::Planner;
use crate::exec::error_mapping::from_datafusion;

/// The most views over queries that one statement expands, counting each use.
const EXPANSIONS_MAX: usize = 1_024;

/// The query of a view.
struct Planned {
    lowered: Lowered,
    definition: Definition,
}

impl Planner {
    /// Plans the views among the tables of a statement, and binds their names in its scope.
    /// Each table has a schema and a name, with any version.
    pub(crate) async fn bind_views(
        &self,
        tables: &[(&str, &str)],
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(), Error> {
        let mut budget = (memory_bytes, EXPANSIONS_MAX);
        for (schema, table) in tables {
            let word = alluvium_relations::schemas::stored(schema, table);
            let named = split_version(&word);
            if let Some(view) = query_view(&named.name, true, scope)? {
                let at = scope.read_index(named.version.as_ref())?;
                let table = self.view_table(view, (scope, at), &mut budget).await?;
                scope.bound().insert(word, table);
            }
        }
        Ok(())
    }

    /// Returns the plan of a view that is being defined, with the views in it as scans.
    pub(crate) async fn plan_definition(
        &self,
        view: (&QueryView, Reading),
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Lowered, Error> {
        let mode = of_stored_query(&view.0.query).0;
        let inner = inner_scope(view.0, (scope.at, scope.at), (scope.rights.clone(), mode), scope);
        Ok(self.plan_query(view, inner, &mut (memory_bytes, EXPANSIONS_MAX)).await?.lowered)
    }

    async fn view_table(
        &self,
        (name, record): (DatasetName, QueryViewRecord),
        (scope, at): (&Arc<QueryScope>, LogIndex),
        budget: &mut (usize, usize),
    ) -> Result<Arc<dyn TableProvider>, Error> {
        let broken = |reason: String| Error::ViewBroken { view: name.to_string(), reason };
        budget.1 =
            budget.1.checked_sub(1).ok_or_else(|| broken("it reads too many views".into()))?;
        let is_own = scope.is_own_view(&name);
        let rights = if is_own {
            Some(scope.rights.clone())
        } else {
            catalog::owner_rights(scope.sources.view.as_ref(), &record)?
        };
        let rights = rights.ok_or_else(|| broken("its owner was dropped".to_owned()))?;
        let is_open = is_own || scope.can_read_all();
        // On a branch, a materialized view has the values that it would store.
        let is_stored = catalog::named_on_main(scope.sources.view.as_ref(), &name)?.is_some();
        let stored = (&record, rights, is_open && (is_own || !is_stored));
        let (mode, plan) = Box::pin(self.plan_stored(stored, (scope, at), budget)).await;
        // After a rename in between, the name of a source may have meant another table.
        let current = catalog::query_view(scope.sources.view.as_ref(), &name)?;
        let current = current.ok_or_else(|| broken("it was dropped or renamed".to_owned()))?;
        if current != record {
            return Box::pin(self.view_table((name, current), (scope, at), budget)).await;
        }
        let Planned { lowered: Lowered { plan, mut result, .. }, definition } = match plan {
            Ok(planned) => planned,
            Err(Error::NotPermitted { .. } | Error::RoleRequired { .. }) => {
                return Err(broken("its owner may no longer read what it reads".to_owned()));
            }
            Err(error) if is_open => return Err(error),
            // The query is overtaken, and starts again.
            Err(Error::BelowFloor { asked, floor, .. }) if asked == scope.names_at => {
                return Err(Error::BelowFloor { dataset: name.to_string(), asked, floor });
            }
            Err(_) => return Err(broken(format!("it cannot be planned at index {at}"))),
        };
        if plan.schema().fields().len() != record.view.columns.len() {
            return Err(broken("its query returns different columns; recreate it".to_owned()));
        }
        scope.stats.note_view(&record);
        scope.stats.note_name(name.as_str(), at, scope.at);
        let plan = with_names(plan, record.view.columns.iter().map(|it| &it.name));
        let plan = plan.map_err(|error| from_datafusion(error, &scope.stats, budget.0))?;
        if mode.is_postgresql() && mode.revision == Revision::First {
            result
                .iter_mut()
                .zip(&record.view.columns)
                .for_each(|(own, it)| keep_first_type(own, it));
        }
        let declared = record.view.columns.iter().zip(&result);
        let declared =
            declared.filter_map(|(it, own)| Some((it.name.clone(), own.declared_type.clone()?)));
        let (declared_types, types) =
            (declared.collect(), result.into_iter().map(|it| it.sql_type).collect());
        let is_open = is_open && mode.zone == scope.mode.zone;
        let definition = Arc::new(definition);
        Ok(Arc::new(QueryViewTable {
            name,
            plan,
            definition,
            types,
            declared_types,
            mode,
            is_open,
        }))
    }

    /// Plans a view in the time zone of its creation. A reader from whom it hides nothing gets their
    /// own zone, unless that could change which rows it selects.
    async fn plan_stored(
        &self,
        (record, rights, is_open): (&QueryViewRecord, Rights, bool),
        (scope, at): (&Arc<QueryScope>, LogIndex),
        budget: &mut (usize, usize),
    ) -> (SqlMode, Result<Planned, Error>) {
        let (view, before) = ((&record.view, Reading::Stored), *budget);
        let mut mode = of_stored_query(&record.view.query).0;
        let inner = |mode: &SqlMode| {
            inner_scope(view.0, (record.changed_at, at), (rights.clone(), mode.clone()), scope)
        };
        let plan = Box::pin(self.plan_query(view, inner(&mode), budget)).await;
        let follows_reader = is_open
            && mode.zone != scope.mode.zone
            && plan.as_ref().is_ok_and(|it| matches!(selects_by_time(&it.lowered.plan), Ok(false)));
        if !follows_reader {
            return (mode, plan);
        }
        *budget = before;
        mode.zone.clone_from(&scope.mode.zone);
        let plan = Box::pin(self.plan_query(view, inner(&mode), budget)).await;
        (mode, plan)
    }

    /// Returns the query of a view, and the session in which its names mean its sources. `scope` is
    /// its [`inner_scope`].
    pub(crate) async fn stored_query(
        &self,
        view: &QueryView,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(Query, SessionState), Error> {
        self.with_sources(view, scope, &mut (memory_bytes, EXPANSIONS_MAX)).await
    }

    async fn with_sources(
        &self,
        view: &QueryView,
        scope: &Arc<QueryScope>,
        budget: &mut (usize, usize),
    ) -> Result<(Query, SessionState), Error> {
        let memory_bytes = budget.0;
        let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
        for source in view.sources.iter().filter(|it| referenced(&it.written).is_none()) {
            if let Some(view) = query_view(source.name.as_str(), true, scope)? {
                let table = self.view_table(view, (scope, scope.default_index()), budget).await?;
                let table = with_columns(table, Some(source.columns.clone())).map_err(recovered)?;
                scope.bound().insert(source.written.clone(), table);
            }
        }
        let mut query = *alluvium_sql::parser::stored_query(&view.query)?;
        alluvium_sql::syntax::precedence::restore(&mut query);
        Ok((query, self.state(scope, memory_bytes)?))
    }

    async fn plan_query(
        &self,
        (view, reading): (&QueryView, Reading),
        scope: Arc<QueryScope>,
        budget: &mut (usize, usize),
    ) -> Result<Planned, Error> {
        let memory_bytes = budget.0;
        let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
        let (query, state) = self.with_sources(view, &scope, budget).await?;
        let mut definition = Definition { query, reading, state };
        let planned = definition.lower(Vec::new());
        let misfit = planned.as_ref().map_or(usize::MAX, |it| misfit_of(it, view));
        // Only its columns show which version stored a view.
        if reading == Reading::Stored && 0 < misfit && !view.columns.is_empty() {
            definition.reading = Reading::Released;
            match definition.lower(Vec::new()) {
                Ok(lowered) if misfit_of(&lowered, view) < misfit => {
                    return Ok(Planned { lowered, definition });
                }
                Ok(_) | Err(_) => definition.reading = reading,
            }
        }
        Ok(Planned { lowered: planned.map_err(recovered)?, definition })
    }
}

/// Gives a column of a view the type that it has in the first revision of the PostgreSQL dialect.
/// That knows no `varchar`, no `numeric` without a size, and only the format that it has stored.
fn keep_first_type(own: &mut ResultColumn, stored: &Field) {
    let is_text = own.sql_type.innermost().data_type().is_string();
    let is_plain = matches!(stored.data_type, DataType::Utf8 | DataType::List(_));
    if own.sql_type.is_unsized() || (is_text && is_plain) {
        own.declared_type.take_if(|it| Some(&*it) == own.sql_type.declared_name().as_ref());
        own.sql_type = SqlType::of(&own.sql_type.data_type());
    }
}

/// Returns how many numbers a plan has where a view has text, or the maximum for another number of
/// columns. It need not be zero for the right plan: a type that no table can hold is listed as text.
fn misfit_of(planned: &Lowered, view: &QueryView) -> usize {
    let fields = planned.plan.schema().fields();
    if fields.len() != view.columns.len() {
        return usize::MAX;
    }
    let both = fields.iter().zip(&view.columns);
    both.filter(|(now, stored)| now.data_type().is_numeric() && stored.data_type == DataType::Utf8)
        .count()
}

/// Returns the scope of a view's own query, in which names mean its sources.
pub(crate) fn inner_scope(
    view: &QueryView,
    (defined_at, at): (LogIndex, LogIndex),
    (rights, mode): (Rights, SqlMode),
    outer: &QueryScope,
) -> Arc<QueryScope> {
    let (sources, query) = (view.sources.clone(), view.query.clone());
    let within = Some(Arc::new(WithinView { sources, query, defined_at, at }));
    Arc::new(QueryScope { mode, bound: Arc::default(), within, rights, ..outer.clone() })
}
