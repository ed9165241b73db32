//! Large writes against DuckDB.

use anyhow::Result;

use super::SYNCED;
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let binary = beside("alluvium")?;
    let contest = |factor: u64| {
        let rows = factor * harness.plan.sql_rows;
        let of = |name, work| {
            Contender::python(
                name,
                SYNCED,
                "writes.py",
                Params::new(work).path("binary", &binary).with("rows", rows),
            )
        };
        let contenders = vec![of("Alluvium", "alluvium"), of("DuckDB", "duckdb").goal(0.84)];
        let case = Case { name: format!("{rows} rows"), better: Better::Lower, contenders };
        match binary.exists() {
            true => harness.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        }
    };
    Ok(Section {
        title: "writes: statements on a whole table",
        note: "Seconds on one node, for a table of two integers and 32 characters with an enforced \
               key in random order. The table is filled, and copied with its key inside a \
               transaction. Then every row is updated, 1% are merged, half of them new, and 90% are \
               deleted. Peak memory is that of all five. The goals are 1.5 GiB, no change above \
               twice the copy, and at most twelve times the time for ten times the rows.".to_owned(),
        figure: "copy, s",
        extras: &[("fill", "fill, s"), ("update", "update, s"), ("merge", "merge, s"), ("delete", "delete, s")],
        details: &[],
        cases: [2, 20].map(contest).into(),
    })
}
