//! Queries over the two ports of a node: one row by its key, and all rows.

use anyhow::Result;

use super::{READS, SAMPLE};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::{Better, Contested};
use crate::sample::Params;

/// Name, word, and the share of the embedded node's figure that is to be left: for a row by key, and for all rows. A
/// query of Flight SQL with a value takes three calls, one of Postgres' protocol a single round trip; but that one
/// sends rows value by value, and Flight SQL sends them as they are.
const PROTOCOLS: [(&str, &str, f64, f64); 2] =
    [("Postgres", "postgres", 0.8, 0.1), ("Flight SQL", "flight", 0.5, 0.5)];
const CONNECTIONS: [u64; 2] = [1, 16];

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let directory = harness.scratch.fresh()?.join("node");
    let params = |work: &str| {
        Params::new(work)
            .path("dir", &directory)
            .path("sample", &harness.root.join(SAMPLE))
            .with("rows", harness.plan.sql_rows)
            .with("repeats", harness.plan.scan_repeats)
            .with("millis", harness.plan.millis)
    };
    harness.prepare(Run::Own(params("sql-fill").with("tombstones", 0).with("clean", "no")))?;
    let mut cases = Vec::new();
    for (name, protocol, by_key, all_rows) in PROTOCOLS {
        let served = |work| params(work).with("protocol", protocol);
        for connections in CONNECTIONS {
            let many = |params: Params| params.with("connections", connections);
            let plural = if connections == 1 { "connection" } else { "connections" };
            let embedded = many(params("points-embedded"));
            cases.push(harness.contest(Case {
                name: format!("{name}, point lookup, {connections} {plural}: queries/s"),
                better: Better::Higher,
                contenders: vec![
                    Contender::own("Alluvium", READS, many(served("points-served"))),
                    Contender::own("limit: embedded node", READS, embedded).goal(by_key),
                ],
            }));
        }
        cases.push(harness.contest(Case {
            name: format!("{name}, all {} rows: MB/s", harness.plan.sql_rows),
            better: Better::Higher,
            contenders: vec![
                Contender::own("Alluvium", READS, served("scan-served")),
                Contender::own("limit: embedded node", READS, params("scan-embedded"))
                    .goal(all_rows),
                Contender::own("limit: bare TCP", READS, params("scan-bare-tcp")),
            ],
        }));
    }
    Ok(section(cases))
}

fn section(cases: Vec<Contested>) -> Section {
    Section {
        title: "points: lookups and scans over the PostgreSQL protocol and Flight SQL",
        note: "Clients in a separate process query a node over loopback, with one connection \
               each. 90% of the rows are in files and 10% in the log. A point lookup is a \
               prepared statement with a random key, and each client waits for the result before \
               sending the next. A full scan has one client, which discards the rows; MB is their \
               size in Arrow, whatever the protocol. The embedded node runs the same queries \
               in-process. Bare TCP sends a pre-encoded Arrow stream. Peak memory is the \
               server's."
            .to_owned(),
        figure: "queries/s or MB/s",
        extras: &[("p50", "p50 us"), ("p99", "p99 us")],
        details: &[],
        cases,
    }
}
