//! The rejected rows of a load, which wait in a temporary file until its other rows are sent.

use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use alluvium_ingest::{Format, Rejected, RowOrigin, Source};
use alluvium_server::ORIGIN_COLUMNS;
use alluvium_types::{DataType, Field, FieldId, Schema};
use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;

use crate::failure::Failure;
use crate::scratch::Scratch;

/// The most bytes of a rejected row that are recorded.
const RECORD_BYTES_MAX: usize = 64 * 1024;
const FILE_NAME: &str = "rejects.jsonl";

/// Rejected rows as JSON Lines.
#[derive(Debug, Default)]
pub(crate) struct Rejects {
    scratch: Option<Scratch>,
    pub(crate) count: u64,
}

/// Returns the columns of a table of rejected rows.
pub(super) fn schema() -> Schema {
    let field = |name: &str| Field {
        id: FieldId(0),
        name: name.to_owned(),
        data_type: if name == "line" { DataType::Int64 } else { DataType::Utf8 },
        nullable: true,
    };
    let fields = ["file", "line", "column_name", "reason", "record"].map(field).to_vec();
    Schema { fields, key_columns: Vec::new() }
}

/// Returns rows with their origins, which the server records for those that it sets aside.
pub(super) fn with_origins(rows: &RecordBatch, file: &str, origins: &[RowOrigin]) -> RecordBatch {
    let lines = origins.iter().map(|it| i64::try_from(it.0.number()).ok());
    let own: [ArrayRef; 3] = [
        Arc::new(StringArray::from(vec![file; origins.len()])),
        Arc::new(lines.collect::<Int64Array>()),
        Arc::new(origins.iter().map(|it| it.1.as_deref().map(shortened)).collect::<StringArray>()),
    ];
    let (mut fields, mut columns) = (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
    for (name, values) in ORIGIN_COLUMNS.into_iter().zip(own) {
        fields.push(arrow::datatypes::Field::new(name, values.data_type().clone(), true).into());
        columns.push(values);
    }
    RecordBatch::try_new(Arc::new(arrow::datatypes::Schema::new(fields)), columns)
        .expect("each row has its origin")
}

fn shortened(record: &str) -> &str {
    &record[..record.floor_char_boundary(RECORD_BYTES_MAX)]
}

impl Rejects {
    pub(super) fn add(&mut self, name: &str, rows: Vec<Rejected>) -> Result<(), Failure> {
        if rows.is_empty() {
            return Ok(());
        }
        let failed = |error| Failure::io("write rejected rows to a temporary file", &error);
        let line = |Rejected { at, reason, text, .. }: &Rejected| {
            let record = text.as_deref().map(shortened);
            let row = json!({
                "file": name,
                "line": at.number(),
                "column_name": reason.place().1,
                "reason": reason.to_string(),
                "record": record,
            });
            row.to_string() + "\n"
        };
        let scratch = self.scratch.take().map_or_else(Scratch::new, Ok)?;
        let path = self.scratch.insert(scratch).join(FILE_NAME);
        let mut file = File::options().create(true).append(true).open(path).map_err(failed)?;
        let lines: String = rows.iter().map(line).collect();
        self.count += rows.len() as u64;
        file.write_all(lines.as_bytes()).map_err(failed)
    }

    pub(super) fn source(&self) -> Option<Source> {
        let path = self.scratch.as_ref()?.join(FILE_NAME);
        Some(Source { format: Some(Format::Ndjson), ..Source::at(path) })
    }

    /// Returns a file of them that outlives the command, if one can be made.
    pub(super) fn keep(&self) -> Option<PathBuf> {
        self.scratch.as_ref()?.keep(FILE_NAME).ok()
    }

    /// Reads them as rows of their table.
    pub(crate) fn read(&self, table: &Schema) -> BoxStream<'static, Result<RecordBatch, Failure>> {
        let Some(source) = self.source() else { return stream::empty().boxed() };
        stream::iter([alluvium_ingest::open(&source, Some(table)).map(stream::iter)])
            .try_flatten()
            .err_into()
            .boxed()
    }
}
