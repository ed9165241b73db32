//! The recall and latency of a vector index on one data file.
//!
//! The queries are those of an evaluation set, or else stored vectors, evenly spaced, which are
//! compared with exact search. A query's own row does not count as a neighbor.

use std::sync::Arc;

use alluvium_materialize::Error;
use alluvium_materialize::lance::index::{IndexedVersion, Segment};
use alluvium_query::vector::distance;
use alluvium_stdx::Clock;
use alluvium_types::{FileId, IndexParams, Measurement, Metric, Recall, Schema, SearchParams};
use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::{Float32Type, SchemaRef};
use roaring::RoaringBitmap;

use crate::indexes::plan::StoredIndex;

const NEIGHBORS: usize = 10;
/// A query's time is the best of this many runs; the first also loads the index.
const RUNS: usize = 3;

/// Queries with their exact results.
#[derive(Debug)]
pub(super) struct Queries {
    column: SchemaRef,
    metric: Metric,
    rows: Arc<RoaringBitmap>,
    queries: Vec<Query>,
    /// How many vectors of the file have a distance.
    pub(super) vectors: u64,
}

#[derive(Debug, Default)]
struct Query {
    position: u32,
    vector: Vec<f32>,
    /// The distances of its nearest neighbors, ascending.
    nearest: Vec<f64>,
    /// The rows that it must find instead, if it is from an evaluation set.
    expected: RoaringBitmap,
}

impl Query {
    /// Returns how many rows it must find.
    fn neighbors(&self) -> usize {
        self.nearest.len() + self.expected.iter().len()
    }
}

/// Returns the vectors in the first column of a batch.
pub(super) fn vectors(batch: &RecordBatch) -> impl Iterator<Item = Option<&[f32]>> {
    let lists = batch.column(0).as_fixed_size_list();
    let elements = lists.values().as_primitive::<Float32Type>().values();
    let rows = elements.chunks(lists.value_length().unsigned_abs() as usize).enumerate();
    rows.map(|(row, vector)| lists.is_valid(row).then_some(vector))
}

/// Calls `each` with the position and the value of every vector in a file.
async fn scan(
    version: &dyn IndexedVersion,
    file: FileId,
    column: &SchemaRef,
    mut each: impl FnMut(u32, &[f32]),
) -> Result<(), Error> {
    let (mut reader, mut positions) = (version.read(file, column).await?, 0..);
    while let Some(batch) = reader.next().await? {
        let rows = vectors(&batch).zip(&mut positions);
        rows.filter_map(|(it, at)| Some((at, it?))).for_each(|(at, vector)| each(at, vector));
        tokio::task::yield_now().await;
    }
    Ok(())
}

fn column_of(index: &StoredIndex) -> SchemaRef {
    alluvium_rows::to_arrow(&Schema { fields: vec![index.column.clone()], key_columns: Vec::new() })
}

impl Queries {
    /// Takes the vectors that expect some of the rows of a file; `None` if there is none.
    pub(super) fn labelled(
        index: &StoredIndex,
        rows: RoaringBitmap,
        all: Vec<(Vec<f32>, RoaringBitmap)>,
    ) -> Option<Self> {
        let (column, metric) = (column_of(index), index.record.method().metric()?);
        let usable = all
            .into_iter()
            .filter(|(it, expected)| !expected.is_empty() && distance(metric, it, it).is_finite());
        let query = |(vector, expected)| Query {
            position: u32::MAX,
            vector,
            expected,
            nearest: Vec::new(),
        };
        let (queries, vectors) = (Vec::from_iter(usable.map(query)), rows.len());
        let rows = Arc::new(rows);
        (!queries.is_empty()).then_some(Self { column, metric, rows, queries, vectors })
    }

    /// Chooses up to `count` queries from a file and finds their neighbors; `None` if no vector
    /// has one.
    pub(super) async fn draw(
        version: &dyn IndexedVersion,
        index: &StoredIndex,
        file: FileId,
        count: u32,
    ) -> Result<Option<Self>, Error> {
        let (Some(metric), Some(stored)) =
            (index.record.method().metric(), version.version().files.get(&file))
        else {
            return Ok(None);
        };
        let column = column_of(index);
        let rows = u32::try_from(stored.twin.rows).unwrap_or(u32::MAX);
        let (mut queries, mut next, mut vectors) = (Vec::new(), 0, 0);
        scan(version, file, &column, |position, vector| {
            let has_distance = distance(metric, vector, vector).is_finite();
            vectors += u64::from(has_distance);
            if next <= position && has_distance {
                next = position.saturating_add(rows.div_ceil(count));
                queries.push(Query { position, vector: vector.to_vec(), ..Query::default() });
            }
        })
        .await?;
        scan(version, file, &column, |position, vector| {
            for query in queries.iter_mut().filter(|query| query.position != position) {
                let distance = distance(metric, &query.vector, vector);
                let rank = query.nearest.partition_point(|other| *other <= distance);
                if rank < NEIGHBORS && distance.is_finite() {
                    query.nearest.insert(rank, distance);
                    query.nearest.truncate(NEIGHBORS);
                }
            }
        })
        .await?;
        queries.retain(|query| !query.nearest.is_empty());
        let rows = Arc::new((0..rows).collect());
        Ok((!queries.is_empty()).then_some(Self { column, metric, rows, queries, vectors }))
    }

    /// Returns whether a segment of the file has the `needed` recall. Stops once it cannot.
    pub(super) async fn reaches(
        &self,
        version: &dyn IndexedVersion,
        segment: &Segment,
        params: SearchParams,
        needed: Recall,
    ) -> Result<bool, Error> {
        let mut possible_hits: usize = self.queries.iter().map(Query::neighbors).sum();
        for query in &self.queries {
            possible_hits -= query.neighbors() - self.hits(version, segment, params, query).await?;
            if self.share(possible_hits) < needed {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn share(&self, hits: usize) -> Recall {
        let expected: usize = self.queries.iter().map(Query::neighbors).sum();
        u16::try_from(hits * usize::from(Recall::FULL.0) / expected).map_or(Recall::FULL, Recall)
    }

    /// Measures segments of the file. They take turns, so that a busy machine slows them alike.
    pub(super) async fn measure<const N: usize>(
        &self,
        version: &dyn IndexedVersion,
        contenders: [(&Segment, &IndexParams); N],
        clock: &dyn Clock,
    ) -> Result<[Measurement; N], Error> {
        let mut results = contenders.map(|it| (it, vec![(0, u64::MAX); self.queries.len()]));
        for (number, query) in
            (0..RUNS).flat_map(|_| self.queries.iter().enumerate()).collect::<Vec<_>>()
        {
            for ((segment, params), runs) in &mut results {
                let began_ns = clock.monotonic_ns();
                let hits = self.hits(version, segment, params.search, query).await?;
                let took_ns = clock.monotonic_ns().saturating_sub(began_ns);
                runs[number] = (hits, runs[number].1.min(took_ns));
            }
        }
        Ok(results.map(|((segment, params), mut runs)| {
            runs.sort_by_key(|(_, took_ns)| *took_ns);
            Measurement {
                params: params.clone(),
                file: segment.file,
                recall: self.share(runs.iter().map(|(hits, _)| hits).sum()),
                latency_us: runs[runs.len() / 2].1 / 1_000,
            }
        }))
    }

    /// Searches as a query does, and counts the true neighbors. Rows at equal distance count alike.
    async fn hits(
        &self,
        version: &dyn IndexedVersion,
        segment: &Segment,
        params: SearchParams,
        query: &Query,
    ) -> Result<usize, Error> {
        let params = segment.params(params);
        let wanted = NEIGHBORS.max(query.expected.iter().len());
        let count = wanted * params.refine as usize + 1;
        let found = version.nearest(segment, &query.vector, count, params, &self.rows);
        let positions: Vec<u32> = found.await?.iter().filter(|it| *it != query.position).collect();
        if positions.is_empty() {
            return Ok(0);
        }
        let batch = version.take(segment.file, &positions, &self.column).await?;
        let distances = vectors(&batch)
            .map(|it| it.map_or(f64::INFINITY, |it| distance(self.metric, &query.vector, it)));
        if let Some(farthest) = query.nearest.last() {
            return Ok(distances.filter(|it| it <= farthest).count().min(query.nearest.len()));
        }
        let mut ranked = Vec::from_iter(distances.zip(positions));
        ranked.sort_by(|one, other| one.0.total_cmp(&other.0));
        Ok(ranked.iter().take(wanted).filter(|it| query.expected.contains(it.1)).count())
    }
}
