//! Refuses an erasure of keys that a merge below format 15 may have given to other rows. Such a
//! merge stored a branch's `USING` that kept the type as an `UPDATE` of the keys. All that is left
//! of the conversion is that the branch's table had one more schema version (ADR 0086).

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, FormerBranchTable, SchemaEntry};
use alluvium_state_machine::record::FileState;
use alluvium_types::{DatasetKey, KeyBlock, LogIndex, Schema};

use super::Eraser;
use super::changed_values::{Row, Side, common_columns};
use super::request::Request;
use super::scope::{Covered, UsedKey, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// Returns the ends of branches that may have been merges with such a conversion.
pub(super) fn suspects(
    view: &dyn View,
    family: &[Covered],
) -> Result<Vec<FormerBranchTable>, Error> {
    let (since, mut sources) = (catalog::recorded_since(view)?, BTreeSet::new());
    for table in family {
        sources.extend([table.history.root, table.record.dataset]);
        sources.extend(catalog::clone_of(view, table.record.dataset)?.map(|it| it.source));
    }
    let has_unknown_version = |branch: &FormerBranchTable| {
        let source = family.iter().find(|it| it.record.dataset == branch.source);
        let entries = source.map_or(&[][..], |it| &it.history.entries);
        let base = entries.iter().rfind(|it| it.since <= branch.started);
        // A merge need not take as many versions as the branch did, so it accounts for only one.
        let is_merged =
            |it: &[SchemaEntry]| it[1].since == branch.ended && it[0].schema != it[1].schema;
        let known =
            base.map_or(1, |it| it.version.0) + u32::from(entries.windows(2).any(is_merged));
        known < branch.schema_version.0
    };
    let mut found = catalog::former_branch_tables(view)?;
    found.retain(|it| it.ended < since && sources.contains(&it.source) && has_unknown_version(it));
    Ok(found)
}

/// A covered table, as seen from the end of a branch.
struct Member<'a> {
    table: &'a Covered,
    /// Whether it is the table that the branch may have been merged into, or a later clone of that.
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
        branch: &FormerBranchTable,
        request: &Request,
    ) -> Result<Self, Error> {
        let (at, dataset) = (branch.ended, table.record.dataset);
        let mut ancestor = dataset;
        while ancestor != branch.source {
            match catalog::clone_of(view, ancestor)? {
                Some(clone) if at <= clone.at => ancestor = clone.source,
                None if ancestor != table.history.root => break,
                // The same merge may have written to it too.
                _ => return Ok(Self { table, is_later: false, purged: None, removed: None }),
            }
        }
        let read_at = at.max(table.record.floor);
        let deleted = catalog::tombstones_after(view, dataset, LogIndex(at.0 - 1), read_at)?;
        let keys = Vec::from_iter(deleted.into_iter().filter(|it| it.0 == at).map(|it| it.1));
        let has_copied = table.sources.iter().any(|it| {
            matches!(it, Source::File(file)
                if matches!(file.state, FileState::Replaced { since, .. } if since == at))
        });
        let then = &table.history.at(at).unwrap_or(&table.history.entries[0]).schema;
        let is_requested =
            table.with_requested(then).is_some_and(|it| it == *then && request.fits(then));
        let removed = match (has_copied, keys.is_empty()) {
            (false, true) => None,
            (false, false) if is_requested => Some(Removed::Keys(keys)),
            (_, _) => Some(Removed::Unknown),
        };
        let purged = (ancestor != branch.source).then_some(ancestor);
        Ok(Self { table, is_later: purged.is_none() || removed.is_some(), purged, removed })
    }

    fn may_have_removed(&self, key: &[u8]) -> bool {
        match &self.removed {
            Some(Removed::Keys(blocks)) => blocks.iter().any(|it| it.contains(key)),
            Some(Removed::Unknown) => true,
            None => false,
        }
    }
}

/// When a row was written, relative to the end of a branch.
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
    after: BTreeSet<u128>,
    /// Those that the merge wrote.
    merged: BTreeSet<u128>,
    /// Whether the key may have had a row when the branch ended.
    has_existed: bool,
    /// Whether a later table has an older row of it, which no merge has removed.
    has_outlasted: bool,
}

impl Versions {
    /// Returns those that it has had on both sides.
    fn kept(&self) -> impl Iterator<Item = &u128> {
        self.before.intersection(if self.merged.is_empty() { &self.after } else { &self.merged })
    }
}

impl Eraser {
    /// Requires that the requested keys have the same rows on both sides of a possible merge.
    pub(super) async fn check_merge(
        &self,
        family: &[Covered],
        branch: &FormerBranchTable,
        (keys, request): (&[UsedKey<'_>], &Request),
    ) -> Result<(), Error> {
        let keyed = |it: &Covered| it.with_requested(&it.history.present().schema);
        let Some(keyed) = family.iter().find_map(keyed) else { return Ok(()) };
        let members = family.iter().map(|it| Member::new(self.cx.view(), it, branch, request));
        let (mut members, at) = (members.collect::<Result<Vec<_>, _>>()?, branch.ended);
        let Some(holder) = self.holder(&mut members, at, request).await? else { return Ok(()) };
        let compared = common_columns(family, &keyed);
        // Nothing tells whether the values of a former key were kept.
        if keys.iter().all(|it| it.is_requested())
            && Box::pin(self.keeps_rows(&members, (at, &compared), request)).await?
        {
            return Ok(());
        }
        let Member { table, is_later, .. } = members[holder];
        Err(table.refusal(&format!(
            "the values of {} or of a former key may have been changed together with their type \
             by a merge at index {at}, and the table has rows from before that; {}",
            listed(&keyed),
            table.remedy(!is_later)
        )))
    }

    /// Returns the member with rows from before the end of a branch, if that may have replaced rows.
    async fn holder(
        &self,
        members: &mut [Member<'_>],
        at: LogIndex,
        request: &Request,
    ) -> Result<Option<usize>, Error> {
        let has_rows = |it: &Member<'_>| !it.table.sources.is_empty();
        let has_history = members.iter().any(|it| it.is_later && it.table.record.floor < at);
        let own = members.iter().position(|it| it.removed.is_some());
        // The descendants of a purged table are all on its side.
        let lineage = |it: &Member<'_>| it.purged.unwrap_or(it.table.record.dataset);
        let lineages = BTreeSet::from_iter(members.iter().filter(|it| has_rows(it)).map(lineage));
        if own.is_some() || has_history || lineages.len() < 2 {
            return Ok(own);
        }
        let (none, mut found) = (Schema { fields: vec![], key_columns: vec![] }, Vec::new());
        for member in members.iter_mut().filter(|it| it.is_later || it.purged.is_some()) {
            let mut times = BTreeSet::new();
            let mut add = |_, written| _ = times.insert(written);
            self.read_written(member.table, (at, &none), request, &mut add).await?;
            member.is_later |= times.contains(&Written::At);
            found.extend(times.first().map(|oldest| (member, *oldest)));
        }
        if found.is_empty() {
            return Ok(None);
        }
        if found.iter().any(|(it, oldest)| it.is_later && *oldest < Written::After) {
            // A restore may have brought the earlier rows back.
            found.into_iter().for_each(|(it, oldest)| it.is_later &= oldest < Written::After);
        }
        // A dropped branch cannot be told from a merge whose rows were all rewritten since.
        Ok(members.iter().position(|it| !it.is_later && has_rows(it)))
    }

    /// Returns whether the row of each requested key has outlasted the merge, or has had other
    /// columns on both sides that no row that may have taken its place has had too.
    async fn keeps_rows(
        &self,
        members: &[Member<'_>],
        view: (LogIndex, &Schema),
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
                versions.after.extend(is_after.then_some(row.rest));
                versions.merged.extend((is_after && written == Written::At).then_some(row.rest));
            };
            self.read_written(member.table, view, request, &mut add).await?;
        }
        keys.retain(|_, it| it.has_existed && !(it.has_outlasted && it.merged.is_empty()));
        let mut distinct = BTreeSet::from_iter(keys.values().flat_map(Versions::kept).copied());
        for member in members {
            let mut discard = |row: Row, written| {
                let may_have_moved = match (member.is_later, written) {
                    (true, Written::Before) => {
                        member.may_have_removed(&row.key.unwrap_or_default())
                    }
                    (true, Written::At) => true,
                    (true, Written::After) => false,
                    (false, _) => !has_history,
                };
                if may_have_moved && !row.is_erased {
                    distinct.remove(&row.rest);
                }
            };
            self.read_written(member.table, view, request, &mut discard).await?;
        }
        Ok(keys.values().all(|it| it.kept().any(|rest| distinct.contains(rest))))
    }

    async fn read_written(
        &self,
        table: &Covered,
        (at, compared): (LogIndex, &Schema),
        request: &Request,
        visit: &mut (dyn FnMut(Row, Written) + Send),
    ) -> Result<(), Error> {
        for (source, schema) in table.rows() {
            let mut each = |row: Row| match row.index {
                index if index == at.0 || source.is_loaded_at(at) => visit(row, Written::At),
                index if index < at.0 => visit(row, Written::Before),
                _ => visit(row, Written::After),
            };
            let side = Side::upto((table, vec![(source, schema)]), LogIndex::MAX, compared);
            self.read_side(&side, request, &mut each).await?;
        }
        Ok(())
    }
}
