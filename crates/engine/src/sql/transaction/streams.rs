//! Stream tables and consumers in a transaction: their DDL, and the versions of the new events.

use std::sync::Arc;

use alluvium_query::{Pending, Scan, Spool, StreamSettings};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::StreamMode;
use alluvium_types::{
    ConsumerAction, ConsumerChange, DataType, DefinitionFault, Field, FieldId, POSITION_COLUMN,
    Rejection, Reshape, Role, SchemaChange, Step, StreamChange,
};
use arrow::array::RecordBatch;
use futures::TryStreamExt as _;

use super::Transaction;
use super::define::unsupported;
use crate::api::SqlOptions;
use crate::authentication::secrets::random_bytes;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::write::is_new;
use crate::tables::write::spilling::read_batches;
use crate::tables::write::streams::StreamTable;

fn invalid(table: &str, reason: &str) -> Error {
    let fault = DefinitionFault::StreamTable(table.to_owned(), reason.to_owned());
    Error::Rejected(Rejection::Definition(fault))
}

impl Transaction {
    /// Refuses to update, delete or rewrite the rows of a stream table, except for its TTL.
    pub(super) fn check_mutable(&self, target: &Target) -> Result<(), Error> {
        if self.is_expiry { Ok(()) } else { target.check_mutable(&self.catalog()) }
    }

    /// Returns a table, if the rows that are added to it are new events.
    pub(super) fn stream_table(&self, target: &Target) -> Result<Option<StreamTable>, Error> {
        if self.is_expiry { Ok(None) } else { target.streams(&self.catalog()) }
    }

    /// Notes the versions of new events, and refuses one that is wrong already.
    pub(super) fn note_events(
        &mut self,
        target: &Target,
        table: &StreamTable,
        rows: &RecordBatch,
    ) -> Result<(), Error> {
        // Another attempt of a single statement may have moved the head, which only the log can
        // tell. A version that was chosen here can only conflict, and does so at the commit.
        let is_final = self.alone.is_none() && !self.numbering.is_used();
        let runs = Arc::make_mut(self.runs.entry(target.record.dataset).or_default());
        table.extend(runs, rows, is_final.then(|| self.executor.cx.view()))
    }

    /// Omitted versions are chosen before `ON CONFLICT` skips rows, and would then be wrong. `before`
    /// has the counts of the numbering without this statement's rows.
    pub(super) fn check_skipped(
        &self,
        before: [usize; 2],
        proposed: usize,
        kept: usize,
    ) -> Result<(), Error> {
        let [has_given, has_omitted] = [0, 1].map(|it| before[it] < self.numbering.counts()[it]);
        match !has_omitted || kept == proposed || (kept == 0 && !has_given) {
            true => Ok(()),
            false => {
                Err(unsupported("skipping only some events of a statement that omits versions"))
            }
        }
    }

    /// As [`Self::note_events`], for rows of any table.
    pub(super) async fn note_all(&mut self, target: &Target, rows: &Spool) -> Result<(), Error> {
        let Some(table) = self.stream_table(target)? else { return Ok(()) };
        let mut batches = read_batches(rows.clone());
        while let Some(batch) = batches.try_next().await? {
            self.note_events(target, &table, &batch)?;
        }
        Ok(())
    }

    pub(super) async fn set_stream(
        &mut self,
        name: &str,
        settings: StreamSettings,
    ) -> Result<(), Error> {
        let target = self.writable(name)?;
        let (dataset, mode) = (target.record.dataset, target.stream_mode(&self.catalog())?);
        let StreamSettings { is_on, is_start_free } = settings;
        let (was_on, is_free) = (mode != StreamMode::Off, is_start_free == Some(true));
        let is_on = is_on.unwrap_or(was_on);
        if is_free && !is_on {
            let message = "first_version is a setting of a stream table; add stream = 'on'";
            return Err(alluvium_query::Error::refused("22023", message.to_owned()).into());
        }
        if !(is_on || was_on) {
            return Ok(());
        }
        if self.is_temporary(dataset) || self.executor.proposer.names().branch().is_some() {
            return Err(unsupported("a stream table that is temporary or on a branch"));
        }
        self.expect(&target.record.name)?;
        if !was_on {
            return Box::pin(self.convert(target, is_free)).await;
        }
        if is_on {
            let change = is_start_free.map(StreamChange::FreeStart);
            return change.map_or(Ok(()), |it| self.push(Step::Stream(dataset, it)));
        }
        self.executor.proposer.who.check_role(Role::Admin)?;
        self.check_unwritten(&target)?;
        // The new schema version rejects the appends that are on their way.
        self.push(Step::Reshape(Reshape { dataset, change: None }))?;
        self.push(Step::Stream(dataset, StreamChange::Disable))
    }

    fn check_unwritten(&self, target: &Target) -> Result<(), Error> {
        match self.pending.of(target.record.dataset).is_none_or(|it| it.is_empty()) {
            true => Ok(()),
            false => {
                Err(unsupported("setting stream after a write of the table in one transaction"))
            }
        }
    }

    /// Makes a table a stream table. Its rows are appended again, and so checked and numbered.
    async fn convert(&mut self, before: Target, is_start_free: bool) -> Result<(), Error> {
        let (dataset, name) = (before.record.dataset, before.record.name.as_str());
        if before.schema.fields.iter().any(|it| it.name.eq_ignore_ascii_case(POSITION_COLUMN)) {
            return Err(invalid(name, "gets its own column _position; drop the one that it has"));
        }
        self.check_unwritten(&before)?;
        let mut seen = Pending::clone(&self.seen());
        let (id, data_type) = (FieldId(0), DataType::Int64);
        let position = Field { id, name: POSITION_COLUMN.to_owned(), data_type, nullable: true };
        self.evolve(name, vec![SchemaChange::Add(position)]).await?;
        let hash_key = random_bytes();
        self.push(Step::Stream(dataset, StreamChange::Enable { hash_key, is_start_free }))?;
        if is_new(dataset) {
            return Ok(());
        }
        self.depend_on(dataset)?;
        self.truncate(dataset);
        let columns = Vec::from_iter(before.schema.fields.iter().map(|it| it.name.clone()));
        let query = Scan::of_table(name).in_stream_order(&columns, &before.schema.key_columns);
        seen.shows_row_indexes = true;
        let output = self.sql_over(&query, SqlOptions::default(), &Arc::new(seen)).await?;
        let after = self.table(dataset)?;
        let rows = self.completed(output, &columns, &after)?;
        self.add_new(&after, rows).await.map(drop)
    }

    pub(super) fn change_consumer(
        &mut self,
        name: String,
        mut change: ConsumerChange,
    ) -> Result<(), Error> {
        let who = &self.executor.proposer.who;
        match &mut change {
            ConsumerChange::Create { owner, .. } => owner.clone_from(&who.user),
            ConsumerChange::Alter(..) => {
                let owner = catalog::consumer(&self.catalog(), &name)?.and_then(|it| it.owner);
                if !(who.rights.everywhere(Role::Admin) || (owner.is_some() && owner == who.user)) {
                    let on = "all tables, except for the creator of the consumer";
                    return Err(Error::NotPermitted { role: Role::Admin, on });
                }
            }
        }
        let is_advance = matches!(change, ConsumerChange::Alter(_, ConsumerAction::Advance { .. }));
        let step = Step::Consumer(name, change);
        if is_advance { self.push_permitted(step, false) } else { self.push(step) }
    }
}
