//! The recall of a vector index with default options, against pgvector.

use anyhow::Result;

use super::READS;
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (directory, binary) = (harness.scratch.fresh()?, beside("alluvium")?);
    let (skewed, real) = if harness.plan.quick { (30, 30) } else { (1_500, 5_000) };
    let (queries, mut cases) = (harness.plan.search_queries, Vec::new());
    for (data, name, rows) in [
        ("outlier", "one outlier", skewed),
        ("year", "one dimension is a year", skewed),
        ("clusters", "15 tight clusters", skewed),
        ("wordnet", "WordNet", real),
    ] {
        let file = directory.join(format!("{data}.npz"));
        let step = |work: &str| Params::new(work).path("file", &file).path("binary", &binary);
        let side = |name: &'static str| {
            Contender::python(name, READS, "recall.py", step(&name.to_lowercase()))
        };
        let case = Case {
            name: format!("{name}, {rows} rows"),
            better: Better::Higher,
            contenders: vec![side("Alluvium"), side("pgvector")],
        };
        let generate =
            step("generate").with("data", data).with("rows", rows).with("queries", queries);
        let missing = match binary.exists() {
            true => harness.prepare(Run::Python("recall_data.py", generate))?,
            false => Some("alluvium".to_owned()),
        };
        cases.push(match missing {
            Some(missing) => case.unmeasured(Outcome::Absent(missing)),
            None => harness.contest(case),
        });
    }
    Ok(Section {
        title: "recall: a default hnsw index against pgvector",
        note: format!(
            "The share of the 10 nearest rows by L2 distance that {queries} searches find, against \
             exact results from numpy. The goal is 95%. The queries are not in the table. The first \
             three sets are seeded Gaussian vectors of 16 dimensions. The last has random noun \
             definitions of Princeton's WordNet, embedded by all-MiniLM-L6-v2 in 384 dimensions. \
             Each side has its own defaults: ef_search is 64 in Alluvium and 40 in pgvector. \
             `optimize` builds Alluvium's index first. \
             Alluvium raises a segment's effort, up to an exact search, if its recall is too low, so \
             this does not compare speed. PostgreSQL's peak memory is that of its postmaster only."
        ),
        figure: "recall@10, %",
        extras: &[],
        details: &[],
        cases,
    })
}
