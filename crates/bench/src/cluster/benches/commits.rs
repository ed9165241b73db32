//! Committed commands per second against etcd.

use std::path::{Path, PathBuf};

use alluvium_client::{Client, Options, Rows, WriteOptions};
use anyhow::Result;
use bytes::Bytes;

use super::{SYNCED, throughput, turn};
use crate::closed_loop::AsyncWork;
use crate::cluster::alluvium::{self, Append};
use crate::cluster::args::Args;
use crate::cluster::{etcd, limits, rows};
use crate::report::Section;
use crate::results::{Better, Contested, Row};
use crate::sample::Sample;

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

const SMALL: Shape = Shape {
    title: "commits: commands of 256 B",
    bytes: 256,
    points: &[(1, None), (16, None), (64, Some(3.0)), (256, Some(3.0))],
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
    for round in 1..=args.rounds {
        for (at, (clients, _)) in points.iter().enumerate() {
            let what = |who| format!("{}, {clients} clients, {who}, round {round}", shape.title);
            let ours = turn(scratch, what("Alluvium"), |directory| {
                alluvium_turn(args, directory, shape, (*clients, What::Client))
            });
            cases[at].contenders[0].take(ours.await);
            let theirs = turn(scratch, what("etcd"), |directory| {
                etcd_turn(args, directory, shape, *clients)
            });
            cases[at].contenders[1].take(theirs.await);
            for (other, (who, asked)) in shape.others.iter().enumerate() {
                let ours = turn(scratch, what(who), |directory| {
                    alluvium_turn(args, directory, shape, (*clients, *asked))
                });
                cases[at].contenders[2 + other].take(ours.await);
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

async fn alluvium_turn(
    args: &Args,
    directory: PathBuf,
    shape: &Shape,
    (clients, what): (usize, What),
) -> Result<Sample> {
    let mut cluster = alluvium::Cluster::start(&args.binary, &directory, &[]).await?;
    let leader = cluster.leader().await?;
    cluster.register(NAME, &rows::VALUE).await?;
    let values = rows::values(shape.bytes, limits::PAYLOADS);
    let works = match what {
        What::Client => client_appends(cluster.url(leader), clients, &values)?,
        What::Rpc => {
            let append = |value| Ok(Append { name: NAME, streams: vec![rows::of_value(value)?] });
            let appends = values.iter().map(append).collect::<Result<Vec<_>>>()?;
            cluster.appends(leader, clients, (&appends, true)).await?
        }
    };
    throughput(works, args.millis, shape.weight).await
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

async fn etcd_turn(
    args: &Args,
    directory: PathBuf,
    shape: &Shape,
    clients: usize,
) -> Result<Sample> {
    let mut cluster = etcd::Cluster::start(&directory).await?;
    let leader = cluster.leader().await?;
    let works = cluster.puts(leader, clients, &rows::values(shape.bytes, limits::PAYLOADS)).await?;
    throughput(works, args.millis, shape.weight).await
}
