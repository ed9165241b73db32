//! Typed calls for stream tables and consumers.

use std::sync::Arc;

use alluvium_query::ConsumerCursor;
use alluvium_rows::event_stream::{EventStream, Expected, advance_statement};
use alluvium_state_machine::catalog;
use alluvium_types::{DefinitionFault, Rejection, WrongVersion};
use arrow::array::RecordBatch;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::Error;
use crate::node::Node;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::Transaction;

impl Node {
    /// Returns a stream of a stream table, which need not have events yet. `key` has the text of
    /// each key column but the version.
    ///
    /// # Errors
    /// If the table is not a stream table, or the values do not fit its key.
    pub async fn event_stream(&self, table: &str, key: &[&str]) -> Result<EventStream, Error> {
        let newest = self.proposer.linearizable().await?;
        let target = self.proposer.current_target(table, None, newest)?;
        if catalog::stream_rules(self.cx().view(), target.record.dataset, &target.schema)?.is_none()
        {
            let message = format!("{table:?} is not a stream table");
            return Err(alluvium_query::Error::refused("42809", message).into());
        }
        Ok(EventStream::new(table, Arc::new(target.schema), key)?)
    }

    /// Appends events, which have the table's columns without its key. Concurrent small appends
    /// may share a log entry, and so an index.
    ///
    /// # Errors
    /// As [`Self::append`]; see [`Error::wrong_version`] for a head that is not as expected.
    pub async fn append_events(
        &self,
        caller: &Caller,
        stream: &EventStream,
        expected: Expected,
        events: &RecordBatch,
    ) -> Result<Written, Error> {
        let mut appender = self.appender(caller.clone(), stream.table(), false);
        appender.push(stream.rows(expected, events)?).await?;
        appender.finish_combined().await
    }

    /// Returns the events of a stream in order, with `_position` last; all, or those above a version.
    ///
    /// # Errors
    /// As [`Self::sql`].
    pub async fn read_events(
        &self,
        stream: &EventStream,
        after: Option<i64>,
    ) -> Result<QueryStream, Error> {
        Box::pin(self.sql(&stream.read_query(after), SqlOptions::default())).await
    }

    /// Returns the last version of a stream, unless it has never had an event.
    ///
    /// # Errors
    /// As [`Self::sql`].
    pub async fn stream_head(&self, stream: &EventStream) -> Result<Option<i64>, Error> {
        let result = Box::pin(self.sql(&stream.head_query(), SqlOptions::default())).await?;
        Ok(EventStream::head_in(&result.collect().await?))
    }

    /// Returns the position of a consumer.
    ///
    /// # Errors
    /// If it does not exist, or the client may not read all its tables.
    pub async fn consumer_position(&self, consumer: &str) -> Result<ConsumerCursor, Error> {
        self.proposer.linearizable().await?;
        Ok(self.subscriber().consumer(consumer)?.0)
    }

    /// Advances a consumer whose effects are elsewhere; see [`Transaction::advance_consumer`].
    ///
    /// # Errors
    /// As [`Transaction::advance_consumer`].
    pub async fn advance_consumer(
        &self,
        caller: &Caller,
        consumer: &str,
        from: ConsumerCursor,
        to: ConsumerCursor,
    ) -> Result<Written, Error> {
        let statement = advance_statement(consumer, &from.to_string(), &to.to_string());
        let done = Box::pin(self.execute(caller, &statement)).await?;
        Ok(Written { index: done.index, count: done.count })
    }
}

impl Transaction {
    /// As [`Node::append_events`].
    ///
    /// # Errors
    /// As [`Self::append_with_defaults`]. The commit checks the head again.
    pub async fn append_events(
        &mut self,
        stream: &EventStream,
        expected: Expected,
        events: &RecordBatch,
    ) -> Result<(), Error> {
        self.append_with_defaults(stream.table(), &stream.rows(expected, events)?).await
    }

    /// Advances a consumer together with the other changes of the transaction.
    ///
    /// # Errors
    /// With the SQLSTATE `40001`, here or at the commit, if the consumer is not at `from`.
    pub async fn advance_consumer(
        &mut self,
        consumer: &str,
        from: ConsumerCursor,
        to: ConsumerCursor,
    ) -> Result<(), Error> {
        let statement = advance_statement(consumer, &from.to_string(), &to.to_string());
        self.execute(&statement).await.map(drop)
    }
}

impl Error {
    /// Returns the stream and its head, if an event did not have the next version.
    #[must_use]
    pub fn wrong_version(&self) -> Option<&WrongVersion> {
        let Self::Rejected(Rejection::Definition(DefinitionFault::WrongVersion(fault))) = self
        else {
            return None;
        };
        Some(fault)
    }
}
