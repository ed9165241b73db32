//! DDL in a transaction: each statement adds steps, which a preview of the catalog shows at once
//! and the commit proposes in order (ADR 0061).

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{Change, DdlAction, IndexStatement, NewTable, Statement, TableDefinition};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{
    CatalogChange, DatasetId, DatasetKey, DatasetName, Definition, Drop, Evolve, Incarnation,
    IndexChange, LogIndex, Object, Property, PutView, Register, RegisterWith, Reshape, Role,
    SchemaChange, SequenceChange, SequenceId, Step, TEMPORARY_SCHEMA,
};
use arrow::array::{ArrayRef, NullArray, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Field, Schema};
use futures::future::BoxFuture;

use super::Transaction;
use crate::api::{RegisterOptions, SqlOptions};
use crate::authentication::secrets::random_bytes;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::intake::{Intake, is_temporary};
use crate::tables::write::is_new;

/// A step of DDL.
#[derive(Debug, Clone)]
pub(super) struct CatalogStep {
    pub(super) step: Step,
    /// Whether it is of a temporary table, and so is never proposed.
    pub(super) is_temporary: bool,
    /// Whether it creates a table `ON COMMIT DROP`.
    pub(super) ends_at_commit: bool,
}

pub(super) fn unsupported(what: &str) -> Error {
    alluvium_query::Error::NotSupported { what: what.to_owned() }.into()
}

/// Returns the table that a step of DDL creates or changes.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other steps are not DDL of one table")]
pub(super) fn table_of(step: &Step) -> Option<DatasetKey> {
    match step {
        Step::Create(table) | Step::CreateWith(RegisterWith { register: table, .. }) => {
            Some(new_key(&table.name))
        }
        Step::CreateIndex(dataset, _)
        | Step::Stream(dataset, _)
        | Step::MaterializedView(dataset, _)
        | Step::Drop(Drop { dataset })
        | Step::Evolve(Evolve { dataset, .. })
        | Step::Reshape(Reshape { dataset, .. })
        | Step::Define(
            Definition::DropIndex(dataset, _)
            | Definition::Rename(Object::Dataset(dataset), _)
            | Definition::SetProperty(Object::Dataset(dataset), _),
        ) => Some(*dataset),
        Step::Catalog(change) => change.dataset(),
        _ => None,
    }
}

/// Returns the table that a step creates.
pub(super) fn registered(step: &Step) -> Option<&Register> {
    let (Step::Create(table) | Step::CreateWith(RegisterWith { register: table, .. })) = step
    else {
        return None;
    };
    Some(table)
}

/// Returns the name that a step gives to a table or view.
#[expect(clippy::wildcard_enum_match_arm, reason = "few steps give a name")]
fn new_name(step: &Step) -> Option<&DatasetName> {
    match step {
        Step::Define(
            Definition::Rename(_, name)
            | Definition::PutView(PutView { name, .. })
            | Definition::PutQueryView { name, .. }
            | Definition::Sequence(_, SequenceChange::Create(name, _) | SequenceChange::Rename(name)),
        ) => Some(name),
        other => registered(other).map(|table| &table.name),
    }
}

/// Returns the schemas, if a statement may put an object into one. Schemas have no history, so they
/// are listed before the statement resolves its names.
pub(crate) fn schemas_for(sql: &Statement, view: &dyn View) -> Result<BTreeSet<String>, Error> {
    match sql.is_definition() {
        true => Ok(catalog::namespaces(view)?.into_iter().map(|(name, _)| name).collect()),
        false => Ok(BTreeSet::new()),
    }
}

/// Returns the table that a step drops.
pub(super) fn dropped_table(step: &Step) -> Option<DatasetKey> {
    let is_drop = matches!(step, Step::Drop(_) | Step::Catalog(CatalogChange::Trash { .. }));
    table_of(step).filter(|_| is_drop)
}

/// Returns the name of the temporary view that a step is about.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about a temporary view")]
fn temporary_view_of(definition: &Definition) -> Option<&DatasetName> {
    match definition {
        Definition::PutQueryView { name, .. }
        | Definition::DropView(name)
        | Definition::Rename(Object::View(name), _)
        | Definition::SetProperty(Object::View(name), _) => {
            is_temporary(name.as_str()).then_some(name)
        }
        _ => None,
    }
}

fn new_key(name: &DatasetName) -> DatasetKey {
    DatasetKey { id: DatasetId::of(name), incarnation: Incarnation::UNMADE }
}

impl Transaction {
    /// Runs a statement that is not DML. Returns its command tag and its count.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others take effect by themselves")]
    pub(super) async fn define(&mut self, change: Change) -> Result<(&'static str, u64), Error> {
        let (statement, actions) = match change {
            Change::Define(ddl) => (ddl.statement, ddl.actions),
            Change::CreateExtension => ("CREATE EXTENSION", Vec::new()),
            Change::Index(IndexStatement::Create { table, index }) => {
                ("CREATE INDEX", vec![DdlAction::CreateIndex(table, index)])
            }
            Change::Index(IndexStatement::Alter {
                name,
                table,
                missed,
                change: IndexChange::Drop,
                if_exists,
            }) => {
                return Ok(("DROP INDEX", self.drop_index(name, table, missed, if_exists)?));
            }
            Change::History(_) | Change::Catalog(_) => {
                return Err(unsupported(
                    "changing tags, clones or branches, or restoring a table inside a transaction",
                ));
            }
            _ => {
                return Err(unsupported(
                    "changing indexes, policies, pins, view keys, jobs or users inside a transaction",
                ));
            }
        };
        Ok((statement, self.act_all(actions).await?))
    }

    fn act_all(&mut self, actions: Vec<DdlAction>) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(async move {
            // A later step may read the rows of an earlier one, so they cannot be staged at once.
            let has_parts = actions.iter().any(|it| matches!(it, DdlAction::Run(_)));
            let (alone, mut count) = (self.alone.take_if(|_| has_parts), Ok(0));
            for action in actions {
                let Ok(before) = count else { break };
                count = match self.act(action).await {
                    Ok(own) => self.check_admitted().await.map(|()| before + own),
                    failed => failed,
                };
            }
            self.alone = self.alone.take().or(alone);
            count
        })
    }

    async fn act(&mut self, action: DdlAction) -> Result<u64, Error> {
        match action {
            DdlAction::CreateTable(table) => return self.create_and_fill(table).await,
            DdlAction::DropTable { name, purges } => self.drop_table(&name, purges).await?,
            DdlAction::Truncate(name) => {
                let table = self.writable(&name)?;
                self.check_mutable(&table)?;
                self.truncate(table.record.dataset);
            }
            DdlAction::Stream(name, settings) => Box::pin(self.set_stream(&name, settings)).await?,
            DdlAction::Consumer(name, change) => self.change_consumer(name, change)?,
            DdlAction::MaterializedView(name, change) => {
                Box::pin(self.change_materialized(&name, change)).await?;
            }
            DdlAction::Refresh { name, has_rows } => {
                return Box::pin(self.refresh(&name, has_rows)).await;
            }
            DdlAction::Configure(name, settings) => {
                let dataset = self.writable(&name)?.record.dataset;
                let change = CatalogChange::Configure { dataset, settings, pins: false };
                self.push(Step::Catalog(change))?;
            }
            DdlAction::Notify(notice) => self.executor.notify(Some(notice)),
            DdlAction::Evolve(name, changes) => self.evolve(&name, changes).await?,
            DdlAction::Backfill(dataset, columns) => {
                Box::pin(self.backfill(dataset, &columns)).await?
            }
            DdlAction::PutView { name, definition, replaces, .. } => {
                let put =
                    PutView { name: name.parse()?, definition, hash_key: random_bytes(), replaces };
                self.change_definition(Definition::PutView(put)).await?;
            }
            DdlAction::Define(definition) => self.change_definition(definition).await?,
            DdlAction::Run(statement) => {
                let seen = (&self.pending, &self.executor.proposer.who.rights);
                let change = self.executor.tables.query.change(statement, self.at, seen).await?;
                Box::pin(self.define(change)).await?;
            }
            DdlAction::AddConstraint(table, new) => {
                Box::pin(self.add_constraint(&table, new)).await?
            }
            DdlAction::Reshape(reshaping) => Box::pin(self.reshape(reshaping)).await?,
            DdlAction::CreateSequence(new) => self.create_sequence(new)?,
            // The commit checks the definition. A temporary table is always scanned.
            DdlAction::CreateIndex(table, index) => {
                let table = self.writable(&table)?;
                if self.executor.needs_schema_names(&self.catalog(), &table, &index)? {
                    let format = alluvium_types::codec::DEPENDENCY_FORMAT;
                    Box::pin(self.executor.proposer.require_format(format)).await?;
                }
                let lance = self.executor.lance_step(&table, &index)?;
                let notice = crate::sql::indexes::notice_of(&index);
                self.push(Step::CreateIndex(table.record.dataset, index))?;
                self.executor.notify(notice);
                lance.map_or(Ok(()), |step| self.push(step))?;
            }
            DdlAction::Warn(warning) => {
                self.executor.proposer.who.check_role(Role::Writer)?;
                self.executor
                    .session
                    .iter()
                    .for_each(|session| session.connection.warn(warning.clone()));
                return Ok(0);
            }
            DdlAction::Skip => return Ok(0),
        }
        Ok(1)
    }

    pub(super) fn truncate(&mut self, dataset: DatasetKey) {
        self.backfills.remove(&dataset);
        let pending = Arc::make_mut(&mut self.pending);
        pending.take_rows(dataset);
        pending.remove_committed(dataset);
    }

    /// Adds a step, if the catalog as the transaction sees it accepts that.
    pub(super) fn push(&mut self, step: Step) -> Result<(), Error> {
        let is_temporary = table_of(&step).is_some_and(|dataset| self.is_temporary(dataset))
            || matches!(&step, Step::Create(table) if is_temporary(table.name.as_str()))
            || matches!(&step, Step::Define(it) if temporary_view_of(it).is_some())
            || self.is_of_temporary_sequence(&step);
        if !is_temporary {
            self.executor.proposer.who.check_role(Role::Writer)?;
        }
        if let Some((schema, _)) = new_name(&step).and_then(|name| name.as_str().split_once('.'))
            && (self.schemas.contains(schema) || catalog::has_namespace(&self.catalog(), schema)?)
            && let condition = Step::Define(Definition::ExpectSchema(schema.to_owned()))
            && !is_temporary
            && self.steps.iter().all(|it| it.step != condition)
            && self.executor.proposer.can_reserve()?
        {
            self.push(condition)?;
        }
        self.push_permitted(step, is_temporary)
    }

    /// As [`Self::push`], for a step that needs no role on all tables.
    pub(super) fn push_permitted(&mut self, step: Step, is_temporary: bool) -> Result<(), Error> {
        let preview = Arc::make_mut(&mut Arc::make_mut(&mut self.pending).catalog);
        if let Some(rejection) = preview.apply(self.executor.proposer.names(), &step)? {
            return Err(Error::Rejected(rejection));
        }
        self.start_counter(&step)?;
        self.steps.push(CatalogStep { step, is_temporary, ends_at_commit: false });
        Ok(())
    }

    pub(super) fn is_temporary(&self, dataset: DatasetKey) -> bool {
        self.steps.iter().any(|it| it.is_temporary && table_of(&it.step) == Some(dataset))
    }

    pub(super) fn is_evolved(&self, dataset: DatasetKey) -> bool {
        let evolves = |step: &Step| matches!(step, Step::Evolve(_) | Step::Reshape(_));
        self.steps.iter().any(|it| evolves(&it.step) && table_of(&it.step) == Some(dataset))
    }

    /// Returns the new table, unless `IF NOT EXISTS` has found one.
    pub(super) fn create(&mut self, definition: TableDefinition) -> Result<Option<Target>, Error> {
        let TableDefinition { table, mut settings, bucket, properties, ends_at_commit, .. } =
            definition;
        let NewTable { name, schema, key_columns, if_absent } = table;
        if is_temporary(&name) {
            self.check_may_have_temporary()?;
            settings.clear();
        } else {
            self.executor.proposer.who.check_role(Role::Writer)?;
        }
        let own: DatasetName = name.parse()?;
        match catalog::key_of(&self.catalog(), &own, self.at)? {
            Some(_) if if_absent => return Ok(None),
            Some(_) => return Err(StatementFault::TableExists { name }.into()),
            None => {}
        }
        // Its identity comes from its first name, which a table that was renamed may have had.
        let mut first = own.clone();
        while catalog::dataset(&self.catalog(), new_key(&first), LogIndex::MAX)?.is_some() {
            let schema = if is_temporary(&name) { TEMPORARY_SCHEMA } else { "new" };
            first = format!("{schema}.t{:x}", self.executor.cx.draw_id()).parse()?;
        }
        let key_columns: Vec<&str> = key_columns.iter().map(String::as_str).collect();
        let mut options = RegisterOptions::keyed(&key_columns);
        options.bucket = bucket.unwrap_or(options.bucket);
        let register = self.executor.tables.register_of(first.as_str(), &schema, options)?;
        // The oldest format that can.
        self.push(match settings.is_empty() {
            true => Step::Create(register),
            false => Step::CreateWith(RegisterWith { register, settings }),
        })?;
        self.steps.last_mut().expect("it was just added").ends_at_commit = ends_at_commit;
        let object = Object::Dataset(new_key(&first));
        if first != own {
            self.push(Step::Define(Definition::Rename(object.clone(), own)))?;
        }
        let is_chosen = properties.iter().any(|it| matches!(it, Property::EnforcedKey(_)));
        for property in properties {
            self.push(Step::Define(Definition::SetProperty(object.clone(), property)))?;
        }
        let target = self.target(&name)?;
        let is_loose =
            !(key_columns.is_empty() || is_chosen || target.is_key_enforced(&self.catalog())?);
        self.executor.notify_of_key(&name, is_loose);
        Ok(Some(target))
    }

    pub(super) fn check_may_have_temporary(&self) -> Result<(), Error> {
        if self.executor.session.is_none() {
            return Err(unsupported(
                "a temporary table or view without a connection; use the PostgreSQL protocol",
            ));
        }
        match self.executor.proposer.who.rights.somewhere(Role::Writer) {
            true => Ok(()),
            false => Err(Error::NotPermitted { role: Role::Writer, on: "something" }),
        }
    }

    /// Returns the number of rows of `CREATE TABLE AS`, or else of tables.
    async fn create_and_fill(&mut self, mut table: TableDefinition) -> Result<u64, Error> {
        let (query, before) = (table.rows.clone(), Arc::clone(&self.pending));
        let then = std::mem::take(&mut table.then);
        let Some(target) = self.create(table)? else { return Ok(0) };
        let Some(query) = query else {
            self.try_defaults(&target).await?;
            return self.act_all(then).await.map(|_| 1);
        };
        // A temporary table must not hide the one of the same name that it is a copy of.
        let output = self.sql_over(&query, SqlOptions::default(), &before).await?;
        let columns = Vec::from_iter(target.schema.fields.iter().map(|it| it.name.clone()));
        self.add_new(&target, self.completed(output, &columns, &target)?).await
    }

    /// Refuses a default that does not give a value of its column.
    pub(super) async fn try_defaults(&self, target: &Target) -> Result<(), Error> {
        // No value of a sequence may be used up, and only the writer may have a setting.
        let mut defaults = catalog::defaults(&self.catalog(), target.record.dataset)?;
        defaults.retain(|_, default| {
            SequenceId::all_in(default).next().is_some()
                || default.to_lowercase().contains("current_setting(")
        });
        let counted = Vec::from_iter(defaults.into_keys());
        let nulls = counted.iter().map(|_| Arc::new(NullArray::new(1)) as ArrayRef).collect();
        let fields =
            Vec::from_iter(counted.iter().map(|name| Field::new(name, DataType::Null, true)));
        let one = RecordBatchOptions::new().with_row_count(Some(1));
        let row = RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), nulls, &one);
        let intake = Intake::new(target, &counted, &self.executor, &self.pending)?;
        self.executor
            .complete_rows(&intake, &row.map_err(alluvium_rows::Error::from)?)
            .await
            .map(drop)
    }

    pub(super) async fn evolve(
        &mut self,
        name: &str,
        changes: Vec<SchemaChange>,
    ) -> Result<(), Error> {
        let before = self.writable(name)?;
        let dataset = before.record.dataset;
        if changes.is_empty() {
            return Ok(());
        }
        self.expect(&before.record.name)?;
        self.push(Step::Evolve(Evolve { dataset, changes }))?;
        self.adapt_rows(before, self.target(name)?.schema).await
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others depend on no definition")]
    async fn change_definition(&mut self, mut definition: Definition) -> Result<(), Error> {
        if let Definition::DropViewIfExists(name) = &definition
            && (is_temporary(name.as_str()) || !self.executor.proposer.can_reserve()?)
        {
            definition = Definition::DropView(name.clone());
        }
        let mut with_default = None;
        let read = match &mut definition {
            Definition::PutView(put) => vec![put.definition.base.clone()],
            Definition::PutQueryView { view, .. } => {
                view.owner.clone_from(&self.executor.proposer.who.user);
                view.sources.iter().map(|source| source.name.clone()).collect()
            }
            Definition::SetProperty(Object::Dataset(dataset), Property::Default(..)) => {
                with_default = Some(*dataset);
                vec![self.table(*dataset)?.record.name]
            }
            Definition::Rename(Object::Dataset(dataset), _)
            | Definition::SetProperty(Object::Dataset(dataset), _) => {
                vec![self.table(*dataset)?.record.name]
            }
            Definition::Rename(Object::View(name), _) => vec![name.clone()],
            Definition::EnforceKeysByDefault(_) | Definition::SetDialect(_) => {
                self.executor.proposer.who.check_role(Role::Admin)?;
                Vec::new()
            }
            _ => Vec::new(),
        };
        match temporary_view_of(&definition) {
            Some(_) => self.check_may_have_temporary()?,
            None => read.iter().try_for_each(|name| self.expect(name))?,
        }
        self.push(Step::Define(definition.clone()))?;
        if let (Definition::DropView(_), Some(name)) = (&definition, temporary_view_of(&definition))
        {
            self.forget(
                |step| matches!(step, Step::Define(it) if temporary_view_of(it) == Some(name)),
            )?;
        }
        match with_default {
            Some(dataset) => self.try_defaults(&self.table(dataset)?).await,
            None => Ok(()),
        }
    }

    /// Makes the commit fail unless a table or view is then defined as the transaction sees it.
    pub(super) fn expect(&mut self, name: &DatasetName) -> Result<(), Error> {
        let (view, name) = (self.catalog(), name.clone());
        let condition =
            match catalog::view_changed_at(&view, &name)? {
                Some(LogIndex(0)) => None,
                Some(changed_at) => Some(Definition::ExpectView { name, changed_at }),
                None => catalog::find(&view, &name, self.at)?.filter(|it| !is_new(it.dataset)).map(
                    |it| Definition::ExpectTable {
                        dataset: it.dataset,
                        name,
                        schema_version: it.schema_version,
                    },
                ),
            };
        // The first condition on a table implies the later ones.
        let is_implied = |condition: &Definition| {
            self.steps.iter().any(|it| {
                matches!((&it.step, condition), (Step::Define(Definition::ExpectTable { dataset, .. }), Definition::ExpectTable { dataset: same, .. }) if dataset == same)
            })
        };
        condition.filter(|it| !is_implied(it)).map_or(Ok(()), |it| self.push(Step::Define(it)))
    }

    /// Returns a table by its identity.
    pub(super) fn table(&self, dataset: DatasetKey) -> Result<Target, Error> {
        // A concurrent `DROP TABLE` prunes the table's past.
        let dropped =
            || Error::DatasetNotFound { name: self.executor.cx.name_of(dataset), similar: None };
        self.target_of(catalog::dataset(&self.catalog(), dataset, self.at)?.ok_or_else(dropped)?)
    }
}
