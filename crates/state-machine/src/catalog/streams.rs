//! Reads of stream tables. Heads and modes have no history.

use alluvium_types::{DatasetKey, LogIndex, POSITION_COLUMN, Schema};

use crate::record::{StreamCounters, StreamHead, StreamMode, StreamRules, StreamTableRecord};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns the record of a table that has, or had, positions.
///
/// # Errors
/// A local fault.
pub fn stream_table(
    view: &dyn View,
    table: DatasetKey,
) -> Result<Option<StreamTableRecord>, ViewError> {
    record_at(view, Table::StreamTable, &Key::dataset(table), LogIndex::MAX)
}

/// Returns the place of the positions in a schema of a table, if it has them, and the table's mode.
///
/// # Errors
/// A local fault.
pub fn position_column(
    view: &dyn View,
    table: DatasetKey,
    schema: &Schema,
) -> Result<Option<(usize, StreamMode)>, ViewError> {
    let Some(place) = schema.fields.iter().position(|it| it.name == POSITION_COLUMN) else {
        return Ok(None);
    };
    let id = schema.fields[place].id;
    Ok(stream_table(view, table)?.and_then(|it| match it.position == id {
        true => Some((place, it.mode)),
        false => it.former.contains(&id).then_some((place, StreamMode::Off)),
    }))
}

/// Returns the rules of a table, if it takes events under this schema.
///
/// # Errors
/// A local fault.
pub fn stream_rules(
    view: &dyn View,
    table: DatasetKey,
    schema: &Schema,
) -> Result<Option<StreamRules>, ViewError> {
    Ok(match position_column(view, table, schema)? {
        Some((_, StreamMode::On(rules))) => Some(rules),
        Some((_, StreamMode::Frozen | StreamMode::Off)) | None => None,
    })
}

/// Returns the head of the stream with a [hash](StreamRules::stream), if it has ever had an event.
///
/// # Errors
/// A local fault.
pub fn stream_head(
    view: &dyn View,
    rules: &StreamRules,
    stream: u128,
) -> Result<Option<StreamHead>, ViewError> {
    record_at(view, Table::StreamHead, &Key::stream_head(rules.id, stream), LogIndex::MAX)
}

/// Returns the counters of a stream table.
///
/// # Errors
/// A local fault.
pub fn stream_counters(view: &dyn View, table: DatasetKey) -> Result<StreamCounters, ViewError> {
    let found = record_at(view, Table::StreamCounters, &Key::dataset(table), LogIndex::MAX)?;
    Ok(found.unwrap_or_default())
}

/// Where the rows of a delta get their positions from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeltaPositions {
    /// They count up from this one.
    From(i64),
    /// The rows have them already, if they have any.
    InRows,
    /// The delta has expired, so only its data file has them.
    Expired,
}

/// Returns the positions of a delta, even if it is sealed by now.
///
/// # Errors
/// A local fault.
pub fn delta_positions(
    view: &dyn View,
    table: DatasetKey,
    visible_at: LogIndex,
) -> Result<DeltaPositions, ViewError> {
    let key = Key::delta(table, visible_at);
    let stored = |table| -> Result<_, ViewError> {
        Ok(view.versions(table, &key)?.into_iter().find_map(|it| it.value))
    };
    // In this order, because an expiry prunes a delta before its first position.
    Ok(match stored(Table::FirstPosition)? {
        Some(value) => DeltaPositions::From(decode_record(Table::FirstPosition, &value)?),
        None if stored(Table::Delta)?.is_some() => DeltaPositions::InRows,
        None => DeltaPositions::Expired,
    })
}

/// Returns the key prefix of some heads that belong to no table any more, if there are such.
///
/// # Errors
/// A local fault.
pub fn retired_heads(view: &dyn View) -> Result<Option<Key>, ViewError> {
    let range =
        ScanRange { table: Table::RetiredHeads, prefix: &Key::empty(), from: None, limit: 1 };
    Ok(view.scan_at(&range, LogIndex::MAX)?.pop().map(|(key, _)| key))
}
