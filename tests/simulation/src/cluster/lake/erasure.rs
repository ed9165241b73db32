//! Erasures, in the runs that have clones (ADR 0060). The harness decides what the `erase` job
//! would, and the product's file task writes the replacements.

use alluvium_simulated_rows::Row;
use alluvium_state_machine::record::{ErasureStage, FileContent};
use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_stdx::Prng;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{Command, ErasureChange, KeyBlockBuilder, LogIndex};

use super::clones::{NO_FAULT, keyed_tables};
use super::errands::{KEYS, WRITER};
use crate::invariants::Model;

/// Returns the next step of the open erasure, or sometimes begins one.
pub(super) fn generate(
    store: &MemoryStore,
    model: &Model,
    prng: &mut Prng,
) -> Option<(Command, Vec<u8>)> {
    let Some((erasure, record)) = catalog::erasure_queue(store).expect(NO_FAULT).into_iter().next()
    else {
        let dataset = prng.pick(&keyed_tables(store)).filter(|_| prng.one_in(4))?.dataset;
        let mut keys = KeyBlockBuilder::default();
        // As many as a tombstone has, for the same reason.
        let first = prng.below(KEYS);
        for key in (first..first + 8).map(|key| key % KEYS) {
            keys.push(Row { client: WRITER, number: 0, key }.encoded_key(), 0)
                .expect("a short key");
        }
        let body = keys.build_set().expect("a few keys").as_bytes().to_vec();
        let begin = match IDENTITY_FORMAT <= catalog::format(store).expect(NO_FAULT) {
            true => ErasureChange::BeginAcrossRenames { dataset, salt: [0; 32] },
            false => ErasureChange::Begin { dataset, salt: [0; 32] },
        };
        return Some((Command::Erasure(begin), body));
    };
    let tables = catalog::families(store, &record.roots).expect(NO_FAULT);
    for dataset in
        tables.iter().map(|it| it.dataset).filter(|_| record.stage == ErasureStage::Rewriting)
    {
        let files = catalog::files(store, dataset, LogIndex::MAX).expect(NO_FAULT);
        for input in files.iter().filter(|file| file.predates(erasure)) {
            if input.attested().is_none() || matches!(input.content, FileContent::Erasure { .. }) {
                return None;
            }
            let (file, generation) = (input.file, input.generation);
            let rows = model.erasable(erasure, dataset, file);
            if !rows.is_empty() {
                let rewrite = ErasureChange::Rewrite { erasure, dataset, file, generation, rows };
                return Some((Command::Erasure(rewrite), Vec::new()));
            }
        }
    }
    let seen = store.applied()?.index;
    let advance = ErasureChange::Advance { erasure, stage: record.stage_since, seen };
    (seen.0 <= model.applied()).then(|| (Command::Erasure(advance), Vec::new()))
}
