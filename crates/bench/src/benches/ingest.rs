//! Loading a CSV file against DuckDB, and importing from databases against their own tools.

use anyhow::Result;

use super::{SAMPLE, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

/// The name of each source, its word for the script, and its dump and its replica.
const SOURCES: [(&str, &str, &str, &str); 2] = [
    ("PostgreSQL", "postgres", "COPY to a file", "logical replica"),
    ("MariaDB", "mariadb", "mariadb-dump", "replica"),
];

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (binary, plan) = (beside("alluvium")?, &harness.plan);
    let (rows, seconds) = (plan.sql_rows, (5 * plan.millis).div_ceil(1_000));
    let params = |work, rows: u64| {
        let params = Params::new(work).path("binary", &binary).with("rows", rows);
        params.path("sample", &harness.root.join(SAMPLE)).with("seconds", seconds)
    };
    let case = |name: String, contenders: [Contender; 2]| Case {
        name,
        better: Better::Lower,
        contenders: contenders.into(),
    };
    let load = |name, work| Contender::python(name, SYNCED, "load_csv.py", params(work, 7 * rows));
    let loaders = [load("Alluvium", "alluvium"), load("DuckDB", "duckdb").goal(1.0)];
    let mut cases = vec![case(format!("load a CSV file of {} rows", 7 * rows), loaders)];
    for (name, source, dump, replica) in SOURCES {
        let of = |name, durability, work, rows| {
            let params = params(work, rows).with("source", source);
            Contender::python(name, durability, "imports.py", params)
        };
        let importers = [
            of("Alluvium", SYNCED, "import", 3 * rows),
            of(dump, "**no: never syncs**", "dump", 3 * rows).goal(0.5),
        ];
        cases.push(case(format!("import {} rows from {name}", 3 * rows), importers));
        let followers = [
            of("Alluvium", SYNCED, "follow", rows),
            of(replica, "as configured", "replicate", rows),
        ];
        cases.push(case(format!("follow {name}: largest lag"), followers));
    }
    let contest = |case| match binary.exists() {
        true => harness.contest(case),
        false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
    };
    Ok(Section {
        title: "ingest: loading a file, importing and following a database",
        note: format!(
            "The rows are flights with an id. Alluvium runs `load` and `seal` on a new data \
             directory, and infers the types from a sample; DuckDB samples too, fills a new \
             database file and checkpoints. An import goes to a running node. While a table of \
             {rows} rows is followed, a client commits 100 transactions a second for {seconds} s, \
             each with 30 updated, 10 inserted and 10 deleted rows. The lag runs from a commit \
             until a query of the target, repeated after 10 ms, returns it; its goal is under \
             1,000 ms. All servers share the machine and have default settings. Totals must \
             match at the end. Peak memory is Alluvium's or DuckDB's; for other tools it is only \
             that of one process."
        ),
        figure: "ms",
        extras: &[("megabytes", "MB"), ("rate", "changed rows/s"), ("median", "median lag")],
        details: &[],
        cases: cases.into_iter().map(contest).collect(),
    })
}
