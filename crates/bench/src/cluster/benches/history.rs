//! Whether a read by key slows down with the number of upserts that a table has ever had.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use tokio::time::Instant;

use super::turn;
use crate::benches::READS;
use crate::cluster::alluvium::Cluster;
use crate::cluster::args::Args;
use crate::cluster::keyed;
use crate::report::Section;
use crate::results::{Better, Contested, Row};
use crate::sample::Sample;
use crate::stats::median;

const WRITERS: i64 = 50;
const READS_PER_SAMPLE: usize = 500;

pub(super) async fn run(args: &Args, scratch: &Path) -> Result<Section> {
    let counts = if args.quick { [100, 2_000] } else { [10_000, 1_000_000] };
    let mut long = Row::new("Alluvium", READS, None);
    let mut short = Row::new("the same after 10,000 upserts", READS, Some(0.5));
    for round in 1..=args.rounds {
        let what = format!("upserts and reads, round {round}");
        match turn(scratch, what, |directory| samples(args, directory, counts)).await {
            Ok([early, late]) => {
                short.take(Ok(early));
                long.take(Ok(late));
            }
            Err(error) => long.take(Err(error)),
        }
    }
    Ok(Section {
        title: "history: a read by key after many upserts",
        note: format!(
            "{WRITERS} clients upsert single rows over 1,000 keys, at default settings and with no \
             maintenance command. Right after the last upsert, one client reads {READS_PER_SAMPLE} keys \
             at the leader; the figure is their median."
        ),
        figure: "ms",
        extras: &[],
        details: &[],
        cases: vec![Contested {
            name: format!("{} upserts", counts[1]),
            better: Better::Lower,
            contenders: vec![long, short],
        }],
    })
}

async fn samples(args: &Args, directory: PathBuf, [early, late]: [i64; 2]) -> Result<[Sample; 2]> {
    let mut cluster = Cluster::start(&args.binary, &directory, &[]).await?;
    let leader = cluster.leader().await?;
    let lake = cluster.lake(leader).await?;
    keyed::create(lake.clone()).await?;
    let sample_after = async |upserts: i64| {
        let write = async |writer: i64| {
            let mut upsert = keyed::upserts(lake.clone(), writer * 20);
            for _ in 0..upserts / WRITERS {
                upsert().await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..WRITERS).map(write)).await?;
        let (mut read, mut times) = (keyed::reads(lake.clone()), Vec::new());
        for _ in 0..READS_PER_SAMPLE {
            let begun = Instant::now();
            read().await?;
            times.push(begun.elapsed().as_secs_f64() * 1e3);
        }
        anyhow::Ok(Sample::of(median(&times).context("no read")?))
    };
    Ok([sample_after(early).await?, sample_after(late - early).await?])
}
