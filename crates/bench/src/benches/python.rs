//! The Python package against DuckDB's: opening a directory, and writing and reading a frame.

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

/// The ratio of a time that is at most 1.5 times the other.
const WITHIN_A_HALF: f64 = 0.67;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (directory, binary) = (harness.scratch.fresh()?, beside("alluvium")?);
    let rows = if harness.plan.quick { 3_000 } else { 3_000_000 };
    // The later cases use the directories of the first.
    let cases = [
        ("write", "write a frame", SYNCED, Some(WITHIN_A_HALF)),
        ("read", "read it back", READS, Some(WITHIN_A_HALF)),
        ("open", "from import to the first result", READS, None),
    ];
    let cases = cases.map(|(work, name, durable, goal)| {
        let side = |name: &'static str| {
            let params = Params::new(work).with("side", name.to_lowercase()).with("rows", rows);
            let params = params.path("dir", &directory).path("binary", &binary);
            Contender::python(name, durable, "frames.py", params)
        };
        let peer = goal.into_iter().fold(side("DuckDB"), Contender::goal);
        let case = Case {
            name: name.to_owned(),
            better: Better::Lower,
            contenders: vec![side("Alluvium"), peer],
        };
        match binary.exists() {
            true => harness.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        }
    });
    Ok(Section {
        title: "python: the Python package against DuckDB",
        note: format!(
            "The frame is an Arrow table of {rows} flights with an id. It is written to a new table \
             without a key, and the time ends when the commit returns. A new process then reads \
             all rows into an Arrow table, once. The last case imports the package, opens the \
             directory and counts the rows; its goal is under 500 ms. The page cache is warm. \
             Alluvium's peak memory is the sum for Python and the node."
        ),
        figure: "ms",
        extras: &[],
        details: &[],
        cases: cases.into(),
    })
}
