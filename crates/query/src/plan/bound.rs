//! A bound query, mostly of a write. It holds no snapshot, so the engine can run it over several (ADR 0093).

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::ExplainOption;
use datafusion::sql::sqlparser::ast::Query;

use alluvium_relations::lower::{self, Lowered, Origin, SessionCatalog};
use alluvium_relations::schemas;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::snapshot::uncommitted::IntermediateTable;
use alluvium_scan::sql::{Part, Statement};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::statement::Plan;
use alluvium_sql::{Bound, Columns, Op, Reading, bind_query};

/// What the plans of one statement have in common.
pub(crate) struct Binding {
    pub(crate) columns: Columns,
    /// By the number of each use of a table.
    pub(crate) origins: Vec<Origin>,
    pub(crate) intermediates: BTreeMap<usize, IntermediateTable>,
}

pub(crate) struct BoundQuery {
    pub(crate) plan: Plan,
    pub(crate) binding: Arc<Binding>,
    /// The tables whose keys are its last columns, if it locks only the rows that it returns.
    pub(crate) locked: Option<Vec<DatasetAt>>,
    /// With this, its result is a description of its plan.
    pub(crate) explain: Option<ExplainOption>,
}

impl std::fmt::Debug for BoundQuery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.plan.fmt(f)
    }
}

impl BoundQuery {
    /// Binds a query whose names are resolved, and which locks no rows.
    pub(crate) fn of(query: &Query, state: &SessionState) -> PlanResult<Self> {
        let mut catalog = SessionCatalog::new(state);
        let options = lower::options(&SqlMode::of(state), Reading::AsWritten);
        let Bound { rel, columns, .. } =
            bind_query(query, &mut catalog, options).map_err(lower::from_binder)?;
        let binding =
            Binding { columns, origins: catalog.into_origins(), intermediates: BTreeMap::new() };
        Ok(Self {
            plan: Plan { rel, lock: None },
            binding: binding.into(),
            locked: None,
            explain: None,
        })
    }

    pub(crate) fn calls_table_function(&self) -> bool {
        self.tables().into_iter().any(|table| self.binding.origins[table].name().is_none())
    }

    /// Returns the numbers of the tables that it reads.
    fn tables(&self) -> Vec<usize> {
        let mut tables = Vec::new();
        self.plan.rel.each(&mut |rel| {
            if let Op::Scan { table, .. } = rel.op {
                tables.push(table);
            }
        });
        tables
    }

    /// Returns the schema and the name of each table or view of a user that it reads.
    pub(crate) fn names(&self) -> Vec<(&str, &str)> {
        let origins = self.tables().into_iter().map(|table| &self.binding.origins[table]);
        origins.filter_map(Origin::name).filter(|it| !schemas::is_built_in(it.0)).collect()
    }

    /// Returns a scope in which it can be planned before its intermediate tables have rows.
    pub(crate) fn with_empty_tables(&self, scope: &Arc<QueryScope>) -> Arc<QueryScope> {
        let tables = self.tables().into_iter().filter_map(|it| self.binding.intermediates.get(&it));
        tables.fold(Arc::clone(scope), |scope, table| scope.with_table(table))
    }

    /// Returns the number of its last columns that are no part of its result.
    pub(crate) fn lock_columns(&self) -> usize {
        let tables = self.locked.iter().flatten().filter(|_| self.explain.is_none());
        tables.map(|it| it.schema.key_columns.len()).sum()
    }

    pub(crate) fn lower(&self, state: &SessionState) -> PlanResult<Lowered> {
        let Binding { columns, origins, .. } = &*self.binding;
        let plan = lower::bound(&self.plan.rel, columns, (origins, &self.tables()), state)?;
        match self.explain.clone() {
            Some(option) => plan.explained(option),
            None => Ok(plan),
        }
    }

    /// Makes it a part of a write. `is_first` says that another node can bind the write to get it.
    pub(crate) fn part_of(self, write: &Statement, is_first: bool) -> Statement {
        let keeps_rows = self.plan.rel.any(&mut |rel| {
            !matches!(rel.op, Op::Scan { .. } | Op::Filter(_) | Op::Project(_) | Op::Limit { .. })
        });
        let is_streaming = !keeps_rows && self.tables().len() == 1 && self.explain.is_none();
        write.with_part(Part { query: Arc::new(self), is_streaming, is_first })
    }
}
