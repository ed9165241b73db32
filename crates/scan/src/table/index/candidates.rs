//! The positions that a segment proposes for one data file.
//!
//! A ranking is restricted beforehand to the visible rows that pass the filters, so it finds `k`
//! rows whenever `k` match.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, RecordBatch};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use roaring::RoaringBitmap;

use alluvium_materialize::lance::index::Lookup;

use super::{IndexScan, IndexedFile, Ranking, TextQuery};
use crate::tombstones::visible;

/// Any failure. The scan of the data file then succeeds, or reports what is wrong.
pub(super) type Fault = Box<dyn std::error::Error + Send + Sync>;

/// A lookup that finds more than this share of a file, and more than a few rows, scans it.
const LOOKUP_SHARE: u64 = 16;
const LOOKUP_ROWS: u64 = 256;
/// Lance scores in single precision, so scores this close may be equal.
const TIE: f32 = 0.9999;

/// The query's filter cannot be evaluated here, which is no fault of the segment.
#[derive(Debug, thiserror::Error)]
#[error("the filter failed")]
pub(super) struct FilterFailed;

/// A condition, and the columns that it is evaluated on.
struct Filter {
    condition: Arc<dyn PhysicalExpr>,
    columns: SchemaRef,
}

impl Filter {
    /// Takes the position of each row from `positions`, and appends those of the rows that pass.
    fn append_passing(
        &self,
        rows: &RecordBatch,
        positions: &mut impl Iterator<Item = u32>,
        passed: &mut RoaringBitmap,
    ) -> Result<(), Fault> {
        let results = self.condition.evaluate(rows).and_then(|it| it.into_array(rows.num_rows()));
        let results = results.ok().ok_or(FilterFailed)?;
        let results = results.as_boolean_opt().ok_or(FilterFailed)?.iter().zip(positions);
        passed.append(results.filter_map(|(passes, position)| passes?.then_some(position)))?;
        Ok(())
    }
}

impl IndexScan {
    /// Returns `None` if the file must be scanned.
    pub(super) async fn positions(
        &self,
        file: &IndexedFile,
        visible: RoaringBitmap,
    ) -> Result<Option<RoaringBitmap>, Fault> {
        let IndexedFile { version, segment, .. } = file;
        match &self.search.ranking {
            Ranking::Lookup(lookup) => {
                let found = version.look_up(segment, lookup).await? & &visible;
                // Matching a text costs far more than fetching it.
                let is_faster = matches!(lookup, Lookup::Lexemes(_))
                    || found.len() <= LOOKUP_ROWS.max(visible.len() / LOOKUP_SHARE);
                Ok(is_faster.then_some(found))
            }
            Ranking::Nearest(nearest) => self.nearest(file, nearest, visible).await,
            Ranking::TextStatistics(query) => {
                let found = version.text_statistics(segment, &query.terms).await?;
                query.statistics().add(&found);
                Ok(Some(RoaringBitmap::new()))
            }
            Ranking::Text { query, count } => {
                let rows = Arc::new(self.matching(file, visible).await?);
                best_texts(file, query, *count, &rows).await.map(Some)
            }
        }
    }

    /// Returns those of a few `rows` that pass the filter.
    pub(super) async fn passing(
        &self,
        file: &IndexedFile,
        rows: &RoaringBitmap,
    ) -> Result<RoaringBitmap, Fault> {
        let Some(filter) = self.own_filter()?.filter(|_| !rows.is_empty()) else {
            return Ok(rows.clone());
        };
        let batch =
            file.version.take(file.record.file, &Vec::from_iter(rows), &filter.columns).await?;
        let mut passed = RoaringBitmap::new();
        filter.append_passing(&batch, &mut rows.iter(), &mut passed)?;
        Ok(passed)
    }

    /// Returns the filter over the columns that it needs.
    fn own_filter(&self) -> Result<Option<Filter>, Fault> {
        let Some(filter) = &self.filter else { return Ok(None) };
        let used = collect_columns(filter);
        let mut fields = self.dataset.arrow.fields().to_vec();
        fields.retain(|field| used.iter().any(|column| column.name() == field.name()));
        let columns = Arc::new(Schema::new(fields));
        if used.is_empty() {
            return Err(FilterFailed.into());
        }
        Ok(Some(Filter {
            condition: reassign_expr_columns(Arc::clone(filter), &columns)?,
            columns,
        }))
    }

    /// Returns those of `rows` that pass the filter. It is not evaluated on the others.
    pub(super) async fn matching(
        &self,
        file: &IndexedFile,
        rows: RoaringBitmap,
    ) -> Result<RoaringBitmap, Fault> {
        let Some(filter) = self.own_filter()? else { return Ok(rows) };
        let mut deleted = RoaringBitmap::new();
        deleted.insert_range(..=rows.max().unwrap_or(0));
        deleted -= &rows;
        let mut reader = file.version.read(file.record.file, &filter.columns).await?;
        let (mut positions, mut start, mut matching) = (rows.iter(), 0_u32, RoaringBitmap::new());
        let end = rows.max().map_or(0, |last| last + 1);
        while start < end {
            let batch: RecordBatch = reader.next().await?.ok_or("a twin has too few rows")?;
            let batch = batch.slice(0, batch.num_rows().min((end - start) as usize));
            filter.append_passing(
                &visible(&batch, &deleted, start)?,
                &mut positions,
                &mut matching,
            )?;
            start += u32::try_from(batch.num_rows())?;
        }
        Ok(matching)
    }
}

async fn best_texts(
    file: &IndexedFile,
    query: &TextQuery,
    count: Option<usize>,
    rows: &Arc<RoaringBitmap>,
) -> Result<RoaringBitmap, Fault> {
    let statistics = query.statistics().clone();
    let mut limit = count.map(|count| 2 * count + 8);
    loop {
        let found =
            file.version.text_search(&file.segment, (&query.terms, &statistics), limit, rows);
        let mut found = found.await?;
        found.sort_unstable_by(|one, other| other.1.total_cmp(&one.1));
        let last_needed = count.and_then(|count| found.get(count.saturating_sub(1)));
        let floor = last_needed.map_or(0.0, |(_, score)| score * TIE);
        let is_cut = limit.is_some_and(|limit| limit <= found.len());
        if !is_cut || found.last().is_some_and(|(_, score)| *score < floor) {
            return Ok(found
                .into_iter()
                .filter(|(_, score)| floor <= *score)
                .map(|(at, _)| at)
                .collect());
        }
        limit = limit.map(|limit| limit.saturating_mul(4));
    }
}
