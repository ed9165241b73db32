//! Reads and writes of few rows in a large table, against the same in a small one.

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (binary, plan) = (beside("alluvium")?, &harness.plan);
    let rows = if plan.quick { plan.sql_rows } else { 20 * plan.sql_rows };
    let fewer = "Alluvium, 1% of the rows";
    let contest = |(name, work, durability, small): (&str, &str, &'static str, &'static str)| {
        let of = |contender, table: &str| {
            let params = Params::new(work).path("binary", &binary).with("table", table);
            let params = params.with("rows", rows).with("statements", plan.planning_queries);
            Contender::python(contender, durability, "large.py", params)
        };
        let contenders = vec![of("Alluvium", "large"), of(small, "small").goal(0.5)];
        let case = Case { name: name.to_owned(), better: Better::Lower, contenders };
        match binary.exists() {
            true => harness.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        }
    };
    let cases = [
        ("lookup of a random UUID", "lookup", READS, fewer),
        ("INSERT with an enforced random UUID", "insert", SYNCED, fewer),
        ("one day of a clustered year", "day", READS, "Alluvium, only that day"),
    ];
    Ok(Section {
        title: "large: a few rows of a large table",
        note: format!(
            "A table of {rows} rows is loaded in random order and compacted, and then lookups \
             build its index. After a restart, one psycopg client sends {} prepared statements, after \
             as many for a warm-up, and checks each result. The figure is their median, and \
             includes the client; \"first\" is the first of the warm-up. Each names another key, or \
             aggregates the same day. The result cache is off.",
            plan.planning_queries
        ),
        figure: "ms",
        extras: &[("first", "first, ms"), ("compact", "compaction, s"), ("index", "index, s")],
        details: &[],
        cases: cases.map(contest).into(),
    })
}
