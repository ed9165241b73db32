//! Building and removing segments. Each is one commit, so an interrupted build changes nothing.

use std::sync::Arc;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::{
    IndexFiles, IndexedVersion, NewSegment, Segment, VectorForm, is_export_label,
};
use alluvium_stdx::boxed_impl;
use alluvium_types::{IndexMethod, Metric};
use arrow::array::{Array as _, AsArray as _};
use arrow::datatypes::{Field, Float32Type, Schema};
use lance::Dataset;
use lance::index::DatasetIndexExt as _;
use lance::index::vector::VectorIndexParams;
use lance_index::scalar::ScalarIndexParams;
use lance_index::vector::hnsw::builder::HnswBuildParams;
use lance_index::vector::ivf::IvfBuildParams;
use lance_index::vector::pq::PQBuildParams;
use lance_index::vector::sq::builder::SQBuildParams;
use lance_index::{IndexParams, IndexType};
use lance_linalg::distance::DistanceType;
use lance_table::format::IndexMetadata;
use uuid::Uuid;

use super::analyzer::{Analyzer, segment_params, standard_params};
use super::{gin, name, text};
use crate::error::{catch_panic, invalid, library};
use crate::table::{Snapshot, Table};

/// The vectors of one HNSW graph.
const GRAPH_ROWS: usize = 1 << 20;
/// The unquantized vectors of one partition, which a search loads as a whole.
const PARTITION_BYTES: usize = 128 << 20;
/// The vectors of an IVF cluster by default, and at least.
const LIST_ROWS: usize = 1024;
const LIST_ROWS_MIN: usize = 32;

fn ids(segments: &[Segment]) -> Vec<Uuid> {
    segments.iter().map(|segment| Uuid::from_u128(segment.id)).collect()
}

boxed_impl!(
    /// Each change commits a version.
    impl IndexFiles for Table {
        fn newest(&self) -> Option<Arc<dyn IndexedVersion>> {
            Some(self.cached_snapshot()?)
        }

        async fn build<'a, 'b>(
            &self,
            new: &'a NewSegment,
            replaced: &'b [Segment],
            now_ms: u64,
        ) -> Result<bool, LanceError> {
            catch_panic(async {
                let gone = || invalid(format!("data file {} has no twin", new.file));
                let snapshot = self.cached_snapshot().ok_or_else(gone)?;
                let fragment = snapshot.fragment_of(new.file).ok_or_else(gone)?;
                let _protected = self.protect_index_builds();
                let mut dataset = snapshot.all_rows_of(|it| it.id == u64::from(fragment)).await?;
                let built = match &new.method {
                    IndexMethod::Fts { language } if is_export_label(&new.label) => {
                        let params = standard_params(language)?;
                        write_segment(&mut dataset, new, IndexType::Inverted, &params).await?
                    }
                    IndexMethod::Fts { language } => {
                        let (mut analyzer, params) =
                            (Analyzer::new(language)?, segment_params(language)?);
                        let normalize = Box::new(move |text: &str| analyzer.normalize(text));
                        text::build(&dataset, fragment, new, params, normalize).await?
                    }
                    IndexMethod::Gin { language } => {
                        gin::build(&dataset, fragment, new, language.as_deref()).await?
                    }
                    IndexMethod::Unused { .. } => return Ok(false),
                    IndexMethod::BTree => {
                        let params = ScalarIndexParams::default();
                        write_segment(&mut dataset, new, IndexType::BTree, &params).await?
                    }
                    IndexMethod::Hnsw { metric, .. } | IndexMethod::IvfPq { metric, .. } => {
                        let Some(params) = vector_params(&snapshot, new, *metric).await? else {
                            return Ok(false);
                        };
                        write_segment(&mut dataset, new, IndexType::Vector, &params).await?
                    }
                };
                self.commit_indexes(&snapshot, vec![built], &ids(replaced), now_ms).await?;
                Ok(true)
            })
            .await
        }

        async fn accept<'a, 'b>(
            &self,
            segment: &'a Segment,
            replaced: &'b [Segment],
            now_ms: u64,
        ) -> Result<(), LanceError> {
            let Some(snapshot) = self.cached_snapshot() else { return Ok(()) };
            let effort = segment.effort.map(|effort| (Uuid::from_u128(segment.id), effort));
            self.commit_segments(&snapshot, Vec::new(), &ids(replaced), effort, now_ms)
                .await
                .map(drop)
        }

        async fn remove<'a>(&self, segments: &'a [Segment], now_ms: u64) -> Result<(), LanceError> {
            let Some(snapshot) = self.cached_snapshot() else { return Ok(()) };
            self.commit_indexes(&snapshot, Vec::new(), &ids(segments), now_ms).await.map(drop)
        }
    }
);

async fn write_segment(
    dataset: &mut Dataset,
    new: &NewSegment,
    kind: IndexType,
    params: &dyn IndexParams,
) -> Result<IndexMetadata, LanceError> {
    let column = format!("`{}`", new.column);
    let columns = [column.as_str()];
    let builder = dataset.create_index_builder(&columns, kind, params);
    Box::pin(builder.name(name::of(new)).replace(true).execute_uncommitted()).await.map_err(library)
}

/// Returns Lance's parameters for a vector segment; `None` if it would be empty.
async fn vector_params(
    snapshot: &Snapshot,
    new: &NewSegment,
    metric: Metric,
) -> Result<Option<VectorIndexParams>, LanceError> {
    let distance = match metric {
        Metric::L2 => DistanceType::L2,
        Metric::Cosine => DistanceType::Cosine,
        Metric::InnerProduct => DistanceType::Dot,
    };
    let (rows, dimensions) = count_vectors(snapshot, new, metric).await?;
    let is_quantized = new.form == VectorForm::Quantized;
    let partitions = (rows * dimensions * size_of::<f32>()).div_ceil(PARTITION_BYTES);
    let params = match new.method {
        _ if rows == 0 => return Ok(None),
        IndexMethod::Hnsw { m, ef_construction, .. } if new.form != VectorForm::Exact => {
            let (m, ef_construction) = (m as usize, ef_construction as usize);
            let graph = HnswBuildParams { m, ef_construction, ..HnswBuildParams::default() };
            let lists = IvfBuildParams::new(rows.div_ceil(GRAPH_ROWS).max(if is_quantized {
                1
            } else {
                partitions
            }));
            let codes = SQBuildParams::default();
            match is_quantized {
                true => VectorIndexParams::with_ivf_hnsw_sq_params(distance, lists, graph, codes),
                false => VectorIndexParams::ivf_hnsw(distance, lists, graph),
            }
        }
        IndexMethod::IvfPq { lists, sub_vectors, .. } if new.form != VectorForm::Exact => {
            let lists = if lists == 0 { rows.div_ceil(LIST_ROWS) } else { lists as usize };
            let width = (1..=(dimensions / 16).clamp(1, 8)).rfind(|width| dimensions % width == 0);
            let num_sub_vectors = if sub_vectors == 0 {
                dimensions / width.unwrap_or(1)
            } else {
                sub_vectors as usize
            };
            let codes = PQBuildParams { num_sub_vectors, ..PQBuildParams::default() };
            let lists = IvfBuildParams::new(lists.min(rows / LIST_ROWS_MIN));
            match is_quantized {
                true => VectorIndexParams::with_ivf_pq_params(distance, lists, codes),
                false => VectorIndexParams::with_ivf_flat_params(distance, lists),
            }
        }
        IndexMethod::Hnsw { .. }
        | IndexMethod::IvfPq { .. }
        | IndexMethod::BTree
        | IndexMethod::Gin { .. }
        | IndexMethod::Unused { .. }
        | IndexMethod::Fts { .. } => VectorIndexParams::ivf_flat(partitions, distance),
    };
    Ok(Some(params))
}

/// Returns how many vectors of a twin have a distance, and their dimensions.
async fn count_vectors(
    snapshot: &Snapshot,
    new: &NewSegment,
    metric: Metric,
) -> Result<(usize, usize), LanceError> {
    let fields = &snapshot.all_rows().await?.schema().fields;
    let field = fields.iter().find(|field| field.name == new.column);
    let field =
        field.ok_or_else(|| invalid(format!("the table has no column {:?}", new.column)))?;
    let mut reader =
        snapshot.read(new.file, &Arc::new(Schema::new(vec![Field::from(field)]))).await?;
    let (mut rows, mut dimensions) = (0, 0);
    while let Some(batch) = reader.next().await? {
        let vectors = batch.column(0).as_fixed_size_list();
        dimensions = vectors.value_length().unsigned_abs() as usize;
        let elements = vectors.values().as_primitive::<Float32Type>().values().chunks(dimensions);
        let has_distance = |(row, vector): &(usize, &[f32])| {
            vectors.is_valid(*row)
                && (metric != Metric::Cosine || vector.iter().any(|it| *it != 0.0))
        };
        rows += elements.enumerate().filter(has_distance).count();
    }
    Ok((rows, dimensions))
}
