//! Single-row statements under unmodified pgbench, against PostgreSQL.

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

const PEER: &str = "pgbench.py";

/// The script, the nodes, the clients and the goal of each case.
const CASES: [(&str, u64, u64, Option<f64>); 8] = [
    ("select", 1, 1, None),
    ("select", 1, 16, Some(0.8)),
    ("select-expression", 1, 16, None),
    ("update", 1, 1, None),
    ("update", 1, 16, Some(0.6)),
    ("insert", 1, 1, None),
    ("insert", 1, 64, Some(1.0)),
    ("insert", 3, 64, Some(1.5)),
];

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (binary, rows) = (beside("alluvium")?, harness.plan.sql_rows);
    let seconds = harness.plan.millis.div_ceil(1_000);
    let contender = |name, work, (script, nodes, clients): (&str, u64, u64), rows: u64| {
        let durability = if script.starts_with("select") { READS } else { SYNCED };
        let params = Params::new(work).with("script", script).path("binary", &binary);
        let params = params.with("nodes", nodes).with("clients", clients).with("rows", rows);
        Contender::python(name, durability, PEER, params.with("seconds", seconds))
    };
    let against_postgres = |(script, nodes, clients, goal): (&str, u64, u64, Option<f64>)| {
        // pgbench counts the time to connect, which could use up the second of a smoke test.
        let clients = if harness.plan.quick { clients.min(2) } else { clients };
        let contender = |name, work| contender(name, work, (script, nodes, clients), rows);
        let nodes = if nodes == 1 { "one node".to_owned() } else { format!("{nodes} nodes") };
        let plural = if clients == 1 { "" } else { "s" };
        Case {
            name: format!("{}, {nodes}, {clients} client{plural}", script.to_uppercase()),
            better: Better::Higher,
            contenders: vec![
                contender("Alluvium", "alluvium"),
                Contender { goal, ..contender("PostgreSQL", "postgres") },
            ],
        }
    };
    let select = |name, rows| contender(name, "alluvium", ("select", 1, 1), rows);
    let growth = Case {
        name: "SELECT, ten times the rows, 1 client".to_owned(),
        better: Better::Higher,
        contenders: vec![
            select("Alluvium", 10 * rows),
            select("Alluvium, as above", rows).goal(0.67),
        ],
    };
    let insert = |name, script| contender(name, "alluvium", (script, 1, 1), rows);
    let serial = Case {
        name: "INSERT with a BIGSERIAL key, 1 client".to_owned(),
        better: Better::Higher,
        contenders: vec![
            insert("Alluvium", "insert-serial"),
            insert("Alluvium, with the client's key", "insert").goal(1.0),
        ],
    };
    let contest = |case| match binary.exists() {
        true => harness.contest(case),
        false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
    };
    Ok(Section {
        title: "pgbench: single-row statements against PostgreSQL",
        note: format!(
            "pgbench sends prepared statements over loopback for {seconds} s, after a warm-up of \
             one for each 400 rows. \
             Each run has new servers with default settings, except that Alluvium's result \
             cache is off. SELECT and UPDATE name a random key of {rows} rows, which were compacted \
             or vacuumed first. INSERT adds a row of 256 bytes to an empty table. Both \
             enforce the primary key. With three nodes, PostgreSQL waits \
             for one of two standbys. Failed statements are serialization failures, and are not in \
             the rate. The stored writes must equal the acknowledged ones. Peak memory is that of \
             the largest node; for PostgreSQL, of its postmaster only."
        ),
        figure: "statements/s",
        extras: &[("failed", "failed")],
        details: &[],
        cases: CASES
            .into_iter()
            .map(against_postgres)
            .chain([growth, serial])
            .map(contest)
            .collect(),
    })
}
