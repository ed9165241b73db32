//! Corrections that give a statement PostgreSQL's result where DataFusion 54 gives another.
//!
//! The binder has decided every type. [`internal`] provides the functions that it calls, and a plan
//! then passes two stages:
//!
//! 1. [`guards`], after DataFusion's type coercion. It replaces casts, comparisons and aggregates
//!    whose evaluation is wrong.
//! 2. [`optimizer`] and [`physical`], which keep DataFusion's unsound rewrites from firing.
//!
//! `tests/it/corrections.rs` runs one case per correction on plain DataFusion, and fails once that
//! is right: the correction can then go.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each correction concerns a few of DataFusion's plans, expressions and types"
)]

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::error::DataFusionError;
use datafusion::execution::SessionStateBuilder;

use crate::error::Error;

mod aggregates;
pub mod any_list;
mod arithmetic;
mod array_order;
mod arrays;
pub mod bytea;
mod casts;
pub mod checked_sum;
pub mod date_order;
mod documents;
mod filters;
mod floats;
mod frames;
mod function;
mod guards;
mod instants;
pub mod integer_overflow;
mod internal;
mod join_constants;
mod kernels;
mod keys;
mod optimizer;
mod outer_joins;
mod physical;
pub mod power_and_age;
mod printing;
mod rewrite;
mod scalars;
mod set_operations;
mod simplifier;
mod slots;
mod subqueries;
mod truncation;
mod windows;
mod zones;

pub use arrays::{remove_ids, without_ids};
pub use frames::exclusion_marker;
pub use guards::{GUARDS, guarded_filter};
pub use instants::compared_time;
pub use internal::internal_call;
pub use kernels::with_kernels;
pub use keys::{for_statistics, without_key};
pub use rewrite::{edit_expressions, edit_up, is_comparison};
pub use slots::{is_slotted, slot_name, slot_of};
pub use subqueries::{nullable, with_nullable_conditions};
pub use windows::adapt_frame;
pub use zones::fix_instants;

/// Turns off the optimizations that are unsound, and a check that fails on right plans.
pub fn configure(options: &mut ConfigOptions) {
    // Its bound ignores that NULL keys may match, and that NOT IN must see them. See `crate::join`.
    options.optimizer.enable_join_dynamic_filter_pushdown = false;
    // It drops the groups whose aggregate is NULL.
    options.optimizer.enable_topk_aggregation = false;
    // It cuts off the rows that stacked windows, a negative `lag` and `IGNORE NULLS` read ahead.
    options.optimizer.enable_window_limits = false;
    // It moves a field access below `unnest`, and into one copy of shared rows.
    options.optimizer.enable_leaf_expression_pushdown = false;
    // It fails where the logical plan knows that a CASE is not NULL, and the physical one does not.
    options.execution.skip_physical_aggregate_schema_check = true;
}

/// Adds the rules of both stages to a session.
pub fn with_rules(builder: SessionStateBuilder) -> SessionStateBuilder {
    builder
        .with_analyzer_rule(Arc::new(guards::Guards))
        .with_optimizer_rules(optimizer::rules())
        .with_physical_optimizer_rules(physical::rules())
}

fn unsupported(what: &str) -> DataFusionError {
    Error::NotSupported { what: what.to_owned() }.into()
}
