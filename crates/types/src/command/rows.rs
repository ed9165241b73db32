//! Which rows, keys and files a command carries.

use super::{Append, Attest, Command, RowSource, StageContent, Step, TombstoneSource, Upsert};
use crate::{DatasetKey, Maintenance};

#[expect(clippy::wildcard_enum_match_arm, reason = "few commands carry rows or keys")]
impl Command {
    /// Returns the attestation of a file that the command carries.
    #[must_use]
    pub fn attestation(&self) -> Option<&Attest> {
        match self.unfenced() {
            Self::Attest(attest) => Some(attest),
            Self::AttestIn(written) | Self::Maintenance(Maintenance::StageFile { written, .. }) => {
                Some(&written.attest)
            }
            _ => None,
        }
    }

    /// Returns where the rows of an append or upsert are.
    #[must_use]
    pub fn row_source(&self) -> Option<RowSource> {
        match self.unfenced() {
            Self::Append(Append { source, .. }) | Self::Upsert(Upsert { source, .. }) => {
                Some(*source)
            }
            Self::Keyed(keyed) => keyed.write.command().row_source(),
            _ => None,
        }
    }

    /// Returns the number of rows in the body of this command's entry, if the body holds rows.
    #[must_use]
    pub fn inline_rows(&self) -> Option<u32> {
        if let Self::Stage(stage) = self.unfenced() {
            return match stage.content {
                StageContent::Rows { rows, .. } | StageContent::KeyedRows { rows, .. } => {
                    Some(rows)
                }
                StageContent::Keys => None,
            };
        }
        match self.row_source()? {
            RowSource::Inline { rows, .. } => Some(rows),
            RowSource::Staged { .. } => None,
        }
    }

    /// Returns the number of keys in `body`, the body of this command's entry, if it is a key block
    /// alone. Reads only the block's count and does not validate the rest.
    #[must_use]
    pub fn inline_keys(&self, body: &[u8]) -> Option<u32> {
        let is_key_block = match self.unfenced() {
            Self::Stage(stage) => stage.content == StageContent::Keys,
            Self::Tombstone(tombstone) => tombstone.source == TombstoneSource::Inline,
            Self::Keyed(keyed) => return keyed.write.command().inline_keys(body),
            _ => false,
        };
        body.first_chunk().filter(|_| is_key_block).copied().map(u32::from_le_bytes)
    }

    /// Returns each dataset in which the command makes rows visible, and where those rows are.
    #[must_use]
    pub fn added_rows(&self) -> Vec<(DatasetKey, RowSource)> {
        let of_step = |step: &Step| match step {
            Step::Append(append) | Step::Fill(append) | Step::Adopt(append) => {
                Some((append.dataset, append.source))
            }
            Step::Upsert(upsert) => Some((upsert.dataset, upsert.source)),
            _ => None,
        };
        match self.unfenced() {
            Self::Transaction(transaction) => {
                transaction.steps.iter().filter_map(of_step).collect()
            }
            Self::Keyed(keyed) => keyed.write.command().added_rows(),
            _ => self.dataset().zip(self.row_source()).into_iter().collect(),
        }
    }
}
