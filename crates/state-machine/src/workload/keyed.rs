//! Random key sets for commands that change rows.

use alluvium_types::codec::KEYED_FORMAT;
use alluvium_types::{
    Command, KeySet, KeyedWrite, LogIndex, RowWrite, Sequence, SessionId, SessionRef, Share,
};

use super::Workload;

impl Workload {
    /// Returns the command, sometimes as a keyed write.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few commands change rows")]
    pub(super) fn keyed(&mut self, command: Command, index: LogIndex) -> Command {
        if self.format < KEYED_FORMAT || self.prng.one_in(2) {
            return command;
        }
        let (dataset, write) = match command {
            Command::Append(write) => (write.dataset, RowWrite::Append(write)),
            Command::Upsert(write) => (write.dataset, RowWrite::Upsert(write)),
            Command::Tombstone(write) => (write.dataset, RowWrite::Tombstone(write)),
            other => return other,
        };
        let keys = KeySet::of(dataset, [self.prng.below(4).to_le_bytes()]);
        let since = LogIndex(index.0.saturating_sub(self.prng.below(12)));
        let unchanged = self.prng.one_in(2).then(|| (keys.clone(), since)).into_iter().collect();
        let count = self.prng.pick(&[0, 0, 0, 1, 2]).copied().unwrap_or(0);
        let share = |(id, sequence): &mut (SessionId, u64)| {
            // Sometimes a number that was used.
            *sequence += u64::from(!self.prng.one_in(8));
            let session = SessionRef { id: *id, sequence: Sequence(*sequence) };
            Share { session, payload_hash: 0, rows: 1 }
        };
        let shares = self.sessions.iter_mut().take(count).map(share).collect();
        Command::Keyed(KeyedWrite { write, unchanged, written: vec![keys], shares })
    }
}
