//! The path of a simple `UPDATE` of one key: a lookup and an upsert, without a query plan.

use alluvium_query::{KeyUpdate, QueryRequest};
use alluvium_state_machine::catalog;
use alluvium_types::{ErrorKind, LogIndex};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::targets::Target;

use crate::sql::intake::placed;
use crate::sql::query::SqlExecutor;
use crate::tables::appender::KeyRead;
use crate::tables::write::read_set::ReadSet;

impl SqlExecutor {
    /// Returns `None`, with nothing changed, if the statement has to be planned. The planner then
    /// also reports what is wrong with it.
    pub(super) async fn update_by_key(
        &self,
        caller: &Caller,
        reads: &ReadSet,
        update: &KeyUpdate,
    ) -> Result<Option<Written>, Error> {
        if caller.session.is_some() || caller.expected_index.is_some() {
            return Ok(None);
        }
        let Some((target, key)) = self.key_to_update(update, self.cx.applied()) else {
            return Ok(None);
        };
        let _turn = self.tables.key_locks.lock(target.record.dataset, &key).await;
        match self.try_update_by_key(caller, reads, update).await {
            Err(error) if error.kind() == ErrorKind::InvalidArgument => Ok(None),
            done => done,
        }
    }

    fn key_to_update(&self, update: &KeyUpdate, at: LogIndex) -> Option<(Target, Vec<u8>)> {
        let name = update.table().parse().ok()?;
        let record = self.proposer.find_readable(&name, at).ok()??;
        self.proposer.who.check_writer_of(&record).ok()?;
        let schema =
            catalog::schema(self.cx.view(), record.dataset, record.schema_version, at).ok()?;
        let key = update.key(&schema)?;
        let may_assign = |column: &String| !schema.key_columns.contains(column);
        let is_plain =
            !super::literal_insert::is_generated(self.cx.view(), record.dataset, may_assign)
                .ok()?;
        is_plain.then_some((Target { record, schema }, key))
    }

    async fn try_update_by_key(
        &self,
        caller: &Caller,
        reads: &ReadSet,
        update: &KeyUpdate,
    ) -> Result<Option<Written>, Error> {
        let at = self.proposer.linearizable().await?;
        let Some((target, _)) = self.key_to_update(update, at) else { return Ok(None) };
        let _lease = self.inventory.leases.take(at);
        let request = QueryRequest {
            rights: self.proposer.who.rights.clone(),
            pending: self.pending(),
            ..QueryRequest::at(at)
        };
        let found = self.tables.query.updated_row(update, &request);
        let Ok(Some(rows)) = tokio::time::timeout(self.cx.config.statement_timeout, found).await
        else {
            return Ok(None);
        };
        self.proposer.who.audit_names(at, update.table());
        let schema = alluvium_rows::to_arrow(&target.schema);
        let columns: Vec<String> = schema.fields().iter().map(|it| it.name().clone()).collect();
        let Ok(rows) = placed(&rows, &columns, &schema, &self.mode()?) else { return Ok(None) };
        if rows.num_rows() == 0 {
            return Ok(None);
        }
        let read = KeyRead { at, can_restart: reads.can_restart };
        let mut updater = self.tables.updater(caller, target, read);
        updater.push(rows).await?;
        updater.finish_combined().await.map(Some)
    }
}
