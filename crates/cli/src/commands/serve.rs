//! `alluvium serve`: runs a node and its client ports until a signal or a fatal error.

use futures::FutureExt as _;
use futures::future::{pending, select};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Config, DeltaLake, Distribution, Node, Oidc, Reinstall};
use alluvium_postgres::Server as Postgres;
use alluvium_server::{Encryption, ServeOptions, Server, failures};
use alluvium_stdx::memory::scaled;
use alluvium_types::{Dialect, ErrorKind};
use tokio::sync::{oneshot, watch};

use super::cluster::peer_config;
use crate::args::{self, Serve};
use crate::backend::node_config;
use crate::config::{Settings, parse_address, parse_bytes, parse_duration};
use crate::failure::Failure;
use crate::traces::Collector;
use announcer::Announcer;
use signals::Signals;

mod announcer;
mod signals;

pub(super) async fn run(arguments: &Serve, settings: &Settings) -> Result<(), Failure> {
    let mut listen = settings.listen(arguments.listen.as_deref())?;
    let mut postgres = arguments.postgres.as_deref().map(parse_address).transpose()?;
    let directory = settings.data_dir.as_deref().ok_or_else(|| {
        Failure::usage("no data directory specified").with_hint("use --data-dir DIR")
    })?;
    let config = config_of(arguments, directory, settings)?;
    let backups = super::backup::schedule_of(arguments)?;
    let (storage, oidc) = (Storage::of(arguments)?, oidc_of(arguments)?);
    let mut collector = Collector::of(settings)?;
    let encryption = encryption_of(arguments)?;
    let scheme = if encryption.is_some() { "https" } else { "http" };
    // Connections are files too; what an administrator allows is enough for all of them.
    alluvium_stdx::allowance::raise_open_files()
        .map_err(|error| Failure::io("raise the open file limit", &error))?;
    // Signals are caught before the node opens: one that comes while it starts must not be lost.
    let mut signals = Signals::catch(arguments.embedded.then_some(directory))?;
    let announcer = Announcer::new(directory, arguments.embedded);
    let mut is_first = true;
    let mut dialect = arguments.dialect;
    loop {
        // The port is taken before the directory: a taken port is the cheaper failure.
        let (insecure, auth) = (arguments.insecure, arguments.auth || arguments.embedded);
        let options =
            |listen| ServeOptions { listen, insecure, auth, encryption: encryption.clone() };
        let mut server = Server::bind(options(listen))?.allow_hosts(arguments.allow_host.clone());
        listen = server.address();
        let sessions = postgres.map(|address| Postgres::bind(options(address))).transpose()?;
        let sessions = sessions.map(|it| it.require_database(arguments.database.clone()));
        postgres = sessions.as_ref().map(Postgres::address);
        let opened = Box::pin(open(config.clone(), is_first, &mut signals, &mut server));
        let Some(node) = opened.await? else { break };
        if let Some(collector) = collector.take() {
            collector.begin(node.node_id());
        }
        if let Some(url) = client_url(scheme, listen, node.peer_address())
            && !arguments.embedded
        {
            node.serves_clients_at(url);
        }
        oidc.iter().for_each(|oidc| node.trust_issuer(Arc::clone(oidc)));
        announcer.accept_token(&node).await?;
        storage.apply(&node).await;
        node.set_assume_stable_keys(arguments.assume_stable_keys);
        node.set_distribution(Distribution::named(&arguments.distributed).unwrap_or_default());
        if let Some((place, every, keep)) = backups.clone() {
            node.schedule_backups_keeping(place, every, keep)?;
        }
        let mut setting = Box::pin(set_dialect(node.clone(), &mut dialect).fuse());
        // A node without a leader serves meanwhile, but is not ready.
        let _is_set = tokio::time::timeout(DIALECT_WAIT, &mut setting).await;
        if is_first {
            announcer.announce(scheme, listen, postgres, &node)?;
            is_first = false;
        }
        tracing::info!(address = %listen, directory = %directory.display(), "serving");
        let ports = Ports { server, sessions, needs_admin: arguments.auth };
        let served = Box::pin(serve(ports, node, signals));
        match select(served, setting.then(|()| pending())).await.factor_first().0? {
            Some(again) => signals = again,
            None => break,
        }
        tracing::warn!("reopening the node");
    }
    tracing::info!("stopped");
    Ok(())
}

/// Bytes of answers that a server keeps when nobody says.
const ANSWER_CACHE_BYTES: usize = 64 * 1024 * 1024;
/// Between two tries to open a node anew whose directory is not free yet.
const LOCK_RETRY: Duration = Duration::from_millis(200);
/// How long a node that is told to stop may go on opening.
const OPENING_GRACE: Duration = Duration::from_secs(10);
/// How long calls may go on, and how long closing may take, when the node has failed.
const FAULT_GRACE: Duration = Duration::from_millis(500);

/// How long the start waits for `--dialect` to take effect.
const DIALECT_WAIT: Duration = Duration::from_secs(3);

/// Sets the dialect of `--dialect`, and then forgets it: a reopened node keeps a later change.
async fn set_dialect(node: Node, pending: &mut Option<Dialect>) {
    if let Some(dialect) = *pending {
        node.require_dialect(&alluvium_engine::Caller::named("serve"), dialect).await;
        *pending = None;
    }
}

fn oidc_of(arguments: &Serve) -> Result<Option<Arc<Oidc>>, Failure> {
    let (Some(issuer), Some(audience)) = (&arguments.oidc_issuer, &arguments.oidc_audience) else {
        return Ok(None);
    };
    let users = arguments.oidc_user.iter().map(|pair| {
        let mapped = pair
            .rsplit_once('=')
            .and_then(|(value, user)| Some((value.to_owned(), user.parse().ok()?)));
        mapped.ok_or_else(|| {
            Failure::usage(format!("invalid --oidc-user {pair:?}: expected VALUE=USER"))
        })
    });
    let oidc = Oidc::new(
        issuer,
        audience,
        arguments.oidc_claim.as_deref().unwrap_or("sub"),
        users.collect::<Result<_, _>>()?,
    );
    let invalid = |flag, reason| Failure::usage(format!("invalid --oidc-{flag}: {reason}"));
    let mut oidc = oidc
        .map_err(|reason| invalid("issuer", reason))?
        .with_aliases(arguments.oidc_issuer_alias.clone())
        .with_audience_claim(arguments.oidc_audience_claim.as_deref().unwrap_or("aud"))
        .with_unverified_email(arguments.oidc_unverified_email);
    if let Some(path) = &arguments.oidc_keys {
        oidc = oidc.with_key_file(path).map_err(|reason| invalid("keys", reason))?;
    }
    Ok(Some(Arc::new(oidc)))
}

/// The storage settings that a node gets once it is open.
struct Storage {
    drop_grace: Option<Duration>,
    learner_timeout: Duration,
    disk_cache_bytes: u64,
    writes_by_reference: bool,
}

impl Storage {
    fn of(arguments: &Serve) -> Result<Self, Failure> {
        let parse = |text| if text == "0" { Ok(Duration::ZERO) } else { parse_duration(text) };
        Ok(Self {
            drop_grace: arguments.drop_grace.as_deref().map(parse).transpose()?,
            learner_timeout: parse_duration(&arguments.learner_timeout)?,
            disk_cache_bytes: crate::config::parse_limit(&arguments.disk_cache)? as u64,
            writes_by_reference: arguments.writes_by_reference == "on",
        })
    }

    async fn apply(&self, node: &Node) {
        self.drop_grace.into_iter().for_each(|grace| node.set_drop_grace(grace));
        node.set_learner_timeout(self.learner_timeout);
        node.set_writes_by_reference(self.writes_by_reference);
        if let Err(error) = node.set_disk_cache(self.disk_cache_bytes).await {
            tracing::warn!(error = failures::chain(&error), "the disk cache is off");
        }
    }
}

/// Reads what connections are encrypted with, if they are to be.
fn encryption_of(arguments: &Serve) -> Result<Option<Encryption>, Failure> {
    let (Some(certificate), Some(key)) = (&arguments.tls_cert, &arguments.tls_key) else {
        return Ok(None);
    };
    let encryption = Encryption::of_files(certificate, key).map_err(|error| {
        if error.kind() != io::ErrorKind::InvalidInput {
            return Failure::io("read the TLS certificate and key", &error);
        }
        Failure::usage(format!("invalid TLS certificate {} or key: {error}", certificate.display()))
            .with_hint("`alluvium certs DIR --server NAMES` creates both")
    });
    encryption.map(Some)
}

/// Returns how the node of a server is opened.
fn config_of(arguments: &Serve, directory: &Path, settings: &Settings) -> Result<Config, Failure> {
    let mut config = node_config(directory, settings)?;
    // Who asks a server asks again; a command that opens a node asks once.
    config.answer_cache_bytes = settings.answer_cache.unwrap_or(scaled(ANSWER_CACHE_BYTES));
    config.peer = peer_config(&arguments.peer)?;
    config.node_id = arguments.peer.node_id;
    size_log(&mut config, &arguments.log)?;
    config.heartbeat = parse_duration(&arguments.heartbeat)?;
    config.compare_every = parse_duration(&arguments.compare_every)?;
    config.scrub_every = parse_duration(&arguments.scrub_every)?;
    config.row_limit = arguments.row_limit;
    config.concurrent_queries = arguments.concurrent_queries.get();
    config.query_memory_bytes = crate::memory::per_query(settings, config.concurrent_queries)
        .unwrap_or(config.query_memory_bytes);
    config.query_queue_len = arguments.query_queue.get();
    config.reinstall = match arguments.reinstall {
        args::Reinstall::Automatic => Reinstall::Automatic,
        args::Reinstall::ByHand => Reinstall::ByHand,
    };
    config.delta_lake = match arguments.delta_lake {
        args::DeltaLake::Off => DeltaLake::Off,
        args::DeltaLake::Vectors => DeltaLake::Vectors,
        args::DeltaLake::Compacted => DeltaLake::Compacted,
        args::DeltaLake::Contiguous => DeltaLake::Contiguous,
    };
    Ok(config)
}

/// Between two tries to make the first administrator.
const BOOTSTRAP_RETRY: Duration = Duration::from_millis(500);
/// The same after a fault that somebody has to see to.
const BOOTSTRAP_RETRY_AFTER_FAULT: Duration = Duration::from_secs(30);

/// Sets the sizes that were asked for.
pub(super) fn size_log(config: &mut Config, asked: &args::LogSize) -> Result<(), Failure> {
    if let Some(size) = &asked.log_bytes {
        config.log_bytes_max = parse_bytes(size)? as u64;
    }
    if let Some(size) = &asked.segment_bytes {
        config.segment_bytes = parse_bytes(size)? as u64;
    }
    Ok(())
}

/// Opens the node; returns nothing when a signal came meanwhile. One whose log is damaged may wait for others as long as they are
/// away, and says so at the port.
async fn open(
    config: Config,
    is_first: bool,
    signals: &mut Signals,
    server: &mut Server,
) -> Result<Option<Node>, Failure> {
    let stages = config.opening.clone();
    let mut opening = Box::pin(async move {
        loop {
            match Node::open(config.clone()).await {
                // A slow client still has a call with the node that was closed.
                Err(alluvium_engine::Error::DirectoryLocked { .. }) if !is_first => {
                    tokio::time::sleep(LOCK_RETRY).await;
                }
                opened => return opened,
            }
        }
    });
    let signal = tokio::select! {
        node = server.say_until(&stages, &mut opening) => {
            return node.map(Some).map_err(|error| Failure::from(error).of_read());
        }
        signal = signals.next() => signal,
    };
    tracing::info!(signal, "shutting down before the node is open");
    if let Ok(node) = tokio::time::timeout(OPENING_GRACE, opening).await {
        node.map_err(|error| Failure::from(error).of_read())?.shutdown().await?;
    }
    Ok(None)
}

/// What a node is served at.
struct Ports {
    server: Server,
    sessions: Option<Postgres>,
    /// Whether to create the first administrator.
    needs_admin: bool,
}

/// Creates the initial administrator and its token file, retrying until that succeeds.
#[expect(clippy::wildcard_enum_match_arm, reason = "two kinds pass by themselves")]
async fn bootstrap_admin(node: Node, mut stopping: watch::Receiver<bool>) {
    let created = async {
        while let Err(error) = node.found_access().await {
            let reason = failures::chain(&error);
            let wait = match error.kind() {
                // Without a leader nobody can be let in.
                ErrorKind::Unavailable | ErrorKind::DeadlineExceeded => {
                    tracing::debug!(reason, "cannot create the initial administrator yet");
                    BOOTSTRAP_RETRY
                }
                _ => {
                    tracing::warn!(reason, "cannot create the initial administrator");
                    BOOTSTRAP_RETRY_AFTER_FAULT
                }
            };
            tokio::time::sleep(wait).await;
        }
    };
    tokio::select! {
        () = created => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}

/// Closes the Delta logs of earlier releases to other writers, also with `--delta-lake off`. It
/// never returns.
async fn protect_delta_lake(node: Node) {
    if let Err(error) = Box::pin(node.protect_delta_lake()).await {
        tracing::warn!(reason = failures::chain(&error), "cannot make the Delta logs read-only");
    }
    pending::<()>().await;
}

/// Serves until a signal or a fault; returns the signals when the node asks to be opened anew.
async fn serve(
    Ports { server, sessions, needs_admin }: Ports,
    node: Node,
    signals: Signals,
) -> Result<Option<Signals>, Failure> {
    let watched = node.clone();
    let (ended, mut end) = oneshot::channel();
    let (stop, stopping) = watch::channel(false);
    let shutdown = async move {
        let mut signals = signals;
        let fault = tokio::select! {
            signal = signals.next() => {
                tracing::info!(signal, "shutting down");
                None
            }
            fault = watched.stopped() => Some(fault),
        };
        stop.send_replace(true);
        if let Some(fault) = fault {
            // The receiver lives until the node is closed.
            drop(ended.send((fault, signals)));
        }
    };
    let faulted = node.clone();
    let fault = async move {
        match faulted.stopped().await {
            Some(alluvium_engine::Error::Reopen) | None => std::future::pending().await,
            // It decides nothing any more: whoever still waits for it is better told so by the end of the process.
            Some(_fault) => tokio::time::sleep(FAULT_GRACE).await,
        }
    };
    let bootstrap = bootstrap_admin(node.clone(), stopping.clone());
    let bootstrap = async {
        if needs_admin {
            bootstrap.await
        }
    };
    let sessions = serve_sessions(sessions, node.clone(), stopping);
    // The bootstrap is polled first, so that the node is not ready before the admin token exists.
    let ports = async { tokio::join!(bootstrap, server.run(node.clone(), shutdown), sessions).1 };
    let served = tokio::select! {
        served = ports => served,
        () = fault => Ok(()),
        () = protect_delta_lake(node.clone()) => Ok(()),
    };
    let closing = node.shutdown();
    match end.try_recv() {
        Ok((Some(alluvium_engine::Error::Reopen), signals)) => {
            let closed = closing.await;
            served?;
            closed?;
            Ok(Some(signals))
        }
        // It acknowledges nothing any more: the process ends, and its next start recovers. A node that stopped by
        // itself is closed without an error, and is a failure all the same.
        Ok((fault, _)) => {
            // The log has everything that was acknowledged, however the rest is left.
            if tokio::time::timeout(FAULT_GRACE, closing).await.is_err() {
                tracing::info!("timed out closing the node");
            }
            served?;
            let failure = stopped_by_itself(fault);
            tracing::error!("{}", failure.message);
            Err(failure)
        }
        Err(_signal) => {
            let closed = closing.await;
            served?;
            closed?;
            Ok(None)
        }
    }
}

/// Serves the protocol of Postgres, where that was asked for.
async fn serve_sessions(port: Option<Postgres>, node: Node, mut stopping: watch::Receiver<bool>) {
    if let Some(port) = port {
        // The sender is gone when the other port has failed.
        let stopped = async { drop(stopping.wait_for(|stop| *stop).await) };
        port.run(node, stopped).await;
    }
}

/// Returns where clients of other machines reach this server: at the port that it listens on, and, when that is at every
/// address, under the name by which its peers know it. One that listens on this machine alone is told only where its peers
/// are here too: elsewhere the same address is another server.
fn client_url(scheme: &str, listen: SocketAddr, peer: Option<&str>) -> Option<String> {
    let is_here = |host: &str| {
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
        address.map_or(host == "localhost", |address| address.is_loopback())
    };
    let peer = peer?.rsplit_once(':')?.0;
    let host = match listen.ip().is_unspecified() {
        true => peer.to_owned(),
        false if listen.ip().is_loopback() && !is_here(peer) => return None,
        false if listen.is_ipv6() => format!("[{}]", listen.ip()),
        false => listen.ip().to_string(),
    };
    Some(format!("{scheme}://{host}:{}", listen.port()))
}

fn stopped_by_itself(fault: Option<alluvium_engine::Error>) -> Failure {
    let kind = fault.as_ref().map_or(ErrorKind::Unavailable, alluvium_engine::Error::kind);
    let mut message = "the node stopped unexpectedly".to_owned();
    if let Some(fault) = &fault {
        message.push_str(": ");
        message.push_str(&failures::chain(fault));
    }
    Failure::of_kind(kind, message, None).of_read().with_hint(
        "restart the server; it recovers from its data directory, unless files were deleted there",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_told_an_address_that_they_can_reach() {
        let url =
            |listen: &str, peer| client_url("http", listen.parse().expect("an address"), peer);
        let known = Some("db-2.lake:7172");
        let here = Some("127.0.0.1:7172");
        assert_eq!(url("127.0.0.1:7171", here).as_deref(), Some("http://127.0.0.1:7171"));
        assert_eq!(url("[::1]:7171", Some("[::1]:7172")).as_deref(), Some("http://[::1]:7171"));
        assert_eq!(url("127.0.0.1:7171", known), None, "on another machine it is another server");
        assert_eq!(url("10.0.0.2:7171", known).as_deref(), Some("http://10.0.0.2:7171"));
        assert_eq!(url("0.0.0.0:7171", known).as_deref(), Some("http://db-2.lake:7171"));
        assert_eq!(url("0.0.0.0:7171", None), None);
    }
}
