//! The keys of the rows that a `DELETE` matches.
//!
//! The keys go into the log as a tombstone, so no replica evaluates the condition again.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::TableProvider;
use datafusion::datasource::provider_as_source;
use datafusion::execution::TaskContext;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, Operator, ident, is_not_true, is_true};
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use futures::TryStreamExt as _;

use alluvium_relations::condition::{check_clauses, condition};
use alluvium_relations::condition::{with_declared_types, with_marks};
use alluvium_rows::KeyEncoder;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::{Error, PredicateFault};
use alluvium_types::LogIndex;

use crate::exec::context::{runtime_of, task_context};
use crate::exec::error_mapping::from_datafusion;

/// What a predicate was resolved to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedKeys {
    /// The index at which it was resolved.
    pub index: LogIndex,
    /// The distinct keys of rows that match, encoded, ascending.
    pub keys: Vec<Vec<u8>>,
    /// How many rows match.
    pub rows: u64,
}

/// A predicate over a dataset, planned.
pub(crate) struct Planned {
    scope: Arc<QueryScope>,
    encoder: KeyEncoder,
    memory_bytes: usize,
    name: String,
    index: LogIndex,
    context: Arc<TaskContext>,
    /// The keys of the visible rows that match.
    matching: Arc<dyn ExecutionPlan>,
    /// The keys of those that do not.
    others: Arc<dyn ExecutionPlan>,
}

/// Plans a predicate over a dataset.
pub(crate) async fn plan(
    state: &SessionState,
    scope: &Arc<QueryScope>,
    dataset: DatasetAt,
    written: &Statement,
    memory_bytes: usize,
) -> Result<Planned, Error> {
    if !dataset.is_keyed() {
        return Err(Error::Predicate { reason: PredicateFault::Keyless });
    }
    check_clauses(written)?;
    let encoder = KeyEncoder::new(&dataset.schema);
    let encoder = encoder.map_err(Error::rows)?;
    let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
    let marked = with_marks(&dataset.arrow, &|column| dataset.format_of(column));
    let predicate = condition(
        (state, &scope.mode),
        &dataset.arrow,
        with_declared_types(&marked, &scope.declared_types(&dataset)?),
        written,
    )
    .map_err(recovered)?;
    let (name, index) = (dataset.name().to_owned(), dataset.at);
    let key_columns = dataset.schema.key_columns.clone();
    let table: Arc<dyn TableProvider> = Arc::new(DatasetTable::new(dataset, Arc::clone(scope)));
    // Rows that share a key agree on these, so they limit both scans.
    let mut on_keys = split_conjunction(&predicate);
    on_keys.retain(|part| compares_key(part, &key_columns));
    let on_keys: Vec<Expr> = on_keys.into_iter().cloned().collect();
    let keys_where = |filter: Expr| {
        let filter = on_keys.iter().cloned().fold(filter, Expr::and);
        LogicalPlanBuilder::scan("rows", provider_as_source(Arc::clone(&table)), None)?
            .filter(filter)?
            .project(key_columns.iter().map(ident))?
            .build()
    };
    let matching = keys_where(is_true(predicate.clone())).map_err(recovered)?;
    let matching = state.create_physical_plan(&matching).await.map_err(recovered)?;
    let others = keys_where(is_not_true(predicate)).map_err(recovered)?;
    let others = state.create_physical_plan(&others).await.map_err(recovered)?;
    let (scope, context) = (Arc::clone(scope), task_context(state, runtime_of(state)));
    Ok(Planned { scope, encoder, memory_bytes, name, index, context, matching, others })
}

/// Returns whether a condition is `=` or `IN` between a key column and literals.
#[expect(clippy::wildcard_enum_match_arm, reason = "anything else may read other columns or fail")]
fn compares_key(condition: &Expr, key_columns: &[String]) -> bool {
    fn uncast(expr: &Expr) -> &Expr {
        if let Expr::Cast(cast) = expr { uncast(&cast.expr) } else { expr }
    }
    let is_key =
        |side: &Expr| matches!(uncast(side), Expr::Column(it) if key_columns.contains(&it.name));
    let is_value = |side: &Expr| matches!(uncast(side), Expr::Literal(..));
    match condition {
        Expr::BinaryExpr(it) if it.op == Operator::Eq => {
            (is_key(&it.left) && is_value(&it.right)) || (is_value(&it.left) && is_key(&it.right))
        }
        Expr::InList(it) => is_key(&it.expr) && it.list.iter().all(is_value),
        _ => false,
    }
}

impl Planned {
    /// Reads the rows.
    pub(crate) async fn resolve(self) -> Result<ResolvedKeys, Error> {
        let (mut keys, mut rows) = (BTreeSet::new(), 0);
        self.scan(&self.matching, |key| {
            rows += 1;
            keys.insert(key.to_vec());
            Ok(())
        })
        .await?;
        if !keys.is_empty() {
            let not_unique =
                |key: &[u8]| Error::KeyNotUnique { dataset: self.name.clone(), key: key.to_vec() };
            self.scan(&self.others, |key| match keys.contains(key) {
                true => Err(not_unique(key)),
                false => Ok(()),
            })
            .await?;
        }
        Ok(ResolvedKeys { index: self.index, keys: keys.into_iter().collect(), rows })
    }

    /// Gives the key of every row of a plan to `f`.
    async fn scan(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        mut f: impl FnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let recovered = |error| from_datafusion(error, &self.scope.stats, self.memory_bytes);
        let stream = execute_stream(Arc::clone(plan), Arc::clone(&self.context));
        let mut stream = stream.map_err(recovered)?;
        while let Some(batch) = stream.try_next().await.map_err(recovered)? {
            self.each_key(&batch, &mut f)?;
        }
        Ok(())
    }

    fn each_key(
        &self,
        batch: &RecordBatch,
        f: &mut impl FnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut stopped = None;
        let encoded = self.encoder.encode_rows(batch, |_, key| {
            if stopped.is_none() {
                stopped = f(key).err();
            }
            Ok(())
        });
        encoded.map_err(Error::rows)?;
        stopped.map_or(Ok(()), Err)
    }
}
