//! The three-way merge of the rows of a table without a key.
//!
//! Its rows cannot be named, so the branch either appends rows or replaces all of them.

use alluvium_rows::{conform, slice_bytes};

use super::columns::Side;
use super::diff::Report;
use super::rows::{Budget, Comparison, Fingerprint, RowChanges, RowHash, Rows};
use crate::error::Error;

/// A multiset of row hashes.
struct Unmatched {
    /// Sorted.
    hashes: Vec<u128>,
    /// How many of each run of equal hashes have been taken, at its first position.
    taken: Vec<usize>,
}

impl Unmatched {
    const ROW_BYTES: u64 = 24;

    fn new(mut hashes: Vec<u128>) -> Self {
        hashes.sort_unstable();
        Self { taken: vec![0; hashes.len()], hashes }
    }

    /// Removes one occurrence of a hash. Returns whether there was one.
    fn take(&mut self, hash: u128) -> bool {
        let first = self.hashes.partition_point(|it| *it < hash);
        let Some(taken) = self.taken.get_mut(first) else { return false };
        let is_left = self.hashes.get(first + *taken) == Some(&hash) && self.hashes[first] == hash;
        *taken += usize::from(is_left);
        is_left
    }
}

pub(super) async fn compare(
    comparison: &Comparison<'_>,
    report: &mut Report,
) -> Result<RowChanges, Error> {
    let mut changes = RowChanges { keys_read: Some(Vec::new()), ..RowChanges::default() };
    if comparison.writes.has_any {
        changes = compare_branch(comparison, report).await?;
    }
    if comparison.affects_main() && !report.has_conflict() {
        check_main(comparison, report).await?;
    }
    Ok(changes)
}

async fn compare_branch(
    comparison: &Comparison<'_>,
    report: &mut Report,
) -> Result<RowChanges, Error> {
    let (columns, mut all, mut budget) = (comparison.columns, Vec::new(), Budget::default());
    let keep = |rows: Rows| {
        budget.take(slice_bytes(&rows.batch))?;
        all.push(rows);
        Ok(())
    };
    let (mut base, mut is_replaced) = (Fingerprint::default(), false);
    let mut new = None;
    if comparison.writes.are_in_feed {
        comparison.scan_feed(keep).await?;
    } else {
        comparison.scan(Side::Branch, keep).await?;
        let hashes = all.iter().flat_map(Rows::hashes).map(|it| it.as_on(Side::Branch, columns));
        let new = new.insert(Unmatched::new(hashes.collect()));
        let subtract = |rows: Rows| {
            for hash in rows.hashes() {
                base.add(hash.merged);
                is_replaced |= !new.take(hash.as_on(Side::Branch, columns));
            }
            Ok(())
        };
        comparison.scan(Side::Base, subtract).await?;
    }
    let (mut branch, mut lost_column, mut rows) = (Fingerprint::default(), None, Vec::new());
    for part in all {
        let mut is_written = |hash: RowHash| {
            branch.add(hash.merged);
            let is_new = new.as_mut().is_none_or(|new| new.take(hash.as_on(Side::Branch, columns)));
            lost_column = lost_column.or(hash.dropped.first().filter(|_| is_new).map(|it| it.0));
            is_new || is_replaced
        };
        let written = part.select(part.hashes().into_iter().map(&mut is_written).collect())?.batch;
        if 0 < written.num_rows() {
            rows.push(conform(&written, &columns.merged)?);
        }
    }
    if let Some((reason, detail)) = lost_column.map(|column| comparison.lost_value(column)) {
        report.conflict(reason, detail);
    }
    let is_changed = is_replaced || !rows.is_empty();
    let mut changes = RowChanges { is_changed, ..RowChanges::default() };
    if is_replaced && !replaces_main(comparison, (base, branch), report).await? {
        return Ok(changes);
    }
    report.summary.inserted = rows.iter().map(|rows| rows.num_rows() as u64).sum();
    (changes.is_truncated, changes.keys_read) = (is_replaced, (!is_replaced).then(Vec::new));
    match !is_replaced && comparison.has_new_defaults && columns.unaltered == Some(Side::Branch) {
        true => changes.incomplete = rows,
        false => changes.rows = rows,
    }
    Ok(changes)
}

/// Returns whether the branch's rows have to take the place of those of the main branch.
async fn replaces_main(
    comparison: &Comparison<'_>,
    (base, branch): (Fingerprint, Fingerprint),
    report: &mut Report,
) -> Result<bool, Error> {
    let mut main = base;
    if comparison.main.is_some() {
        main = Fingerprint::default();
        let add = |rows: Rows| {
            rows.hashes().into_iter().for_each(|hash| main.add(hash.merged));
            Ok(())
        };
        comparison.scan(Side::Main, add).await?;
    }
    if main != base && main != branch {
        report.conflict("truncated on the branch, changed on main", None);
    }
    Ok(main != branch)
}

/// Looks for new rows of the main branch that would lose a value, or lack a default.
async fn check_main(comparison: &Comparison<'_>, report: &mut Report) -> Result<(), Error> {
    let (columns, mut hashes, mut budget) = (comparison.columns, Vec::new(), Budget::default());
    let collect = |rows: Rows| {
        hashes.extend(rows.hashes().iter().map(|it| it.as_on(Side::Main, columns)));
        budget.take(Unmatched::ROW_BYTES * rows.batch.num_rows() as u64)
    };
    comparison.scan(Side::Base, collect).await?;
    let (mut base, mut has_new, mut lost_column) = (Unmatched::new(hashes), false, None);
    let subtract = |rows: Rows| {
        for hash in rows.hashes() {
            if !base.take(hash.as_on(Side::Main, columns)) {
                has_new = true;
                lost_column = lost_column.or(hash.dropped.first().map(|it| it.0));
            }
        }
        Ok(())
    };
    comparison.scan(Side::Main, subtract).await?;
    if let Some((reason, detail)) = lost_column.map(|column| comparison.lost_value(column)) {
        report.conflict(reason, detail);
    } else if has_new && comparison.has_new_defaults {
        report.conflict("a column with a default was added on the branch, and rows on main", None);
    }
    Ok(())
}
