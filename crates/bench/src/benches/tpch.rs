//! The 22 queries of TPC-H. No time is taken before all contenders were found to give the same answers.

use anyhow::Result;

use super::READS;
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;

const PEER: &str = "tpch.py";

/// How many rows there are: at scale 1, six million items of orders.
#[derive(Debug, Clone, Copy)]
pub(super) enum Scale {
    Tenth,
    One,
}

pub(super) fn run(harness: &Harness, scale: Scale) -> Result<Section> {
    let [tenth, one] = harness.plan.tpch_scales;
    let (title, scale) = match scale {
        Scale::Tenth => ("tpch: the 22 queries of TPC-H at scale 0.1", tenth),
        Scale::One => ("tpch-1: the 22 queries of TPC-H at scale 1", one),
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let directory = harness.scratch.fresh()?;
    let params = |work: &str| {
        Params::new(work)
            .path("dir", &directory)
            .with("scale", scale)
            .with("threads", threads)
            .with("repeats", harness.plan.tpch_repeats)
    };
    let case = case(scale, &params);
    Ok(Section {
        title,
        note: note().to_owned(),
        figure: "ms, all warm",
        extras: &[("cold", "ms, all cold")],
        details: &QUERIES,
        cases: vec![match prepare(harness, &params) {
            Ok(None) => harness.contest(case),
            Ok(Some(missing)) => case.unmeasured(Outcome::Absent(missing)),
            Err(error) => case.unmeasured(Outcome::Failed(format!("{error:#}"))),
        }],
    })
}

fn note() -> &'static str {
    "Rows are loaded through the log and sealed into files. DuckDB and plain DataFusion \
     (Alluvium's version, with the same number of partitions) read the same files. The results of \
     Alluvium and DataFusion are first compared with DuckDB's, value by value, and nothing is \
     timed if they differ. The figure is the sum of each query's warm median; the second table \
     lists them in milliseconds. Cold is each query's first run in the process, with a warm page \
     cache."
}

fn case(scale: &str, params: &impl Fn(&str) -> Params) -> Case {
    let ask = |engine: &str| params("tpch-ask").with("engine", engine);
    Case {
        name: format!("scale {scale}"),
        better: Better::Lower,
        contenders: vec![
            Contender::own("Alluvium", READS, ask("alluvium")),
            Contender::python("DuckDB", READS, PEER, params("tpch-ask")).goal(0.83),
            Contender::own("limit: plain DataFusion", READS, ask("datafusion")).goal(1.0),
        ],
    }
}

/// Makes the rows, puts them into a node, and compares all answers; returns what is not installed.
fn prepare(harness: &Harness, params: &impl Fn(&str) -> Params) -> Result<Option<String>> {
    if let Some(missing) = harness.prepare(Run::Python(PEER, params("tpch-generate")))? {
        return Ok(Some(missing));
    }
    harness.prepare(Run::Own(params("tpch-fill")))?;
    for engine in ["alluvium", "datafusion"] {
        harness.prepare(Run::Own(params("tpch-answers").with("engine", engine)))?;
    }
    harness.prepare(Run::Python(PEER, params("tpch-compare")))
}

/// Keys and headings of the queries' times.
const QUERIES: [(&str, &str); 22] = [
    ("q1", "query 1"),
    ("q2", "2"),
    ("q3", "3"),
    ("q4", "4"),
    ("q5", "5"),
    ("q6", "6"),
    ("q7", "7"),
    ("q8", "8"),
    ("q9", "9"),
    ("q10", "10"),
    ("q11", "11"),
    ("q12", "12"),
    ("q13", "13"),
    ("q14", "14"),
    ("q15", "15"),
    ("q16", "16"),
    ("q17", "17"),
    ("q18", "18"),
    ("q19", "19"),
    ("q20", "20"),
    ("q21", "21"),
    ("q22", "22"),
];
