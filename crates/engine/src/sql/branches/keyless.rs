//! The three-way merge of the rows of a table without a key.
//!
//! Its rows cannot be named, so the branch either appends rows or replaces all of them.

use alluvium_query::{HashJoin, Hashes, Pairing, Spool};
use alluvium_rows::conform;
use arrow::buffer::BooleanBuffer;
use futures::TryStreamExt;

use super::columns::Side;
use super::diff::Report;
use super::rows::{Comparison, Fingerprint, RowChanges, RowHash, Rows};
use crate::error::Error;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::spilling::{read_batches, select, sized};

/// The rows of one side, compared with those of the base.
struct Difference {
    rows: Spool,
    is_new: BooleanBuffer,
    /// Whether the base has a row that the side lacks.
    is_replaced: bool,
    base: Fingerprint,
}

async fn difference(comparison: &Comparison<'_>, side: Side) -> Result<Difference, Error> {
    let (tables, is_feed) =
        (&comparison.executor.tables, side == Side::Branch && comparison.writes.are_in_feed);
    let mut batches =
        if is_feed { comparison.feed().await? } else { comparison.rows_of(side).await? };
    let (mut rows, mut base) = (Spool::default(), Fingerprint::default());
    while let Some(batch) = batches.try_next().await? {
        rows.push(batch);
        tables.spill(&mut rows).await?;
    }
    if is_feed {
        return Ok(Difference {
            is_new: BooleanBuffer::new_set(rows.len()),
            rows,
            is_replaced: false,
            base,
        });
    }
    let (mut own, mut batches) = (Hashes::default(), read_batches(rows.clone()));
    while let Some(part) = comparison.next(side, &mut batches).await? {
        own.extend(part.hashes().iter().map(|it| it.as_on(side, comparison.columns)));
        tables.spill(&mut own).await?;
    }
    let (mut join, mut batches) = (HashJoin::new(own), comparison.rows_of(Side::Base).await?);
    while let Some(part) = comparison.next(Side::Base, &mut batches).await? {
        for hash in part.hashes() {
            base.add(hash.merged);
            join.probe([hash.as_on(side, comparison.columns)]);
        }
        tables.spill(&mut join).await?;
    }
    let (is_old, is_kept) = sized(join.size(), move || join.finish(Pairing::OneToOne)).await?;
    Ok(Difference {
        rows,
        is_new: !&is_old,
        is_replaced: is_kept.count_set_bits() < is_kept.len(),
        base,
    })
}

pub(super) async fn compare(
    comparison: &Comparison<'_>,
    report: &mut Report,
) -> Result<RowChanges, Error> {
    let mut changes = RowChanges { keys_read: Some(KeyList::default()), ..RowChanges::default() };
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
    let Difference { rows: all, is_new, is_replaced, base } =
        difference(comparison, Side::Branch).await?;
    let (columns, mut all, mut is_new) = (comparison.columns, read_batches(all), is_new.iter());
    let (mut branch, mut lost_column, mut rows) = (Fingerprint::default(), None, Spool::default());
    while let Some(part) = comparison.next(Side::Branch, &mut all).await? {
        let mut is_written = |hash: RowHash| {
            branch.add(hash.merged);
            let is_new = is_new.next() == Some(true);
            lost_column = lost_column.or(hash.dropped.first().filter(|_| is_new).map(|it| it.0));
            is_new || is_replaced
        };
        let written = part.select(part.hashes().into_iter().map(&mut is_written).collect())?.batch;
        if 0 < written.num_rows() {
            rows.push(conform(&written, &columns.merged)?);
            comparison.executor.tables.spill(&mut rows).await?;
        }
    }
    if let Some((reason, detail)) = lost_column.map(|column| comparison.lost_value(column)) {
        report.conflict(reason, detail);
    }
    let is_changed = is_replaced || !rows.is_empty();
    let mut changes = RowChanges { is_changed, ..RowChanges::default() };
    if is_replaced && !replaces_main(comparison, base, branch, report).await? {
        return Ok(changes);
    }
    report.summary.inserted = rows.len() as u64;
    (changes.is_truncated, changes.keys_read) =
        (is_replaced, (!is_replaced).then(KeyList::default));
    match !is_replaced && comparison.has_new_defaults && columns.unaltered == Some(Side::Branch) {
        true => changes.incomplete = rows,
        false => changes.rows = rows,
    }
    Ok(changes)
}

/// Returns whether the branch's rows have to take the place of those of the main branch.
async fn replaces_main(
    comparison: &Comparison<'_>,
    base: Fingerprint,
    branch: Fingerprint,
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
    let Difference { rows, is_new, .. } = difference(comparison, Side::Main).await?;
    let new = select(rows, is_new).await?;
    let (has_new, mut lost_column) = (!new.is_empty(), None);
    let search = |rows: Rows| {
        lost_column =
            lost_column.or(rows.hashes().iter().find_map(|hash| Some(hash.dropped.first()?.0)));
        Ok(())
    };
    comparison.read(Side::Main, read_batches(new), search).await?;
    if let Some((reason, detail)) = lost_column.map(|column| comparison.lost_value(column)) {
        report.conflict(reason, detail);
    } else if has_new && comparison.has_new_defaults {
        report.conflict("a column with a default was added on the branch, and rows on main", None);
    }
    Ok(())
}
