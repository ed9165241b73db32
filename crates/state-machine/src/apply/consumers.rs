//! Consumers: their creation, and the compare-and-set of their positions (ADR 0102).

use std::collections::BTreeSet;

use alluvium_types::limits::{CONSUMER_HOLD_MS_MAX, CONSUMER_TABLES_MAX, CONSUMERS_MAX};
use alluvium_types::{
    ConsumerAction, ConsumerChange, ConsumerPosition, DatasetKey, DefinitionFault, LogIndex,
    Rejection, TablePolicy, UserName, is_tag_name,
};

use super::draft::{Draft, Stop};
use crate::record::{ConsumerRecord, DatasetRecord};
use crate::{Key, Table, catalog};

fn refused(fault: fn(String) -> DefinitionFault, name: &str) -> Stop {
    Rejection::Definition(fault(name.to_owned())).into()
}

pub(super) fn apply(
    draft: &mut Draft<'_>,
    name: &str,
    change: &ConsumerChange,
) -> Result<(), Stop> {
    let found = catalog::consumer(draft.view(), name)?;
    let record = match change {
        ConsumerChange::Create { .. } if found.is_some() => {
            return Err(refused(DefinitionFault::ConsumerExists, name));
        }
        ConsumerChange::Create { tables, needs_snapshot, hold_ms, owner } => ConsumerRecord {
            created_at: draft.index,
            tables: check_new(draft, name, tables)?,
            position: ConsumerPosition { index: draft.index, needs_snapshot: *needs_snapshot },
            hold_ms: *hold_ms,
            owner: owner.clone(),
            advanced_at_ms: draft.now_ms,
        },
        ConsumerChange::Alter(created_at, action) => {
            // Zero stands for this entry, as in a preview.
            let created_at = if created_at.0 == 0 { draft.index } else { *created_at };
            let found = found.filter(|it| it.created_at == created_at);
            let found = found.ok_or_else(|| refused(DefinitionFault::ConsumerNotFound, name))?;
            match *action {
                ConsumerAction::Advance { from, to } => advanced(draft, name, found, from, to)?,
                ConsumerAction::SetHold(hold_ms) => ConsumerRecord { hold_ms, ..found },
                ConsumerAction::Drop => {
                    draft.delete(Table::Consumer, Key::consumer(name));
                    return Ok(());
                }
            }
        }
    };
    if !(TablePolicy::DURATION_MS_MIN..=CONSUMER_HOLD_MS_MAX).contains(&record.hold_ms) {
        return Err(draft.illegal("the hold of a consumer must be between 1 second and 10 years"));
    }
    draft.put(Table::Consumer, Key::consumer(name), &record)
}

/// Returns the tables under their final keys.
fn check_new(
    draft: &Draft<'_>,
    name: &str,
    tables: &[DatasetKey],
) -> Result<Vec<DatasetKey>, Stop> {
    if !is_tag_name(name) {
        let reason = "a consumer name has 1 to 63 ASCII letters, digits, `_`, `-` and `.`";
        return Err(draft.illegal(reason));
    }
    if CONSUMERS_MAX <= catalog::consumers(draft.view())?.len() {
        return Err(draft.illegal("a cluster can have at most 1,024 consumers"));
    }
    let tables = Vec::from_iter(tables.iter().map(|it| draft.resolved(*it)));
    let is_distinct = BTreeSet::from_iter(&tables).len() == tables.len();
    if !(is_distinct && (1..=CONSUMER_TABLES_MAX).contains(&tables.len())) {
        return Err(draft.illegal("a consumer follows 1 to 64 distinct tables"));
    }
    for &table in &tables {
        draft.live_dataset(table)?;
        if catalog::branch_of(draft.view(), table)?.is_some() {
            return Err(draft.illegal("a consumer follows only tables of the main branch"));
        }
    }
    Ok(tables)
}

fn advanced(
    draft: &Draft<'_>,
    name: &str,
    record: ConsumerRecord,
    from: ConsumerPosition,
    to: LogIndex,
) -> Result<ConsumerRecord, Stop> {
    if record.position != from {
        return Err(refused(DefinitionFault::ConsumerMoved, name));
    }
    // A preview has the index zero.
    let high = draft.index.0.checked_sub(1).map_or(LogIndex::MAX, LogIndex);
    if to < from.index || high < to {
        return Err(Rejection::IndexOutOfRange { index: to, low: from.index, high }.into());
    }
    let position = ConsumerPosition { index: to, needs_snapshot: false };
    Ok(ConsumerRecord { position, advanced_at_ms: draft.now_ms, ..record })
}

/// Refuses to drop a table that a consumer follows.
pub(super) fn check_unfollowed(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    let mut all = catalog::consumers(draft.view())?.into_iter();
    let Some((name, _)) = all.find(|(_, it)| it.tables.contains(&table.dataset)) else {
        return Ok(());
    };
    let (table, consumer) = (format!("table \"{}\"", table.name), format!("consumer {name:?}"));
    Err(Rejection::Definition(DefinitionFault::Depended(table, consumer)).into())
}

/// Takes the consumers of a dropped user from a new one of the same name.
pub(super) fn forget_owner(draft: &mut Draft<'_>, user: &UserName) -> Result<(), Stop> {
    for (name, mut record) in catalog::consumers(draft.view())? {
        if record.owner.take_if(|it| it == user).is_some() {
            draft.put(Table::Consumer, Key::consumer(&name), &record)?;
        }
    }
    Ok(())
}

/// Has the consumers of a table begin again, with the rows that their tables have at this entry.
pub(super) fn restart(draft: &mut Draft<'_>, table: DatasetKey) -> Result<(), Stop> {
    for (name, record) in catalog::consumers(draft.view())? {
        if record.tables.contains(&table) {
            let position = ConsumerPosition { index: draft.index, needs_snapshot: true };
            let record = ConsumerRecord { position, ..record };
            draft.put(Table::Consumer, Key::consumer(&name), &record)?;
        }
    }
    Ok(())
}
