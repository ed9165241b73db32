//! The answer of a query on its way out, in the format that its reader asked for.
//!
//! It reads at most one batch ahead, so a slow receiver slows the query. Invariant: the pieces of an answer are one
//! document, and it is whole only if the last of them came.

use alluvium_engine::{Node, QueryStream};
use alluvium_proto::v1;
use alluvium_rows::slice_bytes;
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt};
use tonic::Status;

use crate::failures::engine_status;
use crate::formats::{Format, Writer};
use crate::limits::RESPONSE_CHUNK_BYTES;

/// The estimated header and padding of one column of an encoded batch.
const COLUMN_BYTES: usize = 256;

/// A query that was begun.
pub(crate) struct Answer {
    node: Node,
    query: QueryStream,
    /// The next result of the query, if it was read already.
    peeked: Option<Result<Option<RecordBatch>, Status>>,
}

impl Answer {
    pub(crate) fn new(node: Node, query: QueryStream) -> Self {
        Self { node, query, peeked: None }
    }

    /// Returns the index that the query reads at.
    pub(crate) fn index(&self) -> u64 {
        self.query.index().0
    }

    pub(crate) fn schema(&self) -> SchemaRef {
        self.query.schema()
    }

    /// Waits for the first row. Without one, the answer is used up.
    pub(crate) async fn has_rows(&mut self) -> Result<bool, Status> {
        while let Some(batch) = self.next().await? {
            if 0 < batch.num_rows() {
                self.peeked = Some(Ok(Some(batch)));
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>, Status> {
        if let Some(next) = self.peeked.take() {
            return next;
        }
        let next = self.query.next().await.transpose();
        next.map_err(|error| engine_status(&self.node, &error))
    }

    /// Writes a batch, and those after it that are ready, up to `bytes_max` in all.
    fn write_ready(
        &mut self,
        first: RecordBatch,
        bytes_max: usize,
        writer: &mut Writer,
    ) -> Result<(), Status> {
        let size = |batch: &RecordBatch| {
            let bytes = usize::try_from(slice_bytes(batch)).expect("it is in memory");
            bytes + COLUMN_BYTES * (1 + batch.num_columns())
        };
        let (mut bytes, mut batches) = (size(&first), vec![first]);
        while bytes < bytes_max && self.peeked.is_none() {
            match self.next().now_or_never() {
                Some(Ok(Some(batch))) if bytes + size(&batch) <= bytes_max => {
                    bytes += size(&batch);
                    batches.push(batch);
                }
                Some(next) => self.peeked = Some(next),
                None => break,
            }
        }
        writer.reserve(bytes);
        batches.iter().try_for_each(|batch| writer.write(batch))
    }

    /// Returns the document as it is made: its head, pieces of whole batches, its end.
    pub(crate) fn pieces(
        self,
        format: Format,
    ) -> Result<BoxStream<'static, Result<Bytes, Status>>, Status> {
        let mut writer = Writer::begin(format, &self.schema(), self.index())?;
        let head = writer.take()?;
        let start = Some((self, writer));
        // A gRPC client pays for each message.
        let bytes_max =
            if format == Format::ArrowStream { RESPONSE_CHUNK_BYTES / 8 * 7 } else { 0 };
        let rest = stream::try_unfold(start, move |state| async move {
            let Some((mut answer, mut writer)) = state else { return Ok(None) };
            match answer.next().await? {
                Some(batch) => {
                    answer.write_ready(batch, bytes_max, &mut writer)?;
                    Ok(Some((writer.take()?, Some((answer, writer)))))
                }
                None => Ok::<_, Status>(Some((writer.end()?, None))),
            }
        });
        Ok(stream::iter([Ok(head)]).chain(rest).boxed())
    }
}

/// Messages of a query's answer.
pub(crate) type Messages = BoxStream<'static, Result<v1::QueryResponse, Status>>;

/// Returns the answer as one Arrow stream in messages. The first has the index and the schema.
pub(crate) fn messages(answer: Answer) -> Result<Messages, Status> {
    let mut index = Some(answer.index());
    let pieces = answer.pieces(Format::ArrowStream)?;
    let messages = pieces.map(move |piece| match piece {
        Ok(bytes) => stream::iter(split(index.take(), &bytes)).map(Ok).left_stream(),
        Err(error) => stream::iter([Err(error)]).right_stream(),
    });
    Ok(messages.flatten().boxed())
}

fn split(index: Option<u64>, bytes: &Bytes) -> Vec<v1::QueryResponse> {
    let starts = (0..bytes.len()).step_by(RESPONSE_CHUNK_BYTES);
    let chunk = |start: usize| {
        let end = (start + RESPONSE_CHUNK_BYTES).min(bytes.len());
        v1::QueryResponse {
            index: index.filter(|_| start == 0),
            arrow_stream: bytes.slice(start..end),
        }
    };
    starts.map(chunk).collect()
}
