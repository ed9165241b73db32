//! The join of a kept plan. Its outer side runs first, and gives its keys to the scan of the inner.

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, UInt32Array};
use datafusion::arrow::compute::{take, take_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::JoinType;

use alluvium_rows::slice_bytes;
use alluvium_scan::key_lookup::{Miss, ROWS_MAX};

use super::plan::{Pipeline, Run, batch, check_bytes};
use super::value::Value;

/// The most pairs of rows with equal keys.
const PAIRS_MAX: usize = 4 * ROWS_MAX;

#[derive(Debug)]
pub(super) struct Join {
    pub(super) number: usize,
    /// `Inner`, `Left`, `LeftSemi` or `LeftAnti`.
    pub(super) kind: JoinType,
    /// The left side and the right side, each with its keys.
    pub(super) sides: [(Pipeline, Vec<Value>); 2],
    /// The position of the outer side.
    pub(super) outer: usize,
    pub(super) matches_nulls: bool,
    pub(super) filter: Option<Value>,
    /// The columns of both sides, all of them nullable.
    pub(super) paired: SchemaRef,
}

/// A row of the left side, and one of the right side unless none matches.
type Pair = (u32, Option<u32>);

/// Encodes the keys of one side, so that equal ones have the same bytes.
pub(super) fn encoded<const N: usize>(sides: [&[ArrayRef]; N]) -> Result<Vec<Rows>, Miss> {
    let fields = sides[0].iter().map(|it| SortField::new(it.data_type().clone()));
    let converter = RowConverter::new(fields.collect())?;
    sides.into_iter().map(|it| Ok(converter.convert_columns(it)?)).collect()
}

impl Join {
    pub(super) async fn run<'a>(&'a self, run: &mut Run<'a>) -> Result<RecordBatch, Miss> {
        let mut sides = Vec::with_capacity(2);
        for (pipeline, keys) in [&self.sides[self.outer], &self.sides[1 - self.outer]] {
            let rows = run.rows(pipeline).await?;
            let keys = run.arrays(keys, &rows)?;
            run.outer[self.number].clone_from(&keys);
            sides.push((rows, keys));
        }
        sides.swap(0, self.outer);
        let [(left, left_keys), (right, right_keys)] = &sides[..] else { unreachable!("both ran") };
        let rows = [left, right];
        let mut pairs = self.pairs(rows.map(RecordBatch::num_rows), [left_keys, right_keys])?;
        if let Some(filter) = self.filter.as_ref().filter(|_| !pairs.is_empty()) {
            let passes = filter.array(&self.paired(rows, &pairs)?, &run.values)?;
            let mut passes = passes.as_boolean_opt().ok_or(Miss::NeedsScan)?.iter();
            pairs.retain(|_| passes.next() == Some(Some(true)));
        }
        let matches = |row: &u32| pairs.binary_search_by_key(row, |it| it.0).is_ok();
        let all = 0..u32::try_from(left.num_rows())?;
        if let JoinType::LeftSemi | JoinType::LeftAnti = self.kind {
            let kept = all.filter(|row| matches(row) == (self.kind == JoinType::LeftSemi));
            return Ok(take_record_batch(left, &UInt32Array::from_iter_values(kept))?);
        }
        if self.kind == JoinType::Left {
            let unmatched = Vec::from_iter(all.filter(|row| !matches(row)));
            pairs.extend(unmatched.into_iter().map(|row| (row, None)));
        }
        self.paired(rows, &pairs)
    }

    /// Returns the rows with equal keys, by ascending left row.
    fn pairs(&self, counts: [usize; 2], keys: [&[ArrayRef]; 2]) -> Result<Vec<Pair>, Miss> {
        let encoded = if keys[0].is_empty() { Vec::new() } else { encoded(keys)? };
        let key = |side: usize, row: u32| encoded.get(side).map(|it| it.row(row as usize));
        let nulls = Vec::from_iter(keys[0].iter().filter_map(|it| it.logical_nulls()));
        let (mut right, mut pairs) = (Vec::from_iter(0..u32::try_from(counts[1])?), Vec::new());
        right.sort_by_key(|row| key(1, *row));
        for left in 0..u32::try_from(counts[0])? {
            if !self.matches_nulls && nulls.iter().any(|it| it.is_null(left as usize)) {
                continue;
            }
            let own = key(0, left);
            let from = &right[right.partition_point(|row| key(1, *row) < own)..];
            let equal = from.iter().take_while(|row| key(1, **row) == own);
            pairs.extend(equal.map(|row| (left, Some(*row))));
            if PAIRS_MAX < pairs.len() {
                return Err(Miss::NeedsScan);
            }
        }
        Ok(pairs)
    }

    fn paired(&self, sides: [&RecordBatch; 2], pairs: &[Pair]) -> Result<RecordBatch, Miss> {
        let left = UInt32Array::from_iter_values(pairs.iter().map(|it| it.0));
        let right = UInt32Array::from_iter(pairs.iter().map(|it| it.1));
        let mut columns = Vec::with_capacity(self.paired.fields().len());
        for (rows, taken) in sides.into_iter().zip([left, right]) {
            let mut copies = vec![0_usize; rows.num_rows()];
            taken.iter().flatten().for_each(|row| copies[row as usize] += 1);
            let copies = copies.into_iter().max().unwrap_or(0);
            if 1 < copies {
                check_bytes(copies.saturating_mul(usize::try_from(slice_bytes(rows))?))?;
            }
            for column in rows.columns() {
                columns.push(take(column, &taken, None)?);
            }
        }
        batch(&self.paired, columns, pairs.len())
    }
}
