//! Runs kept plans: on the caller's thread if all that they read is cached, and otherwise on a
//! query thread.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{FutureExt as _, stream};

use alluvium_scan::key_lookup::Miss;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_semantics::cancellation::{CancelFlag, CancelOnDrop};
use alluvium_sql::parser::SlotValue;

use super::by_key::LOOKUP_BYTES;
use super::{QueryEngine, QueryPool};
use crate::exec::runner;
use crate::kept::{Found, Kept, KeptPart, KeptPlan, Shape, Slots};
use crate::statement::Change;

/// A query that may need no plan of its own.
pub(super) enum Candidate {
    Whole(Found),
    Part(Arc<KeptPart>),
}

impl Candidate {
    pub(super) fn has_plan(&self) -> bool {
        !matches!(self, Self::Whole(Found::Due(_)))
    }
}

async fn attempt(
    plan: &KeptPlan,
    slots: Slots,
    scope: &QueryScope,
    may_block: bool,
) -> Result<RecordBatch, Miss> {
    // A whole plan reports the bug of a kernel as an error.
    let run = AssertUnwindSafe(plan.run(slots, scope, may_block)).catch_unwind();
    run.await.unwrap_or(Err(Miss::NeedsScan))
}

impl QueryEngine {
    /// Reads nothing but the statement cache.
    pub(super) fn candidate(&self, sql: &Statement, scope: &QueryScope) -> Option<Candidate> {
        match sql.bound::<KeptPart>() {
            Some(part) => part.plan.is_current(scope).then_some(Candidate::Part(part)),
            None if sql.is_change() => None,
            None => Shape::of(sql, scope)?.find(&self.planner.statements).map(Candidate::Whole),
        }
    }

    /// Returns the result, or `None` if the query needs a whole plan.
    pub(super) async fn run_kept(
        &self,
        sql: &Statement,
        candidate: Candidate,
        pool: &QueryPool,
        scope: &Arc<QueryScope>,
    ) -> Option<SendableRecordBatchStream> {
        let result = match candidate {
            Candidate::Part(part) => {
                self.result_of(&part.plan, || Some(part.slots.clone()), scope).await
            }
            Candidate::Whole(found) => {
                let (kept, values) = self.kept(sql, found, pool, scope).await?;
                let Kept::Query(plan) = &*kept else { return None };
                self.result_of(plan, || plan.slots(&values), scope).await
            }
        }?;
        let schema = result.schema();
        let batches = stream::iter((0 < result.num_rows()).then_some(Ok(result)));
        Some(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
    }

    /// Returns the change of a write, or `None` if it has to be analyzed.
    pub(super) async fn kept_change(
        &self,
        sql: &Statement,
        pool: &QueryPool,
        scope: &QueryScope,
    ) -> Option<Change> {
        let found =
            Shape::of(sql, scope).filter(|_| sql.is_change())?.find(&self.planner.statements)?;
        let (kept, values) = self.kept(sql, found, pool, scope).await?;
        if let Kept::Write(write) = &*kept { write.change(sql, values) } else { None }
    }

    async fn kept(
        &self,
        sql: &Statement,
        found: Found,
        pool: &QueryPool,
        scope: &QueryScope,
    ) -> Option<(Arc<Kept>, Vec<SlotValue>)> {
        let shape = match found {
            Found::Kept(kept, values) => return Some((kept, values)),
            Found::Due(shape) => shape,
        };
        let scope = QueryScope { stop: CancelFlag::default(), ..scope.clone() };
        let _stop = CancelOnDrop(scope.stop.clone());
        let (planner, sql, memory_bytes) =
            (Arc::clone(&self.planner), sql.clone(), self.config.memory_bytes);
        let work = move || async move {
            let kept = Box::pin(planner.keep((&sql, &shape), &scope, memory_bytes)).await;
            Ok(kept.map(|kept| (kept, shape.values())))
        };
        self.plan(pool, work).boxed().await.ok()?
    }

    async fn result_of(
        &self,
        plan: &Arc<KeptPlan>,
        slots: impl Fn() -> Option<Slots>,
        scope: &Arc<QueryScope>,
    ) -> Option<RecordBatch> {
        if !plan.is_heavy {
            match attempt(plan, slots()?, scope, false).await {
                Err(Miss::WouldBlock) => {}
                done => return done.ok(),
            }
        }
        let (plan, slots, scope) = (Arc::clone(plan), slots()?, Arc::clone(scope));
        let bytes = if plan.is_heavy { self.streaming.memory_bytes } else { LOOKUP_BYTES };
        let memory = Arc::clone(&self.streaming.memory);
        let work = async move {
            let _memory = memory.take(bytes).await?;
            Ok(attempt(&plan, slots, &scope, true).await.ok())
        };
        runner::run(self.streaming.spawner.as_ref(), work).boxed().await.ok()?
    }
}
