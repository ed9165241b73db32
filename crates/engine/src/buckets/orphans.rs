//! The hourly deletion of objects in shared buckets that nothing refers to: abandoned user objects,
//! the copies of failed moves, and data files.
//!
//! An object is deleted only after two runs have found it unreferenced and it is a day old, so a
//! wrong clock alone deletes nothing.

use std::collections::BTreeSet;

use alluvium_state_machine::catalog;

use crate::buckets::blobs::places;
use crate::buckets::mirror::Mirror;
use crate::error::{Error, error_chain};
use crate::files::pending_moves::{SWEEP_EVERY_NS, UNNAMED_MS};
use crate::store::bucket_registry::is_added;

/// What looks for objects in shared buckets that nothing names, and what it found the last time.
#[derive(Debug)]
pub(crate) struct OrphanSweeper {
    from_ns: u64,
    blobs: BTreeSet<(String, u128)>,
    locations: BTreeSet<String>,
    files: BTreeSet<(String, object_store::path::Path)>,
}

impl OrphanSweeper {
    /// Begins in a while: a new leader knows what is named when it has led for that long.
    pub(crate) fn after(now_ns: u64) -> Self {
        let from_ns = now_ns.saturating_add(SWEEP_EVERY_NS);
        Self { from_ns, blobs: BTreeSet::new(), locations: BTreeSet::new(), files: BTreeSet::new() }
    }

    /// Deletes what nothing names, if it is time.
    pub(crate) async fn run(&mut self, mirror: &Mirror) {
        let now_ns = mirror.cx.clock.monotonic_ns();
        if now_ns < self.from_ns {
            return;
        }
        self.from_ns = now_ns.saturating_add(SWEEP_EVERY_NS);
        if let Err(error) = mirror.cx.unless_stopping(mirror.sweep_blobs(&mut self.blobs)).await {
            tracing::info!(error = error_chain(&error), "could not delete unreferenced objects");
        }
        if let Err(error) = mirror.cx.unless_stopping(mirror.sweep_files(&mut self.files)).await {
            tracing::info!(error = error_chain(&error), "could not delete unreferenced data files");
        }
        if let Err(error) =
            mirror.cx.unless_stopping(mirror.sweep_locations(&mut self.locations)).await
        {
            tracing::info!(
                error = error_chain(&error),
                "could not delete the copies left by failed moves"
            );
        }
    }
}

impl Mirror {
    /// Deletes locations that no dataset has, a day after the last object was put there. `unclaimed` has those that nobody had the last time
    /// either, and is replaced by those of now: a clock that is wrong alone deletes nothing.
    async fn sweep_locations(&self, unclaimed: &mut BTreeSet<String>) -> Result<(), Error> {
        let (before, mut failed) = (std::mem::take(unclaimed), None);
        if !self.cx.leads() || self.cx.raft.is_quarantined() {
            return Ok(());
        }
        let mut names: BTreeSet<String> =
            self.inventory.buckets.given().map(str::to_owned).collect();
        names.extend(places(self.cx.view())?.into_iter().map(|(name, _)| name));
        for name in names.iter().filter(|name| is_added(name)) {
            // One that is away keeps no other from being swept.
            if let Err(error) = self.sweep_locations_in(name, &before, unclaimed).await {
                failed = Some(error);
            }
        }
        failed.map_or(Ok(()), Err)
    }

    async fn sweep_locations_in(
        &self,
        name: &str,
        before: &BTreeSet<String>,
        unclaimed: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        let bucket = match self.inventory.buckets.bucket_in_use(name).await {
            // Nothing was ever put there.
            Err(error) if error.is_marker_missing() => return Ok(()),
            bucket => bucket?,
        };
        let listed = bucket.list_locations().await?;
        // An entry that is behind this index names a location where something was put less than a day ago.
        self.proposer.linearizable().await?;
        let claimed = catalog::locations(self.cx.view())?;
        let now_ms = self.cx.clock.trusted_ms();
        for (drawn, (newest_ms, keys)) in listed {
            let location = format!("{name}/{drawn}");
            if claimed.contains(&location) {
                continue;
            }
            if before.contains(&location) && newest_ms.saturating_add(UNNAMED_MS) < now_ms {
                for key in keys {
                    bucket.delete(&key).await?;
                }
            } else {
                unclaimed.insert(location);
            }
        }
        Ok(())
    }

    /// Deletes objects that nothing names, a day after they were put. `unnamed` has those that nothing named the last time either, and is
    /// replaced by those of now: a clock that is wrong alone deletes nothing.
    async fn sweep_blobs(&self, unnamed: &mut BTreeSet<(String, u128)>) -> Result<(), Error> {
        let (before, mut failed) = (std::mem::take(unnamed), None);
        if !self.cx.leads() || self.cx.raft.is_quarantined() {
            return Ok(());
        }
        for (name, _) in places(self.cx.view())? {
            // One that is away keeps no other from being swept.
            if let Err(error) = self.sweep_blobs_in(&name, &before, unnamed).await {
                failed = Some(error);
            }
        }
        failed.map_or(Ok(()), Err)
    }

    async fn sweep_blobs_in(
        &self,
        name: &str,
        before: &BTreeSet<(String, u128)>,
        unnamed: &mut BTreeSet<(String, u128)>,
    ) -> Result<(), Error> {
        let bucket = match self.inventory.buckets.bucket_in_use(name).await {
            // Nothing was ever put there.
            Err(error) if error.is_marker_missing() => return Ok(()),
            bucket => bucket?,
        };
        let listed = bucket.list_blobs().await?;
        // An entry that is behind this index names an object that was put less than a day ago.
        self.proposer.linearizable().await?;
        let named = catalog::blobs(self.cx.view(), name, "", usize::MAX)?;
        let named: BTreeSet<u128> = named.into_iter().map(|(_, record)| record.blob.id).collect();
        let now_ms = self.cx.clock.trusted_ms();
        for (id, (newest_ms, keys)) in listed.into_iter().filter(|(id, _)| !named.contains(id)) {
            let this = (name.to_owned(), id);
            if before.contains(&this) && newest_ms.saturating_add(UNNAMED_MS) < now_ms {
                for key in keys {
                    bucket.delete(&key).await?;
                }
            } else {
                unnamed.insert(this);
            }
        }
        Ok(())
    }
}
