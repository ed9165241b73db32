//! The rows of a key in a data file, through cached key indexes and decoded chunks of columns.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::datatypes::UInt64Type;
use datafusion::parquet::arrow::ProjectionMask;
use datafusion::parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, RowSelection,
};
use datafusion::parquet::arrow::async_reader::{
    ParquetObjectReader, ParquetRecordBatchStreamBuilder,
};
use datafusion::parquet::file::metadata::PageIndexPolicy;
use futures::TryStreamExt as _;

use alluvium_rows::{INDEX_COLUMN, KeyEncoder, adapt};
use alluvium_stdx::memory::scaled;
use alluvium_types::{LogIndex, Schema};

use super::key_index::KeyIndex;
use super::layout::{Layout, OVERLAP_MAX};
use super::parts::LiveFile;
use super::{ENTRY_BYTES, FileKey, Found, INDEX_CACHE_BYTES, Lookup, Miss, lock};
use crate::cache::footers::FOOTER_HINT_BYTES;

/// What a key index takes for each row beside its key, at most.
const INDEX_ROW_BYTES: usize = 13;
/// In a large table, a file is searched by hash if its statistics leave more rows than this.
const ORDERED_ROWS_MAX: usize = OVERLAP_MAX * alluvium_parquet::limits::PAGE_ROWS;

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
        let (dataset, attested) = (self.dataset, file.record.attested().ok_or(Miss::NeedsScan)?);
        let open =
            self.stores.admit(&dataset.record.bucket, dataset.key(), &file.record, attested)?;
        let reader = ParquetObjectReader::new(open.store, open.path);
        Ok(reader.with_file_size(open.len_bytes).with_footer_size_hint(FOOTER_HINT_BYTES))
    }

    async fn load_layout(&self, file: &LiveFile) -> Result<Arc<Layout>, Miss> {
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
        let footer = ArrowReaderMetadata::load_async(&mut self.reader(file)?, options).await?;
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
        let value = self.value(group, self.layout.schema.fields.len(), row).await?;
        Ok(LogIndex(value.as_primitive_opt::<UInt64Type>().ok_or(Miss::NeedsScan)?.value(0)))
    }

    async fn row(&self, group: usize, row: usize) -> Result<RecordBatch, Miss> {
        let (lookup, own) = (self.lookup, &self.layout.schema);
        let mut values = Vec::with_capacity(lookup.columns.len());
        for wanted in lookup.columns.iter().map(|at| &lookup.dataset.schema.fields[*at]) {
            if let Some(column) = own.fields.iter().position(|field| field.id == wanted.id) {
                values.push((&own.fields[column].name, self.value(group, column, row).await?));
            }
        }
        if values.is_empty() {
            // All were added after this file was written, but a batch needs a column.
            values.push((&own.fields[0].name, self.value(group, 0, row).await?));
        }
        lookup.as_result(&RecordBatch::try_from_iter(values)?, own)
    }

    /// Returns one value, as a slice of its chunk.
    pub(super) async fn value(
        &self,
        group: usize,
        column: usize,
        row: usize,
    ) -> Result<ArrayRef, Miss> {
        let layout = &self.layout.groups[group];
        let start = row - row % layout.chunk_rows[column];
        let (cache, id) = (&self.lookup.caches.columns, (self.key, group, column, start));
        let cached = lock(cache).get(&id);
        if let Some(chunk) = cached {
            return Ok(chunk.slice(row - start, 1));
        }
        let rows = start..layout.rows.min(start + layout.chunk_rows[column]);
        let chunk = Arc::clone(Box::pin(self.decode(group, &[column], rows)).await?.column(0));
        let (value, bytes) = (chunk.slice(row - start, 1), chunk.get_array_memory_size());
        lock(cache).put(id, Arc::new(chunk), ENTRY_BYTES + bytes);
        Ok(value)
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
