//! Approximate nearest neighbors in one segment.

use std::sync::Arc;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::VectorForm;
use alluvium_types::SearchParams;
use arrow::array::{AsArray as _, Float32Array};
use arrow::datatypes::{Float32Type, UInt64Type};
use lance::index::DatasetIndexInternalExt as _;
use lance_core::ROW_ID;
use lance_index::metrics::NoOpMetricsCollector;
use lance_index::prefilter::{NoFilter, PreFilter};
use lance_index::vector::{DIST_COL, Query, VectorIndex};
use lance_linalg::distance::DistanceType;
use lance_linalg::kernels::normalize_arrow;
use roaring::RoaringBitmap;

use super::Located;
use super::mask::position;
use crate::error::library;

impl Located<'_> {
    pub(super) async fn nearest(
        &self,
        query: &[f32],
        count: usize,
        params: SearchParams,
        rows: &Arc<RoaringBitmap>,
    ) -> Result<RoaringBitmap, LanceError> {
        let open = || self.dataset.open_vector_index(self.column, &self.id, &NoOpMetricsCollector);
        let index = match self.pools.segments.take(&self.id) {
            Some(index) => index,
            None => open().await.map_err(library)?,
        };
        let found = self.nearest_in(&*index, query, count, params, rows).await?;
        self.pools.segments.put(self.id, index);
        Ok(found)
    }

    async fn nearest_in(
        &self,
        index: &dyn VectorIndex,
        query: &[f32],
        count: usize,
        params: SearchParams,
        rows: &Arc<RoaringBitmap>,
    ) -> Result<RoaringBitmap, LanceError> {
        // What `wanted` of the allowed rows are spread over.
        let diluted = |wanted: u64| {
            usize::try_from(wanted.saturating_mul(self.rows).div_ceil(rows.len().max(1)))
                .unwrap_or(usize::MAX)
        };
        let probes = if self.form == Some(VectorForm::Exact) { u32::MAX } else { params.probes };
        let (probes, ef) = (diluted(probes.into()), params.ef_search as usize);
        // A mask costs a pass over a partition's rows. While most are allowed, it is cheaper to
        // find some more, and to leave the others out afterwards.
        if self.rows * 2 <= rows.len() * 3 {
            let more = if rows.len() == self.rows { count } else { diluted(count as u64 + 4) };
            let query = self.query(index, query, more, ef, probes)?;
            let mut found = search(index, query, Arc::new(NoFilter)).await.map_err(library)?;
            found.retain(|position| rows.contains(*position));
            if count <= found.len() || rows.len() == self.rows {
                return Ok(found.into_iter().take(count).collect());
            }
        }
        let query = self.query(index, query, count, ef, probes)?;
        Ok(search(index, query, self.mask(rows)).await.map_err(library)?.into_iter().collect())
    }

    fn query(
        &self,
        index: &dyn VectorIndex,
        vector: &[f32],
        k: usize,
        ef: usize,
        probes: usize,
    ) -> Result<Query, LanceError> {
        let vector = Float32Array::from(vector.to_vec());
        let key = match index.metric_type() == DistanceType::Cosine {
            true => normalize_arrow(&vector).map_err(library)?.0,
            false => Arc::new(vector),
        };
        Ok(Query {
            column: self.column.to_owned(),
            key,
            k,
            lower_bound: None,
            upper_bound: None,
            minimum_nprobes: probes,
            maximum_nprobes: None,
            // Lance's default. Only its own query plans read it.
            search_effort: 0.5,
            ef: Some(ef.max(k)),
            refine_factor: None,
            metric_type: Some(index.metric_type()),
            use_index: true,
            query_parallelism: 1,
            dist_q_c: 0.0,
            approx_mode: Default::default(),
        })
    }
}

/// Returns the nearest positions, nearest first. It searches on the calling thread, because an
/// index build may occupy all of Lance's.
async fn search(
    index: &dyn VectorIndex,
    mut query: Query,
    mask: Arc<dyn PreFilter>,
) -> lance::Result<Vec<u32>> {
    let (partitions, distances) = index.find_partitions(&query)?;
    let (mut found, metrics) = (Vec::new(), NoOpMetricsCollector);
    for (probed, (partition, distance)) in
        partitions.values().iter().zip(distances.values()).enumerate()
    {
        if query.minimum_nprobes <= probed && query.k <= found.len() {
            break;
        }
        query.dist_q_c = *distance;
        let prepared = index.prepare_partition_search(
            *partition as usize,
            &query,
            Arc::clone(&mask),
            &metrics,
        );
        let batch = index.search_prepared_partition(prepared.await?, &metrics)?;
        let distances = batch[DIST_COL].as_primitive::<Float32Type>().values().iter().copied();
        let addresses = batch[ROW_ID].as_primitive::<UInt64Type>().values().iter().copied();
        found.extend(distances.zip(addresses.map(position)));
    }
    found.sort_unstable_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
    Ok(found.into_iter().take(query.k).map(|(_, position)| position).collect())
}
