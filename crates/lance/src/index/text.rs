//! Full-text segments: their build and their searches.

use std::sync::Arc;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::{NewSegment, TextStatistics};
use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, AsArray as _, LargeStringArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use futures::StreamExt as _;
use lance::Dataset;
use lance::dataset::index::LanceIndexStoreExt as _;
use lance::deps::datafusion::physical_plan::SendableRecordBatchStream;
use lance::deps::datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use lance_core::{ROW_ID, ROW_ID_FIELD};
use lance_index::metrics::NoOpMetricsCollector;
use lance_index::progress::noop_progress;
use lance_index::scalar::inverted::document_tokenizer::DocType;
use lance_index::scalar::inverted::query::{FtsSearchParams, Operator, Tokens};
use lance_index::scalar::inverted::{InvertedIndex, InvertedIndexPlugin, MemBM25Scorer};
use lance_index::scalar::lance_format::LanceIndexStore;
use lance_index::scalar::{InvertedIndexParams, ScalarIndex, index_files_to_table};
use lance_table::format::IndexMetadata;
use roaring::RoaringBitmap;
use uuid::Uuid;

use super::Located;
use super::mask::position;
use crate::error::{invalid, library};

/// Returns what a segment's tokenizer gets for a stored text.
type Normalizer = Box<dyn FnMut(&str) -> String + Send>;

/// Writes the segment for a dataset of one fragment. Lance's own builder would index the texts as
/// they are stored.
pub(super) async fn build(
    dataset: &Dataset,
    fragment: u32,
    new: &NewSegment,
    params: InvertedIndexParams,
    normalize: Normalizer,
) -> Result<IndexMetadata, LanceError> {
    let column = format!("`{}`", new.column);
    let random = || Prng::from_machine().next_u64();
    let uuid = Uuid::from_u64_pair(random(), random());
    let store = LanceIndexStore::from_dataset_for_new(dataset, &uuid).map_err(library)?;
    let texts = Box::pin(normalized_texts(dataset, &column, normalize)).await.map_err(library)?;
    let built =
        InvertedIndexPlugin::train_inverted_index(texts, &store, params, None, noop_progress());
    let built = Box::pin(built).await.map_err(library)?;
    Ok(IndexMetadata {
        uuid,
        name: new.label.clone(),
        fields: vec![dataset.schema().field_id(&column).map_err(library)?],
        covering_fields: Vec::new(),
        dataset_version: dataset.manifest.version,
        fragment_bitmap: Some(RoaringBitmap::from([fragment])),
        index_details: Some(Arc::new(built.index_details)),
        index_version: built.index_version.cast_signed(),
        created_at: None,
        base_id: None,
        files: Some(index_files_to_table(built.files)),
    })
}

/// Returns the normalized texts of a column, with their row ids.
async fn normalized_texts(
    dataset: &Dataset,
    column: &str,
    mut normalize: Normalizer,
) -> lance::Result<SendableRecordBatchStream> {
    let fields = vec![Field::new("text", DataType::LargeUtf8, true), ROW_ID_FIELD.clone()];
    let (schema, mut scanner) = (Arc::new(Schema::new(fields)), dataset.scan());
    let batches = scanner.project(&[column])?.with_row_id().try_into_stream().await?;
    let output = Arc::clone(&schema);
    let batches = batches.map(move |batch| {
        let batch = batch?;
        let texts = batch.column(0).as_string::<i32>().iter();
        let texts: LargeStringArray = texts.map(|it| it.map(&mut normalize)).collect();
        let columns: Vec<ArrayRef> = vec![Arc::new(texts), Arc::clone(&batch[ROW_ID])];
        Ok(RecordBatch::try_new(Arc::clone(&output), columns)?)
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}

fn inverted(index: &dyn ScalarIndex) -> Result<&InvertedIndex, LanceError> {
    index.as_any().downcast_ref().ok_or_else(|| invalid("not a full-text segment".to_owned()))
}

impl Located<'_> {
    pub(super) async fn text_statistics(
        &self,
        terms: &[String],
    ) -> Result<TextStatistics, LanceError> {
        let index = self.open_scalar().await?;
        let found = inverted(index.as_ref())?.bm25_stats_for_terms(terms, None).await;
        let (words, documents, with) = found.map_err(library)?;
        let documents_with = with.into_iter().map(|count| count as u64).collect();
        Ok(TextStatistics { documents: documents as u64, words, documents_with })
    }

    pub(super) async fn text_search(
        &self,
        (terms, statistics): (&[String], &TextStatistics),
        limit: Option<usize>,
        rows: &Arc<RoaringBitmap>,
    ) -> Result<Vec<(u32, f32)>, LanceError> {
        let size = |count: &u64| usize::try_from(*count).unwrap_or(usize::MAX);
        let with = terms.iter().cloned().zip(statistics.documents_with.iter().map(size));
        let scorer =
            MemBM25Scorer::new(statistics.words, size(&statistics.documents), with.collect());
        let index = self.open_scalar().await?;
        let found = inverted(index.as_ref())?.bm25_search(
            Arc::new(Tokens::new(terms.to_vec(), DocType::Text)),
            Arc::new(FtsSearchParams::new().with_limit(limit)),
            Operator::Or,
            self.mask(rows),
            Arc::new(NoOpMetricsCollector),
            Some(&scorer),
        );
        let (addresses, scores) = Box::pin(found).await.map_err(library)?;
        Ok(addresses.into_iter().map(position).zip(scores).collect())
    }
}
