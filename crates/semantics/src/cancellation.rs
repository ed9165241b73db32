//! Cancellation of work that does not yield: planning, joins and costly functions.
//!
//! The flag of a statement travels in its session's options. It is checked between optimizer
//! passes, in join conditions, and by the functions of `exec::pacing`.

use std::any::Any;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::config::{ConfigEntry, ConfigExtension, ConfigOptions, ExtensionOptions};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec,
};
use datafusion::physical_plan::{ExecutionPlan, PhysicalExpr};

/// Whether a query shall stop. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct CancelFlag(Arc<AtomicBool>);

/// Stops its query when it is dropped.
#[derive(Debug)]
pub struct CancelOnDrop(pub CancelFlag);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.0.store(true, Ordering::Relaxed);
    }
}

impl ConfigExtension for CancelFlag {
    const PREFIX: &'static str = "cancellation";
}

impl ExtensionOptions for CancelFlag {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn as_any_mut(&mut self) -> &mut dyn Any {
        self
    }

    fn cloned(&self) -> Box<dyn ExtensionOptions> {
        Box::new(self.clone())
    }

    fn set(&mut self, key: &str, _value: &str) -> PlanResult<()> {
        Err(DataFusionError::Configuration(format!("unknown setting {key}")))
    }

    fn entries(&self) -> Vec<ConfigEntry> {
        Vec::new()
    }
}

/// Fails if the statement of a session was cancelled.
pub fn check_cancelled(options: &ConfigOptions) -> PlanResult<()> {
    options.extensions.get::<CancelFlag>().map_or(Ok(()), CancelFlag::check)
}

impl CancelFlag {
    /// Returns a reference that is alive while any planner or operator of the statement is.
    pub fn holders(&self) -> Weak<AtomicBool> {
        Arc::downgrade(&self.0)
    }

    fn check(&self) -> PlanResult<()> {
        match self.0.load(Ordering::Relaxed) {
            // Nobody is left to read it.
            true => Err(DataFusionError::Execution("query was cancelled".to_owned())),
            false => Ok(()),
        }
    }

    /// Returns the plan with joins that can be stopped.
    pub fn guard(&self, plan: Arc<dyn ExecutionPlan>) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let guarded = plan.transform_up(|node| {
            Ok(match self.guard_join(&node)? {
                Some(join) => Transformed::yes(Arc::new(CooperativeExec::new(join)) as _),
                None => Transformed::no(node),
            })
        });
        Ok(guarded?.data)
    }

    fn guard_join(
        &self,
        node: &Arc<dyn ExecutionPlan>,
    ) -> PlanResult<Option<Arc<dyn ExecutionPlan>>> {
        if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
            let Some(filter) = join.filter() else { return Ok(Some(Arc::clone(node))) };
            let (left, right) = (Arc::clone(join.left()), Arc::clone(join.right()));
            let projection = join.projection().as_ref().map(|columns| columns.to_vec());
            let filter = Some(self.guard_filter(filter));
            let join =
                NestedLoopJoinExec::try_new(left, right, filter, join.join_type(), projection)?;
            return Ok(Some(Arc::new(join)));
        }
        if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            let Some(filter) = join.filter() else { return Ok(Some(Arc::clone(node))) };
            let join = join.builder().with_filter(Some(self.guard_filter(filter))).build()?;
            return Ok(Some(Arc::new(join)));
        }
        let is_other_join = node.downcast_ref::<CrossJoinExec>().is_some()
            || node.downcast_ref::<SortMergeJoinExec>().is_some();
        Ok(is_other_join.then(|| Arc::clone(node)))
    }

    fn guard_filter(&self, filter: &JoinFilter) -> JoinFilter {
        let inner = Arc::clone(filter.expression());
        let guarded = Arc::new(Guarded { inner, stop: self.clone() });
        JoinFilter::new(guarded, filter.column_indices().to_vec(), Arc::clone(filter.schema()))
    }
}

/// An expression that fails once its query was stopped.
#[derive(Debug)]
struct Guarded {
    inner: Arc<dyn PhysicalExpr>,
    stop: CancelFlag,
}

impl PartialEq for Guarded {
    fn eq(&self, other: &Self) -> bool {
        self.inner.eq(&other.inner) && Arc::ptr_eq(&self.stop.0, &other.stop.0)
    }
}

impl Eq for Guarded {}

impl Hash for Guarded {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.inner.hash(state);
    }
}

impl fmt::Display for Guarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl PhysicalExpr for Guarded {
    fn data_type(&self, input: &Schema) -> PlanResult<DataType> {
        self.inner.data_type(input)
    }

    fn nullable(&self, input: &Schema) -> PlanResult<bool> {
        self.inner.nullable(input)
    }

    fn evaluate(&self, batch: &RecordBatch) -> PlanResult<ColumnarValue> {
        self.stop.check()?;
        self.inner.evaluate(batch)
    }

    fn return_field(&self, input: &Schema) -> PlanResult<FieldRef> {
        self.inner.return_field(input)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.inner]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> PlanResult<Arc<dyn PhysicalExpr>> {
        let inner = children.pop().expect("an expression with one child gets one");
        Ok(Arc::new(Self { inner, stop: self.stop.clone() }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt_sql(f)
    }
}
