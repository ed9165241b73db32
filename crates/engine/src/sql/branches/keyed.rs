//! The three-way merge of the rows of a table with a key.
//!
//! A key stands for all rows that have it, and two versions of it are equal if they have the same
//! rows, in any order. Only the keys that may have changed are held in memory. The branch's change
//! feed names them; where there is no feed, sums over buckets of keys narrow them down. If they
//! are too many, all versions are partitioned by key into spill files.

use std::collections::BTreeMap;

use alluvium_query::Spool;
use alluvium_rows::{KeyEncoder, adapt};
use arrow::array::RecordBatch;
use futures::TryStreamExt;
use xxhash_rust::xxh3::xxh3_64;

use super::columns::Side;
use super::diff::Report;
use super::rows::{Budget, Comparison, Fingerprint, RowChanges, Rows, keys_of, selected};
use crate::error::Error;
use crate::sql::transaction::buffer::Batches;
use crate::tables::write::key_list::{KeyList, key_hashes};
use crate::tables::write::spilling::read_batches;

/// What the entry of a key takes beside the key, and a value of a dropped column in it.
const KEY_BYTES: u64 = 192;
const VALUE_BYTES: u64 = 32;
const BUCKETS: usize = 1 << 20;
/// The partitions of one split, the rows above which one is split again, and how often.
const PARTITIONS: usize = 16;
const PARTITION_ROWS_MAX: usize = 500_000;
const SPLITS_MAX: u64 = 6;

/// The rows of some keys, by [`Side`].
type Partition = [Spool; 3];

/// The versions of one key.
#[derive(Default)]
struct Versions {
    /// By [`Side`].
    rows: [Fingerprint; 3],
    /// The values of the base in dropped columns.
    old_values: Vec<(usize, u128)>,
    /// A dropped column in which a side has another value.
    lost_column: Option<usize>,
}

/// Whose rows a key gets.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Choice {
    side: Side,
    needs_defaults: bool,
}

/// The keys that may have changed.
struct Candidates<'a> {
    comparison: &'a Comparison<'a>,
    encoder: KeyEncoder,
    keys: BTreeMap<Vec<u8>, Versions>,
    /// For each side that was scanned, what it has changed of the sum of each bucket.
    differences: Vec<Vec<u128>>,
    /// The rows that may be written.
    rows: Vec<(Side, RecordBatch)>,
    budget: Budget,
    /// Whether every key is a candidate.
    is_all: bool,
}

pub(super) async fn compare(
    comparison: &Comparison<'_>,
    report: &mut Report,
) -> Result<RowChanges, Error> {
    let mut changes = RowChanges { keys_read: Some(KeyList::default()), ..RowChanges::default() };
    let mut open = vec![(None::<Partition>, 0)];
    while let Some((partition, splits)) = open.pop() {
        let may_split = splits < SPLITS_MAX;
        if !may_split || partition.iter().flatten().all(|rows| rows.len() <= PARTITION_ROWS_MAX) {
            match candidates(comparison, partition.as_ref()).await {
                Err(
                    Error::TooLarge { .. } | Error::Query(alluvium_query::Error::Memory { .. }),
                ) if may_split => {}
                found => {
                    found?.decide(report, &mut changes).await?;
                    continue;
                }
            }
        }
        let parts = split(comparison, partition.as_ref(), splits).await?;
        open.extend(parts.into_iter().map(|it| (Some(it), splits + 1)));
    }
    Ok(changes)
}

/// The base comes first, because the others are checked against it.
fn sides(comparison: &Comparison<'_>) -> &'static [Side] {
    if comparison.main.is_some() {
        &[Side::Base, Side::Branch, Side::Main]
    } else {
        &[Side::Base, Side::Branch]
    }
}

async fn rows_of(
    comparison: &Comparison<'_>,
    partition: Option<&Partition>,
    side: Side,
) -> Result<Batches, Error> {
    match partition {
        Some(rows) => Ok(read_batches(rows[side as usize].clone())),
        None => comparison.rows_of(side).await,
    }
}

/// Splits a partition, or the whole table.
async fn split(
    comparison: &Comparison<'_>,
    partition: Option<&Partition>,
    splits: u64,
) -> Result<Vec<Partition>, Error> {
    let (columns, tables, mut parts) =
        (comparison.columns, &comparison.executor.tables, vec![Partition::default(); PARTITIONS]);
    for &side in sides(comparison) {
        let mut batches = rows_of(comparison, partition, side).await?;
        while let Some(batch) = batches.try_next().await? {
            let hashes =
                key_hashes(&columns.merged, &adapt(&batch, columns.of(side), &columns.merged)?)?;
            for (nth, part) in (0..).zip(&mut parts) {
                let is_own =
                    hashes.iter().map(|hash| (hash >> (8 * splits)) % PARTITIONS as u128 == nth);
                part[side as usize].push(selected(&batch, is_own.collect())?);
                tables.spill(&mut part[side as usize]).await?;
            }
        }
        for part in &mut parts {
            tables.spill_now(&mut part[side as usize]).await?;
        }
    }
    Ok(parts)
}

async fn candidates<'a>(
    comparison: &'a Comparison<'a>,
    partition: Option<&Partition>,
) -> Result<Candidates<'a>, Error> {
    let mut found = Candidates {
        comparison,
        encoder: KeyEncoder::new(&comparison.columns.merged)?,
        keys: BTreeMap::new(),
        differences: Vec::new(),
        rows: Vec::new(),
        budget: Budget::default(),
        is_all: partition.is_some(),
    };
    match (comparison.writes.has_any && !found.is_all, comparison.writes.are_in_feed) {
        (true, true) => {
            comparison
                .read(Side::Branch, comparison.feed().await?, |rows| found.add_keys(&rows))
                .await?
        }
        (true, false) => found.add_buckets(Side::Branch).await?,
        (false, _) => {}
    }
    if comparison.affects_main() && !found.is_all {
        found.add_buckets(Side::Main).await?;
    }
    if found.is_all || !found.keys.is_empty() || !found.differences.is_empty() {
        for &side in sides(comparison) {
            comparison
                .read(side, rows_of(comparison, partition, side).await?, |rows| {
                    found.add_rows(side, &rows)
                })
                .await?;
        }
    }
    Ok(found)
}

fn bucket_of(key: &[u8]) -> usize {
    usize::try_from(xxh3_64(key) % BUCKETS as u64).expect("it is below the number of buckets")
}

impl Candidates<'_> {
    fn entry(&mut self, key: Vec<u8>) -> Result<&mut Versions, Error> {
        if !self.keys.contains_key(&key) {
            self.budget.take(KEY_BYTES + key.len() as u64)?;
        }
        Ok(self.keys.entry(key).or_default())
    }

    fn add_keys(&mut self, rows: &Rows) -> Result<(), Error> {
        let mut keys = keys_of(&self.encoder, &rows.batch)?.into_iter();
        keys.try_for_each(|key| self.entry(key).map(drop))
    }

    async fn add_buckets(&mut self, side: Side) -> Result<(), Error> {
        let (comparison, encoder, mut sums) =
            (self.comparison, &self.encoder, vec![0_u128; BUCKETS]);
        for (read, sign) in [(side, 1), (Side::Base, u128::MAX)] {
            let add = |rows: Rows| {
                for (key, hash) in keys_of(encoder, &rows.batch)?.iter().zip(rows.hashes()) {
                    let (sum, hash) =
                        (&mut sums[bucket_of(key)], hash.as_on(side, comparison.columns));
                    *sum = sum.wrapping_add(hash.wrapping_mul(sign));
                }
                Ok(())
            };
            comparison.scan(read, add).await?;
        }
        self.differences.push(sums);
        Ok(())
    }

    fn add_rows(&mut self, side: Side, rows: &Rows) -> Result<(), Error> {
        let mut keys = keys_of(&self.encoder, &rows.batch)?;
        let is_candidate = |key: &Vec<u8>| {
            self.is_all
                || self.keys.contains_key(key)
                || self.differences.iter().any(|sums| sums[bucket_of(key)] != 0)
        };
        let chosen = Vec::from_iter(keys.iter().map(is_candidate));
        let mut is_chosen = chosen.iter();
        keys.retain(|_| is_chosen.next() == Some(&true));
        let (rows, mut is_kept) = (rows.select(chosen)?, Vec::new());
        let fills_main = self.comparison.has_new_defaults && self.comparison.affects_main();
        for (key, hash) in keys.into_iter().zip(rows.hashes()) {
            if side == Side::Base {
                self.budget.take(VALUE_BYTES * hash.dropped.len() as u64)?;
            }
            let versions = self.entry(key)?;
            versions.rows[side as usize].add(hash.merged);
            if side == Side::Base {
                versions.old_values.extend(hash.dropped);
            } else if let Some((column, _)) =
                hash.dropped.iter().find(|value| !versions.old_values.contains(value))
            {
                versions.lost_column = Some(*column);
            }
            let is_new = versions.rows[Side::Base as usize].count == 0;
            is_kept.push(side == Side::Branch || (side == Side::Main && fills_main && is_new));
        }
        if is_kept.contains(&true) {
            let merged = &self.comparison.columns.merged;
            self.rows.push((side, self.budget.keep(&selected(&rows.batch, is_kept)?, merged)?));
        }
        Ok(())
    }

    async fn decide(self, report: &mut Report, changes: &mut RowChanges) -> Result<(), Error> {
        let Self { comparison, encoder, keys, rows, .. } = self;
        let (tables, mut keys_read) = (&comparison.executor.tables, Vec::new());
        let mut choices = BTreeMap::new();
        for (key, Versions { rows: [base, branch, main], lost_column, .. }) in keys {
            let main = if comparison.main.is_some() { main } else { base };
            let gets_defaults = |side| {
                let is_new = base.count == 0 && comparison.has_new_defaults;
                is_new && comparison.columns.unaltered == Some(side)
            };
            keys_read.extend((branch != base).then(|| key.clone()));
            let side = if let Some(column) = lost_column {
                let (reason, detail) = comparison.lost_value(column);
                report.key_conflict(encoder.describe(&key)?, reason, detail);
                continue;
            } else if branch == main || (branch == base && !gets_defaults(Side::Main)) {
                continue;
            } else if branch == base {
                Side::Main
            } else if main == base {
                Side::Branch
            } else {
                let reason = match (base.count, branch.count, main.count) {
                    (0, ..) => "inserted on both",
                    (_, 0, _) => "deleted on the branch, updated on main",
                    (_, _, 0) => "updated on the branch, deleted on main",
                    _ => "updated on both",
                };
                report.key_conflict(encoder.describe(&key)?, reason, None);
                continue;
            };
            match (main.count, side == Side::Branch && branch.count == 0) {
                (0, _) => report.summary.inserted += 1,
                (_, true) => report.summary.deleted += 1,
                (_, false) => report.summary.updated += 1,
            }
            choices.insert(key, Choice { side, needs_defaults: gets_defaults(side) });
        }
        for (side, batch) in rows {
            let keys = keys_of(&encoder, &batch)?;
            let chosen = |needs_defaults| {
                let choice = Choice { side, needs_defaults };
                selected(&batch, keys.iter().map(|key| choices.get(key) == Some(&choice)).collect())
            };
            changes.rows.push(chosen(false)?);
            changes.incomplete.push(chosen(true)?);
            tables.spill(&mut changes.rows).await?;
            tables.spill(&mut changes.incomplete).await?;
        }
        changes.is_changed |= !keys_read.is_empty();
        tables.extend_keys(changes.keys_read.get_or_insert_default(), &keys_read).await?;
        tables.extend_keys(&mut changes.keys, &Vec::from_iter(choices.into_keys())).await
    }
}
