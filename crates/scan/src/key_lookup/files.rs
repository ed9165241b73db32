//! The rows of a key in a data file, through cached key indexes and decoded chunks of columns.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::{SchemaRef, UInt64Type};
use datafusion::parquet::arrow::ProjectionMask;
use datafusion::parquet::arrow::arrow_reader::{ArrowReaderOptions, RowSelection};
use datafusion::parquet::arrow::async_reader::{
    ParquetObjectReader, ParquetRecordBatchStreamBuilder,
};
use datafusion::parquet::file::metadata::PageIndexPolicy;
use futures::TryStreamExt as _;

use alluvium_materialize::lance::index::IndexedVersion;
use alluvium_rows::{INDEX_COLUMN, KeyEncoder, adapt};
use alluvium_stdx::memory::scaled;
use alluvium_storage::BucketKind;
use alluvium_types::{DataType, LogIndex, Schema};

use super::key_index::KeyIndex;
use super::layout::{Layout, OVERLAP_MAX};
use super::parts::LiveFile;
use super::{ENTRY_BYTES, FileKey, Found, INDEX_CACHE_BYTES, Lookup, Miss, lock};
use crate::cache::footers::{FOOTER_HINT_BYTES, read_footer};

/// What a key index takes for each row beside its key, at most.
const INDEX_ROW_BYTES: usize = 13;
/// In a large table, a file is searched by hash if its statistics leave more rows than this.
const ORDERED_ROWS_MAX: usize = OVERLAP_MAX * alluvium_parquet::limits::PAGE_ROWS;
/// The columns that are decoded at once. Each holds a page and a dictionary meanwhile.
const DECODED_COLUMNS_MAX: usize = 8;
/// The row group in the cache key of a single row, which has its position in the file.
const SINGLE_ROWS: usize = usize::MAX;

/// A file that a lookup reads.
pub(super) struct OpenFile<'a> {
    pub(super) lookup: &'a Lookup<'a>,
    file: &'a LiveFile,
    pub(super) key: FileKey,
    pub(super) layout: Arc<Layout>,
}

impl Lookup<'_> {
    /// Adds a file's rows of a key that its last tombstone does not hide.
    pub(super) async fn read_file(
        &self,
        file: &LiveFile,
        table_rows: usize,
        (key, deleted_at): (&[u8], LogIndex),
        found: &mut Found,
    ) -> Result<(), Miss> {
        let id = (self.dataset.key(), file.record.file, file.record.generation);
        let cached = lock(&self.caches.layouts).get(&id);
        let layout = match cached {
            Some(layout) => layout,
            None => Box::pin(self.load_layout(file)).await?,
        };
        let groups = layout.groups.iter().enumerate();
        let spans: Vec<(usize, Range<usize>)> = groups
            .flat_map(|(number, group)| group.candidates(key).map(move |rows| (number, rows)))
            .collect();
        let Some((first, _)) = spans.first() else { return Ok(()) };
        let row_bytes = layout.groups[*first].key_row_bytes + INDEX_ROW_BYTES;
        let count: usize = spans.iter().map(|(_, rows)| rows.len()).sum();
        let new = spans
            .iter()
            .filter(|(group, rows)| !found.indexes.contains(&(id.1, *group, rows.start)));
        let index_bytes = found.index_bytes + new.map(|it| it.1.len() * row_bytes).sum::<usize>();
        // Indexes that evict each other would be built again by every lookup.
        let limit = scaled(INDEX_CACHE_BYTES) / 2;
        let is_large = limit < table_rows * row_bytes && ORDERED_ROWS_MAX < count;
        let (open, mut matches) = (OpenFile { lookup: self, file, key: id, layout }, Vec::new());
        if is_large || limit < index_bytes {
            matches = Box::pin(open.rows_by_hash(key, &spans, found)).await?;
        } else {
            found.index_bytes = index_bytes;
            for (group, rows) in spans {
                found.indexes.insert((id.1, group, rows.start));
                let index = open.key_index(group, rows.clone()).await?;
                matches.extend(index.rows_of(key).into_iter().map(|row| (group, rows.start + row)));
            }
        }
        for (group, row) in matches {
            if deleted_at <= file.visible_after || deleted_at <= open.written_at(group, row).await?
            {
                found.push(open.row(group, row).await?)?;
            }
        }
        Ok(())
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

    async fn load_layout(&self, file: &LiveFile) -> Result<Arc<Layout>, Miss> {
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
        let footer = read_footer(&mut self.reader(file)?, options).await?;
        let schema = self.dataset.schema_version(&self.sources.view, file.record.schema_version)?;
        let names = schema.fields.iter().map(|field| field.name.as_str()).chain([INDEX_COLUMN]);
        if !names.eq(footer.schema().fields().iter().map(|field| field.name())) {
            return Err(Miss::NeedsScan);
        }
        let layout = Arc::new(Layout::new(footer, schema)?);
        let id = (self.dataset.key(), file.record.file, file.record.generation);
        lock(&self.caches.layouts).put(id, Arc::clone(&layout), layout.bytes());
        Ok(layout)
    }
}

impl OpenFile<'_> {
    async fn key_index(&self, group: usize, rows: Range<usize>) -> Result<Arc<KeyIndex>, Miss> {
        let (cache, id) = (&self.lookup.caches.indexes, (self.key, group, rows.start));
        let cached = lock(cache).get(&id);
        if let Some(index) = cached {
            return Ok(index);
        }
        let (schema, columns) = (&self.layout.schema, self.layout.key_columns());
        let batch = Box::pin(self.decode(group, &columns, rows)).await?;
        let index = Arc::new(KeyIndex::new(&KeyEncoder::new(schema)?, &batch)?);
        lock(cache).put(id, Arc::clone(&index), index.bytes());
        Ok(index)
    }

    /// Returns the index of the entry that added a row.
    async fn written_at(&self, group: usize, row: usize) -> Result<LogIndex, Miss> {
        let (_, value) =
            self.values(group, &[self.layout.schema.fields.len()], row).await?.remove(0);
        Ok(LogIndex(value.as_primitive_opt::<UInt64Type>().ok_or(Miss::NeedsScan)?.value(0)))
    }

    async fn row(&self, group: usize, row: usize) -> Result<RecordBatch, Miss> {
        let (lookup, own) = (self.lookup, &self.layout.schema);
        let wanted = lookup.columns.iter().map(|at| lookup.dataset.schema.fields[*at].id);
        let mut columns =
            Vec::from_iter(wanted.filter_map(|id| own.fields.iter().position(|it| it.id == id)));
        if columns.is_empty() {
            // All were added after this file was written, but a batch needs a column.
            columns.push(0);
        }
        let values = self.values(group, &columns, row).await?;
        let named = values.into_iter().map(|(column, value)| (&own.fields[column].name, value));
        lookup.as_result(&RecordBatch::try_from_iter(named)?, own)
    }

    /// Returns each column with its value in a row, as a slice of its chunk, by ascending column.
    async fn values(
        &self,
        group: usize,
        columns: &[usize],
        row: usize,
    ) -> Result<Vec<(usize, ArrayRef)>, Miss> {
        let (layout, cache) = (&self.layout.groups[group], &self.lookup.caches.columns);
        let (mut values, mut missing) = (Vec::with_capacity(columns.len()), Vec::new());
        for &column in columns {
            let offset = row % layout.chunk_rows[column];
            match lock(cache).get(&(self.key, group, column, row - offset)) {
                Some(chunk) => values.push((column, chunk.slice(offset, 1))),
                None => missing.push(column),
            }
        }
        for column in std::mem::take(&mut missing) {
            match self.vector(column, self.layout.starts[group] + row).await? {
                Some(vector) => values.push((column, vector)),
                None => missing.push(column),
            }
        }
        // Chunks of equal length take one request together.
        missing.sort_by_key(|column| (layout.chunk_rows[*column], *column));
        while let Some(count) = missing.first().map(|column| layout.chunk_rows[*column]) {
            let alike = missing.partition_point(|column| layout.chunk_rows[*column] == count);
            let columns = Vec::from_iter(missing.drain(..alike.min(DECODED_COLUMNS_MAX)));
            let start = row - row % count;
            let rows = start..layout.rows.min(start + count);
            let chunks = Box::pin(self.decode(group, &columns, rows)).await?;
            for (column, chunk) in columns.into_iter().zip(chunks.columns()) {
                values.push((column, chunk.slice(row - start, 1)));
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
        let (reader, count) = (self.lookup.reader(self.file)?, rows.len());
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
