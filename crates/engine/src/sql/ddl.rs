//! The commit of a DDL statement whose only step is a command of the log.
//!
//! The log compares a retry of such a command with its first attempt, and members of older releases
//! can apply it (ADR 0069). All other DDL commits as a transaction.

use std::collections::BTreeSet;

use alluvium_query::{Ddl, DdlAction, NewTable, TableDefinition};
use alluvium_state_machine::catalog;
use alluvium_types::{
    Command, Definition, LogIndex, PutView, PutViewOver, Rejection, Role, SchemaChange,
};

use crate::api::{Caller, RegisterOptions, Written};
use crate::authentication::secrets::random_bytes;
use crate::error::{Error, StatementFault};
use crate::log::replay::Operation;
use crate::sql::execute::Executed;
use crate::sql::intake::is_temporary;
use crate::sql::query::SqlExecutor;

/// Returns whether one command can express a statement. `schemas` are those that existed before it:
/// a new object in one needs a condition on the schema, unless the caller has a condition.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are only steps of a transaction")]
pub(super) fn is_one_command(ddl: &Ddl, schemas: &BTreeSet<String>, caller: &Caller) -> bool {
    let needs_condition = |name: &str| {
        caller.expected_index.is_none()
            && name.split_once('.').is_some_and(|(schema, _)| schemas.contains(schema))
    };
    let [action] = ddl.actions.as_slice() else { return false };
    match action {
        DdlAction::CreateTable(new) => {
            // `WITH NO DATA` leaves no query in the step.
            ddl.statement == "CREATE TABLE"
                && new.bucket.is_none()
                && new.properties.is_empty()
                && new.then.is_empty()
                && !new.ends_at_commit
                && !is_temporary(&new.table.name)
                && !needs_condition(&new.table.name)
        }
        DdlAction::PutView { name, .. } => !needs_condition(name),
        DdlAction::DropTable { name, .. } | DdlAction::Evolve(name, _) => !is_temporary(name),
        DdlAction::Define(Definition::DropView(name)) => !is_temporary(name.as_str()),
        DdlAction::Skip => true,
        _ => false,
    }
}

impl SqlExecutor {
    /// Proposes a statement for which [`is_one_command`] holds, and which was analyzed at `at`.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others are only steps of a transaction"
    )]
    pub(super) async fn propose_ddl(
        &self,
        caller: &Caller,
        mut ddl: Ddl,
        at: LogIndex,
    ) -> Result<Executed, Error> {
        let written = match ddl.actions.pop().expect("it has one step") {
            DdlAction::CreateTable(table) => self.create_table(caller, table).await?,
            DdlAction::DropTable { name, purges } => {
                if purges {
                    self.proposer.who.check_role(Role::Writer)?;
                }
                self.tables.drop_dataset(caller, &name, purges).await?
            }
            DdlAction::Evolve(name, changes) => self.evolve(caller, &name, changes).await?,
            DdlAction::PutView { name, definition, footing, replaces } => {
                let put =
                    PutView { name: name.parse()?, definition, hash_key: random_bytes(), replaces };
                let command = Command::PutViewOver(PutViewOver { footing, put });
                Written {
                    index: self.proposer.propose(caller, command, &[]).await?.index,
                    count: 1,
                }
            }
            DdlAction::Define(Definition::DropView(name)) => {
                self.tables.drop_view(caller, name.as_str()).await?
            }
            DdlAction::Skip => Written { index: at, count: 0 },
            _ => unreachable!("{} runs as a transaction", ddl.statement),
        };
        Ok(Executed::of(ddl.statement, &written))
    }

    async fn evolve(
        &self,
        caller: &Caller,
        name: &str,
        changes: Vec<SchemaChange>,
    ) -> Result<Written, Error> {
        // In a retry, `IF EXISTS` finds other columns.
        match self.proposer.replay(caller, Operation::Evolve).await? {
            Some(first) => Ok(Written { index: first.index, count: changes.len() as u64 }),
            None => self.tables.evolve(caller, name, changes).await,
        }
    }

    async fn create_table(&self, caller: &Caller, new: TableDefinition) -> Result<Written, Error> {
        let NewTable { name, schema, key_columns, if_absent } = new.table;
        let key_columns: Vec<&str> = key_columns.iter().map(String::as_str).collect();
        let options = RegisterOptions::keyed(&key_columns);
        // Without a condition, the log would accept an existing table that has the same columns.
        let has_condition = caller.expected_index.is_some();
        let mut caller = caller.clone();
        caller.expected_index.get_or_insert(LogIndex(0));
        match self.tables.register(&caller, &name, schema, options, new.settings).await {
            Ok(made) => {
                self.notify_of_key(
                    &name,
                    !key_columns.is_empty() && !catalog::enforces_keys(self.cx.view())?,
                );
                Ok(Written { index: made.index, count: 1 })
            }
            Err(Error::Rejected(
                Rejection::ExpectedIndex { .. } | Rejection::SchemaConflict { .. },
            )) if !has_condition => match if_absent {
                true => Ok(Written { index: self.cx.applied(), count: 0 }),
                false => Err(StatementFault::TableExists { name }.into()),
            },
            Err(error) => Err(error),
        }
    }

    /// Notifies the client if a new table's key allows duplicates, as PostgreSQL's never does.
    pub(crate) fn notify_of_key(&self, table: &str, allows_duplicates: bool) {
        if let Some(session) = self.session.as_ref().filter(|_| allows_duplicates) {
            session.notify(format!(
                "the primary key of table {table:?} is not enforced; use PRIMARY KEY (..) ENFORCED \
                 to reject duplicates"
            ));
        }
    }
}
