//! Streams the result of a query in the format that the client requested.
//!
//! It does not read ahead, so a slow client slows the query. The chunks form one document, which is
//! complete only with the last of them.

use alluvium_engine::{Node, QueryStream};
use alluvium_proto::v1;
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tonic::Status;

use crate::failures::engine_status;
use crate::formats::{Format, Writer};
use crate::limits::RESPONSE_CHUNK_BYTES;

/// A query that was begun.
pub(crate) struct Answer {
    node: Node,
    query: QueryStream,
    /// The first rows, if [`Answer::has_rows`] has read them.
    peeked: Option<RecordBatch>,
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
                self.peeked = Some(batch);
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>, Status> {
        if let Some(batch) = self.peeked.take() {
            return Ok(Some(batch));
        }
        let next = self.query.next().await.transpose();
        next.map_err(|error| engine_status(&self.node, &error))
    }

    /// Returns the document as it is made: its head, a piece for each batch, its end.
    pub(crate) fn pieces(
        self,
        format: Format,
    ) -> Result<BoxStream<'static, Result<Bytes, Status>>, Status> {
        let mut writer = Writer::begin(format, &self.schema(), self.index())?;
        let head = writer.take()?;
        let start = Some((self, writer));
        let rest = stream::try_unfold(start, |state| async move {
            let Some((mut answer, mut writer)) = state else { return Ok(None) };
            match answer.next().await? {
                Some(batch) => {
                    writer.write(&batch)?;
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
