//! Distributed queries, on `datafusion-distributed` (ADR 0077).
//!
//! No operator or expression is serialized. Each member plans the statement itself, at the same
//! index, and takes part only if it gets the coordinator's plan. The library then starts the stages
//! of that plan by their numbers, and streams their rows.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;

pub(crate) mod cluster;
pub(crate) mod coordinator;
pub(crate) mod eligibility;
mod failure;
mod placement;
pub(crate) mod planned;
pub(crate) mod protocol;
pub(crate) mod run;
mod stages;
mod transport;

type Plan = Arc<dyn ExecutionPlan>;
