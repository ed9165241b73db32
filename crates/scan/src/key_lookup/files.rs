//! Reads keys and rows of a data file, through cached key indexes and decoded chunks of columns.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, UInt32Array};
use arrow::compute::{concat, take};
use arrow::datatypes::{SchemaRef, UInt64Type};
use datafusion::parquet::arrow::ProjectionMask;
use datafusion::parquet::arrow::arrow_reader::{ArrowReaderOptions, RowSelection};
use datafusion::parquet::arrow::async_reader::{
    ParquetObjectReader, ParquetRecordBatchStreamBuilder,
};
use datafusion::parquet::file::metadata::PageIndexPolicy;
use futures::{FutureExt as _, TryStreamExt as _};

use alluvium_materialize::lance::index::IndexedVersion;
use alluvium_rows::{INDEX_COLUMN, adapt};
use alluvium_storage::BucketKind;
use alluvium_types::{DataType, LogIndex, Schema};

use super::key_index::KeyIndex;
use super::layout::{Layout, Page};
use super::parts::LiveFile;
use super::probe::Index;
use super::run::Run;
use super::{ENTRY_BYTES, FileKey, Lookup, Miss, lock};
use crate::cache::footers::{FOOTER_HINT_BYTES, read_footer};

/// The columns that are decoded at once. Each holds a page and a dictionary meanwhile.
const DECODED_COLUMNS_MAX: usize = 8;
/// The row group in the cache key of a single row, which has its position in the file.
const SINGLE_ROWS: usize = usize::MAX;

/// A file that a lookup reads.
pub(super) struct OpenFile<'a> {
    pub(super) lookup: &'a Lookup<'a>,
    pub(super) file: Arc<LiveFile>,
    pub(super) key: FileKey,
    pub(super) layout: Arc<Layout>,
    /// Set once it [is due](Layout::note_decoded) for a run.
    pub(super) wants_run: AtomicBool,
}

/// A row of a data file.
pub(super) struct FileRow {
    pub(super) position: usize,
    /// Its narrow columns, if it was found in a run.
    pub(super) values: Box<[u8]>,
}

impl Lookup<'_> {
    pub(super) async fn open(
        &self,
        file: &Arc<LiveFile>,
        index: &Index,
    ) -> Result<OpenFile<'_>, Miss> {
        let key = (self.dataset.key(), file.record.file, file.record.generation);
        let cached = lock(&self.caches.layouts).get(&(key, index.id));
        if let Some(layout) = cached {
            return Ok(OpenFile::new(self, file, layout));
        }
        let file = self.open_uncached(file, index).await?;
        let layout = Arc::clone(&file.layout);
        layout
            .has_run
            .store(layout.pages.is_some() && file.is_run_stored(index), Ordering::Relaxed);
        lock(&self.caches.layouts).put((key, index.id), layout, file.layout.bytes());
        Ok(file)
    }

    /// For a task without a read lease, which may fill no cache.
    pub(super) async fn open_uncached(
        &self,
        file: &Arc<LiveFile>,
        index: &Index,
    ) -> Result<OpenFile<'_>, Miss> {
        Ok(OpenFile::new(self, file, Arc::new(self.load_layout(file, index).boxed().await?)))
    }

    fn reader(&self, file: &LiveFile) -> Result<ParquetObjectReader, Miss> {
        self.allow_blocking()?;
        let record = self.dataset.records(&self.sources.view, [file.record.file])?.pop();
        let record =
            record.filter(|it| it.generation == file.record.generation).ok_or(Miss::NeedsScan)?;
        let (dataset, attested) = (self.dataset, record.attested().ok_or(Miss::NeedsScan)?);
        let open = self.stores.admit(&dataset.record.bucket, dataset.key(), &record, attested)?;
        let reader = ParquetObjectReader::new(open.store, open.path);
        Ok(reader.with_file_size(open.len_bytes).with_footer_size_hint(FOOTER_HINT_BYTES))
    }

    async fn load_layout(&self, file: &LiveFile, index: &Index) -> Result<Layout, Miss> {
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
        let footer = read_footer(&mut self.reader(file)?, options).await?;
        let schema = self.dataset.schema_version(&self.sources.view, file.record.schema_version)?;
        let names = schema.fields.iter().map(|field| field.name.as_str()).chain([INDEX_COLUMN]);
        if !names.eq(footer.schema().fields().iter().map(|field| field.name())) {
            return Err(Miss::NeedsScan);
        }
        Layout::new(footer, schema, index)
    }
}

impl<'a> OpenFile<'a> {
    pub(super) fn new(lookup: &'a Lookup<'a>, file: &Arc<LiveFile>, layout: Arc<Layout>) -> Self {
        let key = (lookup.dataset.key(), file.record.file, file.record.generation);
        Self { lookup, file: Arc::clone(file), key, layout, wants_run: false.into() }
    }

    pub(super) async fn key_index(
        &self,
        page: &Page,
        index: &Index,
    ) -> Result<Arc<KeyIndex>, Miss> {
        let (cache, id) = (&self.lookup.caches.indexes, (self.key, index.id, page.rows.start));
        let cached = lock(cache).get(&id);
        if let Some(keys) = cached {
            return Ok(keys);
        }
        let (schema, group) = (&self.layout.schema, self.layout.group_of(page.rows.start));
        let first = page.rows.start - self.layout.groups[group].start;
        let (columns, rows) = (index.columns_in(schema), first..first + page.rows.len());
        let batch = self.decode(group, &columns, rows).boxed().await?;
        let (mut bytes, mut ends, mut key_starts) = (Vec::new(), vec![0], Vec::new());
        index.encode(&batch, schema, |key, key_start| {
            bytes.extend_from_slice(key);
            ends.push(bytes.len());
            key_starts.push(u32::try_from(key_start).expect("a batch is under 4 GiB"));
        })?;
        let keys = Vec::from_iter(ends.windows(2).map(|pair| &bytes[pair[0]..pair[1]]));
        let keys = Arc::new(KeyIndex::new(&keys, key_starts)?);
        lock(cache).put(id, Arc::clone(&keys), keys.bytes());
        Ok(keys)
    }

    /// Returns whether the last tombstone of a row's key leaves it.
    pub(super) async fn is_visible(
        &self,
        position: usize,
        deleted_at: LogIndex,
    ) -> Result<bool, Miss> {
        if deleted_at <= self.file.visible_after || self.file.hidden_after < deleted_at {
            return Ok(deleted_at <= self.file.visible_after);
        }
        let (_, written) =
            self.values(&[self.layout.schema.fields.len()], position).await?.remove(0);
        Ok(deleted_at.0
            <= written.as_primitive_opt::<UInt64Type>().ok_or(Miss::NeedsScan)?.value(0))
    }

    /// Returns the positions of the wanted columns in the file, ascending.
    fn wanted(&self) -> Vec<usize> {
        let (lookup, own) = (self.lookup, &self.layout.schema);
        let wanted = lookup.columns.iter().map(|at| lookup.dataset.schema.fields[*at].id);
        let mut columns =
            Vec::from_iter(wanted.filter_map(|id| own.fields.iter().position(|it| it.id == id)));
        if columns.is_empty() {
            // All were added after this file was written, but a batch needs a column.
            columns.push(0);
        }
        columns.sort_unstable();
        columns
    }

    /// Returns whether a run has all wanted columns. [`Self::rows`] then takes any rows of the run.
    pub(super) fn wants_only_narrow(&self) -> bool {
        self.wanted().iter().all(|it| self.layout.narrow.contains(it))
    }

    /// Returns the wanted columns of some rows, and takes their size from `bytes_left`.
    pub(super) async fn rows(
        &self,
        rows: &[FileRow],
        run: Option<&Run>,
        bytes_left: &mut u64,
    ) -> Result<RecordBatch, Miss> {
        let (lookup, own) = (self.lookup, &self.layout.schema);
        let (mut columns, mut found) = (self.wanted(), Vec::new());
        if let Some(run) = run.filter(|_| !self.layout.narrow.is_empty()) {
            let narrow = run.decode(&self.layout, rows.iter().map(|it| &*it.values))?;
            found.extend(self.layout.narrow.iter().copied().zip(narrow));
            columns.retain(|it| !self.layout.narrow.contains(it));
        }
        let (mut values, mut rest) = (vec![Vec::new(); columns.len()], rows);
        while let Some(first) = rest.first().filter(|_| !columns.is_empty()) {
            // Each has the values from that row to the end of its chunk.
            let chunks = self.values(&columns, first.position).await?;
            let reach = chunks.iter().map(|it| it.1.len()).min().unwrap_or(1);
            let near;
            (near, rest) =
                rest.split_at(rest.partition_point(|it| it.position < first.position + reach));
            let offsets = near.iter().map(|it| u32::try_from(it.position - first.position));
            let offsets = UInt32Array::from(offsets.collect::<Result<Vec<_>, _>>()?);
            for ((_, chunk), all) in chunks.into_iter().zip(&mut values) {
                all.push(copied(&chunk, &offsets, bytes_left)?);
            }
        }
        for (column, mut values) in columns.into_iter().zip(values) {
            found.push((
                column,
                match values.len() {
                    1 => values.remove(0),
                    _ => concat(&Vec::from_iter(values.iter().map(AsRef::as_ref)))?,
                },
            ));
        }
        let named =
            found.iter().map(|(column, values)| (&own.fields[*column].name, Arc::clone(values)));
        let result = match lookup.dataset.record.schema_version == self.file.record.schema_version {
            true => {
                let column =
                    |at: &usize| found.iter().find(|it| it.0 == *at).map(|it| Arc::clone(&it.1));
                lookup.result(lookup.columns.iter().filter_map(column).collect())?
            }
            false => lookup.adapted(&RecordBatch::try_from_iter(named)?, own)?,
        };
        if run.is_some() {
            let bytes = alluvium_rows::slice_bytes(&result);
            *bytes_left = bytes_left.checked_sub(bytes).ok_or(Miss::NeedsScan)?;
        }
        Ok(result)
    }

    /// Returns each column with its values from a row to the end of its chunk, by ascending column.
    async fn values(
        &self,
        columns: &[usize],
        position: usize,
    ) -> Result<Vec<(usize, ArrayRef)>, Miss> {
        let group = self.layout.group_of(position);
        let (layout, cache) = (&self.layout.groups[group], &self.lookup.caches.columns);
        let row = position - layout.start;
        let (mut values, mut missing) = (Vec::with_capacity(columns.len()), Vec::new());
        for &column in columns {
            let offset = row % layout.chunk_rows(column);
            match lock(cache).get(&(self.key, group, column, row - offset)) {
                Some(chunk) => values.push((column, chunk.slice(offset, chunk.len() - offset))),
                None => missing.push(column),
            }
        }
        for column in std::mem::take(&mut missing) {
            match self.vector(column, position).await? {
                Some(vector) => values.push((column, vector)),
                None => missing.push(column),
            }
        }
        // Chunks of equal length take one request together.
        missing.sort_by_key(|column| (layout.chunk_rows(*column), *column));
        while let Some(count) = missing.first().map(|column| layout.chunk_rows(*column)) {
            let alike = missing.partition_point(|column| layout.chunk_rows(*column) == count);
            let columns = Vec::from_iter(missing.drain(..alike.min(DECODED_COLUMNS_MAX)));
            let start = row - row % count;
            let rows = start..layout.rows.min(start + count);
            let chunks = self.decode(group, &columns, rows).boxed().await?;
            let is_due = self.layout.note_decoded(&columns, chunks.num_rows());
            self.wants_run.fetch_or(is_due, Ordering::Relaxed);
            for (column, chunk) in columns.into_iter().zip(chunks.columns()) {
                values.push((column, chunk.slice(row - start, chunk.len() - (row - start))));
                let bytes = ENTRY_BYTES + chunk.get_array_memory_size();
                lock(cache).put(
                    (self.key, group, column, start),
                    Arc::new(Arc::clone(chunk)),
                    bytes,
                );
            }
        }
        values.sort_by_key(|(column, _)| *column);
        Ok(values)
    }

    /// Reads one vector from a local Lance file, which unlike Parquet needs no whole page for it.
    /// Returns `None` for other columns, and if that fails.
    async fn vector(&self, column: usize, position: usize) -> Result<Option<ArrayRef>, Miss> {
        let (cache, id) = (&self.lookup.caches.columns, (self.key, SINGLE_ROWS, column, position));
        if let Some(cached) = lock(cache).get(&id) {
            return Ok(Some(ArrayRef::clone(&cached)));
        }
        self.lookup.allow_blocking()?;
        let Some((lance, columns)) = self.twin_with(column) else { return Ok(None) };
        let row = lance.take(self.file.record.file, &[u32::try_from(position)?], &columns).await;
        let Ok(row) = row else { return Ok(None) };
        // A copy, because the value may be a slice of all that was read.
        let vector = take(row.column(0), &UInt32Array::from(vec![0]), None)?;
        lock(cache).put(
            id,
            Arc::new(Arc::clone(&vector)),
            ENTRY_BYTES + vector.get_array_memory_size(),
        );
        Ok(Some(vector))
    }

    /// In a shared bucket, a request for each row would cost more than one for a chunk.
    fn twin_with(&self, column: usize) -> Option<(Arc<dyn IndexedVersion>, SchemaRef)> {
        let (table, sources) = (self.lookup.dataset, self.lookup.sources);
        let field = self
            .layout
            .schema
            .fields
            .get(column)
            .filter(|it| matches!(it.data_type, DataType::Vector(_)))?;
        let current = table.schema.fields.iter().position(|it| it == field)?;
        let lance = sources.system.indexed_version(&table.record)?;
        let is_usable = sources.buckets.bucket(&table.record.bucket)?.kind() == BucketKind::PerNode
            && lance.version().schema_version == table.record.schema_version
            && lance.version().twin_of(&self.file.record).is_some();
        is_usable.then_some((lance, Arc::new(table.arrow.project(&[current]).ok()?)))
    }

    /// Reads ascending columns of some rows of a group, in the types of the file's schema.
    pub(super) async fn decode(
        &self,
        group: usize,
        columns: &[usize],
        rows: Range<usize>,
    ) -> Result<RecordBatch, Miss> {
        let Layout { footer, schema, groups, .. } = self.layout.as_ref();
        let (reader, count) = (self.lookup.reader(&self.file)?, rows.len());
        let mut batches =
            ParquetRecordBatchStreamBuilder::new_with_metadata(reader, footer.clone())
                .with_projection(ProjectionMask::roots(
                    footer.parquet_schema(),
                    columns.iter().copied(),
                ))
                .with_row_groups(vec![group])
                .with_row_selection(RowSelection::from_consecutive_ranges(
                    [rows].into_iter(),
                    groups[group].rows,
                ))
                .with_batch_size(count)
                .build()?;
        let batch = batches.try_next().await?.filter(|batch| batch.num_rows() == count);
        let fields = columns.iter().filter_map(|column| schema.fields.get(*column).cloned());
        let read = Schema { fields: fields.collect(), key_columns: Vec::new() };
        Ok(adapt(&batch.ok_or(Miss::NeedsScan)?, schema, &read)?)
    }
}

/// Copies some values, and takes their size from `bytes_left`. A slice would keep its chunk in memory.
fn copied(chunk: &ArrayRef, rows: &UInt32Array, bytes_left: &mut u64) -> Result<ArrayRef, Miss> {
    let copy = take(chunk, rows, None)?;
    *bytes_left =
        bytes_left.checked_sub(copy.get_buffer_memory_size() as u64).ok_or(Miss::NeedsScan)?;
    Ok(copy)
}
