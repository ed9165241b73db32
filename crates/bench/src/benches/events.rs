//! The workloads of an event table: an application's small statements, and analytical queries.

use std::sync::LazyLock;

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Contested, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

type Details = Vec<(&'static str, &'static str)>;

static STATEMENTS: LazyLock<Details> =
    LazyLock::new(|| names(include_str!("../../peers/application.sql")));
static QUERIES: LazyLock<Details> =
    LazyLock::new(|| names(include_str!("../../peers/analytics.sql")));

/// Returns the comments of a workload, each of which names the SQL below it.
fn names(workload: &'static str) -> Details {
    workload.lines().filter_map(|line| line.strip_prefix("-- ")).map(|name| (name, name)).collect()
}

fn rows(harness: &Harness) -> u64 {
    if harness.plan.quick { 2_000 } else { 2 * harness.plan.sql_rows }
}

fn params(harness: &Harness, work: &str) -> Result<Params> {
    Ok(Params::new(work).path("binary", &beside("alluvium")?).with("rows", rows(harness)))
}

fn contest(harness: &Harness, better: Better, contenders: Vec<Contender>) -> Result<Contested> {
    let case = Case { name: format!("{} rows", rows(harness)), better, contenders };
    Ok(match beside("alluvium")?.exists() {
        true => harness.contest(case),
        false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
    })
}

pub(super) fn application(harness: &Harness) -> Result<Section> {
    let (seconds, clients) =
        (harness.plan.millis.div_ceil(1_000), if harness.plan.quick { 1 } else { 8 });
    let of = |name, work| -> Result<_> {
        let params = params(harness, work)?.with("clients", clients).with("seconds", seconds);
        Ok(Contender::python(name, SYNCED, "application.py", params))
    };
    let contenders = vec![of("Alluvium", "alluvium")?, of("PostgreSQL", "postgres")?];
    Ok(Section {
        title: "application: the statements of an event-sourced application",
        note: format!(
            "Both servers have the tables, keys and indexes of `crates/bench/peers/application.sql`, \
             and enforce them. {clients} pgbench clients send each prepared statement for \
             {seconds} s, after a warm-up of the same length. The result cache is off. The figure is the \
             geometric mean of the rates in the second table. Failed transactions are serialization \
             failures, and are not in the rates. PostgreSQL's peak memory is that of its postmaster."
        ),
        figure: "transactions/s",
        extras: &[("failed", "failed")],
        details: &STATEMENTS,
        cases: vec![contest(harness, Better::Higher, contenders)?],
    })
}

pub(super) fn analytics(harness: &Harness) -> Result<Section> {
    let repeats = if harness.plan.quick { 1 } else { 3 };
    let of = |name, work| -> Result<_> {
        let params = params(harness, work)?.with("repeats", repeats);
        Ok(Contender::python(name, READS, "analytics.py", params))
    };
    let contenders = vec![of("Alluvium", "alluvium")?, of("DuckDB", "duckdb")?.goal(1.0)];
    Ok(Section {
        title: "analytics: queries on events with a JSON payload",
        note: format!(
            "The rows and queries are in `crates/bench/peers/analytics.sql`. Alluvium reads a \
             compacted table over the PostgreSQL protocol, with its result cache off. DuckDB reads a \
             Parquet file of its own with Zstandard, in the client's process. Every result must equal \
             DuckDB's. The second table has each query's median of {repeats} runs, and the figure \
             is their geometric mean."
        ),
        figure: "ms",
        extras: &[],
        details: &QUERIES,
        cases: vec![contest(harness, Better::Lower, contenders)?],
    })
}
