//! Reading rows from an embedded node, and what loopback alone would give.
//!
//! Invariant: rows are read to the last and dropped; nobody keeps an answer.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;

use alluvium_engine::{Node, SqlOptions};
use alluvium_stdx::{Clock as _, Prng, SystemClock, spawn};
use anyhow::{Context as _, Result, ensure};
use arrow::ipc::writer::StreamWriter;
use futures::{FutureExt as _, TryStreamExt as _};

use super::node::{DATASET, caller, flights, open, part, runtime, with_ids};
use crate::closed_loop::{self, AsyncWork};
use crate::plan::MIB;
use crate::sample::{Params, Sample};
use crate::stats::median;

/// Bytes of a flight as Arrow has it: four numbers, and two texts of three letters with an offset each.
const ROW_BYTES: u64 = 4 * 8 + 2 * (3 + 4);

/// Returns the rate of reading `rows` rows, of which the first time was not warm.
pub(super) fn megabytes_per_second(rows: u64, times_ms: &[f64]) -> Result<Sample> {
    let (_, warm) = times_ms.split_first().context("they are read at least once")?;
    let middle = median(warm).context("they are read again")?;
    Ok(Sample::of((rows * ROW_BYTES) as f64 / 1e3 / middle))
}

/// Runs statements that change something.
pub(super) fn execute(params: &Params) -> Result<Sample> {
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        for text in params.text("statements")?.split(';') {
            let done = Box::pin(node.execute(&caller(), text)).await;
            done.with_context(|| format!("execute `{text}`"))?;
        }
        node.shutdown().await?;
        Ok(Sample::of(0.0))
    })
}

/// Reads all rows of an answer once and then `repeats` times; the figure is the median of the latter.
pub(super) fn scan(params: &Params) -> Result<Sample> {
    let (rows, times) = read_again(params, params.text("query")?)?;
    let (cold, warm) = times.split_first().context("it is read at least once")?;
    let sample = Sample::of(median(warm).context("it is read again")?).and("cold", *cold);
    Ok(match params.text("check")? {
        "yes" => sample.checked(format!("{rows} rows")),
        _ => sample,
    })
}

/// Reads all rows of the dataset, as the clients of the ports do.
pub(super) fn scan_megabytes(params: &Params) -> Result<Sample> {
    let expected = params.number("rows")?;
    let (rows, times) = read_again(params, &format!("SELECT * FROM {DATASET}"))?;
    ensure!(rows == expected, "received {rows} rows, expected {expected}");
    megabytes_per_second(rows, &times)
}

/// Returns the rows of an answer, and the milliseconds that each run took.
fn read_again(params: &Params, text: &str) -> Result<(u64, Vec<f64>)> {
    let clock = SystemClock::new();
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let (mut rows, mut times) = (0, Vec::new());
        for run in 0..=params.number("repeats")? {
            let begin = clock.monotonic_ns();
            let found = count(&node, text).await.with_context(|| format!("read `{text}`"))?;
            times.push((clock.monotonic_ns() - begin) as f64 / 1e6);
            ensure!(run == 0 || found == rows, "`{text}` had {rows} rows, then {found}");
            rows = found;
        }
        node.shutdown().await?;
        Ok((rows, times))
    })
}

/// Reads an answer to its end; returns its rows.
async fn count(node: &Node, text: &str) -> Result<u64> {
    let mut answer = node.sql(text, SqlOptions::default()).await?;
    let mut rows = 0;
    while let Some(batch) = answer.try_next().await? {
        rows += u64::try_from(batch.num_rows())?;
    }
    Ok(rows)
}

/// Asks for rows by their keys, as the clients of the ports do.
pub(super) fn points(params: &Params) -> Result<Sample> {
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let rows = params.number("rows")?;
        let works = (0..params.number("connections")?).map(|client| {
            let (node, mut chance) = (node.clone(), Prng::from_seed(client));
            let work: AsyncWork = Box::new(move || {
                let (node, key) = (node.clone(), chance.below(rows));
                async move {
                    let text = format!("SELECT * FROM {DATASET} WHERE id = {key}");
                    let found = count(&node, &text).await?;
                    ensure!(found == 1, "key {key} has {found} rows");
                    Ok(())
                }
                .boxed()
            });
            work
        });
        let measured = closed_loop::run_async(works.collect(), params.number("millis")?).await?;
        node.shutdown().await?;
        measured.sample(1)
    })
}

/// The limit: the same rows as one Arrow stream through loopback, made before.
#[expect(clippy::disallowed_methods, reason = "what TCP alone would give")]
pub(super) fn bare_tcp(params: &Params) -> Result<Sample> {
    let (rows, repeats) = (params.number("rows")?, params.number("repeats")?);
    let stream = Arc::new(encoded(params, rows)?);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("take a port")?;
    let (address, sent) = (listener.local_addr()?, Arc::clone(&stream));
    let send = move || {
        for _ in 0..=repeats {
            listener.accept()?.0.write_all(&sent)?;
        }
        anyhow::Ok(())
    };
    let sender = spawn::thread("bare-tcp", send)?;
    let clock = SystemClock::new();
    let (mut times, mut buffer) = (Vec::new(), vec![0; usize::try_from(MIB)?]);
    for _ in 0..=repeats {
        let begin = clock.monotonic_ns();
        let (mut from, mut received) = (TcpStream::connect(address)?, 0);
        loop {
            match from.read(&mut buffer)? {
                0 => break,
                read => received += read,
            }
        }
        times.push((clock.monotonic_ns() - begin) as f64 / 1e6);
        ensure!(received == stream.len(), "{received} of {} bytes came", stream.len());
    }
    sender.join().map_err(|_panic| anyhow::anyhow!("the sending thread panicked"))??;
    megabytes_per_second(rows, &times)
}

fn encoded(params: &Params, rows: u64) -> Result<Vec<u8>> {
    let flights = flights(params)?;
    let schema = with_ids(&flights.slice(0, 1), 0)?.schema();
    let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
    let (mut written, rows) = (0, usize::try_from(rows)?);
    while written < rows {
        let count = flights.num_rows().min(rows - written);
        writer.write(&with_ids(&part(&flights, count, 0), i64::try_from(written)?)?)?;
        written += count;
    }
    writer.finish()?;
    Ok(writer.into_inner()?)
}
