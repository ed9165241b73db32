//! Reads that skip history return what plain scans do, and read less.

use std::cell::Cell;

use alluvium_state_machine::record::FileState;
use alluvium_state_machine::workload::written;
use alluvium_types::{
    Attest, AttestOutcome, Command, Compact, FileId, KeyBlockBuilder, Outcome, RowSource,
    SchemaVersion, Seal, Upsert,
};

use super::*;

fn scanned(store: &RocksStore, table: Table, dataset: DatasetKey, at: LogIndex) -> Vec<u64> {
    let rows = store.scan_prefix(table, &Key::dataset(dataset), at).expect("reads");
    rows.iter().map(|(key, _)| key.number_after_dataset().expect("a number")).collect()
}

fn check(store: &RocksStore, at: LogIndex) {
    for record in catalog::list(store, at).expect("reads") {
        let dataset = record.dataset;
        if at < catalog::dataset(store, dataset, LogIndex::MAX).expect("reads").expect("kept").floor
        {
            continue;
        }
        let mut files = catalog::files(store, dataset, at).expect("reads");
        files.retain(|file| !matches!(file.state, FileState::Replaced { .. }));
        assert_eq!(catalog::current_files(store, dataset, at).expect("reads"), files, "at {at}");
        let list = catalog::FileList::read(store, dataset, at).expect("reads");
        assert_eq!(list.live.len() + list.pending.len(), files.len());
        assert_eq!(*catalog::file_list(store, dataset, at).expect("reads"), list, "at {at}");
        let deltas = catalog::deltas(store, dataset, at).expect("reads").into_iter();
        let deltas: Vec<u64> = deltas.map(|(index, _)| index.0).collect();
        assert_eq!(deltas, scanned(store, Table::Delta, dataset, at), "at {at}");
        let tombstones = catalog::tombstones(store, dataset, at).expect("reads").into_iter();
        let tombstones: Vec<u64> = tombstones.map(|(index, _)| index.0).collect();
        assert_eq!(tombstones, scanned(store, Table::Tombstone, dataset, at), "at {at}");
    }
}

#[test]
fn reads_that_skip_history_equal_plain_scans_at_every_index() {
    for seed in 0..2 {
        let (root, log) = (tempfile::tempdir().expect("temporary directory"), log(seed, 400));
        let (store, mut prng) = (open(root.path()), Prng::from_seed(seed));
        for end in (2..=log.len()).step_by(2) {
            replay(&store, &log, end, 1);
            let now = applied(&store);
            for at in [u64::MAX, now, now - prng.below(now.min(40))] {
                check(&store, LogIndex(at));
            }
        }
    }
}

/// A view that counts the stored keys which its scans pass, deleted ones too.
struct Counting<'a> {
    store: &'a RocksStore,
    passed: Cell<usize>,
}

impl View for Counting<'_> {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        self.passed.set(self.passed.get() + 1);
        self.store.get_at(table, key, at)
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        let mut from = range.from.cloned();
        while let Some((key, _)) =
            self.store.probe(&ScanRange { from: from.as_ref(), ..*range }, at)?
        {
            self.passed.set(self.passed.get() + 1);
            from = Some(key.successor());
        }
        self.store.scan_at(range, at)
    }

    fn probe(&self, range: &ScanRange<'_>, at: LogIndex) -> Result<Option<(Key, bool)>, ViewError> {
        self.passed.set(self.passed.get() + 1);
        self.store.probe(range, at)
    }

    fn file_hint(&self, dataset: DatasetKey, at: LogIndex) -> Result<FileHint, ViewError> {
        self.store.file_hint(dataset, at)
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        self.store.versions(table, key)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        self.store.prunable(range, floor)
    }
}

#[test]
fn a_read_of_current_data_does_not_pass_the_history() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (store, mut log) = (open(root.path()), log(1, 1));
    let Outcome::Registered { dataset, .. } = replay(&store, &log, 1, 1)[0].outcome else {
        panic!("a workload begins with a table")
    };
    let template = Envelope { session: None, ..log[0].0.clone() };
    let mut run = |command, body: Bytes| {
        log.push((Envelope { command, ..template.clone() }, body));
        let response = replay(&store, &log, log.len(), 1).remove(0);
        assert!(!matches!(response.outcome, Outcome::Rejected(_)), "{response:?}");
        FileId(response.index.0)
    };
    let attest = |file, rows_hidden| {
        let plan =
            catalog::file(&store, dataset, file, LogIndex::MAX).expect("reads").expect("planned");
        let attested = written(&store, dataset, &plan, rows_hidden).expect("reads");
        Command::Attest(Attest {
            dataset,
            file,
            outcome: AttestOutcome::Written(Box::new(attested)),
        })
    };
    let mut keys = KeyBlockBuilder::default();
    keys.push(vec![1], 0).expect("a short key");
    let body = Bytes::from([&[0; 64], &keys.build_set().expect("one key").as_bytes()[..]].concat());
    let (source, schema_version) =
        (RowSource::Inline { rows: 1, rows_bytes: 64 }, SchemaVersion(1));
    let mut live = Vec::new();
    for _ in 0..300 {
        run(Command::Upsert(Upsert { dataset, schema_version, source }), body.clone());
        let sealed = run(Command::Seal(Seal { dataset }), Bytes::new());
        let cutoff = LogIndex(run(attest(sealed, 0), Bytes::new()).0);
        live.push(sealed);
        let compacted =
            run(Command::Compact(Compact { dataset, inputs: live.clone(), cutoff }), Bytes::new());
        run(attest(compacted, live.len() as u64 - 1), Bytes::new());
        live = vec![compacted];
    }
    let (view, at) = (Counting { store: &store, passed: Cell::new(0) }, LogIndex(applied(&store)));
    assert_eq!(catalog::current_files(&view, dataset, at).expect("reads").len(), 1);
    assert_eq!(catalog::deltas(&view, dataset, at).expect("reads"), []);
    assert_eq!(catalog::tombstones(&view, dataset, at).expect("reads"), []);
    assert!(view.passed.get() < 100, "{} of 1,200 keys were passed", view.passed.get());
}
