//! Compares the rows of the requested keys on both sides of a merge or a restore that may have given
//! those keys to other rows (ADR 0086).

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, Field, KeyBlock, LogIndex, Schema};

use super::Eraser;
use super::changed_values::{Row, Side, common_columns};
use super::obstacles::{Obstacle, Search};
use super::request::Request;
use super::scope::{Covered, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// An entry that may have given the keys of a table to other rows.
#[derive(Clone, Copy)]
pub(super) struct Boundary {
    /// That table. It may be purged.
    pub(super) source: DatasetKey,
    pub(super) at: LogIndex,
    /// The rows that it wrote have higher indexes. Those of a large write are below its own.
    pub(super) started: LogIndex,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The end of a branch, which may also have been dropped.
    Merge,
    Restore,
}

/// A covered table, as seen from a boundary.
struct Member<'a> {
    table: &'a Covered,
    /// Whether it has rows, or the request has its keys.
    has_keys: bool,
    /// Whether it is the table of the boundary, or a later clone of that.
    is_later: bool,
    /// Its purged ancestor, if it has one. Then only its rows can show that.
    purged: Option<DatasetKey>,
    /// What the entry removed from it, if it still has those rows.
    removed: Option<Removed>,
}

enum Removed {
    Keys(Vec<KeyBlock>),
    /// Whole files, or rows by another key than the requested one.
    Unknown,
}

impl<'a> Member<'a> {
    fn new(
        view: &dyn View,
        table: &'a Covered,
        Boundary { source, at, cause, .. }: Boundary,
        &Search { named, request, .. }: &Search<'_>,
    ) -> Result<Self, Error> {
        let dataset = table.record.dataset;
        let (mut ancestor, has_keys) = (dataset, dataset == named || !table.sources.is_empty());
        while ancestor != source {
            match catalog::clone_of(view, ancestor)? {
                Some(clone) if at <= clone.at => ancestor = clone.source,
                None if ancestor != table.history.root => break,
                // The same merge may have written to it too.
                _ => {
                    return Ok(Self {
                        table,
                        has_keys,
                        is_later: false,
                        purged: None,
                        removed: None,
                    });
                }
            }
        }
        let read_at = at.max(table.record.floor);
        let deleted = catalog::tombstones_after(view, dataset, LogIndex(at.0 - 1), read_at)?;
        let keys = Vec::from_iter(deleted.into_iter().filter(|it| it.0 == at).map(|it| it.1));
        let has_copied = table.sources.iter().any(|it| match it {
            Source::File(_) => it.may_be_truncated_at(at),
            Source::Delta { index, is_live, .. } => {
                cause == Cause::Restore && !is_live && *index < at
            }
        });
        let then = &table.history.at(at).unwrap_or(&table.history.entries[0]).schema;
        let is_requested =
            table.with_requested(then).is_some_and(|it| it == *then && request.fits(then));
        let removed = match (has_copied, keys.is_empty()) {
            (false, true) => None,
            (false, false) if is_requested => Some(Removed::Keys(keys)),
            (_, _) => Some(Removed::Unknown),
        };
        let purged = (ancestor != source).then_some(ancestor);
        Ok(Self {
            table,
            has_keys,
            is_later: purged.is_none() || removed.is_some(),
            purged,
            removed,
        })
    }

    fn may_be_later(&self) -> bool {
        self.is_later || self.purged.is_some()
    }

    /// Returns whether its rows from before a boundary may differ in columns that are not compared.
    fn has_more_columns(&self, boundary: Boundary, compared: &Schema) -> bool {
        let history = &self.table.history;
        let then = history.at(boundary.at).unwrap_or(&history.entries[0]);
        self.table.rows().into_iter().any(|(source, schema)| {
            let keys = self.table.with_requested(schema).map_or(0, |it| it.key_columns.len());
            match self.is_later {
                true => {
                    let is_dropped =
                        |own: &Field| then.schema.fields.iter().all(|it| it.id != own.id);
                    source.version() < then.version && schema.fields.iter().any(is_dropped)
                }
                false => compared.fields.len() + keys < schema.fields.len(),
            }
        })
    }

    fn may_have_removed(&self, key: &[u8]) -> bool {
        match &self.removed {
            Some(Removed::Keys(blocks)) => blocks.iter().any(|it| it.contains(key)),
            Some(Removed::Unknown) => true,
            None => false,
        }
    }
}

/// When a row was written, relative to a boundary.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Written {
    Before,
    At,
    After,
}

/// The hashes of the other columns that a requested key has had.
#[derive(Default)]
struct Versions {
    before: BTreeSet<u128>,
    /// For each later table.
    after: BTreeMap<DatasetKey, BTreeSet<u128>>,
    /// Those that the boundary wrote.
    merged: BTreeSet<u128>,
    /// Whether the key may have had a row at the boundary.
    has_existed: bool,
    /// Whether a later table has an older row of it, which the boundary has not removed.
    has_outlasted: bool,
}

impl Versions {
    /// Returns whether one of `distinct` is on both sides: in each of `tables`, or else in any.
    fn is_kept(&self, distinct: &BTreeSet<u128>, tables: &[DatasetKey]) -> bool {
        let has_earlier = |later: &BTreeSet<u128>| {
            later.intersection(&self.before).any(|rest| distinct.contains(rest))
        };
        match self.merged.is_empty() {
            true => {
                self.after.values().any(has_earlier)
                    && tables.iter().all(|it| self.after.get(it).is_some_and(has_earlier))
            }
            false => has_earlier(&self.merged),
        }
    }
}

impl Eraser {
    /// Returns the obstacle of a boundary, if it has stored rows on both sides.
    pub(super) async fn compare_across(
        &self,
        search: &Search<'_>,
        boundary: Boundary,
    ) -> Result<Option<Obstacle>, Error> {
        let (Search { family, request, .. }, at) = (*search, boundary.at);
        let Some(keyed) = search.keyed() else { return Ok(None) };
        self.inventory.await_all_files(self.cx.applied(), false).await?;
        let members = family.iter().map(|it| Member::new(self.cx.view(), it, boundary, search));
        let mut members = members.collect::<Result<Vec<_>, _>>()?;
        let holder = self.holder(&mut members, boundary, request).await?;
        let compared = common_columns(family, &keyed);
        let obstacle = |Member { table, is_later, .. }: &Member<'_>, history_before| {
            let change = match boundary.cause {
                Cause::Merge => {
                    "together with their type by a merge, unless that branch was dropped,"
                }
                Cause::Restore => "by a RESTORE TABLE across a conversion",
            };
            let refusal = table.refusal(&format!(
                "the values of {} or of a former key may have been changed {change} at index {at}, \
                 and the table has rows from before that; {}",
                listed(&keyed),
                table.remedy(!is_later)
            ));
            Some(Obstacle { refusal: Some(refusal), history_before })
        };
        if boundary.cause == Cause::Merge
            && let Some(holder) =
                Box::pin(self.holder_behind_twins(&members, boundary, &compared, request)).await?
        {
            return Ok(obstacle(&members[holder], Some(at)));
        }
        let Some(holder) = holder.map(|it| &members[it]) else { return Ok(None) };
        // Nothing tells whether the values of a former key were kept.
        if !search.uses_former_key()
            && Box::pin(self.keeps_rows(&members, boundary, &compared, request)).await?
        {
            return Ok(Some(Obstacle::PASSED));
        }
        Ok(obstacle(holder, holder.removed.as_ref().map(|_| at)))
    }

    /// A merge writes nothing for a key that moves between two rows that are equal otherwise. If a
    /// requested row has outlasted it beside such a twin, returns a member in which it differs.
    async fn holder_behind_twins(
        &self,
        members: &[Member<'_>],
        boundary: Boundary,
        compared: &Schema,
        request: &Request,
    ) -> Result<Option<usize>, Error> {
        let (mut earlier, mut newest) = (BTreeSet::new(), BTreeMap::<_, (u64, u128)>::new());
        for (position, member) in members.iter().enumerate() {
            let mut add = |row: Row, written| {
                let is_before = written == Written::Before || !member.may_be_later();
                let Some(key) = row.key.filter(|_| row.is_erased && is_before) else { return };
                if member.may_be_later() && !member.may_have_removed(&key) {
                    let last = newest.entry(key.clone()).or_default();
                    *last = (row.index, row.rest).max(*last);
                }
                earlier.insert((key, row.rest, position));
            };
            self.read_written(member, boundary, compared, request, &mut add).await?;
        }
        let differing = earlier.into_iter().filter_map(|(key, rest, position)| {
            let &(_, kept) = newest.get(&key)?;
            (rest != kept || members[position].has_more_columns(boundary, compared))
                .then_some((kept, position))
        });
        let (holders, mut found) = (BTreeMap::from_iter(differing), None);
        for member in members.iter().filter(|it| it.may_be_later() && !holders.is_empty()) {
            let mut find = |row: Row, written| {
                if !row.is_erased && written != Written::After {
                    found = found.or(holders.get(&row.rest).copied());
                }
            };
            self.read_written(member, boundary, compared, request, &mut find).await?;
        }
        Ok(found)
    }

    /// Returns the member with rows from before a boundary, if that may have replaced rows.
    async fn holder(
        &self,
        members: &mut [Member<'_>],
        boundary @ Boundary { at, cause, .. }: Boundary,
        request: &Request,
    ) -> Result<Option<usize>, Error> {
        let has_history = members.iter().any(|it| it.is_later && it.table.record.floor < at);
        let own = members.iter().position(|it| it.removed.is_some());
        // The descendants of a purged table are all on its side.
        let lineage = |it: &Member<'_>| it.purged.unwrap_or(it.table.record.dataset);
        let lineages = BTreeSet::from_iter(members.iter().filter(|it| it.has_keys).map(lineage));
        if own.is_some() || (has_history && cause == Cause::Merge) || lineages.len() < 2 {
            return Ok(own);
        }
        let none = Schema { fields: vec![], key_columns: vec![] };
        for member in members.iter_mut().filter(|it| it.purged.is_some()) {
            let mut is_later = member.is_later;
            let mut add = |_, written| is_later |= written == Written::At;
            self.read_written(member, boundary, &none, request, &mut add).await?;
            member.is_later = is_later;
        }
        // A dropped branch cannot be told from a merge whose rows were all rewritten since.
        let has_later =
            members.iter().any(|it| it.has_keys && (it.is_later || it.purged.is_some()));
        Ok(members.iter().position(|it| has_later && it.has_keys && !it.is_later))
    }

    /// Returns whether the row of each requested key has outlasted a boundary, or has had other
    /// columns on both sides that no row that may have taken its place has had too.
    async fn keeps_rows(
        &self,
        members: &[Member<'_>],
        boundary: Boundary,
        compared: &Schema,
        request: &Request,
    ) -> Result<bool, Error> {
        let has_history = members.iter().any(|it| it.removed.is_some());
        let mut keys = BTreeMap::<Vec<u8>, Versions>::new();
        for member in members {
            let mut add = |row: Row, written| {
                let Some(key) = row.key.filter(|_| row.is_erased) else { return };
                let is_before = !member.is_later || written == Written::Before;
                let is_after = member.is_later && !(is_before && member.may_have_removed(&key));
                let versions = keys.entry(key).or_default();
                versions.has_existed |= written != Written::After || !has_history;
                versions.has_outlasted |= is_before && is_after;
                versions.before.extend(is_before.then_some(row.rest));
                let after = versions.after.entry(member.table.record.dataset).or_default();
                after.extend(is_after.then_some(row.rest));
                versions.merged.extend((is_after && written == Written::At).then_some(row.rest));
            };
            self.read_written(member, boundary, compared, request, &mut add).await?;
        }
        keys.retain(|_, it| it.has_existed && !(it.has_outlasted && it.merged.is_empty()));
        let mut distinct = BTreeSet::from_iter(keys.values().flat_map(|it| &it.before).copied());
        for member in members {
            let mut discard = |row: Row, written| {
                let may_have_moved = match (member.is_later, written) {
                    (true, Written::Before) => {
                        member.may_have_removed(&row.key.unwrap_or_default())
                    }
                    (true, Written::At) => true,
                    (true, Written::After) | (false, _) => !has_history,
                };
                if may_have_moved && !row.is_erased {
                    distinct.remove(&row.rest);
                }
            };
            self.read_written(member, boundary, compared, request, &mut discard).await?;
        }
        // Without the history, one table proves nothing about another: it may have been restored.
        let later = members.iter().filter(|it| it.is_later && it.has_keys && !has_history);
        let later = Vec::from_iter(later.map(|it| it.table.record.dataset));
        Ok(keys.values().all(|it| it.is_kept(&distinct, &later)))
    }

    async fn read_written(
        &self,
        &Member { table, is_later, .. }: &Member<'_>,
        Boundary { at, started, .. }: Boundary,
        compared: &Schema,
        request: &Request,
        visit: &mut (dyn FnMut(Row, Written) + Send),
    ) -> Result<(), Error> {
        for (source, schema) in table.rows() {
            // A later compaction hides which entry has committed the rows of its inputs.
            let is_compacted =
                is_later && matches!(source, Source::File(file) if at < file.folded_to);
            let mut each = |row: Row| match row.index {
                index if index == at.0 || source.is_loaded_at(at) => visit(row, Written::At),
                index if is_compacted && (started.0..at.0).contains(&index) => {
                    visit(row, Written::At)
                }
                index if index < at.0 => visit(row, Written::Before),
                _ => visit(row, Written::After),
            };
            let side = Side::upto(table, vec![(source, schema)], LogIndex::MAX, compared);
            self.read_side(&side, request, &mut each).await?;
        }
        Ok(())
    }
}
