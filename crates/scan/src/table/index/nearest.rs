//! The candidates of a vector search in one data file.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use roaring::RoaringBitmap;

use alluvium_semantics::vector::{QueryVector, Vectors, dimensions, distance};
use alluvium_types::{Metric, SearchParams};

use super::candidates::Fault;
use super::{IndexScan, IndexedFile};

/// A search for the rows that are nearest to a vector.
#[derive(Debug, Clone)]
pub struct Nearest {
    pub metric: Metric,
    pub vector: QueryVector,
    pub count: usize,
    /// Whether a further sort key orders the rows at equal distance, so that all of them are needed.
    pub with_ties: bool,
}

impl IndexScan {
    /// Returns `None` if the file must be scanned.
    pub(super) async fn nearest(
        &self,
        file: &IndexedFile,
        search: &Nearest,
        visible: RoaringBitmap,
    ) -> Result<Option<RoaringBitmap>, Fault> {
        let IndexedFile { version, segment, .. } = file;
        let params = segment.params(self.params);
        let refined = |params: SearchParams| search.count.saturating_mul(params.refine as usize);
        let least = refined(self.params).max(search.count + usize::from(search.with_ties));
        let wanted = refined(params).min(usize::try_from(self.rows_max())?).max(least);
        let fits = visible.len().min(wanted as u64) <= self.rows_max();
        let Some(vector) = self.query_vector(search).filter(|_| fits) else { return Ok(None) };
        let visible = Arc::new(visible);
        // A filter that most rows pass is cheaper to check on the candidates alone.
        if self.filter.is_some() && (wanted as u64) < visible.len() {
            let found = version.nearest(segment, &vector, wanted, params, &visible).await?;
            let passed = self.passing(file, &found).await?;
            if (wanted * 3 / 4) as u64 <= passed.len()
                && self.suffice(file, (search, &vector), &passed).await?
            {
                return Ok(Some(passed));
            }
        }
        let rows = self.matching(file, Arc::unwrap_or_clone(visible)).await?;
        if rows.len() <= wanted as u64 {
            return Ok(Some(rows));
        }
        let found = version.nearest(segment, &vector, wanted, params, &Arc::new(rows)).await?;
        Ok(self.suffice(file, (search, &vector), &found).await?.then_some(found))
    }

    /// Returns a schema with only the indexed column.
    fn indexed_column(&self) -> Option<SchemaRef> {
        let name = &self.search.index.column(&self.dataset.schema)?.name;
        Some(Arc::new(Schema::new(vec![self.dataset.arrow.field_with_name(name).ok()?.clone()])))
    }

    /// Returns the vector, if rows can have a distance to it. Otherwise the operators above the scan
    /// compute the NULL, the NaN or the error.
    fn query_vector(&self, search: &Nearest) -> Option<Vec<f32>> {
        let vector = match &search.vector {
            QueryVector::Constant(vector) => vector.clone(),
            QueryVector::Computed(_) => {
                let one_row = RecordBatchOptions::new().with_row_count(Some(1));
                let row =
                    RecordBatch::try_new_with_options(Schema::empty().into(), vec![], &one_row);
                let value = self.computed_vector.as_ref()?.evaluate(&row.ok()?).ok()?;
                let array = value.into_array(1).ok()?;
                Vectors::new(&array).ok()?.get(0).ok()??.to_vec()
            }
        };
        let length = dimensions(self.indexed_column()?.field(0).data_type())?;
        let has_direction = search.metric != Metric::Cosine || vector.iter().any(|it| *it != 0.0);
        (usize::from(length) == vector.len() && has_direction).then_some(vector)
    }

    /// Returns whether there are enough candidates. An index cuts ties at random, so if all of them
    /// are needed, some candidate must be farther than the last row of the result.
    async fn suffice(
        &self,
        file: &IndexedFile,
        (search, vector): (&Nearest, &[f32]),
        found: &RoaringBitmap,
    ) -> Result<bool, Fault> {
        let are_enough = search.count as u64 <= found.len();
        if !(are_enough && search.with_ties) {
            return Ok(are_enough);
        }
        let column = self.indexed_column().ok_or("the indexed column is missing")?;
        let rows = file.version.take(file.record.file, &Vec::from_iter(found), &column).await?;
        let (vectors, mut distances) = (Vectors::new(rows.column(0))?, Vec::new());
        for row in 0..rows.num_rows() {
            distances.extend(vectors.get(row)?.map(|it| distance(search.metric, it, vector)));
        }
        distances.sort_unstable_by(f64::total_cmp);
        let ends = distances.get(search.count - 1).zip(distances.last());
        Ok(ends.is_some_and(|(last_needed, farthest)| last_needed < farthest))
    }
}
