//! Writes of data frames: Arrow rows that the server converts to the columns of their table.

use alluvium_engine::{Error, Loader, RegisterOptions, Transaction};
use alluvium_ingest::{FrameConverter, infer_frame};
use alluvium_proto::v1;
use alluvium_proto::v1::load_tables_request::Part;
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

impl Calls {
    /// Loads a frame atomically, and creates its table if that is missing.
    pub(super) async fn load_frame(
        &self,
        mut frame: v1::LoadFrame,
        requests: Requests,
    ) -> Result<v1::LoadResponse, Status> {
        let target = frame.target.take().ok_or_else(|| invalid("a frame must have a target"))?;
        let (caller, mode) = (caller_from(target.caller), mode_from(target.mode)?);
        let mut loader =
            Box::new(self.node.loader(caller.clone(), &target.name, mode, &target.source));
        let loaded = match Box::pin(push_all(&mut loader, &target.name, &frame, requests)).await {
            Ok(()) => Box::pin(loader.finish()).await.map_err(WriteError::from),
            // The frame may fit a newer schema than this node has applied.
            Err(error) => Err(loader.confirm_schema().await.err().map_or(error, WriteError::from)),
        };
        match loaded {
            Ok(loaded) => Ok(loaded_to(loaded)),
            Err(error) => Err(error.into_status(&self.node, &caller).await),
        }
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
        Some(Part::Table(_) | Part::Frame(_)) | None => {
            Err(invalid("the rows of a frame must end with an empty arrow_stream"))
        }
    }
}

async fn push_all(
    loader: &mut Loader,
    name: &str,
    frame: &v1::LoadFrame,
    mut requests: Requests,
) -> Result<(), WriteError> {
    let first = next_rows(&mut requests).await?;
    let (columns, mut batches) = first.ok_or_else(|| invalid("a frame must have a schema"))?;
    let mut converter = Box::pin(prepare(loader, name, frame, &columns)).await?;
    loop {
        for batch in &batches {
            for rows in converter.convert(batch) {
                Box::pin(loader.push(rows.map_err(refused)?)).await?;
            }
        }
        batches = match next_rows(&mut requests).await? {
            Some((own, batches)) if own == columns => batches,
            Some(_) => return Err(invalid("the batches of a frame have different schemas").into()),
            None => return Ok(()),
        };
    }
}

/// Finds or creates the table, and checks its key.
async fn prepare(
    loader: &mut Loader,
    name: &str,
    frame: &v1::LoadFrame,
    columns: &SchemaRef,
) -> Result<FrameConverter, WriteError> {
    let table = match loader.describe().await {
        Err(Error::DatasetNotFound { .. }) => {
            let schema = infer_frame(columns, &frame.key_columns).map_err(refused)?;
            let key = Vec::from_iter(schema.key_columns.iter().map(String::as_str));
            let (arrow, options) = (alluvium_rows::to_arrow(&schema), RegisterOptions::keyed(&key));
            loader.create_missing(arrow, options, frame.enforce_key).await?;
            loader.describe().await?
        }
        found => found?,
    };
    let (key, wanted) = (table.schema.key_columns.join(", "), frame.key_columns.join(", "));
    if !wanted.is_empty() && key.to_lowercase() != wanted.to_lowercase() {
        let own = if key.is_empty() { "no key".to_owned() } else { format!("the key ({key})") };
        return Err(
            invalid(&format!("table {name:?} has {own}; expected the key ({wanted})")).into()
        );
    }
    if frame.enforce_key && !table.is_key_enforced {
        return Err(invalid(&format!("the key of table {name:?} must be enforced")).into());
    }
    Ok(FrameConverter::new(columns, &table.schema, &table.defaulted).map_err(refused)?)
}
