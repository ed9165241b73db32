//! Writes of data frames: Arrow rows that the server converts to the columns of their table.

use std::collections::BTreeMap;

use alluvium_engine::{
    Caller, Error, Frames, LoadMode, Loaded, LoadedTable, Loader, RegisterOptions, Transaction,
};
use alluvium_ingest::{
    FrameConverter, added_columns, infer_frame, replaced_columns, widened_columns,
};
use alluvium_proto::v1::load_tables_request::Part;
use alluvium_proto::v1::{self, SchemaMode};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use tonic::Status;

use super::imports::{loaded_to, mode_from};
use super::{Calls, invalid};
use crate::convert::caller_from;
use crate::failures::{SQLSTATE, ingest_status, rows_status, with_remark};
use crate::limits::STREAM_LIMITS;
use crate::session_errors::WriteError;

type Requests = BoxStream<'static, Result<v1::LoadTablesRequest, Status>>;
type Rows = (SchemaRef, Vec<RecordBatch>);

/// The most frames of one statement.
const FRAMES_MAX: usize = 64;

/// The load of a frame.
struct Load {
    caller: Caller,
    name: String,
    source: String,
    mode: LoadMode,
    key_columns: Vec<String>,
    enforce_key: bool,
    schema: SchemaMode,
    update: Option<Vec<String>>,
}

/// The rows of a frame as they arrive.
struct Incoming {
    columns: SchemaRef,
    batches: std::vec::IntoIter<RecordBatch>,
    requests: Requests,
}

/// The frames that a client has sent for its next statement.
pub(super) struct StatementFrames {
    tables: Frames,
    converters: BTreeMap<String, (SchemaRef, FrameConverter)>,
}

impl Calls {
    /// Loads a frame atomically, and creates its table if that is missing.
    pub(super) async fn load_frame(
        &self,
        frame: v1::AlteringFrame,
        requests: Requests,
    ) -> Result<v1::LoadResponse, Status> {
        let load = Load::of(frame)?;
        match Box::pin(self.load_rows(&load, requests)).await {
            Ok(loaded) => Ok(loaded_to(loaded)),
            Err(error) => Err(error.into_status(&self.node, &load.caller).await),
        }
    }

    async fn load_rows(&self, load: &Load, requests: Requests) -> Result<Loaded, WriteError> {
        let rows = Incoming::open(requests).await?;
        let mut loader =
            Box::new(self.node.loader(load.caller.clone(), &load.name, load.mode, &load.source));
        match loader.describe().await {
            Err(Error::DatasetNotFound { .. }) => {
                let schema = infer_frame(&rows.columns, &load.key_columns).map_err(refused)?;
                load.check_update(&rows.columns, &schema.key_columns)?;
                let key = Vec::from_iter(schema.key_columns.iter().map(String::as_str));
                let (arrow, options) =
                    (alluvium_rows::to_arrow(&schema), RegisterOptions::keyed(&key));
                Box::pin(loader.create_missing(arrow, options, load.enforce_key)).await?;
            }
            Err(error) => return Err(error.into()),
            Ok(_) if load.schema == SchemaMode::Keep && load.update.is_none() => {}
            Ok(_) => return Box::pin(self.load_altering(load, rows)).await,
        }
        match Box::pin(push_all(&mut loader, load, rows)).await {
            Ok(()) => Ok(Box::pin(loader.finish()).await?),
            // The frame may fit a newer schema than this node has applied.
            Err(error) => Err(loader.confirm_schema().await.err().map_or(error, WriteError::from)),
        }
    }

    async fn load_altering(&self, load: &Load, mut rows: Incoming) -> Result<Loaded, WriteError> {
        let Load { caller, name, mode, source, .. } = load;
        let mut loader =
            Box::new(self.node.altering_loader(caller.clone(), name, *mode, source).await?);
        let mut table = loader.describe()?;
        load.check_key(&table)?;
        load.check_update(&rows.columns, &table.schema.key_columns)?;
        if load.schema != SchemaMode::Keep {
            let mut dropped = Vec::new();
            if load.schema == SchemaMode::Replace {
                dropped = replaced_columns(&rows.columns, &table.schema);
                table.schema.fields.retain(|it| !dropped.contains(&it.name));
            }
            let added = added_columns(&rows.columns, &table.schema).map_err(refused)?;
            Box::pin(loader.replace_columns(dropped, added)).await?;
        }
        if let Some(names) = &load.update {
            let schema = loader.describe()?.schema;
            let own = |name: &String| {
                let field = schema.fields.iter().find(|it| is_same(&it.name, name));
                field.map_or(name, |it| &it.name).clone()
            };
            loader.update_only(names.iter().map(own).collect());
        }
        table = loader.describe()?;
        let mut converter =
            FrameConverter::new(&rows.columns, &table.schema, &table.defaulted).map_err(refused)?;
        while let Some(batch) = rows.next().await? {
            if load.schema != SchemaMode::Keep
                && let changes = widened_columns(&batch, &table.schema)
                && !changes.is_empty()
            {
                Box::pin(loader.widen(changes)).await?;
                table = loader.describe()?;
                converter
                    .follow(&rows.columns, &table.schema, &table.defaulted)
                    .map_err(refused)?;
            }
            for converted in converter.convert(&batch) {
                Box::pin(loader.push(&converted.map_err(refused)?)).await?;
            }
        }
        Ok(Box::pin(loader.finish()).await?)
    }

    /// Adds rows to the frames of the next statement.
    pub(super) async fn add_frame(
        &self,
        frames: &mut Option<Box<StatementFrames>>,
        v1::AppendedRows { name, arrow_stream }: v1::AppendedRows,
    ) -> Result<(), Status> {
        let ((columns, batches), failed) = (decode(&arrow_stream)?, |error| self.failed(&error));
        if frames.is_none() {
            let tables = self.node.frames().await.map_err(failed)?;
            *frames = Some(Box::new(StatementFrames { tables, converters: BTreeMap::new() }));
        }
        let StatementFrames { tables, converters } =
            frames.as_deref_mut().expect("it was just set");
        if !converters.contains_key(&name) {
            if FRAMES_MAX <= converters.len() {
                return Err(invalid(&format!("a statement has at most {FRAMES_MAX} frames")));
            }
            let schema = infer_frame(&columns, &[]).map_err(refused)?;
            tables.create(&name, &schema).map_err(failed)?;
            let converter = FrameConverter::new(&columns, &schema, &[]).map_err(refused)?;
            converters.insert(name.clone(), (SchemaRef::clone(&columns), converter));
        }
        let own = converters.get_mut(&name).filter(|(first, _)| *first == columns);
        let (_, converter) = own.ok_or_else(different_schemas)?;
        for batch in &batches {
            for rows in converter.convert(batch) {
                tables.push(&name, &rows.map_err(refused)?).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Returns calls whose statements have these frames as tables.
    pub(super) fn with_frames(&self, frames: StatementFrames) -> Result<Self, Status> {
        self.node.with_frames(frames.tables).map(Self::new).map_err(|error| self.failed(&error))
    }

    pub(super) async fn append_frame(
        &self,
        transaction: &mut Transaction,
        v1::AppendedRows { name, arrow_stream }: v1::AppendedRows,
    ) -> Result<v1::ExecuteResponse, Status> {
        let ((columns, batches), failed) = (decode(&arrow_stream)?, |error| self.failed(&error));
        let defaulted = transaction.defaulted_columns(&name).map_err(failed)?;
        let table = transaction.schema(&name).map_err(failed)?;
        let mut converter = FrameConverter::new(&columns, &table, &defaulted).map_err(refused)?;
        for batch in &batches {
            for rows in converter.convert(batch) {
                let rows = rows.map_err(refused)?;
                Box::pin(transaction.append_with_defaults(&name, &rows)).await.map_err(failed)?;
            }
        }
        Ok(v1::ExecuteResponse {
            statement: "INSERT".to_owned(),
            count: batches.iter().map(|it| it.num_rows() as u64).sum(),
            index: transaction.index().0,
            arrow_stream: Bytes::new(),
        })
    }
}

fn refused(error: alluvium_ingest::Error) -> Status {
    match matches!(error, alluvium_ingest::Error::Null { .. }) {
        true => with_remark(&ingest_status(&error), SQLSTATE, "23502"),
        false => ingest_status(&error),
    }
}

fn decode(stream: &Bytes) -> Result<Rows, Status> {
    alluvium_rows::decode_stream(stream, STREAM_LIMITS).map_err(|error| rows_status(&error))
}

/// Returns `None` at the end marker. A client's library may end the stream when its source fails.
async fn next_rows(requests: &mut Requests) -> Result<Option<Rows>, Status> {
    match requests.try_next().await?.and_then(|request| request.part) {
        Some(Part::ArrowStream(stream)) if stream.is_empty() => Ok(None),
        Some(Part::ArrowStream(stream)) => decode(&stream).map(Some),
        Some(Part::Table(_) | Part::Frame(_) | Part::AlteringFrame(_)) | None => {
            Err(invalid("the rows of a frame must end with an empty arrow_stream"))
        }
    }
}

fn different_schemas() -> Status {
    invalid("the batches of a frame have different schemas")
}

fn is_same(one: &str, other: &str) -> bool {
    one.trim().to_lowercase() == other.trim().to_lowercase()
}

async fn push_all(loader: &mut Loader, load: &Load, mut rows: Incoming) -> Result<(), WriteError> {
    let table = loader.describe().await?;
    load.check_key(&table)?;
    let mut converter =
        FrameConverter::new(&rows.columns, &table.schema, &table.defaulted).map_err(refused)?;
    while let Some(batch) = rows.next().await? {
        for converted in converter.convert(&batch) {
            Box::pin(loader.push(converted.map_err(refused)?)).await?;
        }
    }
    Ok(())
}

impl Incoming {
    async fn open(mut requests: Requests) -> Result<Self, Status> {
        let first = next_rows(&mut requests).await?;
        let (columns, batches) = first.ok_or_else(|| invalid("a frame must have a schema"))?;
        Ok(Self { columns, batches: batches.into_iter(), requests })
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>, Status> {
        while self.batches.as_slice().is_empty() {
            self.batches = match next_rows(&mut self.requests).await? {
                Some((own, batches)) if own == self.columns => batches.into_iter(),
                Some(_) => return Err(different_schemas()),
                None => return Ok(None),
            };
        }
        Ok(self.batches.next())
    }
}

impl Load {
    fn of(v1::AlteringFrame { frame, schema, update }: v1::AlteringFrame) -> Result<Self, Status> {
        let v1::LoadFrame { target, key_columns, enforce_key } = frame.unwrap_or_default();
        let v1::LoadTarget { caller, name, mode, source } =
            target.ok_or_else(|| invalid("a frame must have a target"))?;
        let schema =
            SchemaMode::try_from(schema).map_err(|_unknown| invalid("unknown schema mode"))?;
        let (mode, update) = (mode_from(mode)?, update.map(|it| it.names));
        if schema == SchemaMode::Replace && mode != LoadMode::Replace {
            return Err(invalid("replacing the columns requires the mode \"replace\""));
        }
        if update.is_some() && mode != LoadMode::Upsert {
            return Err(invalid("naming the columns to update requires the mode \"upsert\""));
        }
        let caller = caller_from(caller);
        Ok(Self { caller, name, source, mode, key_columns, enforce_key, schema, update })
    }

    fn check_key(&self, table: &LoadedTable) -> Result<(), Status> {
        let Self { name, key_columns, .. } = self;
        let (key, wanted) = (table.schema.key_columns.join(", "), key_columns.join(", "));
        if !wanted.is_empty() && !is_same(&key, &wanted) {
            let own = if key.is_empty() { "no key".to_owned() } else { format!("the key ({key})") };
            return Err(invalid(&format!("table {name:?} has {own}; expected the key ({wanted})")));
        }
        if self.enforce_key && !table.is_key_enforced {
            return Err(invalid(&format!("the key of table {name:?} must be enforced")));
        }
        Ok(())
    }

    fn check_update(&self, frame: &SchemaRef, key: &[String]) -> Result<(), Status> {
        for name in self.update.iter().flatten() {
            if key.iter().any(|it| is_same(it, name)) {
                return Err(invalid(&format!("cannot update the key column {name:?}")));
            }
            if !frame.fields().iter().any(|it| is_same(it.name(), name)) {
                return Err(invalid(&format!(
                    "cannot update {name:?}: the frame has no such column"
                )));
            }
        }
        Ok(())
    }
}
