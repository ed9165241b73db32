//! The builder of a [`Config`], and the constructors of a [`PeerConfig`].
//!
//! Both structs are released with public fields, so they cannot gain any. A new setting is a method
//! of the builder, and reaches the node through [`RealMachine`], as Lance does (ADR 0064).

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::lance::LanceBackend;
use alluvium_peer::Security;
use alluvium_wal::limits::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, SEGMENT_HEADER_BYTES};
use object_store::ObjectStore;

use super::{Config, DeltaLake, PeerConfig, Reinstall};
use crate::runtime::machine::RealMachine;
use crate::runtime::ollama::Ollama;

/// A member's segment must hold the largest entry that any other member writes.
const MEMBER_SEGMENT_BYTES_MIN: u64 = 2 * alluvium_types::limits::ENTRY_BYTES_MAX as u64;

/// Builds a [`Config`]. Settings that are not given are those of [`Config::single`].
#[derive(Debug)]
#[must_use]
pub struct ConfigBuilder {
    config: Config,
    machine: RealMachine,
}

/// A setting with which a node cannot run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value {value} for {setting}: {requirement}")]
pub struct ConfigError {
    setting: &'static str,
    value: String,
    requirement: &'static str,
}

impl ConfigError {
    /// Returns the field of [`Config`], such as `heartbeat` or `peer.join`.
    #[must_use]
    pub fn setting(&self) -> &'static str {
        self.setting
    }
}

impl Config {
    /// Starts the configuration of a node in `data_dir`.
    pub fn builder(data_dir: impl Into<PathBuf>) -> ConfigBuilder {
        ConfigBuilder { config: Self::single(data_dir), machine: RealMachine::default() }
    }
}

impl ConfigBuilder {
    /// Makes the node a member of a cluster.
    pub fn peer(mut self, peer: PeerConfig) -> Self {
        self.config.peer = Some(peer);
        self
    }

    /// Lets the node write and search Lance tables. Pass `alluvium_lance::backend()`.
    pub fn lance(self, backend: Arc<dyn LanceBackend>) -> Self {
        Self { machine: self.machine.with_lance(backend), ..self }
    }

    /// Lets the node embed texts with this server.
    pub fn ollama(self, ollama: Ollama) -> Self {
        Self { machine: self.machine.with_ollama(ollama), ..self }
    }

    /// Adds a bucket to [`Config::shared_buckets`], or replaces the one of that name.
    pub fn shared_bucket(mut self, name: impl Into<String>, store: Arc<dyn ObjectStore>) -> Self {
        self.config.shared_buckets.insert(name.into(), store);
        self
    }

    /// Sets [`Config::node_id`].
    pub fn node_id(mut self, id: u64) -> Self {
        self.config.node_id = Some(id);
        self
    }

    /// Sets [`Config::query_memory_bytes`].
    pub fn query_memory_bytes(mut self, bytes: usize) -> Self {
        self.config.query_memory_bytes = bytes;
        self
    }

    /// Sets [`Config::concurrent_queries`].
    pub fn concurrent_queries(mut self, count: usize) -> Self {
        self.config.concurrent_queries = count;
        self
    }

    /// Sets [`Config::query_queue_len`].
    pub fn query_queue_len(mut self, len: usize) -> Self {
        self.config.query_queue_len = len;
        self
    }

    /// Sets [`Config::row_limit`].
    pub fn row_limit(mut self, rows: u64) -> Self {
        self.config.row_limit = Some(rows);
        self
    }

    /// Sets [`Config::pinned_memory_bytes`].
    pub fn pinned_memory_bytes(mut self, bytes: usize) -> Self {
        self.config.pinned_memory_bytes = bytes;
        self
    }

    /// Sets [`Config::answer_cache_bytes`].
    pub fn answer_cache_bytes(mut self, bytes: usize) -> Self {
        self.config.answer_cache_bytes = bytes;
        self
    }

    /// Sets [`Config::statement_timeout`].
    pub fn statement_timeout(mut self, timeout: Duration) -> Self {
        self.config.statement_timeout = timeout;
        self
    }

    /// Sets [`Config::log_bytes_max`].
    pub fn log_bytes_max(mut self, bytes: u64) -> Self {
        self.config.log_bytes_max = bytes;
        self
    }

    /// Sets [`Config::segment_bytes`].
    pub fn segment_bytes(mut self, bytes: u64) -> Self {
        self.config.segment_bytes = bytes;
        self
    }

    /// Sets [`Config::scrub_every`].
    pub fn scrub_every(mut self, interval: Duration) -> Self {
        self.config.scrub_every = interval;
        self
    }

    /// Sets [`Config::scrub_bytes_per_second`].
    pub fn scrub_bytes_per_second(mut self, rate: u64) -> Self {
        self.config.scrub_bytes_per_second = rate;
        self
    }

    /// Sets [`Config::heartbeat`].
    pub fn heartbeat(mut self, interval: Duration) -> Self {
        self.config.heartbeat = interval;
        self
    }

    /// Sets [`Config::compare_every`].
    pub fn compare_every(mut self, interval: Duration) -> Self {
        self.config.compare_every = interval;
        self
    }

    /// Sets [`Config::reinstall`].
    pub fn reinstall(mut self, reinstall: Reinstall) -> Self {
        self.config.reinstall = reinstall;
        self
    }

    /// Sets [`Config::delta_lake`].
    pub fn delta_lake(mut self, delta_lake: DeltaLake) -> Self {
        self.config.delta_lake = delta_lake;
        self
    }

    /// Checks the settings, without using the disk or the network.
    ///
    /// # Errors
    /// For the first invalid setting.
    pub fn build(self) -> Result<Config, ConfigError> {
        check_limits(&self.config)?;
        if let Some(peer) = &self.config.peer {
            check_member(&self.config, peer)?;
        }
        Ok(Config { machine: Arc::new(self.machine), ..self.config })
    }
}

impl PeerConfig {
    /// Returns the configuration of a cluster's first member. Only a new directory bootstraps.
    #[must_use]
    pub fn bootstrap(listen: SocketAddr) -> Self {
        Self {
            listen,
            advertise: None,
            security: Security::Open,
            insecure: false,
            join: Vec::new(),
            found: true,
            learner: false,
        }
    }

    /// Returns the configuration of a voter that joins the cluster of `members`, which are peer
    /// addresses as `HOST:PORT`. Only a new directory joins.
    #[must_use]
    pub fn join(listen: SocketAddr, members: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let join = members.into_iter().map(Into::into).collect();
        Self { join, found: false, ..Self::bootstrap(listen) }
    }

    /// As [`PeerConfig::join`], for a node that stays a learner.
    #[must_use]
    pub fn learner(
        listen: SocketAddr,
        members: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        Self { learner: true, ..Self::join(listen, members) }
    }

    /// Sets the `HOST:PORT` that peers connect to.
    #[must_use]
    pub fn with_advertise(self, address: impl Into<String>) -> Self {
        Self { advertise: Some(address.into()), ..self }
    }

    /// Sets how peers authenticate each other.
    #[must_use]
    pub fn with_security(self, security: Security) -> Self {
        Self { security, ..self }
    }

    /// Allows a non-loopback address without peer authentication.
    #[must_use]
    pub fn allow_insecure(self) -> Self {
        Self { insecure: true, ..self }
    }
}

fn require(
    is_valid: bool,
    setting: &'static str,
    value: &dyn std::fmt::Debug,
    requirement: &'static str,
) -> Result<(), ConfigError> {
    match is_valid {
        true => Ok(()),
        false => Err(ConfigError { setting, value: format!("{value:?}"), requirement }),
    }
}

fn check_limits(config: &Config) -> Result<(), ConfigError> {
    let directory = &config.data_dir;
    require(!directory.as_os_str().is_empty(), "data_dir", directory, "must not be empty")?;
    for (setting, value) in [
        ("query_memory_bytes", config.query_memory_bytes as u64),
        ("concurrent_queries", config.concurrent_queries as u64),
        ("query_queue_len", config.query_queue_len as u64),
        ("log_bytes_max", config.log_bytes_max),
        ("scrub_bytes_per_second", config.scrub_bytes_per_second),
    ] {
        require(0 < value, setting, &value, "must be at least 1")?;
    }
    for (setting, value) in [
        ("statement_timeout", config.statement_timeout),
        ("scrub_every", config.scrub_every),
        ("heartbeat", config.heartbeat),
        ("compare_every", config.compare_every),
    ] {
        require(Duration::from_millis(1) <= value, setting, &value, "must be at least 1ms")?;
    }
    let bytes = config.segment_bytes;
    require(
        (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&bytes)
            && bytes.is_multiple_of(SEGMENT_HEADER_BYTES),
        "segment_bytes",
        &bytes,
        "must be a multiple of 4 KiB between 16 KiB and 1 GiB",
    )
}

fn check_member(config: &Config, peer: &PeerConfig) -> Result<(), ConfigError> {
    require(
        MEMBER_SEGMENT_BYTES_MIN <= config.segment_bytes,
        "segment_bytes",
        &config.segment_bytes,
        "must be at least 16 MiB on a cluster member",
    )?;
    // An empty list would silently start a second cluster.
    require(
        peer.found || !peer.join.is_empty(),
        "peer.join",
        &peer.join,
        "must name a member; use PeerConfig::bootstrap to start a cluster",
    )?;
    let members = peer.join.iter().map(|address| ("peer.join", address));
    let advertised = peer.advertise.iter().map(|address| ("peer.advertise", address));
    for (setting, address) in members.chain(advertised) {
        require(is_host_and_port(address), setting, address, "must be HOST:PORT")?;
    }
    require(
        peer.advertise.is_some() || !peer.listen.ip().is_unspecified(),
        "peer.listen",
        &peer.listen,
        "peers cannot connect to a wildcard address; use PeerConfig::with_advertise",
    )?;
    require(
        peer.listen.ip().is_loopback() || peer.insecure || !matches!(peer.security, Security::Open),
        "peer.listen",
        &peer.listen,
        "a non-loopback address needs PeerConfig::with_security or allow_insecure",
    )
}

fn is_host_and_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok_and(|port| 0 < port)
    })
}
