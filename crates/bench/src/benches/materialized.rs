//! Materialized views: their refresh against PostgreSQL's, and their cost to writers.

use anyhow::Result;

use super::SYNCED;
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;
use crate::subprocess::beside;

fn params(work: &str, rows: u64) -> Result<Params> {
    Ok(Params::new(work).path("binary", &beside("alluvium")?).with("rows", rows))
}

fn server(name: &'static str, params: Params) -> Contender {
    Contender::python(name, SYNCED, "materialized.py", params)
}

fn rows(harness: &Harness) -> u64 {
    if harness.plan.quick { 2_000 } else { harness.plan.sql_rows }
}

pub(super) fn refresh(harness: &Harness) -> Result<Section> {
    let rows = 10 * rows(harness);
    let contenders = vec![
        server("Alluvium", params("alluvium", rows)?),
        server("PostgreSQL", params("postgres", rows)?).goal(50.0),
        server("Alluvium, a tenth of the rows", params("alluvium", rows / 10)?.with("alone", 1))
            .goal(0.5),
    ];
    let case = Case { name: format!("{rows} rows"), better: Better::Lower, contenders };
    Ok(Section {
        title: "refresh: materialized views after 1,000 changes",
        note: "A table has twenty events for each stream. After 800 inserts, 100 updates and 100 \
               deletes that are spread over it, `REFRESH` runs for three views: a count and a sum for \
               each stream, all events joined to 10,000 customers by their key, and the latest event \
               of each stream. Alluvium's times are the medians of three rounds after two others; \
               PostgreSQL runs once, with `work_mem` at 256 MB. The figure is the geometric mean. \
               \"first\" is that of the first round, which scans and builds the runs of indexes."
            .to_owned(),
        figure: "ms",
        extras: &[
            ("aggregate", "aggregate, ms"),
            ("join", "join, ms"),
            ("latest", "latest, ms"),
            ("first", "first, ms"),
        ],
        details: &[],
        cases: vec![harness.contest_with_binary(case)?],
    })
}

pub(super) fn appends(harness: &Harness) -> Result<Section> {
    let (rows, quick) = (rows(harness), harness.plan.quick);
    let (clients, seconds) = if quick { (1, 1) } else { (8, 10) };
    let beside_views = |name, views: u64| -> Result<_> {
        let params = params("alluvium", rows)?.with("clients", clients).with("seconds", seconds);
        Ok(server(name, params.with("views", views)))
    };
    let contenders =
        vec![beside_views("Alluvium", 10)?, beside_views("Alluvium, without views", 0)?.goal(0.8)];
    let case = Case { name: format!("{rows} rows"), better: Better::Higher, contenders };
    Ok(Section {
        title: "refresh-appends: appends beside ten materialized views",
        note: format!(
            "{clients} pgbench clients insert single events for {seconds} s, after a warm-up of the \
             same length. The views are those of `refresh`, a sum for each region and a filter, each \
             over either half of the events, with an interval of one second. The lag is the largest \
             at the end."
        ),
        figure: "events/s",
        extras: &[("lag", "lag, s")],
        details: &[],
        cases: vec![harness.contest_with_binary(case)?],
    })
}
