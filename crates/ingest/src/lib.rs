//! Readers that turn Parquet, CSV, JSON, Arrow IPC and Excel files into Arrow batches.
//!
//! Every batch from a [`Reader`] has exactly the columns of its schema, apart from
//! [`Options::defaulted`]. No value is truncated, and
//! only float and vector columns round. A bad row is an error that names its line (or row) and
//! column, unless the caller collects such rows. No input makes a reader panic or hold more than a
//! sample and a few batches per thread, except that a workbook is read into memory.
//!
//! Start with `source` (the input) and `reader` (batches). `encoding`, `dialect` and `spelling`
//! detect how a text is written (ADR 0054); `align` matches columns by name; `csv_batches`, `ndjson`
//! and `columnar` read the formats; `builder` parses values from text; `infer` infers types.

#![deny(missing_docs)]

mod align;
mod builder;
mod columnar;
mod convert;
mod csv_batches;
mod csv_records;
mod csv_values;
mod dialect;
mod durations;
mod encoding;
mod error;
mod file_kind;
mod files;
mod frame;
mod infer;
mod int96;
mod iso_time;
mod json;
mod limits;
mod names;
mod ndjson;
mod numbers;
mod objects;
mod options;
mod reader;
mod rejected;
mod source;
mod spelling;
mod storable;
mod stream;
mod table_formats;
mod text;
mod text_column;
mod times;
mod vectors;
mod workbook;

pub use alluvium_rows::text::{JSON_INTEGER_MAX, JSON_NOT_FINITE};
pub use error::{Error, Location};
pub use file_kind::FileKind;
pub use files::{
    DataFile, ListedObject, Selection, find_files, find_objects, list_objects, select_files,
};
pub use frame::{FrameConverter, added_columns, infer_frame, replaced_columns, widened_columns};
pub use infer::{Inferred, infer_schema, infer_schema_with, infer_table};
pub use limits::{BATCH_BYTES, BATCH_ROWS, RECORD_BYTES_MAX, SAMPLE_BYTES};
pub use options::{DateOrder, DecimalMark, Encoding, InvalidOption, Options, Separator};
pub use reader::{Progress, Reader, open, open_with};
pub use rejected::{Rejected, RowOrigin};
pub use source::{Format, Input, Source};
pub use table_formats::metadata_folders_above;
pub use text_column::TextColumn;
