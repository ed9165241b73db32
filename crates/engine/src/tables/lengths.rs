//! The lengths of `varchar(n)` and `char(n)` columns. A length never decreases, so the proposer's
//! check needs no condition in the log.

use std::sync::Arc;

use alluvium_state_machine::{View, catalog};
use alluvium_types::{Object, declared_length};
use arrow::array::{AsArray as _, RecordBatch, StringArray};

use crate::error::Error;
use crate::log::targets::Target;

impl Target {
    /// Refuses a value that is too long for its column, unless only spaces must be cut off. The rows
    /// must have the table's schema.
    pub(crate) fn fit(&self, view: &dyn View, mut rows: RecordBatch) -> Result<RecordBatch, Error> {
        for (column, declared) in
            catalog::declared_types(view, &Object::Dataset(self.record.dataset))?
        {
            let (Some(length), Ok(nth)) =
                (declared_length(&declared), rows.schema_ref().index_of(&column))
            else {
                continue;
            };
            let texts = rows.column(nth).as_string_opt::<i32>();
            let Some(texts) = texts.filter(|it| it.offsets().lengths().any(|bytes| length < bytes))
            else {
                continue;
            };
            let fitted =
                texts.iter().map(|text| text.map_or(Some(None), |it| cut(it, length).map(Some)));
            let fitted: Option<StringArray> = fitted.collect();
            let mut columns = rows.columns().to_vec();
            columns[nth] =
                Arc::new(fitted.ok_or(alluvium_query::Error::TooLong { column, declared })?);
            rows =
                RecordBatch::try_new(rows.schema(), columns).map_err(alluvium_rows::Error::from)?;
        }
        Ok(rows)
    }
}

fn cut(text: &str, length: usize) -> Option<&str> {
    let (kept, rest) = text.split_at(text.char_indices().nth(length).map_or(text.len(), |it| it.0));
    rest.bytes().all(|it| it == b' ').then_some(kept)
}
