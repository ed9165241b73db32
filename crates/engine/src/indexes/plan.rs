//! What the index files of a table lack, compared with the indexes that the log defines.

use std::cmp::Reverse;
use std::sync::Arc;

use alluvium_materialize::lance::index::{
    IndexedVersion, NewSegment, Segment, VectorForm, export_label, is_private_label, label,
};
use alluvium_state_machine::record::{DatasetRecord, IndexRecord};
use alluvium_types::{Field, FileId, IndexMethod};

use crate::indexes::segment_builder::APPROXIMATE_VECTORS_MIN;

/// A table with the Lance version that its indexes are built on.
#[derive(Debug)]
pub(super) struct IndexedTable {
    pub(super) record: DatasetRecord,
    pub(super) version: Arc<dyn IndexedVersion>,
    pub(super) segments: Vec<Segment>,
    /// The indexes that have files.
    pub(super) indexes: Vec<StoredIndex>,
}

/// An index with the column that it finds rows by.
#[derive(Debug, Clone)]
pub(super) struct StoredIndex {
    pub(super) record: IndexRecord,
    pub(super) column: Field,
}

/// One step of the `index` job, for one index and one data file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// Builds the segment that other Lance readers search. It comes first, because their queries can
    /// fail while a table has none.
    Export,
    Build,
    Measure,
}

impl StoredIndex {
    pub(super) fn new_segment(&self, method: &IndexMethod, file: FileId) -> NewSegment {
        let (label, column) = (label(&self.record, method), self.column.name.clone());
        NewSegment { label, file, column, method: method.clone(), form: VectorForm::Exact }
    }

    pub(super) fn new_export(&self, file: FileId) -> Option<NewSegment> {
        let label = export_label(&self.record)?;
        Some(NewSegment { label, ..self.new_segment(self.record.method(), file) })
    }
}

impl IndexedTable {
    /// Returns the segment of a file that was built with the index's current parameters.
    pub(super) fn current(&self, index: &StoredIndex, file: FileId) -> Option<&Segment> {
        let found = Segment::find(&self.segments, &index.record, file);
        found.filter(|segment| segment.label == label(&index.record, index.record.method()))
    }

    /// Returns whether a segment may need manifest format 2: it is private, or has a search effort.
    pub(super) fn needs_manifest_format_2(&self, new: &NewSegment) -> bool {
        let rows = self.version.version().files.get(&new.file).map_or(0, |it| it.twin.rows);
        is_private_label(&new.label)
            || (new.method.metric().is_some() && APPROXIMATE_VECTORS_MIN <= rows)
    }

    /// Returns the segments that no reader uses: those of dropped indexes, finished trials and
    /// interrupted builds.
    pub(super) fn unused(&self) -> Vec<Segment> {
        let is_used = |segment: &Segment| {
            self.indexes.iter().any(|StoredIndex { record, .. }| {
                Segment::find(&self.segments, record, segment.file) == Some(segment)
                    || Segment::find_export(&self.segments, record, segment.file) == Some(segment)
            })
        };
        self.segments.iter().filter(|segment| !is_used(segment)).cloned().collect()
    }

    /// Returns the segment that a vector index is measured on: that of its largest data file.
    pub(super) fn sample(&self, index: &StoredIndex) -> Option<&Segment> {
        index.record.method().metric()?;
        let files = self.version.version().files.iter();
        let indexed = files.filter_map(|(file, it)| {
            Some((it.twin.rows, Segment::find(&self.segments, &index.record, *file)?.file))
        });
        let (_, file) = indexed.max_by_key(|(rows, file)| (*rows, Reverse(*file)))?;
        self.current(index, file)
    }

    /// Returns the remaining steps, in the order to take them.
    pub(super) fn steps(&self) -> Vec<(Step, &StoredIndex, FileId)> {
        let mut steps = Vec::new();
        for index in &self.indexes {
            let is_exported = export_label(&index.record).is_some();
            for file in self.version.version().files.keys().copied() {
                if is_exported
                    && Segment::find_export(&self.segments, &index.record, file).is_none()
                {
                    steps.push((Step::Export, index, file));
                }
                if self.current(index, file).is_none() {
                    steps.push((Step::Build, index, file));
                }
            }
            let measured = index.record.measured.as_ref().map(|measured| measured.file);
            let sample = self.sample(index).map(|segment| segment.file);
            let unmeasured = sample.filter(|file| measured != Some(*file));
            steps.extend(unmeasured.map(|file| (Step::Measure, index, file)));
        }
        // A file that is scanned comes before one that an older segment serves.
        steps.sort_by_cached_key(|(step, index, file)| {
            (*step, Segment::find(&self.segments, &index.record, *file).is_some())
        });
        steps
    }
}
