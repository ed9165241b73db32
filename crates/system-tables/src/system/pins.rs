//! `system.pins`: pinned tables, and how much of each this node has in memory.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use alluvium_scan::cache::pinned_files::PinStats;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::LogIndex;

use super::tables::{batch, schema as of};

pub(super) fn schema() -> SchemaRef {
    of(&[
        ("dataset", DataType::Utf8, false),
        ("files", DataType::UInt64, false),
        ("bytes", DataType::UInt64, false),
        ("held_bytes", DataType::UInt64, false),
        ("hits", DataType::UInt64, false),
        ("misses", DataType::UInt64, false),
        ("hit_rate", DataType::Float64, true),
    ])
}

pub(super) fn rows(scope: &QueryScope) -> Result<RecordBatch, Error> {
    let view = scope.sources.view.as_ref();
    let (mut names, mut all) = (Vec::new(), Vec::new());
    // What is in memory is of now, whatever index is asked about.
    for record in catalog::list(view, LogIndex::MAX)? {
        if catalog::is_pinned(view, record.dataset)? {
            names.push(record.name.to_string());
            all.push(scope.pins.held(view, record.dataset)?);
        }
    }
    let number = |f: fn(&PinStats) -> u64| -> ArrayRef {
        Arc::new(all.iter().map(f).collect::<UInt64Array>())
    };
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(names)),
        number(|held| held.files),
        number(|held| held.bytes),
        number(|held| held.held_bytes),
        number(|held| held.hits),
        number(|held| held.misses),
        Arc::new(all.iter().map(hit_rate).collect::<Float64Array>()),
    ];
    batch(schema(), columns)
}

/// Returns the part of the reads that memory answered; nothing before the first.
fn hit_rate(held: &PinStats) -> Option<f64> {
    let reads = held.hits.saturating_add(held.misses);
    (0 < reads).then(|| held.hits as f64 / reads as f64)
}
