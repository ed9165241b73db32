//! One connection, from its first message to its last.
//!
//! It must not let one statement's failure end the session. Invariant: after everything that a client asks for comes
//! `ReadyForQuery`, with what became of its transaction.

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
use tokio_util::codec::Framed;
use tracing::{Instrument as _, Span};

use crate::auth::user_of;
use crate::cancel::{CancelKey, Sessions};
use crate::codec::Codec;
use crate::extended::{Portal, Prepared};
use crate::failure::{Failure, Stop, state};
use crate::settings::{BRANCH, REPORTED, Settings, settings_in};

/// Bytes that are collected before they are sent.
const SEND_BYTES: usize = 64 * 1024;

/// Protocol version 3.0, as `NegotiateProtocolVersion` carries it: major and minor in one number.
const PROTOCOL_VERSION: i32 = 3 << 16;

/// What a client and its session say to each other.
type Socket = Framed<Secured, Codec>;

/// A session.
pub(crate) struct Session {
    pub(crate) node: Node,
    /// The database that the client named.
    pub(crate) database: Option<String>,
    /// The setting as the node last got it.
    pub(crate) search_path: Option<String>,
    /// How the client said who it is, where that is asked.
    pub(crate) proved: Option<Proved>,
    pub(crate) socket: Socket,
    pub(crate) cancel_key: CancelKey,
    pub(crate) caller: Caller,
    pub(crate) settings: Settings,
    pub(crate) block: Block,
    pub(crate) prepared: BTreeMap<String, Prepared>,
    pub(crate) portals: BTreeMap<String, Portal>,
    /// Whether messages are ignored until the client says that it begins anew.
    pub(crate) skips: bool,
}

/// Whether a transaction is open.
#[derive(Debug)]
pub(crate) enum Block {
    /// Each statement is one.
    None,
    /// It is.
    Open(Box<Open>),
    /// A statement of it failed: it can only be ended, or go back to a savepoint.
    Failed(Box<Open>),
}

/// An open transaction.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) transaction: Transaction,
    pub(crate) is_read_only: bool,
    /// Whether nobody said BEGIN: it ends with what was asked for together.
    pub(crate) is_implicit: bool,
    /// Whether nothing was asked in it yet.
    pub(crate) is_fresh: bool,
    /// Where it can go back to, the newest last.
    pub(crate) savepoints: Vec<(String, Savepoint, Settings)>,
    /// What was set when it began, which holds again when it is rolled back.
    pub(crate) settings: Settings,
}

/// What a client must do to have a session.
#[derive(Debug, Clone)]
pub(crate) struct Admission {
    /// It proves who it is.
    pub(crate) auth: bool,
    /// It encrypts what it says.
    pub(crate) encryption: Option<Encryption>,
}

/// Serves a connection until its client leaves, or the server ends.
pub(crate) async fn serve(
    connection: Connection,
    (node, Admission { auth, encryption }): (Node, Admission),
    sessions: Sessions,
    ending: watch::Receiver<bool>,
) {
    let socket = Framed::new(Secured::new(connection, None), Codec::default());
    let served = async {
        let opened = open(socket, encryption.as_ref(), &sessions).await?;
        let Some((startup, mut socket)) = opened else { return Ok(()) };
        socket.set_backpressure_boundary(SEND_BYTES);
        // Until somebody has said who they are, the session acts for nobody.
        let node = if auth { node.acting_for(Identity::nobody()) } else { node };
        let mut session = Session::new(node, socket, &sessions, &startup);
        match session.greet(&startup, auth).await {
            Ok(()) => session.converse(ending).await,
            Err(Stop::Failed(failure)) => session.end(failure).await,
            Err(Stop::Broken(error)) => Err(error),
        }
    };
    if let Err(error) = served.await {
        // Clients come and go; what they say wrong is theirs to know.
        tracing::debug!(%error, "PostgreSQL connection closed with an error");
    }
}

/// Talks about encryption, and returns what the client begins its session with; nothing for a request to cancel.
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

/// Encrypts a connection from the next byte on.
fn encrypted(socket: Socket, encryption: &Encryption) -> Result<Socket, PgWireError> {
    let parts = socket.into_parts();
    if !parts.read_buf.is_empty() {
        // Somebody on the way put in a word that would count as the client's (CVE-2021-23214).
        return Err(PgWireError::InvalidStartupMessage);
    }
    let mut socket = Framed::new(parts.io.encrypted(encryption), parts.codec);
    socket.codec_mut().expect_startup();
    Ok(socket)
}

/// Returns the span of what is asked for together, of which a message is a part. `request` has it until the last of them.
fn span_of(message: &PgWireFrontendMessage, request: &mut Option<Span>) -> Span {
    let span = request.take().unwrap_or_else(|| alluvium_trace::begun("postgres"));
    let is_last =
        matches!(message, PgWireFrontendMessage::Query(_) | PgWireFrontendMessage::Sync(_));
    *request = (!is_last).then(|| span.clone());
    span
}

/// Waits until the server ends.
async fn ended(ending: &mut watch::Receiver<bool>) {
    // An error means that it has ended already.
    drop(ending.wait_for(|ending| *ending).await);
}

/// Waits as long as something may take, if there is a limit.
pub(crate) async fn idle(most: Option<Duration>) {
    match most {
        Some(most) => tokio::time::sleep(most).await,
        None => std::future::pending().await,
    }
}

impl Session {
    fn new(node: Node, socket: Socket, sessions: &Sessions, startup: &Startup) -> Self {
        let user = user_of(startup);
        Self {
            node: node.with_sql_session(),
            database: startup.parameters.get("database").cloned(),
            search_path: None,
            proved: None,
            socket,
            cancel_key: sessions.enter(draw_number()),
            caller: Caller::named(user),
            settings: Settings::default(),
            block: Block::None,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
            skips: false,
        }
    }

    /// Tells the client who it is, and how the session begins.
    async fn greet(&mut self, startup: &Startup, auth: bool) -> Result<(), Stop> {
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
        self.socket.get_ref().open();
        self.feed(PgWireBackendMessage::Authentication(Authentication::Ok)).await?;
        for (name, value) in &startup.parameters {
            // What a driver proposes of itself is taken where it can be; what holds is said below.
            drop(self.set(&name.to_lowercase(), Some(value), false));
        }
        // What its user says there is kept to, or refused.
        let options = startup.parameters.get("options").map_or("", String::as_str);
        let mut settings = settings_in(options)?;
        let branch = startup.parameters.iter().find(|(name, _)| name.eq_ignore_ascii_case(BRANCH));
        settings.extend(branch.map(|(_, value)| (BRANCH.to_owned(), value.clone())));
        for (name, value) in settings {
            match name.eq_ignore_ascii_case(BRANCH) {
                true => self.node = self.node.on_branch(&value).await.map_err(Failure::from)?,
                false => self.set(&name, Some(&value), false)?,
            }
        }
        self.settings.end_startup();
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
        let mut request = None;
        loop {
            let idle_max = self.idle_max();
            let message = tokio::select! {
                message = self.socket.next() => message.transpose()?,
                // What ends it is the server, or its own end.
                () = ended(&mut ending) => {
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
            // A connection on which something runs, or waits in a transaction, keeps its place.
            let _call = self.socket.get_ref().call();
            if let Err(failure) = self.refresh_privileges() {
                return self.end(failure).await;
            }
            self.sync_names();
            let span = span_of(&message, &mut request);
            match self.hear(message).instrument(span).await {
                Ok(()) => {}
                Err(Stop::Failed(failure)) => self.fail(failure).await?,
                Err(Stop::Broken(error)) => return Err(error),
            }
        }
    }

    async fn hear(&mut self, message: PgWireFrontendMessage) -> Result<(), Stop> {
        if let PgWireFrontendMessage::Sync(_) = message {
            self.skips = false;
            if let Err(Stop::Failed(failure)) = self.commit_together().await {
                self.fail(failure).await?;
            }
            if matches!(self.block, Block::None) {
                // Without a transaction nothing that was opened outlives what was asked together.
                self.portals.clear();
            }
            return Ok(self.ready().await?);
        }
        if self.skips {
            return Ok(());
        }
        if let PgWireFrontendMessage::Query(query) = message {
            let asked = self.simple(&query.query).await;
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

    /// Tells that a statement failed. A transaction that it was in can only be ended.
    async fn fail(&mut self, failure: Failure) -> Result<(), PgWireError> {
        self.block = match std::mem::replace(&mut self.block, Block::None) {
            Block::None => Block::None,
            Block::Open(open) if open.is_implicit => {
                self.settings = open.settings;
                Block::None
            }
            Block::Open(open) | Block::Failed(open) => Block::Failed(open),
        };
        let told = ErrorResponse::from(failure.into_info());
        self.socket.send(PgWireBackendMessage::ErrorResponse(told)).await
    }

    /// Tells why the connection ends.
    async fn end(&mut self, failure: Failure) -> Result<(), PgWireError> {
        let told = ErrorResponse::from(failure.fatal().into_info());
        self.socket.send(PgWireBackendMessage::ErrorResponse(told)).await?;
        self.socket.close().await
    }

    /// Tells something that is no failure.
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

    /// Returns how long the session may wait for its next statement, if something waits with it.
    fn idle_max(&self) -> Option<Duration> {
        match self.block {
            Block::None => None,
            Block::Open(_) | Block::Failed(_) => self.settings.idle_timeout(),
        }
    }

    async fn ready(&mut self) -> Result<(), PgWireError> {
        let status = match self.block {
            Block::None => TransactionStatus::Idle,
            Block::Open(_) => TransactionStatus::Transaction,
            Block::Failed(_) => TransactionStatus::Error,
        };
        self.socket.send(PgWireBackendMessage::ReadyForQuery(ReadyForQuery::new(status))).await
    }

    /// Returns how far transactions are kept apart.
    pub(crate) fn isolation(&self, modes: &Modes) -> Isolation {
        match modes.is_serializable.unwrap_or_else(|| self.settings.is_serializable()) {
            true => Isolation::Serializable,
            false => Isolation::Snapshot,
        }
    }
}
