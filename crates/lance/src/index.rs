//! Index segments: one for each index and twin. They are never merged or remapped.
//!
//! Searches call Lance's indexes directly, without a Lance query plan. The query engine filters,
//! reads the rows and ranks them.

use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, TableVersion, TwinReader};
use alluvium_materialize::lance::index::{
    IndexedVersion, Lookup, Segment, TextStatistics, VectorForm,
};
use alluvium_stdx::boxed_impl;
use alluvium_types::{FileId, SearchParams};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use lance::Dataset;
use lance::index::DatasetIndexInternalExt as _;
use lance_index::metrics::NoOpMetricsCollector;
use lance_index::scalar::ScalarIndex;
use lance_table::format::IndexMetadata;
use roaring::RoaringBitmap;
use uuid::Uuid;

use crate::error::{catch_panic, invalid, library};
use crate::table::Snapshot;

mod analyzer;
mod btree;
mod build;
mod gin;
mod mask;
pub(crate) mod name;
pub(crate) mod pool;
mod rows;
mod stop_words;
mod text;
mod vector;

pub(crate) use analyzer::tokenizer;

/// A segment with what Lance needs to open it.
struct Located<'a> {
    dataset: &'a Dataset,
    pools: &'a pool::Pools,
    column: &'a str,
    id: Uuid,
    fragment: u32,
    /// The rows of its twin.
    rows: u64,
    form: Option<VectorForm>,
}

impl Located<'_> {
    async fn open_scalar(&self) -> Result<Arc<dyn ScalarIndex>, LanceError> {
        let opened = self.dataset.open_scalar_index(self.column, &self.id, &NoOpMetricsCollector);
        opened.await.map_err(library)
    }
}

impl Snapshot {
    async fn locate(&self, segment: &Segment) -> Result<Located<'_>, LanceError> {
        let (dataset, id) = (self.all_rows().await?, Uuid::from_u128(segment.id));
        let found = || {
            let metadata = self.indices().iter().find(|metadata| metadata.uuid == id)?;
            let column = &dataset.schema().field_by_id(*metadata.fields.first()?)?.name;
            let rows = self.describe().files.get(&segment.file)?.twin.rows;
            let (fragment, (_, form)) =
                (self.fragment_of(segment.file)?, name::split(&metadata.name));
            Some(Located { dataset, pools: &self.pools, column, id, fragment, rows, form })
        };
        found().ok_or_else(|| invalid(format!("segment {id} is not in this version")))
    }
}

boxed_impl!(
    /// Searches and reads of one version.
    impl IndexedVersion for Snapshot {
        fn version(&self) -> &TableVersion {
            self.describe()
        }

        fn segments(&self) -> Vec<Segment> {
            let segment = |metadata: &IndexMetadata| {
                let (label, form) = name::split(&metadata.name);
                Some(Segment {
                    id: metadata.uuid.as_u128(),
                    label: label.to_owned(),
                    effort: match form {
                        None | Some(VectorForm::Exact) => Some(1),
                        Some(_) => self.effort_of(metadata),
                    },
                    file: self.file_of(metadata.fragment_bitmap.as_ref()?.min()?)?,
                    bytes: metadata.files.iter().flatten().map(|file| file.size_bytes).sum(),
                })
            };
            self.indices()
                .iter()
                .filter(|metadata| self.is_intact(metadata))
                .filter_map(segment)
                .collect()
        }

        async fn nearest<'a, 'b, 'c>(
            &self,
            segment: &'a Segment,
            query: &'b [f32],
            count: usize,
            params: SearchParams,
            rows: &'c Arc<RoaringBitmap>,
        ) -> Result<RoaringBitmap, LanceError> {
            catch_panic(async {
                self.locate(segment).await?.nearest(query, count, params, rows).await
            })
            .await
        }

        async fn look_up<'a, 'b>(
            &self,
            segment: &'a Segment,
            lookup: &'b Lookup,
        ) -> Result<RoaringBitmap, LanceError> {
            catch_panic(async { self.locate(segment).await?.look_up(lookup).await }).await
        }

        async fn text_statistics<'a, 'b>(
            &self,
            segment: &'a Segment,
            terms: &'b [String],
        ) -> Result<TextStatistics, LanceError> {
            catch_panic(async { self.locate(segment).await?.text_statistics(terms).await }).await
        }

        async fn text_search<'a, 'b, 'c, 'd>(
            &self,
            segment: &'a Segment,
            terms: (&'b [String], &'c TextStatistics),
            limit: Option<usize>,
            rows: &'d Arc<RoaringBitmap>,
        ) -> Result<Vec<(u32, f32)>, LanceError> {
            catch_panic(async { self.locate(segment).await?.text_search(terms, limit, rows).await })
                .await
        }

        async fn take<'a, 'b>(
            &self,
            file: FileId,
            positions: &'a [u32],
            columns: &'b SchemaRef,
        ) -> Result<RecordBatch, LanceError> {
            catch_panic(rows::take(self, file, positions, columns)).await
        }

        async fn read<'a>(
            &self,
            file: FileId,
            columns: &'a SchemaRef,
        ) -> Result<Box<dyn TwinReader>, LanceError> {
            let reader = catch_panic(rows::Columns::open(self, file, columns)).await?;
            Ok(Box::new(reader) as Box<dyn TwinReader>)
        }
    }
);
