//! The workloads of an event table: an application's small statements, and analytical queries.

use std::sync::LazyLock;

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;
use crate::subprocess::beside;

const WRITES_PER_SECOND: u64 = 300;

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

fn params(work: &str, rows: u64) -> Result<Params> {
    Ok(Params::new(work).path("binary", &beside("alluvium")?).with("rows", rows))
}

fn case(rows: u64, better: Better, contenders: Vec<Contender>) -> Case {
    Case { name: format!("{rows} rows"), better, contenders }
}

/// Returns the number of pgbench's clients, and the seconds for each statement.
fn clients(harness: &Harness) -> (u64, u64) {
    (if harness.plan.quick { 1 } else { 8 }, harness.plan.millis.div_ceil(1_000))
}

fn client_params(harness: &Harness, work: &str, rows: u64) -> Result<Params> {
    let (clients, seconds) = clients(harness);
    Ok(params(work, rows)?.with("clients", clients).with("seconds", seconds))
}

fn server(name: &'static str, params: Params) -> Contender {
    Contender::python(name, SYNCED, "application.py", params)
}

pub(super) fn application(harness: &Harness) -> Result<Section> {
    let ((clients, seconds), rows) = (clients(harness), rows(harness));
    let contenders = vec![
        server("Alluvium", client_params(harness, "alluvium", rows)?),
        server("PostgreSQL", client_params(harness, "postgres", rows)?).goal(0.5),
    ];
    Ok(Section {
        title: "application: the statements of an event-sourced application",
        note: format!(
            "Both servers have the tables, keys and indexes of `crates/bench/peers/application.sql`, \
             and enforce them. {clients} pgbench clients send each prepared statement for \
             {seconds} s, after a warm-up of the same length, which is repeated while Alluvium builds \
             an index. The result cache is off. The figure is the \
             geometric mean of the rates in the second table. Failed transactions are serialization \
             failures, and are not in the rates. PostgreSQL's peak memory is that of its postmaster."
        ),
        figure: "transactions/s",
        extras: &[("failed", "failed")],
        details: &STATEMENTS,
        cases: vec![harness.contest_with_binary(case(rows, Better::Higher, contenders))?],
    })
}

pub(super) fn stress(harness: &Harness) -> Result<Section> {
    let (rows, rate) = (rows(harness), if harness.plan.quick { 5 } else { WRITES_PER_SECOND });
    let against_plain = |name: String, params, plain| -> Result<_> {
        let plain = server(plain, client_params(harness, "alluvium", rows)?).goal(0.5);
        let contenders = vec![server("Alluvium", params), plain];
        harness.contest_with_binary(Case { name, better: Better::Higher, contenders })
    };
    let large = client_params(harness, "alluvium", 10 * rows)?.with("memory", "2GiB");
    let busy = client_params(harness, "alluvium", rows)?.with("writes", rate);
    Ok(Section {
        title: "stress: the same statements on larger tables, and beside writes",
        note: format!(
            "As `application`, with one more second of warm-up for each five million rows. The \
             larger node has `--memory 2GiB`, which does not limit the page \
             cache. The writes are {rate} of the three-statement transactions a second, from two more \
             clients. The time of the warm-ups includes building the runs of the ordered index."
        ),
        figure: "transactions/s",
        extras: &[("failed", "failed"), ("warming", "warm-ups, s")],
        details: &STATEMENTS,
        cases: vec![
            against_plain(format!("{} rows", 10 * rows), large, "Alluvium, a tenth of the rows")?,
            against_plain("beside writes".to_owned(), busy, "Alluvium, without them")?,
        ],
    })
}

pub(super) fn analytics(harness: &Harness) -> Result<Section> {
    let repeats = if harness.plan.quick { 1 } else { 3 };
    let of = |name, work| -> Result<_> {
        let params = params(work, rows(harness))?.with("repeats", repeats);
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
        cases: vec![harness.contest_with_binary(case(rows(harness), Better::Lower, contenders))?],
    })
}
