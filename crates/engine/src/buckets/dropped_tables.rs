//! The dropped tables of a bucket that is being removed. They must not stand in its way.

use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::{
    BucketName, CatalogChange, Command, Expire, LogIndex, Outcome, Role, bucket_of,
};

use crate::api::Caller;
use crate::buckets::admin::BucketAdmin;
use crate::error::Error;

/// How long a removal waits for the files of the tables that it purged, and how often it checks.
const SWEEP_POLLS: u32 = 300;
const SWEEP_POLL: Duration = Duration::from_millis(100);

impl BucketAdmin {
    /// Purges the dropped tables of a bucket that has no live one. Returns whether there were any.
    pub(super) async fn purge_dropped(
        &self,
        actor: &str,
        name: &BucketName,
    ) -> Result<bool, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        let (view, caller) = (self.cx.store.as_ref(), Caller::named(actor));
        let mut tables = catalog::stored(view)?;
        tables.retain(|table| bucket_of(&table.bucket) == name.as_str());
        if tables.iter().any(|table| !table.dropped) {
            return Ok(false);
        }
        for dataset in tables.iter().map(|table| table.dataset) {
            let Some(trashed) = catalog::trashed(view, dataset)? else { continue };
            let purge = CatalogChange::Purge { dataset, dropped_at: trashed.dropped_at };
            let floor = self.proposer.propose(&caller, Command::Catalog(purge), &[]).await?.index;
            let expire =
                || self.proposer.propose(&caller, Command::Expire(Expire { dataset, floor }), &[]);
            while let Outcome::Expired { more: true, .. } = expire().await?.outcome {}
        }
        Ok(!tables.is_empty())
    }

    /// Makes way for the removal of a bucket, unless something else will refuse it.
    pub(super) async fn clear_dropped(
        &self,
        caller: &Caller,
        name: &BucketName,
    ) -> Result<(), Error> {
        let view = self.cx.store.as_ref();
        let changed_at =
            catalog::bucket(view, name.as_str())?.map_or(LogIndex(0), |it| it.changed_at);
        let is_refused = caller.expected_index.is_some_and(|expected| expected != changed_at)
            || catalog::rescue(view)?.as_ref() == Some(name)
            || !catalog::blobs(view, name.as_str(), "", 1)?.is_empty();
        if is_refused || !self.purge_dropped(&caller.actor, name).await? {
            return Ok(());
        }
        for _ in 0..SWEEP_POLLS {
            if catalog::sweepable(view)?.iter().all(|it| bucket_of(&it.2.bucket) != name.as_str()) {
                break;
            }
            tokio::time::sleep(SWEEP_POLL).await;
        }
        Ok(())
    }
}
