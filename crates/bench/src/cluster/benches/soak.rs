//! A long mixed workload on three nodes at default settings, with a large load and a restart.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{SYNCED, turn};
use crate::closed_loop::AsyncWork;
use crate::cluster::alluvium::{Append, Cluster, Level, ask};
use crate::cluster::args::Args;
use crate::cluster::{keyed, limits, rows};
use crate::report::Section;
use crate::results::{Better, Contested, Row};
use crate::sample::Sample;
use crate::stats::percentile;
use crate::ui;

const APPENDED: &str = "readings";
const LOADED: &str = "loaded";
const SCAN: &str = "SELECT count(*), sum(balance) FROM accounts";

/// What happens beside the steady workload in one part of the run.
#[derive(Debug, Clone, Copy)]
enum Phase {
    Steady,
    Load,
    Restart,
}

const PHASES: [Phase; 6] =
    [Phase::Steady, Phase::Load, Phase::Steady, Phase::Restart, Phase::Steady, Phase::Steady];

pub(super) async fn run(args: &Args, scratch: &Path) -> Result<Section> {
    let what = format!("{} seconds", args.soak_seconds);
    Ok(Section {
        title: "soak: a mixed workload without maintenance commands",
        note: format!(
            "For {} seconds, clients of the leader pause 10 ms between single-row upserts (two clients), \
             50 ms between appends of 100 rows, 200 ms between deletes, 50 ms between reads by key and \
             a second between aggregates. The second part loads {} MiB in one append, and lasts until \
             that ends. The fourth kills and restarts a follower. Memory is the largest resident size of \
             a node in that part. No call is retried, and a failed one fails the benchmark. \
             Half an hour does not fill the caches, so it does not show where memory levels off.",
            args.soak_seconds, args.load_mib
        ),
        figure: "read p50 ms",
        extras: &[
            ("read_p99", "read p99 ms"),
            ("write_p50", "write p50 ms"),
            ("write_p99", "write p99 ms"),
            ("writes", "writes"),
            ("memory", "MiB"),
        ],
        details: &[],
        cases: turn(scratch, what, |directory| phases(args, directory)).await?,
    })
}

async fn phases(args: &Args, directory: PathBuf) -> Result<Vec<Contested>> {
    let mut cluster = Cluster::start(&args.binary, &directory, &[]).await?;
    let leader = cluster.leader().await?;
    keyed::create(cluster.lake(leader).await?).await?;
    cluster.register(APPENDED, &rows::READING).await?;
    cluster.register(LOADED, &rows::READING).await?;
    let mut cases = Vec::new();
    for (number, phase) in (1..).zip(PHASES) {
        let name = format!("{number}: {phase:?}").to_lowercase();
        let mut contender = Row::new("Alluvium", SYNCED, None);
        contender.take(measure(args, &mut cluster, phase).await);
        ui::warn(&format!("    {name}: {:?}", contender.outcome));
        cases.push(Contested { name, better: Better::Lower, contenders: vec![contender] });
    }
    Ok(cases)
}

async fn measure(args: &Args, cluster: &mut Cluster, phase: Phase) -> Result<Sample> {
    let leader = cluster.leader().await?;
    let lake = cluster.lake(leader).await?;
    let append = [Append { name: APPENDED, streams: rows::readings(100)? }];
    let writers = [
        (keyed::upserts(lake.clone(), 0), 10),
        (keyed::upserts(lake.clone(), 500), 10),
        (keyed::deletes(lake.clone()), 200),
        (cluster.appends(leader, 1, (&append, true)).await?.remove(0), 50),
    ];
    let (end, ended) = watch::channel(false);
    let writes = join_all(writers.map(|(work, pause_ms)| paced(work, pause_ms, &ended)));
    let reads = paced(keyed::reads(lake.clone()), 50, &ended);
    let scans = paced(ask(lake, SCAN, Level::Linearizable), 1_000, &ended);
    let event = async {
        let peak = happen(args, cluster, (phase, leader)).await;
        end.send_replace(true);
        peak
    };
    let (writes, reads, scans, peak_bytes) = tokio::join!(writes, reads, scans, event);
    let (mut writes, mut reads) =
        (writes.into_iter().collect::<Result<Vec<_>>>()?.concat(), reads?);
    scans?;
    writes.sort_unstable();
    reads.sort_unstable();
    let ms = |sorted: &[u64], per_mille| {
        percentile(sorted, per_mille).map(|ns| ns as f64 / 1e6).context("nothing was measured")
    };
    let (count, mebibytes) = (writes.len() as f64, peak_bytes? as f64 / f64::from(1 << 20));
    Ok(Sample::of(ms(&reads, 500)?)
        .and("read_p99", ms(&reads, 990)?)
        .and("write_p50", ms(&writes, 500)?)
        .and("write_p99", ms(&writes, 990)?)
        .and("writes", count)
        .and("memory", mebibytes))
}

/// Repeats a call with a pause until the part ends. Returns the latencies in nanoseconds.
async fn paced(
    mut work: AsyncWork,
    pause_ms: u64,
    ended: &watch::Receiver<bool>,
) -> Result<Vec<u64>> {
    let mut latencies = Vec::new();
    while !*ended.borrow() {
        let begun = Instant::now();
        work().await?;
        latencies.push(u64::try_from(begun.elapsed().as_nanos())?);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
    Ok(latencies)
}

/// Lets a part's event happen, and waits for the end of the part. Returns the peak memory of a node.
async fn happen(
    args: &Args,
    cluster: &mut Cluster,
    (phase, leader): (Phase, usize),
) -> Result<u64> {
    let end =
        Instant::now() + Duration::from_secs(args.soak_seconds) / u32::try_from(PHASES.len())?;
    if let Phase::Restart = phase {
        let follower = (leader + 1) % limits::NODES;
        cluster.kill(follower)?;
        cluster.restart(follower).await?;
    }
    let cluster = &*cluster;
    let event = async {
        if let Phase::Load = phase {
            let stream = rows::readings(limits::MESSAGE_ROWS_MAX)?.remove(0);
            let count = usize::try_from(args.load_mib << 20)?.div_ceil(stream.len());
            let load = Append { name: LOADED, streams: vec![stream; count] };
            cluster.long_append(leader, &load).await.context("the large load")?;
        }
        tokio::time::sleep_until(end).await;
        anyhow::Ok(())
    };
    let (mut event, mut peak) = (std::pin::pin!(event), 0);
    loop {
        peak = peak.max(cluster.resident_bytes_max()?);
        if let Ok(outcome) = tokio::time::timeout(Duration::from_millis(250), &mut event).await {
            outcome?;
            break;
        }
    }
    let errors = cluster.status(leader).await?.job_errors;
    ensure!(errors.is_empty(), "jobs fail: {errors:?}");
    Ok(peak)
}
