//! A connection to PostgreSQL: authentication, simple queries and raw messages.
//!
//! `postgres-protocol` encodes the messages. Its client, `tokio-postgres`, has no replication mode.

use bytes::{Buf as _, Bytes, BytesMut};
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{
    ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256,
};
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::tls;
use crate::address::{Binding, Tls};
use crate::limits::{KEEPALIVE, MESSAGE_BYTES_MAX};
use crate::{Address, Error, Source, password};

const READ_BYTES: usize = 256 * 1024;
/// `CopyBothResponse`, which the library does not parse.
const COPY_BOTH: u8 = b'W';
/// These make the text of a value exact, and independent of the server's settings.
const SETTINGS: &str = "SET DateStyle = ISO; SET IntervalStyle = iso_8601; SET TimeZone = UTC; \
    SET extra_float_digits = 3; SET bytea_output = hex; SET standard_conforming_strings = on; \
    SET synchronous_commit = local; SET statement_timeout = 0; \
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('jit', 'lock_timeout', \
    'idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout')";
/// What is kept of a message that is too large.
const HEAD_BYTES: usize = 64;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Queries,
    /// Also takes the commands of logical replication.
    Replication,
}

pub(super) struct Connection {
    socket: Box<dyn Socket>,
    input: BytesMut,
    /// The start of the last message that was too large, after its header.
    pub(super) oversized: Option<Bytes>,
    /// The bytes of that message that are still to be discarded.
    skipped: usize,
}

/// The result of a query.
#[derive(Debug, Default)]
pub(super) struct Rows {
    /// The name, type OID and type modifier of each column.
    pub(super) columns: Vec<(String, u32, i32)>,
    pub(super) rows: Vec<Vec<Option<String>>>,
}

impl Connection {
    pub(super) async fn open(source: &Source, mode: Mode) -> Result<Self, Error> {
        let (address, password) = (&source.address, password::read(&source.password)?);
        let connect = async {
            let (socket, end_point) = socket(address).await?;
            let mut connection =
                Self { socket, input: BytesMut::new(), oversized: None, skipped: 0 };
            let mut parameters = vec![
                ("user", address.user.as_str()),
                ("database", &address.database),
                ("client_encoding", "UTF8"),
                ("application_name", "alluvium"),
            ];
            parameters.extend((mode == Mode::Replication).then_some(("replication", "database")));
            connection.send(|out| frontend::startup_message(parameters, out)).await?;
            connection.authenticate(address, password.as_deref(), end_point).await?;
            connection.query(SETTINGS).await?;
            Ok(connection)
        };
        source.connected(connect).await
    }

    async fn authenticate(
        &mut self,
        address: &Address,
        password: Option<&str>,
        end_point: Option<Vec<u8>>,
    ) -> Result<(), Error> {
        let (user, mut end_point) =
            (&address.user, end_point.filter(|_| address.binding != Binding::Disable));
        let mut needs_binding = address.binding == Binding::Require;
        let unbound =
            || Error::connection("channel binding is required, but the server does not offer it");
        let missing = || Error::Server {
            message: format!("user {user:?} needs a password"),
            is_transient: false,
            is_of_password: true,
        };
        let password = || password.map(str::as_bytes).ok_or_else(missing);
        let mut scram = None;
        loop {
            match (self.receive().await?, &mut scram) {
                (Message::AuthenticationSasl(body), None) => {
                    let is_offered = body.mechanisms().any(|it| Ok(it == SCRAM_SHA_256_PLUS))?;
                    let (mechanism, binding) = match end_point.take() {
                        Some(hash) if is_offered => {
                            (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash))
                        }
                        _ if needs_binding => return Err(unbound()),
                        Some(_) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
                        None => (SCRAM_SHA_256, ChannelBinding::unsupported()),
                    };
                    let first = scram.insert(ScramSha256::new(password()?, binding)).message();
                    self.send(|out| frontend::sasl_initial_response(mechanism, first, out)).await?;
                }
                // Before any password is sent.
                (_, None) if needs_binding => return Err(unbound()),
                (Message::ReadyForQuery(_), None) => return Ok(()),
                (Message::AuthenticationOk | Message::BackendKeyData(_), None) => {}
                (Message::AuthenticationCleartextPassword, None) => {
                    let password = password()?;
                    self.send(|out| frontend::password_message(password, out)).await?;
                }
                (Message::AuthenticationMd5Password(body), None) => {
                    let hash = md5_hash(user.as_bytes(), password()?, body.salt());
                    self.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
                }
                (Message::AuthenticationSaslContinue(body), Some(scram)) => {
                    scram.update(body.data())?;
                    self.send(|out| frontend::sasl_response(scram.message(), out)).await?;
                }
                (Message::AuthenticationSaslFinal(body), Some(begun)) => {
                    begun.finish(body.data())?;
                    (scram, needs_binding) = (None, false);
                }
                _ => return Err(Error::connection("the authentication method is not supported")),
            }
        }
    }

    pub(super) async fn send(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let mut out = BytesMut::new();
        encode(&mut out)?;
        self.socket.write_all(&out).await?;
        Ok(self.socket.flush().await?)
    }

    /// Returns the next message that is not a notice or an error. Dropping the future loses nothing.
    pub(super) async fn receive(&mut self) -> Result<Message, Error> {
        loop {
            if let Some(message) = self.received()? {
                return Ok(message);
            }
            self.input.reserve(READ_BYTES);
            if self.socket.read_buf(&mut self.input).await? == 0 {
                return Err(Error::connection("the server closed the connection"));
            }
        }
    }

    fn received(&mut self) -> Result<Option<Message>, Error> {
        let skipped = self.skipped.min(self.input.len());
        self.input.advance(skipped);
        self.skipped -= skipped;
        while let Some(&[tag, a, b, c, d]) = self.input.first_chunk() {
            let length = 1 + u32::from_be_bytes([a, b, c, d]) as usize;
            if MESSAGE_BYTES_MAX < length {
                let Some(head) = self.input.get(5..HEAD_BYTES) else { return Ok(None) };
                (self.oversized, self.skipped) = (Some(Bytes::copy_from_slice(head)), length);
                let reason = format!("a row has {length} bytes (limit {MESSAGE_BYTES_MAX})");
                return Err(Error::Columns { reason });
            }
            if tag == COPY_BOTH && length <= self.input.len() {
                self.input.advance(length);
                continue;
            }
            match Message::parse(&mut self.input)? {
                Some(Message::NoticeResponse(_) | Message::ParameterStatus(_)) => {}
                Some(Message::ErrorResponse(body)) => return Err(server_error(&body)),
                message => return Ok(message),
            }
        }
        Ok(None)
    }

    /// Runs statements, and returns the small result of the last one.
    pub(super) async fn query(&mut self, text: &str) -> Result<Rows, Error> {
        self.send(|out| frontend::query(text, out)).await?;
        let (mut result, mut failure) = (Rows::default(), None);
        loop {
            match self.receive().await {
                Ok(Message::ReadyForQuery(_)) => return failure.map_or(Ok(result), Err),
                Ok(Message::RowDescription(body)) => {
                    let fields = body.fields();
                    let columns = fields
                        .map(|it| Ok((it.name().to_owned(), it.type_oid(), it.type_modifier())));
                    result = Rows { columns: columns.collect()?, rows: Vec::new() };
                }
                Ok(Message::DataRow(body)) => {
                    let text = |range| String::from_utf8_lossy(&body.buffer()[range]).into_owned();
                    result.rows.push(body.ranges().map(|range| Ok(range.map(text))).collect()?);
                }
                Ok(_) => {}
                // The connection stays usable once the server is ready again.
                Err(error @ Error::Server { .. }) => failure = Some(error),
                Err(error) => return Err(failure.unwrap_or(error)),
            }
        }
    }

    /// Returns the rows of a query, with an empty text for NULL.
    pub(super) async fn texts<const N: usize>(
        &mut self,
        text: &str,
    ) -> Result<Vec<[String; N]>, Error> {
        let fields = |row: Vec<Option<String>>| {
            let mut values = row.into_iter();
            std::array::from_fn(|_| values.next().flatten().unwrap_or_default())
        };
        Ok(self.query(text).await?.rows.into_iter().map(fields).collect())
    }

    /// Returns the first column of a query, without NULLs.
    pub(super) async fn values(&mut self, text: &str) -> Result<Vec<String>, Error> {
        let rows = self.query(text).await?.rows.into_iter();
        Ok(rows.filter_map(|row| row.into_iter().next()?).collect())
    }

    pub(super) async fn value(&mut self, text: &str) -> Result<Option<String>, Error> {
        Ok(self.values(text).await?.pop())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Without it the server logs an error. Nothing depends on its delivery.
        let mut out = BytesMut::new();
        frontend::terminate(&mut out);
        drop(futures::FutureExt::now_or_never(self.socket.write_all(&out)));
    }
}

/// Also returns what binds an authentication to this connection.
#[expect(clippy::disallowed_methods, reason = "the simulator has no source databases")]
async fn socket(address: &Address) -> Result<(Box<dyn Socket>, Option<Vec<u8>>), Error> {
    let mut socket = TcpStream::connect((address.host.as_str(), address.port)).await?;
    socket.set_nodelay(true)?;
    let keepalive = socket2::TcpKeepalive::new().with_time(KEEPALIVE);
    socket2::SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
    if address.tls == Tls::Disable {
        return Ok((Box::new(socket), None));
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    socket.write_all(&request).await?;
    match socket.read_u8().await? {
        b'S' => {
            let stream = tls::start(address, socket).await?;
            let end_point = tls::end_point(&stream);
            Ok((Box::new(stream), end_point))
        }
        b'N' if address.tls == Tls::Prefer => Ok((Box::new(socket), None)),
        b'N' => Err(Error::connection("the server does not offer TLS")),
        _ => Err(Error::connection("it is not a PostgreSQL server")),
    }
}

fn server_error(body: &ErrorResponseBody) -> Error {
    let field = |wanted: u8| {
        let found = body.fields().find(|field| Ok(field.type_() == wanted)).ok().flatten();
        found.map(|field| String::from_utf8_lossy(field.value_bytes()).into_owned())
    };
    let code = field(b'C').unwrap_or_default();
    // Connection failures, rollbacks, lack of resources, an object in use or locked, and shutdowns.
    let is_transient =
        ["08", "40", "53", "55006", "55P03", "57"].iter().any(|it| code.starts_with(it));
    let message = [field(b'M'), field(b'H')].into_iter().flatten().collect::<Vec<_>>().join("; ");
    Error::Server { message, is_transient, is_of_password: code == "28P01" }
}
