//! The scan of data files: one plan for each schema version, and deleted rows.
//!
//! Every file is read through the store that verifies it.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfigBuilder, FileSource, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::physical_plan::metrics::MetricBuilder;
use datafusion::physical_plan::{ExecutionPlan, PhysicalExpr};
use object_store::ObjectMeta;
use schema_adapter::FieldIdAdapters;

use alluvium_semantics::error::Error;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{LogIndex, SchemaVersion};

use crate::cache::footers;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::stores::OpenFile;
use crate::tombstones::{FileTarget, ScanTombstones};

mod schema_adapter;
mod source;

/// The files of one dataset for one scan.
pub struct FileScan<'a> {
    pub dataset: &'a Arc<DatasetAt>,
    pub scope: &'a Arc<QueryScope>,
    pub projection: &'a [usize],
    pub predicate: Option<&'a Arc<dyn PhysicalExpr>>,
    pub partitions: usize,
    /// Whether the files are to be read from memory.
    pub is_pinned: bool,
    /// The table's schema and the predicate with string views. Files of older schema versions are
    /// read without.
    pub views: Option<(&'a SchemaRef, Option<&'a Arc<dyn PhysicalExpr>>)>,
}

/// The files of one schema version.
#[derive(Default)]
struct Version {
    files: Vec<PartitionedFile>,
    rows: u64,
    hides: bool,
    store: Option<OpenFile>,
}

impl FileScan<'_> {
    /// Returns one scan for each schema version that the files have. `pruned` counts the others.
    pub fn plan(
        &self,
        kept: &[FileRecord],
        pruned: usize,
    ) -> Result<Vec<Arc<dyn ExecutionPlan>>, Error> {
        let hidden_by = self.tombstones(kept)?;
        let mut versions: BTreeMap<SchemaVersion, Version> = BTreeMap::new();
        for record in kept {
            let version = versions.entry(record.schema_version).or_default();
            self.add(version, record, hidden_by.as_ref())?;
        }
        let mut plans = Vec::with_capacity(versions.len());
        for (number, version) in versions {
            plans.push(self.scan(number, version, pruned)?);
        }
        self.scope.stats.note_files(kept.len(), pruned);
        Ok(plans)
    }

    /// Returns the tombstones that may hide rows of these files, if there are any: one look instead of one for each.
    pub(super) fn tombstones(
        &self,
        records: &[FileRecord],
    ) -> Result<Option<Arc<ScanTombstones>>, Error> {
        let files =
            records.iter().map(|record| ((record.file, record.generation), visible_after(record)));
        let Some(lowest) = files.clone().map(|(_, after)| after).min() else { return Ok(None) };
        let may_hide = self.scope.resolver.may_hide(self.dataset, lowest)?;
        may_hide.then(|| self.scope.resolver.of_files(self.dataset, files)).transpose()
    }

    fn add(
        &self,
        version: &mut Version,
        record: &FileRecord,
        hidden_by: Option<&Arc<ScanTombstones>>,
    ) -> Result<(), Error> {
        let attested = record.attested().expect("a live file is attested");
        let (dataset, scope) = (self.dataset, self.scope);
        let bucket = &dataset.record.bucket;
        let open = scope.stores.admit(bucket, dataset.key(), record, attested)?;
        if self.is_pinned {
            scope.pin(dataset.key(), record, &open)?;
        }
        let target = self.target(record, hidden_by)?;
        let hides = target.is_some();
        let mut file = PartitionedFile::new_from_meta(meta(&open));
        let rows = usize::try_from(attested.rows).expect("rows of a file fit in memory");
        let mut statistics = Statistics::new_unknown(&dataset.arrow_with_index);
        statistics.num_rows = if hides { Precision::Inexact(rows) } else { Precision::Exact(rows) };
        file = file.with_statistics(Arc::new(statistics));
        if let Some(target) = target {
            file.extensions.insert(target);
        }
        version.files.push(file);
        version.rows += attested.rows;
        version.hides |= hides;
        version.store = Some(open);
        Ok(())
    }

    /// Returns what finds the deleted rows of a file, if it may have any.
    pub(super) fn target(
        &self,
        record: &FileRecord,
        hidden_by: Option<&Arc<ScanTombstones>>,
    ) -> Result<Option<FileTarget>, Error> {
        let (dataset, scope, after) = (self.dataset, self.scope, visible_after(record));
        match hidden_by {
            Some(tombstones) if scope.resolver.may_hide(dataset, after)? => Ok(Some(FileTarget {
                file: (record.file, record.generation),
                after,
                schema: dataset.schema_version(&scope.sources.view, record.schema_version)?,
                tombstones: Arc::clone(tombstones),
            })),
            Some(_) | None => Ok(None),
        }
    }

    fn scan(
        &self,
        number: SchemaVersion,
        version: Version,
        pruned: usize,
    ) -> Result<Arc<dyn ExecutionPlan>, Error> {
        let Version { files, rows, hides, store } = version;
        let store = store.expect("a version is here because it has a file");
        let (dataset, scope) = (self.dataset, self.scope);
        let views = self.views.filter(|_| number == dataset.record.schema_version);
        let (schema, predicate) = match views {
            Some((schema, predicate)) => (alluvium_rows::with_index(schema), predicate),
            None => (Arc::clone(&dataset.arrow_with_index), self.predicate),
        };
        let schema = TableSchema::from_file_schema(schema);
        let footers =
            footers::FooterReaders::new(Arc::clone(&store.store), Arc::clone(&scope.footers));
        let mut parquet = ParquetSource::new(schema)
            .with_parquet_file_reader_factory(Arc::new(footers))
            .with_enable_page_index(true)
            // Our files have none, and looking for them costs a question for a key another reader.
            .with_bloom_filter_on_read(false)
            .with_metadata_size_hint(footers::FOOTER_HINT_BYTES);
        if let Some(predicate) = predicate {
            parquet = parquet.with_predicate(Arc::clone(predicate));
        }
        let source = source::LakeSource::new(Arc::new(parquet), scope, (dataset.at, hides));
        let counted = files.len();
        MetricBuilder::new(source.metrics()).global_counter("files_scanned").add(counted);
        MetricBuilder::new(source.metrics()).global_counter("files_pruned").add(pruned);
        let mut statistics = Statistics::new_unknown(&dataset.arrow_with_index);
        let rows = usize::try_from(rows).expect("rows of a dataset fit in memory");
        statistics.num_rows = if hides { Precision::Inexact(rows) } else { Precision::Exact(rows) };
        let groups = FileGroup::new(files).split_files(self.partitions);
        let old = dataset.schema_version(&scope.sources.view, number)?;
        let mut config = FileScanConfigBuilder::new(store.url, Arc::new(source))
            .with_file_groups(groups)
            .with_statistics(statistics);
        if number != dataset.record.schema_version {
            let adapter = FieldIdAdapters::new(&old, &dataset.schema);
            config = config.with_expr_adapter(Some(Arc::new(adapter)));
        }
        let config = config.with_projection_indices(Some(self.projection.to_vec()));
        let config = config.map_err(|source| Error::Plan { source: Arc::new(source) })?;
        Ok(DataSourceExec::from_data_source(config.build()))
    }
}

/// Returns the index up to which no tombstone hides a row of the file.
fn visible_after(record: &FileRecord) -> LogIndex {
    let first = record.attested().map_or(LogIndex(0), |attested| attested.first_index);
    record.folded_to.max(first)
}

fn meta(open: &OpenFile) -> ObjectMeta {
    // Files never change: there is no time and no tag to compare.
    let last_modified = chrono::DateTime::UNIX_EPOCH;
    let (location, size) = (open.path.clone(), open.len_bytes);
    ObjectMeta { location, last_modified, size, e_tag: None, version: None }
}
