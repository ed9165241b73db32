//! The writer's side of an upload: its parts, and its release if the write does not commit.
//!
//! An upload is aborted only while no commit of it can be on its way: a commit that found it gone
//! would be rejected for good under its sequence number.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_query::SpillDirectory;
use alluvium_stdx::Spawner as _;
use alluvium_types::limits::{LOAD_PARTS_MAX, UPLOAD_PARTS_MAX};
use alluvium_types::{
    Command, DatasetKey, FileId, HoldKind, LogIndex, Maintenance, Outcome, PlanFile, Rejection,
    Reservation, Schema, SchemaVersion, Stage, StageContent, UploadFault, UploadId,
};
use arrow::record_batch::RecordBatch;
use bytes::Bytes;
use futures::FutureExt as _;
use xxhash_rust::xxh3::Xxh3;

use crate::api::Caller;
use crate::error::{Error, error_chain};
use crate::files::inventory::FileInventory;
use crate::log::priority::priority_id;
use crate::log::proposer::Proposer;
use crate::runtime::tasks::Tasks;
use crate::runtime::write_budget::{FILES, Permit, STAGING, Share};
use crate::tables::ddl::Tables;
use buffer::Buffer;
use by_reference::Unstaged;

pub(crate) mod buffer;
mod by_reference;

/// Files of one upload that may wait to be written before the writer waits for them.
const PLANNED_FILES_MAX: usize = 2;
/// A file of an upload takes at most this part of the log's limit, as a divisor.
const LOG_SHARE: u64 = 8;

/// The idle time after which an upload that is still needed is renewed.
const RENEW_NS: u64 = 60_000_000_000;
const RENEW: Duration = Duration::from_nanos(RENEW_NS);

/// An upload in progress. Dropping it aborts it, unless its commit was proposed.
pub(crate) struct Upload {
    proposer: Proposer,
    inventory: Arc<FileInventory>,
    tasks: Tasks,
    spill_directory: SpillDirectory,
    /// The caller without session and condition: parts take no effect of their own.
    actor: Caller,
    id: UploadId,
    /// The caller. If it has a session, a retry uses the same id and must send the same parts.
    pub(crate) owner: Caller,
    /// Whether the owner's sequence number has its result. That has consumed the parts, so they are
    /// only counted.
    pub(crate) is_replay: bool,
    /// Whether no file may be written of its parts before the commit.
    pub(crate) stays_in_log: bool,
    parts: u32,
    content: Box<Xxh3>,
    /// What an abort must name, while one is allowed.
    begun: Option<(DatasetKey, LogIndex)>,
    /// Parts and bytes since the last seal.
    unsealed: (u32, u64),
    planned: VecDeque<(DatasetKey, FileId)>,
    /// Whether it waits for its files in [`Self::admit`], and so not while it holds a permit.
    is_admitted: bool,
    /// Set while its parts are written by reference.
    unstaged: Option<Unstaged>,
    /// The applied index when it first kept a part out of the log.
    buffered_at: Option<LogIndex>,
    /// How often a write by reference has failed, and the part from which it is tried again.
    backoff: (u32, u32),
    /// The monotonic time of its last command.
    active_ns: u64,
}

impl std::fmt::Debug for Upload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Upload {{ id: {}, parts: {} }}", self.id, self.parts)
    }
}

impl Upload {
    /// Begins an upload. With a session every attempt has the same id, so parts are stored once.
    pub(crate) fn new(tables: &Tables, caller: &Caller) -> Self {
        let id = caller.session.map_or_else(
            || tables.cx.draw_id(),
            |(session, sequence)| {
                let bytes = [session.0.to_le_bytes(), sequence.0.to_le_bytes()].concat();
                xxhash_rust::xxh3::xxh3_128(&bytes)
            },
        );
        Self {
            proposer: tables.proposer.detached(),
            inventory: Arc::clone(&tables.inventory),
            tasks: tables.tasks.clone(),
            spill_directory: tables.query.spill_directory().clone(),
            actor: Caller::named(caller.actor.clone()),
            id: UploadId(id),
            owner: caller.clone(),
            is_replay: false,
            stays_in_log: false,
            parts: 0,
            content: Box::default(),
            begun: None,
            unsealed: (0, 0),
            planned: VecDeque::new(),
            is_admitted: false,
            unstaged: None,
            buffered_at: None,
            backoff: (0, 0),
            active_ns: 0,
        }
    }

    /// Begins a second upload of the same write, which a retry repeats if it repeats this one.
    pub(crate) fn companion(&self, tables: &Tables) -> Self {
        let mut upload = Self::new(tables, &self.owner);
        (upload.id, upload.is_replay) = (UploadId(!self.id.0), self.is_replay);
        upload
    }

    /// Returns the upload whose [`Self::hold`] requests priority on a table.
    pub(crate) fn for_priority(tables: &Tables, caller: &Caller, dataset: DatasetKey) -> Self {
        let mut upload = Self::new(tables, caller);
        upload.id = priority_id(dataset);
        upload
    }

    /// Opens it without parts, or renews it. See [`Maintenance::Hold`].
    pub(crate) async fn hold(&mut self, dataset: DatasetKey, kind: HoldKind) -> Result<(), Error> {
        self.begun.get_or_insert((dataset, LogIndex::MAX));
        self.send(Command::Maintenance(Maintenance::Hold { dataset, upload: self.id, kind }), &[])
            .await
            .map(drop)
    }

    /// Keeps it from expiring while the write is busy with something else.
    pub(crate) async fn keep_alive(&mut self) -> Result<(), Error> {
        let is_due =
            RENEW_NS < self.proposer.cx.clock.monotonic_ns().saturating_sub(self.active_ns);
        match self.begun {
            Some((dataset, _)) if is_due && self.proposer.can_reserve()? => {
                Box::pin(self.hold(dataset, HoldKind::Renew)).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Waits until so many bytes of rows of a large write may be staged. Drop the permit once they
    /// are, and before waiting for the client.
    pub(crate) async fn admit(&mut self, bytes: u64) -> Result<Permit<'static>, Error> {
        self.is_admitted = true;
        // First, so that a slow bucket does not delay the writes to others.
        self.stage_files(by_reference::files_max()).await?;
        self.await_files(PLANNED_FILES_MAX - 1).await?;
        Self::take_permit(vec![self], &STAGING, bytes).await
    }

    /// Waits for memory, and keeps uploads from expiring meanwhile.
    pub(crate) async fn take_permit(
        mut uploads: Vec<&mut Self>,
        share: &'static Share,
        bytes: u64,
    ) -> Result<Permit<'static>, Error> {
        let mut permit = std::pin::pin!(share.take(bytes));
        loop {
            if let Ok(permit) = tokio::time::timeout(RENEW, permit.as_mut()).await {
                return Ok(permit);
            }
            for upload in &mut uploads {
                upload.keep_alive().await?;
            }
        }
    }

    /// Adds batches to a buffer, which spills if `share` is full.
    pub(crate) async fn buffer(
        &self,
        buffer: &mut Buffer,
        batches: Vec<RecordBatch>,
        share: &'static Share,
    ) -> Result<(), Error> {
        buffer.extend(batches, share, &self.spill_directory, &self.inventory.leases).await
    }

    /// Opens it for a definition that is not committed. Returns what its parts must name.
    pub(crate) async fn reserve(
        &mut self,
        table: Reservation,
        schema: Schema,
    ) -> Result<(DatasetKey, SchemaVersion), Error> {
        let command = Command::Maintenance(Maintenance::Reserve { upload: self.id, table, schema });
        let (_, outcome) = self.send(command, &[]).await?;
        let Outcome::Registered { dataset, schema_version, .. } = outcome else {
            unreachable!("reserve returned {outcome:?}")
        };
        self.begun = Some((dataset, LogIndex::MAX));
        Ok((dataset, schema_version))
    }

    /// Returns the id, the number of parts and the hash by which the commit names the upload.
    pub(crate) fn identity(&self) -> (UploadId, u32, u128) {
        (self.id, self.parts, self.content.digest128())
    }

    /// Sends the next part.
    pub(crate) async fn stage(
        &mut self,
        dataset: DatasetKey,
        content: StageContent,
        body: &Bytes,
    ) -> Result<(), Error> {
        let part = self.parts;
        for (count, limit) in [(self.unsealed.0, UPLOAD_PARTS_MAX), (part, LOAD_PARTS_MAX)] {
            if limit <= count {
                let (value, limit) = (u64::from(count) + 1, u64::from(limit));
                return Err(Error::TooLarge { what: "write (in log entries)", value, limit });
            }
        }
        self.parts += 1;
        self.content.update(body);
        if let (StageContent::Rows { schema_version, rows }, false) = (content, self.is_replay) {
            let may_begin = self.unstaged.is_none()
                && !self.stays_in_log
                && self.unsealed.0 == 0
                && self.backoff.1 <= part
                && self.inventory.writes_by_reference.load(Ordering::Relaxed);
            if may_begin && self.proposer.cx.is_shared(dataset)? && self.proposer.can_reserve()? {
                self.buffered_at.get_or_insert(self.proposer.cx.applied());
                self.unstaged = Some(Unstaged::default());
            }
            if self.unstaged.is_some() {
                let plan = PlanFile {
                    dataset,
                    upload: self.id,
                    schema_version,
                    first_part: part,
                    rows: 0,
                };
                return Box::pin(self.keep_part(plan, rows, body.clone())).await;
            }
        }
        self.send_part(Stage { dataset, upload: self.id, part, content }, body).await
    }

    async fn send_part(&mut self, stage: Stage, body: &[u8]) -> Result<(), Error> {
        let dataset = stage.dataset;
        if self.is_replay {
            return Ok(());
        }
        self.unsealed = (self.unsealed.0 + 1, self.unsealed.1 + body.len() as u64);
        if self.owner.session.is_none() {
            self.begun = Some((dataset, LogIndex::MAX));
        }
        if let Some((index, _)) = self.send_unless_consumed(Command::Stage(stage), body).await? {
            self.begun.get_or_insert((dataset, index));
        }
        Ok(())
    }

    /// Seals the parts of an append once they fill a file, and waits while files are behind. A
    /// load thus never holds more of the log than a few files' worth.
    pub(crate) async fn seal_if_due(
        &mut self,
        dataset: DatasetKey,
        file_bytes: u64,
    ) -> Result<(), Error> {
        if self.stays_in_log {
            return Ok(());
        }
        if file_bytes == 0 && self.unstaged.is_some() {
            Box::pin(self.flush()).await?;
        }
        // Writing a file takes several times its size.
        let file_bytes = file_bytes.min(FILES.input_bytes_max().unwrap_or(u64::MAX));
        match self.unstaged {
            Some(_) => Box::pin(self.write_if_due(file_bytes)).await,
            None => self.seal_in_log(dataset, file_bytes).await,
        }
    }

    /// Sends the remaining parts, and waits for their files.
    pub(crate) async fn finish(&mut self, dataset: DatasetKey) -> Result<(), Error> {
        if self.unstaged.is_some() {
            Box::pin(self.flush()).await?;
        }
        self.check_erasures(dataset)?;
        self.await_files(0).await
    }

    async fn seal_in_log(&mut self, dataset: DatasetKey, file_bytes: u64) -> Result<(), Error> {
        let (parts, bytes) = self.unsealed;
        let is_due = file_bytes.min(self.proposer.backpressure().log_limit() / LOG_SHARE) <= bytes;
        if (is_due || UPLOAD_PARTS_MAX <= parts) && 0 < parts && self.proposer.can_seal_uploads()? {
            let seal = Command::Maintenance(Maintenance::SealUpload { dataset, upload: self.id });
            if let Some((_, Outcome::Sealed { file, .. })) =
                self.send_unless_consumed(seal, &[]).await?
            {
                // A follower would wait for minutes to learn that the store fails for the leader too.
                self.planned.extend(file.filter(|_| self.backoff.0 == 0).map(|it| (dataset, it)));
            }
            self.unsealed = (0, 0);
            self.await_files(PLANNED_FILES_MAX - 1 + usize::from(self.is_admitted)).await?;
        }
        Ok(())
    }

    /// Waits until at most `left` files of the upload are still to be written.
    async fn await_files(&mut self, left: usize) -> Result<(), Error> {
        while left < self.planned.len()
            && let Some((dataset, file)) = self.planned.pop_front()
        {
            match self.inventory.await_file(dataset, file).await {
                // The job retries. The rows are safe in the log, whose limit stops the writer.
                Ok(_) | Err(Error::JobFailed { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Awaits the proposal of the commit. If the log refuses it, the upload is aborted when dropped.
    pub(crate) async fn commit<'a, T>(
        uploads: impl IntoIterator<Item = &'a mut Self>,
        proposal: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let held: Vec<_> =
            uploads.into_iter().map(|upload| (upload.begun.take(), upload)).collect();
        let outcome = proposal.await;
        let is_rejected =
            |error: &Error| matches!(error, Error::Rejected(_) | Error::DatasetNotFound { .. });
        if outcome.as_ref().is_err_and(|it| is_rejected(it) || it.is_before_the_log()) {
            held.into_iter().for_each(|(begun, upload)| upload.begun = begun);
        }
        outcome
    }

    /// Returns `None` if an earlier attempt has committed meanwhile, and taken the parts.
    async fn send_unless_consumed(
        &mut self,
        command: Command,
        body: &[u8],
    ) -> Result<Option<(LogIndex, Outcome)>, Error> {
        match self.send(command, body).await {
            Err(Error::Rejected(Rejection::Upload { .. }) | Error::UploadAborted)
                if self.is_consumed().await? =>
            {
                Ok(None)
            }
            sent => sent.map(Some),
        }
    }

    /// Returns whether an earlier attempt has committed. From then on, parts are only counted.
    async fn is_consumed(&mut self) -> Result<bool, Error> {
        if Box::pin(self.proposer.is_retry(&self.owner)).await? {
            (self.is_replay, self.unsealed, self.begun, self.unstaged) = (true, (0, 0), None, None);
        }
        Ok(self.is_replay)
    }

    async fn send(&mut self, command: Command, body: &[u8]) -> Result<(LogIndex, Outcome), Error> {
        self.active_ns = self.proposer.cx.clock.monotonic_ns();
        let propose = || self.proposer.propose(&self.actor, command.clone(), body).boxed();
        // Only a reservation must not be applied twice.
        let sent = match matches!(command, Command::Maintenance(Maintenance::Reserve { .. })) {
            true => propose().await,
            false => self.proposer.until_known(propose).boxed().await,
        };
        match sent {
            Ok(response) => Ok((response.index, response.outcome)),
            Err(Error::Rejected(Rejection::Upload { reason: UploadFault::NotFound, .. })) => {
                Err(Error::UploadAborted)
            }
            Err(error) => Err(error),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let Some((dataset, begun_at)) = self.begun else { return };
        let proposer = self.proposer.as_system();
        // Without a runtime, or with an older member, the upload expires instead.
        let can_abort =
            proposer.can_seal_uploads().is_ok_and(|can| can) && !proposer.cx.is_stopping();
        if !can_abort || tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let (actor, upload) = (self.actor.clone(), self.id);
        let abort = async move {
            let abort = Maintenance::AbortUpload { dataset, upload, begun_at };
            if let Err(error) = proposer.propose(&actor, Command::Maintenance(abort), &[]).await {
                tracing::debug!(
                    error = error_chain(&error),
                    "could not abort an upload; it will expire"
                );
            }
        };
        self.tasks.task("abort-upload", abort.boxed());
    }
}
