//! Authentication, without a node.

mod scram;
mod secrets;
