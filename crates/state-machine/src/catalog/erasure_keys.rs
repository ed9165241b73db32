//! The rows that an erasure removes from each schema version of a table (ADR 0086). Apply uses
//! these rules, so they never change.

use alluvium_types::{ErasureTarget, KeyBlock, LogIndex, Schema};

use super::{SchemaHistory, erasure_hashes, erasure_keys};
use crate::record::{ErasurePart, ErasureRecord};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// The keys of an erasure, or their hashes.
#[derive(Debug, Clone)]
pub struct ErasedKeys {
    /// `None` before entry format 15, when all covered rows had the same key.
    targets: Option<Vec<ErasureTarget>>,
    requested: Vec<Vec<u8>>,
    /// The erasure, if these are the hashes.
    hashed_by: Option<ErasureRecord>,
}

/// The erased rows of one schema version.
#[derive(Debug, Clone)]
pub struct RowSelector<'a> {
    /// The version, with the columns that tell those rows as its key. A row with a NULL in one of
    /// them is not erased.
    pub schema: Schema,
    /// The encoded values of those columns, or their hashes; ascending.
    pub keys: &'a [Vec<u8>],
    /// Whether they are the keys of the request, and so were not derived from rows.
    pub is_requested: bool,
    hashed_by: Option<&'a ErasureRecord>,
}

impl ErasedKeys {
    /// Returns the keys of an erasure that has these targets.
    #[must_use]
    pub fn new(targets: Option<Vec<ErasureTarget>>, requested: &KeyBlock) -> Self {
        Self::sorted(targets, requested.iter().map(<[u8]>::to_vec).collect(), None)
    }

    fn sorted(
        mut targets: Option<Vec<ErasureTarget>>,
        requested: Vec<Vec<u8>>,
        hashed_by: Option<ErasureRecord>,
    ) -> Self {
        let derived = targets.iter_mut().flatten().filter_map(|target| target.keys.as_mut());
        derived.for_each(|keys| keys.sort_unstable());
        Self { targets, requested, hashed_by }
    }

    /// Reads the keys of an erasure, until the metadata is redacted.
    ///
    /// # Errors
    /// A local fault.
    pub fn of(view: &dyn View, id: LogIndex) -> Result<Option<Self>, ViewError> {
        // The targets first: one entry deletes both, and without them it would be an older erasure.
        let targets = targets(view, id, ErasurePart::Targets)?;
        Ok(erasure_keys(view, id)?.map(|requested| Self::new(targets, &requested)))
    }

    /// Reads the hashes that stand for the keys of an erasure.
    ///
    /// # Errors
    /// A local fault.
    pub fn hashed(
        view: &dyn View,
        id: LogIndex,
        record: &ErasureRecord,
    ) -> Result<Self, ViewError> {
        let requested = erasure_hashes(view, id)?.iter().map(|hash| hash.to_vec()).collect();
        let targets = targets(view, id, ErasurePart::HashedTargets)?;
        Ok(Self::sorted(targets, requested, Some(record.clone())))
    }

    /// Returns whether the erasure follows its rows across changes of the key.
    #[must_use]
    pub fn has_targets(&self) -> bool {
        self.targets.is_some()
    }

    /// Returns what is erased from a version of a covered table; `None` if nothing is.
    #[must_use]
    pub fn select(&self, table: &SchemaHistory, schema: &Schema) -> Option<RowSelector<'_>> {
        let (hashed_by, is_keyed) = (self.hashed_by.as_ref(), !schema.key_columns.is_empty());
        let Some(targets) = &self.targets else {
            let (schema, keys) = (schema.clone(), &self.requested[..]);
            return is_keyed.then_some(RowSelector { schema, keys, is_requested: true, hashed_by });
        };
        let (target, schema) =
            targets.iter().find_map(|it| Some((it, locate(it, table, schema)?)))?;
        let (keys, is_requested) =
            (target.keys.as_ref().unwrap_or(&self.requested), target.keys.is_none());
        (!keys.is_empty()).then_some(RowSelector { schema, keys, is_requested, hashed_by })
    }
}

impl RowSelector<'_> {
    /// Returns whether the rows with an encoded key are erased.
    #[must_use]
    pub fn matches(&self, key: &[u8]) -> bool {
        let contains = |key: &[u8]| self.keys.binary_search_by(|it| it[..].cmp(key)).is_ok();
        match self.hashed_by {
            Some(record) => contains(&record.hash(key)),
            None => contains(key),
        }
    }
}

/// Returns a version with the columns of a target as its key, if the target applies to it. A
/// version with a key takes the target of that key, and another one that of the request's columns.
#[must_use]
pub fn locate(target: &ErasureTarget, table: &SchemaHistory, schema: &Schema) -> Option<Schema> {
    if target.root != table.root {
        return None;
    }
    table.encoded_by(schema, &target.columns).filter(|keyed| match schema.key_columns.is_empty() {
        true => target.has_requested_columns,
        false => keyed.key_columns == schema.key_columns,
    })
}

fn targets(
    view: &dyn View,
    id: LogIndex,
    part: ErasurePart,
) -> Result<Option<Vec<ErasureTarget>>, ViewError> {
    record_at(view, Table::ErasurePart, &Key::erasure_part(id, part), LogIndex::MAX)
}
