//! Typed calls for stream tables and consumers.

use std::sync::Arc;
use std::time::Duration;

use alluvium_proto::v1;
use alluvium_rows::event_stream::{EventStream, Expected, advance_statement};
use alluvium_rows::{StreamLimits, decode_stream};
use arrow::array::RecordBatch;
use tonic::Streaming;

use crate::answer::Rowset;
use crate::answers::Written;
use crate::client::Client;
use crate::columns::schema_of;
use crate::error::Error;
use crate::options::{QueryOptions, WriteOptions};
use crate::rows::Rows;

/// The time without a message after which a node counts as lost. Sorting a snapshot can take long.
const SILENCE_MAX: Duration = Duration::from_secs(300);

/// What a [`Subscription`] has next.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Delivery {
    /// Changes of one table, or none while the tables are idle.
    Changes {
        /// `_cursor`, `_table`, `_index`, `_change` and the table's columns.
        rows: Vec<RecordBatch>,
        /// The position after the last complete write so far.
        cursor: String,
        /// Whether no write, and no snapshot, is partly delivered. The consumer can then advance to
        /// `cursor`.
        is_complete: bool,
    },
    /// The connection was lost within a write or the snapshot, which will be delivered again. The
    /// rows after the last one with a `_cursor` must be discarded.
    Restart,
}

/// The changes of a consumer. It continues on another node if its own fails.
#[derive(Debug)]
pub struct Subscription {
    client: Client,
    request: v1::FollowChangesRequest,
    messages: Option<Streaming<v1::ChangeBatch>>,
    is_complete: bool,
}

fn refused_rows(source: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::Rows { source: Box::new(source) }
}

impl Client {
    /// Returns a stream of a stream table, which need not have events yet. `key` has the text of
    /// each key column but the version.
    ///
    /// # Errors
    /// [`Error::Refused`] if the table is not a stream table; [`Error::Rows`] if the values do not
    /// fit its key.
    pub async fn event_stream(&self, table: &str, key: &[&str]) -> Result<EventStream, Error> {
        let schema = schema_of(&self.dataset(table, None).await?).map_err(refused_rows)?;
        let stream = EventStream::new(table, Arc::new(schema), key).map_err(refused_rows)?;
        // Any other table would take the events without a check.
        self.stream_head(&stream).await.map(|_| stream)
    }

    /// Appends events, which have the table's columns without its key.
    ///
    /// # Errors
    /// `CONFLICT` if the head is not as expected; otherwise as [`Client::append`].
    pub async fn append_events(
        &self,
        stream: &EventStream,
        expected: Expected,
        events: &RecordBatch,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let rows = stream.rows(expected, events).map_err(refused_rows)?;
        self.append(stream.table(), Rows::kept(&[rows])?, options).await
    }

    /// Returns the events of a stream in order, with `_position` last; all, or those above a version.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn read_events(
        &self,
        stream: &EventStream,
        after: Option<i64>,
        options: QueryOptions,
    ) -> Result<Rowset, Error> {
        self.query(&stream.read_query(after), options).await
    }

    /// Returns the last version of a stream, unless it has never had an event.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn stream_head(&self, stream: &EventStream) -> Result<Option<i64>, Error> {
        let result = self.query_all(&stream.head_query(), QueryOptions::default()).await?;
        Ok(EventStream::head_in(&result.batches))
    }

    /// Follows a consumer from a cursor, such as its `position` in `system.consumers`, or else from
    /// where it is when the first changes are read. Reading does not advance it.
    #[must_use]
    pub fn subscribe(&self, consumer: &str, after: Option<String>) -> Subscription {
        let consumer = Some(consumer.to_owned());
        let request = v1::FollowChangesRequest { consumer, cursor: after, ..Default::default() };
        Subscription { client: self.clone(), request, messages: None, is_complete: true }
    }

    /// Advances a consumer.
    ///
    /// # Errors
    /// `PRECONDITION` if it is not at `from`; see [`Error`].
    pub async fn advance_consumer(
        &self,
        consumer: &str,
        from: &str,
        to: &str,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        self.execute(&advance_statement(consumer, from, to), options).await
    }
}

impl Subscription {
    /// Waits for the next changes, or for about a second if there are none.
    ///
    /// # Errors
    /// As [`Client::query`]; `OUT_OF_RANGE` if history that the consumer needs has expired.
    pub async fn receive(&mut self) -> Result<Delivery, Error> {
        loop {
            let messages = match &mut self.messages {
                Some(messages) => messages,
                None => self.messages.insert(Self::open(&self.client, &self.request).await?),
            };
            // An error that lasts is that of the next request, too.
            let Ok(Ok(Some(message))) = tokio::time::timeout(SILENCE_MAX, messages.message()).await
            else {
                self.messages = None;
                match std::mem::replace(&mut self.is_complete, true) {
                    true => continue,
                    false => return Ok(Delivery::Restart),
                }
            };
            let mut rows = Vec::new();
            if !message.arrow_stream.is_empty() {
                let decoded = decode_stream(&message.arrow_stream, StreamLimits::standard());
                // The next call must not continue after what could not be read.
                rows = decoded.inspect_err(|_| self.messages = None).map_err(refused_rows)?.1;
            }
            if let Some(last) = rows.iter().rfind(|it| 0 < it.num_rows()) {
                self.is_complete = last.column(0).is_valid(last.num_rows() - 1);
            }
            self.request.cursor = Some(message.cursor.clone());
            return Ok(Delivery::Changes {
                rows,
                cursor: message.cursor,
                is_complete: self.is_complete,
            });
        }
    }

    async fn open(
        client: &Client,
        request: &v1::FollowChangesRequest,
    ) -> Result<Streaming<v1::ChangeBatch>, Error> {
        let opened = client.short("FollowChanges", |to| async move {
            to.answer(to.lake.clone().follow_changes(to.request(request.clone()))).await
        });
        opened.await
    }
}
