//! Statement execution and transaction control, for both query protocols.
//!
//! Success is never reported for work that was not done. Invariant: a failed transaction block
//! accepts only `COMMIT`, `ROLLBACK` and `ROLLBACK TO SAVEPOINT`.

use alluvium_engine::Statement;
use alluvium_engine::{Class, Control, Error, Executed, Hold, Modes, Returned, SqlOptions};
use arrow::datatypes::SchemaRef;
use futures::StreamExt as _;
use pgwire::api::portal::Format;

use crate::cancel::Cancelled;
use crate::failure::{Failure, Stop, state};
use crate::rows::{Batches, Rows, cancelled, check_returned, fields};
use crate::session::{Block, Open, Session, idle};
use crate::settings::Settings;

/// The result of a statement.
pub(crate) enum Outcome {
    /// A result set that has not been sent yet.
    Rows {
        /// The rows to send.
        rows: Rows,
        /// The command tag, to which the row count is appended for `CommandComplete`.
        tag: &'static str,
    },
    /// The command tag of a completed statement without a result set.
    Done(String),
}

/// A query whose rows have not been sent.
pub(crate) struct Started {
    pub(crate) schema: SchemaRef,
    pub(crate) batches: Batches,
    /// The claim on its rows, which an erasure revokes.
    pub(crate) hold: Hold,
    /// The signal that cancels the statement.
    pub(crate) cancellation: Cancelled,
}

pub(crate) fn done(tag: &str) -> Result<Outcome, Stop> {
    Ok(Outcome::Done(tag.to_owned()))
}

impl Session {
    /// Runs a statement with its parameter values. `told` holds the result
    /// columns that were described to the client.
    pub(crate) async fn run(
        &mut self,
        sql: &Statement,
        class: &Class,
        (told, format): (Option<&SchemaRef>, &Format),
    ) -> Result<Outcome, Stop> {
        let ends = matches!(
            class,
            Class::Session(Control::Commit | Control::Rollback | Control::RollbackTo(_))
        );
        if matches!(self.block, Block::Failed(_)) && !ends {
            return Err(failed_transaction().into());
        }
        self.sync_names();
        self.end_transaction_locks().await;
        if *class != Class::Session(Control::Rollback) {
            self.node.confirm_advisory_locks().await?;
        }
        match class {
            Class::Query => Ok(Outcome::Rows { rows: self.ask(sql, format).await?, tag: "SELECT" }),
            Class::Change => {
                let changed = Box::pin(self.change(sql, (told, format))).await;
                self.send_notices(changed.is_ok()).await?;
                self.answer_of(changed?, format)
            }
            // Only a prepared statement was described, and has the format of a `Bind`.
            Class::Session(what) => self.control(sql, what, format, told.is_some()).await,
        }
    }

    /// Runs a statement that concerns only the session.
    async fn control(
        &mut self,
        sql: &Statement,
        what: &Control,
        format: &Format,
        is_prepared: bool,
    ) -> Result<Outcome, Stop> {
        match what {
            Control::LockShared => done("LOCK TABLE"),
            Control::SetConstraints => done("SET CONSTRAINTS"),
            Control::Begin(modes) => Box::pin(self.begin_block(modes)).await,
            Control::Commit => Box::pin(self.commit()).await,
            Control::Rollback => self.roll_back(),
            Control::Savepoint(_) | Control::Release(_) | Control::RollbackTo(_) => {
                self.savepoint(what)
            }
            Control::Declare { name, query, is_binary, is_holdable } => {
                Box::pin(self.declare((sql, query.as_str()), name, (*is_binary, *is_holdable)))
                    .await
            }
            Control::Fetch { name, count } => {
                // The format of a `Bind` takes precedence over that of the cursor.
                let rows = self.fetch(name, *count, is_prepared.then_some(format)).await?;
                Ok(Outcome::Rows { rows, tag: "FETCH" })
            }
            Control::Move { name, count } => Box::pin(self.skip(name, *count)).await,
            Control::Close(name) => self.close_cursor(name.as_deref()),
            Control::SetTransaction { modes, is_for_all } => self.set_modes(modes, *is_for_all),
            Control::Set { name, value, is_local } => {
                self.set(name, value.as_deref(), *is_local)?;
                self.warn_of_local(*is_local).await?;
                done("SET")
            }
            Control::Show { name } => {
                let (name, value) = self.shown(name)?;
                let rows = Rows::text(&name, &value, format, self.cancel_key.statement())?;
                Ok(Outcome::Rows { rows, tag: "SHOW" })
            }
            Control::Copy(copy) => Box::pin(self.copy(copy)).await,
            Control::Prepare { name, types, query } => {
                Box::pin(self.prepare_named(name, types, query)).await
            }
            Control::Execute { name, values } => {
                Box::pin(self.execute_named(name, values, format)).await
            }
            Control::Deallocate(Some(name)) => {
                // `PREPARE` folds a name, and the extended protocol does not.
                self.prepared.remove(name).or_else(|| self.prepared.remove(&name.to_lowercase()));
                done("DEALLOCATE")
            }
            Control::Deallocate(None) => {
                self.prepared.clear();
                done("DEALLOCATE ALL")
            }
            Control::Discard(target) => self.discard(*target).await,
            Control::ResetAll => self.reset_all(),
            Control::Unlisten => done("UNLISTEN"),
        }
    }

    /// Releases the advisory locks of the last transaction, unless that is still open.
    pub(crate) async fn end_transaction_locks(&mut self) {
        if matches!(self.block, Block::None) {
            self.node.release_advisory_locks(false).await;
        }
    }

    /// Sends the notices of a write, or discards them if it has failed.
    pub(crate) async fn send_notices(&mut self, has_succeeded: bool) -> Result<(), Stop> {
        let is_quiet = matches!(
            self.settings.get("client_min_messages"),
            Ok("warning" | "error" | "WARNING" | "ERROR")
        );
        for notice in self.node.take_notices().iter().filter(|_| has_succeeded && !is_quiet) {
            self.notify("NOTICE", "00000", notice).await?;
        }
        let is_silent = matches!(self.settings.get("client_min_messages"), Ok("error" | "ERROR"));
        for warning in self.node.take_warnings().iter().filter(|_| has_succeeded && !is_silent) {
            self.warn("01000", warning).await?;
        }
        Ok(())
    }

    /// Starts a query. Its rows are read as they are sent.
    pub(crate) async fn ask(&mut self, sql: &Statement, format: &Format) -> Result<Rows, Stop> {
        let Started { schema, batches, hold, cancellation } = self.start_query(sql, false).await?;
        let fields = fields(&schema, format)?;
        Ok(Rows::new((schema, fields), batches, cancellation).held(hold).in_mode(self.mode()?))
    }

    /// Plans a query. With `materializes`, or if it changes a setting, runs it to its end.
    pub(crate) async fn start_query(
        &mut self,
        sql: &Statement,
        materializes: bool,
    ) -> Result<Started, Stop> {
        // A session can lower the node's statement timeout, but not raise it.
        let timeout = self.settings.timeout().map(|own| own.min(self.node.statement_timeout()));
        let settings = self.settings_for(sql)?;
        let row_limit = self.node.row_limit(None);
        let options = SqlOptions { timeout, settings, row_limit, ..SqlOptions::default() };
        let mut cancellation = self.cancel_key.statement();
        let asked = async {
            match &mut self.block {
                Block::Open(open) => {
                    open.is_fresh = false;
                    Box::pin(open.transaction.query(sql, options)).await
                }
                Block::None | Block::Failed(_) => self.node.query(sql, options).await,
            }
        };
        let answer = tokio::select! {
            answer = asked => answer.map_err(|error| Failure::of_text(&error, sql.text()))?,
            () = cancellation.wait() => return Err(cancelled().into()),
        };
        // System tables quote values of any table.
        let hold = self.node.hold((!sql.reads(&["system"])).then_some(&answer));
        let (schema, calls) = (answer.schema(), answer.setting_calls());
        let batches = if materializes || sql.calls(&["set_config"]) {
            let batches = tokio::select! {
                batches = self.node.materialize(answer) => batches?,
                () = cancellation.wait() => return Err(cancelled().into()),
            };
            self.apply(calls.take())?;
            hold.guard(batches)
        } else {
            answer.boxed()
        };
        Ok(Started { schema, batches, hold, cancellation })
    }

    /// Fails if the transaction is read-only.
    pub(crate) fn check_writes(&self) -> Result<(), Failure> {
        match self.is_read_only() {
            true => Err(Failure::new(state::READ_ONLY, "cannot write in a read-only transaction")),
            false => Ok(()),
        }
    }

    pub(crate) fn is_read_only(&self) -> bool {
        match &self.block {
            Block::Open(open) => open.is_read_only,
            Block::None | Block::Failed(_) => self.settings.is_read_only(),
        }
    }

    async fn change(
        &mut self,
        sql: &Statement,
        (told, format): (Option<&SchemaRef>, &Format),
    ) -> Result<Executed, Stop> {
        self.check_writes()?;
        let (over, mut cancellation) = (idle(self.settings.timeout()), self.cancel_key.statement());
        let changed = match &mut self.block {
            Block::Open(open) => {
                open.is_fresh = false;
                let changing = Box::pin(open.transaction.execute_prepared(sql));
                // Nothing has been proposed to the log yet, so a cancelled write has no effect.
                let changed = waited(changing, over, &mut cancellation).await;
                changed.map_err(|why| Failure::new(state::CANCELLED, why))?
            }
            Block::None | Block::Failed(_) => {
                let accepts = |rows: &Returned| check_returned(rows, told, format);
                let changing = Box::pin(self.node.execute_prepared(&self.caller, sql, accepts));
                let done = waited(changing, over, &mut cancellation).await.map_err(unknown)?;
                // Only a query error has a position in the statement.
                return match done {
                    Err(error @ Error::Query(_)) => {
                        Err(Failure::of_text(&error, sql.text()).into())
                    }
                    done => Ok(done.map_err(|error| Failure::of_write(&error))?),
                };
            }
        };
        Ok(changed.map_err(|error| Failure::of_text(&error, sql.text()))?)
    }

    fn answer_of(&self, changed: Executed, format: &Format) -> Result<Outcome, Stop> {
        let tag = tag_of(&changed);
        let Some(rows) = changed.rows else {
            return Ok(Outcome::Done(counted(tag, changed.count)));
        };
        let cancellation = match &self.block {
            Block::Open(_) => self.cancel_key.statement(),
            // The write has committed. A cancellation cannot undo it, and an error would tell the
            // client that it had.
            Block::None | Block::Failed(_) => Cancelled::never(),
        };
        let rows = Rows::returned(rows, format, cancellation)?.in_mode(self.mode()?);
        Ok(Outcome::Rows { rows: rows.held(self.node.hold(None)), tag })
    }

    async fn begin_block(&mut self, modes: &Modes) -> Result<Outcome, Stop> {
        match self.block {
            Block::None => {
                self.begin(modes, false).await?;
                done("BEGIN")
            }
            Block::Open(ref mut open) if open.is_implicit => {
                // The preceding statements of the implicit transaction join the explicit block.
                open.is_implicit = false;
                self.set_modes(modes, false)?;
                done("BEGIN")
            }
            Block::Open(_) | Block::Failed(_) => {
                self.warn(state::ACTIVE_TRANSACTION, "a transaction is already in progress")
                    .await?;
                done("BEGIN")
            }
        }
    }

    /// Begins a transaction. An implicit one spans a query string, or the messages up to a `Sync`.
    pub(crate) async fn begin(&mut self, modes: &Modes, is_implicit: bool) -> Result<(), Stop> {
        let isolation = self.isolation(modes);
        let transaction = self.node.begin(self.caller.clone(), isolation).await?.naming_conflicts();
        let is_read_only = modes.is_read_only.unwrap_or_else(|| self.settings.is_read_only());
        self.block = Block::Open(Box::new(Open {
            transaction,
            is_read_only,
            is_implicit,
            is_fresh: true,
            savepoints: Vec::new(),
            settings: self.settings.clone(),
        }));
        Ok(())
    }

    /// Commits the implicit transaction, if there is one.
    pub(crate) async fn commit_together(&mut self) -> Result<(), Stop> {
        match std::mem::replace(&mut self.block, Block::None) {
            Block::Open(open) if open.is_implicit => Box::pin(self.end_transaction(*open)).await?,
            block @ (Block::None | Block::Open(_) | Block::Failed(_)) => self.block = block,
        }
        Ok(())
    }

    /// Runs `COMMIT`. A failed transaction is rolled back instead, with the command tag `ROLLBACK`.
    pub(crate) async fn commit(&mut self) -> Result<Outcome, Stop> {
        self.portals.clear();
        match std::mem::replace(&mut self.block, Block::None) {
            Block::None => {
                self.warn(state::NO_TRANSACTION, "no transaction is in progress").await?;
                done("COMMIT")
            }
            Block::Open(open) => {
                self.end_transaction(*open).await?;
                done("COMMIT")
            }
            Block::Failed(open) => {
                self.revert(open.settings);
                done("ROLLBACK")
            }
        }
    }

    /// Runs `ROLLBACK`, which also reverts the settings that the transaction changed.
    fn roll_back(&mut self) -> Result<Outcome, Stop> {
        let ended = std::mem::replace(&mut self.block, Block::None);
        if let Block::Open(open) | Block::Failed(open) = ended {
            self.revert(open.settings);
        }
        self.portals.clear();
        done("ROLLBACK")
    }

    /// Restores the settings from before a transaction that did not commit, and closes its cursors.
    pub(crate) fn revert(&mut self, settings: Settings) {
        self.settings = settings;
        self.cursors.roll_back(0);
    }

    /// Commits a transaction. Its settings persist, except for those of `SET LOCAL`; a failed
    /// commit reverts them all.
    async fn end_transaction(&mut self, open: Open) -> Result<(), Failure> {
        let committed = open.transaction.implicit(open.is_implicit).commit().await;
        match committed {
            Ok(_) => {
                self.settings.end_local();
                self.cursors.commit();
            }
            Err(error) => {
                self.revert(open.settings);
                return Err(Failure::of_write(&error));
            }
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "only savepoints come here")]
    fn savepoint(&mut self, what: &Control) -> Result<Outcome, Stop> {
        let (mut open, has_failed) = match std::mem::replace(&mut self.block, Block::None) {
            Block::None => return Err(no_transaction().into()),
            Block::Open(open) if open.is_implicit => {
                self.revert(open.settings);
                return Err(no_transaction().into());
            }
            Block::Open(open) => (open, false),
            Block::Failed(open) => (open, true),
        };
        let place = |open: &Open, name: &String| {
            open.savepoints.iter().rposition(|(known, ..)| known == name)
        };
        let said = match what {
            Control::Savepoint(name) => {
                let saved = open.transaction.save();
                open.savepoints.push((name.clone(), saved, self.settings.clone()));
                Some("SAVEPOINT")
            }
            Control::Release(name) => place(&open, name).map(|place| {
                open.savepoints.truncate(place);
                self.cursors.release(place);
                "RELEASE"
            }),
            Control::RollbackTo(name) => place(&open, name).map(|place| {
                open.savepoints.truncate(place + 1);
                let (_, saved, settings) = open.savepoints[place].clone();
                open.transaction.go_back(saved);
                self.settings = settings;
                self.cursors.roll_back(place + 1);
                "ROLLBACK"
            }),
            _ => unreachable!("only savepoints come here"),
        };
        self.block = match (said, has_failed) {
            (None, true) => Block::Failed(open),
            (Some(_), _) | (None, false) => Block::Open(open),
        };
        let missing = || Failure::new(state::NO_SAVEPOINT, "savepoint does not exist");
        said.map_or_else(|| Err(missing().into()), done)
    }
}

/// Waits for a write. If it times out or is cancelled first, returns the matching error message.
pub(crate) async fn waited<T>(
    changing: impl Future<Output = T>,
    over: impl Future<Output = ()>,
    cancellation: &mut Cancelled,
) -> Result<T, &'static str> {
    tokio::select! {
        // A completed write takes precedence over a simultaneous cancellation or timeout.
        biased;
        done = changing => Ok(done),
        () = cancellation.wait() => Err("statement cancelled by user request"),
        () = over => Err("statement cancelled: statement_timeout exceeded"),
    }
}

/// Returns the error for a write that was interrupted when it may already have reached the log.
pub(crate) fn unknown(why: &'static str) -> Failure {
    let hint = "the write may have taken effect; check before you retry";
    Failure::new(state::UNKNOWN_OUTCOME, why).with_hint(hint)
}

pub(crate) fn no_transaction() -> Failure {
    Failure::new(
        state::NO_TRANSACTION,
        "this statement requires a transaction block; run BEGIN first",
    )
}

pub(crate) fn failed_transaction() -> Failure {
    let message = "current transaction is aborted; statements are rejected until it ends";
    Failure::new(state::FAILED_TRANSACTION, message)
        .with_hint("run ROLLBACK, or ROLLBACK TO SAVEPOINT")
}

/// Returns the command tag of a write, without the row count.
fn tag_of(changed: &Executed) -> &'static str {
    match changed.statement {
        "INSERT" => "INSERT 0",
        "CREATE TABLE AS" => "SELECT",
        statement => statement,
    }
}

/// Appends the row count to the command tags that have one in PostgreSQL.
fn counted(tag: &str, count: u64) -> String {
    match tag {
        "INSERT 0" | "UPDATE" | "DELETE" | "MERGE" | "SELECT" => format!("{tag} {count}"),
        tag => tag.to_owned(),
    }
}
