//! Reads of a dataset as of an index: its live files, and its rows that are in the log alone, less what tombstones hide.
//!
//! It stands for a query, and believes no byte that is not verified. Invariant: what it needs is held by a lease before it looks.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_simulated_engine::SimulatedReplica;
use alluvium_simulated_materialize::{
    FileContext, TombstoneIndex, file_key, read_table_delta, storage_digest,
};
use alluvium_simulated_rows::{Projection, open, rows_in};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_storage::{FileDigest, VerifiedFile};
use alluvium_types::{DatasetKey, FileId, LogIndex};
use object_store::path::Path;

use super::super::machine::chain;
use crate::invariants::{Model, Placed, Violation, hold, shown};

/// Why there is no answer.
#[derive(Debug)]
pub(in crate::cluster) struct Fault {
    /// The file that is at fault, and whether it is not there at all.
    pub(super) file: Option<(FileId, bool)>,
    why: String,
}

impl Fault {
    fn new(error: &dyn std::error::Error) -> Self {
        Self { file: None, why: chain(error) }
    }
}

/// What a read came to.
pub(in crate::cluster) struct Answer {
    pub(super) node: u64,
    pub(super) dataset: DatasetKey,
    pub(super) at: LogIndex,
    pub(super) rows: Result<BTreeSet<Placed>, Fault>,
}

impl Answer {
    /// Judges an answer that must be one.
    pub(super) fn judge(self, model: &Model) -> Result<(), Violation> {
        let Self { node, dataset, at, rows } = self;
        let rows = match rows {
            Ok(rows) => rows,
            Err(Fault { why, .. }) => {
                return Err(Violation {
                    id: "INV-R34",
                    text: format!("node {node} does not read {dataset} as of {at}: {why}"),
                });
            }
        };
        hold("INV-R34", at.0 <= model.applied(), || format!("nobody knows what {at} is"))?;
        let (mut rows, mut expected) = (rows, model.visible(dataset, at.0));
        for rows in [&mut rows, &mut expected] {
            rows.retain(|(_, row)| !model.is_erased_after(at, row));
        }
        shown::check(node, &format!("{dataset} as of {at}"), &rows, &expected)
    }
}

/// Reads a dataset on a node.
pub(super) async fn read(
    id: u64,
    node: SimulatedReplica,
    dataset: DatasetKey,
    at: LogIndex,
) -> Answer {
    let _lease = node.hold(at);
    let rows = rows_of(&node, dataset, at).await;
    Answer { node: id, dataset, at, rows }
}

async fn rows_of(
    node: &SimulatedReplica,
    dataset: DatasetKey,
    at: LogIndex,
) -> Result<BTreeSet<Placed>, Fault> {
    let said = Fault::new;
    node.prepare(at).await.map_err(|error| said(&error))?;
    let context = node.context_of(dataset).map_err(|error| said(&error))?;
    let view = context.view.as_ref();
    let blocks = catalog::tombstones(view, dataset, at).map_err(|error| said(&error))?;
    let tombstones = TombstoneIndex::from_blocks(&blocks);
    let mut rows = BTreeSet::new();
    for record in catalog::files(view, dataset, at).map_err(|error| said(&error))? {
        if record.is_live() {
            rows.extend(read_file(&context, &record).await?);
        }
    }
    for (index, delta) in catalog::deltas(view, dataset, at).map_err(|error| said(&error))? {
        let schema = catalog::schema(view, dataset, delta.schema_version, at);
        let schema = schema.map_err(|error| said(&error))?;
        let log = context.log.as_ref();
        let batches = match read_table_delta(log, view, dataset, &delta, index, &schema) {
            Ok(batches) => batches,
            Err(error) => {
                // A log that was purged since has its rows in the file that was sealed of them.
                let sealed = catalog::sealed_in(view, dataset, index, LogIndex::MAX);
                let sealed = sealed.map_err(|error| said(&error))?;
                let file = read_file(&context, &sealed.ok_or_else(|| said(&error))?).await?;
                rows.extend(file.into_iter().filter(|(at, _)| *at == index.0));
                continue;
            }
        };
        for batch in batches {
            rows.extend(rows_in(&batch).map_err(|error| said(&error))?);
        }
    }
    rows.retain(|(index, row)| !tombstones.hidden(&row.encoded_key(), LogIndex(*index), at));
    Ok(rows)
}

async fn read_file(context: &FileContext, record: &FileRecord) -> Result<Vec<Placed>, Fault> {
    let attested = record.attested().expect("readers use attested files");
    let key = file_key(context.dataset.dataset, record);
    match verified(context, &key, storage_digest(&attested.digest)).await {
        Ok(rows) => Ok(rows),
        Err(why) => {
            let is_missing = matches!(context.bucket.head(&key).await, Ok(None));
            Err(Fault { file: Some((record.file, is_missing)), why })
        }
    }
}

async fn verified(
    context: &FileContext,
    key: &Path,
    digest: FileDigest,
) -> Result<Vec<Placed>, String> {
    let length = digest.len_bytes;
    let file = VerifiedFile::new(context.bucket.clone(), key.clone(), Arc::new(digest));
    let bytes = file.map_err(|error| chain(&error))?.read(0..length).await;
    let batches = open(bytes.map_err(|error| chain(&error))?, &Projection::All);
    let mut rows = Vec::new();
    for batch in batches.map_err(|error| chain(&error))? {
        let batch = batch.and_then(|batch| rows_in(&batch));
        rows.extend(batch.map_err(|error| chain(&error))?);
    }
    Ok(rows)
}
