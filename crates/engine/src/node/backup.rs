//! The facade's methods for backups.

use std::sync::Arc;
use std::time::Duration;

use alluvium_types::{BucketPlace, Role};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::backup::create::BackupWriter;
use crate::backup::job::BackupJob;
use crate::backup::{Created, Retention, Schedule};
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

    /// Returns this node's backup schedule, if it has one.
    ///
    /// # Errors
    /// Without the admin role.
    pub fn backup_schedule(&self) -> Result<Option<Schedule>, Error> {
        self.who().check_role(Role::Admin)?;
        Ok(self.parts.probes.schedule.get().cloned())
    }
}
