//! The Arrow schema in the footer of a file with vectors.
//!
//! Delta has no fixed-size list, and polars refuses a file whose Arrow schema differs from its
//! table's. So from writer version 5 on, `ARROW:schema` has plain lists, and another key has the
//! schema that our readers use.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use bytes::Bytes;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema};
use parquet::errors::Result;
use parquet::file::metadata::{FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataBuilder};

use crate::recipe::Recipe;

const OWN_KEY: &str = "alluvium.arrow_schema";

/// Returns the entries of the footer that replace the library's, if any do.
pub(crate) fn entries(schema: &Schema, recipe: &Recipe) -> Option<[KeyValue; 2]> {
    let mut fields = schema.fields().to_vec();
    for field in fields.iter_mut().filter(|_| 5 <= recipe.writer_version) {
        if let DataType::FixedSizeList(element, _) = field.data_type().clone() {
            Arc::make_mut(field).set_data_type(DataType::List(element));
        }
    }
    let plain = Schema::new_with_metadata(fields, schema.metadata().clone());
    let entry =
        |(key, schema): (&str, &Schema)| KeyValue::new(key.to_owned(), encode_arrow_schema(schema));
    (plain != *schema).then(|| [(ARROW_SCHEMA_META_KEY, &plain), (OWN_KEY, schema)].map(entry))
}

/// Returns a footer with which vectors are read as fixed-size lists.
#[must_use]
pub fn with_vector_types(footer: Arc<ParquetMetaData>) -> Arc<ParquetMetaData> {
    let file = footer.file_metadata();
    let Some(own) = file.key_value_metadata().into_iter().flatten().find(|it| it.key == OWN_KEY)
    else {
        return footer;
    };
    let file = FileMetaData::new(
        file.version(),
        file.num_rows(),
        file.created_by().map(str::to_owned),
        Some(vec![KeyValue::new(ARROW_SCHEMA_META_KEY.to_owned(), own.value.clone())]),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    let mut old = Arc::unwrap_or_clone(footer).into_builder();
    let new = ParquetMetaDataBuilder::new(file)
        .set_row_groups(old.take_row_groups())
        .set_column_index(old.take_column_index())
        .set_offset_index(old.take_offset_index());
    Arc::new(new.build())
}

/// Reads the footer of a file.
pub(crate) fn load(file: &Bytes, options: ArrowReaderOptions) -> Result<ArrowReaderMetadata> {
    let stored = ArrowReaderMetadata::load(file, options.clone())?;
    match with_vector_types(Arc::clone(stored.metadata())) {
        same if Arc::ptr_eq(&same, stored.metadata()) => Ok(stored),
        typed => ArrowReaderMetadata::try_new(typed, options),
    }
}
