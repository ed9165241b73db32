//! The casts to `uuid`, `json` and `jsonb`. All their values are text.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, ListArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;

use alluvium_rows::formatted::{canonical, canonical_text};
use alluvium_types::TextFormat;

use super::Plain;

const FORMATS: [TextFormat; 3] = [TextFormat::Uuid, TextFormat::Json, TextFormat::Jsonb];

/// Returns the name of the function that casts to a format.
pub fn cast_name(format: TextFormat) -> &'static str {
    match format {
        TextFormat::Uuid => "as_uuid",
        TextFormat::Json => "as_json",
        TextFormat::Jsonb => "as_jsonb",
    }
}

/// Returns the function that a cast to an array of a format is planned as.
fn array_cast_name(format: TextFormat) -> &'static str {
    match format {
        TextFormat::Uuid => "as_uuid_array",
        TextFormat::Json => "as_json_array",
        TextFormat::Jsonb => "as_jsonb_array",
    }
}

pub fn cast(format: TextFormat) -> Plain {
    Plain::of_texts((cast_name(format), 1..=1), move |row| {
        row[0].map(|text| canonical_text(text, format).map_err(bad_value)).transpose()
    })
}

/// The result is an array of text, each element in its canonical form.
pub fn array_cast(format: TextFormat) -> Plain {
    let to = DataType::new_list(DataType::Utf8, true);
    Plain::new((array_cast_name(format), 1..=1), to.clone(), move |arguments, _| {
        let lists = alluvium_rows::cast::cast(&arguments[0], &to)?;
        let (field, offsets, texts, nulls) = lists.as_list::<i32>().clone().into_parts();
        let texts = canonical(texts.as_string(), format).map_err(|(_, why)| bad_value(why))?;
        Ok(Arc::new(ListArray::try_new(field, offsets, Arc::new(texts), nulls)?))
    })
}

pub(super) fn casts() -> impl Iterator<Item = Plain> {
    FORMATS.map(cast).into_iter().chain(FORMATS.map(array_cast))
}

fn bad_value(message: String) -> DataFusionError {
    ArrowError::ParseError(message).into()
}
