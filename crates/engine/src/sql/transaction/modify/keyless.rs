//! Changes the rows of a table without a key, by copy on write.
//!
//! A data file with a changed row is removed, and its other rows are added again. Unsealed rows
//! cannot be removed alone: the table is sealed first, or else all of it is copied.

use std::sync::Arc;

use alluvium_query::{Modification, Part, Pending};
use alluvium_rows::slice_bytes;
use alluvium_state_machine::catalog;
use futures::StreamExt as _;

use super::{Changes, Done, finish, table_rows};
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::transaction::{StatementOutput, Transaction, check_bytes, is_new};

/// The rows in files up to which a copy of the whole table is cheaper than a seal.
const COPIED_ROWS_MAX: u64 = 8_192;

impl Transaction {
    pub(super) async fn modify_keyless(
        &mut self,
        target: &Target,
        change: &Modification,
        (seen, mut changes): (Arc<Pending>, Changes),
    ) -> Result<StatementOutput, Error> {
        let (dataset, mut done) = (target.record.dataset, Done::default());
        let (parts, file_rows) = self.parts_of(target)?;
        if !change.is_row_by_row {
            self.evaluate((target, change), &seen, &mut changes).await?;
        }
        let (own, mut copies_all) = (Arc::make_mut(&mut self.pending).take_rows(dataset), false);
        self.bytes = self.bytes.saturating_sub(own.iter().map(slice_bytes).sum());
        for part in parts {
            if change.is_row_by_row {
                let only = Arc::new(seen.restricted(dataset, part.clone()));
                self.evaluate((target, change), &only, &mut changes).await?;
            }
            let is_changed = 0 < changes.matches.left()
                && (change.is_row_by_row
                    || self.has_match(target, (&seen, &part), &changes).await?);
            if is_changed && part == Part::Unsealed {
                self.begin_copy(target, file_rows)?;
                copies_all = true;
            }
            if let (Part::File(file), true, false) = (&part, is_changed, copies_all) {
                Arc::make_mut(&mut self.pending).remove_file(dataset, *file);
            }
            if is_changed || copies_all || (part == Part::Uncommitted && !own.is_empty()) {
                let mut rows = self.scan(target, &seen, part).await?;
                while let Some(batch) = rows.next().await {
                    let kept = changes.matches.remove_from(&table_rows(
                        &batch?,
                        &target.schema,
                        &[],
                        &self.mode()?,
                    )?)?;
                    self.add_final(target, kept).await?;
                }
            }
            if change.is_row_by_row {
                self.add_changed(std::mem::take(&mut changes), (target, change), &mut done).await?;
            }
        }
        self.add_changed(changes, (target, change), &mut done).await?;
        Ok((done.count, self.returned_by(change, target, done.shown).await?))
    }

    /// Returns the parts of a table, the unsealed rows first, and the number of rows in its files.
    fn parts_of(&self, target: &Target) -> Result<(Vec<Part>, u64), Error> {
        let dataset = target.record.dataset;
        if is_new(dataset) || self.pending.of(dataset).is_some_and(|changed| changed.is_all) {
            return Ok((vec![Part::Uncommitted], 0));
        }
        let mut files = catalog::current_files(self.executor.cx.view(), dataset, self.at)?;
        files.retain(|file| file.is_live() && self.pending.shows_file(dataset, file.file));
        let rows = files.iter().filter_map(|file| file.attested()).map(|file| file.rows).sum();
        let files = files.iter().map(|file| Part::File(file.file));
        // The last scan also fails if an expiry has taken some of the files from the list.
        Ok(([Part::Unsealed].into_iter().chain(files).chain([Part::Uncommitted]).collect(), rows))
    }

    async fn has_match(
        &self,
        target: &Target,
        (seen, part): (&Pending, &Part),
        changes: &Changes,
    ) -> Result<bool, Error> {
        let mut rows = self.scan(target, seen, part.clone()).await?;
        while let Some(batch) = rows.next().await {
            if changes.matches.is_any_of(&table_rows(&batch?, &target.schema, &[], &self.mode()?)?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes all committed rows, which conflicts with every concurrent write.
    fn begin_copy(&mut self, target: &Target, file_rows: u64) -> Result<(), Error> {
        if let Some(alone) = self.alone.as_mut().filter(|alone| alone.may_seal)
            && (COPIED_ROWS_MAX < file_rows || alone.has_conflicted)
        {
            alone.wants_seal = true;
            return Err(Error::Contended { tries: 1 });
        }
        self.depend_on(target.record.dataset)?;
        Arc::make_mut(&mut self.pending).remove_committed(target.record.dataset);
        Ok(())
    }

    async fn add_changed(
        &mut self,
        changes: Changes,
        (target, change): (&Target, &Modification),
        total: &mut Done,
    ) -> Result<(), Error> {
        let (mut done, added) = finish(changes, (target, change))?;
        total.count += done.count;
        total.shown.append(&mut done.shown);
        check_bytes(total.shown.iter().map(slice_bytes).sum())?;
        for rows in added {
            self.add_final(target, rows).await?;
        }
        Ok(())
    }
}
