//! TPC-H and TPC-DS: the rows put into a node, and its queries asked of the node or of DataFusion alone.
//!
//! `peers/tpch.py` makes the rows and compares the answers. Invariant: all contenders read the same files.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_engine::{Node, RegisterOptions, SqlOptions};
use alluvium_ingest::Source;
use alluvium_stdx::{Clock as _, SystemClock};
use anyhow::{Context as _, Result, bail, ensure};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use arrow::record_batch::RecordBatch;
use datafusion::prelude::{ParquetReadOptions, SessionConfig, SessionContext};
use serde::Deserialize;

use super::node::{caller, open, runtime};
use crate::sample::{Params, Sample};
use crate::stats::median;

/// Between two looks at whether all rows are in files, and how often it is looked.
const LOOK_AGAIN: Duration = Duration::from_millis(100);
const LOOKS_MAX: u32 = 6_000;

/// What the peer says of the tables that it made.
#[derive(Debug, Deserialize)]
struct Told {
    /// Key columns of each table.
    tables: BTreeMap<String, Vec<String>>,
    questions: Vec<String>,
    #[serde(default)]
    has_nulls: bool,
}

impl Told {
    fn read(directory: &Path) -> Result<Self> {
        let path = directory.join("told.json");
        let text = std::fs::read_to_string(&path);
        let text = text.with_context(|| format!("read {}", path.display()))?;
        serde_json::from_str(&text).with_context(|| format!("parse {}", path.display()))
    }
}

/// Puts all rows into a node, seals them, and leaves a link to each table's files in `tables`.
pub(super) fn fill(params: &Params) -> Result<Sample> {
    let directory = params.directory()?;
    let links = directory.join("tables");
    std::fs::create_dir(&links).context("make the directory of links")?;
    runtime()?.block_on(async {
        let node = open(&directory.join("node")).await?;
        let Told { tables, has_nulls, .. } = Told::read(&directory)?;
        for (table, key) in &tables {
            let rows = directory.join(format!("generated/{table}.parquet"));
            load(&node, table, key, has_nulls, rows)
                .await
                .with_context(|| format!("load `{table}`"))?;
            let files = sealed(&node, table, &directory.join("node")).await;
            let files = files.with_context(|| format!("seal `{table}`"))?;
            std::os::unix::fs::symlink(files, links.join(table)).context("link the files")?;
        }
        node.shutdown().await?;
        Ok(Sample::of(0.0))
    })
}

async fn load(
    node: &Node,
    table: &str,
    key: &[String],
    has_nulls: bool,
    rows: PathBuf,
) -> Result<()> {
    let mut is_registered = false;
    for batch in alluvium_ingest::open(&Source::at(rows), None)? {
        let batch = batch?;
        if !is_registered {
            let key: Vec<&str> = key.iter().map(String::as_str).collect();
            let schema = columns(&batch, has_nulls);
            node.register(&caller(), table, schema, RegisterOptions::keyed(&key)).await?;
            is_registered = true;
        }
        node.append(&caller(), table, vec![batch]).await?;
    }
    ensure!(is_registered, "there are no rows");
    Ok(())
}

fn columns(batch: &RecordBatch, has_nulls: bool) -> SchemaRef {
    let schema = batch.schema();
    let fields = schema.fields().iter();
    let fields = fields.map(|field| Field::new(field.name(), field.data_type().clone(), has_nulls));
    Schema::new(fields.collect::<Vec<_>>()).into()
}

/// Waits until all rows of a table are in files; returns the directory that has these and no other.
async fn sealed(node: &Node, table: &str, directory: &Path) -> Result<PathBuf> {
    node.seal(&caller(), table).await?;
    let mut looks = 0;
    let told = loop {
        let told = node.dataset(table, None).await?;
        if told.deltas == 0 {
            break told;
        }
        looks += 1;
        ensure!(looks < LOOKS_MAX, "{} rows are in no file yet", told.delta_rows);
        tokio::time::sleep(LOOK_AGAIN).await;
    };
    let (id, incarnation) = (told.dataset.id, told.dataset.incarnation);
    let files = directory.join(format!("buckets/local/data/{id}/{incarnation}"));
    let files = files.canonicalize().with_context(|| format!("find {}", files.display()))?;
    let found = std::fs::read_dir(&files)?.collect::<Result<Vec<_>, _>>()?;
    let found = found.iter().filter(|file| file.path().extension().is_some_and(|e| e == "parquet"));
    let found = u64::try_from(found.count())?;
    ensure!(found == told.files, "{found} files in {}, expected {}", files.display(), told.files);
    Ok(files)
}

/// Who is asked.
enum Engine {
    Alluvium(Node),
    DataFusion(SessionContext),
}

impl Engine {
    async fn open(params: &Params, told: &Told) -> Result<Self> {
        let directory = params.directory()?;
        match params.text("engine")? {
            "alluvium" => Ok(Self::Alluvium(open(&directory.join("node")).await?)),
            "datafusion" => {
                let threads = usize::try_from(params.number("threads")?)?;
                let config = SessionConfig::new().with_target_partitions(threads);
                let context = SessionContext::new_with_config(config);
                for table in told.tables.keys() {
                    let files = directory.join("tables").join(table).canonicalize()?;
                    let files = format!("{}/", files.display());
                    let options = ParquetReadOptions::default();
                    let registered = context.register_parquet(table.as_str(), files, options);
                    let registered = Box::pin(registered).await;
                    registered.with_context(|| format!("register `{table}`"))?;
                }
                Ok(Self::DataFusion(context))
            }
            unknown => bail!("unknown engine `{unknown}`"),
        }
    }

    async fn answer(&self, question: &str) -> Result<Vec<RecordBatch>> {
        match self {
            Self::Alluvium(node) => {
                Ok(node.sql(question, SqlOptions::default()).await?.collect().await?)
            }
            Self::DataFusion(context) => {
                let rows = Box::pin(context.sql(question)).await?;
                Ok(Box::pin(rows.collect()).await?)
            }
        }
    }

    async fn close(self) -> Result<()> {
        match self {
            Self::Alluvium(node) => Ok(node.shutdown().await?),
            Self::DataFusion(_) => Ok(()),
        }
    }
}

/// Writes each answer as a file, for the peer to compare; an answer without rows has none.
pub(super) fn write_answers(params: &Params) -> Result<Sample> {
    let directory = params.directory()?;
    let answers = directory.join(format!("answers-{}", params.text("engine")?));
    std::fs::create_dir(&answers).context("create the results directory")?;
    let told = Told::read(&directory)?;
    runtime()?.block_on(async {
        let engine = Engine::open(params, &told).await?;
        for (number, question) in (1..).zip(&told.questions) {
            let answer = engine.answer(question).await;
            let answer = answer.with_context(|| format!("query {number}"))?;
            let Some(first) = answer.first() else { continue };
            let file = File::create(answers.join(format!("{number}.arrow")))?;
            let mut writer = StreamWriter::try_new(file, &first.schema())?;
            answer.iter().try_for_each(|batch| writer.write(batch))?;
            writer.finish()?;
        }
        engine.close().await?;
        Ok(Sample::of(0.0))
    })
}

/// Asks each query once cold and then `repeats` times; the figure is the sum of the warm medians.
pub(super) fn ask(params: &Params) -> Result<Sample> {
    let (repeats, clock) = (params.number("repeats")?, SystemClock::new());
    let told = Told::read(&params.directory()?)?;
    runtime()?.block_on(async {
        let engine = Engine::open(params, &told).await?;
        let (mut sample, mut rows) = (Sample::default(), Vec::new());
        let (mut cold, mut warm) = (0.0, 0.0);
        for (number, question) in (1..).zip(&told.questions) {
            let (mut times, mut found) = (Vec::new(), 0_usize);
            for _ in 0..=repeats {
                let begin = clock.monotonic_ns();
                let answer = engine.answer(question).await;
                let answer = answer.with_context(|| format!("query {number}"))?;
                times.push((clock.monotonic_ns() - begin) as f64 / 1e6);
                found = answer.iter().map(RecordBatch::num_rows).sum();
            }
            let (first, again) = times.split_first().context("it is asked at least once")?;
            let middle = median(again).context("it is asked again")?;
            sample = sample.and(&format!("q{number}"), middle);
            cold += first;
            warm += middle;
            rows.push(found.to_string());
        }
        engine.close().await?;
        let sample = Sample { value: warm, ..sample }.and("cold", cold);
        Ok(sample.checked(format!("{} rows", rows.join(", "))))
    })
}
