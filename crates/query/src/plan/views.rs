//! Plans the views over queries that a statement reads, each with the privileges of its owner.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::Column;
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::QueryViewRecord;
use alluvium_types::{DatasetName, LogIndex, QueryView, Rights, ViewSource};

use super::{Planner, check_plan};
use crate::error::Error;
use crate::exec::error_mapping::from_datafusion;
use crate::name_lookup::{TableOrView, query_view};
use crate::parse::{Names, parse_single, split_version, tokenize};
use crate::rewrite;
use crate::scope::QueryScope;
use crate::semantics::typed_plan;
use crate::view::query::{QueryViewTable, inline};

/// The most views over queries that one statement expands, counting each use.
const EXPANSIONS_MAX: usize = 1_024;

impl Planner {
    /// Plans the views among the tables of a statement, and binds their names in its scope.
    pub(crate) async fn bind_views(
        &self,
        names: &Names,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(), Error> {
        let mut budget = (memory_bytes, EXPANSIONS_MAX);
        for (schema, table) in names.tables() {
            let word = crate::schemas::stored(schema, table);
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
        view: &QueryView,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<LogicalPlan, Error> {
        let inner = QueryScope { bound: Arc::default(), ..QueryScope::clone(scope) };
        self.plan_query(view, (Arc::new(inner), scope.at), &mut (memory_bytes, EXPANSIONS_MAX))
            .await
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
        let rights = owner_rights(&record, scope)?;
        let rights = rights.ok_or_else(|| broken("its owner was dropped".to_owned()))?;
        let inner = QueryScope { bound: Arc::default(), rights, ..QueryScope::clone(scope) };
        let is_open = scope.can_read_all();
        let plan =
            match Box::pin(self.plan_query(&record.view, (Arc::new(inner), at), budget)).await {
                Ok(plan) => plan,
                Err(Error::NotPermitted { .. } | Error::RoleRequired { .. }) => {
                    return Err(broken("its owner may no longer read what it reads".to_owned()));
                }
                Err(error) if is_open => return Err(error),
                Err(_) => return Err(broken(format!("it cannot be planned at index {at}"))),
            };
        scope.stats.note_name(name.as_str(), at, scope.at);
        let named = plan.schema().columns().into_iter().zip(&record.view.columns);
        let named: Vec<_> =
            named.map(|(own, field)| Expr::Column(own).alias(&field.name)).collect();
        let plan =
            inline(plan).and_then(|plan| LogicalPlanBuilder::from(plan).project(named)?.build());
        let plan = plan.map_err(|error| from_datafusion(error, &scope.stats, budget.0))?;
        Ok(Arc::new(QueryViewTable { name, plan, is_open }))
    }

    async fn plan_query(
        &self,
        view: &QueryView,
        (scope, at): (Arc<QueryScope>, LogIndex),
        budget: &mut (usize, usize),
    ) -> Result<LogicalPlan, Error> {
        let memory_bytes = budget.0;
        let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
        for source in &view.sources {
            let table = match query_view(source.name.as_str(), true, &scope)? {
                Some(view) => self.view_table(view, (&scope, at), budget).await?,
                None => stored_source(source, at, &scope)?,
            };
            let table = with_columns(table, source).map_err(recovered)?;
            scope.bound().insert(source.written.clone(), table);
        }
        let mut statement = parse_single(tokenize(&view.query)?)?;
        let literals = rewrite::statement(&mut statement)?;
        let state = self.state(&scope, memory_bytes)?;
        let plan = state.statement_to_plan(statement).await.map_err(recovered)?;
        check_plan(&plan)?;
        super::formats::coerce(plan).and_then(|plan| typed_plan(plan, &literals)).map_err(recovered)
    }
}

/// Returns the privileges that a view reads with, unless its owner is gone.
fn owner_rights(record: &QueryViewRecord, scope: &QueryScope) -> Result<Option<Rights>, Error> {
    let Some(owner) = &record.view.owner else { return Ok(Some(Rights::default())) };
    let user = catalog::user(scope.sources.view.as_ref(), owner)?;
    Ok(user.filter(|user| Some(user.salt) == record.owner_salt).map(|user| user.rights()))
}

/// Finds a source that is a table, or a view of its columns and rows. At an earlier index it must be
/// the same table with the same columns, or the view could reveal others.
fn stored_source(
    source: &ViewSource,
    at: LogIndex,
    scope: &Arc<QueryScope>,
) -> Result<Arc<dyn TableProvider>, Error> {
    let name = source.name.as_str();
    let find = |at| match TableOrView::by_name(name, at, scope)? {
        Some(found) => Ok(found),
        None => Err(crate::name_lookup::table_not_found(name, at, scope)?),
    };
    let found = find(at)?;
    if let (true, TableOrView::Dataset(then)) = (at < scope.at, &found)
        && let TableOrView::Dataset(now) = find(scope.at)?
    {
        let is_same = |column: &String| {
            let [then, now] = [then, &now].map(|it| it.schema.field(column).map(|field| field.id));
            then == now
        };
        if then.key() != now.key() || !source.used.iter().all(is_same) {
            let reason = format!("it was a different table, or had other columns, at index {at}");
            return Err(Error::ViewBroken { view: name.to_owned(), reason });
        }
    }
    Ok(found.into_provider(at, scope))
}

/// Hides the columns that a source has gained since the view was defined.
fn with_columns(
    table: Arc<dyn TableProvider>,
    source: &ViewSource,
) -> datafusion::error::Result<Arc<dyn TableProvider>> {
    let schema = table.schema();
    if schema.fields().iter().map(|field| field.name()).eq(&source.columns) {
        return Ok(table);
    }
    let kept = source.columns.iter().filter(|name| schema.index_of(name).is_ok());
    let scan = LogicalPlanBuilder::scan("source", provider_as_source(table), None)?;
    let plan = scan.project(kept.map(|name| Expr::Column(Column::from_name(name))))?.build()?;
    Ok(Arc::new(ViewTable::new(plan, None)))
}
