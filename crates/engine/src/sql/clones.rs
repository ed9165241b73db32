//! Executes the statements for clones, branches and dropped tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{CatalogStatement, NewClone, Pending, Scan};
use alluvium_state_machine::catalog::RowRule;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{OnBranch, catalog};
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    CatalogChange, DatasetId, DatasetKey, DatasetName, Definition, Incarnation, LogIndex,
    Rejection, Role, Step,
};
use futures::StreamExt as _;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::{Error, StatementFault};
use crate::log::replay::Operation;
use crate::log::targets::Target;
use crate::sql::execute::Executed;
use crate::sql::query::SqlExecutor;
use crate::tables::write::WriteSet;
use crate::tables::write::activity::Activity;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::row_check::Checked;
use crate::tables::write::table_write::TableWrite;

impl SqlExecutor {
    /// Returns an executor for the same client on a branch; `None` is the main one.
    pub(crate) fn on_branch(&self, branch: Option<&str>) -> Self {
        let mut executor = self.clone();
        executor.proposer = self.proposer.on_branch(branch);
        executor.tables.proposer = executor.proposer.clone();
        executor.tables.query = Arc::new(self.tables.query.on_branch(branch));
        executor
    }

    pub(super) async fn execute_catalog(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        statement: CatalogStatement,
        at: LogIndex,
        schemas: &BTreeSet<String>,
    ) -> Result<Executed, Error> {
        self.proposer.who.check_role(Role::Writer)?;
        let (tables, nothing) = (&self.tables, Written { index: at, count: 0 });
        let can_expect = caller.expected_index.is_none() && self.proposer.can_reserve()?;
        let schema_of = |name: &str| {
            let schema = schemas.get(name.split_once('.').filter(|_| can_expect)?.0)?;
            Some(Step::Define(Definition::ExpectSchema(schema.clone())))
        };
        let (tag, written) = match statement {
            CatalogStatement::Clone(new) => (
                "CREATE TABLE",
                Box::pin(self.clone_table(caller, &new, schema_of(&new.name))).await?,
            ),
            CatalogStatement::Materialize(name) => {
                let dataset = self.proposer.target(&name).await?.record.dataset;
                (
                    "ALTER TABLE",
                    self.propose_change(caller, CatalogChange::Materialize { dataset }).await?,
                )
            }
            CatalogStatement::Undrop(name) => {
                ("UNDROP TABLE", tables.undrop(caller, &name, schema_of(&name)).await?)
            }
            CatalogStatement::Purge(name) => ("PURGE TABLE", tables.purge(caller, &name).await?),
            CatalogStatement::CreateBranch(name) => {
                if self.proposer.names().branch().is_some() {
                    let what = "creating a branch from a branch other than main".to_owned();
                    return Err(alluvium_query::Error::NotSupported { what }.into());
                }
                let change = match self.proposer.can_record_base().await? {
                    true => CatalogChange::StartBranch { name },
                    false => CatalogChange::CreateBranch { name },
                };
                ("CREATE BRANCH", self.propose_change(caller, change).await?)
            }
            CatalogStatement::MergeBranch(name) => (
                "MERGE BRANCH",
                Box::pin(self.on_branch(None).merge_branch(caller, reads, &name)).await?,
            ),
            CatalogStatement::DropBranch(Some(name)) => {
                let tables = self.tables_of_branch(&name)?;
                let change = CatalogChange::DropBranch { name, unchanged_since: None };
                let written = self.propose_change(caller, change).await?;
                self.tables.prune_purged(caller, &tables).await?;
                ("DROP BRANCH", written)
            }
            CatalogStatement::DropBranch(None) => ("DROP BRANCH", nothing),
        };
        Ok(Executed::of(tag, &written))
    }

    pub(super) fn tables_of_branch(&self, branch: &str) -> Result<Vec<DatasetKey>, Error> {
        let names = catalog::names(&OnBranch::new(self.cx.view(), Some(branch)), LogIndex::MAX)?;
        Ok(names.into_iter().map(|(_, dataset)| dataset).collect())
    }

    async fn propose_change(
        &self,
        caller: &Caller,
        change: CatalogChange,
    ) -> Result<Written, Error> {
        let index = self.tables.change_catalog(caller, None, change).await?;
        Ok(Written { index, count: 1 })
    }

    async fn clone_table(
        &self,
        caller: &Caller,
        new: &NewClone,
        condition: Option<Step>,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::CloneOrUndrop).await? {
            return Ok(first);
        }
        match self.propose_clone(caller, new, condition).await {
            Ok(index) => Ok(Written { index, count: 1 }),
            Err(Error::Rejected(Rejection::NameTaken { is_view: false, .. })) => {
                match new.if_absent {
                    true => Ok(Written { index: self.cx.applied(), count: 0 }),
                    false => Err(StatementFault::TableExists { name: new.name.clone() }.into()),
                }
            }
            Err(error) => Err(error),
        }
    }

    /// Before format 15 a clone gets the present properties of its source, so it needs that format
    /// if the rows of an earlier index may not satisfy them.
    async fn require_history(&self, source: DatasetKey, at: LogIndex) -> Result<(), Error> {
        let read = |at| catalog::definition(self.cx.view(), source, at);
        let Some((then, now)) = read(at)?.zip(read(LogIndex::MAX)?) else { return Ok(()) };
        let is_misapplied = |rule: &RowRule| match rule {
            RowRule::UniqueKey(_) => now.schema.has_key_of(&then.schema),
            RowRule::Length(column, _) | RowRule::Declared(column, _) => {
                then.schema.fields.iter().any(|it| it.id == *column)
            }
            // A constraint has the first schema version for which it holds.
            RowRule::Unique(_) | RowRule::Check(..) | RowRule::Generated(..) => false,
        };
        match now.rules_beyond(&then).iter().any(is_misapplied) {
            true => Box::pin(self.proposer.require_format(DEPENDENCY_FORMAT)).await,
            false => Ok(()),
        }
    }

    /// A clone of an earlier index gets a copy of the rows that were unsealed there: the file that
    /// has them by now has later rows, too.
    async fn propose_clone(
        &self,
        caller: &Caller,
        new: &NewClone,
        condition: Option<Step>,
    ) -> Result<LogIndex, Error> {
        let (name, (source, source_name)): (DatasetName, _) = (new.name.parse()?, &new.source);
        let dataset = DatasetKey { id: DatasetId::of(&name), incarnation: Incarnation::UNMADE };
        let branch = self.proposer.names().branch().map(str::to_owned);
        let change = CatalogChange::Clone { source: *source, at: new.at, name, branch };
        let Some(at) = new.at else {
            return self.tables.change_catalog(caller, condition, change).await;
        };
        let guard = self.guard_against_erasure(*source, source_name, at)?;
        self.require_history(*source, at).await?;
        let (query, unsealed) =
            (Scan::as_of(*source, at).all(), Arc::new(Pending::without_files()));
        let mut rows =
            self.sql_at(&query, self.cx.applied(), SqlOptions::default(), &unsealed).await?;
        let gone = Error::Rejected(Rejection::DatasetNotFound { dataset: *source });
        let record = catalog::table_at(self.cx.view(), *source, at)?.ok_or(gone)?;
        let schema = catalog::schema(self.cx.view(), *source, record.schema_version, at)?;
        let mut table = TableWrite::new(
            &self.tables,
            caller,
            Target { record: DatasetRecord { dataset, ..record }, schema },
        );
        table.is_altered = true;
        while let Some(batch) = rows.next().await {
            let rows = alluvium_rows::conform(&batch?, &table.target.schema)?;
            table.add(&self.tables, Checked::stored(rows.into())).await?;
        }
        if table.changes().is_empty() {
            return self.tables.change_catalog(caller, condition, change).await;
        }
        let first_steps =
            guard.into_iter().chain(condition).chain([Step::Catalog(change)]).collect();
        let mut write = WriteSet { first_steps, ..table.into() };
        let mut activity = Activity::named("(the unsealed rows of a clone)");
        self.tables.commit(caller, &mut write, &mut ReadSet::new(at), &mut activity).await
    }
}
