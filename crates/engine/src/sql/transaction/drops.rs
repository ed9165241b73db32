//! Dropping tables and indexes in a transaction, and with them the steps that are moot then.

use std::sync::Arc;

use alluvium_query::Missed;
use alluvium_state_machine::{Preview, catalog};
use alluvium_types::{
    DatasetKey, Definition, Drop, IndexFault, LogIndex, Object, Rejection, SequenceChange, Step,
};

use super::Transaction;
use super::define::{dropped_table, table_of};
use super::sequences::sequence_of;
use crate::error::Error;
use crate::tables::write::is_new;

impl Transaction {
    pub(super) async fn drop_table(&mut self, name: &str, purges: bool) -> Result<(), Error> {
        self.check_not_frame(name)?;
        let dataset = self.target(name)?.record.dataset;
        let is_kept = !purges && !is_new(dataset);
        let trash = if is_kept { self.executor.tables.trash_of(dataset).await? } else { None };
        self.push(trash.map_or(Step::Drop(Drop { dataset }), Step::Catalog))?;
        self.truncate(dataset);
        Arc::make_mut(&mut self.pending).forget(dataset);

        self.steps.retain(|it| !matches!(it.step, Step::CreateIndex(table, _) if table == dataset));
        let rewrites = |step: &Step| matches!(step, Step::Reshape(it) if it.dataset == dataset && it.rewrites());
        if !is_new(dataset) && !self.steps.iter().any(|it| rewrites(&it.step)) {
            return Ok(());
        }
        // A rewrite would leave the table without rows for `UNDROP`, so it is dropped as it was.
        let mut unused = Vec::new();
        for (id, change) in self.steps.iter().filter_map(|it| sequence_of(&it.step)) {
            let is_gone = catalog::sequence(&self.catalog(), id)?.is_none_or(|it| it.is_dropped);
            unused.extend((is_gone && matches!(change, SequenceChange::Create(..))).then_some(id));
        }
        let stays = |step: &Step| {
            let renames = matches!(step, Step::Define(Definition::Rename(Object::Dataset(_), _)));
            !is_new(dataset) && (renames || dropped_table(step).is_some())
        };
        self.forget(|step| {
            (table_of(step) == Some(dataset) && !stays(step))
                || sequence_of(step).is_some_and(|it| unused.contains(&it.0))
        })
    }

    /// Drops the tables of `ON COMMIT DROP`.
    pub(super) async fn drop_ended(&mut self) -> Result<(), Error> {
        let ended =
            self.steps.iter().filter(|it| it.ends_at_commit).filter_map(|it| table_of(&it.step));
        for dataset in Vec::<DatasetKey>::from_iter(ended) {
            let table = self.table(dataset)?.record;
            if !table.dropped {
                self.drop_table(table.name.as_str(), true).await?;
            }
        }
        Ok(())
    }

    /// Drops an index that this transaction has created in one of the schemas `missed`, or else
    /// that of `table`. Returns how many indexes it has dropped.
    pub(super) fn drop_index(
        &mut self,
        name: String,
        table: Option<DatasetKey>,
        missed: Missed,
        if_exists: bool,
    ) -> Result<u64, Error> {
        let created = |step: &Step| {
            let Step::CreateIndex(table, index) = step else { return None };
            (index.name.as_ref() == Some(&name)).then_some(*table)
        };
        let (view, mut own, mut elsewhere) = (self.catalog(), Vec::new(), Vec::new());
        for dataset in self.steps.iter().filter_map(|it| created(&it.step)) {
            let Some(record) = catalog::dataset(&view, dataset, LogIndex::MAX)? else { continue };
            let schema = catalog::index_schema(&view, &record)?.unwrap_or("public");
            match missed.schemas.iter().position(|it| it == schema) {
                Some(nth) => own.push((nth, dataset)),
                None => elsewhere.push(dataset),
            }
        }
        if let ([only], None, true) = (&elsewhere[..], table, missed.is_everywhere) {
            own.push((usize::MAX, *only));
        }
        match (own.into_iter().min_by_key(|(nth, _)| *nth), table) {
            (Some((_, dataset)), _) => self.steps.retain(|it| created(&it.step) != Some(dataset)),
            (None, Some(dataset)) => {
                self.push(Step::Define(Definition::DropIndex(dataset, name)))?
            }
            (None, None) if if_exists => {
                self.executor.notify(missed.notice);
                return Ok(0);
            }
            (None, None) => {
                return Err(Error::Rejected(Rejection::Index {
                    name,
                    reason: IndexFault::NotFound,
                }));
            }
        }
        Ok(1)
    }

    /// Removes the steps of an object that was created and dropped, unless others depend on them.
    pub(super) fn forget(&mut self, is_own: impl Fn(&Step) -> bool) -> Result<(), Error> {
        let others = self.steps.iter().map(|it| &it.step).filter(|step| !is_own(step));
        if let Some(preview) = self.replay(others)? {
            Arc::make_mut(&mut self.pending).catalog = Arc::new(preview);
            self.steps.retain(|it| !is_own(&it.step));
        }
        Ok(())
    }

    /// Returns the preview of some steps, unless one of them is rejected.
    fn replay<'a>(&self, steps: impl Iterator<Item = &'a Step>) -> Result<Option<Preview>, Error> {
        let mut preview = Preview::new(self.at);
        for step in steps {
            if preview.apply(self.executor.proposer.names(), step)?.is_some() {
                return Ok(None);
            }
        }
        Ok(Some(preview))
    }
}
