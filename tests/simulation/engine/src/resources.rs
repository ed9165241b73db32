//! The resources of a simulated node. It reports none, since those of the host differ between runs.

use serde::{Deserialize, Serialize};

use super::HealthChecker;

/// What a member's process uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resources {}

pub(super) struct Measurement;

impl HealthChecker {
    pub(super) fn resources(&self) -> Option<Resources> {
        None
    }
}
