//! `CREATE INDEX`, `ALTER INDEX` and `DROP INDEX`.

use alluvium_query::IndexStatement;
use alluvium_state_machine::{View, catalog};
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    CatalogChange, Command, DataType, IndexChange, IndexFault, IndexMethod, LogIndex, Maintenance,
    NewIndex, PolicySetting, Rejection, Role, Step, TextFormat, Transaction,
};

use crate::api::Caller;
use crate::error::Error;
use crate::log::replay::Operation;
use crate::log::targets::Target;
use crate::sql::execute::Executed;
use crate::sql::intake::is_temporary;
use crate::sql::query::SqlExecutor;

/// Returns the notice for an index that is only recorded.
pub(super) fn notice_of(index: &NewIndex) -> Option<String> {
    let IndexMethod::Unused { method, .. } = &index.options.params.method else { return None };
    let columns = index.columns.join(", ");
    Some(format!("this {method} index on ({columns}) is recorded, but queries do not use it"))
}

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
        let operation = match statement {
            IndexStatement::Create { .. } => Operation::CreateIndex,
            IndexStatement::Alter { .. } => Operation::Maintain,
        };
        if let Some(first) = self.proposer.replay(caller, operation).await? {
            return done(first.index, 1);
        }
        let mut notice = None;
        let command = match statement {
            IndexStatement::Create { table, index } => {
                let table = self.proposer.target(&table).await?;
                let dataset = table.record.dataset;
                notice = notice_of(&index);
                if self.needs_schema_names(self.proposer.names(), &table, &index)? {
                    Box::pin(self.proposer.require_format(DEPENDENCY_FORMAT)).await?;
                }
                match self.lance_step(&table, &index)? {
                    Some(step) => {
                        let condition = caller
                            .expected_index
                            .map(|changed_at| Step::Unchanged { dataset, changed_at });
                        let steps = condition
                            .into_iter()
                            .chain([Step::CreateIndex(dataset, index), step])
                            .collect();
                        Command::Transaction(Transaction { steps })
                    }
                    None => Command::Maintenance(Maintenance::CreateIndex { dataset, index }),
                }
            }
            IndexStatement::Alter { name, table, missed, change, if_exists } => match table {
                Some(dataset) => {
                    Command::Maintenance(Maintenance::AlterIndex { dataset, name, change })
                }
                None if if_exists => {
                    self.notify(missed.notice);
                    return done(at, 0);
                }
                None => {
                    let reason = IndexFault::NotFound;
                    return Err(Error::Rejected(Rejection::Index { name, reason }));
                }
            },
        };
        let index = self.proposer.propose(caller, command, &[]).await?.index;
        self.notify(notice);
        done(index, 1)
    }

    pub(super) fn notify(&self, notice: Option<String>) {
        self.session.iter().zip(notice).for_each(|(session, notice)| session.notify(notice));
    }

    /// Returns the step that turns Lance on for an index on a UUID column. For the other types,
    /// the state machine does that.
    pub(super) fn lance_step(
        &self,
        table: &Target,
        index: &NewIndex,
    ) -> Result<Option<Step>, Error> {
        let column = index.columns.first().and_then(|name| table.schema.field(name));
        let is_needed = column
            .is_some_and(|it| it.data_type == DataType::Formatted(TextFormat::Uuid))
            && index.options.params.method == IndexMethod::BTree
            && !is_temporary(table.record.name.as_str())
            && table.schema.check_lance().is_ok()
            && self.proposer.can_reserve()?;
        let (dataset, settings) = (table.record.dataset, vec![PolicySetting::Lance(true)]);
        let change = CatalogChange::Configure { dataset, settings, pins: false };
        Ok(is_needed.then_some(Step::Catalog(change)))
    }

    /// Returns whether a new index needs format 15, in which its name belongs to a schema. In an
    /// older format, an index of another schema would be taken for it.
    pub(super) fn needs_schema_names(
        &self,
        view: &dyn View,
        table: &Target,
        index: &NewIndex,
    ) -> Result<bool, Error> {
        if is_temporary(table.record.name.as_str()) || DEPENDENCY_FORMAT <= catalog::format(view)? {
            return Ok(false);
        }
        let schema = catalog::index_schema(view, &table.record)?;
        let mut is_needed = schema.is_some() && self.cx.is_single_node();
        if let Some(name) = &index.name {
            for other in catalog::tables_with_index(view, name)? {
                is_needed |= catalog::index_schema(view, &other)? != schema;
            }
        }
        Ok(is_needed)
    }
}
