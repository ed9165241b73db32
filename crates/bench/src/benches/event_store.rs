//! The event store: replicated appends, subscribers, catching up, and the size of many streams.

use anyhow::Result;

use super::{READS, SYNCED, SYNCED_MAJORITY, pgbench};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;
use crate::subprocess::beside;
use crate::versions;

const EVENT_BYTES: u64 = 256;
/// The body of an event in the tables of millions.
const SMALL_EVENT_BYTES: u64 = 32;
const WRITES_PER_SECOND: u64 = 50;
/// The writes that fill a large table.
const LOAD_WRITES: u64 = 100;

/// A part of `events`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Append,
    Insert,
    Version,
    Subscribers,
    CatchUp,
    Streams,
}

impl Part {
    pub(super) const ALL: [Self; 6] = [
        Self::Append,
        Self::Insert,
        Self::Version,
        Self::Subscribers,
        Self::CatchUp,
        Self::Streams,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Append => "events-append",
            Self::Insert => "events-insert",
            Self::Version => "events-version",
            Self::Subscribers => "events-subscribers",
            Self::CatchUp => "events-catch-up",
            Self::Streams => "events-streams",
        }
    }

    pub(super) fn run(self, harness: &Harness) -> Result<Section> {
        match self {
            Self::Append => append(harness),
            Self::Insert => pgbench::replicated_inserts(harness),
            Self::Version => pgbench::expected_versions(harness),
            Self::Subscribers => Ok(subscribers(harness)),
            Self::CatchUp => catch_up(harness),
            Self::Streams => streams(harness),
        }
    }
}

fn append(harness: &Harness) -> Result<Section> {
    let (binary, millis) = (beside("alluvium")?, harness.plan.millis);
    let case = |(clients, goal): (u64, f64)| {
        let contender = |name, durability, system| {
            let params = Params::new("commits").with("system", system).path("binary", &binary);
            let params = params.with("clients", clients).with("bytes", EVENT_BYTES);
            Contender::own(name, durability, params.with("millis", millis))
        };
        let contenders = vec![
            contender("Alluvium", SYNCED_MAJORITY, "alluvium"),
            contender("etcd", SYNCED_MAJORITY, "etcd").goal(goal),
            contender("NATS JetStream, `sync_interval: always`", SYNCED_MAJORITY, "nats-always"),
            contender("NATS JetStream, default", "**no: syncs every two minutes**", "nats"),
        ];
        let name = format!("{clients} client{}", if clients == 1 { "" } else { "s" });
        harness.contest_with_binary(Case { name, better: Better::Higher, contenders })
    };
    let cases = [(1, 1.1), (16, 1.5), (64, 3.0)];
    let cases = &cases[..if harness.plan.quick { 2 } else { cases.len() }];
    Ok(Section {
        title: "events-append: replicated appends against etcd and NATS JetStream",
        note: format!(
            "Each run starts three nodes, which share the machine with the clients, and lasts \
             {millis} ms after a warm-up. Clients send {EVENT_BYTES} random bytes to the leader \
             over at most 16 connections, and wait for each acknowledgement. Alluvium's Rust client \
             appends a row to an ordinary table, with a sequence number that makes it safe to \
             retry. Concurrent appends can share a log entry, and a run can end before the first \
             data file is written. etcd {} puts the bytes under a new key, in an entry each. NATS \
             {} publishes them to a file stream with three replicas, without a message ID. By \
             default it acknowledges before it syncs, so a power failure can lose acknowledged \
             messages. Peak memory is that of the largest node.",
            versions::etcd(),
            versions::nats(),
        ),
        figure: "appends/s",
        extras: &[("p50", "p50 us"), ("p99", "p99 us")],
        details: &[],
        cases: cases.iter().copied().map(case).collect::<Result<_>>()?,
    })
}

fn subscribers(harness: &Harness) -> Section {
    let many = if harness.plan.quick { 20 } else { 200 };
    let writes = (5 * harness.plan.millis * WRITES_PER_SECOND).div_ceil(1_000);
    let contender = |name, subscribers: u64| {
        let params = Params::new("subscribers-served").with("protocol", "flight");
        let params = params.with("subscribers", subscribers).with("bytes", EVENT_BYTES);
        Contender::own(name, SYNCED, params.with("writes", writes).with("rate", WRITES_PER_SECOND))
    };
    let contenders =
        vec![contender("Alluvium", many), contender("Alluvium, one subscriber", 1).goal(0.333)];
    let case = Case { name: format!("{many} subscribers"), better: Better::Lower, contenders };
    Section {
        title: "events-subscribers: from a commit to its delivery",
        note: format!(
            "A client appends {writes} events of {EVENT_BYTES} bytes to a stream table on one node, \
             {WRITES_PER_SECOND} a second, after a warm-up. The subscribers follow the table over \
             gRPC. They share at most 16 connections and the writer's process, on the node's \
             machine. The lag runs from the start of a write until a subscriber has its event, so it \
             includes the commit. The percentiles are over all deliveries, and each subscriber must \
             get each event once. The goal is at most three times the lag of one subscriber."
        ),
        figure: "lag p99, ms",
        extras: &[("median", "median lag"), ("write", "write p99")],
        details: &[],
        cases: vec![harness.contest(case)],
    }
}

/// Returns the events of a large table, and those of one write.
fn large_table(harness: &Harness) -> (u64, u64) {
    match harness.plan.quick {
        true => (5_000, 1_000),
        false => (10 * harness.plan.sql_rows, 10 * harness.plan.sql_rows / LOAD_WRITES),
    }
}

fn load_params(work: &str, rows: u64, batch: u64) -> Params {
    Params::new(work).with("rows", rows).with("batch", batch).with("bytes", SMALL_EVENT_BYTES)
}

fn catch_up(harness: &Harness) -> Result<Section> {
    let ((rows, batch), directory) = (large_table(harness), harness.scratch.fresh()?);
    let params = |work| load_params(work, rows, batch).path("dir", &directory);
    harness.prepare(Run::Own(params("catch-up-fill").with("streams", batch)))?;
    let contender = |name, reader| {
        let params = params("catch-up-served").with("protocol", "flight");
        Contender::own(name, READS, params.with("reader", reader))
    };
    let contenders = vec![
        contender("Alluvium, a consumer", "consumer"),
        contender("Alluvium, a scan", "scan").goal(0.5),
    ];
    let case = Case { name: format!("{rows} events"), better: Better::Lower, contenders };
    Ok(Section {
        title: "events-catch-up: a consumer reads its backlog",
        note: format!(
            "After a consumer was created, its stream table got {} writes, each with an event of \
             {SMALL_EVENT_BYTES} bytes for each of {batch} streams, and was compacted. The Rust \
             client reads all events once over gRPC, from a newly opened node with a warm page \
             cache. The consumer returns them in commit order, with the columns of the feed. The \
             scan is `SELECT *, _position`, in any order. Both must return the same count and sum \
             of positions. The goal is at most twice the time of the scan.",
            rows / batch
        ),
        figure: "s",
        extras: &[("rate", "events/s")],
        details: &[],
        cases: vec![harness.contest(case)],
    })
}

fn streams(harness: &Harness) -> Result<Section> {
    let ((rows, batch), root) = (large_table(harness), harness.scratch.fresh()?);
    let appended = batch / 10;
    let case = |name, work| {
        let contender = |name, stream| {
            let params = load_params(work, rows, batch).path("dir", &root.join(stream));
            let params = params.with("stream", stream).with("streams", rows);
            Contender::own(name, SYNCED, params.with("appended", appended))
        };
        let contenders = vec![
            contender("Alluvium, a stream table", "on"),
            contender("Alluvium, an ordinary table", "off"),
        ];
        Case { name, better: Better::Lower, contenders }
    };
    let loaded = harness.contest_in(1, case(format!("{rows} streams, loaded"), "streams-load"));
    let reopened = harness.contest(case("reopened".to_owned(), "streams-reopen"));
    Ok(Section {
        title: "events-streams: memory and snapshot size of many streams",
        note: format!(
            "An embedded node gets one event of {SMALL_EVENT_BYTES} bytes for each stream, in writes \
             of {batch}, and seals them. The ordinary table has the same rows, and enforces the same \
             primary key. Resident memory is read after the load, which runs only once; then the \
             node takes a snapshot, which has the heads of the streams and no data files. Each round \
             opens a copy of that node, appends to {appended} evenly spaced streams in one write, \
             and reads the resident memory again."
        ),
        figure: "resident MiB",
        extras: &[
            ("seconds", "s"),
            ("snapshot", "snapshot MiB"),
            ("snapshot seconds", "snapshot, s"),
        ],
        details: &[],
        cases: vec![loaded, reopened],
    })
}
