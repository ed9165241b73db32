//! What a join computes, apart from its inputs and its algorithm.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use datafusion::common::{JoinSide, JoinType, NullEquality};
use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, HashJoinExecBuilder, NestedLoopJoinExec, PartitionMode,
};

use super::Plan;

/// The most that DataFusion's hash table takes for each row.
pub(crate) const TABLE_ROW_BYTES: usize = 44;

#[derive(Debug, Clone)]
pub(crate) struct JoinSpec {
    pub(crate) kind: JoinType,
    pub(crate) build_keys: Vec<PhysicalExprRef>,
    pub(crate) probe_keys: Vec<PhysicalExprRef>,
    pub(super) nulls: NullEquality,
    pub(super) filter: Option<JoinFilter>,
    /// The source of each output column.
    pub(super) output: Vec<ColumnIndex>,
}

impl JoinSpec {
    /// Returns `None` for other operators, and for kinds of joins that the binder does not produce.
    pub(crate) fn of(plan: &Plan) -> Option<Self> {
        let (mut on, mut nulls) = (&[][..], NullEquality::NullEqualsNothing);
        let (kind, filter, projection) = if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
            if join.null_aware || join.mode != PartitionMode::CollectLeft {
                return None;
            }
            (on, nulls) = (join.on(), join.null_equality);
            (join.join_type, join.filter(), join.projection.as_deref())
        } else if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() {
            (*join.join_type(), join.filter(), join.projection().as_deref())
        } else {
            plan.downcast_ref::<CrossJoinExec>().map(|_| (JoinType::Inner, None, None))?
        };
        let inputs = plan.children();
        let (_, mut output) = build_join_schema(&inputs[0].schema(), &inputs[1].schema(), &kind);
        if let Some(projection) = projection {
            output = projection.iter().map(|at| output[*at].clone()).collect();
        }
        let (build_keys, probe_keys) = on.iter().cloned().unzip();
        let spec = Self { kind, build_keys, probe_keys, nulls, filter: filter.cloned(), output };
        (!matches!(kind, JoinType::LeftMark | JoinType::RightMark)).then_some(spec)
    }

    /// Returns the join that has the same result for exchanged inputs.
    pub(super) fn swapped(self) -> Self {
        let other = |it: ColumnIndex| ColumnIndex { side: it.side.negate(), ..it };
        Self {
            kind: self.kind.swap(),
            build_keys: self.probe_keys,
            probe_keys: self.build_keys,
            nulls: self.nulls,
            filter: self.filter.as_ref().map(JoinFilter::swap),
            output: self.output.into_iter().map(other).collect(),
        }
    }

    /// Returns whether the output for a row of `side` depends on whether it has any match. The
    /// other side then cannot be joined in arbitrary parts.
    pub(crate) fn tracks_matches(&self, side: JoinSide) -> bool {
        let kind = if side == JoinSide::Left { self.kind } else { self.kind.swap() };
        matches!(kind, JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::Full)
    }

    /// Returns DataFusion's operator, with all columns of its kind.
    pub(super) fn operator(&self, build: Plan, probe: Plan) -> PlanResult<Plan> {
        let filter = self.filter.clone();
        if self.build_keys.is_empty() {
            return Ok(Arc::new(NestedLoopJoinExec::try_new(
                build, probe, filter, &self.kind, None,
            )?));
        }
        let on = self.build_keys.iter().cloned().zip(self.probe_keys.iter().cloned()).collect();
        HashJoinExecBuilder::new(build, probe, on, self.kind)
            .with_filter(filter)
            .with_null_equality(self.nulls)
            .with_partition_mode(PartitionMode::CollectLeft)
            .build_exec()
    }
}

/// Returns the memory of rows on a build side. A slice counts only its own part of its buffers,
/// because the join copies it; only that of a list counts all elements.
pub(super) fn build_bytes(batch: &RecordBatch, keys: &[PhysicalExprRef]) -> usize {
    let viewed = |column: &ArrayRef| {
        let texts = column.as_string_view_opt().map(|it| it.total_buffer_bytes_used());
        texts.or_else(|| column.as_binary_view_opt().map(|it| it.total_buffer_bytes_used()))
    };
    usize::try_from(alluvium_rows::slice_bytes(batch)).expect("it is in memory")
        + batch.columns().iter().filter_map(viewed).sum::<usize>()
        + batch.num_rows() * if keys.is_empty() { 1 } else { TABLE_ROW_BYTES }
}
