//! Declared types: the lengths of `varchar(n)` and `char(n)`, the precision of `time(p)`, and the
//! syntax of `tsvector`, `tsquery` and the elements of `uuid[]` and of JSON arrays. Only a rewrite
//! narrows one, so the proposer's check needs no condition in the log.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use alluvium_query::BoundColumns;
use alluvium_query::Error as QueryError;
use alluvium_rows::formatted;
use alluvium_state_machine::{View, catalog};
use alluvium_text_search::{Query, TSQUERY, TSVECTOR, Vector};
use alluvium_types::{Object, TextFormat, declared_length, element_format, time_precision};
use arrow::array::{
    ArrayRef, AsArray as _, ListArray, RecordBatch, StringArray, Time64MicrosecondArray,
};
use arrow::buffer::OffsetBuffer;

use crate::error::Error;
use crate::log::targets::Target;

impl Target {
    /// Returns its columns, for rows that a query reads before they are written.
    pub(crate) fn bound_columns(&self, view: &dyn View) -> Result<BoundColumns, Error> {
        let declared_types = catalog::declared_types(view, &Object::Dataset(self.record.dataset))?;
        Ok(BoundColumns { schema: self.schema.clone(), declared_types })
    }

    /// Fits rows with the table's schema to its declared types, for a comparison. A write does this
    /// in its row check.
    pub(crate) fn fit(&self, view: &dyn View, rows: RecordBatch) -> Result<RecordBatch, Error> {
        fit(&catalog::declared_types(view, &Object::Dataset(self.record.dataset))?, rows)
    }
}

/// Refuses a value that is invalid, or too long unless only spaces must be cut off.
pub(super) fn fit(
    types: &BTreeMap<String, String>,
    mut rows: RecordBatch,
) -> Result<RecordBatch, Error> {
    for (column, declared) in types {
        let Some((nth, _)) = rows.schema_ref().column_with_name(column) else { continue };
        if let Some(format) = element_format(declared)
            && let Some(lists) = rows.column(nth).as_list_opt::<i32>()
        {
            let fitted = canonical_elements(column, lists, format)?;
            rows = with_column(&rows, nth, fitted)?;
            continue;
        }
        if let Some(digits) = time_precision(declared)
            && let Some(times) = rows.column(nth).as_primitive_opt()
        {
            let rounded = rounded_times(column, times, digits)?;
            rows = with_column(&rows, nth, rounded)?;
            continue;
        }
        let Some(texts) = rows.column(nth).as_string_opt::<i32>() else { continue };
        let fitted = match (declared.as_str(), declared_length(declared)) {
            (TSVECTOR, _) => canonical::<Vector>(column, texts)?,
            (TSQUERY, _) => canonical::<Query>(column, texts)?,
            (_, Some(length)) if texts.offsets().lengths().any(|bytes| length < bytes) => {
                let fitted = texts
                    .iter()
                    .map(|text| text.map_or(Some(None), |it| cut(it, length).map(Some)));
                let (column, declared) = (column.clone(), declared.clone());
                fitted.collect::<Option<_>>().ok_or(QueryError::TooLong { column, declared })?
            }
            _ => continue,
        };
        rows = with_column(&rows, nth, Arc::new(fitted))?;
    }
    Ok(rows)
}

fn with_column(rows: &RecordBatch, nth: usize, values: ArrayRef) -> Result<RecordBatch, Error> {
    let mut columns = rows.columns().to_vec();
    columns[nth] = values;
    Ok(RecordBatch::try_new(rows.schema(), columns).map_err(alluvium_rows::Error::from)?)
}

fn rounded_times(
    column: &str,
    times: &Time64MicrosecondArray,
    digits: u32,
) -> Result<ArrayRef, QueryError> {
    const DAY: i64 = 86_400_000_000;
    let step = 10_i64.pow(6_u32.saturating_sub(digits));
    let rounded: Time64MicrosecondArray =
        times.try_unary(|micros| match (micros + step / 2) / step * step {
            DAY.. => Err(QueryError::refused(
                "22008",
                format!("column {column:?}: a time rounds to 24:00:00"),
            )),
            rounded => Ok(rounded),
        })?;
    Ok(Arc::new(rounded))
}

fn canonical_elements(
    column: &str,
    lists: &ListArray,
    format: TextFormat,
) -> Result<ArrayRef, QueryError> {
    let (field, offsets, elements, nulls) = lists.clone().into_parts();
    // A slice shares the elements of the other rows.
    let [first, end] =
        [offsets.first(), offsets.last()].map(|it| it.map_or(0, |it| it.unsigned_abs() as usize));
    let elements = elements.slice(first, end - first);
    let Some(texts) = elements.as_string_opt::<i32>() else { return Ok(Arc::new(lists.clone())) };
    let texts = formatted::canonical(texts, format)
        .map_err(|(_, why)| QueryError::refused("22P02", format!("column {column:?}: {why}")))?;
    let offsets = OffsetBuffer::from_lengths(offsets.lengths());
    Ok(Arc::new(ListArray::new(field, offsets, Arc::new(texts), nulls)))
}

fn canonical<T>(column: &str, texts: &StringArray) -> Result<StringArray, QueryError>
where
    T: Display + FromStr<Err = alluvium_text_search::Error>,
{
    let one = |text: &str| match text.parse::<T>() {
        Ok(value) => Ok(value.to_string()),
        Err(error) => {
            Err(QueryError::refused(error.sqlstate(), format!("column {column:?}: {error}")))
        }
    };
    texts.iter().map(|text| text.map(one).transpose()).collect()
}

fn cut(text: &str, length: usize) -> Option<&str> {
    let (kept, rest) = text.split_at(text.char_indices().nth(length).map_or(text.len(), |it| it.0));
    rest.bytes().all(|it| it == b' ').then_some(kept)
}
