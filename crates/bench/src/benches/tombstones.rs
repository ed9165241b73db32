//! Reading all rows of a table whose tombstones no compaction has folded away.

use anyhow::Result;

use super::{READS, SAMPLE};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let rows = harness.plan.sql_rows;
    let without = fill(harness, 0)?;
    let mut cases = Vec::new();
    for tombstones in [1_000, rows] {
        let with = fill(harness, tombstones)?;
        cases.push(harness.contest(Case {
            name: format!("{rows} rows, {tombstones} tombstones"),
            better: Better::Lower,
            contenders: vec![
                Contender::own("Alluvium", READS, with),
                Contender::own("Alluvium, no tombstones", READS, without.clone()).goal(0.95),
            ],
        }));
    }
    Ok(Section {
        title: "tombstones: reading all rows before a compaction",
        note: "An embedded node reads and discards all rows and columns; `sql` measures \
               aggregates over such tables. One tombstone in ten deletes a row; the others name \
               keys that do not exist. Cold is the first run in the process, which includes \
               locating the deleted rows."
            .to_owned(),
        figure: "ms, warm",
        extras: &[("cold", "ms, cold")],
        details: &[],
        cases,
    })
}

/// Makes a table; returns what a process needs to read it.
fn fill(harness: &Harness, tombstones: u64) -> Result<Params> {
    let directory = harness.scratch.fresh()?.join("node");
    let params = |work| {
        Params::new(work)
            .path("dir", &directory)
            .path("sample", &harness.root.join(SAMPLE))
            .with("rows", harness.plan.sql_rows)
            .with("tombstones", tombstones)
            .with("clean", "no")
    };
    harness.prepare(Run::Own(params("sql-fill")))?;
    // With tombstones there are fewer rows: their numbers cannot agree.
    Ok(params("scan")
        .with("query", "SELECT * FROM flights")
        .with("repeats", harness.plan.scan_repeats)
        .with("check", "no"))
}
