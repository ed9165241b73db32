//! Cloning a table of many files, and following a table that is written to.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{ChangeFeed, Node, RegisterOptions};
use alluvium_stdx::{Clock as _, Prng, SystemClock};
use anyhow::{Context as _, Result, ensure};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch};
use arrow::datatypes::UInt64Type;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::node::{DATASET, caller, copy_tree, execute, flights, open, part, runtime, with_ids};
use crate::sample::{Params, Sample};
use crate::stats::{median, percentile};

const CLONES: usize = 5;
const WRITE_ROWS: usize = 50;
const WRITE_EVERY_MS: u64 = 10;

/// Creates a table with one row in each file.
pub(super) fn fill(params: &Params) -> Result<Sample> {
    let files = params.number("files")?;
    let row = |id| RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from(vec![id])) as _)]);
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let options = RegisterOptions::keyed(&["id"]);
        node.register(&caller(), DATASET, row(0)?.schema(), options).await?;
        execute(&node, &format!("ALTER TABLE {DATASET} SET (auto_compact = false)")).await?;
        for id in 0..i64::try_from(files)? {
            node.append(&caller(), DATASET, vec![row(id)?]).await?;
            node.seal(&caller(), DATASET).await?;
        }
        let found = node.dataset(DATASET, None).await?.files;
        ensure!(found == files, "the table has {found} files, not {files}");
        node.shutdown().await?;
        Ok(Sample::of(0.0))
    })
}

pub(super) fn clone(params: &Params) -> Result<Sample> {
    let (clock, mut times) = (SystemClock::new(), Vec::new());
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        for _ in 0..CLONES {
            let begin = clock.monotonic_ns();
            execute(&node, &format!("CREATE TABLE copy CLONE {DATASET}")).await?;
            times.push((clock.monotonic_ns() - begin) as f64 / 1e6);
            let files = node.dataset("copy", None).await?.files;
            ensure!(files == params.number("files")?, "the clone has {files} files");
            execute(&node, "DROP TABLE copy PURGE").await?;
        }
        node.shutdown().await?;
        Ok(Sample::of(median(&times).context("it is cloned")?))
    })
}

fn data_files(directory: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("_delta_log") {
            data_files(&path, found)?;
        } else if path.extension().is_some_and(|it| it == "parquet") {
            found.push(path);
        }
    }
    Ok(())
}

pub(super) fn link(params: &Params) -> Result<Sample> {
    let (clock, mut files, mut times) = (SystemClock::new(), Vec::new(), Vec::new());
    data_files(&params.directory()?, &mut files)?;
    for round in 0..CLONES {
        let target = Path::new(params.text("scratch")?).join(round.to_string());
        let begin = clock.monotonic_ns();
        std::fs::create_dir(&target)?;
        for (number, file) in files.iter().enumerate() {
            std::fs::hard_link(file, target.join(number.to_string()))?;
        }
        std::fs::File::open(&target)?.sync_all()?;
        times.push((clock.monotonic_ns() - begin) as f64 / 1e6);
    }
    Ok(Sample::of(median(&times).context("they are linked")?))
}

/// Returns the rows of each write. No two writes have a key in common.
fn writes(params: &Params) -> Result<Vec<RecordBatch>> {
    let (flights, rows) = (flights(params)?, params.number("rows")?);
    let count = params.number("millis")? / WRITE_EVERY_MS;
    let (is_update, mut prng) = (params.text("writes")? == "updates", Prng::from_seed(1));
    let stride = rows / WRITE_ROWS as u64;
    let batch = |number: u64| {
        let first = i64::try_from(rows + number * WRITE_ROWS as u64)?;
        let batch = with_ids(&part(&flights, WRITE_ROWS, usize::try_from(number)?), first)?;
        if !is_update {
            return Ok(batch);
        }
        let id = |nth| {
            i64::try_from(nth * stride + prng.below((stride / count).max(1)) * count + number)
        };
        let ids = (0..WRITE_ROWS as u64).map(id).collect::<Result<Vec<_>, _>>()?;
        let mut columns = batch.columns().to_vec();
        columns[0] = Arc::new(Int64Array::from(ids)) as ArrayRef;
        Ok(RecordBatch::try_new(batch.schema(), columns)?)
    };
    (0..count).map(batch).collect()
}

/// Returns when the last change of each index arrived.
async fn consume(
    node: &Node,
    (mut feed, mut left): (ChangeFeed, usize),
    clock: &SystemClock,
) -> Result<BTreeMap<u64, u64>> {
    let mut arrived = BTreeMap::new();
    while 0 < left {
        let Some(rows) = node.next_changes(&mut feed).await?.rows else { continue };
        left = left.checked_sub(rows.num_rows()).context("the feed has too many changes")?;
        let (now, indexes) = (clock.monotonic_ns(), rows.column(1).as_primitive::<UInt64Type>());
        arrived.extend(indexes.values().iter().map(|index| (*index, now)));
    }
    Ok(arrived)
}

/// Writes at a fixed rate, and measures until the consumer has each write, or else its response.
pub(super) fn follow(params: &Params, has_consumer: bool) -> Result<Sample> {
    let (writes, clock) = (writes(params)?, SystemClock::new());
    let changes_per_row = if params.text("writes")? == "updates" { 2 } else { 1 };
    let changes = if has_consumer { writes.len() * WRITE_ROWS * changes_per_row } else { 0 };
    let directory = Path::new(params.text("scratch")?).join("node");
    copy_tree(&params.directory()?, &directory)?;
    runtime()?.block_on(async {
        let (opened, mut feed) = (open(&directory).await?, ChangeFeed::new(DATASET, None));
        opened.next_changes(&mut feed).await?;
        let (start, node, clock) = (clock.monotonic_ns(), &opened, &clock);
        let write = |(number, rows): (u64, RecordBatch)| async move {
            let due = start + number * WRITE_EVERY_MS * 1_000_000;
            tokio::time::sleep(Duration::from_nanos(due.saturating_sub(clock.monotonic_ns())))
                .await;
            let written = match changes_per_row {
                1 => node.append(&caller(), DATASET, vec![rows]).await?,
                _ => node.upsert(&caller(), DATASET, vec![rows]).await?,
            };
            anyhow::Ok((written.index.0, due, clock.monotonic_ns()))
        };
        let writing = stream::iter((0..).zip(writes)).map(write).buffered(16).try_collect();
        let (written, arrived): (Vec<_>, _) =
            tokio::try_join!(writing, consume(node, (feed, changes), clock))?;
        let seconds = (clock.monotonic_ns() - start) as f64 / 1e9;
        opened.shutdown().await?;
        let lag = |(index, due, done): &(u64, u64, u64)| arrived.get(index).unwrap_or(done) - due;
        let mut lags: Vec<u64> = written.iter().map(lag).collect();
        lags.sort_unstable();
        let ms =
            |per_mille| percentile(&lags, per_mille).map(|ns| ns as f64 / 1e6).context("no write");
        let rate = (lags.len() * WRITE_ROWS) as f64 / seconds;
        Ok(Sample::of(ms(990)?).and("median", ms(500)?).and("rate", rate))
    })
}
