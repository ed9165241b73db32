//! The endpoints for probes and monitors: `/readyz`, `/metrics` and the gRPC health service.
//!
//! They never wait for consensus, so a partitioned node still responds. A quarantined node is alive
//! and not ready.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alluvium_engine::prometheus_client::encoding::text::encode;
use alluvium_engine::prometheus_client::metrics::counter::ConstCounter;
use alluvium_engine::prometheus_client::metrics::family::Family;
use alluvium_engine::prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use alluvium_engine::prometheus_client::registry::{Registry, Unit};
use alluvium_engine::{Error, Member, Node, Status};
use alluvium_proto::v1::lake_server::SERVICE_NAME;
use alluvium_types::LogIndex;
use axum::http::StatusCode;
use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

/// The text format of `OpenMetrics`, which Prometheus reads.
pub(crate) const METRICS_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The gRPC health services that follow readiness. The empty name stands for the whole server.
const READINESS_SERVICES: [&str; 2] = ["", SERVICE_NAME];
/// The gRPC health service that corresponds to `/livez`.
const LIVENESS_SERVICE: &str = "liveness";
/// How often the gRPC health status is updated.
const READINESS_POLL: Duration = Duration::from_millis(250);

/// A process has one log output, whatever its number of nodes.
static DROPPED_LOG_LINES: AtomicU64 = AtomicU64::new(0);

/// Counts a log line that could not be written, for `/metrics`.
pub fn count_dropped_log_line() {
    DROPPED_LOG_LINES.fetch_add(1, Ordering::Relaxed);
}

/// Sets the gRPC health status, and returns a future that keeps it current until `shutdown` ends.
pub(crate) async fn report_to_grpc<F: Future<Output = ()>>(
    reporter: HealthReporter,
    node: Node,
    shutdown: F,
) -> impl Future<Output = ()> {
    let mut was_ready = node.unready().is_empty();
    reporter.set_service_status(LIVENESS_SERVICE, ServingStatus::Serving).await;
    set_readiness(&reporter, was_ready).await;
    async move {
        let mut shutdown = std::pin::pin!(shutdown);
        while tokio::time::timeout(READINESS_POLL, &mut shutdown).await.is_err() {
            let is_ready = node.unready().is_empty();
            // Every update is a message to each watching client.
            if is_ready != was_ready {
                set_readiness(&reporter, is_ready).await;
                was_ready = is_ready;
            }
        }
        set_readiness(&reporter, false).await;
    }
}

async fn set_readiness(reporter: &HealthReporter, is_ready: bool) {
    let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    for service in READINESS_SERVICES {
        reporter.set_service_status(service, status).await;
    }
}

pub(crate) fn ready(node: &Node) -> (StatusCode, String) {
    let reasons = node.unready();
    match reasons.is_empty() {
        true => (StatusCode::OK, "ok\n".to_owned()),
        false => (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", reasons.join("\n"))),
    }
}

pub(crate) async fn metrics(node: &Node) -> Result<String, Error> {
    let status = node.status().await?;
    let mut registry = Registry::default();
    let own = registry.sub_registry_with_prefix("alluvium");
    state(own, &status, (node.unready().is_empty(), node.has_leader()));
    members(own, &status.members);
    node.measured(own);
    let dropped = ConstCounter::new(DROPPED_LOG_LINES.load(Ordering::Relaxed));
    own.register("dropped_log_lines", "Lines that could not be written to standard error", dropped);
    process(registry.sub_registry_with_prefix("process"));
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes what is written");
    Ok(text)
}

/// Adds a number, if it is known.
fn gauge(registry: &mut Registry, name: &str, help: &str, value: impl Into<Option<u64>>) {
    if let Some(value) = value.into().and_then(|value| i64::try_from(value).ok()) {
        registry.register(name, help, ConstGauge::new(value));
    }
}

fn state(registry: &mut Registry, status: &Status, (is_ready, has_leader): (bool, bool)) {
    let leads = has_leader && status.leader == Some(status.node_id);
    let is_quarantined = status.quarantine.is_some();
    let known = |index: Option<LogIndex>| index.map(|index| index.0);
    let gauges: [(&str, &str, Option<u64>); 19] = [
        ("ready", "Whether the node is ready to serve requests", Some(is_ready.into())),
        (
            "quarantined",
            "Whether the node is quarantined because its state diverged",
            Some(is_quarantined.into()),
        ),
        ("leads", "Whether the node is the Raft leader", Some(leads.into())),
        ("has_leader", "Whether the node knows a current leader", Some(has_leader.into())),
        ("members", "Number of cluster members", Some(status.members.len() as u64)),
        ("term", "Current Raft term", Some(status.term)),
        ("log_first_index", "First index in the log", Some(status.log.0.0)),
        ("log_last_index", "Last index in the log", Some(status.log.1.0)),
        ("log_bytes", "Size of the log segments in bytes", Some(status.log_bytes)),
        ("committed_index", "Highest committed log index", Some(status.committed.0)),
        ("applied_index", "Highest applied log index", Some(status.applied.0)),
        (
            "durable_index",
            "Highest applied index that survives a power loss without replay",
            Some(status.durable.0),
        ),
        ("snapshot_index", "Log index of the latest snapshot", known(status.snapshot)),
        (
            "agreed_index",
            "Latest checkpoint at which the state digest matched a majority",
            known(status.agreed_at),
        ),
        ("datasets", "Number of tables", Some(status.datasets)),
        ("planned_files", "Data files that are planned but not yet attested", Some(status.jobs)),
        (
            "missing_files",
            "Attested data files that this node does not have yet",
            Some(status.files_missing),
        ),
        (
            "failing_jobs",
            "Background jobs that failed and are being retried",
            Some(status.job_errors.len() as u64),
        ),
        ("damage_found", "Corruptions found by the last scrub", Some(status.damage.len() as u64)),
    ];
    for (name, help, value) in gauges {
        gauge(registry, name, help, value);
    }
    registry.register(
        "scrubs",
        "Scrubs completed since the node started",
        ConstCounter::new(status.scrubs),
    );
}

/// Adds how far members are behind, where the node knows it: the leader does.
fn members(registry: &mut Registry, members: &[Member]) {
    let behind: Family<[(&'static str, u64); 1], Gauge> = Family::default();
    let silent: Family<[(&'static str, u64); 1], Gauge<f64, AtomicU64>> = Family::default();
    for member in members {
        let label = [("member", member.node)];
        if let Some(entries) = member.behind.and_then(|entries| i64::try_from(entries).ok()) {
            behind.get_or_create(&label).set(entries);
        }
        if let Some(time) = member.silent_for {
            silent.get_or_create(&label).set(time.as_secs_f64());
        }
    }
    let help = "Replication lag of a member in log entries, as seen by the leader";
    registry.register("member_behind_entries", help, behind);
    let help = "Time since a member last responded to the leader";
    registry.register_with_unit("member_silent", help, Unit::Seconds, silent);
}

/// Adds what every program tells Prometheus of its process, by the usual names.
fn process(registry: &mut Registry) {
    let Ok(id) = sysinfo::get_current_pid() else { return };
    let Ok(mut system) = System::new() else { return };
    let asked = ProcessRefreshKind::nothing().with_cpu().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), false, asked);
    let Some(own) = system.process(id) else { return };
    gauge(registry, "resident_memory_bytes", "Resident memory size in bytes", own.memory());
    gauge(registry, "virtual_memory_bytes", "Virtual memory size in bytes", own.virtual_memory());
    let open = own.open_files().map(|files| files as u64);
    gauge(registry, "open_fds", "Number of open file descriptors", open);
    let help = "Start time of the process since unix epoch in seconds";
    gauge(registry, "start_time_seconds", help, own.start_time());
    let busy = Duration::from_millis(own.accumulated_cpu_time()).as_secs_f64();
    let help = "Total user and system CPU time spent";
    registry.register_with_unit("cpu", help, Unit::Seconds, ConstCounter::new(busy));
}
