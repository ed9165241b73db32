//! The plan that the library sees: one operator for each stage, between its network operators.
//!
//! These refer to their query weakly. The library keeps tasks in a cache that frees them late, and
//! must not keep a query's memory or spill files.

use std::fmt;
use std::sync::{Arc, Weak};

use datafusion::common::internal_datafusion_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};
use datafusion_distributed::{
    BroadcastExec, NetworkBoundary, NetworkBroadcastExec, NetworkCoalesceExec, NetworkShuffleExec,
    Stage,
};
use datafusion_proto::physical_plan::PhysicalExtensionCodec;
use futures::stream;
use uuid::Uuid;

use alluvium_scan::exchange::Routing;
use alluvium_scan::memory::feed::rows_of;

use super::Plan;
use super::run::{Run, ended};

/// Returns the library's plan for a stage and those below it.
pub(super) fn skeleton(run: &Arc<Run>, stage: usize) -> PlanResult<Plan> {
    let mut inputs: Vec<Plan> = Vec::new();
    for link in &run.stages[stage].inputs {
        let number = *link.stage.get().expect("the stages are numbered");
        let (below, tasks) = (skeleton(run, number)?, link.producers);
        let network: Box<dyn NetworkBoundary> = match link.routing {
            Routing::Gather => Box::new(NetworkCoalesceExec::try_new(below, tasks, 1)?),
            Routing::Shuffle(_) => {
                let head = RepartitionExec::try_new(below, Partitioning::Hash(Vec::new(), 1))?;
                Box::new(NetworkShuffleExec::try_new(Arc::new(head), tasks)?)
            }
            Routing::Broadcast | Routing::Trimmed(_) => Box::new(NetworkBroadcastExec::try_new(
                Arc::new(BroadcastExec::new(below, 1)),
                tasks,
            )?),
        };
        let mut input = network.input_stage().clone();
        if let Stage::Local(local) = &mut input {
            (local.query_id, local.num) = (Uuid::from_u128(run.id), number);
        }
        inputs.push(network.with_input_stage(input)?);
    }
    Ok(Arc::new(StageExec { inputs, ..StageExec::new(run, stage, 1) }))
}

/// A stage, with a partition for each node that reads it.
#[derive(Debug, Clone)]
struct StageExec {
    run: Weak<Run>,
    stage: usize,
    inputs: Vec<Plan>,
    properties: Arc<PlanProperties>,
}

impl StageExec {
    fn new(run: &Arc<Run>, stage: usize, partitions: usize) -> Self {
        let shape = EmptyExec::new(run.stages[stage].plan.schema()).with_partitions(partitions);
        Self {
            run: Arc::downgrade(run),
            stage,
            inputs: Vec::new(),
            properties: Arc::clone(shape.properties()),
        }
    }
}

impl DisplayAs for StageExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for StageExec {
    fn name(&self) -> &'static str {
        "StageExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Arc::new(Self { inputs, ..Self::clone(&self) }))
    }

    fn execute(&self, partition: usize, _context: Arc<TaskContext>) -> PlanResult<Rows> {
        let run = self.run.upgrade().ok_or_else(ended)?;
        run.connect(self.stage, &self.inputs);
        Ok(run.execute(self.stage, partition))
    }
}

/// Encodes a stage as its number.
#[derive(Debug)]
pub(super) struct StageCodec(pub(super) Weak<Run>);

impl PhysicalExtensionCodec for StageCodec {
    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Plan],
        _context: &TaskContext,
    ) -> PlanResult<Plan> {
        let run = self.0.upgrade().ok_or_else(ended)?;
        let stage = bytes.try_into().ok().map(usize::from_le_bytes);
        let stage = stage
            .filter(|it| run.stages.get(*it).is_some_and(|it| it.inputs.len() == inputs.len()));
        let stage = stage.ok_or_else(|| internal_datafusion_err!("the query has no such stage"))?;
        run.connect(stage, inputs);
        Ok(Arc::new(StageExec::new(
            &run,
            stage,
            run.stages[stage].plan.properties().partitioning.partition_count(),
        )))
    }

    fn try_encode(&self, node: Plan, bytes: &mut Vec<u8>) -> PlanResult<()> {
        let stage = node
            .downcast_ref::<StageExec>()
            .ok_or_else(|| internal_datafusion_err!("{} is no stage", node.name()))?;
        bytes.extend(stage.stage.to_le_bytes());
        Ok(())
    }
}

/// An input of a union that runs on all nodes, and has rows only on the coordinator.
#[derive(Debug)]
pub(super) struct CoordinatorExec {
    input: Plan,
    is_coordinator: bool,
}

impl CoordinatorExec {
    pub(super) fn over(input: Plan, is_coordinator: bool) -> Plan {
        Arc::new(Self { input, is_coordinator })
    }
}

impl DisplayAs for CoordinatorExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for CoordinatorExec {
    fn name(&self) -> &'static str {
        "CoordinatorExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut inputs: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Self::over(inputs.swap_remove(0), self.is_coordinator))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> PlanResult<Rows> {
        match self.is_coordinator {
            true => self.input.execute(partition, context),
            false => Ok(rows_of(self.schema(), stream::empty())),
        }
    }
}
