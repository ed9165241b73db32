//! Executes `CREATE TAG`, `DROP TAG` and `RESTORE TABLE`.

use alluvium_query::{HistoryStatement, Restore};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::LineageRecord;
use alluvium_types::{
    CatalogFault, Command, DatasetKey, LogIndex, Maintenance, Rejection, Role, Step,
};
use futures::StreamExt as _;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::Error;
use crate::sql::execute::Executed;
use crate::sql::intake::placed;
use crate::sql::query::SqlExecutor;
use crate::tables::appender::loader::LoadMode;
use crate::tables::write::retry::STALE;

/// Precedes the index in the source of a restore's lineage record. Erasures depend on it.
const RESTORED_TO: &str = " AS OF ";

/// Returns the index that a table was restored to, if the record is that of a restore.
pub(crate) fn restored_index(record: &LineageRecord) -> Option<LogIndex> {
    record.source.rsplit_once(RESTORED_TO)?.1.parse().ok().map(LogIndex)
}

impl SqlExecutor {
    pub(super) async fn execute_history(
        &self,
        caller: &Caller,
        statement: HistoryStatement,
        at: LogIndex,
    ) -> Result<Executed, Error> {
        let (statement, command) = match statement {
            HistoryStatement::CreateTag { name, index } => {
                ("CREATE TAG", Some(Maintenance::CreateTag { name, index }))
            }
            HistoryStatement::DropTag { name } => {
                ("DROP TAG", name.map(|name| Maintenance::DropTag { name }))
            }
            HistoryStatement::Restore(restore) => {
                let restored = Box::pin(self.restore_table(caller, &restore)).await?;
                return Ok(Executed::of("RESTORE TABLE", &restored));
            }
        };
        self.proposer.who.check_role(Role::Admin)?;
        let Some(command) = command else {
            return Ok(Executed::of(statement, &Written { index: at, count: 0 }));
        };
        let index = self.proposer.propose(caller, Command::Maintenance(command), &[]).await?.index;
        Ok(Executed::of(statement, &Written { index, count: 1 }))
    }

    /// Loads the earlier rows in place of the present ones, as one entry.
    async fn restore_table(&self, caller: &Caller, restore: &Restore) -> Result<Written, Error> {
        let Restore { name, schema, at, columns, rows } = restore;
        if let Some((index, lineage)) = self.tables.first_load(caller, name).await? {
            return Ok(Written { index, count: lineage.map_or(0, |it| it.rows) });
        }
        let guard = self.guard_against_erasure(schema.0, name, *at)?;
        let source = format!("{name}{RESTORED_TO}{at}");
        let mut loader =
            self.tables.loader(caller.clone(), name, LoadMode::Replace, &source).of_varying_rows();
        let target = loader.target().await?;
        if (target.record.dataset, target.record.schema_version) != *schema {
            // The names in `columns` may be those of other columns now.
            return Err(STALE);
        }
        target.check_mutable(self.cx.view())?;
        let arrow = alluvium_rows::to_arrow(&target.schema);
        let then = catalog::definition(self.cx.view(), schema.0, *at)?;
        if then.is_some_and(|then| then.schema.has_key_of(&target.schema)) {
            loader.keep_keys();
        }
        let mut output = self.sql(rows, SqlOptions::default()).await?;
        while let Some(batch) = output.next().await {
            Box::pin(loader.push(placed(&batch?, columns, &arrow, &self.mode()?)?)).await?;
        }
        let loaded = Box::pin(loader.commit(guard)).await?;
        Ok(Written { index: loaded.index, count: loaded.rows })
    }

    /// Refuses to copy rows of the past that are about to be erased. Returns the step that does the
    /// same for an erasure that begins while they are read.
    pub(super) fn guard_against_erasure(
        &self,
        dataset: DatasetKey,
        name: &str,
        at: LogIndex,
    ) -> Result<Option<Step>, Error> {
        let since = self.cx.applied();
        if catalog::awaits_erasure(self.cx.view(), dataset, at)? {
            return Err(Error::Rejected(Rejection::Catalog(CatalogFault::Erasing(
                name.to_owned(),
            ))));
        }
        let can_erase = self.proposer.can_erase()?;
        Ok(can_erase.then_some(Step::NotErased { dataset, since }))
    }
}
