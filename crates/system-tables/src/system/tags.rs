//! `system.tags`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, RecordBatch, StringArray, TimestampMillisecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("name", DataType::Utf8, false),
        ("index", DataType::UInt64, false),
        ("created_at", DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())), true),
        ("actor", DataType::Utf8, false),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let tags = catalog::tags(scope.sources.view.as_ref())?;
    let times = tags.iter().map(|(_, tag)| i64::try_from(tag.created_at_ms).ok());
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(tags.iter().map(|(name, _)| name))),
        Arc::new(UInt64Array::from_iter_values(tags.iter().map(|(_, tag)| tag.index.0))),
        Arc::new(times.collect::<TimestampMillisecondArray>().with_timezone("UTC")),
        Arc::new(StringArray::from_iter_values(tags.iter().map(|(_, tag)| &tag.actor))),
    ];
    batch(schema(), columns)
}
