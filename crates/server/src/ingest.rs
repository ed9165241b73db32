//! Decoding of the rows and keys that clients send.
//!
//! One message is decoded and validated at a time, without read-ahead, so a slow log slows the
//! sender.

use alluvium_engine::search::Embed;
use alluvium_engine::{Appender, Caller, Node, TombstoneKeys, Written};
use alluvium_ingest::{DataFile, Options, Reader};
use alluvium_proto::v1;
use alluvium_rows::StreamLimits;
use alluvium_types::{DataType, ErrorKind, Field, Schema};
use arrow::array::RecordBatch;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::sync::{Semaphore, oneshot};
use tonic::Status;

use crate::calls::invalid;
use crate::convert::{caller_from, vectors_given};
use crate::failures::{ingest_status, rows_status, status};
use crate::limits::{STREAM_LIMITS, TEXT_KEYS_MAX, TOMBSTONE_BYTES_MAX};
use crate::replies;
use crate::session_errors::WriteError;

/// Rows that arrived in one piece.
pub(crate) enum SentRows {
    /// A file, whose values are converted to the table's types.
    File(DataFile, Options),
    /// An Arrow IPC stream with exactly the expected columns.
    Stream(Bytes),
}

pub(crate) fn decode(bytes: &Bytes) -> Result<Vec<RecordBatch>, Status> {
    let decoded = alluvium_rows::decode_stream(bytes, STREAM_LIMITS);
    decoded.map(|(_, batches)| batches).map_err(|error| rows_status(&error))
}

/// Appends or upserts what a client streams, as one visible unit.
pub(crate) async fn append(
    node: &Node,
    mut requests: impl Stream<Item = Result<v1::AppendRequest, Status>> + Unpin,
) -> Result<v1::WriteResponse, Status> {
    use v1::append_request::Part;
    let first = requests.next().await.transpose()?.and_then(|request| request.part);
    let Some(Part::Target(target)) = first else {
        return Err(invalid("the first message of an append must be its target"));
    };
    let caller = caller_from(target.caller);
    let mut appender = node.appender(caller.clone(), &target.name, target.upsert);
    let appended = async {
        while let Some(request) = requests.next().await.transpose()? {
            match request.part {
                Some(Part::ArrowStream(bytes)) => {
                    for batch in decode(&bytes)? {
                        appender.push(batch).await?;
                    }
                }
                Some(Part::Target(_)) => {
                    return Err(invalid("an append request has more than one target").into());
                }
                None => {
                    return Err(invalid("an append message has neither a target nor rows").into());
                }
            }
        }
        Ok::<_, WriteError>(appender.finish().await?)
    };
    finished(node, &caller, Box::pin(appended).await).await
}

/// Appends or upserts the rows of one message, which may share their log entry with other appends.
pub(crate) async fn append_combined(
    node: &Node,
    target: v1::AppendTarget,
    rows: &Bytes,
) -> Result<v1::WriteResponse, Status> {
    let caller = caller_from(target.caller);
    let appended = async {
        let mut appender = node.appender(caller.clone(), &target.name, target.upsert);
        for batch in decode(rows)? {
            appender.push(batch).await?;
        }
        Ok::<_, WriteError>(appender.finish_combined().await?)
    };
    finished(node, &caller, appended.await).await
}

/// Appends or upserts the rows of a file that was sent, as one visible unit.
///
/// They are read as the dataset's columns are or, for a number that was answered, as they were then: a retry of the same
/// file must not be refused for what changed since it took effect.
pub(crate) async fn append_file(
    node: &Node,
    target: v1::AppendTarget,
    file: &DataFile,
    options: &Options,
) -> Result<v1::WriteResponse, Status> {
    let caller = caller_from(target.caller);
    let mut appender = node.appender(caller.clone(), &target.name, target.upsert);
    let appended = async {
        let (schema, mut options) = (appender.schema().await?, options.clone());
        options.defaulted = appender.defaulted_columns().await?;
        appender.limit_bytes(STREAM_LIMITS.memory_bytes);
        if let Err(error) = push_file(&mut appender, file, &options, &schema).await {
            if let WriteError::Status(_) = error {
                // The file was judged by these columns.
                appender.confirm_schema().await?;
            }
            return Err(error);
        }
        Ok(appender.finish().await?)
    };
    finished(node, &caller, Box::pin(appended).await).await
}

/// Opens a file. A workbook is unpacked as a whole, so that happens on a thread of its own, and for
/// one request at a time.
async fn open(
    file: &DataFile,
    schema: &Schema,
    options: &Options,
) -> Result<Reader, alluvium_ingest::Error> {
    static WORKBOOKS: Semaphore = Semaphore::const_new(1);
    if file.source.format.is_some() {
        return alluvium_ingest::open_with(file, schema, options);
    }
    let failed = |source| alluvium_ingest::Error::Read { name: file.source.name(), source };
    let (permit, (sender, opened)) = (WORKBOOKS.acquire().await, oneshot::channel());
    let (file, schema, options) = (file.clone(), schema.clone(), options.clone());
    let unpack = move || {
        // A failure to send means that the request was cancelled.
        drop(sender.send(alluvium_ingest::open_with(&file, &schema, &options)));
        drop(permit);
    };
    alluvium_stdx::spawn::thread("workbook", unpack).map_err(failed)?;
    opened.await.map_err(|lost| failed(std::io::Error::other(lost)))?
}

async fn push_file(
    appender: &mut Appender,
    file: &DataFile,
    options: &Options,
    schema: &Schema,
) -> Result<(), WriteError> {
    let batches = open(file, schema, options).await;
    let (mut rows, mut bytes) = (0_u64, 0_u64);
    for batch in batches.map_err(|error| ingest_status(&error))? {
        let batch = batch.map_err(|error| ingest_status(&error))?;
        rows += batch.num_rows() as u64;
        bytes += alluvium_rows::slice_bytes(&batch);
        if STREAM_LIMITS.rows < rows || STREAM_LIMITS.memory_bytes < bytes {
            return Err(too_large().into());
        }
        appender.push(batch).await?;
        // Parsing is work without a pause, and others wait for the thread.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Embeds a text column of all rows, then appends or upserts them as one visible unit.
pub(crate) async fn append_embedded(
    node: &Node,
    target: v1::AppendTarget,
    embed: &Embed,
    mut rows: SentRows,
) -> Result<v1::WriteResponse, Status> {
    let v1::AppendTarget { caller, name, upsert } = target;
    let caller = caller_from(caller);
    let appended = async {
        let mut appender = node.appender(caller.clone(), &name, upsert);
        let table = appender.schema().await?;
        if let SentRows::File(_, options) = &mut rows {
            options.defaulted = appender.defaulted_columns().await?;
        }
        let batches = read_for_embedding(rows, &table, embed).await;
        if batches.is_err() {
            appender.confirm_schema().await?;
        }
        drop(appender);
        Ok::<_, WriteError>(node.append_embedded(&caller, &name, upsert, embed, batches?).await?)
    };
    finished(node, &caller, Box::pin(appended).await).await
}

/// Decodes rows without their vector column. The vectors count towards the limit on memory.
async fn read_for_embedding(
    rows: SentRows,
    table: &Schema,
    embed: &Embed,
) -> Result<Vec<RecordBatch>, WriteError> {
    let input = embed.input_schema(table)?;
    let vector_bytes = vector_bytes(table).saturating_sub(vector_bytes(&input));
    let refused = |error: alluvium_ingest::Error| {
        vectors_given(&error, table)
            .map_or_else(|| ingest_status(&error).into(), WriteError::Engine)
    };
    let decoded: Box<dyn Iterator<Item = Result<RecordBatch, _>> + Send> = match rows {
        SentRows::Stream(bytes) => Box::new(decode(&bytes)?.into_iter().map(Ok)),
        SentRows::File(file, options) => {
            Box::new(open(&file, &input, &options).await.map_err(refused)?)
        }
    };
    let (mut batches, mut rows, mut bytes) = (Vec::new(), 0_u64, 0_u64);
    for batch in decoded {
        let batch = batch.map_err(refused)?;
        rows += batch.num_rows() as u64;
        bytes += alluvium_rows::slice_bytes(&batch) + batch.num_rows() as u64 * vector_bytes;
        if STREAM_LIMITS.rows < rows || STREAM_LIMITS.memory_bytes < bytes {
            return Err(too_large().into());
        }
        batches.push(batch);
        tokio::task::yield_now().await;
    }
    Ok(batches)
}

/// Returns the size of the vectors of one row.
fn vector_bytes(schema: &Schema) -> u64 {
    let bytes = |field: &Field| {
        let DataType::Vector(dimensions) = field.data_type else { return None };
        Some(u64::from(dimensions) * size_of::<f32>() as u64)
    };
    schema.fields.iter().filter_map(bytes).sum()
}

/// Returns the error for a file that exceeds the limits once it is decoded.
fn too_large() -> Status {
    let StreamLimits { rows, memory_bytes, .. } = STREAM_LIMITS;
    let message =
        format!("the request exceeds the limit of {rows} rows or {memory_bytes} decoded bytes");
    status(ErrorKind::ResourceExhausted, message, Some("send fewer rows per request".to_owned()))
}

async fn finished(
    node: &Node,
    caller: &Caller,
    command: Result<Written, WriteError>,
) -> Result<v1::WriteResponse, Status> {
    match command {
        Ok(written) => Ok(replies::written(&written)),
        Err(error) => Err(error.into_status(node, caller).await),
    }
}

/// Reads a tombstone request: its target, then its keys.
pub(crate) async fn read_tombstone(
    mut requests: impl Stream<Item = Result<v1::TombstoneRequest, Status>> + Unpin,
) -> Result<(v1::TombstoneTarget, TombstoneKeys), Status> {
    use v1::tombstone_request::Part;
    let first = requests.next().await.transpose()?.and_then(|request| request.part);
    let Some(Part::Target(mut target)) = first else {
        return Err(invalid("the first message of a tombstone must be its target"));
    };
    let mut keys = Keys::default();
    while let Some(request) = requests.next().await.transpose()? {
        match request.part {
            Some(Part::ArrowStream(bytes)) => keys.add_stream(&bytes)?,
            Some(Part::Texts(texts)) => keys.add_texts(texts)?,
            Some(Part::Target(_)) => {
                return Err(invalid("a tombstone request has more than one target"));
            }
            None => return Err(invalid("a tombstone message has neither a target nor keys")),
        }
    }
    let keys = keys.finish(target.predicate.take())?;
    Ok((target, keys))
}

/// The keys of a tombstone as they come in.
#[derive(Default)]
struct Keys {
    batches: Vec<RecordBatch>,
    /// Whether a stream came: one without rows names no keys, which is not the same as naming nothing.
    has_stream: bool,
    texts: Vec<Vec<String>>,
    bytes: usize,
}

impl Keys {
    fn add_stream(&mut self, bytes: &Bytes) -> Result<(), Status> {
        let batches = decode(bytes)?;
        self.has_stream = true;
        self.charge(batches.iter().map(RecordBatch::get_array_memory_size).sum())?;
        self.batches.extend(batches);
        Ok(())
    }

    fn add_texts(&mut self, texts: v1::TextKeys) -> Result<(), Status> {
        if TEXT_KEYS_MAX < self.texts.len() + texts.keys.len() {
            let message = format!("too many text keys in one tombstone (limit {TEXT_KEYS_MAX})");
            let hint = Some("send the keys as an Arrow stream".to_owned());
            return Err(status(ErrorKind::ResourceExhausted, message, hint));
        }
        self.texts.extend(texts.keys.into_iter().map(|key| key.values));
        Ok(())
    }

    fn charge(&mut self, bytes: usize) -> Result<(), Status> {
        self.bytes = self.bytes.saturating_add(bytes);
        if TOMBSTONE_BYTES_MAX < self.bytes {
            let message = format!(
                "tombstone keys are too large ({} bytes, limit {TOMBSTONE_BYTES_MAX})",
                self.bytes
            );
            return Err(status(ErrorKind::ResourceExhausted, message, None));
        }
        Ok(())
    }

    fn finish(self, predicate: Option<String>) -> Result<TombstoneKeys, Status> {
        match (predicate, self.has_stream, self.texts.is_empty()) {
            (Some(predicate), false, true) => Ok(TombstoneKeys::Predicate(predicate)),
            (None, true, true) => Ok(TombstoneKeys::Batches(self.batches)),
            (None, false, false) => Ok(TombstoneKeys::Texts(self.texts)),
            (None, false, true) => Err(invalid("a tombstone needs keys or a predicate")),
            _ => Err(invalid(
                "a tombstone takes only one of an Arrow stream, text keys and a predicate",
            )),
        }
    }
}
