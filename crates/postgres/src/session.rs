//! The session of one connection: startup, the message loop and termination.
//!
//! A failed statement does not end the session. Invariant: every query cycle ends with
//! `ReadyForQuery`, which reports the transaction status.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_engine::{
    Caller, Identity, Isolation, Modes, Node, Proved, Savepoint, Transaction, draw_number,
};
use alluvium_listen::{Connection, Encryption, Secured};
use futures::{SinkExt as _, StreamExt as _};
use pgwire::error::PgWireError;
use pgwire::messages::response::{
    ErrorResponse, GssEncResponse, NoticeResponse, ReadyForQuery, SslResponse, TransactionStatus,
};
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, ParameterStatus, SecretKey, Startup,
};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage, SslNegotiationMetaMessage};
use tokio::sync::watch;
use tokio_util::codec::{Framed, FramedParts};
use tracing::{Instrument as _, Span};

use crate::auth::user_of;
use crate::cancel::{CancelKey, Sessions};
use crate::codec::Codec;
use crate::cursor::Cursors;
use crate::disconnect::Watched;
use crate::extended::{Portal, Prepared};
use crate::failure::{Failure, Stop, state};
use crate::rows::Rows;
use crate::settings::{REPORTED, REPORTED_CHANGES, Settings};

/// The number of buffered output bytes that triggers a flush.
const SEND_BYTES: usize = 64 * 1024;

/// Protocol version 3.0, as `NegotiateProtocolVersion` carries it: major and minor in one number.
const PROTOCOL_VERSION: i32 = 3 << 16;
const INSUFFICIENT_PRIVILEGE: &str = "42501";

/// A client connection, framed into protocol messages.
type Socket = Framed<Secured, Codec>;

/// The state of one client session.
pub(crate) struct Session {
    pub(crate) node: Node,
    /// The `database` parameter of the startup message.
    pub(crate) database: Option<String>,
    /// The settings that the node's SQL session has.
    pub(crate) synced_settings: Option<Settings>,
    /// The values of [`REPORTED_CHANGES`] that were last reported to the client.
    reported: [String; REPORTED_CHANGES.len()],
    /// The credentials that the client authenticated with, if authentication is on.
    pub(crate) proved: Option<Proved>,
    pub(crate) socket: Framed<Watched, Codec>,
    pub(crate) cancel_key: CancelKey,
    pub(crate) caller: Caller,
    pub(crate) settings: Settings,
    pub(crate) block: Block,
    pub(crate) prepared: BTreeMap<String, Prepared>,
    pub(crate) portals: BTreeMap<String, Portal>,
    pub(crate) cursors: Cursors,
    /// Whether messages are discarded until the next `Sync`, after an extended-query error.
    pub(crate) skips: bool,
}

/// The transaction status of a session.
#[derive(Debug)]
pub(crate) enum Block {
    /// Not in a transaction block: each statement is its own transaction.
    None,
    /// In a transaction block.
    Open(Box<Open>),
    /// In a failed transaction block, which can only be ended or rolled back to a savepoint.
    Failed(Box<Open>),
}

/// An open transaction.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) transaction: Transaction,
    pub(crate) is_read_only: bool,
    /// Whether it began without `BEGIN`. It then ends with the query string or at the next `Sync`.
    pub(crate) is_implicit: bool,
    /// Whether no query or write has run in it yet.
    pub(crate) is_fresh: bool,
    /// Its savepoints, the newest last.
    pub(crate) savepoints: Vec<(String, Savepoint, Settings)>,
    /// The settings at its start, which a rollback restores.
    pub(crate) settings: Settings,
}

/// The requirements that a client must meet to start a session.
#[derive(Debug, Clone)]
pub(crate) struct Admission {
    /// Whether the client must authenticate.
    pub(crate) auth: bool,
    /// The TLS configuration. If there is one, the client must use TLS.
    pub(crate) encryption: Option<Encryption>,
    /// The database that the client must name, if any.
    pub(crate) database: Option<String>,
}

/// Serves a connection until the client disconnects or the server shuts down.
pub(crate) async fn serve(
    connection: Connection,
    (node, Admission { auth, encryption, database }): (Node, Admission),
    sessions: Sessions,
    ending: watch::Receiver<bool>,
) {
    let socket = Framed::new(Secured::new(connection, None), Codec::default());
    let served = async {
        let opened = open(socket, encryption.as_ref(), &sessions).await?;
        let Some((startup, socket)) = opened else { return Ok(()) };

        // The session has no privileges until the client has authenticated.
        let node = if auth { node.acting_for(Identity::nobody()) } else { node };
        let mut session = Session::new(node, socket, &sessions, &startup);
        match session.greet(&startup, auth, database.as_deref()).await {
            Ok(()) => session.converse(ending).await,
            Err(Stop::Failed(failure)) => session.end(failure).await,
            Err(Stop::Broken(error)) => Err(error),
        }
    };
    if let Err(error) = served.await {
        // Disconnects are routine, and protocol violations are the client's concern.
        tracing::debug!(%error, "PostgreSQL connection closed with an error");
    }
}

/// Negotiates encryption and returns the startup message. Returns `None` after a `CancelRequest`,
/// or if the client disconnects or is rejected for not using TLS.
#[expect(clippy::wildcard_enum_match_arm, reason = "few messages begin a session")]
async fn open(
    mut socket: Socket,
    encryption: Option<&Encryption>,
    sessions: &Sessions,
) -> Result<Option<(Startup, Socket)>, PgWireError> {
    while let Some(message) = socket.next().await.transpose()? {
        match message {
            PgWireFrontendMessage::SslNegotiation(SslNegotiationMetaMessage::PostgresSsl(_)) => {
                match encryption.filter(|_| !socket.get_ref().is_encrypted()) {
                    Some(encryption) => {
                        socket.send(PgWireBackendMessage::SslResponse(SslResponse::Accept)).await?;
                        socket = encrypted(socket, encryption)?;
                    }
                    None => {
                        socket.send(PgWireBackendMessage::SslResponse(SslResponse::Refuse)).await?;
                    }
                }
            }
            PgWireFrontendMessage::SslNegotiation(SslNegotiationMetaMessage::PostgresGss(_)) => {
                socket.send(PgWireBackendMessage::GssEncResponse(GssEncResponse::Refuse)).await?;
            }
            PgWireFrontendMessage::SslNegotiation(SslNegotiationMetaMessage::None) => {
                socket.codec_mut().expect_startup();
            }
            PgWireFrontendMessage::CancelRequest(request) => {
                if let SecretKey::I32(secret) = request.secret_key {
                    sessions.cancel(request.pid, secret);
                }
                return Ok(None);
            }
            PgWireFrontendMessage::Startup(startup) => {
                if encryption.is_some() && !socket.get_ref().is_encrypted() {
                    let message = "this server requires TLS";
                    let refused = Failure::new(state::NOT_ENCRYPTED, message)
                        .with_hint("connect with sslmode=require or verify-full")
                        .fatal();
                    let refused = ErrorResponse::from(refused.into_info());
                    socket.send(PgWireBackendMessage::ErrorResponse(refused)).await?;
                    return Ok(None);
                }
                socket.codec_mut().expect_proof();
                return Ok(Some((startup, socket)));
            }
            _ => return Err(PgWireError::InvalidStartupMessage),
        }
    }
    Ok(None)
}

/// Switches a connection to TLS, starting with the next byte.
fn encrypted(socket: Socket, encryption: &Encryption) -> Result<Socket, PgWireError> {
    let parts = socket.into_parts();
    if !parts.read_buf.is_empty() {
        // A man in the middle could have injected this plaintext, which would be taken for the
        // client's (CVE-2021-23214).
        return Err(PgWireError::InvalidStartupMessage);
    }
    let mut socket = Framed::new(parts.io.encrypted(encryption), parts.codec);
    socket.codec_mut().expect_startup();
    Ok(socket)
}

/// Returns the tracing span of the query cycle that a message belongs to. `request` keeps the span
/// until the cycle's last message, a `Query` or a `Sync`.
fn span_of(message: &PgWireFrontendMessage, request: &mut Option<Span>) -> Span {
    let span = request.take().unwrap_or_else(|| alluvium_trace::begun("postgres"));
    let is_last =
        matches!(message, PgWireFrontendMessage::Query(_) | PgWireFrontendMessage::Sync(_));
    *request = (!is_last).then(|| span.clone());
    span
}

/// Waits until the server shuts down.
async fn ended(ending: &mut watch::Receiver<bool>) {
    // An error means that the server has already stopped.
    drop(ending.wait_for(|ending| *ending).await);
}

/// Waits until the timeout expires, or forever if there is none.
pub(crate) async fn idle(most: Option<Duration>) {
    match most {
        Some(most) => tokio::time::sleep(most).await,
        None => std::future::pending().await,
    }
}

impl Session {
    fn new(node: Node, socket: Socket, sessions: &Sessions, startup: &Startup) -> Self {
        let (user, opened) = (user_of(startup), socket.into_parts());
        let mut parts =
            FramedParts::new::<PgWireBackendMessage>(Watched::new(opened.io), opened.codec);
        parts.read_buf = opened.read_buf;
        let mut socket = Framed::from_parts(parts);
        socket.set_backpressure_boundary(SEND_BYTES);
        Self {
            node: node.with_sql_session(),
            database: startup.parameters.get("database").cloned(),
            synced_settings: None,
            reported: Default::default(),
            proved: None,
            socket,
            cancel_key: sessions.enter(draw_number()),
            caller: Caller::named(user),
            settings: Settings::of(&node),
            block: Block::None,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
            cursors: Cursors::default(),
            skips: false,
        }
    }

    /// Completes startup: authenticates the client, applies and reports the run-time parameters,
    /// and sends `BackendKeyData` and `ReadyForQuery`.
    async fn greet(
        &mut self,
        startup: &Startup,
        auth: bool,
        database: Option<&str>,
    ) -> Result<(), Stop> {
        if startup.protocol_number_major != 3 {
            let message = "unsupported protocol version: this server supports version 3";
            return Err(Failure::new(state::PROTOCOL, message).into());
        }
        // No protocol extension is supported.
        let extensions = startup.parameters.keys().filter(|name| name.starts_with("_pq_."));
        let extensions: Vec<String> = extensions.cloned().collect();
        if startup.protocol_number_minor != 0 || !extensions.is_empty() {
            let supported = NegotiateProtocolVersion::new(PROTOCOL_VERSION, extensions);
            self.feed(PgWireBackendMessage::NegotiateProtocolVersion(supported)).await?;
        }
        if auth {
            self.authenticate(startup).await?;
        }
        self.socket.codec_mut().expect_statements();
        self.socket.get_ref().lock().connection.open();
        self.feed(PgWireBackendMessage::Authentication(Authentication::Ok)).await?;
        self.check_database(database).await?;
        self.apply_startup(startup).await?;
        // The loop below reports all of them.
        self.take_changes();
        for name in REPORTED {
            let (_, value) = self.shown(name)?;
            let status = ParameterStatus::new(name.to_owned(), value);
            self.feed(PgWireBackendMessage::ParameterStatus(status)).await?;
        }
        let key =
            BackendKeyData::new(self.cancel_key.number, SecretKey::I32(self.cancel_key.secret));
        self.feed(PgWireBackendMessage::BackendKeyData(key)).await?;
        Ok(self.ready().await?)
    }

    async fn converse(&mut self, mut ending: watch::Receiver<bool>) -> Result<(), PgWireError> {
        let (mut request, client) = (None, self.socket.get_ref().clone());
        let mut shutdown = std::pin::pin!(ended(&mut ending));
        loop {
            let idle_max = self.idle_max();
            let message = tokio::select! {
                message = self.socket.next() => message.transpose()?,
                // The server is shutting down, or has already stopped.
                () = &mut shutdown => {
                    let message = "the server is shutting down";
                    return self.end(Failure::new(state::SHUTDOWN, message)).await;
                }
                () = idle(idle_max) => {
                    let message = "session closed: idle_in_transaction_session_timeout exceeded";
                    return self.end(Failure::new(state::IDLE_TRANSACTION, message)).await;
                }
            };
            let Some(message) = message else { return Ok(()) };
            if matches!(message, PgWireFrontendMessage::Terminate(_)) {
                return Ok(());
            }
            // Protects the connection from eviction while this message is processed, including any
            // wait inside a transaction. The guard is not held between messages.
            let _call = client.lock().connection.call();
            if let Err(failure) = self.refresh_privileges() {
                return self.end(failure).await;
            }
            self.sync_names();
            let span = span_of(&message, &mut request);
            let heard = tokio::select! {
                biased;
                heard = self.hear(message).instrument(span) => heard,
                () = client.closed() => return Ok(()),
            };
            match heard {
                Ok(()) => {}
                Err(Stop::Failed(failure)) => self.fail(failure).await?,
                Err(Stop::Broken(error)) => return Err(error),
            }
        }
    }

    /// Its future is moved for each message, so the large ones that it may await are boxed.
    async fn hear(&mut self, message: PgWireFrontendMessage) -> Result<(), Stop> {
        if let PgWireFrontendMessage::Sync(_) = message {
            self.skips = false;
            if let Err(Stop::Failed(failure)) = self.commit_together().await {
                self.fail(failure).await?;
            }
            if matches!(self.block, Block::None) {
                // Outside a transaction block, no portal outlives the `Sync`.
                self.portals.clear();
            }
            return Ok(self.ready().await?);
        }
        if self.skips {
            return Ok(());
        }
        if let PgWireFrontendMessage::Query(query) = message {
            let asked = Box::pin(self.simple(&query.query)).await;
            if let Err(Stop::Failed(failure)) = asked {
                self.fail(failure).await?;
                return Ok(self.ready().await?);
            }
            asked?;
            return Ok(self.ready().await?);
        }
        let heard = self.extended(message).await;
        if let Err(Stop::Failed(_)) = heard {
            self.skips = true;
        }
        heard
    }

    /// Sends an `ErrorResponse`. An explicit transaction block enters the failed state, and an
    /// implicit one is rolled back.
    async fn fail(&mut self, failure: Failure) -> Result<(), PgWireError> {
        self.block = match std::mem::replace(&mut self.block, Block::None) {
            Block::None => Block::None,
            Block::Open(open) if open.is_implicit => {
                self.revert(open.settings);
                Block::None
            }
            Block::Open(open) | Block::Failed(open) => Block::Failed(open),
        };
        let info = failure.into_info();
        if info.code == INSUFFICIENT_PRIVILEGE {
            self.node.who().audit_denial(&info.message);
        }
        let told = ErrorResponse::from(info);
        self.socket.send(PgWireBackendMessage::ErrorResponse(told)).await
    }

    /// Sends a `FATAL` error and closes the connection.
    async fn end(&mut self, failure: Failure) -> Result<(), PgWireError> {
        let told = ErrorResponse::from(failure.fatal().into_info());
        self.socket.send(PgWireBackendMessage::ErrorResponse(told)).await?;
        self.socket.close().await
    }

    /// Sends a `NoticeResponse` with severity `WARNING`.
    pub(crate) async fn warn(&mut self, state: &str, message: &str) -> Result<(), PgWireError> {
        self.notify("WARNING", state, message).await
    }

    pub(crate) async fn notify(
        &mut self,
        severity: &str,
        state: &str,
        message: &str,
    ) -> Result<(), PgWireError> {
        let fields = [(b'S', severity), (b'V', severity), (b'C', state)]
            .map(|(tag, text)| (tag, text.to_owned()));
        let fields = fields.into_iter().chain([(b'M', message.to_owned())]).collect();
        self.feed(PgWireBackendMessage::NoticeResponse(NoticeResponse::new(fields))).await
    }

    pub(crate) async fn feed(&mut self, message: PgWireBackendMessage) -> Result<(), PgWireError> {
        self.socket.feed(message).await
    }

    /// Sends rows, up to the limit `most`. Returns whether more may remain.
    pub(crate) async fn send(&mut self, rows: &mut Rows, most: Option<u64>) -> Result<bool, Stop> {
        let end = most.map_or(u64::MAX, |most| rows.sent.saturating_add(most));
        while rows.sent < end {
            if !rows.has_more().await? {
                return Ok(false);
            }
            rows.write(end - rows.sent, self.socket.write_buffer_mut(), SEND_BYTES)?;
            if SEND_BYTES <= self.socket.write_buffer().len() {
                self.socket.flush().await?;
            }
        }
        Ok(true)
    }

    /// Returns how long the session may be idle. Only a transaction block has such a timeout.
    fn idle_max(&self) -> Option<Duration> {
        match self.block {
            Block::None => None,
            Block::Open(_) | Block::Failed(_) => self.settings.idle_timeout(),
        }
    }

    /// Returns a `ParameterStatus` for each setting that has changed since the last call.
    fn take_changes(&mut self) -> Vec<ParameterStatus> {
        let mut changes = Vec::new();
        for (name, reported) in REPORTED_CHANGES.into_iter().zip(&mut self.reported) {
            let value = self.settings.get(name).expect("it is a setting");
            if value != reported {
                value.clone_into(reported);
                changes.push(ParameterStatus::new(name.to_owned(), value.to_owned()));
            }
        }
        changes
    }

    async fn ready(&mut self) -> Result<(), PgWireError> {
        self.end_transaction_locks().await;
        for status in self.take_changes() {
            self.feed(PgWireBackendMessage::ParameterStatus(status)).await?;
        }
        let status = match self.block {
            Block::None => TransactionStatus::Idle,
            Block::Open(_) => TransactionStatus::Transaction,
            Block::Failed(_) => TransactionStatus::Error,
        };
        self.socket.send(PgWireBackendMessage::ReadyForQuery(ReadyForQuery::new(status))).await
    }

    /// Returns the isolation level that `modes` specifies, or else the session's default.
    pub(crate) fn isolation(&self, modes: &Modes) -> Isolation {
        match modes.is_serializable.unwrap_or_else(|| self.settings.is_serializable()) {
            true => Isolation::Serializable,
            false => Isolation::Snapshot,
        }
    }
}
