//! `ON CONFLICT` on unique constraints: which proposed rows conflict, and with which existing ones.

use std::collections::BTreeSet;

use alluvium_query::{Modification, Spool};
use arrow::buffer::BooleanBuffer;
use futures::TryStreamExt as _;
use xxhash_rust::xxh3::xxh3_128;

use super::buffer::filtered;
use super::{Transaction, check_bytes};
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::write::constraints::UniqueValues;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::spilling::read_batches;

/// What a value of a proposed row takes in memory.
const VALUE_BYTES: u64 = 96;

/// What becomes of the rows of `INSERT .. ON CONFLICT`.
pub(super) struct Conflicts {
    /// The rows of the table that one of them conflicts with.
    pub(super) existing: Spool,
    /// Which of them conflict with one of those.
    pub(super) is_taken: BooleanBuffer,
    /// Which of them are inserted.
    pub(super) is_new: BooleanBuffer,
    /// Whether two of them have the same value.
    pub(super) has_repeat: bool,
}

impl Transaction {
    /// A row is inserted unless one of its values is taken, also by an earlier row that is inserted.
    pub(super) async fn conflicts_on_unique(
        &mut self,
        target: &Target,
        change: &Modification,
        rows: &Spool,
    ) -> Result<Conflicts, Error> {
        check_bytes(
            "input of ON CONFLICT on a unique constraint (in bytes)",
            (rows.len() * change.arbiters.len()) as u64 * VALUE_BYTES,
        )?;
        self.depend_on_read(target.record.dataset, None).await?;
        let (mut existing, mut taken, mut values) = (Spool::default(), BTreeSet::new(), Vec::new());
        for columns in &change.arbiters {
            let encoding = UniqueValues::new("", columns, &target.schema)?;
            let hashes = |rows: &_| {
                Ok::<_, Error>(Vec::from_iter(
                    encoding.of(rows)?.into_iter().map(|it| Some(xxh3_128(&it?))),
                ))
            };
            let (mut own, mut proposed, mut batches) =
                (Vec::new(), KeyList::default(), read_batches(rows.clone()));
            while let Some(batch) = batches.try_next().await? {
                own.extend(hashes(&batch)?);
                self.executor.tables.extend_keys(&mut proposed, &encoding.present(&batch)?).await?;
            }
            let wanted = BTreeSet::from_iter(own.iter().flatten().copied());
            let mut batches = self.scan(target, &self.seen(), encoding.part(&proposed)).await?;
            while let Some(batch) = batches.try_next().await? {
                let found = Vec::from_iter(
                    hashes(&batch)?.into_iter().map(|it| it.filter(|it| wanted.contains(it))),
                );
                taken.extend(found.iter().flatten());
                existing.push(filtered(&batch, found.iter().map(Option::is_some).collect())?);
                self.executor.tables.spill(&mut existing).await?;
                self.advance(0, existing.is_spilled()).await?;
            }
            values.push(own);
        }
        let of_row = |row: usize| values.iter().filter_map(move |own| own[row]);
        let is_taken: BooleanBuffer =
            (0..rows.len()).map(|row| of_row(row).any(|it| taken.contains(&it))).collect();
        let mut seen = BTreeSet::new();
        let has_repeat = !values.iter().flatten().flatten().all(|value| seen.insert(*value));
        let mut insert = |row| {
            let is_free = of_row(row).all(|it| !taken.contains(&it));
            taken.extend(of_row(row).filter(|_| is_free));
            is_free
        };
        let is_new = (0..rows.len()).map(&mut insert).collect();
        Ok(Conflicts { existing, is_taken, is_new, has_repeat })
    }

    pub(super) async fn conflicts_on_key(
        &mut self,
        target: &Target,
        rows: &Spool,
    ) -> Result<Conflicts, Error> {
        let keys = self.executor.tables.key_list(&target.schema, rows).await?;
        let (is_first, repeat) = keys.distinct().await?;
        let (existing, is_taken) = self.rows_of_keys(target, &keys).await?;
        self.depend_on_read(target.record.dataset, Some(keys)).await?;
        Ok(Conflicts {
            existing,
            is_new: &is_first & &!&is_taken,
            is_taken,
            has_repeat: repeat.is_some(),
        })
    }
}
