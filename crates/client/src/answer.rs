//! Query results, streamed or collected. A result that the server did not finish is an error.

use std::pin::Pin;
use std::task::{Context, Poll};

use alluvium_proto::v1;
use alluvium_types::{ErrorKind, LogIndex};
use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::datatypes::SchemaRef;
use arrow::ipc::reader::StreamDecoder;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt as _};
use tokio::time::Instant;
use tonic::{Response, Status, Streaming};

use crate::Error;
use crate::call::{Attempt, AttemptError, until};
use crate::error::Failure;
use crate::verdict::{self, Again};

/// The result of a query as a stream of batches. Dropping it cancels the query.
pub struct Rowset {
    index: LogIndex,
    schema: SchemaRef,
    batches: BoxStream<'static, Result<RecordBatch, Error>>,
}

impl std::fmt::Debug for Rowset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Rowset {{ index: {}, columns: {} }}", self.index, self.schema.fields().len())
    }
}

impl Rowset {
    /// Returns the index that the query reads at.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the schema of the result.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        SchemaRef::clone(&self.schema)
    }

    /// Returns all batches.
    ///
    /// # Errors
    /// The first error; the batches before it are discarded. [`crate::Client::query_all`] retries
    /// instead.
    pub async fn collect(mut self) -> Result<Vec<RecordBatch>, Error> {
        let mut batches = Vec::new();
        while let Some(batch) = self.batches.next().await {
            batches.push(batch?);
        }
        Ok(batches)
    }
}

impl Stream for Rowset {
    type Item = Result<RecordBatch, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.batches.poll_next_unpin(context)
    }
}

/// Sends a query and waits for its index and schema.
pub(crate) async fn start_query(
    to: Attempt,
    message: v1::QueryRequest,
) -> Result<QueryStream, AttemptError> {
    let (mut lake, request) = (to.lake.clone(), to.streaming_request(message));
    start_result(to, lake.query(request)).await
}

/// Sends a request whose response has the form of a query's, and waits for its index and schema.
pub(crate) async fn start_result(
    to: Attempt,
    call: impl Future<Output = Result<Response<Streaming<v1::QueryResponse>>, Status>>,
) -> Result<QueryStream, AttemptError> {
    let answers = until(to.end, call).await?.into_inner();
    let mut rest = ResultDecoder {
        decoder: StreamDecoder::new(),
        answers,
        end: to.call_end,
        url: to.url,
        is_over: false,
    };
    let first = until(to.end, rest.answers.message()).await?;
    let first = first.ok_or_else(|| cut_off("the response ended before its first message"))?;
    let index = first.index.ok_or(AttemptError::Malformed("the result has no log index"))?;
    let mut early = decode(&mut rest.decoder, first.arrow_stream)?;
    // The decoder knows the columns only when it has seen the byte after them.
    let schema = loop {
        if let Some(schema) = rest.decoder.schema() {
            break schema;
        }
        let next = until(to.call_end, rest.answers.message()).await?;
        let next = next.ok_or_else(|| cut_off("the response ended before its schema"))?;
        early.extend(decode(&mut rest.decoder, next.arrow_stream)?);
    };
    Ok(QueryStream { index, schema, early, rest })
}

/// The result of [`crate::Connection::query`], whose index and schema have arrived.
pub struct QueryStream {
    pub(crate) index: u64,
    schema: SchemaRef,
    early: Vec<RecordBatch>,
    rest: ResultDecoder,
}

/// The complete result of a query.
#[derive(Debug, Clone)]
pub struct Collected {
    /// The index that the query read at.
    pub index: LogIndex,
    /// The schema of the result.
    pub schema: SchemaRef,
    /// The rows.
    pub batches: Vec<RecordBatch>,
}

impl Collected {
    /// Returns the number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }
}

impl QueryStream {
    /// Returns the log index that the query reads at.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        LogIndex(self.index)
    }

    /// Returns the schema of the result.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        SchemaRef::clone(&self.schema)
    }

    /// Returns the rows. Dropping the stream cancels the query.
    pub fn into_batches(self) -> BoxStream<'static, Result<RecordBatch, AttemptError>> {
        let rest = stream::try_unfold(self.rest, |mut rest| async move {
            let next = rest.next().await?;
            Ok::<_, AttemptError>(next.map(|batches| (stream::iter(batches).map(Ok), rest)))
        });
        stream::iter(self.early).map(Ok).chain(rest.try_flatten()).boxed()
    }

    /// Hands the result to the caller; from here on the query is not retried.
    pub(crate) fn into_rowset(self) -> Rowset {
        let (index, schema, url) = (self.index(), self.schema(), self.rest.url.clone());
        let batches = self.into_batches().map_err(move |fault| read_error(fault, &url)).boxed();
        Rowset { index, schema, batches }
    }

    /// Reads the result to its end.
    pub(crate) async fn collect(self) -> Result<Collected, AttemptError> {
        let Self { index, schema, early: mut batches, mut rest } = self;
        while let Some(more) = rest.next().await? {
            batches.extend(more);
        }
        Ok(Collected { index: LogIndex(index), schema, batches })
    }
}

/// Decodes response messages into batches.
struct ResultDecoder {
    decoder: StreamDecoder,
    answers: Streaming<v1::QueryResponse>,
    /// When the call is over.
    end: Instant,
    url: String,
    is_over: bool,
}

impl ResultDecoder {
    async fn next(&mut self) -> Result<Option<Vec<RecordBatch>>, AttemptError> {
        if self.is_over {
            return Ok(None);
        }
        match until(self.end, self.answers.message()).await? {
            Some(message) => decode(&mut self.decoder, message.arrow_stream).map(Some),
            None => {
                self.is_over = true;
                match is_ended(&mut self.decoder) {
                    true => Ok(None),
                    false => Err(cut_off("the result was truncated")),
                }
            }
        }
    }
}

/// Says whether a decoder has seen the end marker. Its own `finish` is content with an end between two batches; only a
/// decoder that has ended refuses another byte.
fn is_ended(decoder: &mut StreamDecoder) -> bool {
    decoder.finish().is_ok() && decoder.decode(&mut Buffer::from(vec![0_u8])).is_err()
}

fn decode(decoder: &mut StreamDecoder, bytes: Bytes) -> Result<Vec<RecordBatch>, AttemptError> {
    let mut buffer = Buffer::from(bytes);
    let mut batches = Vec::new();
    while !buffer.is_empty() {
        let decoded = decoder.decode(&mut buffer);
        batches.extend(decoded.map_err(|_not_arrow| {
            AttemptError::Malformed("the result is not a valid Arrow IPC stream")
        })?);
    }
    Ok(batches)
}

fn cut_off(message: &str) -> AttemptError {
    // As the transport says it of a connection that broke.
    AttemptError::from(Status::unavailable(message))
}

/// Converts a failure that occurs after the schema was received.
fn read_error(fault: AttemptError, url: &str) -> Error {
    let url = url.to_owned();
    match fault {
        AttemptError::Status(status) => {
            let diagnosis = verdict::diagnose(&status);
            let failure = Failure {
                kind: diagnosis.kind,
                message: diagnosis.message,
                hint: diagnosis.hint,
                url,
            };
            let failure = Box::new(failure);
            match diagnosis.verdict.again {
                Again::No => Error::Refused { failure },
                Again::OtherNode | Again::Later => Error::Unavailable { failure, tries: 1 },
            }
        }
        AttemptError::Malformed(what) => Error::Malformed { what, url },
        AttemptError::Rows(source) => {
            let (kind, message) = (ErrorKind::Internal, source.to_string());
            Error::Refused { failure: Box::new(Failure { kind, message, hint: None, url }) }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, StringArray};
    use arrow::ipc::writer::StreamWriter;

    use super::*;

    #[test]
    fn a_result_that_stops_between_two_batches_is_incomplete() {
        let values: ArrayRef = Arc::new(StringArray::from(vec!["x"]));
        let batch = RecordBatch::try_from_iter([("x", values)]).expect("one column");
        let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema()).expect("begins");
        writer.write(&batch).expect("writes");
        let cut = writer.get_ref().clone();
        writer.finish().expect("ends");
        let whole = writer.into_inner().expect("ended");
        let ended = |bytes: Vec<u8>| {
            let mut decoder = StreamDecoder::new();
            decode(&mut decoder, Bytes::from(bytes)).expect("decodes");
            is_ended(&mut decoder)
        };
        assert!(ended(whole) && !ended(cut));
    }
}
