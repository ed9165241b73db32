//! `unnest` in a kept plan: a row for each element of the longest of some lists.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, AsArray as _, ListArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::logical_expr as logical;

use alluvium_rows::slice_bytes;
use alluvium_scan::key_lookup::{Miss, ROWS_MAX};

use super::plan::{batch, check_bytes};

#[derive(Debug)]
pub(super) struct Unnest {
    /// For each column, whether its elements take its place.
    is_unnested: Vec<bool>,
    schema: SchemaRef,
}

impl Unnest {
    /// Returns `None` unless it unnests plain lists, each of them once and by one level.
    pub(super) fn of(node: &logical::Unnest) -> Option<Self> {
        let (fields, lists) = (node.input.schema().fields(), &node.list_type_columns);
        let is_list = |at: usize| matches!(fields[at].data_type(), DataType::List(_));
        let is_plain = node.dependency_indices.iter().copied().eq(0..fields.len())
            && node.struct_type_columns.is_empty()
            && !node.options.preserve_nulls
            && lists.iter().all(|(at, list)| list.depth == 1 && is_list(*at));
        let is_unnested = (0..fields.len()).map(|at| lists.iter().any(|it| it.0 == at)).collect();
        is_plain.then(|| Self { is_unnested, schema: Arc::clone(node.schema.inner()) })
    }

    pub(super) fn run(&self, rows: &RecordBatch) -> Result<RecordBatch, Miss> {
        let columns = rows.columns().iter().zip(&self.is_unnested);
        let lists = Vec::from_iter(columns.map(|(it, is)| it.as_list_opt::<i32>().filter(|_| *is)));
        let length =
            |list: &ListArray, row| if list.is_valid(row) { list.value_length(row) } else { 0 };
        // Each is a row of the input, and a position in its lists.
        let mut places = Vec::new();
        for row in 0..rows.num_rows() {
            let longest = lists.iter().flatten().map(|it| length(it, row)).max().unwrap_or(0);
            if ROWS_MAX < places.len() + usize::try_from(longest)? {
                return Err(Miss::NeedsScan);
            }
            places.extend((0..longest).map(|nth| (row, nth)));
        }
        let mut columns = Vec::with_capacity(lists.len());
        for (at, list) in lists.into_iter().enumerate() {
            let (values, taken): (_, UInt32Array) = match list {
                Some(list) => {
                    let element = |&(row, nth): &(usize, i32)| {
                        (nth < length(list, row))
                            .then(|| (list.offsets()[row] + nth).cast_unsigned())
                    };
                    (list.values(), places.iter().map(element).collect())
                }
                None => {
                    let bytes = usize::try_from(slice_bytes(&rows.project(&[at])?))?;
                    check_bytes(bytes.saturating_mul(places.len()))?;
                    (rows.column(at), places.iter().map(|it| u32::try_from(it.0).ok()).collect())
                }
            };
            columns.push(take(values, &taken, None)?);
        }
        batch(&self.schema, columns, places.len())
    }
}
