//! A NATS JetStream cluster on loopback with one replicated stream, and a client of its text
//! protocol that only sends requests.
//!
//! Only `sync_interval` is tuned. Dropping the cluster stops all of its processes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::{Buf as _, Bytes, BytesMut};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use crate::closed_loop::AsyncWork;
use crate::cluster::connect::{free_ports, until};
use crate::cluster::daemon::{self, Daemon};
use crate::cluster::limits;
use crate::subprocess::nats_server;
use crate::ui;

/// The name of the stream, and its only subject.
const STREAM: &str = "commands";
/// A request that no server handles yet gets no response.
const SETUP_CALL_MAX: Duration = Duration::from_millis(500);
/// A cluster whose nodes start at once sometimes never places a stream. It is then started again.
const START_MAX: Duration = Duration::from_secs(6);
const STARTS_MAX: usize = 8;
const QUEUED_MAX: usize = 256;
const READ_BYTES: usize = 16 * 1024;

/// When a server syncs its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncInterval {
    Default,
    Always,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Cluster {
    daemons: Vec<Daemon>,
    /// The client port of the stream's leader.
    leader: u16,
}

impl Cluster {
    /// Starts a cluster in an empty directory, and waits until each node has the stream.
    pub(crate) async fn start(directory: &Path, sync: SyncInterval) -> Result<Self> {
        for attempt in 0..STARTS_MAX {
            let directory = directory.join(attempt.to_string());
            std::fs::create_dir(&directory).context("make a directory")?;
            if let Some(cluster) = Self::try_start(&directory, sync).await? {
                return Ok(cluster);
            }
        }
        bail!("NATS replicated no stream within {START_MAX:?}, in {STARTS_MAX} starts")
    }

    async fn try_start(directory: &Path, sync: SyncInterval) -> Result<Option<Self>> {
        let ports = free_ports(2 * limits::NODES)?;
        let (clients, peers) = ports.split_at(limits::NODES);
        let route = |port| format!("\"nats://127.0.0.1:{port}\"");
        let routes = peers.iter().map(route).collect::<Vec<_>>().join(", ");
        let sync = if sync == SyncInterval::Always { ", sync_interval: always" } else { "" };
        let mut daemons = Vec::new();
        for (at, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let store = directory.join(format!("nats-{at}"));
            let config = format!(
                "server_name: \"n{at}\"\nlisten: \"127.0.0.1:{client}\"\n\
                 jetstream {{ store_dir: {store:?}{sync} }}\n\
                 cluster {{ name: bench, listen: \"127.0.0.1:{peer}\", routes: [{routes}] }}\n"
            );
            let path = store.with_extension("conf");
            File::create(&path)?.write_all(config.as_bytes()).context("configure NATS")?;
            let mut command = Command::new(nats_server());
            command.arg("--config").arg(path);
            daemons.push(Daemon::start(command, &store)?);
        }
        let leader = until("NATS replicates a stream", || stream_leader(clients[0]));
        let leader = tokio::time::timeout(START_MAX, leader).await;
        daemons.iter_mut().try_for_each(Daemon::check)?;
        let Ok(leader) = leader else { return Ok(None) };
        Ok(Some(Self { daemons, leader: clients[leader?] }))
    }

    /// Returns clients that each publish values at the leader, and wait for each acknowledgement.
    pub(crate) async fn publishes(
        &self,
        clients: usize,
        values: &[Bytes],
    ) -> Result<Vec<AsyncWork>> {
        let mut connections = Vec::new();
        for _ in 0..clients.min(limits::CONNECTIONS_MAX) {
            connections.push(Connection::open(self.leader).await?);
        }
        let work = |connection: Connection| -> AsyncWork {
            let (mut number, values) = (0, values.to_vec());
            Box::new(move || {
                number += 1;
                let (connection, value) =
                    (connection.clone(), values[number % values.len()].clone());
                Box::pin(async move {
                    let response = connection.request(STREAM.to_owned(), value).await?;
                    let is_stored = response["error"].is_null() && response["seq"].is_u64();
                    ensure!(is_stored, "NATS refused a message: {response}");
                    Ok(())
                })
            })
        };
        Ok(connections.into_iter().cycle().take(clients).map(work).collect())
    }

    pub(crate) fn peak_bytes(&self) -> Result<u64> {
        daemon::peak_bytes(&self.daemons)
    }
}

/// Creates the stream if it is missing. Returns its leader once all replicas are current.
async fn stream_leader(port: u16) -> Result<Option<usize>> {
    let config = json!({
        "name": STREAM, "subjects": [STREAM], "storage": "file", "num_replicas": limits::NODES,
    });
    let describe = async {
        let connection = Connection::open(port).await?;
        let create = format!("$JS.API.STREAM.CREATE.{STREAM}");
        connection.request(create, config.to_string().into()).await?;
        connection.request(format!("$JS.API.STREAM.INFO.{STREAM}"), Bytes::new()).await
    };
    let Ok(Ok(info)) = tokio::time::timeout(SETUP_CALL_MAX, describe).await else {
        return Ok(None);
    };
    let followers = info["cluster"]["replicas"].as_array().into_iter().flatten();
    let current = followers.filter(|follower| follower["current"] == true).count();
    let leader = info["cluster"]["leader"].as_str().filter(|_| current + 1 == limits::NODES);
    Ok(leader.and_then(|name| name.strip_prefix('n')?.parse().ok()))
}

#[derive(Debug)]
struct Request {
    subject: String,
    payload: Bytes,
    response: oneshot::Sender<Bytes>,
}

/// A connection that several clients share.
#[derive(Debug, Clone)]
struct Connection {
    requests: mpsc::Sender<Request>,
}

impl Connection {
    #[expect(clippy::disallowed_methods, reason = "a peer's client, whose task ends with it")]
    async fn open(port: u16) -> Result<Self> {
        let socket = TcpStream::connect(("127.0.0.1", port)).await.context("connect to NATS")?;
        socket.set_nodelay(true)?;
        let (requests, queue) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(async move {
            if let Err(error) = exchange(socket, queue).await {
                ui::warn(&format!("a connection to NATS failed: {error:#}"));
            }
        });
        Ok(Self { requests })
    }

    async fn request(&self, subject: String, payload: Bytes) -> Result<Value> {
        let (response, received) = oneshot::channel();
        let request = Request { subject, payload, response };
        self.requests.send(request).await.context("the connection to NATS is closed")?;
        let received = tokio::time::timeout(limits::CALL_MAX, received).await;
        let payload = received.context("NATS does not respond")?.context("NATS disconnected")?;
        Ok(serde_json::from_slice(&payload)?)
    }
}

/// Sends requests and passes on their responses, until the last client is dropped.
async fn exchange(mut socket: TcpStream, mut queue: mpsc::Receiver<Request>) -> Result<()> {
    // Unique in the cluster. The last token of a reply subject is the number of its request.
    let inbox = format!("_INBOX.{}", socket.local_addr()?.port());
    let mut output = format!("CONNECT {{\"verbose\":false}}\r\nSUB {inbox}.* 1\r\n").into_bytes();
    let (mut input, mut requests, mut waiting) = (BytesMut::new(), Vec::new(), BTreeMap::new());
    let mut number = 0_u64;
    loop {
        socket.write_all(&output).await?;
        output.clear();
        input.reserve(READ_BYTES);
        tokio::select! {
            count = queue.recv_many(&mut requests, QUEUED_MAX) => if count == 0 { return Ok(()) },
            bytes = socket.read_buf(&mut input) => ensure!(0 < bytes?, "the server closed it"),
        }
        for Request { subject, payload, response } in requests.drain(..) {
            number += 1;
            waiting.insert(number, response);
            write!(output, "PUB {subject} {inbox}.{number} {}\r\n", payload.len())?;
            output.extend_from_slice(&payload);
            output.extend_from_slice(b"\r\n");
        }
        while let Some(frame) = take_frame(&mut input)? {
            match frame {
                Frame::Response { number, payload } => {
                    // Its client may have timed out.
                    drop(waiting.remove(&number).map(|response| response.send(payload)));
                }
                Frame::Ping => output.extend_from_slice(b"PONG\r\n"),
                Frame::Info => {}
            }
        }
    }
}

/// What a server sends.
#[derive(Debug, PartialEq, Eq)]
enum Frame {
    Response { number: u64, payload: Bytes },
    Ping,
    Info,
}

/// Removes the first frame from the input, if it is complete.
fn take_frame(input: &mut BytesMut) -> Result<Option<Frame>> {
    let Some(end) = input.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let (line, mut length) = (std::str::from_utf8(&input[..end])?, end + 2);
    let frame = match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["MSG", subject, .., bytes] => {
            let number = subject.rsplit('.').next().unwrap_or_default().parse()?;
            let bytes: usize = bytes.parse()?;
            let Some(payload) = input.get(length..length + bytes + 2) else { return Ok(None) };
            length += payload.len();
            Frame::Response { number, payload: Bytes::copy_from_slice(&payload[..bytes]) }
        }
        ["PING"] => Frame::Ping,
        ["INFO", ..] => Frame::Info,
        _ => bail!("the server sent `{line}`"),
    };
    input.advance(length);
    Ok(Some(frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_read_whole_however_their_bytes_arrive() {
        let (mut input, mut frames) = (BytesMut::new(), Vec::new());
        for byte in b"INFO {} \r\nMSG _INBOX.9.17 1 4\r\na\r\nb\r\nPING\r\n" {
            input.extend_from_slice(&[*byte]);
            frames.extend(take_frame(&mut input).expect("valid"));
        }
        let response = Frame::Response { number: 17, payload: Bytes::from_static(b"a\r\nb") };
        assert_eq!(frames, [Frame::Info, response, Frame::Ping]);
        let error = take_frame(&mut BytesMut::from("-ERR 'x'\r\n")).expect_err("an error");
        assert_eq!(error.to_string(), "the server sent `-ERR 'x'`");
    }
}
