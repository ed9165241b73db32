//! Updates to docs/internals/benchmarks.md.
//!
//! The page consists of parts between markers, each named after the command that measures it. A run
//! replaces the parts that it measured and their rows in the machine table, and keeps the rest.

use anyhow::{Context as _, Result};

use crate::machine::Machine;
use crate::report::{Section, Suite};
use crate::scratch::checkout;

const PAGE: &str = "docs/internals/benchmarks.md";
const MACHINES: &str = "machines";
const MACHINES_HEAD: &str = "\
| command | rounds | date | load | processor | memory | kernel | file system | priority | versions |
|---|---|---|---|---|---|---|---|---|---|
";
/// From this column on, a cell that repeats the one above is left empty.
const FIRST_SHARED_COLUMN: usize = 4;
/// The soak test ignores `--rounds`.
const SOAK: &str = "bench-cluster soak";
/// The benchmarks that have a part each. The others share the part of their suite.
const OWN_PARTS: [&str; 32] = [
    "bench reopen",
    "bench sql",
    "bench tpch",
    "bench tpch-1",
    "bench points",
    "bench-cluster commits",
    "bench-cluster failover",
    "bench tpch-10",
    "bench tpcds",
    "bench large",
    "bench scale-out",
    "bench search",
    "bench recall",
    "bench python",
    "bench pgbench",
    "bench application",
    "bench stress",
    "bench analytics",
    "bench ingest",
    "bench backup",
    "bench history",
    "bench writes",
    "bench refresh",
    "bench refresh-appends",
    "bench events-append",
    "bench events-insert",
    "bench events-version",
    "bench events-subscribers",
    "bench events-catch-up",
    "bench events-streams",
    "bench-cluster history",
    SOAK,
];

/// The conditions of a run.
pub(crate) struct Conditions {
    pub(crate) suite: Suite,
    pub(crate) machine: Machine,
    pub(crate) rounds: u64,
    pub(crate) quick: bool,
    /// A paragraph above the sections that share a part.
    pub(crate) preface: Option<String>,
}

/// Writes the sections into the page.
#[expect(
    clippy::disallowed_methods,
    reason = "a page under version control need not survive a crash"
)]
pub(crate) fn write(run: &Conditions, sections: &[Section]) -> Result<()> {
    let path = checkout()?.join(PAGE);
    let page = std::fs::read_to_string(&path).with_context(|| format!("read {PAGE}"))?;
    std::fs::write(&path, updated(page, run, sections)?).with_context(|| format!("write {PAGE}"))
}

fn updated(mut page: String, run: &Conditions, sections: &[Section]) -> Result<String> {
    let mut machines = machine_rows(&page)?;
    for name in OWN_PARTS.into_iter().chain([shared_part(run.suite)]) {
        let measured = sections.iter().filter(|section| part_of(run.suite, section) == name);
        let mut texts: Vec<String> = measured.map(|section| section.render(run.suite)).collect();
        if texts.is_empty() {
            continue;
        }
        if let Some(preface) = &run.preface
            && name == shared_part(run.suite)
        {
            texts.insert(0, format!("{preface}\n"));
        }
        page = with_part(page, name, run.suite)?;
        page = replaced(&page, name, &texts.join("\n"))?;
        let row = machine_row(name, run);
        match machines.iter_mut().find(|old| old.first() == row.first()) {
            Some(old) => *old = row,
            None => machines.push(row),
        }
    }
    replaced(&page, MACHINES, &machine_table(&machines))
}

fn shared_part(suite: Suite) -> &'static str {
    match suite {
        Suite::Node => "bench all",
        Suite::Cluster => "bench-cluster",
    }
}

/// Returns the part of a section, whose title starts with the name of its benchmark and a colon.
fn part_of(suite: Suite, section: &Section) -> &'static str {
    let shared = shared_part(suite);
    let command = shared.split(' ').next().unwrap_or_default();
    let own = format!("{command} {}", section.title.split(':').next().unwrap_or_default());
    OWN_PARTS.into_iter().find(|name| *name == own).unwrap_or(shared)
}

/// Splits the page into the text before a part, the part without its markers, and the text after it.
fn split<'a>(page: &'a str, name: &str) -> Result<Option<[&'a str; 3]>> {
    let Some((before, rest)) = page.split_once(&format!("<!-- {name}: begin -->")) else {
        return Ok(None);
    };
    let end = rest.split_once(&format!("<!-- {name}: end -->"));
    let (part, after) = end.context("the page has a begin mark and no end mark")?;
    Ok(Some([before, part, after]))
}

/// Adds an empty part after those of its suite, if the page does not have it yet.
fn with_part(mut page: String, name: &str, suite: Suite) -> Result<String> {
    let next_heading = match suite {
        Suite::Node => "\n## Three nodes\n",
        Suite::Cluster => "\n## Profiles\n",
    };
    if split(&page, name)?.is_none()
        && let Some(at) = page.find(next_heading)
    {
        page.insert_str(at, &format!("\n<!-- {name}: begin -->\n<!-- {name}: end -->\n"));
    }
    Ok(page)
}

/// Returns the page with the part replaced, or added at the end.
fn replaced(page: &str, name: &str, text: &str) -> Result<String> {
    let part = format!("<!-- {name}: begin -->\n{text}<!-- {name}: end -->");
    Ok(match split(page, name)? {
        Some([before, _, after]) => format!("{before}{part}{after}"),
        None => format!("{}\n\n{part}\n", page.trim_end()),
    })
}

fn machine_row(name: &str, run: &Conditions) -> Vec<String> {
    let rounds = if name == SOAK { 1 } else { run.rounds };
    let quick = if run.quick { " (**quick run: the figures mean nothing**)" } else { "" };
    let mut row = vec![format!("`{name}`"), format!("{rounds}{quick}")];
    row.extend(run.machine.cells());
    row
}

/// Reads the machine table, and fills each empty cell from the row above.
fn machine_rows(page: &str) -> Result<Vec<Vec<String>>> {
    let table = split(page, MACHINES)?.map_or("", |[_, table, _]| table);
    let mut rows: Vec<Vec<String>> = Vec::new();
    for line in table.lines().filter(|line| line.starts_with("| `")) {
        let cells = line.trim_matches('|').split('|').map(str::trim).enumerate();
        let filled = cells.map(|(column, cell)| {
            let above = rows.last().and_then(|row| row.get(column));
            above.filter(|_| cell.is_empty()).map_or(cell, String::as_str).to_owned()
        });
        rows.push(filled.collect());
    }
    Ok(rows)
}

fn machine_table(rows: &[Vec<String>]) -> String {
    let mut text = MACHINES_HEAD.to_owned();
    let mut above: &[String] = &[];
    for row in rows {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let repeats = FIRST_SHARED_COLUMN <= column && above.get(column) == Some(cell);
            if repeats { "" } else { cell.as_str() }
        });
        text += &format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "));
        above = row;
    }
    text
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use alluvium_stdx::ManualClock;

    use super::*;
    use crate::benches::Benchmark;

    fn committed() -> String {
        std::fs::read_to_string(checkout().expect("a checkout").join(PAGE)).expect("the page")
    }

    /// Returns the page after a quick run of one benchmark, with a peer of the given version.
    fn after(page: &str, suite: Suite, title: &'static str, version: &str) -> String {
        let versions = vec![("peer", version.to_owned())];
        let machine = Machine::describe(Path::new("/"), &ManualClock::starting_at(0), versions);
        let run = Conditions { suite, machine, rounds: 1, quick: true, preface: None };
        let note = format!("Against {version}.");
        let section =
            Section { title, note, figure: "ms", extras: &[], details: &[], cases: Vec::new() };
        updated(page.to_owned(), &run, &[section]).expect("all markers are paired")
    }

    /// Returns the parts that are published.
    fn parts() -> impl Iterator<Item = &'static str> {
        let all = [Suite::Node, Suite::Cluster].map(shared_part).into_iter().chain(OWN_PARTS);
        let page = committed();
        all.filter(move |name| split(&page, name).expect("both markers").is_some())
    }

    fn part<'a>(page: &'a str, name: &str) -> (&'a str, Vec<String>) {
        let [_, text, _] = split(page, name).expect("both markers").expect("the part exists");
        let mut rows = machine_rows(page).expect("both markers").into_iter();
        (text, rows.find(|row| row[0] == format!("`{name}`")).expect("the part has a row"))
    }

    #[test]
    fn a_run_replaces_only_its_own_part_of_the_page() {
        let before = committed();
        for (suite, title, own) in [
            (Suite::Node, "wal: a title", "bench all"),
            (Suite::Node, "reopen: a title", "bench reopen"),
            (Suite::Node, "events-append: a title", "bench events-append"),
            (Suite::Node, "search: a title", "bench search"),
            (Suite::Node, "history: a title", "bench history"),
            (Suite::Cluster, "rows: a title", "bench-cluster"),
            (Suite::Cluster, "commits: a title", "bench-cluster commits"),
            (Suite::Cluster, "history: a title", "bench-cluster history"),
            (Suite::Cluster, "soak: a title", SOAK),
        ] {
            let page = after(&after(&before, suite, title, "v-old"), suite, title, "v-new");
            let (text, row) = part(&page, own);
            assert!(text.contains("Against v-new.") && !page.contains("v-old"), "{page}");
            assert_eq!(row.last().map(String::as_str), Some("peer v-new"));
            for other in parts().filter(|name| *name != own) {
                assert_eq!(part(&page, other), part(&before, other));
            }
        }
    }

    #[test]
    fn a_benchmark_that_all_does_not_run_has_its_own_part() {
        for benchmark in Benchmark::LONG.into_iter().chain(Benchmark::events()) {
            let part = format!("bench {}", benchmark.name());
            assert!(OWN_PARTS.contains(&part.as_str()), "{part} would replace `bench all`");
        }
    }

    #[test]
    fn a_new_part_follows_those_of_its_suite() {
        let page = with_part("One.\n\n## Three nodes\n".to_owned(), "a", Suite::Node);
        let expected = "One.\n\n<!-- a: begin -->\n<!-- a: end -->\n\n## Three nodes\n";
        assert_eq!(page.expect("no markers"), expected);
    }

    #[test]
    fn only_our_part_of_the_page_is_replaced() {
        let part = |text: &str| format!("<!-- a: begin -->\n{text}\n<!-- a: end -->\n");
        let first = replaced("# Title\n\nOthers.\n", "a", "one\n").expect("no marks");
        assert_eq!(first, format!("# Title\n\nOthers.\n\n{}", part("one")));
        let second = replaced(&format!("{first}\nMore.\n"), "a", "two\n").expect("both marks");
        assert_eq!(second, format!("# Title\n\nOthers.\n\n{}\nMore.\n", part("two")));
        let error = replaced("<!-- a: begin -->", "a", "one\n").expect_err("no end mark");
        assert_eq!(error.to_string(), "the page has a begin mark and no end mark");
    }

    #[test]
    fn the_page_has_one_title_and_names_the_machine() {
        let page = after(&committed(), Suite::Node, "wal: a title", "one");
        assert_eq!(page.lines().filter(|line| line.starts_with("# ")).count(), 1);
        assert!(page.contains("| peer one |") && page.contains("quick run"), "{page}");
        let columns = MACHINES_HEAD.matches("---").count();
        assert!(parts().all(|name| part(&page, name).1.len() == columns), "{page}");
    }

    #[test]
    fn the_committed_machine_table_is_in_the_generated_form() {
        let page = committed();
        let rows = machine_rows(&page).expect("both markers");
        assert_eq!(rows.len(), parts().count());
        assert_eq!(replaced(&page, MACHINES, &machine_table(&rows)).expect("both markers"), page);
    }
}
