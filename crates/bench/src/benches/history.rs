//! Cloning, queries on a clone and on the past, the lag of the change feed, and erasure.

use anyhow::Result;

use super::{READS, SAMPLE, SYNCED};
use crate::contest::{Case, Contender, Harness, Run};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;
use crate::subprocess::beside;

const QUERY: &str = "SELECT origin, count(*), sum(delay) FROM TABLE GROUP BY 1 ORDER BY 1";
/// `changed` has the rows of the source at the tag, and others since.
const SETUP: &str = "CREATE TABLE copy CLONE flights;CREATE TABLE changed CLONE flights;\
                     CREATE TAG before;UPDATE changed SET delay = 0 WHERE id % 100 = 0";

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (plan, root) = (&harness.plan, harness.scratch.fresh()?);
    let (rows, files) = (plan.sql_rows, plan.planning_datasets);
    let of_files = |work| Params::new(work).path("dir", &root.join("files")).with("files", files);
    let params = |work| {
        let params = Params::new(work).path("dir", &root.join("node")).with("rows", rows);
        params.path("sample", &harness.root.join(SAMPLE)).with("repeats", plan.sql_repeats)
    };
    harness.prepare(Run::Own(of_files("clone-fill")))?;
    harness.prepare(Run::Own(params("sql-fill").with("tombstones", 0).with("clean", "yes")))?;
    harness.prepare(Run::Own(params("execute").with("statements", SETUP)))?;
    let case = |name, contenders: [Contender; 2]| {
        harness.contest(Case { name, better: Better::Lower, contenders: contenders.into() })
    };
    let cloners = [
        Contender::own("Alluvium", SYNCED, of_files("clone-alluvium")),
        Contender::own("limit: hard links", SYNCED, of_files("clone-links")),
    ];
    let mut cases = vec![case(format!("clone {files} files"), cloners)];
    let query = |name, table| {
        let params = params("sql-query").with("queries", QUERY.replace("TABLE", table));
        Contender::own(name, READS, params.with("check", "yes"))
    };
    for (name, table) in [("query a clone", "copy"), ("query AS OF", "changed AS OF TAG before")] {
        let source = query("Alluvium, the source", "flights").goal(0.91);
        cases.push(case(name.to_owned(), [query("Alluvium", table), source]));
    }
    for writes in ["inserts", "updates"] {
        let feed = |name, work| {
            let params = params(work).with("writes", writes).with("millis", 5 * plan.millis);
            Contender::own(name, SYNCED, params)
        };
        let contenders = [feed("Alluvium", "feed-lag"), feed("limit: the write", "feed-writes")];
        cases.push(case(format!("feed lag p99, {writes}"), contenders));
    }
    let binary = beside("alluvium")?;
    let erase = |name, work| {
        let params = Params::new(work).path("binary", &binary).with("rows", rows);
        Contender::python(name, SYNCED, "erase.py", params)
    };
    if binary.exists() {
        let erasers =
            [erase("Alluvium", "erase"), erase("limit: delete, compact, expire", "delete")];
        cases.push(case("erase one key, three nodes".to_owned(), erasers));
    }
    Ok(Section {
        title: "history: clones, AS OF, the change feed and erasure",
        note: format!(
            "All but the erasure run on an embedded node. The goal for a clone is under 100 ms; its limit links each \
             data file into a new directory and syncs that. The query is `{QUERY}`, over {rows} \
             flights. For the feed, that table gets 100 writes a second of 50 rows each, with new \
             or with random existing keys. The lag runs from the start of a write until a consumer \
             has its changes, and its goal is under 100 ms. Its limit is the time until the write \
             is acknowledged, without a consumer. The erased key is in the history and in the \
             present state of a table of {rows} rows, and the goal is under 30 s."
        ),
        figure: "ms",
        extras: &[("median", "median lag"), ("rate", "rows/s")],
        details: &[],
        cases,
    })
}
