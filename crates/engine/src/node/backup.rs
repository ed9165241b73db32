//! The facade's methods for backups and lost data files.

use std::sync::Arc;
use std::time::Duration;

use alluvium_types::{BucketPlace, Role};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::api::Caller;
use crate::backup::create::BackupWriter;
use crate::backup::job::BackupJob;
use crate::backup::lost_files::FileRecovery;
use crate::backup::{Created, Discarded, FileScope, Repaired, Retention, Schedule};
use crate::error::Error;
use crate::node::Node;

impl Node {
    fn backup_writer(&self) -> BackupWriter {
        let (proposer, inventory, cx) = self.handles();
        BackupWriter { log: self.parts.integrity.log_reader.clone(), proposer, inventory, cx }
    }

    /// Backs up the cluster while it runs, copying only what the location lacks. The backup has every
    /// write that was acknowledged before this call. See [`crate::backup`] to restore it.
    ///
    /// # Errors
    /// Without the admin role or a quorum; if the location is unusable or another cluster's; if a
    /// data file cannot be read. Calling it again continues the work.
    pub fn back_up<'a>(&'a self, place: &'a BucketPlace) -> BoxFuture<'a, Result<Created, Error>> {
        async move { self.backup_writer().create(place).await }.boxed()
    }

    /// Backs up the cluster at an interval while this node leads, until it stops. Call it once on
    /// every member. `system.jobs` shows the outcomes.
    ///
    /// # Errors
    /// Without the admin role, or if the location is invalid.
    pub fn schedule_backups(&self, place: BucketPlace, every: Duration) -> Result<(), Error> {
        self.schedule_backups_keeping(place, every, None)
    }

    /// As [`Node::schedule_backups`], and prunes the location after each backup.
    ///
    /// # Errors
    /// As [`Node::schedule_backups`].
    pub fn schedule_backups_keeping(
        &self,
        place: BucketPlace,
        every: Duration,
        keep: Option<Retention>,
    ) -> Result<(), Error> {
        self.who().check_role(Role::Admin)?;
        crate::backup::check_place(&place)?;
        let replica = self.replica();
        // The task must not keep the node open.
        let writer = BackupWriter { proposer: replica.proposer.clone(), ..self.backup_writer() };
        let schedule = Schedule { place, every, keep };
        self.parts.probes.schedule.get_or_init(|| schedule.clone());
        let job = BackupJob::new(replica.runner.clone(), schedule);
        self.spawn(replica.periodic(Arc::new(writer), job).on_thread());
        Ok(())
    }

    fn file_recovery(&self) -> FileRecovery<'_> {
        FileRecovery { tables: self.tables(), integrity: self.integrity() }
    }

    /// Reads the data files of `scope`, and puts back each one that is missing or corrupt: from
    /// another member, the rescue bucket or the disk cache, by writing it again from its inputs, or
    /// from `backups`. Only bytes with the hash in the log are accepted.
    ///
    /// # Errors
    /// Without the admin role or a quorum; if a bucket or the location is unusable. A file without
    /// a copy is no error: the result lists it without a source.
    pub fn repair_files<'a>(
        &'a self,
        scope: &'a FileScope,
        backups: Option<&'a BucketPlace>,
    ) -> BoxFuture<'a, Result<Repaired, Error>> {
        Box::pin(async move {
            let recovery = self.file_recovery();
            self.cx().unless_stopping(Box::pin(recovery.repair(scope, backups))).await
        })
    }

    /// Discards the data files of `scope` that are missing or corrupt. Every table that uses one
    /// loses its rows, and the history that needs it. Without the `confirmation` of an earlier
    /// result, it is a dry run. It uses no sequence number.
    ///
    /// # Errors
    /// Without the admin role or a quorum; if a bucket is unusable; if the confirmation is not that
    /// of the files that are lost now, or there is an obstacle.
    pub fn discard_files<'a>(
        &'a self,
        caller: &'a Caller,
        scope: &'a FileScope,
        confirmation: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Discarded, Error>> {
        async move { self.file_recovery().discard(caller, scope, confirmation).await }.boxed()
    }

    /// Returns this node's backup schedule, if it has one.
    ///
    /// # Errors
    /// Without the admin role.
    pub fn backup_schedule(&self) -> Result<Option<Schedule>, Error> {
        self.who().check_role(Role::Admin)?;
        Ok(self.parts.probes.schedule.get().cloned())
    }
}
