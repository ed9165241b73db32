//! Reads unsealed rows from the log, with the hidden index column.
//!
//! A read returns exactly the rows that a record names. All of them get the index at which they
//! became visible, whichever entries carried them.

use std::sync::Arc;

use alluvium_rows::{decode_body, rows_part, to_arrow, with_index};
use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, DeltaPositions};
use alluvium_state_machine::record::{DeltaEntry, DeltaRecord};
use alluvium_types::{DatasetKey, Entry, LogIndex, POSITION_COLUMN, RowSource, Schema};
use arrow::array::{Int64Array, RecordBatch, UInt64Array};
use arrow::datatypes::SchemaRef;

use crate::{Error, LogError, LogSource};

/// Returns the rows of a delta, one batch an entry, under the schema it was appended with and the hidden
/// index column behind.
///
/// # Errors
/// The first entry that is missing, damaged, or holds other rows than the delta names.
pub fn read_delta(
    log: &dyn LogSource,
    delta: &DeltaRecord,
    visible_at: LogIndex,
    schema: &Schema,
) -> Result<Vec<RecordBatch>, Error> {
    let arrow = to_arrow(schema);
    let indexed = with_index(&arrow);
    let batch = |entry: &DeltaEntry| {
        let rows = read_entry(log, *entry, &arrow)?;
        append_index(&rows, visible_at, &indexed)
            .map_err(|source| Error::Entry { index: entry.index, source })
    };
    let batches = delta.entries.iter().map(batch).collect::<Result<Vec<_>, _>>()?;
    let rows: u64 = batches.iter().map(|batch| batch.num_rows() as u64).sum();
    if rows != delta.rows {
        return Err(Error::EntryDiffers { index: visible_at });
    }
    Ok(batches)
}

/// As [`read_delta`], and gives events their positions, which the log does not have.
///
/// # Errors
/// As [`read_delta`]; [`LogError::Purged`] if only a data file has the positions by now.
pub fn read_table_delta(
    log: &dyn LogSource,
    view: &dyn View,
    table: DatasetKey,
    delta: &DeltaRecord,
    visible_at: LogIndex,
    schema: &Schema,
) -> Result<Vec<RecordBatch>, Error> {
    let batches = read_delta(log, delta, visible_at, schema)?;
    let Some(place) = schema.fields.iter().position(|it| it.name == POSITION_COLUMN) else {
        return Ok(batches);
    };
    let mut next = match catalog::delta_positions(view, table, visible_at)? {
        DeltaPositions::From(first) => first..,
        DeltaPositions::InRows => return Ok(batches),
        DeltaPositions::Expired => return Err(Error::Log(LogError::Purged { index: visible_at })),
    };
    let numbered = batches.into_iter().map(|batch| {
        let (schema, mut columns, rows) = batch.into_parts();
        columns[place] = Arc::new(Int64Array::from_iter_values(next.by_ref().take(rows)));
        RecordBatch::try_new(schema, columns)
            .map_err(|source| Error::Entry { index: visible_at, source: source.into() })
    });
    numbered.collect()
}

fn read_entry(
    log: &dyn LogSource,
    place: DeltaEntry,
    schema: &SchemaRef,
) -> Result<RecordBatch, Error> {
    let index = place.index;
    let entry = log.entry(index)?;
    if !carries(&entry, place) {
        return Err(Error::EntryDiffers { index });
    }
    let unreadable = |source| Error::Entry { index, source };
    let body = rows_part(&entry.body(), place.rows_bytes).map_err(unreadable)?;
    let rows = decode_body(&body, schema).map_err(unreadable)?;
    if rows.num_rows() != place.rows as usize {
        return Err(Error::EntryDiffers { index });
    }
    Ok(rows)
}

/// Says whether an entry is one that carries rows, and as many as the delta says.
fn carries(entry: &Entry, place: DeltaEntry) -> bool {
    let Ok(envelope) = entry.envelope() else { return false };
    let has_other_length = matches!(
        envelope.command.row_source(),
        Some(RowSource::Inline { rows_bytes, .. }) if rows_bytes != place.rows_bytes
    );
    envelope.command.inline_rows() == Some(place.rows) && !has_other_length
}

fn append_index(
    rows: &RecordBatch,
    visible_at: LogIndex,
    schema: &SchemaRef,
) -> Result<RecordBatch, alluvium_rows::Error> {
    let index = UInt64Array::from_value(visible_at.0, rows.num_rows());
    let mut columns = rows.columns().to_vec();
    columns.push(Arc::new(index));
    Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
}
