//! Tracks the datasets whose files, or their location, have changed since the last poll.
//!
//! It records that a dataset has changed, not how. A change is reported from the moment that the
//! store returns it, before its writer continues.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use alluvium_state_machine::{Table, VersionKey};
use alluvium_types::DatasetKey;

/// Above so many, all count as changed: where nobody asks, what would be told must not grow.
const DATASETS_MAX: usize = 16 * 1024;

/// Datasets that changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changed {
    /// All of them, and there may be others than before.
    All,
    /// These.
    These(BTreeSet<DatasetKey>),
}

/// What nobody has asked for yet.
#[derive(Debug)]
pub(crate) struct Changes {
    // Written by commits, emptied by who asks; held for a set operation only.
    told: Mutex<Changed>,
}

impl Default for Changed {
    fn default() -> Self {
        Self::These(BTreeSet::new())
    }
}

impl Changed {
    /// Adds other datasets.
    pub fn add(&mut self, other: Self) {
        let Self::These(others) = other else {
            *self = Self::All;
            return;
        };
        let is_too_much = match self {
            Self::All => false,
            Self::These(datasets) => {
                datasets.extend(others);
                DATASETS_MAX < datasets.len()
            }
        };
        if is_too_much {
            *self = Self::All;
        }
    }
}

impl Changes {
    /// Begins with all: nobody has looked at what was there before.
    pub(crate) fn new() -> Self {
        Self { told: Mutex::new(Changed::All) }
    }

    pub(crate) fn add(&self, changed: Changed) {
        self.told.lock().unwrap_or_else(PoisonError::into_inner).add(changed);
    }

    pub(crate) fn take(&self) -> Changed {
        std::mem::take(&mut *self.told.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Returns the datasets whose files, location, Lance setting or existence a batch changes.
pub(crate) fn changed_by<'a>(writes: impl Iterator<Item = &'a VersionKey>) -> Changed {
    let is_of_files = |at: &&VersionKey| {
        matches!(at.table, Table::File | Table::Keep | Table::Dataset | Table::Lance)
    };
    Changed::These(writes.filter(is_of_files).filter_map(|at| at.key.dataset_of()).collect())
}

#[cfg(test)]
mod tests {
    use alluvium_types::{DatasetId, Incarnation};

    use super::*;

    fn dataset(number: u64) -> DatasetKey {
        DatasetKey { id: DatasetId([1; 16]), incarnation: Incarnation(number) }
    }

    #[test]
    fn what_changed_is_told_once_and_too_much_of_it_is_all() {
        let changes = Changes::new();
        assert_eq!(changes.take(), Changed::All);
        assert_eq!(changes.take(), Changed::default());
        changes.add(Changed::These([dataset(1)].into()));
        changes.add(Changed::These([dataset(1), dataset(2)].into()));
        assert_eq!(changes.take(), Changed::These([dataset(1), dataset(2)].into()));
        changes.add(Changed::These((0..=DATASETS_MAX as u64).map(dataset).collect()));
        assert_eq!(changes.take(), Changed::All);
    }
}
