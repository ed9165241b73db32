//! What an erasure that began below format 15 may have missed. Its entry has no place for that, so
//! the receipt derives it from the definitions of the covered tables (ADR 0086).

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, ErasedKeys, SchemaHistory};
use alluvium_state_machine::record::{DatasetRecord, ErasureRecord};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::limits::LINEAGE_MAX;
use alluvium_types::{DatasetKey, LogIndex};

use super::changed_values::Conversion;
use super::obstacles::other_keys_of;
use super::scope::{self, UsedKey};
use super::unrecorded_merges::suspects;
use crate::error::Error;
use crate::sql::history::restored_index;

/// Returns a place for each family that may have the rows under another key. It reads no rows, so
/// it includes families that the plan has ruled out.
pub(super) fn unreached(
    view: &dyn View,
    id: LogIndex,
    record: &ErasureRecord,
) -> Result<Vec<String>, Error> {
    let has_had_format_14 =
        IDENTITY_FORMAT <= catalog::format(view)? && LogIndex(0) < catalog::recorded_since(view)?;
    if !has_had_format_14 || ErasedKeys::hashed(view, id, record)?.has_targets() {
        return Ok(Vec::new());
    }
    let named = catalog::key_of(view, &record.table, id)?;
    let is_named = |table: &&DatasetRecord| Some(table.dataset) == named;
    // Its conversions were purged with it, and its earlier clones were not.
    let is_purged = !catalog::families(view, &record.roots)?.iter().any(|it| is_named(&it));
    let mut places = Vec::new();
    for &root in &record.roots {
        let tables = catalog::families(view, &[root])?;
        if let Some(table) = tables.iter().find(is_named).or(tables.first())
            && (is_purged || may_have_other_keys(view, table, id)?)
        {
            places.push(other_keys_of(table));
        }
    }
    Ok(places)
}

/// Returns whether a conversion before an index may have separated the rows of a table's family.
fn may_have_other_keys(
    view: &dyn View,
    table: &DatasetRecord,
    at: LogIndex,
) -> Result<bool, Error> {
    let history = SchemaHistory::of(view, table)?;
    let keyed = &history.at(at).unwrap_or(&history.entries[0]).schema;
    let (family, key) = (scope::family(view, &history, keyed)?, UsedKey::REQUESTED);
    if family.is_empty() {
        return Ok(false);
    }
    let all = Vec::from_iter(family.iter().flat_map(|it| Conversion::steps(it, key)));
    let is_converted = all.iter().any(|it| it.may_precede(at, &all));
    Ok(suspects(view, &family, &[key])?.iter().any(|merge| merge.at < at)
        || (is_converted && (1 < family.len() || may_be_restored(view, table.dataset)?)))
}

fn may_be_restored(view: &dyn View, table: DatasetKey) -> Result<bool, Error> {
    let lineage = catalog::lineage(view, table)?;
    Ok(LINEAGE_MAX <= lineage.len() || lineage.iter().any(|it| restored_index(it).is_some()))
}
