//! What a view costs: its filter, and each kind of redaction.

use anyhow::Result;

use super::{READS, SAMPLE};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;

/// What both sides read: a view has no other columns and rows.
const SELECT: &str =
    "SELECT id, delay, distance, origin, destination FROM flights WHERE delay <= 60";

/// Name of the view, what it is called, its redactions, and the goal. A mask copies each text; a hash is one of BLAKE3 for
/// each value, about 100 ns, where reading it takes a few.
const VIEWS: [(&str, &str, &str, f64); 5] = [
    ("filtered", "filter only", "", 0.95),
    ("emptied", "filter and NULL", "WITH REDACTION (distance NULL)", 0.95),
    ("masked", "filter and MASK", "WITH REDACTION (destination MASK(1, 0))", 0.5),
    ("hashed", "filter and HASH", "WITH REDACTION (origin HASH)", 0.2),
    (
        "redacted",
        "filter and all three",
        "WITH REDACTION (distance NULL, destination MASK(1, 0), origin HASH)",
        0.2,
    ),
];

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let directory = harness.scratch.fresh()?.join("node");
    let params = |work: &str| {
        Params::new(work)
            .path("dir", &directory)
            .path("sample", &harness.root.join(SAMPLE))
            .with("rows", harness.plan.sql_rows)
            .with("repeats", harness.plan.scan_repeats)
            .with("check", "yes")
    };
    harness.prepare(Run::Own(params("sql-fill").with("tombstones", 0).with("clean", "no")))?;
    let create = VIEWS.map(|(view, _, redactions, _)| {
        format!("CREATE VIEW {view} AS {SELECT} {redactions}").trim().to_owned()
    });
    harness.prepare(Run::Own(params("execute").with("statements", create.join(";"))))?;
    let cases = VIEWS.map(|(view, name, _, goal)| {
        let through = params("scan").with("query", format!("SELECT * FROM {view}"));
        let bare = params("scan").with("query", SELECT);
        harness.contest(Case {
            name: name.to_owned(),
            better: Better::Lower,
            contenders: vec![
                Contender::own("Alluvium, through a view", READS, through),
                Contender::own("Alluvium, base table", READS, bare).goal(goal),
            ],
        })
    });
    Ok(Section {
        title: "view: reading through a filter and redactions",
        note: format!(
            "An embedded node reads and discards all rows of a view over {} flights. The base \
             table is queried for the same columns and rows: `{SELECT}`.",
            harness.plan.sql_rows
        ),
        figure: "ms, warm",
        extras: &[("cold", "ms, cold")],
        details: &[],
        cases: cases.to_vec(),
    })
}
