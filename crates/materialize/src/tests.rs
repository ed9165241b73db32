//! Files made from a real log by a real state machine, checked against a model of the rows.

mod faults;
pub(crate) mod history;
mod identity;
pub(crate) mod lake;
mod museum;
mod slices;
