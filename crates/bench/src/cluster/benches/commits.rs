//! Committed commands per second against etcd, and single runs of them for `events-append`.

use std::path::{Path, PathBuf};

use alluvium_client::{Client, Options, Rows, WriteOptions};
use anyhow::{Result, bail, ensure};
use bytes::Bytes;

use super::{SYNCED, throughput, turn};
use crate::closed_loop::AsyncWork;
use crate::cluster::alluvium::{self, Append};
use crate::cluster::args::Args;
use crate::cluster::nats::{self, SyncInterval};
use crate::cluster::{etcd, limits, rows};
use crate::contest::{Absent, turns};
use crate::machine::UNKNOWN;
use crate::report::Section;
use crate::results::{Better, Contested, Row};
use crate::sample::{Params, Sample};
use crate::versions;

const NAME: &str = "commands";

/// What is committed, and by how many clients.
struct Shape {
    title: &'static str,
    bytes: usize,
    /// Clients, and the ratio to reach against etcd.
    points: &'static [(usize, Option<f64>)],
    /// A figure is so many of these for each command.
    weight: f64,
    figure: &'static str,
    /// Other ways of sending the same to Alluvium.
    others: &'static [(&'static str, What)],
}

/// What a client of Alluvium asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum What {
    /// An append through the Rust client.
    Client,
    /// An `Append` RPC under a number of its session.
    Rpc,
}

/// One timed run, on a new cluster.
struct Run<'a> {
    binary: &'a Path,
    directory: PathBuf,
    clients: usize,
    bytes: usize,
    millis: u64,
    /// As in [`Shape`].
    weight: f64,
}

/// `events-append` has these commands with fewer clients.
const SMALL: Shape = Shape {
    title: "commits: commands of 256 B",
    bytes: 256,
    points: &[(256, Some(3.0))],
    weight: 1.0,
    figure: "commands/s",
    others: &[("Alluvium, one RPC per append", What::Rpc)],
};
const LARGE: Shape = Shape {
    title: "commits: commands of 64 KiB",
    bytes: 64 * 1024,
    points: &[(1, None), (16, Some(2.0)), (64, Some(2.0))],
    weight: 1.0 / 16.0,
    figure: "MiB/s",
    others: &[],
};

pub(super) async fn run(args: &Args, scratch: &Path) -> Result<Vec<Section>> {
    let mut sections = Vec::new();
    for shape in [SMALL, LARGE] {
        sections.push(contest(args, scratch, &shape).await?);
    }
    Ok(sections)
}

async fn contest(args: &Args, scratch: &Path, shape: &Shape) -> Result<Section> {
    let case = |(clients, goal): &(usize, Option<f64>)| Contested {
        name: if *clients == 1 { "1 client".to_owned() } else { format!("{clients} clients") },
        better: Better::Higher,
        contenders: contenders(shape, *goal),
    };
    let is_wanted = |clients: usize| args.clients.is_none_or(|only| only == clients);
    let points: Vec<_> = shape.points.iter().filter(|(clients, _)| is_wanted(*clients)).collect();
    let mut cases: Vec<Contested> = points.iter().map(|point| case(point)).collect();
    for round in 0..args.rounds {
        for (case, &&(clients, _)) in cases.iter_mut().zip(&points) {
            for at in turns(case.contenders.len(), round) {
                let who = case.contenders[at].name;
                let what = format!("{}, {}, {who}, round {}", shape.title, case.name, round + 1);
                let sample = turn(scratch, what, |directory| async move {
                    let (bytes, millis, weight) = (shape.bytes, args.millis, shape.weight);
                    let run =
                        Run { binary: &args.binary, directory, clients, bytes, millis, weight };
                    match at {
                        0 => run.alluvium(What::Client).await,
                        1 => run.etcd().await,
                        _ => run.alluvium(shape.others[at - 2].1).await,
                    }
                });
                case.contenders[at].take(sample.await);
            }
        }
    }
    Ok(Section {
        title: shape.title,
        note: "Clients call the leader over at most 16 connections and wait for each response. \
               For Alluvium, a command is an append of one row with a random value through the Rust \
               client, one per connection. It has a sequence number, so it is safe to retry, and is \
               sent as an Arrow stream with a schema. For etcd, a command puts the same bytes under \
               a new key. \"One RPC per append\" calls `Append` directly, which gives each append a \
               log entry of its own. The clients and the three nodes share two cores."
            .to_owned(),
        figure: shape.figure,
        extras: &[("p50", "p50 us"), ("p99", "p99 us")],
        details: &[],
        cases,
    })
}

fn contenders(shape: &Shape, goal: Option<f64>) -> Vec<Row> {
    let peers = [Row::new("Alluvium", SYNCED, None), Row::new("etcd", SYNCED, goal)];
    let others = shape.others.iter().map(|(name, _)| Row::new(name, SYNCED, None));
    peers.into_iter().chain(others).collect()
}

/// Does one run as a measuring process.
pub(crate) fn measure(params: &Params) -> Result<Sample> {
    let run = Run {
        binary: Path::new(params.text("binary")?),
        directory: params.text("scratch")?.into(),
        clients: usize::try_from(params.number("clients")?)?,
        bytes: usize::try_from(params.number("bytes")?)?,
        millis: params.number("millis")?,
        weight: 1.0,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(Box::pin(async {
        match params.text("system")? {
            "alluvium" => run.alluvium(What::Client).await,
            "etcd" if versions::etcd() == UNKNOWN => bail!(Absent("etcd")),
            "etcd" => run.etcd().await,
            "nats" => run.nats(SyncInterval::Default).await,
            "nats-always" => run.nats(SyncInterval::Always).await,
            unknown => bail!("unknown system `{unknown}`"),
        }
    }))
}

impl Run<'_> {
    fn values(&self) -> Vec<Bytes> {
        rows::values(self.bytes, limits::PAYLOADS)
    }

    async fn alluvium(&self, what: What) -> Result<Sample> {
        let mut cluster = alluvium::Cluster::start(self.binary, &self.directory, &[]).await?;
        let leader = cluster.leader().await?;
        cluster.register(NAME, &rows::VALUE).await?;
        let works = match what {
            What::Client => client_appends(cluster.url(leader), self.clients, &self.values())?,
            What::Rpc => {
                let values = self.values();
                let append =
                    |value| Ok(Append { name: NAME, streams: vec![rows::of_value(value)?] });
                let appends = values.iter().map(append).collect::<Result<Vec<_>>>()?;
                cluster.appends(leader, self.clients, (&appends, true)).await?
            }
        };
        let sample = throughput(works, self.millis, self.weight).await?;
        Ok(Sample { rss_bytes: cluster.peak_bytes()?, ..sample })
    }

    async fn etcd(&self) -> Result<Sample> {
        let mut cluster = etcd::Cluster::start(&self.directory).await?;
        let leader = cluster.leader().await?;
        let works = cluster.puts(leader, self.clients, &self.values()).await?;
        let sample = throughput(works, self.millis, self.weight).await?;
        Ok(Sample { rss_bytes: cluster.peak_bytes()?, ..sample })
    }

    async fn nats(&self, sync: SyncInterval) -> Result<Sample> {
        let version: Vec<u64> =
            versions::nats().split('.').map_while(|it| it.parse().ok()).collect();
        ensure!(!version.is_empty(), Absent("nats-server"));
        let is_supported =
            sync == SyncInterval::Default || [2, 10].as_slice() <= version.as_slice();
        ensure!(is_supported, Absent("nats-server 2.10 or later"));
        let cluster = nats::Cluster::start(&self.directory, sync).await?;
        let works = cluster.publishes(self.clients, &self.values()).await?;
        let sample = throughput(works, self.millis, self.weight).await?;
        Ok(Sample { rss_bytes: cluster.peak_bytes()?, ..sample })
    }
}

fn client_appends(url: &str, clients: usize, values: &[Bytes]) -> Result<Vec<AsyncWork>> {
    let encode = |value| Ok(Rows::kept(&[rows::batch_of_value(value)?])?);
    let rows = values.iter().map(encode).collect::<Result<Vec<_>>>()?;
    let connect = |_| Client::connect([url], Options::named(alluvium::ACTOR));
    let connections = (0..clients.min(limits::CONNECTIONS_MAX)).map(connect);
    let connections = connections.collect::<Result<Vec<_>, _>>()?;
    let work = |client: Client| -> AsyncWork {
        let mut rows = rows.clone().into_iter().cycle();
        Box::new(move || {
            let (client, rows) = (client.clone(), rows.next().expect("it cycles"));
            Box::pin(async move {
                Ok(client.append(NAME, rows, WriteOptions::default()).await.map(drop)?)
            })
        })
    };
    Ok(connections.into_iter().cycle().take(clients).map(work).collect())
}
