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
    let Covered { history, record, .. } = &family[0];
    let is_purged = |it: &&DatasetKey| family.iter().all(|table| table.record.dataset != **it);
    let last_purged = sources.iter().filter(is_purged).map(|it| it.incarnation).max();
    // A purge removes a clone's source, but not the fingerprint that it has inherited.
    let may_be_ancestor = |source: DatasetKey| -> Result<bool, Error> {
        Ok(history.root.incarnation < source.incarnation
            && Some(source.incarnation) < last_purged
            && catalog::clone_of(view, source)?.is_none()
            && catalog::dataset(view, source, LogIndex::MAX)?
                .is_some_and(|it| it.dropped && it.fingerprint == record.fingerprint))
    };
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
    let mut found = Vec::new();
    for branch in catalog::former_branch_tables(view)? {
        if branch.ended < since
            && has_unknown_version(&branch)
            && (sources.contains(&branch.source) || may_be_ancestor(branch.source)?)
        {
            found.push(branch);
        }
    }
    Ok(found)
}

/// A covered table, as seen from the end of a branch.
struct Member<'a> {
    table: &'a Covered,
    /// Whether it has rows, or the request has its keys.
    has_keys: bool,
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
        (named, request): (DatasetKey, &Request),
    ) -> Result<Self, Error> {
        let (at, dataset) = (branch.ended, table.record.dataset);
        let (mut ancestor, has_keys) = (dataset, dataset == named || !table.sources.is_empty());
        while ancestor != branch.source {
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
        Ok(Self {
            table,
            has_keys,
            is_later: purged.is_none() || removed.is_some(),
            purged,
            removed,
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
    /// For each later table.
    after: BTreeMap<DatasetKey, BTreeSet<u128>>,
    /// Those that the merge wrote.
    merged: BTreeSet<u128>,
    /// Whether the key may have had a row when the branch ended.
    has_existed: bool,
    /// Whether a later table has an older row of it, which no merge has removed.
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
    /// Requires that the requested keys have the same rows on both sides of a possible merge.
    pub(super) async fn check_merge(
        &self,
        family: &[Covered],
        branch: &FormerBranchTable,
        (keys, request): (&[UsedKey<'_>], &Request),
        named: DatasetKey,
    ) -> Result<(), Error> {
        let keyed = |it: &Covered| it.with_requested(&it.history.present().schema);
        let Some(keyed) = family.iter().find_map(keyed) else { return Ok(()) };
        let members =
            family.iter().map(|it| Member::new(self.cx.view(), it, branch, (named, request)));
        let (mut members, at) = (members.collect::<Result<Vec<_>, _>>()?, branch.ended);
        let Some(holder) = self.holder(&mut members, branch, request).await? else { return Ok(()) };
        let compared = common_columns(family, &keyed);
        // Nothing tells whether the values of a former key were kept.
        if keys.iter().all(|it| it.is_requested())
            && Box::pin(self.keeps_rows(&members, (at, &compared), request)).await?
        {
            return Ok(());
        }
        let Member { table, ref removed, .. } = members[holder];
        Err(table.refusal(&format!(
            "the values of {} or of a former key may have been changed together with their type \
             by a merge at index {at}, and the table has rows from before that; {}",
            listed(&keyed),
            table.remedy(removed.is_none())
        )))
    }

    /// Returns the member with rows from before the end of a branch, if that may have replaced rows.
    async fn holder(
        &self,
        members: &mut [Member<'_>],
        &FormerBranchTable { source, ended: at, .. }: &FormerBranchTable,
        request: &Request,
    ) -> Result<Option<usize>, Error> {
        let has_history = members.iter().any(|it| it.is_later && it.table.record.floor < at);
        let own = members.iter().position(|it| it.removed.is_some());
        // The descendants of a purged table are all on its side.
        let lineage = |it: &Member<'_>| it.purged.unwrap_or(it.table.record.dataset);
        let lineages = BTreeSet::from_iter(members.iter().filter(|it| it.has_keys).map(lineage));
        if own.is_some() || has_history || lineages.len() < 2 {
            return Ok(own);
        }
        let (none, mut found) = (Schema { fields: vec![], key_columns: vec![] }, Vec::new());
        for (position, member) in members.iter_mut().enumerate() {
            if member.has_keys && (member.is_later || member.purged.is_some()) {
                let mut times = BTreeSet::from([Written::After]);
                let mut add = |_, written| _ = times.insert(written);
                self.read_written(member.table, (at, &none), request, &mut add).await?;
                member.is_later |= times.contains(&Written::At);
                found.push((position, member.is_later && 1 < times.len()));
            }
        }
        // A dropped branch cannot be told from a merge whose rows were all rewritten since.
        let earlier = members.iter().position(|it| it.has_keys && !it.is_later);
        let mut older = found.iter().filter(|it| it.1).map(|it| it.0);
        let Some(first) = older.clone().next() else {
            return Ok(earlier.filter(|_| !found.is_empty()));
        };
        if older.any(|it| members[it].table.record.dataset == source) {
            return Ok(earlier);
        }
        // A restore of the source may have brought the earlier rows back, under a new index.
        found.iter().for_each(|&(it, has_older)| members[it].is_later = has_older);
        Ok(earlier.or(found.iter().any(|it| !it.1).then_some(first)))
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
                let after = versions.after.entry(member.table.record.dataset).or_default();
                after.extend(is_after.then_some(row.rest));
                versions.merged.extend((is_after && written == Written::At).then_some(row.rest));
            };
            self.read_written(member.table, view, request, &mut add).await?;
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
            self.read_written(member.table, view, request, &mut discard).await?;
        }
        // Without the history, one table proves nothing about another: it may have been restored.
        let later = members.iter().filter(|it| it.is_later && it.has_keys && !has_history);
        let later = Vec::from_iter(later.map(|it| it.table.record.dataset));
        Ok(keys.values().all(|it| it.is_kept(&distinct, &later)))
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
