//! Files as batches: Parquet, CSV, JSON and Arrow IPC, in bounded memory.
//!
//! Guarantees: a batch that a [`Reader`] returns has exactly the columns of its schema. No value
//! was truncated or made NULL, and only a float column rounds. An error names its line (or row) and
//! column. No input makes a reader panic or hold more than a batch and a line.
//!
//! Does not: skip a bad row, or know of logs and datasets.
//!
//! Reading order: `source` (what is read), `reader` (batches), `align` (columns by name), the
//! formats (`separated`, `ndjson`, `columnar`), `builder` (values from text), `infer` (types).

#![deny(missing_docs)]

mod align;
mod builder;
mod columnar;
mod csv_records;
mod error;
mod infer;
mod int96;
mod json;
mod limits;
mod ndjson;
mod numbers;
mod objects;
mod reader;
mod separated;
mod source;
mod text;
mod times;

pub use alluvium_rows::text::{JSON_INTEGER_MAX, JSON_NOT_FINITE};
pub use error::{Error, Location};
pub use limits::{BATCH_BYTES, BATCH_ROWS, RECORD_BYTES_MAX, SAMPLE_BYTES};
pub use reader::{Inferred, Progress, Reader, infer_schema, open};
pub use source::{Format, Input, Source};
