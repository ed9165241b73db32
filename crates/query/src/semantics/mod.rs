//! Corrections that give a statement PostgreSQL's result where DataFusion 54 gives another.
//!
//! A plan passes three stages:
//!
//! 1. [`typing`], right after the SQL planner. It decides every result type, so a described
//!    statement and an executed one agree. It also expands row comparisons and subqueries.
//! 2. [`guards`], after DataFusion's type coercion. It replaces casts, comparisons and aggregates
//!    whose evaluation is wrong, and refuses subqueries that cannot be decorrelated.
//! 3. [`optimizer`] and [`physical`], which keep DataFusion's unsound rewrites from firing.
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
use datafusion::logical_expr::ScalarUDF;

use crate::error::Error;

mod aggregates;
pub(crate) mod any_list;
mod arithmetic;
mod arrays;
mod assignment;
pub(crate) mod bytea;
mod casts;
pub(crate) mod checked_sum;
mod correlation;
mod counts;
pub(crate) mod formats;
mod function;
mod guards;
pub(crate) mod integer_overflow;
mod keys;
mod library_calls;
mod literals;
mod mark_joins;
mod numbers;
mod operand;
mod optimizer;
mod outer_conditions;
mod outer_joins;
mod physical;
pub(crate) mod power_and_age;
mod relations;
mod rewrite;
mod rows;
mod scalars;
mod semi_joins;
mod set_operations;
mod simplifier;
mod subqueries;
mod times;
mod typing;
mod vectors;
mod windows;

pub(crate) use arrays::ANY_OF;
pub(crate) use assignment::ASSIGN;
pub(crate) use correlation::check_decorrelated;
pub(crate) use guards::{GUARDS, guarded_filter};
pub(crate) use keys::{for_statistics, without_key};
pub(crate) use literals::Literals;
pub(crate) use rewrite::is_comparison;
pub(crate) use typing::{typed_expr, typed_plan};

/// Turns off the physical optimizations that lose rows, and a check that fails on right plans.
pub(crate) fn configure(options: &mut ConfigOptions) {
    // Its bound ignores that NULL keys may match, and that NOT IN must see them.
    options.optimizer.enable_join_dynamic_filter_pushdown = false;
    // Its bound for one aggregate prunes the files that another one needs.
    options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    // It drops the groups whose aggregate is NULL.
    options.optimizer.enable_topk_aggregation = false;
    // It fails where the logical plan knows that a CASE is not NULL, and the physical one does not.
    options.execution.skip_physical_aggregate_schema_check = true;
}

/// Adds the rules of the second and third stage to a session.
pub(crate) fn with_rules(mut builder: SessionStateBuilder) -> SessionStateBuilder {
    let planners = builder.expr_planners().get_or_insert_default();
    planners.insert(0, Arc::new(table_functions::OuterAliases));
    planners.insert(0, Arc::new(arrays::LiteralOperands));
    builder
        .with_relation_planners(vec![Arc::new(table_functions::NamedCalls)])
        .with_analyzer_rule(Arc::new(guards::Guards))
        .with_optimizer_rules(optimizer::rules())
        .with_physical_optimizer_rules(physical::rules())
}

/// Returns the functions that rewritten statements call by name.
pub(crate) fn functions() -> [ScalarUDF; 2] {
    [arrays::any_of(), assignment::marker()]
}

fn unsupported(what: &str) -> DataFusionError {
    Error::NotSupported { what: what.to_owned() }.into()
}

mod table_functions;
