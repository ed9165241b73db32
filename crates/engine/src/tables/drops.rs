//! Dropping tables, bringing them back, and purging them.

use alluvium_state_machine::catalog;
use alluvium_types::{
    CatalogChange, CatalogFault, Command, DatasetKey, Drop, LogIndex, Rejection, Role, Step,
};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::Operation;
use crate::tables::ddl::Tables;

/// How long a dropped table is kept by default.
pub(crate) const DROP_GRACE_MS: u64 = 24 * 60 * 60 * 1_000;

impl Tables {
    pub(crate) async fn drop_dataset(
        &self,
        caller: &Caller,
        name: &str,
        purges: bool,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::Drop).await? {
            return Ok(first);
        }
        let dataset = self.proposer.target(name).await?.record.dataset;
        let trash = if purges { None } else { self.trash_of(dataset).await? };
        let command = trash.map_or(Command::Drop(Drop { dataset }), Command::Catalog);
        let index = self.proposer.propose(caller, command, &[]).await?.index;
        self.prune_purged(caller, &[dataset]).await?;
        Ok(Written { index, count: 1 })
    }

    /// Returns the change that drops a table and keeps its data, if that can be done.
    pub(crate) async fn trash_of(
        &self,
        dataset: DatasetKey,
    ) -> Result<Option<CatalogChange>, Error> {
        // Rows that are lost could never be sealed.
        let is_kept = 0 < self.drop_grace_ms
            && self.proposer.first_lost(dataset)?.is_none()
            && self.proposer.can_undrop().await?;
        let grace_ms = self.drop_grace_ms;
        Ok(is_kept.then_some(CatalogChange::Trash { dataset, grace_ms }))
    }

    /// Removes the keys and history of those tables from the metadata that have been purged.
    pub(crate) async fn prune_purged(
        &self,
        caller: &Caller,
        tables: &[DatasetKey],
    ) -> Result<(), Error> {
        for dataset in tables {
            self.inventory.jobs.wake();
            let table = catalog::dataset(self.cx.view(), *dataset, LogIndex::MAX)?;
            let Some(table) = table else { continue };
            if catalog::is_purged(self.cx.view(), &table)? {
                let pruned = self.prune(&Caller::named(&caller.actor), *dataset, table.floor).await;
                pruned.map_err(Error::after_an_entry)?;
            }
        }
        Ok(())
    }

    /// Brings back the table of this name that was dropped last.
    pub(crate) async fn undrop(
        &self,
        caller: &Caller,
        name: &str,
        condition: Option<Step>,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::CloneOrUndrop).await? {
            return Ok(first);
        }
        let (_, dataset) = *self.dropped(name).await?.last().expect("there is at least one");
        // Below format 15, apply does not check this.
        if let Some(table) = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?
            && let Some(trashed) = catalog::trashed(self.cx.view(), dataset)?
            && let Some(fault) = catalog::undrop_fault(self.cx.view(), &table, &trashed)?
        {
            return Err(Error::Rejected(Rejection::Definition(fault)));
        }
        let index =
            self.change_catalog(caller, condition, CatalogChange::Undrop { dataset }).await?;
        Ok(Written { index, count: 1 })
    }

    /// Deletes the data of all dropped tables of this name.
    pub(crate) async fn purge(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::Drop).await? {
            return Ok(first);
        }
        let (dropped, unnumbered) = (self.dropped(name).await?, Caller::named(&caller.actor));
        let mut written = Written { index: LogIndex(0), count: 0 };
        for (nth, &(dropped_at, dataset)) in (1..).zip(&dropped) {
            // The last entry has the sequence number, so that a retry does what is left.
            let caller = if nth == dropped.len() { caller } else { &unnumbered };
            let command = Command::Catalog(CatalogChange::Purge { dataset, dropped_at });
            let index = self.proposer.propose(caller, command, &[]).await?.index;
            self.prune_purged(caller, &[dataset]).await?;
            written = Written { index, count: written.count + 1 };
        }
        Ok(written)
    }

    /// Returns the dropped tables of a name, in the order of their drops. There is at least one.
    async fn dropped(&self, name: &str) -> Result<Vec<(LogIndex, DatasetKey)>, Error> {
        self.proposer.who.check_role(Role::Writer)?;
        self.proposer.linearizable().await?;
        let (view, mut found) = (self.proposer.names(), Vec::new());
        for (dataset, record) in catalog::trash(view)? {
            if view.branch().is_none() && self.cx.name_of(dataset) == name {
                found.push((record.dropped_at, dataset));
            }
        }
        found.sort();
        match found.is_empty() {
            true => {
                Err(Error::Rejected(Rejection::Catalog(CatalogFault::NotDropped(name.to_owned()))))
            }
            false => Ok(found),
        }
    }
}
