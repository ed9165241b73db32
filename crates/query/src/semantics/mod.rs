//! Corrections that give a statement PostgreSQL's result where DataFusion 54 gives another.
//!
//! A plan passes three stages:
//!
//! 1. [`typing`], right after lowering. It decides every result type, so a described
//!    statement and an executed one agree. It also expands row comparisons.
//! 2. [`guards`], after DataFusion's type coercion. It replaces casts, comparisons and aggregates
//!    whose evaluation is wrong.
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

use crate::error::Error;

mod aggregates;
pub(crate) mod any_list;
mod arithmetic;
mod arrays;
mod assignment;
pub(crate) mod bytea;
mod casts;
pub(crate) mod checked_sum;
mod comparability;
mod counts;
pub(crate) mod date_order;
mod dialect;
mod documents;
mod float_text;
mod floats;
mod frames;
mod function;
mod guards;
pub(crate) mod integer_overflow;
mod join_constants;
mod kernels;
mod keys;
mod library_calls;
mod literals;
mod numbers;
mod operand;
mod optimizer;
mod outer_joins;
mod physical;
pub(crate) mod power_and_age;
mod relations;
mod rewrite;
mod rows;
mod scalars;
mod set_operations;
mod simplifier;
mod subqueries;
mod times;
mod truncation;
mod typing;
mod vectors;
mod windows;
mod zones;

pub(crate) use arrays::any_of;
pub(crate) use assignment::marker;
pub(crate) use dialect::dialect_marker;
pub(crate) use documents::document_key;
pub(crate) use frames::exclusion_marker;
pub(crate) use guards::{GUARDS, guarded_filter};
pub(crate) use kernels::with_kernels;
pub(crate) use keys::{for_statistics, without_key};
pub(crate) use literals::decimal_literal;
pub(crate) use rewrite::{edit_expressions, edit_up, is_comparison};
pub(crate) use subqueries::{internal_call, with_nullable_conditions};
pub(crate) use times::compared_time;
pub(crate) use times::provisional_date;
pub(crate) use typing::{Typing, typed_expr, typed_plan};
pub(crate) use zones::fix_instants;

/// Turns off the optimizations that are unsound, and a check that fails on right plans.
pub(crate) fn configure(options: &mut ConfigOptions) {
    // Its bound ignores that NULL keys may match, and that NOT IN must see them. See `crate::join`.
    options.optimizer.enable_join_dynamic_filter_pushdown = false;
    // It drops the groups whose aggregate is NULL.
    options.optimizer.enable_topk_aggregation = false;
    // It moves a field access below `unnest`, and into one copy of shared rows.
    options.optimizer.enable_leaf_expression_pushdown = false;
    // It fails where the logical plan knows that a CASE is not NULL, and the physical one does not.
    options.execution.skip_physical_aggregate_schema_check = true;
}

/// Adds the rules of the second and third stage to a session.
pub(crate) fn with_rules(mut builder: SessionStateBuilder) -> SessionStateBuilder {
    let planners = builder.expr_planners().get_or_insert_default();
    planners.insert(0, Arc::new(arrays::LiteralOperands));
    builder
        .with_analyzer_rule(Arc::new(guards::Guards))
        .with_optimizer_rules(optimizer::rules())
        .with_physical_optimizer_rules(physical::rules())
}

fn unsupported(what: &str) -> DataFusionError {
    Error::NotSupported { what: what.to_owned() }.into()
}
