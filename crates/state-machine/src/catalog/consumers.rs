//! Reads of consumers: their lag, and the history that they hold. They have no history themselves.

use alluvium_types::{DatasetKey, LogIndex};

use super::{by_name, change_times, index_at_time};
use crate::record::{ConsumerRecord, DatasetRecord};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// Returns the consumer of a name.
///
/// # Errors
/// A local fault.
pub fn consumer(view: &dyn View, name: &str) -> Result<Option<ConsumerRecord>, ViewError> {
    record_at(view, Table::Consumer, &Key::consumer(name), LogIndex::MAX)
}

/// Returns all consumers, by name.
///
/// # Errors
/// A local fault.
pub fn consumers(view: &dyn View) -> Result<Vec<(String, ConsumerRecord)>, ViewError> {
    by_name(view, Table::Consumer)
}

/// How far a consumer is behind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConsumerLag {
    /// The log entries from its position to the last change of one of its tables.
    pub entries: u64,
    /// The age of the oldest change that it has not processed.
    pub age_ms: u64,
    /// Whether history that it needs has expired.
    pub is_expired: bool,
}

/// Returns the lag of a consumer at a time.
///
/// # Errors
/// A local fault.
pub fn consumer_lag(
    view: &dyn View,
    consumer: &ConsumerRecord,
    now_ms: u64,
) -> Result<ConsumerLag, ViewError> {
    let (after, mut lag) = (consumer.position.index, ConsumerLag::default());
    for &table in &consumer.tables {
        let floor = super::dataset(view, table, LogIndex::MAX)?.map(|it| it.floor);
        lag.is_expired |= floor.is_some_and(|floor| after < floor);
        let changed_at = super::counters(view, table)?.changed_at;
        lag.entries = lag.entries.max(changed_at.0.saturating_sub(after.0));
        if after < changed_at
            && let Some(oldest_ms) = first_change_after(view, table, after)?
        {
            lag.age_ms = lag.age_ms.max(now_ms.saturating_sub(oldest_ms));
        }
    }
    Ok(lag)
}

/// Returns the log time of the first recorded change above an index. Times are the keys, so it
/// bisects them.
pub(super) fn first_change_after(
    view: &dyn View,
    table: DatasetKey,
    after: LogIndex,
) -> Result<Option<u64>, ViewError> {
    let (mut low, mut high, mut found) = (0, super::clock(view)?.saturating_add(1), None);
    while low < high {
        let middle = low.midpoint(high);
        match change_times(view, table, middle, 1)?.pop() {
            Some((time_ms, index)) if index <= after => low = time_ms.saturating_add(1),
            later => (high, found) = (middle, later.map(|it| it.0)),
        }
    }
    Ok(found)
}

/// Returns the consumer that holds the oldest history of a table at a time, and the index that the
/// floor may not pass.
///
/// # Errors
/// A local fault.
pub fn holding_consumer(
    view: &dyn View,
    table: &DatasetRecord,
    now_ms: u64,
) -> Result<Option<(String, LogIndex)>, ViewError> {
    let (dataset, mut holds) = (table.dataset, Vec::new());
    for (name, consumer) in consumers(view)? {
        let after = consumer.position.index;
        if !consumer.tables.contains(&dataset) || after < table.floor {
            continue;
        }
        let oldest_ms = now_ms.saturating_sub(consumer.hold_ms);
        holds.push((name, held_index(view, dataset, after, oldest_ms)?));
    }
    Ok(holds.into_iter().min_by_key(|it| it.1))
}

/// Returns the index at which a reader of the changes above `after` holds the floor of a table, if it
/// holds none that were made by `oldest_ms`.
pub(super) fn held_index(
    view: &dyn View,
    table: DatasetKey,
    after: LogIndex,
    oldest_ms: u64,
) -> Result<LogIndex, ViewError> {
    let released = match first_change_after(view, table, after)? {
        Some(time_ms) if time_ms <= oldest_ms => index_at_time(view, table, oldest_ms)?,
        Some(_) | None => None,
    };
    Ok(released.unwrap_or(after))
}
