//! Result tables for the terminal and for docs/internals/benchmarks.md.

use std::fmt::Write as _;

use anyhow::{Result, ensure};

use crate::results::{Contested, Outcome, Row};
use crate::sample::Sample;
use crate::stats::{median, range};

/// The two sets of benchmarks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Suite {
    /// Each contender runs in its own process, so the tables show its peak memory.
    Node,
    Cluster,
}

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
    pub(crate) fn render(&self, suite: Suite) -> String {
        let mut text = format!("### {}\n\n{}\n\n", self.title, self.note.trim());
        let mut headings = vec![self.figure];
        headings.extend(self.extras.iter().map(|(_, heading)| *heading));
        headings.extend((suite == Suite::Node).then_some("peak memory"));
        headings.push("ratio");
        line(
            &mut text,
            &format!("| case | contender | durable | {} | goal |", headings.join(" | ")),
        );
        line(&mut text, &format!("|---|---|---|{}---:|", "---:|".repeat(headings.len())));
        let empty = " |".repeat(headings.len() - 1);
        for contested in &self.cases {
            for (position, row) in contested.contenders.iter().enumerate() {
                let case = if position == 0 { contested.name.as_str() } else { "" };
                let ratio = contested.ratio(position);
                let cells = match &row.outcome {
                    Outcome::Ran(samples) => {
                        self.cells(suite, samples, ratio.filter(|_| position > 0))
                    }
                    Outcome::Absent(what) => format!("not installed: {what}{empty}"),
                    Outcome::Failed(why) => {
                        format!("failed: {}{empty}", why.replace(['|', '\n'], "/"))
                    }
                };
                let (name, durability, goal) = (row.name, row.durability, goal(row, ratio));
                line(&mut text, &format!("| {case} | {name} | {durability} | {cells} | {goal} |"));
            }
        }
        if !self.details.is_empty() {
            self.cases.iter().for_each(|contested| self.write_details(contested, &mut text));
        }
        text
    }

    /// Writes a table with a row for each detail and a column for each contender.
    fn write_details(&self, Contested { name, contenders, .. }: &Contested, text: &mut String) {
        let names: String = contenders.iter().map(|one| format!(" {} |", one.name)).collect();
        line(text, &format!("\n| {name} |{names}"));
        line(text, &format!("|---|{}", "---:|".repeat(contenders.len())));
        for (key, heading) in self.details {
            let cells = contenders.iter().map(|row| {
                middle(row.samples().unwrap_or_default(), |sample| sample.extra.get(*key).copied())
            });
            let cells: String = cells.map(|cell| format!(" {cell} |")).collect();
            line(text, &format!("| {heading} |{cells}"));
        }
    }

    fn cells(&self, suite: Suite, samples: &[Sample], ratio: Option<f64>) -> String {
        let mut cells = vec![spread(samples)];
        for (key, _) in self.extras {
            cells.push(middle(samples, |sample| sample.extra.get(*key).copied()));
        }
        if suite == Suite::Node {
            let mebibytes = middle(samples, |sample| Some(sample.rss_bytes as f64 / 1_048_576.0));
            cells.push(format!("{mebibytes} MiB"));
        }
        cells.push(ratio.map_or(String::new(), |ratio| format!("{ratio:.2}x")));
        cells.join(" | ")
    }

    /// Names the contenders that failed or returned a different result.
    fn failures(&self) -> Vec<String> {
        let mut found = Vec::new();
        for contested in &self.cases {
            for row in &contested.contenders {
                if let Outcome::Failed(why) = &row.outcome {
                    found.push(format!("{}, {}, {}: {why}", self.title, contested.name, row.name));
                }
            }
            found.extend(contested.disagreements());
        }
        found
    }
}

/// Fails if a contender failed or returned a different result.
pub(crate) fn check(sections: &[Section]) -> Result<()> {
    let failures: Vec<String> = sections.iter().flat_map(Section::failures).collect();
    ensure!(failures.is_empty(), "{} contenders failed: {}", failures.len(), failures.join("; "));
    Ok(())
}

fn line(text: &mut String, line: &str) {
    writeln!(text, "{line}").expect("a string takes any line");
}

fn goal(contender: &Row, ratio: Option<f64>) -> String {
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

fn spread(samples: &[Sample]) -> String {
    let values: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
    let (Some(median), Some((low, high))) = (median(&values), range(&values)) else {
        return String::new();
    };
    match values.len() {
        1 => figure(median),
        _ => format!("{} ({} to {})", figure(median), figure(low), figure(high)),
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Better;

    fn section() -> Section {
        let sample =
            |value: f64| Sample { rss_bytes: 5 << 20, ..Sample::of(value).and("p50", 84.25) };
        let row = |name, goal, outcome| Row { name, durability: "yes", goal, outcome };
        let contenders = vec![
            row("Alluvium", None, Outcome::Ran([12_000.0, 9_000.0, 10_000.0].map(sample).into())),
            row("peer", Some(1.1), Outcome::Ran([10_000.0; 3].map(sample).into())),
            row("gone", None, Outcome::Failed("a | b".to_owned())),
        ];
        Section {
            title: "wal",
            note: "A note.".to_owned(),
            figure: "appends/s",
            extras: &[("p50", "p50 us")],
            details: &[],
            cases: vec![Contested { name: "256 B".to_owned(), better: Better::Higher, contenders }],
        }
    }

    #[test]
    fn a_table_has_a_row_for_each_contender_and_a_missed_goal_stays_missed() {
        let text = section().render(Suite::Node);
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
        assert_eq!(section().failures(), ["wal, 256 B, gone: a | b"]);
    }

    #[test]
    fn details_have_a_table_with_a_column_for_each_contender() {
        let text = Section { details: &[("p50", "median")], ..section() }.render(Suite::Node);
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
    fn a_cluster_table_has_no_peak_memory() {
        let text = section().render(Suite::Cluster);
        let rows: Vec<&str> = text.lines().filter(|line| line.starts_with("| ")).collect();
        assert_eq!(
            rows,
            [
                "| case | contender | durable | appends/s | p50 us | ratio | goal |",
                "| 256 B | Alluvium | yes | 10,000 (9,000 to 12,000) | 84.2 |  |  |",
                "|  | peer | yes | 10,000 (10,000 to 10,000) | 84.2 | 1.00x | 1.1x, missed |",
                "|  | gone | yes | failed: a / b | | |  |",
            ]
        );
    }
}
