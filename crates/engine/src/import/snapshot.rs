//! An import: matches a source to its table, and loads one snapshot of it atomically.

use std::sync::Arc;

use alluvium_import::{Column, Description, Layout, Selection, Snapshot, Source};
use alluvium_state_machine::catalog;
use alluvium_types::{Field, FieldId, LogIndex, Rejection, Role, Schema};
use arrow::array::RecordBatch;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};

use super::{Import, Imported, Importer, invalid};
use crate::api::{Caller, RegisterOptions};
use crate::error::{Error, error_chain};
use crate::log::replay::sequence_conflict;
use crate::tables::appender::loader::{LoadMode, Loaded, Loader};

/// Batches that are read while earlier ones wait for the log.
const BATCHES_AHEAD: usize = 8;

impl Importer {
    pub(crate) async fn import(&self, caller: &Caller, import: &Import) -> Result<Imported, Error> {
        let proposer = &self.executor.proposer;
        // Before anything else, because it makes this node connect to an address of the client's.
        proposer.who.check_role(Role::Admin)?;
        import.table.parse::<alluvium_types::DatasetName>()?;
        if let Some(first) = self.first_result(caller, import).await? {
            return Ok(first);
        }
        if !proposer.can_record_lineage().await? {
            return Err(invalid("an import needs cluster format 11", Some("upgrade every member")));
        }
        let source = Source { address: import.address.clone(), password: import.password.clone() };
        if import.follow {
            return Box::pin(self.create_connector(caller, import, &source)).await;
        }
        let mut snapshot = source.snapshot(&import.selection).await?;
        let mut result = self.plan(import, &snapshot.description).await?;
        if import.dry_run {
            return Ok(result);
        }
        result.position.clone_from(&snapshot.position);
        let source = match &import.selection {
            Selection::Table(table) => format!("{} table {table}", import.address),
            Selection::Query(query) => format!("{} query {query}", import.address),
        };
        let expected_index = caller.expected_index.or(result.created.then_some(LogIndex(0)));
        let (tables, (arrow, options)) = (&self.executor.tables, definition(&result.schema));
        let (mut caller, mut creator) = (Caller { expected_index, ..caller.clone() }, None);
        Box::pin(proposer.refresh_format()).await?;
        if result.created && !proposer.can_reserve()? {
            // Until every member is upgraded, the table is created first, and dropped after a failure.
            let first = Caller {
                expected_index: caller.expected_index.take(),
                ..Caller::named(&caller.actor)
            };
            let created = tables
                .register(&first, &import.table, Arc::clone(&arrow), options.clone(), Vec::new())
                .await?;
            creator = Some(Caller { expected_index: Some(created.index), ..first });
        }
        let mut loader =
            tables.loader(caller, &import.table, import.mode, &source).of_varying_rows();
        let loaded = Box::pin(async {
            if result.created {
                loader.create_if_missing(arrow, options).await?;
            }
            let layout = Layout::new(&snapshot.description, &result.schema)?;
            fill::<Error>(loader, &mut snapshot, &layout).await?.commit(None).await
        })
        .await;
        if let Some(creator) = creator.filter(|_| loaded.as_ref().is_err_and(Error::had_no_effect))
            && let Err(error) = tables.drop_dataset(&creator, &import.table, true).await
        {
            let error = error_chain(&error);
            tracing::warn!(table = import.table, error, "the table of a failed import remains");
        }
        Ok(Imported { loaded: loaded?, ..result })
    }

    /// Returns the result of an earlier attempt with the same sequence number, if it committed.
    async fn first_result(
        &self,
        caller: &Caller,
        import: &Import,
    ) -> Result<Option<Imported>, Error> {
        let (tables, proposer) = (&self.executor.tables, &self.executor.proposer);
        let Some((index, lineage)) = tables.first_load(caller, &import.table).await? else {
            return Ok(None);
        };
        let target = proposer.target(&import.table).await?;
        let (view, dataset) = (self.executor.cx.view(), target.record.dataset);
        let (rows, position) = match lineage {
            Some(record) => (record.rows, record.position),
            None if catalog::connector(view, dataset)?.is_some_and(|it| it.since == index) => {
                (0, None)
            }
            None => return Err(sequence_conflict(caller)),
        };
        let loaded = tables.loaded(&target, index, rows)?;
        let (source_types, losses) = (Vec::new(), Vec::new());
        Ok(Some(Imported {
            loaded,
            position,
            created: false,
            schema: target.schema,
            source_types,
            losses,
        }))
    }

    /// Checks that a source fits the table, or chooses the columns of a new one.
    pub(super) async fn plan(
        &self,
        import: &Import,
        source: &Description,
    ) -> Result<Imported, Error> {
        let (schema, created) = match self.executor.proposer.target(&import.table).await {
            Ok(target) => (check_flags(import, &target.schema).map(|()| target.schema)?, false),
            Err(Error::DatasetNotFound { .. }) => (new_schema(import, source)?, true),
            Err(error) => return Err(error),
        };
        Layout::new(source, &schema)?;
        if import.mode == LoadMode::Upsert && schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let loss = |column: &Column| {
            let own = &schema.fields[Layout::position(&schema, &column.name)?];
            let loss = column
                .loss
                .filter(|_| own.data_type.to_string() == column.data_type.to_string())?;
            Some(format!("column {:?} ({}) is {loss}", column.name, column.source_type))
        };
        let losses = source.columns.iter().filter_map(loss).chain(source.losses.clone()).collect();
        let source_types =
            source.columns.iter().map(|it| (it.name.clone(), it.source_type.clone())).collect();
        Ok(Imported {
            loaded: Loaded::default(),
            position: None,
            created,
            schema,
            source_types,
            losses,
        })
    }
}

/// Gives all rows of a snapshot to a loader. The source is read while the log is written.
pub(super) async fn fill<E: From<Error> + From<alluvium_import::Error>>(
    loader: Loader,
    snapshot: &mut Snapshot,
    layout: &Layout,
) -> Result<Loader, E> {
    let mut loader = loader.of_snapshot(snapshot.position.clone());
    let (sender, mut batches) = tokio::sync::mpsc::channel(BATCHES_AHEAD);
    let read = async { Ok::<(), E>(snapshot.read(layout, sender).await?) };
    let write = async {
        while let Some(batch) = batches.recv().await {
            loader.push(batch).await?;
        }
        Ok(())
    };
    futures::future::try_join(read, Box::pin(write)).await?;
    Ok(loader)
}

/// Returns the rows of a snapshot, for a reader that does not wait between them.
pub(super) fn batches_of<'a>(
    snapshot: &'a mut Snapshot,
    layout: &'a Layout,
) -> BoxStream<'a, Result<RecordBatch, alluvium_import::Error>> {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    let failure = stream::once(snapshot.read(layout, sender))
        .filter_map(|read| std::future::ready(read.err().map(Err)));
    stream::select(stream::poll_fn(move |cx| receiver.poll_recv(cx)).map(Ok), failure).boxed()
}

pub(super) fn definition(schema: &Schema) -> (arrow::datatypes::SchemaRef, RegisterOptions) {
    let key: Vec<&str> = schema.key_columns.iter().map(String::as_str).collect();
    (alluvium_rows::to_arrow(schema), RegisterOptions::keyed(&key))
}

/// Returns the column in which a new table stores one of the source.
pub(super) fn field_of(column: &Column) -> Field {
    let (name, data_type) = (column.name.clone(), column.data_type.clone());
    Field { id: FieldId(0), name, data_type, nullable: true }
}

fn new_schema(import: &Import, source: &Description) -> Result<Schema, Error> {
    let fields = source.columns.iter().map(field_of).collect();
    let mut schema = Schema { fields, key_columns: Vec::new() };
    let find = |schema: &Schema, name: &str| {
        Layout::position(schema, name)
            .ok_or_else(|| invalid(format!("the source has no column {name:?}"), None))
    };
    for declared in &import.columns {
        let at = find(&schema, &declared.name)?;
        schema.fields[at] = Field { name: schema.fields[at].name.clone(), ..declared.clone() };
    }
    for name in if import.key.is_empty() { &source.key } else { &import.key } {
        let at = find(&schema, name)?;
        schema.fields[at].nullable = false;
        schema.key_columns.push(schema.fields[at].name.clone());
    }
    schema.validate()?;
    Ok(schema)
}

/// Refuses a key or a type that contradicts an existing table.
fn check_flags(import: &Import, table: &Schema) -> Result<(), Error> {
    let hint = Some("--key and --column apply only to a new table");
    let (name, key) = (&import.table, table.key_columns.join(", "));
    if !import.key.is_empty() && import.key.join(", ").to_lowercase() != key.to_lowercase() {
        return Err(invalid(format!("table {name:?} exists with the key ({key})"), hint));
    }
    for Field { name: column, data_type, .. } in &import.columns {
        let own = Layout::position(table, column).map(|at| table.fields[at].data_type.to_string());
        if own != Some(data_type.to_string()) {
            return Err(invalid(
                format!("table {name:?} exists without a {data_type} column {column:?}"),
                hint,
            ));
        }
    }
    Ok(())
}
