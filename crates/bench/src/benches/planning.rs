//! Planning a query for one row when there are many tables.

use anyhow::Result;

use super::{READS, SAMPLE};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;

/// Tables of the node that the other one is compared with.
const FEW: u64 = 10;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let many = harness.plan.planning_datasets;
    let (among_many, among_few) = (fill(harness, many)?, fill(harness, FEW)?);
    let case = Case {
        name: format!("{many} tables"),
        better: Better::Lower,
        contenders: vec![
            Contender::own("Alluvium", READS, among_many),
            Contender::own("Alluvium, 10 tables", READS, among_few).goal(0.95),
        ],
    };
    Ok(Section {
        title: "planning: a point lookup among many tables",
        note: "An embedded node looks up one row by a random key. Planned is the time until the \
               read index is confirmed and the plan is built; total includes returning the row. \
               Both are medians."
            .to_owned(),
        figure: "us, planned",
        extras: &[("answer", "us, total")],
        details: &[],
        cases: vec![harness.contest(case)],
    })
}

/// Makes a node with so many tables; returns what a process needs to ask it.
fn fill(harness: &Harness, datasets: u64) -> Result<Params> {
    let directory = harness.scratch.fresh()?.join("node");
    let params = |work| {
        Params::new(work)
            .path("dir", &directory)
            .path("sample", &harness.root.join(SAMPLE))
            .with("datasets", datasets)
            .with("questions", harness.plan.planning_queries)
    };
    harness.prepare(Run::Own(params("planning-fill")))?;
    Ok(params("planning-ask"))
}
