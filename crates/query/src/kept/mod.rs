//! Kept plans: a small statement is planned once for all that have its shape (ADR 0100).
//!
//! A kept plan holds no snapshot and no value of a slot. It reads only through the ordered index,
//! and evaluates DataFusion's expressions and accumulators on one batch. It reports no error:
//! after any, or with too many rows, the statement is planned as usual.

#![expect(clippy::wildcard_enum_match_arm, reason = "everything else is planned as usual")]

mod aggregate;
mod cache;
mod compile;
mod join;
mod plan;
mod statement;
mod unnest;
mod value;
mod write;

pub(crate) use cache::{Found, Shape};
pub(crate) use compile::restrict_inner_sides;
pub(crate) use plan::{KeptPlan, Slots};
pub(crate) use statement::Kept;
pub(crate) use write::KeptPart;
