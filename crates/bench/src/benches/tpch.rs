//! The queries of TPC-H and TPC-DS. Nothing is timed until all contenders return the same results.

use std::sync::LazyLock;

use anyhow::Result;

use super::READS;
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;

/// The keys of the queries' times in a sample, and those keys with their headings.
static KEYS: LazyLock<Vec<String>> =
    LazyLock::new(|| (1..=99).map(|it| format!("q{it}")).collect());
static QUERIES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let others = KEYS[1..].iter().map(|key| (key.as_str(), &key[1..]));
    [("q1", "query 1")].into_iter().chain(others).collect()
});

#[derive(Debug, Clone, Copy)]
pub(super) enum Workload {
    TpchTenth,
    TpchOne,
    TpchTen,
    Tpcds,
}

struct QuerySet {
    peer: &'static str,
    count: usize,
    /// Against DuckDB.
    goal: Option<f64>,
    repeats_max: u64,
    engines: &'static [&'static str],
    note: &'static str,
}

const TPCH: QuerySet = QuerySet {
    peer: "tpch.py",
    count: 22,
    goal: Some(0.75),
    repeats_max: u64::MAX,
    engines: &["alluvium", "datafusion"],
    note: note(),
};
const TPCH_LARGE: QuerySet = QuerySet {
    engines: &["alluvium"],
    repeats_max: 1,
    note: "The method is that of `tpch`, with one warm run of each query. Alluvium has its default \
           of 1 GiB for a query, and DuckDB most of the machine's memory.",
    goal: None,
    ..TPCH
};
const TPCDS: QuerySet = QuerySet {
    peer: "tpcds.py",
    count: 99,
    goal: Some(0.7),
    repeats_max: u64::MAX,
    engines: &["alluvium"],
    note: "The method is that of `tpch`, with tables that have no keys. `tpcgen-cli` generates the \
           rows, and the queries are those of DuckDB's `tpcds` extension. Results are compared in \
           any row order. Alluvium has its default of 1 GiB for a query.",
};

pub(super) fn run(harness: &Harness, workload: Workload) -> Result<Section> {
    let [tenth, one, ten, tpcds] = harness.plan.tpch_scales;
    let (title, scale, set) = match workload {
        Workload::TpchTenth => ("tpch: the 22 queries of TPC-H at scale 0.1", tenth, &TPCH),
        Workload::TpchOne => ("tpch-1: the 22 queries of TPC-H at scale 1", one, &TPCH),
        Workload::TpchTen => ("tpch-10: the 22 queries of TPC-H at scale 10", ten, &TPCH_LARGE),
        Workload::Tpcds => ("tpcds: the 99 queries of TPC-DS at scale 1", tpcds, &TPCDS),
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let directory = harness.scratch.fresh()?;
    let params = |work: &str| {
        Params::new(work)
            .path("dir", &directory)
            .with("scale", scale)
            .with("threads", threads)
            .with("repeats", harness.plan.tpch_repeats.min(set.repeats_max))
            .with("engines", set.engines.join(","))
    };
    let case = case(set, scale, &params);
    Ok(Section {
        title,
        note: set.note.to_owned(),
        figure: "ms, all warm",
        extras: &[("cold", "ms, all cold")],
        details: &QUERIES[..set.count],
        cases: vec![match prepare(harness, set, &params) {
            Ok(None) => harness.contest(case),
            Ok(Some(missing)) => case.unmeasured(Outcome::Absent(missing)),
            Err(error) => case.unmeasured(Outcome::Failed(format!("{error:#}"))),
        }],
    })
}

const fn note() -> &'static str {
    "Rows are loaded through the log and sealed into files. DuckDB and plain DataFusion \
     (Alluvium's version, with the same number of partitions) read the same files. The results of \
     Alluvium and DataFusion are first compared with DuckDB's, value by value, and nothing is \
     timed if they differ. The figure is the sum of each query's warm median; the second table \
     lists them in milliseconds. Cold is each query's first run in the process, with a warm page \
     cache."
}

fn case(set: &QuerySet, scale: &str, params: &impl Fn(&str) -> Params) -> Case {
    let ask = |engine: &str| params("tpch-ask").with("engine", engine);
    let mut contenders = vec![
        Contender::own("Alluvium", READS, ask("alluvium")),
        Contender {
            goal: set.goal,
            ..Contender::python("DuckDB", READS, set.peer, params("tpch-ask"))
        },
    ];
    if set.engines.contains(&"datafusion") {
        contenders
            .push(Contender::own("limit: plain DataFusion", READS, ask("datafusion")).goal(1.0));
    }
    Case { name: format!("scale {scale}"), better: Better::Lower, contenders }
}

/// Makes the rows, puts them into a node, and compares all answers; returns what is not installed.
fn prepare(
    harness: &Harness,
    set: &QuerySet,
    params: &impl Fn(&str) -> Params,
) -> Result<Option<String>> {
    if let Some(missing) = harness.prepare(Run::Python(set.peer, params("tpch-generate")))? {
        return Ok(Some(missing));
    }
    harness.prepare(Run::Own(params("tpch-fill")))?;
    for engine in set.engines {
        harness.prepare(Run::Own(params("tpch-answers").with("engine", engine)))?;
    }
    harness.prepare(Run::Python(set.peer, params("tpch-compare")))
}
