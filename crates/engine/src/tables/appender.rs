//! Appends and upserts of any size: one entry if the rows fit, otherwise parts that become visible
//! together.

use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_rows::{omitted, slice_bytes};
use alluvium_state_machine::catalog;
use alluvium_stdx::plant::is_awake;
use alluvium_types::limits::{BODY_BYTES_MAX, SEAL_BYTES};
use alluvium_types::{DatasetKey, LogIndex, Rejection, Schema};
use arrow::buffer::BooleanBuffer;
use arrow::record_batch::RecordBatch;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::{Operation, RequestHash, sequence_conflict};
use crate::log::targets::Target;
use crate::runtime::write_budget::{COMMITS, FILES, Permit, WAITING_ROWS};
use crate::tables::ddl::Tables;
use crate::tables::defaults::COMPUTED_BYTES_MAX;
use crate::tables::upload::Upload;
use crate::tables::upload::buffer::Buffer;
use crate::tables::write::WriteSet;
use crate::tables::write::activity::Activity;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::row_check::{Checked, RowCheck};
use crate::tables::write::table_write::TableWrite;

mod events;
pub(crate) mod loader;
mod request;
pub(crate) mod seal_wait;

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
    /// Set once the table is found.
    table: Option<TableWrite>,
    /// The rows, while they are few.
    waiting: Checked<Vec<RecordBatch>>,
    /// From then on, those that are not staged.
    buffered: Buffer,
    /// The bytes of all rows as they were pushed, and with their defaults and generated columns.
    pushed_bytes: u64,
    checked_bytes: u64,
    /// See [`Appender::limit_bytes`].
    checked_bytes_max: u64,
    /// See [`RowCheck::keeping_keys`].
    keeps_keys: bool,
    /// What defaults are evaluated with, once a retry may have other rows because of them.
    varying: Option<Box<Pending>>,
    /// Set for a stream table.
    events: Option<Box<events::Events>>,
    /// Set if it has a sequence number, and the server may choose values of the table.
    request: Option<request::RequestHasher>,
}

impl Appender {
    /// Returns the schema that the rows must have, for a caller that still has to parse them. For a
    /// retry of a completed sequence number, it is the schema of the first attempt, so that the
    /// same text gives the same rows.
    ///
    /// # Errors
    /// If the table does not exist or cannot be read.
    pub async fn schema(&mut self) -> Result<Schema, Error> {
        Ok(self.target().await?.schema.clone())
    }

    /// Returns the columns with a default, which the rows may lack.
    ///
    /// # Errors
    /// As [`Appender::schema`].
    pub async fn defaulted_columns(&mut self) -> Result<Vec<String>, Error> {
        let dataset = self.target().await?.record.dataset;
        Ok(catalog::optional_columns(self.tables.cx.view(), dataset)?)
    }

    /// Checks that the result of [`Appender::schema`] was current. Call it before rejecting rows
    /// for not matching that schema.
    ///
    /// # Errors
    /// If it was stale, or that cannot be determined; the rows may then be valid.
    pub async fn confirm_schema(&mut self) -> Result<(), Error> {
        match &mut self.table {
            Some(table) => table.confirm(&self.tables).await,
            None => Ok(()),
        }
    }

    /// Limits the Arrow bytes of all rows, including their defaults and generated columns.
    pub fn limit_bytes(&mut self, limit: u64) {
        self.checked_bytes_max = limit;
    }

    /// Adds rows. They are validated now and may already be staged in the log, but stay invisible.
    ///
    /// # Errors
    /// If the rows do not match the table's schema; the appender must then be dropped.
    pub async fn push(&mut self, batch: RecordBatch) -> Result<(), Error> {
        self.push_completed(batch, |_| true).await
    }

    /// As [`Self::push`], for rows of which the client has sent only some columns.
    pub(crate) async fn push_completed(
        &mut self,
        batch: RecordBatch,
        is_given: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        match self.take(batch, is_given).await {
            Err(error) => self.confirm_schema().await.and(Err(error)),
            taken => taken,
        }
    }

    /// Declares that a retry may have other rows. The table must have been found.
    pub(crate) fn vary(&mut self) {
        let Some(table) = self.table.as_mut().filter(|_| self.varying.is_none()) else { return };
        if table.staged_rows == 0 && !table.upload.is_replay {
            table.upload = Upload::new(&self.tables, &Caller::named(&self.caller.actor));
        }
        self.varying = Some(Box::new(seen_by(table, &self.tables)));
    }

    /// Gives rows the defaults of the values that they lack. The table must have been found.
    fn complete(
        &mut self,
        batch: RecordBatch,
    ) -> Result<BoxStream<'static, Result<RecordBatch, Error>>, Error> {
        let table = self.table.as_ref().expect("it was found");
        self.pushed_bytes = self.pushed_bytes.saturating_add(slice_bytes(&batch));
        if table.target.schema.fields.len() <= batch.num_columns() && !omitted::has_masks(&batch) {
            return Ok(stream::iter([Ok(batch)]).boxed());
        }
        let seen = self.varying.clone().map_or_else(|| seen_by(table, &self.tables), |it| *it);
        let (completed, may_vary) = self.tables.with_defaults(&table.target, &seen, batch)?;
        if may_vary {
            self.vary();
            self.varying = Some(Box::new(seen));
        }
        Ok(completed)
    }

    /// The table must have been found.
    fn row_check(&self) -> Result<RowCheck, Error> {
        let target = &self.table.as_ref().expect("it was found").target;
        Ok(self.tables.row_check(self.tables.cx.view(), target)?.keeping_keys(self.keeps_keys))
    }

    /// Returns whether it is the retry of a write whose rows were others, and will write nothing.
    fn is_repeat(&self) -> bool {
        self.varying.is_some() && self.table.as_ref().is_some_and(|table| table.upload.is_replay)
    }

    /// Returns whether the server may choose values of the table, which must have been found.
    fn may_vary(&mut self, table: DatasetKey) -> Result<bool, Error> {
        // The first attempt may have used a default that the table no longer has.
        if self.table.as_ref().is_some_and(|it| it.upload.is_replay)
            && self.tables.proposer.has_recorded_request(&self.caller)?
        {
            self.vary();
        }
        Ok(self.varying.is_some()
            || self.events.is_some()
            || !catalog::defaults(self.tables.cx.view(), table)?.is_empty())
    }

    async fn take(
        &mut self,
        batch: RecordBatch,
        is_given: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let dataset = self.target().await?.record.dataset;
        if self.caller.session.is_some() && self.may_vary(dataset)? {
            let new = request::RequestHasher::new(dataset, self.upsert);
            self.request.get_or_insert(new).add(&batch, is_given);
        }
        let mut slices = self.complete(batch)?;
        while let Some(rows) = slices.try_next().await? {
            self.take_complete(rows).await?;
        }
        Ok(())
    }

    /// Adds rows that have their defaults. The table must have been found.
    async fn take_complete(&mut self, rows: RecordBatch) -> Result<(), Error> {
        self.tables.await_backlog().await?;
        if self.is_repeat() {
            return Ok(());
        }
        let mut check = self.row_check()?;
        if let Some(events) = &mut self.events {
            events.unnumbered.iter_mut().for_each(|all| all.push(rows.clone()));
            check = check.numbered_by(|| events.numbering.clone());
        }
        let mut slices = check.batches(rows, self.rows());
        while let Some(rows) = slices.try_next().await? {
            if self.is_numbered() {
                self.vary();
            }
            // Of the rows alone: a slice of a large batch holds all of its buffers, but sends few.
            self.count_bytes(slice_bytes(&rows))?;
            let table = self.table.as_mut().expect("it was found");
            if let Some(keys) = &mut table.new_keys {
                self.tables.add_keys(keys, &table.target.schema, &rows).await?;
            }
            self.waiting.push(rows);
            if PART_BYTES < self.checked_bytes {
                Box::pin(self.stage_if_due()).await?;
            }
        }
        Ok(())
    }

    /// Buffers the waiting rows of a large write, and stages them once they fill a part.
    async fn stage_if_due(&mut self) -> Result<(), Error> {
        let table = self.table.as_mut().expect("it was found");
        self.events.iter_mut().for_each(|it| it.unnumbered = None);
        let rows = std::mem::take(&mut self.waiting).into_inner();
        table.upload.buffer(&mut self.buffered, rows, &WAITING_ROWS).await?;
        if self.upsert || self.buffered.bytes() <= PART_BYTES {
            return Ok(());
        }
        let _permit = table.upload.admit(self.buffered.bytes()).await?;
        let rows = read_all(std::mem::take(&mut self.buffered)).await?;
        table.stage(&self.tables, rows, true).await
    }

    /// Counts the bytes of checked rows against the limits.
    fn count_bytes(&mut self, bytes: u64) -> Result<(), Error> {
        self.checked_bytes = self.checked_bytes.saturating_add(bytes);
        let (mut what, mut limit) =
            ("request with its defaults and generated columns (in bytes)", self.checked_bytes_max);
        if self.upsert {
            // Its commit has all rows in memory. Generated columns may grow with their inputs.
            let computed = self.pushed_bytes.saturating_mul(2).saturating_add(COMPUTED_BYTES_MAX);
            (what, limit) = ("upsert (in bytes)", limit.min(computed).min(UPSERT_BYTES_MAX));
        }
        match self.checked_bytes <= limit {
            true => Ok(()),
            false => Err(Error::TooLarge { what, value: self.checked_bytes, limit }),
        }
    }

    /// Makes all rows visible at one index.
    ///
    /// # Errors
    /// If nothing was pushed or the command was refused, no row is visible. After an ambiguous
    /// error they may be; with a session, the append is safe to retry.
    pub async fn finish(self) -> Result<Written, Error> {
        Box::pin(self.commit(false)).await
    }

    /// Like [`Self::finish`], but the rows may share their entry, and its index, with others.
    ///
    /// # Errors
    /// As [`Self::finish`].
    pub async fn finish_combined(self) -> Result<Written, Error> {
        Box::pin(self.commit(true)).await
    }

    async fn commit(mut self, may_be_combined: bool) -> Result<Written, Error> {
        self.target().await?;
        let (count, request) = (self.rows() as u64, self.request_hash());
        let (tables, caller) = (self.tables.clone(), self.caller.clone());
        let committed = match self.is_repeat() {
            true => Err(sequence_conflict(&caller)),
            false if self.can_renumber() => Box::pin(self.commit_numbered(may_be_combined)).await,
            false => self.commit_rows(&mut ReadSet::default(), may_be_combined).await,
        };
        match committed {
            Err(error @ Error::Rejected(Rejection::SequenceConflict { .. }))
                if request.is_some() =>
            {
                tables
                    .proposer
                    .replay_request(&caller, Operation::AddRows, request)
                    .await?
                    .ok_or(error)
            }
            committed => Ok(Written { index: committed?, count }),
        }
    }

    /// Returns the hash of what the client has sent, if another attempt may have other rows.
    fn request_hash(&self) -> Option<RequestHash> {
        self.varying.as_ref().and(self.request).map(request::RequestHasher::finish)
    }

    async fn commit_rows(
        &mut self,
        reads: &mut ReadSet,
        may_be_combined: bool,
    ) -> Result<LogIndex, Error> {
        let count = self.rows();
        if self.upsert && is_awake("upsert-in-two-batches") {
            Box::pin(self.upsert_first_row()).await?;
        }
        let mut activity = Activity::named("(an append)");
        let request = self.request_hash();
        let mut write = WriteSet { may_be_combined, request, ..self.take_table()?.into() };
        let _permit = match self.buffered.rows() {
            0 => None,
            _ => {
                let buffers = vec![std::mem::take(&mut self.buffered)];
                Box::pin(add_buffered(&self.tables, &mut write.tables, buffers)).await?
            }
        };
        reads.add_expected(&self.caller, write.tables[0].dataset());
        let committed = match count {
            _ if self.upsert && write.tables[0].target.schema.key_columns.is_empty() => {
                Err(Error::Rejected(Rejection::Keyless))
            }
            0 => Err(Error::Rejected(Rejection::NoRows)),
            _ => self.tables.commit(&self.caller, &mut write, reads, &mut activity).await,
        };
        if committed.is_err() {
            Box::pin(write.tables[0].confirm(&self.tables)).await?;
        }
        committed
    }

    /// An injected bug: the first row takes effect before the others.
    async fn upsert_first_row(&mut self) -> Result<(), Error> {
        let Some(all) = self.waiting.clone().joined()?.filter(|all| 1 < all.num_rows()) else {
            return Ok(());
        };
        let mut table =
            TableWrite::find(&self.tables, &Caller::named(&self.caller.actor), &self.name).await?;
        let is_first = BooleanBuffer::collect_bool(all.num_rows(), |row| row == 0);
        (table.is_upsert, self.waiting) = (true, Checked::default());
        self.waiting.push(all.filter(!&is_first)?);
        table.push(all.filter(is_first)?);
        let (caller, mut reads) = (table.upload.owner.clone(), ReadSet::default());
        reads.add_expected(&self.caller, table.dataset());
        let index = self
            .tables
            .commit(&caller, &mut table.into(), &mut reads, &mut Activity::default())
            .await?;
        self.caller.expected_index = self.caller.expected_index.map(|_| index);
        Ok(())
    }

    /// Returns the number of rows that were pushed.
    fn rows(&self) -> usize {
        let waiting: usize = self.waiting.iter().map(RecordBatch::num_rows).sum();
        waiting + self.buffered.rows() + self.table.as_ref().map_or(0, |table| table.staged_rows)
    }

    /// Finds the table, the first time.
    pub(crate) async fn target(&mut self) -> Result<&Target, Error> {
        if self.table.is_none() {
            let mut table = TableWrite::find(&self.tables, &self.caller, &self.name).await?;
            let is_enforced = !self.upsert && table.target.looks_up_keys(self.tables.cx.view())?;
            if self.upsert {
                table.target.check_mutable(self.tables.cx.view())?;
            }
            self.events = table.streams(&self.tables)?.map(|_| Box::default());
            (table.is_upsert, table.new_keys) = (self.upsert, is_enforced.then(KeyList::default));
            self.table = Some(table);
        }
        Ok(&self.table.as_ref().expect("it was just set").target)
    }

    /// Takes the write of all rows but the buffered ones. The table must have been found.
    fn take_table(&mut self) -> Result<TableWrite, Error> {
        let mut table = self.table.take().expect("the table was found");
        let numbering = self.events.as_ref().map(|it| &it.numbering);
        table.events.numbering = numbering.filter(|it| it.is_used()).cloned();
        if let Some(rows) = std::mem::take(&mut self.waiting).joined()? {
            table.push(rows);
        }
        Ok(table)
    }
}

/// Gives each table its buffered rows. If they are many, it waits for the memory of their commit.
async fn add_buffered(
    tables: &Tables,
    writes: &mut [TableWrite],
    buffers: Vec<Buffer>,
) -> Result<Option<Permit<'static>>, Error> {
    let bytes = buffers.iter().map(Buffer::bytes).sum::<u64>();
    let mut permit = None;
    if PART_BYTES < bytes {
        let uploads = Vec::from_iter(writes.iter_mut().map(|it| &mut it.upload));
        permit = Some(Upload::take_permit(uploads, &COMMITS, bytes).await?);
        // A seal takes no share, and a small budget has no capacity for one beside this commit.
        if FILES.input_bytes_max().is_some_and(|it| it < SEAL_BYTES) {
            seal_wait::await_seals(tables).await?;
        }
    }
    for (table, buffer) in writes.iter_mut().zip(buffers) {
        if 0 < buffer.rows()
            && let Some(rows) = read_all(buffer).await?.joined()?
        {
            table.push(rows);
        }
    }
    Ok(permit)
}

/// Reads buffered rows, which were checked before.
async fn read_all(buffer: Buffer) -> Result<Checked<Vec<RecordBatch>>, Error> {
    Ok(Checked::stored(buffer.read().try_collect().await?))
}

fn seen_by(table: &TableWrite, tables: &Tables) -> Pending {
    let mut seen = Pending::default();
    (seen.catalog, seen.now_ms) = (Arc::clone(&table.catalog), Some(tables.cx.clock.wall_ms()));
    seen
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
        let (tables, name) = (self.clone(), name.to_owned());
        Appender {
            tables,
            caller,
            name,
            upsert,
            table: None,
            waiting: Checked::default(),
            buffered: Buffer::default(),
            pushed_bytes: 0,
            checked_bytes: 0,
            checked_bytes_max: u64::MAX,
            keeps_keys: false,
            varying: None,
            events: None,
            request: None,
        }
    }
}
