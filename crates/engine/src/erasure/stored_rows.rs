//! Reads all stored rows of a covered table, of its whole history, without changing anything.

use std::collections::BTreeSet;

use alluvium_materialize::{KeyBounds, read_delta, scan_file};
use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, RowSelector};
use alluvium_state_machine::record::{DeltaRecord, FileContent, FileRecord, FileState};
use alluvium_types::{DatasetKey, FileId, LogIndex, Rejection, Schema, SchemaVersion};
use arrow::array::RecordBatch;

use super::Eraser;
use super::scope::Covered;
use crate::error::Error;

pub(super) type Visit<'a> =
    &'a mut (dyn FnMut(&RecordBatch) -> Result<(), alluvium_rows::Error> + Send);

/// Stored rows of one schema version. A row can be in several sources.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Source {
    File(FileRecord),
    /// Unsealed rows.
    Delta {
        index: LogIndex,
        delta: DeltaRecord,
        /// Whether no truncation has removed them.
        is_live: bool,
    },
}

impl Source {
    pub(super) fn all(view: &dyn View, table: DatasetKey) -> Result<Vec<Self>, Error> {
        // The deltas first, so that a seal in between hides no row.
        let deltas = catalog::deltas(view, table, LogIndex::MAX)?;
        let mut files = catalog::files(view, table, LogIndex::MAX)?;
        let mut sources = Vec::new();
        let seals = Vec::from_iter(
            files.iter().filter(|it| matches!(it.content, FileContent::Seal { .. })),
        );
        for (index, delta) in deltas {
            let seal = seals.iter().rfind(|it| {
                matches!(it.content, FileContent::Seal { first, last } if first <= index && index <= last)
            });
            if seal.is_none_or(|it| it.state == FileState::Planned) {
                let is_live = seal.is_none_or(|it| !it.is_truncated_plan());
                sources.push(Self::Delta { index, delta, is_live });
            }
        }
        files.retain(|it| matches!(it.state, FileState::Live(_) | FileState::Replaced { .. }));
        sources.extend(files.into_iter().map(Self::File));
        Ok(sources)
    }

    pub(super) fn version(&self) -> SchemaVersion {
        match self {
            Self::File(file) => file.schema_version,
            Self::Delta { delta, .. } => delta.schema_version,
        }
    }

    /// Returns whether a truncation has removed its rows, possibly that of the entry at an index.
    pub(super) fn may_be_truncated_at(&self, index: LogIndex) -> bool {
        match self {
            Self::File(file) => file.reserved_by == Some(FileId(index.0)),
            Self::Delta { is_live, .. } => !is_live,
        }
    }

    /// Returns whether the entry at an index has committed it as a finished file, whose rows have
    /// earlier indexes.
    pub(super) fn is_loaded_at(&self, index: LogIndex) -> bool {
        matches!(self, Self::File(file) if file.folded_to == index)
    }

    /// Returns whether its statistics allow a NULL in a key column of `keyed`.
    pub(super) fn may_have_null(&self, keyed: &Schema) -> bool {
        let stats = match self {
            Self::File(file) => file.attested().map_or(&[][..], |it| &it.stats[..]),
            Self::Delta { .. } => &[],
        };
        keyed.key_fields().iter().any(|field| {
            field.nullable && !stats.iter().any(|it| it.field == field.id && it.null_count == 0)
        })
    }
}

/// Returns whether the statistics of a file allow a row that a selector matches.
pub(super) fn may_have(file: &FileRecord, selector: &RowSelector<'_>) -> bool {
    let first_key = selector.schema.key_ids().first().copied();
    let bounds = file.attested().zip(first_key).and_then(|(it, field)| KeyBounds::of(it, field));
    bounds.is_none_or(|bounds| selector.keys.iter().any(|key| bounds.may_have(key)))
}

impl Covered {
    /// Returns whether it has rows that a truncation below an index may have removed.
    pub(super) fn may_be_truncated_before(&self, until: LogIndex) -> bool {
        // The inputs of a compaction name its file. The id of a truncation is at most a seal's.
        let outputs = BTreeSet::from_iter(self.sources.iter().filter_map(|it| match it {
            Source::File(file) if !matches!(file.content, FileContent::Seal { .. }) => {
                Some(file.file)
            }
            Source::File(_) | Source::Delta { .. } => None,
        }));
        self.sources.iter().any(|it| match it {
            Source::File(file) => {
                file.reserved_by.is_some_and(|id| id.0 < until.0 && !outputs.contains(&id))
            }
            Source::Delta { index, is_live, .. } => !is_live && *index < until,
        })
    }

    /// Returns its sources, each with its schema.
    pub(super) fn rows(&self) -> Vec<(&Source, &Schema)> {
        self.sources.iter().filter_map(|it| Some((it, self.history.get(it.version())?))).collect()
    }
}

impl Eraser {
    /// Passes the rows of a source to `visit`, with at least some columns and the index column.
    /// Fails with a conflict if a seal, an expiry or another erasure has taken the source.
    pub(super) async fn read(
        &self,
        table: &Covered,
        source: &Source,
        schema: &Schema,
        columns: &[String],
        visit: Visit<'_>,
    ) -> Result<(), Error> {
        let dataset = table.record.dataset;
        let context = self.inventory.file_context(dataset)?;
        let read = match source {
            Source::File(file) => Box::pin(scan_file(&context, file, columns, visit)).await,
            Source::Delta { index, delta, .. } => {
                tokio::task::yield_now().await;
                read_delta(context.log.as_ref(), delta, *index, schema)
                    .and_then(|batches| Ok(batches.iter().try_for_each(visit)?))
            }
        };
        if read.is_err() && !Source::all(self.cx.view(), dataset)?.contains(source) {
            let (expected, actual) = (table.history.present().since, self.cx.applied());
            return Err(Error::Rejected(Rejection::ExpectedIndex { expected, actual }));
        }
        Ok(read?)
    }
}
