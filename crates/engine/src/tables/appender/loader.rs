//! Loads: appends, upserts and replacements that record their lineage in the entry of their rows.

use std::sync::Arc;

use alluvium_query::Spool;
use alluvium_state_machine::record::{LineageRecord, Properties, SequenceRecord};
use alluvium_state_machine::{Preview, Previewed, catalog};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    Definition, LogIndex, Object, Origin, OriginKind, PersonalKind, Property, Register, Rejection,
    Reservation, Role, Schema, SequenceChange, SequenceId, Step,
};
use arrow::datatypes::SchemaRef;

use super::{Appender, add_buffered};
use crate::api::{Caller, RegisterOptions};
use crate::error::{Error, StatementFault};
use crate::log::replay::Operation;
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::upload::buffer::Buffer;
use crate::tables::write::activity::Activity;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::table_write::TableWrite;
use crate::tables::write::{WriteSet, is_new};

mod rows;

/// Characters of a source that lineage keeps.
const SOURCE_CHARS_MAX: usize = 2_048;

/// What a load does with the rows that the table already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoadMode {
    /// Keeps them.
    Append,
    /// Replaces those with the keys of new rows.
    Upsert,
    /// Replaces all of them. They stay readable with `AS OF`.
    Replace,
}

/// The result of a load or import.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loaded {
    /// Readers at this index or above see the rows.
    pub index: LogIndex,
    /// The number of rows.
    pub rows: u64,
    /// The table's columns that look like personal data.
    pub personal: Vec<(String, PersonalKind)>,
    /// A statement that creates a view with those columns redacted, if there are any.
    pub suggested_view: Option<String>,
}

/// What a backup has of a table besides its columns and rows.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Definitions {
    /// Its properties.
    pub properties: Properties,
    /// The sequences that its defaults call.
    pub sequences: Vec<(SequenceId, SequenceRecord)>,
}

/// The table of a load.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct LoadedTable {
    /// As [`Appender::schema`].
    pub schema: Schema,
    /// The columns that rows may lack.
    pub defaulted: Vec<String>,
    /// Whether a duplicate key is refused.
    pub is_key_enforced: bool,
}

/// Collects batches that become visible atomically, with a row in `system.lineage`. Dropping it
/// unfinished discards them.
#[derive(Debug)]
pub struct Loader {
    caller: Caller,
    appender: Appender,
    mode: LoadMode,
    origin: Origin,
    /// The new tables, and the rows and lineage of the tables before the current one.
    write: WriteSet,
    /// The buffered rows of each table in `write`.
    buffers: Vec<Buffer>,
    /// Whether a retry may become another entry, so that the log cannot recognize it.
    may_differ: bool,
    /// The rows that were set aside, and that no table has taken yet.
    rejected: Spool,
}

pub(crate) fn origin_of(source: &str) -> Origin {
    let source = source.chars().take(SOURCE_CHARS_MAX).collect();
    Origin { kind: OriginKind::Load, source, position: None, rows: 0, personal: Vec::new() }
}

impl Tables {
    pub(crate) fn loader(
        &self,
        caller: Caller,
        name: &str,
        mode: LoadMode,
        source: &str,
    ) -> Loader {
        Loader {
            caller: caller.clone(),
            appender: self.appender(caller, name, mode == LoadMode::Upsert),
            mode,
            origin: origin_of(source),
            write: WriteSet::default(),
            buffers: Vec::new(),
            may_differ: false,
            rejected: Spool::default(),
        }
    }

    /// Returns the lineage of the load of a table that has used a sequence number, if one has.
    pub(crate) async fn first_load(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<Option<(LogIndex, Option<LineageRecord>)>, Error> {
        let Some(first) = self.proposer.replay(caller, Operation::Load).await? else {
            return Ok(None);
        };
        let table = self.proposer.current_target(name, Some(first.index), self.cx.applied())?;
        let loads = catalog::lineage(self.cx.view(), table.record.dataset)?;
        Ok(Some((first.index, loads.into_iter().find(|it| it.index == first.index))))
    }

    /// Returns the index and the row count of a first attempt with the same source.
    pub(crate) async fn repeated_load(
        &self,
        caller: &Caller,
        name: &str,
        origin: &Origin,
    ) -> Result<Option<(LogIndex, u64)>, Error> {
        let first = self.first_load(caller, name).await?.and_then(|(_, lineage)| lineage);
        Ok(first.filter(|it| it.source == origin.source).map(|it| (it.index, it.rows)))
    }

    /// Returns the result of the load that committed at `index`.
    pub(crate) fn loaded(
        &self,
        table: &Target,
        index: LogIndex,
        rows: u64,
    ) -> Result<Loaded, Error> {
        let Target { record, schema } = table;
        let personal = catalog::personal_columns(self.cx.view(), record.dataset, schema)?;
        let view = || catalog::redacting_view(&record.name, schema, &personal);
        let suggested_view = (!personal.is_empty()).then(view);
        Ok(Loaded { index, rows, personal, suggested_view })
    }
}

impl Loader {
    /// Declares that a retry may have other rows, and so must not continue the same upload.
    pub(crate) fn of_varying_rows(mut self) -> Self {
        (self.appender.caller.session, self.may_differ) = (None, true);
        self
    }

    /// Makes it the import of a database's snapshot.
    pub(crate) fn of_snapshot(self, position: Option<String>) -> Self {
        Self { origin: Origin { kind: OriginKind::Import, position, ..self.origin }, ..self }
    }

    /// Returns the table, with the schema that the rows must have.
    pub(crate) async fn target(&mut self) -> Result<&Target, Error> {
        self.appender.target().await
    }

    /// Makes the load create its table, in the entry of its rows, unless the table exists. An
    /// expected index of zero requires that it does not. Call it before the table's first rows.
    ///
    /// # Errors
    /// As [`Node::register`](crate::Node::register); [`Error::FormatTooOld`] during an upgrade.
    pub async fn create_if_missing(
        &mut self,
        schema: SchemaRef,
        options: RegisterOptions,
    ) -> Result<(), Error> {
        self.may_differ = true;
        match self.appender.target().await {
            Err(Error::DatasetNotFound { .. }) => {}
            found => return found.map(drop),
        }
        self.create(schema, options, Vec::new()).await
    }

    /// Describes the table, for a caller that creates it if it is missing, and converts the rows.
    ///
    /// # Errors
    /// [`Error::DatasetNotFound`] if it neither exists nor is created by this load.
    pub async fn describe(&mut self) -> Result<LoadedTable, Error> {
        // The first attempt may have created it.
        self.may_differ = true;
        self.appender.target().await?;
        let table = self.appender.table.as_ref().expect("it was just found");
        let view = Previewed::new(self.appender.tables.cx.view(), table.catalog.as_ref());
        Ok(LoadedTable {
            schema: table.target.schema.clone(),
            defaulted: catalog::optional_columns(&view, table.dataset())?,
            is_key_enforced: table.target.is_key_enforced(&view)?,
        })
    }

    /// Creates the table that [`Self::describe`] did not find. Unless `enforce_key` is set, the
    /// cluster's default decides whether its key is enforced.
    ///
    /// # Errors
    /// As [`Self::create_if_missing`], and if the part of the name before a dot is not a schema.
    pub async fn create_missing(
        &mut self,
        schema: SchemaRef,
        options: RegisterOptions,
        enforce_key: bool,
    ) -> Result<(), Error> {
        self.require_schema()?;
        self.create(
            schema,
            options,
            Vec::from_iter(enforce_key.then_some(Property::EnforcedKey(true))),
        )
        .await
    }

    /// As [`Appender::confirm_schema`].
    ///
    /// # Errors
    /// If the schema was stale, or that cannot be determined.
    pub async fn confirm_schema(&mut self) -> Result<(), Error> {
        self.appender.confirm_schema().await
    }

    /// Creates the table with the properties that it had in a backup.
    ///
    /// # Errors
    /// If the table exists, or without the admin role: the texts of defaults are not analyzed again.
    pub async fn create_restored(
        &mut self,
        schema: SchemaRef,
        options: RegisterOptions,
        Definitions { properties, sequences }: Definitions,
    ) -> Result<(), Error> {
        self.appender.tables.proposer.who.check_role(Role::Admin)?;
        (self.may_differ, self.appender.keeps_keys) = (true, true);
        match self.appender.target().await {
            Err(Error::DatasetNotFound { .. }) => {}
            Err(error) => return Err(error),
            Ok(_) => {
                return Err(StatementFault::TableExists { name: self.appender.name.clone() }.into());
            }
        }
        self.require_schema()?;
        let Properties {
            comment,
            comments,
            defaults,
            is_key_enforced,
            declared_types,
            layout,
            constraints,
        } = properties;
        let callers = defaults.clone();
        let mut all = vec![Property::Comment(comment)];
        all.extend(options.key_columns.first().map(|_| Property::EnforcedKey(is_key_enforced)));
        all.extend(
            comments.into_iter().map(|(column, it)| Property::ColumnComment(column, Some(it))),
        );
        all.extend(defaults.into_iter().map(|(column, it)| Property::Default(column, Some(it))));
        all.extend(
            declared_types.into_iter().map(|(column, it)| Property::DeclaredType(column, Some(it))),
        );
        all.extend(constraints.into_iter().map(Property::AddConstraint));
        // Not the TTL, which would delete what is being restored.
        all.extend(Some(layout.cluster_by).filter(|it| !it.is_empty()).map(Property::ClusterBy));
        self.create(schema, options, all).await?;
        for (id, sequence) in sequences {
            let calls = |default: &String| SequenceId::all_in(default).any(|called| called == id);
            let column = callers.iter().find(|(_, default)| calls(default)).map(|it| it.0.clone());
            self.restore_sequence(id, sequence, column)?;
        }
        Ok(())
    }

    fn require_schema(&self) -> Result<(), Error> {
        if let Some((schema, _)) = self.appender.name.split_once('.')
            && !catalog::has_namespace(self.appender.tables.proposer.names(), schema)?
        {
            return Err(alluvium_query::Error::SchemaNotFound { name: schema.to_owned() }.into());
        }
        Ok(())
    }

    /// A sequence that the cluster still has is shared, as with a clone, and never set back.
    fn restore_sequence(
        &mut self,
        id: SequenceId,
        old: SequenceRecord,
        column: Option<String>,
    ) -> Result<(), Error> {
        let view = self.appender.tables.cx.view();
        let table = &self.appender.table.as_ref().expect("it was just created").target.record;
        let (own, mut changes) = (catalog::sequence(view, id)?, Vec::new());
        if own.as_ref().is_none_or(|it| it.is_dropped) {
            let is_free = catalog::sequence_named(view, old.name.as_str())?.is_none();
            let name = if is_free {
                old.name
            } else {
                format!("{}_{:08x}_seq", table.name, id.0 >> 32).parse()?
            };
            changes.push(if own.is_none() {
                SequenceChange::Create(name, old.options)
            } else {
                SequenceChange::Rename(name)
            });
            changes.push(SequenceChange::Own(column.map(|column| (table.dataset, column))));
        }
        // Other clients can take values until the commit, so the log compares the positions.
        let is_known = own.is_some() || catalog::is_retired(view, id)?;
        changes.push(match is_known {
            true => SequenceChange::Advance(old.position),
            false => SequenceChange::Set(old.position),
        });
        self.write
            .first_steps
            .extend(changes.into_iter().map(|it| Step::Define(Definition::Sequence(id, it))));
        Ok(())
    }

    async fn create(
        &mut self,
        schema: SchemaRef,
        options: RegisterOptions,
        properties: Vec<Property>,
    ) -> Result<(), Error> {
        let Appender { tables, caller, name, upsert, table, .. } = &mut self.appender;
        tables.proposer.who.check_role(Role::Writer)?;
        if let Some(expected) = self
            .caller
            .expected_index
            .take_if(|_| self.write.tables.is_empty())
            .filter(|it| 0 < it.0)
        {
            return Err(Error::Rejected(Rejection::ExpectedIndex {
                expected,
                actual: LogIndex(0),
            }));
        }
        if !tables.proposer.can_reserve()? {
            Box::pin(tables.proposer.require_format(IDENTITY_FORMAT)).await?;
        }
        if *upsert && options.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let register = tables.register_of(name, &schema, options)?;
        let (names, at) = (tables.proposer.names(), tables.cx.applied());
        let (create, mut preview) = (Step::Create(register.clone()), Preview::new(at));
        if let Some(rejection) = preview.apply(names, &create)? {
            return Err(Error::Rejected(rejection));
        }
        let view = Previewed::new(names, &preview);
        let record = catalog::find(&view, &register.name, at)?.expect("the preview has created it");
        let schema = catalog::schema(&view, record.dataset, record.schema_version, at)?;
        let set = |it| Step::Define(Definition::SetProperty(Object::Dataset(record.dataset), it));
        let properties: Vec<Step> = properties.into_iter().map(set).collect();
        for step in &properties {
            if let Some(rejection) = preview.apply(names, step)? {
                return Err(Error::Rejected(rejection));
            }
        }
        let preview = Arc::new(preview);
        let view = Previewed::new(names, preview.as_ref());
        let table = table.insert(TableWrite::new(tables, caller, Target { record, schema }));
        table.catalog = Arc::clone(&preview);
        // An upsert into a new table is an append of distinct keys.
        table.new_keys =
            (std::mem::take(upsert) || table.target.is_key_enforced(&view)?).then(KeyList::default);
        if let Some((schema, _)) = name.split_once('.')
            && catalog::has_namespace(names, schema)?
        {
            self.write.first_steps.push(Step::Define(Definition::ExpectSchema(schema.to_owned())));
        }
        let Register { name, bucket, options, .. } = register;
        table.reservation = Some(Reservation::New { name, bucket, options });
        self.write.first_steps.push(create);
        self.write.first_steps.extend(properties);
        self.write.first_steps.extend(table.target.keep_unenforced(&view)?);
        Ok(())
    }

    /// Sends the following rows to another table. All tables change at one index. The caller's
    /// condition and the result are those of the first table.
    ///
    /// # Errors
    /// If the load has that table already, or the current one does not exist.
    pub async fn next_table(
        &mut self,
        name: &str,
        mode: LoadMode,
        source: &str,
    ) -> Result<(), Error> {
        self.end_table().await?;
        if self.write.tables.iter().any(|it| it.target.record.name.as_str() == name) {
            let what = format!("loading table {name:?} twice in one load");
            return Err(alluvium_query::Error::NotSupported { what }.into());
        }
        let Appender { tables, caller, .. } = &self.appender;
        // Only one upload can be that of the sequence number.
        let next = tables.loader(Caller::named(&caller.actor), name, mode, source);
        (self.appender, self.mode, self.origin, self.may_differ) =
            (next.appender, mode, next.origin, true);
        Ok(())
    }

    async fn end_table(&mut self) -> Result<(), Error> {
        let is_keyless = self.appender.target().await?.schema.key_columns.is_empty();
        self.appender.confirm_schema().await?;
        if is_keyless && self.mode == LoadMode::Upsert {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let mut table = self.appender.take_table()?;
        if self.mode == LoadMode::Replace && !is_new(table.dataset()) {
            self.check_not_all_rejected()?;
            table.truncate(false);
        }
        if let Some(keys) = table.new_keys.take_if(|_| self.mode == LoadMode::Upsert) {
            keys.check_upsert().await?;
        }
        if self.write.tables.is_empty() || table.changes().is_all || 0 < self.origin.rows {
            self.write.last_steps.push(Step::Lineage(table.dataset(), self.origin.clone()));
        }
        self.write.tables.push(table);
        self.buffers.push(std::mem::take(&mut self.appender.buffered));
        Ok(())
    }

    /// Makes all rows visible at one index. There may be none.
    ///
    /// # Errors
    /// As [`Appender::finish`]; [`Error::FormatTooOld`] for a replacement during an upgrade.
    pub async fn finish(mut self) -> Result<Loaded, Error> {
        self.check_rejected_taken()?;
        let tables = self.appender.tables.clone();
        if self.mode == LoadMode::Replace
            || !self.write.tables.is_empty()
            || tables.proposer.can_record_lineage().await?
        {
            return Box::pin(self.commit(None)).await;
        }
        // Until every member is upgraded, a load has no lineage.
        self.appender.caller = self.caller;
        let target = self.appender.target().await?.clone();
        let index = match self.origin.rows {
            0 => tables.cx.applied(),
            _ => Box::pin(self.appender.finish()).await?.index,
        };
        tables.loaded(&target, index, self.origin.rows)
    }

    /// Commits with one more step in the same entry.
    pub(crate) async fn commit(mut self, last: Option<Step>) -> Result<Loaded, Error> {
        self.end_table().await?;
        let buffers = std::mem::take(&mut self.buffers);
        let adding = add_buffered(&self.appender.tables, &mut self.write.tables, buffers);
        let _permit = Box::pin(adding).await?;
        let Self { caller, appender: Appender { tables, .. }, mut write, may_differ, .. } = self;
        let Step::Lineage(dataset, origin) = write.last_steps[0].clone() else {
            unreachable!("the first table has its lineage")
        };
        let (mut target, mut reads) = (write.tables[0].target.clone(), ReadSet::default());
        write.last_steps.extend(last);
        reads.add_expected(&caller, dataset);
        let committed =
            tables.commit(&caller, &mut write, &mut reads, &mut Activity::named("(a load)")).await;
        let name = target.record.name.to_string();
        let (index, rows) = match committed {
            Err(error @ Error::Rejected(Rejection::SequenceConflict { .. })) if may_differ => {
                tables.repeated_load(&caller, &name, &origin).await?.ok_or(error)?
            }
            committed => (committed?, origin.rows),
        };
        if is_new(dataset) {
            target = tables.proposer.current_target(&name, Some(index), index).unwrap_or(target);
        }
        tables.loaded(&target, index, rows)
    }
}
