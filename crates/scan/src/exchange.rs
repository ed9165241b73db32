//! The operator at which rows move between the nodes of a distributed query.
//!
//! Every node has the whole plan. The input of an exchange is a stage of its own, and the exchange
//! returns what the producers of that stage send to this node. Each pair of nodes has one stream, so
//! no partition waits behind the rows of another.

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::common::internal_datafusion_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::repartition::BatchPartitioner;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, Partitioning,
    PlanProperties,
};
use futures::{TryStreamExt as _, stream};

use crate::memory::feed::rows_of;
use crate::stats::QueryStats;

type Plan = Arc<dyn ExecutionPlan>;

/// The nodes of a query, the coordinator first, and the position of this one.
#[derive(Debug, Clone)]
pub struct Nodes {
    pub ids: Arc<[u64]>,
    pub own: usize,
}

/// Where the rows of a stage go.
#[derive(Debug, Clone)]
pub enum Routing {
    /// To the coordinator, as one ordered partition for each node.
    Gather,
    /// To the node that the hash of these keys selects.
    Shuffle(Vec<PhysicalExprRef>),
    /// To every node.
    Broadcast,
    /// To every node, whose join fills its runtime filters and then keeps what a shuffle would send.
    Trimmed(Vec<PhysicalExprRef>),
}

/// What an exchange is, whatever operators are later put below it.
#[derive(Debug)]
pub struct Link {
    pub routing: Routing,
    /// All nodes, or one: the coordinator.
    pub producers: usize,
    pub nodes: Nodes,
    pub stats: Arc<QueryStats>,
    pub stage: OnceLock<usize>,
    /// The library's operator that reads from the producers, and its context.
    pub network: OnceLock<(Plan, Arc<TaskContext>)>,
}

impl Link {
    /// Returns the link through which a join gets its build side, if it does.
    pub fn of_build(join: &Plan) -> Option<&Arc<Self>> {
        let mut build = join.children()[0];
        while build.name() == "PortionsExec" {
            build = build.children()[0];
        }
        build.downcast_ref::<ExchangeExec>().map(|it| &it.link)
    }

    /// Returns the rows of a build side that this node joins.
    pub fn trim(&self, batch: RecordBatch) -> PlanResult<RecordBatch> {
        let Routing::Trimmed(keys) = &self.routing else { return Ok(batch) };
        let mut own = RecordBatch::new_empty(batch.schema());
        let mut partitioner = BatchPartitioner::new_hash_partitioner(
            keys.clone(),
            self.nodes.ids.len(),
            Time::new(),
        )?;
        partitioner.partition(batch, |node, rows| {
            if node == self.nodes.own {
                own = rows;
            }
            Ok(())
        })?;
        Ok(own)
    }
}

#[derive(Debug)]
pub struct ExchangeExec {
    pub input: Plan,
    pub link: Arc<Link>,
    properties: Arc<PlanProperties>,
}

impl ExchangeExec {
    pub fn over(input: Plan, link: Arc<Link>) -> Plan {
        let (mut known, is_gather) =
            (input.equivalence_properties().clone(), matches!(link.routing, Routing::Gather));
        known.clear_per_partition_constants();
        if !is_gather {
            known.clear_orderings();
        }
        let partitioning =
            Partitioning::UnknownPartitioning(if is_gather { link.producers } else { 1 });
        let properties = PlanProperties::new(
            known,
            partitioning,
            input.pipeline_behavior(),
            input.boundedness(),
        );
        Arc::new(Self { input, link, properties: Arc::new(properties) })
    }
}

impl DisplayAs for ExchangeExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let routing = match self.link.routing {
            Routing::Gather => "gather",
            Routing::Shuffle(_) => "shuffle",
            Routing::Broadcast | Routing::Trimmed(_) => "broadcast",
        };
        let (stage, shares) =
            (self.link.stage.get().copied().unwrap_or(0), self.link.stats.shares());
        let rows = shares
            .iter()
            .filter_map(|(node, it)| Some(format!("node {node}: {}", it.stage_rows.get(stage)?)));
        write!(
            f,
            "{}: stage={stage}, {routing}, rows=[{}]",
            self.name(),
            Vec::from_iter(rows).join(", ")
        )
    }
}

impl ExecutionPlan for ExchangeExec {
    fn name(&self) -> &'static str {
        "ExchangeExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> PlanResult<Plan> {
        Ok(Self::over(children.swap_remove(0), Arc::clone(&self.link)))
    }

    fn execute(&self, partition: usize, _context: Arc<TaskContext>) -> PlanResult<Rows> {
        let network = self.link.network.get().cloned();
        let (network, context) =
            network.ok_or_else(|| internal_datafusion_err!("a stage was not sent to this node"))?;
        // The producers start only when their rows are needed.
        let rows = stream::once(async move { network.execute(partition, context) });
        Ok(rows_of(self.schema(), rows.try_flatten()))
    }
}
