//! The node's Prometheus metrics.
//!
//! Apart from bucket names, no label has values that a user chooses.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_query::{JobReport, Seconds, Timings, seconds};
use alluvium_storage::Health;
use alluvium_types::{CommandKind, ErrorKind};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::{Registry, Unit};

use crate::health::AlarmKind;
use crate::log::proposer::ProposalObserver;
use crate::node::Node;

/// How a command ended that took effect.
const DONE: &str = "OK";

/// The outcomes of the commands that this node proposed.
#[derive(Debug, Clone)]
pub(super) struct CommandMetrics {
    seconds: Seconds,
    commands: Family<[(&'static str, &'static str); 2], Counter>,
    // Shared with the clones that are registered; held for one addition.
    timings: Arc<Mutex<Timings>>,
}

impl CommandMetrics {
    pub(super) fn new() -> Self {
        Self { seconds: seconds(), commands: Family::default(), timings: Arc::default() }
    }

    pub(super) fn timings(&self) -> Timings {
        *self.timings.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProposalObserver for CommandMetrics {
    fn proposed(&self, kind: CommandKind, took: Duration, failure: Option<ErrorKind>) {
        let outcome = failure.map_or(DONE, ErrorKind::name);
        self.seconds.get_or_create(&[("kind", kind.name())]).observe(took.as_secs_f64());
        self.commands.get_or_create(&[("kind", kind.name()), ("outcome", outcome)]).inc();
        self.timings.lock().unwrap_or_else(PoisonError::into_inner).add(took);
    }
}

impl Node {
    /// Registers this node's metrics for commands, queries and bucket requests. They stay up to
    /// date after the call.
    ///
    /// ```
    /// use alluvium_engine::prometheus_client::registry::Registry;
    ///
    /// fn watch(node: &alluvium_engine::Node) -> String {
    ///     let mut registry = Registry::with_prefix("lake");
    ///     node.measured(&mut registry);
    ///     let mut text = String::new();
    ///     alluvium_engine::prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes it");
    ///     text
    /// }
    /// ```
    pub fn measured(&self, registry: &mut Registry) {
        let CommandMetrics { seconds, commands, .. } = self.parts.metrics.as_ref().clone();
        let (query, buckets) = (&self.parts.query, &self.replica().inventory.buckets);
        let help = "Latency of commands proposed by this node, from proposal to apply";
        registry.register_with_unit("command", help, Unit::Seconds, seconds);
        let help = "Commands proposed by this node, by outcome";
        registry.register("commands", help, commands);
        let help = "Duration of queries on this node, up to the last row, by outcome";
        registry.register_with_unit("query", help, Unit::Seconds, query.seconds());
        let running = i64::try_from(query.running()).unwrap_or(i64::MAX);
        let help = "Queries in progress on this node";
        registry.register("queries_running", help, ConstGauge::new(running));
        let help = "Distributed queries that this node coordinated, retried or worked on, and members that declined one";
        registry.register("distributed_queries", help, query.distribution_events());
        let help = "Lookups in the plan, pinned-file, query result and disk caches, by hit or miss";
        registry.register("cache_reads", help, query.cache_reads());
        let help = "Bytes in the pinned-file, query result and disk caches";
        registry.register("cache_bytes", help, query.cache_bytes());
        if let Ok(free) = i64::try_from(self.proposer.backpressure().disk_free()) {
            let help = "Free bytes on the disk of the data directory at the last check";
            registry.register("disk_free_bytes", help, ConstGauge::new(free));
        }
        let mut totals = buckets.journal().totals();
        // One that was asked nothing yet counts from zero.
        for name in buckets.given() {
            totals.entry(name.to_owned()).or_default();
        }
        let counted = |count: fn(&Health) -> u64| {
            let family: Family<[(&'static str, String); 1], Counter> = Family::default();
            for (bucket, health) in &totals {
                family.get_or_create(&[("bucket", bucket.clone())]).inc_by(count(health));
            }
            family
        };
        let help = "Bucket requests made by this node";
        registry.register("bucket_requests", help, counted(|health| health.requests));
        let family: Family<[(&'static str, String); 1], Counter> = Family::default();
        for (bucket, reads) in buckets.outages().reads() {
            family.get_or_create(&[("bucket", bucket)]).inc_by(reads);
        }
        let help = "Reads served from the rescue bucket because the primary bucket failed";
        registry.register("rescued_reads", help, family);
        if let Some(copies) = crate::buckets::backlog::for_metrics(buckets) {
            let missing = i64::try_from(copies.missing).unwrap_or(i64::MAX);
            let help = "Objects that have no copy in the rescue bucket";
            registry.register("copies_missing", help, ConstGauge::new(missing));
            let behind = i64::try_from(copies.behind_ms / 1_000).unwrap_or(i64::MAX);
            let help = "Time since every object last had a copy in the rescue bucket";
            registry.register_with_unit(
                "copies_behind",
                help,
                Unit::Seconds,
                ConstGauge::new(behind),
            );
        }
        let help = "Failed bucket requests made by this node";
        registry.register("bucket_failures", help, counted(|health| health.failures));
        self.measure_health(registry);
        self.measure_consumers(registry);
        measure_jobs(registry, &self.replica().runner.reports());
    }

    fn measure_consumers(&self, registry: &mut Registry) {
        let [seconds, entries]: [Family<[(&'static str, String); 1], Gauge>; 2] =
            Default::default();
        let (rights, gauge) =
            (&self.proposer.who.rights, |it| i64::try_from(it).unwrap_or(i64::MAX));
        for (name, consumer, lag) in self.health_checker().consumer_lags() {
            if consumer.tables.iter().all(|it| rights.on_dataset(*it, alluvium_types::Role::Reader))
            {
                let label = [("consumer", name)];
                seconds.get_or_create(&label).set(gauge(lag.age_ms / 1_000));
                entries.get_or_create(&label).set(gauge(lag.entries));
            }
        }
        let help = "Age of the oldest change that a consumer has not processed";
        registry.register_with_unit("consumer_lag", help, Unit::Seconds, seconds);
        let help = "Log entries from a consumer's position to the last change of its tables";
        registry.register("consumer_lag_entries", help, entries);
    }

    fn measure_health(&self, registry: &mut Registry) {
        let alarms: Family<[(&'static str, &'static str); 1], Gauge> = Family::default();
        // Every kind has a series, so that an alert rule can tell zero from a missing node.
        for kind in AlarmKind::ALL {
            alarms.get_or_create(&[("kind", kind.name())]).set(0);
        }
        for alarm in self.health_checker().raised_here() {
            alarms.get_or_create(&[("kind", alarm.kind.name())]).inc();
        }
        registry.register("alarms", "Active alarms, by kind", alarms);
        let expiries: Family<[(&'static str, &'static str); 1], Gauge> = Family::default();
        for (name, seconds) in self.health_checker().certificate_expiries() {
            expiries.get_or_create(&[("certificate", name)]).set(seconds);
        }
        registry.register_with_unit(
            "certificate_expiry_timestamp",
            "Unix time at which a TLS certificate expires",
            Unit::Seconds,
            expiries,
        );
        let panics = ConstCounter::new(self.parts.tasks.request_panics().total());
        registry.register("request_panics", "Requests that ended in a panic", panics);
        if let Ok(format) = self.proposer.cluster_format() {
            let help = "The format version of the cluster";
            registry.register("cluster_format", help, ConstGauge::new(i64::from(format)));
        }
    }
}

/// Adds the periodic jobs. Their label is `name`, because Prometheus sets `job` itself.
fn measure_jobs(registry: &mut Registry, jobs: &[JobReport]) {
    type ByName<M> = Family<[(&'static str, &'static str); 1], M>;
    let [runs, failures]: [ByName<Counter>; 2] = Default::default();
    let [paused, running, last_success]: [ByName<Gauge>; 3] = Default::default();
    for job in jobs {
        let name = [("name", job.name)];
        runs.get_or_create(&name).inc_by(job.runs);
        failures.get_or_create(&name).inc_by(job.failures);
        paused.get_or_create(&name).set(job.is_paused.into());
        running.get_or_create(&name).set(job.is_running.into());
        if let Some(seconds) = job.last_success_ms.and_then(|ms| i64::try_from(ms / 1_000).ok()) {
            last_success.get_or_create(&name).set(seconds);
        }
    }
    registry.register("job_runs", "Runs of a periodic job on this node", runs);
    registry.register("job_failures", "Failed runs of a periodic job on this node", failures);
    registry.register("job_paused", "Whether a periodic job is paused", paused);
    registry.register("job_running", "Whether a periodic job is running on this node", running);
    let help = "Unix time of the last successful run of a periodic job on this node";
    registry.register_with_unit("job_last_success_timestamp", help, Unit::Seconds, last_success);
}
