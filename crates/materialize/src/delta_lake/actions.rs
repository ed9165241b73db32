//! The actions that describe a table, and their schema in a checkpoint.
//!
//! Source: "Actions", "Table Features" and "Checkpoints" of the Delta protocol. Invariant: a table
//! requires no reader feature that it has never used, and a writer feature that no other program has.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Fields, Schema as ArrowSchema};
use serde_json::{Value, json};

use super::attested;
use super::columns::Columns;
use crate::Error;

const VECTORS: &str = "deletionVectors";
const LOCAL_TIME: &str = "timestampNtz";
/// A writer feature that no other program knows, so that each refuses to change the table. The
/// listed files are the only copy of the rows, and `VACUUM` would delete them.
const READ_ONLY: &str = "alluviumReadOnly";

/// The table features that readers and writers must support.
#[derive(Debug, Clone, Copy)]
pub(super) struct Features {
    pub(super) has_vectors: bool,
    has_local_time: bool,
    /// False in the versions that releases up to 9db9ac46 wrote.
    pub(super) is_read_only: bool,
}

impl Features {
    /// Returns the features that these columns and `add` actions use.
    pub(super) fn needed(columns: &Columns, files: &BTreeMap<String, Value>) -> Self {
        let has_vectors = files.values().any(|add| add.get("deletionVector").is_some());
        Self { has_vectors, has_local_time: columns.has_local_time, is_read_only: false }
    }

    /// Returns the features that a `protocol` action lists.
    pub(super) fn of(protocol: &Value) -> Self {
        let listed = protocol["writerFeatures"].as_array();
        let has = |feature: &str| listed.is_some_and(|all| all.iter().any(|one| one == feature));
        Self {
            has_vectors: has(VECTORS),
            has_local_time: has(LOCAL_TIME),
            is_read_only: has(READ_ONLY),
        }
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self {
            has_vectors: self.has_vectors || other.has_vectors,
            has_local_time: self.has_local_time || other.has_local_time,
            is_read_only: self.is_read_only || other.is_read_only,
        }
    }

    /// Returns the fields of the `protocol` action.
    pub(super) fn protocol(self) -> Value {
        let features =
            [self.has_vectors.then_some(VECTORS), self.has_local_time.then_some(LOCAL_TIME)];
        let reader: Vec<&str> = features.into_iter().flatten().collect();
        let mut writer = reader.clone();
        writer.extend(self.is_read_only.then_some(READ_ONLY));
        match (reader.is_empty(), writer.is_empty()) {
            (true, true) => json!({ "minReaderVersion": 1, "minWriterVersion": 2 }),
            (true, false) => {
                json!({ "minReaderVersion": 1, "minWriterVersion": 7, "writerFeatures": writer })
            }
            (false, _) => json!({
                "minReaderVersion": 3, "minWriterVersion": 7,
                "readerFeatures": reader, "writerFeatures": writer,
            }),
        }
    }
}

/// Returns the fields of the `metaData` action.
pub(super) fn metadata(dataset: &DatasetRecord, columns: &Columns) -> Value {
    let left_out = columns.left_out.join(", ");
    let description = match columns.left_out.is_empty() {
        true => "written by Alluvium: read it only".to_owned(),
        false => format!(
            "written by Alluvium: read it only. Delta Lake has no type for these columns: {left_out}"
        ),
    };
    json!({
        "id": dataset.dataset.id.to_string(),
        "name": dataset.name.as_str(),
        "description": description,
        "format": { "provider": "parquet", "options": {} },
        "schemaString": columns.schema,
        "partitionColumns": [],
        "configuration": {},
        "createdTime": dataset.registered_at_ms,
    })
}

/// Returns the fields of a file's `add` action, without a deletion vector.
pub(super) fn add(path: &str, record: &FileRecord) -> Value {
    let attested = attested(record);
    json!({
        "path": path,
        "partitionValues": {},
        "size": attested.digest.len_bytes,
        // The state records no time for a file, which never changes.
        "modificationTime": 0,
        "dataChange": true,
        "stats": json!({ "numRecords": attested.rows }).to_string(),
    })
}

/// Returns the actions as a checkpoint has them.
pub(super) fn checkpoint(actions: &[Value]) -> Result<RecordBatch, Error> {
    let schema = Arc::new(checkpoint_schema());
    let decoded = || {
        let mut decoder = arrow::json::ReaderBuilder::new(schema)
            .with_batch_size(actions.len())
            .build_decoder()?;
        decoder.serialize(actions)?;
        decoder.flush()
    };
    let rows = decoded().map_err(|source| Error::DeltaLake { source: Box::new(source) })?;
    Ok(rows.expect("a table has actions"))
}

fn checkpoint_schema() -> ArrowSchema {
    let (text, long, int, flag) =
        (DataType::Utf8, DataType::Int64, DataType::Int32, DataType::Boolean);
    let texts = || DataType::new_list(DataType::Utf8, true);
    let protocol = members([
        ("minReaderVersion", int.clone()),
        ("minWriterVersion", int.clone()),
        ("readerFeatures", texts()),
        ("writerFeatures", texts()),
    ]);
    let format = members([("provider", text.clone()), ("options", map())]);
    let metadata = members([
        ("id", text.clone()),
        ("name", text.clone()),
        ("description", text.clone()),
        ("format", format),
        ("schemaString", text.clone()),
        ("partitionColumns", texts()),
        ("configuration", map()),
        ("createdTime", long.clone()),
    ]);
    let vector = members([
        ("storageType", text.clone()),
        ("pathOrInlineDv", text.clone()),
        ("offset", int.clone()),
        ("sizeInBytes", int),
        ("cardinality", long.clone()),
    ]);
    let add = members([
        ("path", text.clone()),
        ("partitionValues", map()),
        ("size", long.clone()),
        ("modificationTime", long.clone()),
        ("dataChange", flag.clone()),
        ("stats", text.clone()),
        ("deletionVector", vector),
    ]);
    let remove = members([
        ("path", text.clone()),
        ("deletionTimestamp", long.clone()),
        ("dataChange", flag),
    ]);
    let transaction = members([("appId", text), ("version", long.clone()), ("lastUpdated", long)]);
    let columns = [
        ("txn", transaction),
        ("add", add),
        ("remove", remove),
        ("metaData", metadata),
        ("protocol", protocol),
    ];
    ArrowSchema::new(columns.map(|(name, kind)| Field::new(name, kind, true)).to_vec())
}

fn members<const N: usize>(members: [(&str, DataType); N]) -> DataType {
    DataType::Struct(members.map(|(name, kind)| Field::new(name, kind, true)).into_iter().collect())
}

fn map() -> DataType {
    let key = Field::new("key", DataType::Utf8, false);
    let value = Field::new("value", DataType::Utf8, true);
    let entry = DataType::Struct(Fields::from(vec![key, value]));
    DataType::Map(Arc::new(Field::new("key_value", entry, false)), false)
}
