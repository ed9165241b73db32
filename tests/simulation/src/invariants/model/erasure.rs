//! Erasures in the model. The rows stay in its history, where the erasure's tombstone hides them.

use std::collections::BTreeMap;

use alluvium_simulated_rows::Row;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord};
use alluvium_types::{AttestIn, Command, DatasetKey, FileId, KeyBlock, LogIndex, Seal};
use bytes::Bytes;

use super::Model;

impl Model {
    pub(super) fn begin_erasure(&mut self, index: u64, body: &Bytes) {
        let keys = KeyBlock::parse(body.clone()).expect("it is committed");
        let record = catalog::erasure(&self.store, LogIndex(index)).expect("no faults");
        let tables = catalog::families(&self.store, &record.expect("it was accepted").roots);
        for dataset in tables.expect("no faults").into_iter().map(|table| table.dataset) {
            let history = self.datasets.entry(dataset).or_default();
            history.tombstones.extend(keys.iter().map(|key| (index, key.to_vec())));
            self.plan(index, &Command::Seal(Seal { dataset }));
        }
        self.erasures.insert(LogIndex(index), keys);
    }

    pub(super) fn is_erased_by(&self, erasure: LogIndex, (index, row): &(u64, Bytes)) -> bool {
        let keys = self.erasures.get(&erasure).zip(Row::parse(row));
        *index < erasure.0 && keys.is_some_and(|(keys, row)| keys.contains(&row.encoded_key()))
    }

    /// Returns whether a read at `at` may or may not have a row, because it races with an erasure.
    pub(crate) fn is_erased_after(&self, at: LogIndex, row: &Row) -> bool {
        self.erasures.range(at.next()..).any(|(_, keys)| keys.contains(&row.encoded_key()))
    }

    /// Counts the rows of a file that an erasure must still remove, by index.
    pub(crate) fn erasable(
        &self,
        erasure: LogIndex,
        dataset: DatasetKey,
        file: FileId,
    ) -> Vec<(LogIndex, u64)> {
        let mut counts = BTreeMap::new();
        let rows = self.rows_of(dataset, file).unwrap_or_default().iter();
        for (index, _) in rows.filter(|row| self.is_erased_by(erasure, row)) {
            *counts.entry(LogIndex(*index)).or_default() += 1;
        }
        counts.into_iter().collect()
    }

    /// Returns the plan that a command attests, if it is that of an erasure.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others attest nothing")]
    pub(super) fn rewrite_of(&self, command: &Command) -> Option<(DatasetKey, FileRecord)> {
        let attest = match command {
            Command::Attest(attest) | Command::AttestIn(AttestIn { attest, .. }) => attest,
            _ => return None,
        };
        let plan = self.file(attest.dataset, attest.file)?;
        matches!(plan.content, FileContent::Erasure { .. }).then_some((attest.dataset, plan))
    }

    /// Gives the rows of an attested rewrite to every table that now has its object.
    pub(super) fn replace(&mut self, dataset: DatasetKey, plan: &FileRecord) {
        let FileContent::Erasure { input, owner, rows: erased, .. } = &plan.content else { return };
        let rows = self.files.remove(&(dataset, plan.file)).expect("it was planned");
        let users: Vec<_> = self.files.keys().copied().filter(|(_, file)| file == input).collect();
        for (user, file) in users {
            let is_replaced =
                |it: FileRecord| it.generation == plan.generation && it.owner(user) == *owner;
            if self.file(user, file).is_some_and(is_replaced) {
                self.files.insert((user, file), rows.clone());
                let history = self.datasets.entry(user).or_default();
                history.shared.extend(erased.iter().map(|(index, _)| index.0));
            }
        }
        self.rewritten += 1;
    }
}
