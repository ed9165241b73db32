//! Clones, branches and drops that can be undone, in the runs that have them (ADR 0058).

use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_stdx::Prng;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{CatalogChange, Command, LogIndex};

use super::super::Cluster;
use super::erasure;
use super::errands::NAME;

const BRANCH: &str = "side";
pub(super) const NO_FAULT: &str = "a store in memory has no faults";

impl Cluster {
    pub(super) fn change_catalog(&mut self) {
        let Some(store) = self.leading_store() else { return };
        if catalog::format(store.as_ref()).expect(NO_FAULT) < IDENTITY_FORMAT {
            return self.raise_format(IDENTITY_FORMAT);
        }
        let Some(lake) = &mut self.lake else { return };
        if let Some(change) = generate(&store, &mut lake.prng) {
            self.have_done(Command::Catalog(change), Vec::new());
        }
        let Some(lake) = &mut self.lake else { return };
        if let Some((command, body)) = erasure::generate(&store, &lake.judge.model, &mut lake.prng)
        {
            self.have_done(command, body);
        }
    }
}

/// Returns the table that has keys, and its clones on all branches.
pub(super) fn keyed_tables(store: &MemoryStore) -> Vec<DatasetRecord> {
    let mut tables = catalog::live(store, LogIndex::MAX).expect(NO_FAULT);
    tables.retain(|table| table.name.as_str().starts_with(NAME));
    tables
}

fn generate(store: &MemoryStore, prng: &mut Prng) -> Option<CatalogChange> {
    let trash = catalog::trash(store).expect(NO_FAULT);
    let dataset = prng.pick(&keyed_tables(store))?.dataset;
    Some(match prng.below(12) {
        0..=3 => {
            let name = format!("{NAME}{}", prng.below(3)).parse().expect("a legal name");
            CatalogChange::Clone { source: dataset, at: None, name, branch: None }
        }
        // Only the harness purges.
        4 | 5 => CatalogChange::Trash { dataset, grace_ms: u64::MAX },
        6 | 7 => CatalogChange::Undrop { dataset: prng.pick(&trash)?.0 },
        8 => {
            let (dataset, record) = prng.pick(&trash)?;
            CatalogChange::Purge { dataset: *dataset, dropped_at: record.dropped_at }
        }
        9 => CatalogChange::Materialize { dataset },
        _ if catalog::branch(store, BRANCH).expect(NO_FAULT).is_none() => {
            CatalogChange::CreateBranch { name: BRANCH.to_owned() }
        }
        _ => CatalogChange::DropBranch { name: BRANCH.to_owned(), unchanged_since: None },
    })
}
