//! `system.buckets`: the locations of the configured buckets. It shows no secret.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::{BucketPlace, Credentials};

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("name", DataType::Utf8, false),
        ("url", DataType::Utf8, false),
        ("endpoint", DataType::Utf8, true),
        ("region", DataType::Utf8, true),
        ("key_file", DataType::Utf8, true),
        ("changed_at", DataType::UInt64, false),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let all = catalog::buckets(scope.sources.view.as_ref())?.into_iter();
    let there = all.filter_map(|(name, record)| Some((name, record.place?, record.changed_at)));
    let there: Vec<_> = there.collect();
    let text = |f: fn(&BucketPlace) -> Option<&String>| -> ArrayRef {
        Arc::new(there.iter().map(|(_, place, _)| f(place)).collect::<StringArray>())
    };
    let names: StringArray = there.iter().map(|(name, ..)| Some(name.as_str())).collect();
    let changed: UInt64Array = there.iter().map(|(_, _, changed_at)| changed_at.0).collect();
    let columns: Vec<ArrayRef> = vec![
        Arc::new(names),
        text(|place| Some(&place.url)),
        text(|place| place.endpoint.as_ref()),
        text(|place| place.region.as_ref()),
        text(|place| match &place.credentials {
            Credentials::Environment => None,
            Credentials::File { path } => Some(path),
        }),
        Arc::new(changed),
    ];
    batch(schema(), columns)
}
