//! `system.views`: the definition of each view, and its error if it is broken.
//!
//! The key of a view's hashes is never shown.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_relations::view::{ViewAt, redaction};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ViewRecord;
use alluvium_types::Dialect;
use alluvium_types::{DatasetName, LogIndex, QueryView, ViewColumn};

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("name", DataType::Utf8, false),
        ("base", DataType::Utf8, false),
        ("columns", DataType::Utf8, false),
        ("filter", DataType::Utf8, true),
        ("redactions", DataType::Utf8, false),
        ("changed_at", DataType::UInt64, false),
        ("problem", DataType::Utf8, true),
        ("query", DataType::Utf8, true),
    ])
}

pub(super) fn rows(scope: &QueryScope, at: LogIndex) -> Result<RecordBatch, Error> {
    let views = catalog::views(scope.sources.view.as_ref())?;
    let text = |f: &dyn Fn(&DatasetName, &ViewRecord) -> Option<String>| -> ArrayRef {
        Arc::new(views.iter().map(|(name, record)| f(name, record)).collect::<StringArray>())
    };
    let each = |record: &ViewRecord, f: fn(&ViewColumn) -> Option<String>| {
        let columns: Vec<String> = record.definition.columns.iter().filter_map(f).collect();
        Some(columns.join(", "))
    };
    let changed: UInt64Array = views.iter().map(|(_, record)| record.changed_at.0).collect();
    let columns: Vec<ArrayRef> = vec![
        text(&|name, _| Some(name.to_string())),
        text(&|_, record| Some(record.definition.base.to_string())),
        text(&|_, record| each(record, |column| Some(column.name.clone()))),
        text(&|_, record| {
            record
                .definition
                .filter
                .as_ref()
                .map(|all| Dialect::of_stored(&all.predicate).1.to_owned())
        }),
        text(&|_, record| each(record, redaction)),
        Arc::new(changed),
        text(&|name, record| {
            let found = ViewAt::of(scope, name.clone(), record.clone(), at);
            found.err().map(|error| error.to_string())
        }),
        text(&|_, _| None),
    ];
    let both = [batch(schema(), columns)?, query_rows(scope)?];
    concat_batches(&schema(), &both).map_err(Error::rows)
}

/// Returns the views over any query. `base` lists their sources.
fn query_rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let views = catalog::query_views(scope.sources.view.as_ref())?;
    let text = |f: &dyn Fn(&QueryView) -> Option<String>| -> ArrayRef {
        Arc::new(views.iter().map(|(_, record)| f(&record.view)).collect::<StringArray>())
    };
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from_iter_values(views.iter().map(|(name, _)| name.as_str()))),
        text(&|view| {
            Some(Vec::from_iter(view.sources.iter().map(|it| it.name.as_str())).join(", "))
        }),
        text(&|view| {
            Some(Vec::from_iter(view.columns.iter().map(|it| it.name.as_str())).join(", "))
        }),
        text(&|_| None),
        text(&|_| Some(String::new())),
        Arc::new(UInt64Array::from_iter_values(views.iter().map(|(_, it)| it.changed_at.0))),
        text(&|_| None),
        text(&|view| Some(Dialect::of_stored(&view.query).1.to_owned())),
    ];
    batch(schema(), columns)
}
