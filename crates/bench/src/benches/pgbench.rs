//! Single-row statements under unmodified pgbench, against PostgreSQL.

use std::path::PathBuf;

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;
use crate::subprocess::beside;

const PEER: &str = "pgbench.py";

/// The script, the clients and the goal of each case on one node.
const CASES: [(&str, u64, Option<f64>); 7] = [
    ("select", 1, None),
    ("select", 16, Some(0.8)),
    ("select-expression", 16, None),
    ("update", 1, None),
    ("update", 16, Some(0.6)),
    ("insert", 1, None),
    ("insert", 64, Some(1.0)),
];

/// What all cases share.
struct Setup {
    binary: PathBuf,
    rows: u64,
    seconds: u64,
    is_quick: bool,
}

/// What pgbench sends, and to how many nodes.
#[derive(Debug, Clone, Copy)]
struct Load {
    script: &'static str,
    nodes: u64,
    clients: u64,
}

impl Setup {
    fn of(harness: &Harness) -> Result<Self> {
        let (plan, binary) = (&harness.plan, beside("alluvium")?);
        let seconds = plan.millis.div_ceil(1_000);
        Ok(Self { binary, rows: plan.sql_rows, seconds, is_quick: plan.quick })
    }

    fn contender(&self, name: &'static str, work: &str, load: Load, rows: u64) -> Contender {
        let Load { script, nodes, clients } = load;
        let durability = if script.starts_with("select") { READS } else { SYNCED };
        let params = Params::new(work).with("script", script).path("binary", &self.binary);
        let params = params.with("nodes", nodes).with("clients", clients).with("rows", rows);
        Contender::python(name, durability, PEER, params.with("seconds", self.seconds))
    }

    fn against_postgres(&self, load: Load, goal: Option<f64>) -> Case {
        let Load { script, nodes, clients } = load;
        // pgbench counts the time to connect, which could use up the second of a smoke test.
        let clients = if self.is_quick { clients.min(2) } else { clients };
        let contender =
            |name, work| self.contender(name, work, Load { clients, ..load }, self.rows);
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
    }
}

fn section(
    harness: &Harness,
    title: &'static str,
    note: String,
    cases: impl Iterator<Item = Case>,
) -> Result<Section> {
    let cases = cases.map(|case| harness.contest_with_binary(case)).collect::<Result<_>>()?;
    let (figure, extras) = ("statements/s", &[("failed", "failed")]);
    Ok(Section { title, note, figure, extras, details: &[], cases })
}

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let setup = Setup::of(harness)?;
    let (rows, seconds) = (setup.rows, setup.seconds);
    let alone = |name, script, rows| {
        setup.contender(name, "alluvium", Load { script, nodes: 1, clients: 1 }, rows)
    };
    let select = |name, rows| alone(name, "select", rows);
    let growth = Case {
        name: "SELECT, ten times the rows, 1 client".to_owned(),
        better: Better::Higher,
        contenders: vec![
            select("Alluvium", 10 * rows),
            select("Alluvium, as above", rows).goal(0.67),
        ],
    };
    let insert = |name, script| alone(name, script, rows);
    let serial = Case {
        name: "INSERT with a BIGSERIAL key, 1 client".to_owned(),
        better: Better::Higher,
        contenders: vec![
            insert("Alluvium", "insert-serial"),
            insert("Alluvium, with the client's key", "insert").goal(1.0),
        ],
    };
    let note = format!(
        "pgbench sends prepared statements over loopback for {seconds} s, after a warm-up of one for \
         each 400 rows. Each run has new servers with default settings, except that Alluvium's result \
         cache is off. SELECT and UPDATE name a random key of {rows} rows, which were compacted or \
         vacuumed first. INSERT adds a row of 256 bytes to an empty table. Both enforce the primary \
         key. Failed statements are serialization failures, and are not in the rate. The stored \
         writes must equal the acknowledged ones. PostgreSQL's peak memory is that of its postmaster."
    );
    let cases = CASES.into_iter().map(|(script, clients, goal)| {
        setup.against_postgres(Load { script, nodes: 1, clients }, goal)
    });
    let title = "pgbench: single-row statements against PostgreSQL";
    section(harness, title, note, cases.chain([growth, serial]))
}

pub(super) fn replicated_inserts(harness: &Harness) -> Result<Section> {
    let setup = Setup::of(harness)?;
    let note = format!(
        "pgbench sends a prepared INSERT of 256 bytes to the leader for {} s, after a warm-up. \
         Each run has three new servers with an empty table. INSERT-PLAIN has no key on either \
         side. INSERT has a random primary key, which both enforce. A commit of PostgreSQL waits \
         until one of two standbys has synced it. The stored rows must equal the acknowledged \
         ones. Peak memory is that of the largest node; for PostgreSQL, of its postmaster only.",
        setup.seconds
    );
    let case =
        |script, clients, goal| setup.against_postgres(Load { script, nodes: 3, clients }, goal);
    let goals = [(1, 0.8), (16, 1.1), (64, 1.5)];
    let goals = goals.into_iter().take(if setup.is_quick { 1 } else { goals.len() });
    let plain = goals.clone().map(|(clients, goal)| case("insert-plain", clients, Some(goal)));
    let cases = plain.chain(goals.map(|(clients, _)| case("insert", clients, None)));
    section(harness, "events-insert: a replicated INSERT against PostgreSQL", note, cases)
}

pub(super) fn expected_versions(harness: &Harness) -> Result<Section> {
    let setup = Setup::of(harness)?;
    let note = "As `events-insert`, into a table with `PRIMARY KEY (stream, version)`. Each client \
                has 100 streams, and inserts the next version of each in turn, so none conflicts. \
                Alluvium's is a stream table, which refuses a repeated version and a gap. \
                PostgreSQL's key refuses only the repeat.";
    let cases = [(16, 1.0), (64, 1.5)].into_iter().map(|(clients, goal)| {
        setup.against_postgres(Load { script: "append", nodes: 3, clients }, Some(goal))
    });
    let title = "events-version: an append at an expected version against PostgreSQL";
    section(harness, title, note.to_owned(), cases)
}
