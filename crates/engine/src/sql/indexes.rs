//! `CREATE INDEX`, `ALTER INDEX` and `DROP INDEX`.

use alluvium_query::IndexStatement;
use alluvium_state_machine::catalog;
use alluvium_types::{
    Command, DatasetKey, IndexChange, IndexFault, LogIndex, Maintenance, Outcome, Rejection, Role,
};

use crate::api::Caller;
use crate::error::Error;
use crate::sql::execute::Executed;
use crate::sql::query::SqlExecutor;

impl SqlExecutor {
    pub(crate) async fn execute_index(
        &self,
        caller: &Caller,
        statement: IndexStatement,
        at: LogIndex,
    ) -> Result<Executed, Error> {
        self.proposer.who.check_role(Role::Writer)?;
        let tag = match &statement {
            IndexStatement::Create { .. } => "CREATE INDEX",
            IndexStatement::Alter { change: IndexChange::Drop, .. } => "DROP INDEX",
            IndexStatement::Alter { .. } => "ALTER INDEX",
        };
        let done = |index, count| Ok(Executed { statement: tag, index, count, rows: None });
        // The retry of a drop no longer finds the index.
        let is_maintained = |outcome: &Outcome| *outcome == Outcome::Maintained;
        if let Some(first) = self.proposer.first_response(caller, is_maintained).await? {
            return done(first.index, 1);
        }
        let command = match statement {
            IndexStatement::Create { table, index } => {
                let dataset = self.proposer.target(&table).await?.record.dataset;
                Maintenance::CreateIndex { dataset, index }
            }
            IndexStatement::Alter { name, change, if_exists } => {
                match self.table_of_index(&name)? {
                    Some(dataset) => Maintenance::AlterIndex { dataset, name, change },
                    None if if_exists => return done(at, 0),
                    None => {
                        let reason = IndexFault::NotFound;
                        return Err(Error::Rejected(Rejection::Index { name, reason }));
                    }
                }
            }
        };
        done(self.proposer.propose(caller, Command::Maintenance(command), &[]).await?.index, 1)
    }

    /// Returns the table that has an index, if it is on this branch.
    fn table_of_index(&self, name: &str) -> Result<Option<DatasetKey>, Error> {
        let view = self.proposer.names();
        let Some(dataset) = catalog::index_named(view, name)? else { return Ok(None) };
        Ok((catalog::branch_of(view, dataset)?.as_deref() == view.branch()).then_some(dataset))
    }
}
