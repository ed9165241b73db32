//! What it costs to read copies while the bucket of a table is away.

use anyhow::Result;

use super::{READS, SAMPLE};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;

const QUERIES: [(&str, &str); 2] = [
    ("all rows", "SELECT * FROM flights"),
    ("point lookup", "SELECT * FROM flights WHERE id = 4711"),
];

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let directory = harness.scratch.fresh()?;
    let params = |work: &str| {
        Params::new(work)
            .path("dir", &directory)
            .path("sample", &harness.root.join(SAMPLE))
            .with("rows", harness.plan.sql_rows)
            .with("repeats", harness.plan.scan_repeats)
            .with("check", "yes")
    };
    harness.prepare(Run::Own(params("rescue-fill")))?;
    let cases = QUERIES.map(|(name, query)| {
        let ask = |home: &str| params("rescue-scan").with("query", query).with("home", home);
        harness.contest(Case {
            name: name.to_owned(),
            better: Better::Lower,
            contenders: vec![
                Contender::own("Alluvium, from the copies", READS, ask("away")),
                Contender::own("Alluvium, from its bucket", READS, ask("there")).goal(0.95),
            ],
        })
    });
    Ok(Section {
        title: "rescue: reading rescue copies while a bucket is unavailable",
        note: format!(
            "{} flights are stored in one bucket and copied to the rescue bucket; both are \
             directories on one disk. An embedded node reads the table with its bucket mounted \
             and unmounted. Cold is the first run in the process, which includes detecting that \
             the bucket is unavailable.",
            harness.plan.sql_rows
        ),
        figure: "ms, warm",
        extras: &[("cold", "ms, cold")],
        details: &[],
        cases: cases.to_vec(),
    })
}
