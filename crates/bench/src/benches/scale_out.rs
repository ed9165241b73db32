//! Queries across nodes, loads by reference, the disk cache, and a table of many files.

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

const NOTE: &str = "All nodes are on loopback, with the result cache off. TPC-H is the sum of its 22 queries after \
    a warm-up, with each node pinned to its cores; DuckDB checks the results. The join has 256 MiB on each \
    node. The load is one `alluvium load` of Arrow files and a seal, into an S3 mock that keeps its objects \
    in memory; its peer is the same binary with `--writes-by-reference off`. The scan and the \
    plan are medians after a first run, and include the client. Two cores cannot show more than two nodes at \
    full speed, a real network, or a real object store.";

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let binary = beside("alluvium")?;
    let of = |work: &str, variant: &str, name| {
        let params = Params::new(work).path("binary", &binary).with("variant", variant);
        let params = params.with("divisor", if harness.plan.quick { 500 } else { 1 });
        Contender::python(name, if work == "load" { SYNCED } else { READS }, "scale_out.py", params)
    };
    let tpch = vec![
        of("tpch", "0/1", "2 nodes, a core each"),
        of("tpch", "0", "1 node, 1 core").goal(1.6),
        of("tpch", "0,1", "limit: 1 node, 2 cores"),
    ];
    let join = vec![of("join", "auto", "3 nodes"), of("join", "off", "1 node")];
    let load =
        vec![of("load", "on", "by reference"), of("load", "off", "through the log").goal(2.0)];
    let scan =
        vec![of("scan", "lake", "S3, disk cache"), of("scan", "local", "local table").goal(0.833)];
    let plan = vec![of("plan", "100000", "100,000 files"), of("plan", "1000", "1,000 files")];
    let cases = [
        ("TPC-H, scale 3", tpch),
        ("a join above one node's memory limit", join),
        ("loading 2 GB into S3, 3 nodes", load),
        ("a repeated scan, 30 ms per request", scan),
        ("EXPLAIN of a selective query", plan),
    ];
    let contest = |(name, contenders): (&str, _)| {
        let case = Case { name: name.to_owned(), better: Better::Lower, contenders };
        match binary.exists() {
            true => harness.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        }
    };
    Ok(Section {
        title: "scale-out: several nodes and a shared bucket",
        note: NOTE.to_owned(),
        figure: "ms",
        extras: &[
            ("first", "first, ms"),
            ("spilled", "spilled, MB"),
            ("logged", "in the log, MB"),
            ("requests", "requests for data files"),
        ],
        details: &[],
        cases: cases.map(contest).into(),
    })
}
