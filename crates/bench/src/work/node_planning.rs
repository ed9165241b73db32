//! A query for one row, in a node with few or many datasets.

use alluvium_engine::{RegisterOptions, SqlOptions};
use alluvium_stdx::{Clock as _, Prng, SystemClock};
use anyhow::{Context as _, Result, ensure};
use arrow::record_batch::RecordBatch;
use futures::{TryStreamExt as _, stream};

use super::node::{DATASET, caller, flights, open, runtime, with_ids};
use crate::sample::{Params, Sample};
use crate::stats::median;

/// Rows of the dataset that is asked.
const ROWS: usize = 60_000;
/// Datasets that are registered side by side.
const AT_ONCE: usize = 64;

pub(super) fn fill(params: &Params) -> Result<Sample> {
    let rows = with_ids(&flights(params)?.slice(0, ROWS), 0)?;
    let datasets = params.number("datasets")?;
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let keyed = || RegisterOptions::keyed(&["id"]);
        node.register(&caller(), DATASET, rows.schema(), keyed()).await?;
        node.append(&caller(), DATASET, vec![rows.clone()]).await?;
        node.seal(&caller(), DATASET).await?;
        let register = |number: u64| {
            let (node, schema, options) = (node.clone(), rows.schema(), keyed());
            async move {
                let name = format!("{DATASET}_{number}");
                let registered = node.register(&caller(), &name, schema, options).await;
                registered.with_context(|| format!("register `{name}`"))?;
                anyhow::Ok(())
            }
        };
        let others = stream::iter((1..datasets).map(anyhow::Ok));
        others.try_for_each_concurrent(AT_ONCE, register).await?;
        node.shutdown().await?;
        Ok(Sample::of(0.0))
    })
}

pub(super) fn ask(params: &Params) -> Result<Sample> {
    let clock = SystemClock::new();
    let mut keys = Prng::from_seed(1);
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let (mut planned, mut answered) = (Vec::new(), Vec::new());
        for _ in 0..params.number("questions")? {
            let key = keys.below(u64::try_from(ROWS)?);
            let text = format!("SELECT * FROM {DATASET} WHERE id = {key}");
            let begin = clock.monotonic_ns();
            let answer = node.sql(&text, SqlOptions::default()).await?;
            planned.push((clock.monotonic_ns() - begin) as f64 / 1e3);
            let answer = answer.collect().await?;
            answered.push((clock.monotonic_ns() - begin) as f64 / 1e3);
            let found: usize = answer.iter().map(RecordBatch::num_rows).sum();
            ensure!(found == 1, "key {key} has {found} rows");
        }
        node.shutdown().await?;
        let middle = |times: &[f64]| median(times).context("something is asked");
        Ok(Sample::of(middle(&planned)?).and("answer", middle(&answered)?))
    })
}
