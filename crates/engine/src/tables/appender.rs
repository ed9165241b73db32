//! Appends and upserts of any size: one entry if the rows fit, otherwise parts that become visible
//! together.

use alluvium_raft::Leadership;
use alluvium_rows::{KeyEncoder, Piece, slice_bytes, split};
use alluvium_stdx::plant::is_awake;
use alluvium_types::limits::BODY_BYTES_MAX;
use alluvium_types::{
    Append, Command, KeySet, KeyedWrite, LogIndex, Outcome, Rejection, Response, RowSource,
    RowWrite, Schema, Share, StageContent, Upsert,
};
use arrow::record_batch::RecordBatch;

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::routing::Route;
use crate::log::targets::Target;
use crate::tables::conflicts::{Unchanged, written_keys};
use crate::tables::ddl::Tables;
use crate::tables::keys;
use crate::tables::upload::Upload;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::table_write::joined;

pub(crate) mod combiner;
mod enforced;
pub(crate) mod loader;

/// Arrow bytes at which waiting batches become a part. Below a body, because one body must hold them.
const PART_BYTES: u64 = BODY_BYTES_MAX as u64 / 2;
/// Arrow bytes that one upsert may have: its rows are sorted by key in memory before they are proposed.
const UPSERT_BYTES_MAX: u64 = 2 * 1024 * 1024 * 1024;

/// Collects batches that become visible atomically. Dropping it unfinished discards them and
/// releases their space.
#[derive(Debug)]
pub struct Appender {
    tables: Tables,
    caller: Caller,
    name: String,
    upsert: bool,
    target: Option<Target>,
    /// Under which the target was read here without asking a quorum; none when one was asked.
    leadership: Option<Leadership>,
    waiting: Vec<RecordBatch>,
    waiting_bytes: u64,
    /// Rows that were pushed before the waiting ones, so that a bad row is named by its place among all.
    rows_before: usize,
    upload: Upload,
    /// The command was answered before: its parts are consumed, so a retry proposes only the command.
    is_answered: bool,
    unchanged: Unchanged,
    /// The keys of all rows, if they are few.
    written: Option<KeySet>,
    /// The writes with a session that these rows combine.
    shares: Vec<Share>,
    /// The keys of all rows, if the table must not have them yet.
    new_keys: Option<KeyList>,
}

impl Appender {
    fn new(tables: Tables, caller: Caller, name: String, upsert: bool) -> Self {
        let upload = Upload::new(&tables, &caller);
        Self {
            tables,
            caller,
            name,
            upsert,
            target: None,
            leadership: None,
            waiting: Vec::new(),
            waiting_bytes: 0,
            rows_before: 0,
            upload,
            is_answered: false,
            unchanged: Vec::new(),
            written: None,
            shares: Vec::new(),
            new_keys: None,
        }
    }

    /// Makes the write fail if one of these keys has changed.
    pub(crate) fn unless_changed(self, unchanged: Unchanged) -> Self {
        Self { unchanged, ..self }
    }

    /// Returns the schema that the rows must have, for a caller that still has to parse them. For a
    /// retry of a completed sequence number, it is the schema of the first attempt, so that the
    /// same text gives the same rows.
    ///
    /// # Errors
    /// If the table does not exist or cannot be read.
    pub async fn schema(&mut self) -> Result<Schema, Error> {
        Ok(self.target().await?.schema.clone())
    }

    /// Checks that the result of [`Appender::schema`] was current. Call it before rejecting rows
    /// for not matching that schema.
    ///
    /// # Errors
    /// If it was stale, or that cannot be determined; the rows may then be valid.
    pub async fn confirm_schema(&mut self) -> Result<(), Error> {
        self.confirm().await
    }

    /// Adds rows. They are validated now and may already be staged in the log, but stay invisible.
    ///
    /// # Errors
    /// If the rows do not match the table's schema; the appender must then be dropped.
    pub async fn push(&mut self, batch: RecordBatch) -> Result<(), Error> {
        match self.take(batch).await {
            Err(error) => Err(self.confirmed_error(error).await),
            taken => taken,
        }
    }

    async fn take(&mut self, batch: RecordBatch) -> Result<(), Error> {
        self.tables.await_backlog().await?;
        let target = self.target().await?.clone();
        let batch = alluvium_rows::conform(&batch, &target.schema)
            .map_err(|error| error.moved_by(self.rows_before + self.rows_waiting()))?;
        let (batch, schema) = (target.fit(self.tables.cx.view(), batch)?, target.schema);
        if let Some(keys) = &mut self.new_keys {
            self.tables.add_keys(keys, &schema, &batch).await?;
        }
        // Of the rows alone: a slice of a large batch holds all of its buffers, but sends few of them.
        self.waiting_bytes = self.waiting_bytes.saturating_add(slice_bytes(&batch));
        self.waiting.push(batch);
        if self.upsert && self.waiting_bytes > UPSERT_BYTES_MAX {
            let (value, limit) = (self.waiting_bytes, UPSERT_BYTES_MAX);
            return Err(Error::TooLarge { what: "upsert (in bytes)", value, limit });
        }
        if !self.upsert && self.waiting_bytes > PART_BYTES {
            Box::pin(self.stage_waiting()).await?;
        }
        Ok(())
    }

    /// Makes all rows visible at one index.
    ///
    /// # Errors
    /// If nothing was pushed or the command was refused, no row is visible. After an ambiguous
    /// error they may be; with a session, the append is safe to retry.
    pub async fn finish(mut self) -> Result<Written, Error> {
        if self.upsert && is_awake("upsert-in-two-batches") {
            Box::pin(self.upsert_first_row()).await?;
        }
        if self.new_keys.is_some() {
            return Box::pin(self.finish_enforced()).await;
        }
        let mut parts = match self.cut().await {
            Ok(parts) => parts,
            Err(error) => return Err(self.confirmed_error(error).await),
        };
        if !self.upload.is_empty() || 1 < parts.len() {
            Box::pin(self.stage(parts)).await?;
            return Box::pin(self.propose_staged()).await;
        }
        match parts.pop() {
            Some(piece) => self.propose_inline(piece).await,
            None => Err(self.confirmed_error(Error::Rejected(Rejection::NoRows)).await),
        }
    }

    /// A planted bug: the first row takes effect before the others.
    async fn upsert_first_row(&mut self) -> Result<(), Error> {
        let Target { record, schema } = self.target().await?.clone();
        let Some(first) = self.waiting.first_mut().filter(|first| 1 < first.num_rows()) else {
            return Ok(());
        };
        let row = first.slice(0, 1);
        *first = first.slice(1, first.num_rows() - 1);
        let (dataset, schema_version) = (record.dataset, record.schema_version);
        let pieces = split(&row, Some(&KeyEncoder::new(&schema)?))?;
        for Piece { rows, rows_bytes, body, .. } in pieces {
            let source = RowSource::Inline { rows, rows_bytes };
            let command = Command::Upsert(Upsert { dataset, schema_version, source });
            let caller = Caller { session: None, ..self.caller.clone() };
            let index = self.tables.proposer.propose(&caller, command, &body).await?.index;
            self.caller.expected_index = self.caller.expected_index.map(|_| index);
        }
        Ok(())
    }

    /// Cuts what waits into bodies.
    async fn cut(&mut self) -> Result<Vec<Piece>, Error> {
        self.target().await?;
        if let Some(Target { record, schema }) =
            self.target.as_ref().filter(|_| self.rows_before == 0)
        {
            self.written = written_keys(record.dataset, schema, &self.waiting);
        }
        match (self.upload.is_empty(), self.upsert) {
            (true, true) => self.split_waiting_by_key(),
            _ => self.split_waiting(),
        }
    }

    fn rows_waiting(&self) -> usize {
        self.waiting.iter().map(RecordBatch::num_rows).sum()
    }

    /// Finds the dataset. A leader looks at what it has applied and asks nobody: the entry that is proposed under the same
    /// leadership afterwards shows that nobody else had led until then.
    pub(crate) async fn target(&mut self) -> Result<&Target, Error> {
        if self.target.is_none() {
            let leadership = self.tables.proposer.leadership();
            match leadership.map(|_leads| self.resolve_at(self.tables.cx.applied())) {
                Some(Ok(())) => self.leadership = leadership,
                // That it is not there, or cannot be read, is not said before the quorum was asked.
                Some(Err(_)) | None => {
                    let newest = self.tables.proposer.linearizable().await?;
                    self.resolve_at(newest)?;
                }
            }
        }
        Ok(self.target.as_ref().expect("it was just set"))
    }

    fn resolve_at(&mut self, newest: LogIndex) -> Result<(), Error> {
        let answered = self.tables.proposer.recorded_here(&self.caller)?;
        self.is_answered = answered.is_some();
        // As the dataset was when the number was answered: the same rows are the same bytes then.
        let at = answered.map(|answered| answered.response.index);
        let target = self.tables.proposer.current_target(&self.name, at, newest)?;
        // Said before rows are taken, and not only when they are proposed.
        self.tables.proposer.who.check_writer_of(&target.record)?;
        if !self.upsert && target.is_key_enforced(self.tables.cx.view())? {
            self.new_keys.get_or_insert_default();
        }
        self.target = Some(target);
        Ok(())
    }

    /// Asks the quorum whether the target is what it was looked at as, unless it was asked already.
    async fn confirm(&mut self) -> Result<(), Error> {
        let Some(_leadership) = self.leadership.take() else { return Ok(()) };
        let before = self.target.take();
        let newest = self.tables.proposer.linearizable().await?;
        self.resolve_at(newest)?;
        let identity = |target: &Target| (target.record.dataset, target.record.schema_version);
        match self.target.as_ref().map(identity) == before.as_ref().map(identity) {
            true => Ok(()),
            // Rows were checked against another schema; nothing was proposed.
            false => Err(alluvium_raft::Error::Unavailable.into()),
        }
    }

    /// Returns an error that was concluded from the target, if that is confirmed.
    async fn confirmed_error(&mut self, error: Error) -> Error {
        self.confirm().await.err().unwrap_or(error)
    }

    async fn stage_waiting(&mut self) -> Result<(), Error> {
        let parts = self.split_waiting()?;
        self.stage(parts).await
    }

    /// Encodes the waiting rows into as few bodies as hold them.
    fn split_waiting(&mut self) -> Result<Vec<Piece>, Error> {
        let first_row = self.rows_before;
        match self.take_waiting()? {
            Some(batch) => {
                Ok(self.tables.split(&batch, None).map_err(|error| error.moved_by(first_row))?)
            }
            None => Ok(Vec::new()),
        }
    }

    /// Encodes the waiting rows with their keys. Several parts are cut from rows sorted by key: each part's
    /// keys are above those of the part before, so the state machine can tell that no key occurs twice.
    fn split_waiting_by_key(&mut self) -> Result<Vec<Piece>, Error> {
        let target = self.target.clone().expect("finish found the target");
        if target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let Some(batch) = self.take_waiting()? else { return Ok(Vec::new()) };
        let encoder = KeyEncoder::new(&target.schema)?;
        let sorted = keys::sort_unique(&encoder, &batch)?;
        let pieces = self.tables.split(&batch, Some(&encoder))?;
        match pieces.len() {
            1 => Ok(pieces),
            _ => Ok(self.tables.split(&sorted, Some(&encoder))?),
        }
    }

    fn take_waiting(&mut self) -> Result<Option<RecordBatch>, Error> {
        self.waiting_bytes = 0;
        self.rows_before += self.rows_waiting();
        joined(&std::mem::take(&mut self.waiting))
    }

    async fn stage(&mut self, pieces: Vec<Piece>) -> Result<(), Error> {
        self.confirm().await?;
        let target = self.target.clone().expect("push or finish found the target");
        let (dataset, file_bytes) = (target.record.dataset, target.record.options.seal_bytes);
        for piece in pieces {
            if self.is_answered {
                self.upload.skip(&piece.body);
                continue;
            }
            let content = self.content_of(&piece, &target);
            let mut staged = self.upload.stage(dataset, content, &piece.body).await;
            if staged.is_ok() && !self.upsert {
                staged = self.upload.seal_if_due(dataset, file_bytes).await;
            }
            match staged {
                // An earlier try was answered since, and its command took the parts.
                Err(Error::Rejected(Rejection::Upload { .. }) | Error::UploadAborted)
                    if self.tables.proposer.recorded(&self.caller).await?.is_some() =>
                {
                    self.is_answered = true;
                }
                staged => staged?,
            }
        }
        Ok(())
    }

    fn content_of(&self, piece: &Piece, target: &Target) -> StageContent {
        let schema_version = target.record.schema_version;
        match self.upsert {
            true => {
                let (rows, rows_bytes) = (piece.rows, piece.rows_bytes);
                StageContent::KeyedRows { schema_version, rows, rows_bytes }
            }
            false => StageContent::Rows { schema_version, rows: piece.rows },
        }
    }

    async fn propose_inline(mut self, piece: Piece) -> Result<Written, Error> {
        let source = RowSource::Inline { rows: piece.rows, rows_bytes: piece.rows_bytes };
        self.propose(source, &piece.body).await
    }

    async fn staged_write(&mut self) -> Result<RowWrite, Error> {
        let source = self.staged_source().await?;
        Ok(self.write_of(source))
    }

    async fn staged_source(&mut self) -> Result<RowSource, Error> {
        let dataset = self.target.as_ref().expect("finish found the target").record.dataset;
        // A file that is still planned at the commit would be discarded and written again.
        self.upload.await_files(dataset, 0).await?;
        let (upload, parts, content_hash) = self.upload.identity();
        Ok(RowSource::Staged { upload, parts, content_hash })
    }

    async fn propose_staged(mut self) -> Result<Written, Error> {
        let source = self.staged_source().await?;
        let unused = Upload::new(&self.tables, &self.caller);
        let mut staged = std::mem::replace(&mut self.upload, unused);
        let proposal = self.propose(source, &[]);
        Upload::commit([&mut staged], proposal).await
    }

    fn write_of(&self, source: RowSource) -> RowWrite {
        let target = self.target.as_ref().expect("push or finish found the target");
        let (dataset, schema_version) = (target.record.dataset, target.record.schema_version);
        match self.upsert {
            true => RowWrite::Upsert(Upsert { dataset, schema_version, source }),
            false => RowWrite::Append(Append { dataset, schema_version, source }),
        }
    }

    async fn propose(&mut self, source: RowSource, body: &[u8]) -> Result<Written, Error> {
        let keyed = KeyedWrite {
            write: self.write_of(source),
            unchanged: std::mem::take(&mut self.unchanged),
            written: self.written.take().into_iter().collect(),
            shares: std::mem::take(&mut self.shares),
        };
        let command = self.tables.command_or_plain(keyed)?;
        let response = self.propose_once(command, body).await?;
        let (Outcome::Appended { rows } | Outcome::Upserted { rows }) = response.outcome else {
            unreachable!("append returned {:?}", response.outcome)
        };
        Ok(Written { index: response.index, count: rows })
    }

    async fn propose_once(&mut self, command: Command, body: &[u8]) -> Result<Response, Error> {
        if let Some(leadership) = self.leadership {
            let (proposer, route) = (&self.tables.proposer, Route::Under(leadership));
            let proposed = proposer.propose_by(route, &self.caller, command.clone(), body).await?;
            if let Some(response) = proposed {
                return Ok(response);
            }
            self.confirm().await?;
        }
        self.tables.proposer.propose(&self.caller, command, body).await
    }
}

impl Tables {
    pub(crate) async fn append(
        &self,
        caller: &Caller,
        name: &str,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        self.write_rows(caller, name, batches, false).await
    }

    pub(crate) async fn upsert(
        &self,
        caller: &Caller,
        name: &str,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        self.write_rows(caller, name, batches, true).await
    }

    async fn write_rows(
        &self,
        caller: &Caller,
        name: &str,
        batches: Vec<RecordBatch>,
        upsert: bool,
    ) -> Result<Written, Error> {
        let mut appender = self.appender(caller.clone(), name, upsert);
        for batch in batches {
            appender.push(batch).await?;
        }
        appender.finish().await
    }

    pub(crate) fn appender(&self, caller: Caller, name: &str, upsert: bool) -> Appender {
        Appender::new(self.clone(), caller, name.to_owned(), upsert)
    }
}
