//! Work of clients and the operator that was added after regression seeds had been recorded.
//!
//! Only some seeds have it, and no recorded one, because another random draw would change its run.
//! The seed alone decides, without a draw.

use alluvium_types::{DataType, Field, FieldId};

use super::Cluster;
use crate::plan::Plan;

/// How long a session lives without use: less than some faults last.
const SESSION_MS: u64 = 1_500;

/// By how many thousandths clocks run wrong, where any do: a leader's lease may then outlast the patience of the others.
const SKEW: u64 = 700;

fn has_more(plan: &Plan) -> bool {
    plan.seed % 8 > 5
}

/// Returns by how many thousandths clocks run wrong, at most.
pub(super) fn skew(plan: &Plan) -> u64 {
    if has_more(plan) && 0 < plan.skew { SKEW } else { plan.skew }
}

impl Cluster {
    /// Says whether sessions end soon, numbers are used twice, several nodes get their votes at once, and rows have several columns.
    pub(super) fn is_varied(&self) -> bool {
        has_more(&self.plan)
    }

    /// Returns how long sessions live; zero for the usual time.
    pub(super) fn session_ms(&self) -> u64 {
        if self.is_varied() { SESSION_MS } else { 0 }
    }
}

/// Returns the columns of the dataset.
pub(super) fn columns(is_varied: bool) -> Vec<Field> {
    let names: &[&str] = if is_varied { &["id", "at", "depth", "flow"] } else { &["id"] };
    let field = |name: &&str| Field {
        id: FieldId(0),
        name: (*name).to_owned(),
        data_type: DataType::Int64,
        nullable: false,
    };
    names.iter().map(field).collect()
}
