//! pgvector's `vector` type in SQL: its casts, operators, functions and aggregates.
//!
//! A value is a `vector(n)`, which is a fixed-size list, or a `vector` whose dimensions are unknown
//! until it is computed, which is a list with an element named `vector`. Tables hold only the
//! first kind. Typing gives a constant its dimensions, so the second kind is rare.

#![expect(clippy::wildcard_enum_match_arm, reason = "few types and expressions are vectors")]

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::execution::{FunctionRegistry as _, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;

mod aggregates;
mod casts;
pub mod column;
mod distance_to;
mod functions;
pub mod kernels;
mod operators;
pub mod types;

pub use alluvium_rows::vector::format;
pub use casts::{cast, is_cast};
pub use column::Vectors;
pub(crate) use column::without_negative_zeros;
pub use distance_to::{QueryVector, VectorParameters, as_distance};
pub use functions::distance;
pub use functions::{distance_call, takes_vectors};
pub use types::dimensions;
pub use types::{ARRAY_OID, OID, is_vector};

/// Adds the type, its operators, functions and aggregates to a session.
///
/// It extends the session's `sum`, `avg` and list functions, so call it last.
pub fn install(mut state: SessionState) -> PlanResult<SessionState> {
    for function in functions::all(&state) {
        state.register_udf(Arc::new(function))?;
    }
    for aggregate in aggregates::all(&state)? {
        state.register_udaf(Arc::new(aggregate))?;
    }
    let mut builder = SessionStateBuilder::new_from_existing(state);
    // First, because DataFusion's planners take a vector for a list.
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(operators::Operators));
    Ok(builder.build())
}

/// Reduces a batch size to what suits the widest vectors in a plan.
pub fn batch_rows(plan: &LogicalPlan, mut rows: usize) -> PlanResult<usize> {
    plan.apply_with_subqueries(|node| {
        rows = alluvium_rows::vector::batch_rows(node.schema().as_arrow(), rows);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(rows)
}
