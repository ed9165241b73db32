//! Result tables for the terminal and for docs/internals/benchmarks.md.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::benches::OWN_PARTS;
use crate::contest::{Contender, Contested, Outcome};
use crate::plan::Plan;
use crate::sample::Sample;
use alluvium_bench_kit::stats::{median, range};

const PAGE: &str = "docs/internals/benchmarks.md";
/// What stands around the part of the page that another command writes.
const CLUSTER_BEGIN: &str = "<!-- three nodes: begin -->";
const CLUSTER_END: &str = "<!-- three nodes: end -->";
const QUICK: &str = "- **This was a quick run: sizes are small and the figures mean nothing.**\n";

/// What one benchmark found.
#[derive(Debug, Clone)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    /// What was done, and what the reader should know before comparing.
    pub(crate) note: String,
    /// The heading of the compared figure, with its unit.
    pub(crate) figure: &'static str,
    /// Keys and headings of the figures beside it.
    pub(crate) extras: &'static [(&'static str, &'static str)],
    /// The same of figures that are too many to stand there: each case has a table of them below.
    pub(crate) details: &'static [(&'static str, &'static str)],
    pub(crate) cases: Vec<Contested>,
}

impl Section {
    pub(crate) fn render(&self) -> String {
        let mut text = format!("## {}\n\n{}\n\n", self.title, self.note.trim());
        let extras: String =
            self.extras.iter().map(|(_, heading)| format!("{heading} | ")).collect();
        let rules = "---:|".repeat(self.extras.len());
        line(
            &mut text,
            &format!(
                "| case | contender | durable | {} | {extras}peak memory | ratio | goal |",
                self.figure
            ),
        );
        line(&mut text, &format!("|---|---|---|---:|{rules}---:|---:|---:|"));
        for contested in &self.cases {
            let contenders = contested.case.contenders.iter().zip(&contested.outcomes);
            for (position, (contender, outcome)) in contenders.enumerate() {
                let case = if position == 0 { contested.case.name.as_str() } else { "" };
                let cells = self.cells(contested, position, outcome);
                let goal = goal(contender, contested.ratio(position));
                let (name, durability) = (contender.name, contender.durability);
                line(&mut text, &format!("| {case} | {name} | {durability} | {cells} | {goal} |"));
            }
        }
        if !self.details.is_empty() {
            self.cases.iter().for_each(|contested| self.write_details(contested, &mut text));
        }
        text
    }

    /// Writes a table with a row for each detail and a column for each contender.
    fn write_details(&self, Contested { case, outcomes }: &Contested, text: &mut String) {
        let names: String = case.contenders.iter().map(|one| format!(" {} |", one.name)).collect();
        line(text, &format!("\n| {} |{names}", case.name));
        line(text, &format!("|---|{}", "---:|".repeat(outcomes.len())));
        for (key, heading) in self.details {
            let cells = outcomes.iter().map(|outcome| match outcome {
                Outcome::Ran(samples) => middle(samples, |sample| sample.extra.get(*key).copied()),
                Outcome::Absent(_) | Outcome::Failed(_) => String::new(),
            });
            let cells: String = cells.map(|cell| format!(" {cell} |")).collect();
            line(text, &format!("| {heading} |{cells}"));
        }
    }

    fn cells(&self, contested: &Contested, position: usize, outcome: &Outcome) -> String {
        let empty = " |".repeat(self.extras.len() + 2);
        let samples = match outcome {
            Outcome::Ran(samples) => samples,
            Outcome::Absent(what) => return format!("not installed: {what}{empty}"),
            Outcome::Failed(why) => return format!("failed: {}{empty}", why.replace('|', "/")),
        };
        let mut cells = vec![spread(samples, |sample| Some(sample.value))];
        for (key, _) in self.extras {
            cells.push(middle(samples, |sample| sample.extra.get(*key).copied()));
        }
        let mebibytes = middle(samples, |sample| Some(sample.rss_bytes as f64 / 1_048_576.0));
        cells.push(format!("{mebibytes} MiB"));
        let ratio = contested.ratio(position).filter(|_| position > 0);
        cells.push(ratio.map_or(String::new(), |ratio| format!("{ratio:.2}x")));
        cells.join(" | ")
    }

    /// Names the contenders that failed or answered differently.
    pub(crate) fn failures(&self) -> Vec<String> {
        let mut found = Vec::new();
        for contested in &self.cases {
            for (contender, outcome) in contested.case.contenders.iter().zip(&contested.outcomes) {
                if let Outcome::Failed(why) = outcome {
                    found.push(format!("{}, {}: {why}", contested.case.name, contender.name));
                }
            }
            found.extend(contested.disagreements());
        }
        found
    }
}

fn line(text: &mut String, line: &str) {
    writeln!(text, "{line}").expect("a string takes any line");
}

fn goal(contender: &Contender, ratio: Option<f64>) -> String {
    match (contender.goal, ratio) {
        (Some(goal), Some(ratio)) if goal <= ratio => format!("{goal}x, reached"),
        (Some(goal), Some(_)) => format!("{goal}x, missed"),
        (Some(goal), None) => format!("{goal}x"),
        (None, _) => String::new(),
    }
}

fn middle(samples: &[Sample], of: impl Fn(&Sample) -> Option<f64>) -> String {
    let values: Vec<f64> = samples.iter().filter_map(of).collect();
    median(&values).map_or(String::new(), figure)
}

fn spread(samples: &[Sample], of: impl Fn(&Sample) -> Option<f64>) -> String {
    let values: Vec<f64> = samples.iter().filter_map(of).collect();
    let (Some(median), Some((low, high))) = (median(&values), range(&values)) else {
        return String::new();
    };
    format!("{} ({} to {})", figure(median), figure(low), figure(high))
}

/// Writes a figure with three digits that count, and separators in large ones.
fn figure(value: f64) -> String {
    let digits = match value.abs() {
        small if small < 10.0 => 2,
        medium if medium < 100.0 => 1,
        _ => 0,
    };
    let plain = format!("{value:.digits$}");
    let (whole, fraction) =
        plain.split_once('.').map_or((plain.as_str(), None), |(w, f)| (w, Some(f)));
    let mut separated = String::new();
    for (position, digit) in whole.chars().enumerate() {
        if position > 0 && (whole.len() - position).is_multiple_of(3) {
            separated.push(',');
        }
        separated.push(digit);
    }
    fraction.map_or(separated.clone(), |fraction| format!("{separated}.{fraction}"))
}

/// Writes docs/internals/benchmarks.md.
#[expect(
    clippy::disallowed_methods,
    reason = "a page under version control need not survive a crash"
)]
pub(crate) fn write_page(
    root: &Path,
    machine: &str,
    plan: &Plan,
    sections: &[Section],
) -> Result<()> {
    let path = root.join(PAGE);
    let before = std::fs::read_to_string(&path).unwrap_or_else(|_new| String::new());
    let page = updated(&before, machine, plan, sections);
    std::fs::write(&path, page).with_context(|| format!("write {}", path.display()))
}

/// Returns the page with the parts replaced that `sections` belong to. The parts are the main
/// one, [`OWN_PARTS`] and that of `cargo xtask bench-cluster`; each names its own machine.
fn updated(before: &str, machine: &str, plan: &Plan, sections: &[Section]) -> String {
    let has_own_part = |section: &Section| OWN_PARTS.iter().any(|(_, it)| *it == section.title);
    let others: Vec<Section> = sections.iter().filter(|it| !has_own_part(it)).cloned().collect();
    let cluster = kept(before, CLUSTER_BEGIN, CLUSTER_END);
    let (mut main, mut own) = (before.replace(&cluster, ""), String::new());
    for (name, title) in OWN_PARTS {
        let (begin, end) = (format!("<!-- {name}: begin -->"), format!("<!-- {name}: end -->"));
        let old = kept(before, &begin, &end);
        main = main.replace(&old, "");
        own += &sections.iter().rfind(|section| section.title == title).map_or(old, |section| {
            format!(
                "\n{begin}\n{}\n`cargo xtask bench {name} --write` writes this section. It ran \
                 for {} rounds on this machine:\n\n{}\n{}{end}\n",
                section.render(),
                plan.rounds,
                machine.trim(),
                if plan.quick { QUICK } else { "" },
            )
        });
    }
    if !others.is_empty() || before.is_empty() {
        main = page(machine, plan, &others);
    }
    main + &own + &cluster
}

/// Returns the part of the page from one marker to another, with the line breaks around it.
fn kept(page: &str, first: &str, last: &str) -> String {
    let part = page.find(first).zip(page.find(last));
    let part = part.and_then(|(begin, end)| page.get(begin..end + last.len()));
    part.map_or_else(String::new, |part| format!("\n{part}\n"))
}

fn page(machine: &str, plan: &Plan, sections: &[Section]) -> String {
    let mut text = String::from("# Benchmarks\n\n");
    text.push_str("`cargo xtask bench` writes this page; do not edit it. ");
    text.push_str("`cargo xtask bench --quick` is only a smoke test.\n\n");
    text.push_str("How to read it:\n\n");
    line(
        &mut text,
        &format!(
            "- Contenders ran in turn on one disk, for {} rounds. A figure is the median, with \
             minimum and maximum.",
            plan.rounds
        ),
    );
    text.push_str(
        "- \"ratio\" is the median of the per-round ratios; above 1, Alluvium is better, \
         whatever the unit.\n\
         - Goals were set before measuring. Missed goals stay on this page.\n\
         - \"durable\" shows whether a contender syncs before it acknowledges; contenders that \
         do not sync are not directly comparable.\n\
         - Each contender runs in its own process, whose peak memory is shown.\n",
    );
    if plan.quick {
        text.push_str(QUICK);
    }
    text.push_str(&format!("\n## The machine\n\n{}\n", machine.trim()));
    for section in sections {
        text.push_str(&format!("\n{}", section.render()));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contest::{Better, Case};
    use crate::sample::Params;

    fn section() -> Section {
        let contender = |name| Contender::own(name, "yes", Params::new(name));
        let contenders =
            vec![contender("Alluvium"), contender("peer").goal(1.1), contender("gone")];
        let case = Case { name: "256 B".to_owned(), better: Better::Higher, contenders };
        let sample =
            |value: f64| Sample { rss_bytes: 5 << 20, ..Sample::of(value).and("p50", 84.25) };
        let outcomes = vec![
            Outcome::Ran(vec![sample(12_000.0), sample(9_000.0), sample(10_000.0)]),
            Outcome::Ran(vec![sample(10_000.0), sample(10_000.0), sample(10_000.0)]),
            Outcome::Failed("a | b".to_owned()),
        ];
        Section {
            title: "wal",
            note: "A note.".to_owned(),
            figure: "appends/s",
            extras: &[("p50", "p50 us")],
            details: &[],
            cases: vec![Contested { case, outcomes }],
        }
    }

    #[test]
    fn a_table_has_a_row_for_each_contender_and_a_missed_goal_stays_missed() {
        let text = section().render();
        let rows: Vec<&str> = text.lines().filter(|line| line.starts_with("| ")).collect();
        assert_eq!(
            rows,
            [
                "| case | contender | durable | appends/s | p50 us | peak memory | \
                 ratio | goal |",
                "| 256 B | Alluvium | yes | 10,000 (9,000 to 12,000) | 84.2 | 5.00 MiB |  |  |",
                "|  | peer | yes | 10,000 (10,000 to 10,000) | 84.2 | 5.00 MiB | 1.00x | 1.1x, missed |",
                "|  | gone | yes | failed: a / b | | | |  |",
            ]
        );
        assert_eq!(section().failures(), ["256 B, gone: a | b"]);
    }

    #[test]
    fn details_have_a_table_with_a_column_for_each_contender() {
        let text = Section { details: &[("p50", "median")], ..section() }.render();
        let (_, table) = text.split_once("\n\n| 256 B |").expect("it stands below the first");
        assert_eq!(
            table,
            " Alluvium | peer | gone |\n|---|---:|---:|---:|\n| median | 84.2 | 84.2 |  |\n"
        );
    }

    #[test]
    fn figures_keep_the_digits_that_count() {
        for (value, expected) in
            [(1234567.8, "1,234,568"), (999.6, "1,000"), (84.25, "84.2"), (0.456, "0.46")]
        {
            assert_eq!(figure(value), expected);
        }
    }

    #[test]
    fn a_run_replaces_only_its_own_part_of_the_page() {
        let search = || Section { title: OWN_PARTS[0].1, ..section() };
        let write = |before: &str, machine: &str, section: Section| {
            updated(before, machine, &quick_plan(), &[section])
        };
        let cluster = format!("\n{CLUSTER_BEGIN}\n## Three nodes\n{CLUSTER_END}\n");
        let main = write("", "- first", section());
        let both = write(&format!("{main}{cluster}"), "- second", search());
        assert!(both.starts_with(&main) && both.ends_with(&cluster), "{both}");
        assert!(
            kept(&both, "<!-- search: begin", "<!-- search: end").contains("- second"),
            "{both}"
        );
        assert_eq!(write(&both, "- third", search()), both.replace("- second", "- third"));
        assert_eq!(write(&both, "- third", section()), both.replace("- first", "- third"));
    }

    fn quick_plan() -> Plan {
        Plan::of(&crate::args::Request {
            benchmarks: Vec::new(),
            quick: true,
            write: true,
            millis: None,
            rounds: None,
            dir: None,
        })
    }

    #[test]
    fn the_page_has_one_title_and_names_the_machine() {
        let text = page("- processor: one", &quick_plan(), &[section()]);
        assert_eq!(text.lines().filter(|line| line.starts_with("# ")).count(), 1);
        assert!(text.contains("- processor: one") && text.contains("quick run"));
    }
}
