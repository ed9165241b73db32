//! Which member writes a compaction in a shared bucket (ADR 0075).
//!
//! Every member computes the same one, by rendezvous hashing. The leader takes over from one that is
//! silent or late. That needs no fencing, because both write the same bytes.

use std::sync::PoisonError;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::LogIndex;

use crate::api::Member;
use crate::error::Error;
use crate::files::jobs::FileKey;
use crate::files::materializer::{Materializer, Planned};

/// The leader keeps a compaction whose inputs are below this share of a seal, as a divisor.
const SMALL_SHARE: u64 = 4;
/// The time that a member has for a file: a fixed part, and one for the bytes of the inputs.
const GRACE: Duration = Duration::from_secs(15);
const BYTES_PER_SECOND: u64 = 4 * 1024 * 1024;
const SILENT_HEARTBEATS: u32 = 20;

impl Materializer {
    /// Keeps the planned compactions that this node is to write now.
    pub(super) fn retain_assigned(&self, planned: &mut Planned) {
        let now_ns = self.cx.clock.monotonic_ns();
        let mut first_seen = self.assignments.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::take(&mut *first_seen);
        planned.retain(|key| {
            // A plan that cannot be read fails when its file is written, and is reported there.
            let Ok(Some((member, time, sort))) = self.assignee(*key) else { return true };
            let since_ns = before.get(&sort).copied().unwrap_or(now_ns);
            first_seen.insert(sort, since_ns);
            let waited = Duration::from_nanos(now_ns.saturating_sub(since_ns));
            let is_silent =
                member.silent_for.is_none_or(|it| self.cx.heartbeats(SILENT_HEARTBEATS) < it);
            member.node == self.cx.node_id() || (self.cx.leads() && (is_silent || time < waited))
        });
    }

    /// Returns the member that writes an assigned file, its time for all slices, and the first slice.
    pub(super) fn assignee(
        &self,
        (dataset, file): FileKey,
    ) -> Result<Option<(Member, Duration, FileKey)>, Error> {
        let (view, at) = (self.cx.view(), LogIndex::MAX);
        // A member of an earlier format takes none.
        if !self.cx.is_shared(dataset)? || !self.proposer.can_reserve()? {
            return Ok(None);
        }
        let plan = catalog::file(view, dataset, file, at)?.filter(|plan| plan.is_compacted());
        let Some((plan, table)) = plan.zip(catalog::dataset(view, dataset, at)?) else {
            return Ok(None);
        };
        let (mut rows, mut bytes) = (0, 0);
        for input in plan.compaction_inputs().unwrap_or_default() {
            if let Some(input) =
                catalog::file(view, dataset, *input, at)?.as_ref().and_then(|it| it.attested())
            {
                (rows, bytes) = (rows + input.rows, bytes + input.digest.len_bytes);
            }
        }
        if bytes < table.options.seal_bytes / SMALL_SHARE
            && rows < table.options.seal_rows / SMALL_SHARE
        {
            return Ok(None);
        }
        // All slices of a sort go to one member.
        let weight = |member: &Member| {
            *blake3::hash([plan.first_output().0, member.node].map(u64::to_le_bytes).as_flattened())
                .as_bytes()
        };
        let time = GRACE + Duration::from_secs(bytes / BYTES_PER_SECOND);
        Ok(self
            .cx
            .members()
            .into_iter()
            .max_by_key(weight)
            .map(|member| (member, time, (dataset, plan.first_output()))))
    }
}
