//! Delta Lake and Lance tables, which let other engines read a table in its bucket.

pub(crate) mod delta_cleanup;
pub(crate) mod delta_lake;
mod delta_once;
pub(crate) mod delta_table;
pub(crate) mod delta_verification;
pub(crate) mod lance;
pub(crate) mod pacing;
