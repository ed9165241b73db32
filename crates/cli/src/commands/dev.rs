//! `alluvium dev`: a cluster on one machine, for experiments.
//!
//! Each server is a separate process, so one can be killed to watch the failover. All share one
//! disk. A clean exit stops them all.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use alluvium_types::ErrorKind;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::Dev;
use crate::backend::{Backend, connect};
use crate::config::Settings;
use crate::failure::Failure;

/// How often the servers are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the servers may take until each has a vote.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long servers may take to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// A server and what it said when it began.
struct Server {
    child: Child,
    announced: Value,
}

pub(super) async fn run(arguments: &Dev, settings: &Settings) -> Result<(), Failure> {
    // The servers ask nobody who they are, and know no user whose token there may be for others.
    let settings = &Settings { token: None, ..settings.clone() };
    let directory = settings.data_dir.as_deref().ok_or_else(|| {
        Failure::usage("no data directory specified").with_hint("use --data-dir DIR")
    })?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|e| io("catch signals", &e))?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|e| io("catch signals", &e))?;
    let mut servers: Vec<Server> = Vec::new();
    let mut members: Vec<String> = Vec::new();
    for number in 1..=arguments.nodes {
        match start(&directory.join(format!("node-{number}")), &members, arguments, settings) {
            Ok(server) => {
                members.extend(server.announced["peer"].as_str().map(str::to_owned));
                servers.push(server);
            }
            Err(failure) => {
                stop(&mut servers).await;
                return Err(failure);
            }
        }
    }
    // Before that, the loss of one would stop the others.
    tokio::select! {
        _ = interrupt.recv() => return stopped(servers).await,
        _ = terminate.recv() => return stopped(servers).await,
        voting = all_vote(&servers, settings) => if let Err(failure) = voting {
            stop(&mut servers).await;
            return Err(failure);
        },
    }
    announce(&servers)?;
    let ended = loop {
        tokio::select! {
            _ = interrupt.recv() => break None,
            _ = terminate.recv() => break None,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let is_over = |server: &mut Server| !matches!(server.child.try_wait(), Ok(None));
        // One that was killed is part of the play; without any, there is nothing to see.
        if servers.iter_mut().all(is_over) {
            break Some("all servers have exited");
        }
    };
    stop(&mut servers).await;
    match ended {
        Some(reason) => Err(Failure::of_kind(ErrorKind::Unavailable, reason.to_owned(), None)),
        None => Ok(()),
    }
}

async fn stopped(mut servers: Vec<Server>) -> Result<(), Failure> {
    stop(&mut servers).await;
    Ok(())
}

/// Waits until every server has a vote.
async fn all_vote(servers: &[Server], settings: &Settings) -> Result<(), Failure> {
    let Some(first) = servers.first() else { return Ok(()) };
    let url = first.announced["listening"].as_str().unwrap_or_default();
    let backend = Backend::Remote(Box::new(connect(url, settings)?));
    let mut reason = "some are still learners".to_owned();
    let waiting = async {
        loop {
            match backend.members().await {
                Ok(members) if members.iter().filter(|one| one.votes).count() == servers.len() => {
                    return;
                }
                Ok(_some_have_none) => {}
                // One that is busy taking the others in says so, and is asked again.
                Err(failure) => reason = failure.message,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let waited = tokio::time::timeout(PROMOTION_TIMEOUT, waiting).await;
    waited.map_err(|_elapsed| {
        let message = format!("timed out waiting for all servers to become voters: {reason}");
        Failure::of_kind(ErrorKind::Unavailable, message, None)
    })
}

fn start(
    directory: &Path,
    members: &[String],
    arguments: &Dev,
    settings: &Settings,
) -> Result<Server, Failure> {
    let program =
        std::env::current_exe().map_err(|error| io("locate the alluvium binary", &error))?;
    // A port of before is kept, so that the members find each other again.
    let kept = directory.with_extension("peer");
    let peer = std::fs::read_to_string(&kept).unwrap_or_else(|_new| "127.0.0.1:0".to_owned());
    let mut command = Command::new(program);
    command.arg("serve").arg("--data-dir").arg(directory);
    command.args(["--listen", "127.0.0.1:0", "--peer", peer.trim()]);
    command.args(["--postgres", "127.0.0.1:0"]);
    command.args(arguments.dialect.iter().flat_map(|it| ["--dialect", it.name()]));
    for member in members {
        command.args(["--join", member]);
    }
    for (name, url) in &settings.buckets {
        command.arg("--bucket").arg(format!("{name}={url}"));
    }
    if let Some(endpoint) = &settings.otlp_endpoint {
        command.arg("--otlp-endpoint").arg(endpoint);
    }
    if let Some(url) = &settings.ollama {
        let timeout = format!("{}ms", settings.ollama_timeout.as_millis());
        command.args(["--ollama", url, "--ollama-timeout", &timeout]);
    }
    command.arg("--actor").arg(&settings.actor);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| io("start a server", &error))?;
    let out = child.stdout.take().expect("it was piped");
    let mut line = String::new();
    let read = BufReader::new(out).read_line(&mut line);
    let announced = read.ok().and_then(|_| serde_json::from_str::<Value>(&line).ok());
    let Some(announced) = announced else {
        drop(child.wait());
        let message = format!("the server for {} did not start", directory.display());
        return Err(
            Failure::of_kind(ErrorKind::Unavailable, message, None).with_hint("see its log above")
        );
    };
    if let Some(address) = announced["peer"].as_str() {
        alluvium_stdx::durable::write(&kept, address.as_bytes())
            .map_err(|error| io("save the peer address", &error))?;
    }
    Ok(Server { child, announced })
}

/// Prints where the servers are, a line for each.
fn announce(servers: &[Server]) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    for server in servers {
        let announced = &server.announced;
        let line = json!({
            "node_id": announced["node_id"],
            "listening": announced["listening"],
            "console": announced["console"],
            "postgres": announced["postgres"],
            "peer": announced["peer"],
            "pid": server.child.id(),
        });
        writeln!(out, "{line}").map_err(|error| io("write to standard output", &error))?;
    }
    out.flush().map_err(|error| io("write to standard output", &error))
}

/// Asks the servers to end, the newest first, and waits for each.
async fn stop(servers: &mut Vec<Server>) {
    while let Some(mut server) = servers.pop() {
        send_sigterm(&server.child);
        let waiting = async {
            while matches!(server.child.try_wait(), Ok(None)) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(STOP_TIMEOUT, waiting).await.is_err() {
            tracing::warn!(pid = server.child.id(), "server did not shut down in time; killing it");
            drop(server.child.kill());
        }
        drop(server.child.wait());
    }
}

/// Sends SIGTERM, as an operator would.
fn send_sigterm(child: &Child) {
    let pid = child.id().to_string();
    if let Err(error) = Command::new("kill").args(["-TERM", &pid]).status() {
        tracing::warn!(pid, %error, "cannot send SIGTERM to a server");
    }
}

fn io(what: &'static str, error: &std::io::Error) -> Failure {
    Failure::io(what, error)
}
