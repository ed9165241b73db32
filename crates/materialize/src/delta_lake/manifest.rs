//! The manifest of a dataset: one row for each file, for programs that look for data and not for a table format.
//!
//! No query reads it. Invariant: it names the same files and index as the table of Delta Lake beside it.

use std::fmt::Write as _;
use std::sync::Arc;

use alluvium_parquet::{Projection, read_file};
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_storage::layout::key_in_bucket;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_types::LogIndex;
use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray, UInt64Array};
use bytes::Bytes;

use super::{attested, file_name, name_of};
use crate::Error;
use crate::projection::HiddenRows;

/// Returns the rows of a manifest.
pub(super) fn rows(
    dataset: &DatasetRecord,
    name: &DeltaLakeName,
    files: &[FileRecord],
    at: LogIndex,
    hidden: &HiddenRows,
) -> Result<RecordBatch, Error> {
    let same = |text: String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(files.iter().map(|_| text.as_str())))
    };
    let texts = |f: &dyn Fn(&FileRecord) -> String| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(files.iter().map(f)))
    };
    let numbers = |f: &dyn Fn(&FileRecord) -> u64| -> ArrayRef {
        Arc::new(UInt64Array::from_iter_values(files.iter().map(f)))
    };
    let directory = key_in_bucket(&dataset.bucket, &name.directory()).to_string();
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("dataset", same(dataset.name.to_string())),
        ("dataset_id", same(dataset.dataset.id.to_string())),
        ("log_index", numbers(&|_| at.0)),
        ("delta_lake", same(directory.clone())),
        ("file", texts(&|record| format!("{directory}/{}", file_name(dataset.dataset, record)))),
        ("rows", numbers(&|record| attested(record).rows)),
        ("rows_hidden", numbers(&|record| hidden.of(record.file).map_or(0, |rows| rows.len()))),
        ("bytes", numbers(&|record| attested(record).digest.len_bytes)),
        ("blake3", texts(&|record| hex(&attested(record).digest.blake3))),
    ];
    Ok(RecordBatch::try_from_iter(columns).map_err(alluvium_rows::Error::from)?)
}

/// Returns whether a manifest can be read, and lists no file of another table.
#[must_use]
pub fn is_manifest_of(manifest: Bytes, dataset: &DatasetRecord) -> bool {
    let directory = key_in_bucket(&dataset.bucket, &name_of(dataset.dataset).directory());
    let is_own = |rows: &RecordBatch| {
        let listed = rows.column_by_name("delta_lake").and_then(|it| it.as_string_opt::<i32>());
        listed.is_some_and(|listed| listed.iter().all(|it| it == Some(directory.as_ref())))
    };
    read_file(manifest, &Projection::All).is_ok_and(|batches| batches.iter().all(is_own))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("text takes all characters");
        text
    })
}
