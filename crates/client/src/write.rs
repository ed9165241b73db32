//! Writes. One that may have taken effect is never sent under a second sequence number.

use std::sync::Arc;
use std::time::Duration;

use alluvium_proto::v1;
use alluvium_types::{DatasetOptions, LogIndex, Schema, SchemaChange, SessionId};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::answers::{Answer, Compacted, Registered, Sealed, Written};
use crate::call::{AttemptError, Call, CallFailure};
use crate::client::Client;
use crate::command::{self, Command, Keys, WriteRequest};
use crate::error::Error;
use crate::nodes::Routing;
use crate::options::WriteOptions;
use crate::pending::Pending;
use crate::retry::Repeat;
use crate::rows::{BatchStream, Rows, encoded};
use crate::session::Ticket;
use crate::verdict::Effect;

/// The storage options of a new table.
#[derive(Debug, Clone, Default)]
pub struct RegisterOptions {
    /// The bucket for its data files; `None` for the node's data directory.
    pub bucket: Option<String>,
    /// How its data files are sized and encoded; `None` for the defaults.
    pub options: Option<DatasetOptions>,
}

impl RegisterOptions {
    fn into_request(self, name: &str, schema: &Schema) -> v1::RegisterRequest {
        v1::RegisterRequest {
            caller: None,
            name: name.to_owned(),
            columns: schema.fields.iter().map(alluvium_messages::field_to).collect(),
            key_columns: schema.key_columns.clone(),
            bucket: self.bucket,
            options: self.options.as_ref().map(alluvium_messages::options_to),
        }
    }
}

impl Client {
    /// Creates a table, or returns the existing one if name, schema and options are the same.
    ///
    /// # Errors
    /// `CONFLICT` if the table exists with another definition; see [`Error`].
    pub async fn register(
        &self,
        name: &str,
        schema: &Schema,
        kept: RegisterOptions,
        options: WriteOptions,
    ) -> Result<Registered, Error> {
        self.registered(Command::Register(kept.into_request(name, schema)), options).await
    }

    /// Creates a table with its Lance option on, atomically.
    ///
    /// # Errors
    /// As [`Client::register`] and [`Client::set_lance`].
    pub async fn register_with_lance(
        &self,
        name: &str,
        schema: &Schema,
        kept: RegisterOptions,
        options: WriteOptions,
    ) -> Result<Registered, Error> {
        self.registered(Command::RegisterLance(kept.into_request(name, schema)), options).await
    }

    /// Turns a table's Lance option on or off. The Lance table is written or deleted in the
    /// background.
    ///
    /// # Errors
    /// [`Error::Refused`] if Lance cannot hold one of the columns; see [`Error`].
    pub async fn set_lance(
        &self,
        name: &str,
        lance: bool,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        self.written(Command::SetLance { name: name.to_owned(), lance }, options).await
    }

    /// Applies schema changes atomically.
    ///
    /// # Errors
    /// [`Error::Refused`] if a change names an unknown column or would lose values; see [`Error`].
    pub async fn evolve(
        &self,
        name: &str,
        changes: &[SchemaChange],
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let changes = changes.iter().map(alluvium_messages::change_to).collect();
        let message = v1::EvolveRequest { caller: None, name: name.to_owned(), changes };
        self.written(Command::Evolve(message), options).await
    }

    /// Appends rows atomically. They are durable on a quorum when this returns. Concurrent small
    /// appends without an expected index may share a log entry, and so an index.
    ///
    /// # Errors
    /// [`Error::Refused`] if the rows do not match the schema; [`Error::Rows`] if their source
    /// fails; see [`Error`].
    pub async fn append(
        &self,
        name: &str,
        rows: Rows,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let name = name.to_owned();
        self.written(Command::Append { name, upsert: false, rows }, options).await
    }

    /// Appends rows and, at the same index, deletes older rows with the same keys.
    ///
    /// # Errors
    /// As [`Client::append`]; [`Error::Refused`] if the table has no key or the rows repeat a key.
    pub async fn upsert(
        &self,
        name: &str,
        rows: Rows,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let name = name.to_owned();
        self.written(Command::Append { name, upsert: true, rows }, options).await
    }

    /// Appends rows that can be read only once, as from a pipe. There is no sequence number and no
    /// retry.
    ///
    /// # Errors
    /// As [`Client::append`]; [`Error::Ambiguous`] without a pending write if the response is lost.
    pub async fn append_once(
        &self,
        name: &str,
        batches: BatchStream,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        self.send_once(name, false, batches, options).await
    }

    /// Upserts rows that can be read only once. There is no sequence number and no retry.
    ///
    /// # Errors
    /// As [`Client::append_once`] and [`Client::upsert`].
    pub async fn upsert_once(
        &self,
        name: &str,
        batches: BatchStream,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        self.send_once(name, true, batches, options).await
    }

    /// Deletes the existing rows that have one of the keys.
    ///
    /// # Errors
    /// [`Error::Refused`] if the table has no key or a key has the wrong type; see [`Error`].
    pub async fn tombstone(
        &self,
        name: &str,
        keys: Keys,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let (predicate, parts) = keys.into_parts()?;
        self.written(Command::Tombstone { name: name.to_owned(), predicate, parts }, options).await
    }

    /// Writes the unsealed rows to data files and waits for them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn seal(&self, name: &str, options: WriteOptions) -> Result<Sealed, Error> {
        let answer = self.write(Command::Seal { name: name.to_owned() }, options).await?;
        let Answer::Sealed(sealed) = answer else { unreachable!("seal: {answer:?}") };
        Ok(sealed)
    }

    /// Rewrites data files without their deleted rows and waits for them. It changes no visible row
    /// and has no sequence number: a retry does the remaining work and reports only that.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn compact(&self, name: &str, options: WriteOptions) -> Result<Compacted, Error> {
        let answer = self.write(Command::Compact { name: name.to_owned() }, options).await?;
        let Answer::Compacted(compacted) = answer else { unreachable!("compact: {answer:?}") };
        Ok(compacted)
    }

    /// Advances the retention floor (`None`: to the newest index) and waits until the files below
    /// it are deleted.
    ///
    /// # Errors
    /// [`Error::Refused`] if the floor would move back or beyond the applied index; see [`Error`].
    pub async fn expire(
        &self,
        name: &str,
        floor: Option<LogIndex>,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        self.written(Command::Expire { name: name.to_owned(), floor }, options).await
    }

    /// Drops a table.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn drop_dataset(&self, name: &str, options: WriteOptions) -> Result<Written, Error> {
        self.written(Command::Drop { name: name.to_owned() }, options).await
    }

    /// Runs one statement that changes rows or definitions, without `RETURNING`.
    ///
    /// # Errors
    /// [`Error::Refused`] for an invalid statement; see [`Error`].
    pub async fn execute(&self, sql: &str, options: WriteOptions) -> Result<Written, Error> {
        self.written(Command::Execute { sql: sql.to_owned() }, options).await
    }

    async fn registered(
        &self,
        command: Command,
        options: WriteOptions,
    ) -> Result<Registered, Error> {
        let answer = self.write(command, options).await?;
        let Answer::Registered(registered) = answer else { unreachable!("register: {answer:?}") };
        Ok(registered)
    }

    async fn written(&self, command: Command, options: WriteOptions) -> Result<Written, Error> {
        let answer = self.write(command, options).await?;
        let Answer::Written(written) = answer else { unreachable!("a write: {answer:?}") };
        Ok(written)
    }

    /// Makes a write. Boxed, because every future of a program that writes would carry it otherwise.
    fn write(
        &self,
        command: Command,
        options: WriteOptions,
    ) -> BoxFuture<'_, Result<Answer, Error>> {
        let actor = self.shared().options.actor.clone();
        let write =
            Arc::new(WriteRequest { actor, expected_index: options.expected_index, command });
        let end = self.shared().end(options.limit);
        match write.command.is_numbered() {
            true => self.numbered(write, end).boxed(),
            false => self.repeatable(write, end).boxed(),
        }
    }

    async fn numbered(&self, write: Arc<WriteRequest>, end: Instant) -> Result<Answer, Error> {
        let ticket = self.ticket(end).await?;
        match self.send_numbered(&write, &ticket, end, false).await {
            // Never sent before, so that it is no second execution: the session was over when it came.
            Err(failed) if failed.verdict.effect == Effect::SessionOver && !failed.in_doubt => {
                ticket.session_is_over();
                drop(ticket);
                let ticket = self.ticket(end).await?;
                let answered = self.send_numbered(&write, &ticket, end, false).await;
                self.finish(write, ticket, answered)
            }
            answered => self.finish(write, ticket, answered),
        }
    }

    /// Tries a command under a number until it is answered or given up.
    async fn send_numbered(
        &self,
        write: &Arc<WriteRequest>,
        ticket: &Ticket,
        end: Instant,
        in_doubt: bool,
    ) -> Result<Answer, CallFailure> {
        let number = Some(ticket.number());
        let call = Call { in_doubt, ..self.call_of(write, end) };
        self.shared().run(&call, |to| async move { write.send(to, number).await }).await
    }

    pub(crate) async fn resume(
        &self,
        write: Arc<WriteRequest>,
        ticket: Ticket,
        limit: Option<Duration>,
    ) -> Result<Answer, Error> {
        let end = self.shared().end(limit);
        let answered = self.send_numbered(&write, &ticket, end, true).boxed().await;
        self.finish(write, ticket, answered)
    }

    /// Settles the number, or leaves it to the program.
    fn finish(
        &self,
        write: Arc<WriteRequest>,
        ticket: Ticket,
        answered: Result<Answer, CallFailure>,
    ) -> Result<Answer, Error> {
        let failed = match answered {
            Ok(answer) => {
                self.shared().saw(answer.index().0);
                return Ok(answer);
            }
            Err(failed) => failed,
        };
        let is_over = failed.verdict.effect == Effect::SessionOver;
        if is_over {
            ticket.session_is_over();
        }
        if !failed.in_doubt {
            return Err(failed.into_definite());
        }
        let number = Some(ticket.number());
        let pending = (!is_over).then(|| Box::new(Pending::new(self.clone(), write, ticket)));
        let CallFailure { failure, tries, .. } = failed;
        Err(Error::Ambiguous { number, failure: Box::new(failure), tries, pending })
    }

    /// Makes a write that does the same when it is done twice.
    async fn repeatable(&self, write: Arc<WriteRequest>, end: Instant) -> Result<Answer, Error> {
        let call = self.call_of(&write, end);
        let write = &write;
        let answered =
            self.shared().run(&call, |to| async move { write.send(to, None).await }).await;
        self.finish_unnumbered(answered)
    }

    fn finish_unnumbered(&self, answered: Result<Answer, CallFailure>) -> Result<Answer, Error> {
        match answered {
            Ok(answer) => {
                self.shared().saw(answer.index().0);
                Ok(answer)
            }
            Err(failed) if failed.in_doubt => {
                let CallFailure { failure, tries, .. } = failed;
                let failure = Box::new(failure);
                Err(Error::Ambiguous { number: None, failure, tries, pending: None })
            }
            Err(failed) => Err(failed.into_definite()),
        }
    }

    async fn send_once(
        &self,
        name: &str,
        upsert: bool,
        batches: BatchStream,
        options: WriteOptions,
    ) -> Result<Written, Error> {
        let caller = v1::Caller {
            actor: self.shared().options.actor.clone(),
            session: None,
            expected_index: options.expected_index.map(|index| index.0),
        };
        let target = v1::AppendTarget { caller: Some(caller), name: name.to_owned(), upsert };
        let call = Call {
            name: "Append",
            routing: Routing::Leader,
            repeat: Repeat::Impossible,
            end: self.shared().end(options.limit),
            try_limit: None,
            in_doubt: false,
        };
        let (failed, failure) = oneshot::channel();
        let once = std::sync::Mutex::new(Some((target, encoded(batches, failed), failure)));
        let once = &once;
        let answered = self.shared().run(&call, |to| async move {
            let taken = once.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
            let (target, messages, failure) =
                taken.ok_or(AttemptError::Malformed("the rows cannot be read a second time"))?;
            command::append(to, target, messages, failure).await
        });
        let answered = answered.boxed().await.map(Answer::from);
        let answer = self.finish_unnumbered(answered)?;
        let Answer::Written(written) = answer else { unreachable!("append: {answer:?}") };
        Ok(written)
    }

    fn call_of(&self, write: &WriteRequest, end: Instant) -> Call {
        let try_limit = self.shared().options.try_limit;
        Call {
            name: write.command.name(),
            routing: Routing::Leader,
            repeat: Repeat::Safe,
            end,
            try_limit: write.command.is_short().then_some(try_limit),
            in_doubt: false,
        }
    }

    async fn ticket(&self, end: Instant) -> Result<Ticket, Error> {
        self.shared().sessions.ticket(end, || self.open_session(end)).await
    }

    /// Opens a session. An answer that is lost leaves one behind that nobody uses; it ends by itself.
    async fn open_session(&self, end: Instant) -> Result<SessionId, Error> {
        let options = &self.shared().options;
        let ttl_ms =
            options.session_ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        let message = v1::OpenSessionRequest { actor: options.actor.clone(), ttl_ms };
        let call = Call {
            name: "OpenSession",
            routing: Routing::Leader,
            repeat: Repeat::Safe,
            end,
            try_limit: Some(options.try_limit),
            in_doubt: false,
        };
        let message = &message;
        let answered = self.shared().run(&call, |to| async move {
            let mut lake = to.lake.clone();
            to.answer(lake.open_session(to.request(message.clone()))).await
        });
        // The command that needs it was not sent, whatever became of the session.
        let answer = answered.await.map_err(CallFailure::into_definite)?;
        Ok(SessionId(self.shared().saw(answer.session_id).0))
    }
}
