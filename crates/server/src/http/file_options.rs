//! The query parameters that say how to read an uploaded text file or workbook.

use std::str::FromStr;

use alluvium_ingest::{InvalidOption, Options};
use serde::de::DeserializeOwned;
use tonic::Status;

use super::call::Call;
use crate::calls::invalid;

const NAMES: [&str; 10] = [
    "separator",
    "encoding",
    "skip_rows",
    "keep_empty_rows",
    "null",
    "decimal",
    "date_order",
    "header_rows",
    "skip_footer",
    "sheet",
];

/// Returns the reading options of a call, and its other parameters.
pub(super) fn split<T: DeserializeOwned>(call: &Call) -> Result<(Options, T), Status> {
    let mut options = Options::default();
    for (name, value) in call.parameters::<Vec<(String, String)>>()? {
        let bad = |expected: &str| invalid(&format!("invalid query parameter {name}: {expected}"));
        let no_number = |_invalid| bad("expected a number");
        match name.as_str() {
            "separator" => options.separator = parsed(&value, bad)?,
            "encoding" => options.encoding = parsed(&value, bad)?,
            "decimal" => options.decimal = parsed(&value, bad)?,
            "date_order" => options.date_order = parsed(&value, bad)?,
            "skip_rows" => options.skip_rows = Some(value.parse().map_err(no_number)?),
            "header_rows" => options.header_rows = Some(value.parse().map_err(no_number)?),
            "skip_footer" => options.skip_footer = Some(value.parse().map_err(no_number)?),
            "sheet" => options.sheet = Some(value),
            "keep_empty_rows" => {
                options.keep_empty_rows =
                    value.parse().map_err(|_invalid| bad("expected true or false"))?;
            }
            "null" => options.nulls.get_or_insert_default().push(value),
            _ => {}
        }
    }
    Ok((options, call.parameters_without(&NAMES)?))
}

fn parsed<T: FromStr<Err = InvalidOption>>(
    value: &str,
    bad: impl Fn(&str) -> Status,
) -> Result<Option<T>, Status> {
    value.parse().map(Some).map_err(|error: InvalidOption| bad(&error.to_string()))
}
