//! A stream table with many subscribers, a long backlog, or many streams.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_client::{Client, Delivery, Options, QueryOptions, Rows, WriteOptions};
use alluvium_engine::Node;
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_stdx::{Clock as _, Prng, SystemClock};
use anyhow::{Context as _, Result, bail, ensure};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, StringArray};
use arrow::compute::{cast, sum};
use arrow::datatypes::{DataType, Int64Type};
use arrow::ipc::reader::StreamReader;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::Streaming;
use tonic::transport::Channel;

use super::node::{caller, copy_tree, execute, open, runtime};
use super::served;
use crate::cluster::connect::connections;
use crate::plan::MIB;
use crate::sample::{Params, Sample, memory_bytes};
use crate::stats::percentile;

const TABLE: &str = "events";
const COLUMNS: &str = "stream BIGINT, version BIGINT, body TEXT, PRIMARY KEY (stream, version)";
const CONSUMER: &str = "projection";
const WRITES_IN_FLIGHT_MAX: usize = 16;
/// How long after the last write every subscriber must have it.
const DELIVERY_MAX: Duration = Duration::from_secs(30);
const CATCH_UP_MAX: Duration = Duration::from_secs(120);

fn create_table(is_stream_table: bool) -> String {
    match is_stream_table {
        true => format!("CREATE TABLE {TABLE} ({COLUMNS}) WITH (stream = 'on')"),
        false => format!("CREATE TABLE {TABLE} ({COLUMNS} ENFORCED)"),
    }
}

/// Returns one event for each stream, with a body of random hexadecimal digits.
fn events(
    params: &Params,
    streams: impl Iterator<Item = u64>,
    version: u64,
) -> Result<RecordBatch> {
    let streams = streams.map(i64::try_from).collect::<Result<Vec<_>, _>>()?;
    let (first, bytes) = (streams.first().context("no stream")?, params.number("bytes")?);
    let mut prng = Prng::from_seed(first.unsigned_abs() ^ (version << 32));
    let body = |_| -> String {
        let digits = |_| format!("{:016x}", prng.below(u64::MAX));
        (0..bytes / 16).map(digits).collect()
    };
    let bodies: ArrayRef = Arc::new(StringArray::from_iter_values(streams.iter().map(body)));
    let versions = Arc::new(Int64Array::from_value(i64::try_from(version)?, streams.len()));
    let streams = Arc::new(Int64Array::from(streams));
    let columns = [("stream", streams as _), ("version", versions as _), ("body", bodies)];
    Ok(RecordBatch::try_from_iter(columns)?)
}

fn integers(rows: &RecordBatch, name: &str) -> Result<Int64Array> {
    let column = rows.column_by_name(name).with_context(|| format!("no column `{name}`"))?;
    Ok(cast(column, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

fn url(params: &Params) -> Result<String> {
    Ok(format!("http://127.0.0.1:{}", params.number("port")?))
}

fn client(params: &Params) -> Result<Client> {
    Ok(Client::connect([url(params)?], Options::named("bench"))?)
}

fn seconds_since(clock: &SystemClock, begin_ns: u64) -> f64 {
    (clock.monotonic_ns() - begin_ns) as f64 / 1e9
}

/// Serves a new node to [`subscribe`].
pub(super) fn serve_subscribers(params: &Params) -> Result<Sample> {
    served::ask(&params.clone().path("dir", &Path::new(params.text("scratch")?).join("node")))
}

/// Appends at a fixed rate, and measures from the start of each write until each subscriber has it.
pub(super) fn subscribe(params: &Params) -> Result<Sample> {
    let (measured, clock) = (params.number("writes")?, Arc::new(SystemClock::new()));
    let (warm_up, subscribers) = (measured / 10 + 1, params.number("subscribers")?);
    let count = warm_up + measured;
    runtime()?.block_on(async {
        let client = client(params)?;
        let created = client.execute(&create_table(true), WriteOptions::default()).await?;
        let (name, cursor) = (TABLE.to_owned(), Some(created.index.0.to_string()));
        let request = v1::FollowChangesRequest { name, cursor, ..Default::default() };
        let channels = connections(&url(params)?, usize::try_from(subscribers)?).await?;
        let follow =
            async |channel: Channel| LakeClient::new(channel).follow_changes(request.clone()).await;
        let feeds = channels.into_iter().cycle().take(usize::try_from(subscribers)?).map(follow);
        let mut tasks = JoinSet::new();
        for feed in timeout(DELIVERY_MAX, try_join_all(feeds)).await.context("subscribe")?? {
            #[expect(clippy::disallowed_methods, reason = "the subscribers run at once")]
            tasks.spawn(arrivals(feed.into_inner(), count, Arc::clone(&clock)));
        }
        let writes = Box::pin(write_steadily(params, &client, count, &clock)).await?;
        let arrived = timeout(DELIVERY_MAX, tasks.join_all()).await;
        let (mut lags, skipped) = (Vec::new(), usize::try_from(warm_up)?);
        for arrivals in arrived.context("a subscriber lacks an event")? {
            let pairs = arrivals?.into_iter().zip(&writes).skip(skipped);
            lags.extend(pairs.map(|(arrived, write)| arrived - write.begin_ns));
        }
        let mut acknowledged: Vec<u64> = writes[skipped..].iter().map(|it| it.took_ns).collect();
        lags.sort_unstable();
        acknowledged.sort_unstable();
        let ms = |sorted: &[u64], per_mille| {
            percentile(sorted, per_mille).map(|ns| ns as f64 / 1e6).context("no write")
        };
        let sample = Sample::of(ms(&lags, 990)?).and("median", ms(&lags, 500)?);
        Ok(sample.and("write", ms(&acknowledged, 990)?))
    })
}

struct TimedWrite {
    begin_ns: u64,
    took_ns: u64,
}

/// Appends an event to each of `count` streams. A slow write does not delay the next.
async fn write_steadily(
    params: &Params,
    client: &Client,
    count: u64,
    clock: &SystemClock,
) -> Result<Vec<TimedWrite>> {
    let (start, every_ns) = (clock.monotonic_ns(), 1_000_000_000 / params.number("rate")?);
    let write = |number: u64| async move {
        let rows = Rows::kept(&[events(params, std::iter::once(number), 1)?])?;
        let wait = (start + number * every_ns).saturating_sub(clock.monotonic_ns());
        tokio::time::sleep(Duration::from_nanos(wait)).await;
        let begin_ns = clock.monotonic_ns();
        client.append(TABLE, rows, WriteOptions::default()).await?;
        anyhow::Ok(TimedWrite { begin_ns, took_ns: clock.monotonic_ns() - begin_ns })
    };
    stream::iter(0..count).map(write).buffered(WRITES_IN_FLIGHT_MAX).try_collect().await
}

/// Returns when the event of each stream arrived, and checks that each arrives once.
async fn arrivals(
    mut feed: Streaming<v1::ChangeBatch>,
    count: u64,
    clock: Arc<SystemClock>,
) -> Result<Vec<u64>> {
    let mut arrived = vec![None; usize::try_from(count)?];
    let mut left = count;
    while 0 < left {
        let message = feed.message().await?.context("the feed ended")?;
        let now = clock.monotonic_ns();
        if message.arrow_stream.is_empty() {
            continue;
        }
        for rows in StreamReader::try_new(&message.arrow_stream[..], None)? {
            for stream in integers(&rows?, "stream")?.values() {
                let slot =
                    arrived.get_mut(usize::try_from(*stream)?).context("an unknown event")?;
                ensure!(slot.replace(now).is_none(), "the event of stream {stream} arrived twice");
                left -= 1;
            }
        }
    }
    Ok(arrived.into_iter().flatten().collect())
}

/// Appends `rows` events in writes of `batch`, to the `streams` in turn, and seals them.
async fn load(node: &Node, params: &Params) -> Result<()> {
    let (streams, batch) = (params.number("streams")?, params.number("batch")?);
    for first in (0..params.number("rows")?).step_by(usize::try_from(batch)?) {
        let (stream, version) = (first % streams, first / streams + 1);
        let rows = events(params, stream..stream + batch, version)?;
        node.append(&caller(), TABLE, vec![rows]).await?;
    }
    node.seal(&caller(), TABLE).await?;
    Ok(())
}

/// Creates a consumer, and then its backlog.
pub(super) fn fill_backlog(params: &Params) -> Result<Sample> {
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        execute(&node, &create_table(true)).await?;
        execute(&node, &format!("CREATE CONSUMER {CONSUMER} FOR {TABLE}")).await?;
        load(&node, params).await?;
        node.compact(&caller(), TABLE).await?;
        node.shutdown().await?;
        Ok(Sample::of(0.0))
    })
}

/// The events that a reader has received.
#[derive(Debug, Default)]
struct Received {
    rows: u64,
    position_sum: i64,
}

impl Received {
    fn add(&mut self, rows: &RecordBatch) -> Result<()> {
        self.rows += u64::try_from(rows.num_rows())?;
        self.position_sum += sum(&integers(rows, "_position")?).unwrap_or_default();
        Ok(())
    }

    async fn follow(&mut self, client: &Client, expected: u64) -> Result<()> {
        let mut subscription = client.subscribe(CONSUMER, None);
        while self.rows < expected {
            let Delivery::Changes { rows, .. } = subscription.receive().await? else {
                bail!("the feed was interrupted")
            };
            rows.iter().try_for_each(|it| self.add(it))?;
        }
        Ok(())
    }

    async fn scan(&mut self, client: &Client) -> Result<()> {
        let sql = format!("SELECT *, _position FROM {TABLE}");
        let mut result = client.query(&sql, QueryOptions::default()).await?;
        while let Some(rows) = result.try_next().await? {
            self.add(&rows)?;
        }
        Ok(())
    }
}

/// Reads all events once, through the consumer or with a query.
pub(super) fn catch_up(params: &Params) -> Result<Sample> {
    let (expected, clock) = (params.number("rows")?, SystemClock::new());
    runtime()?.block_on(async {
        let (client, mut received) = (client(params)?, Received::default());
        client.query_all("SELECT 1", QueryOptions::default()).await?;
        let begin_ns = clock.monotonic_ns();
        let read = Box::pin(async {
            match params.text("reader")? {
                "consumer" => received.follow(&client, expected).await,
                "scan" => received.scan(&client).await,
                unknown => bail!("unknown reader `{unknown}`"),
            }
        });
        let outcome = timeout(CATCH_UP_MAX, read).await;
        let (seconds, Received { rows, position_sum }) =
            (seconds_since(&clock, begin_ns), received);
        outcome.with_context(|| format!("only {rows} events in {CATCH_UP_MAX:?}"))??;
        ensure!(rows == expected, "received {rows} events, expected {expected}");
        let sample = Sample::of(seconds).and("rate", rows as f64 / seconds);
        Ok(sample.checked(position_sum.to_string()))
    })
}

fn resident_mebibytes() -> Result<f64> {
    Ok(memory_bytes("self", "VmRSS:")? as f64 / MIB as f64)
}

/// Returns the size of a node's newest snapshot.
fn snapshot_mebibytes(directory: &Path) -> Result<f64> {
    let entries = std::fs::read_dir(directory.join("snapshots"))?;
    let paths = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    let snapshots = paths.iter().filter(|path| path.extension().is_some_and(|it| it == "alvs"));
    Ok(snapshots.max().context("the node has no snapshot")?.metadata()?.len() as f64 / MIB as f64)
}

/// Loads one event for each stream, and takes a snapshot.
pub(super) fn load_streams(params: &Params) -> Result<Sample> {
    let (directory, clock) = (params.directory()?, SystemClock::new());
    runtime()?.block_on(async {
        let node = open(&directory).await?;
        execute(&node, &create_table(params.text("stream")? == "on")).await?;
        let begin_ns = clock.monotonic_ns();
        load(&node, params).await?;
        let seconds = seconds_since(&clock, begin_ns);
        let sample = Sample::of(resident_mebibytes()?).and("seconds", seconds);
        let begin_ns = clock.monotonic_ns();
        // No public function takes a snapshot while the log is short.
        alluvium_engine::internals::trigger_snapshot(&node).await?;
        let sample = sample.and("snapshot seconds", seconds_since(&clock, begin_ns));
        node.shutdown().await?;
        Ok(sample.and("snapshot", snapshot_mebibytes(&directory)?))
    })
}

/// Opens a copy of what [`load_streams`] left, and appends to evenly spaced streams.
pub(super) fn reopen_streams(params: &Params) -> Result<Sample> {
    let (streams, clock) = (params.number("streams")?, SystemClock::new());
    let spacing = usize::try_from(streams / params.number("appended")?)?;
    let directory = Path::new(params.text("scratch")?).join("node");
    copy_tree(&params.directory()?, &directory)?;
    runtime()?.block_on(async {
        let (rows, begin_ns) =
            (events(params, (0..streams).step_by(spacing), 2)?, clock.monotonic_ns());
        let node = open(&directory).await?;
        node.append(&caller(), TABLE, vec![rows]).await?;
        let seconds = seconds_since(&clock, begin_ns);
        let sample = Sample::of(resident_mebibytes()?).and("seconds", seconds);
        node.shutdown().await?;
        Ok(sample)
    })
}
