//! `system.erasures`.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::LogIndex;

use super::clones::{numbers, texts, times, timestamp};
use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("id", DataType::UInt64, false),
        ("dataset", DataType::Utf8, false),
        ("keys", DataType::UInt64, false),
        ("state", DataType::Utf8, false),
        ("actor", DataType::Utf8, false),
        ("requested_at", timestamp(), true),
        ("completed_at", timestamp(), true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let all = catalog::erasures(scope.sources.view.as_ref(), LogIndex(0))?;
    let records = || all.iter().map(|(_, record)| record);
    let columns = vec![
        numbers(all.iter().map(|(id, _)| id.0)),
        texts(records().map(|it| it.table.as_str())),
        numbers(records().map(|it| it.keys.into())),
        texts(records().map(|it| it.stage.name())),
        texts(records().map(|it| &it.actor)),
        times(records().map(|it| it.requested_at_ms)),
        times(records().map(|it| it.completion.as_ref().map(|end| end.at_ms))),
    ];
    batch(schema(), columns)
}
