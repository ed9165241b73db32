//! The layout of `alluvium top`. Every text from the server is escaped.

use alluvium_proto::v1;
use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Stylize as _};
use ratatui::text::{Line, Text};
use ratatui::widgets::{Block, Borders, Paragraph, RenderDirection, Row, Sparkline, Table, Widget};

use crate::escape;
use crate::terminal::grouped;

/// Samples kept for the chart: more than a terminal is wide.
const SAMPLES_MAX: usize = 450;
/// The title and the column names above the rows of a table.
const TABLE_HEAD: usize = 2;
const CHART_HEIGHT: usize = 3;
const DIGEST_CHARS: usize = 12;

/// The last known state of a server.
#[derive(Debug)]
pub(super) struct Screen {
    url: String,
    live: v1::LiveStatus,
    samples: Vec<v1::Sample>,
    /// Why the state is not current, if it is not.
    failure: Option<String>,
}

impl Screen {
    pub(super) fn new(url: String) -> Self {
        Self { url, live: v1::LiveStatus::default(), samples: Vec::new(), failure: None }
    }

    pub(super) fn update(&mut self, update: Result<v1::LiveStatus, String>) {
        match update {
            Ok(mut live) => {
                // A new stream starts with all samples again.
                if self.failure.take().is_some() {
                    self.samples.clear();
                }
                self.samples.append(&mut live.samples);
                self.samples.drain(..self.samples.len().saturating_sub(SAMPLES_MAX));
                self.live = live;
            }
            Err(failure) => self.failure = Some(failure),
        }
    }

    /// Returns the screen as plain lines, as many as it needs.
    pub(super) fn to_text(&self, width: u16) -> String {
        let area = Rect::new(0, 0, width, cells(self.heights().iter().sum()));
        let mut buffer = Buffer::empty(area);
        self.render(area, &mut buffer);
        let line = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
        (0..area.height).map(|y| format!("{}\n", line(y).trim_end())).collect()
    }

    /// Returns the heights of the summary, the chart, the members, the queries and the jobs.
    fn heights(&self) -> [usize; 5] {
        let members = self.live.status.as_ref().map_or(0, |status| status.members.len());
        let table = |rows: usize| TABLE_HEAD + rows;
        let (queries, jobs) = (self.live.queries.len(), self.live.jobs.len());
        [self.summary().height(), CHART_HEIGHT, table(members), table(queries), table(jobs)]
    }

    fn summary(&self) -> Text<'static> {
        let status = self.live.status.clone().unwrap_or_default();
        let health = status.health.unwrap_or_default();
        let text = |text: String| Line::from(escape::line(&text).into_owned());
        let (node, term, applied) = (status.node_id, status.term, grouped(status.applied));
        let mut lines = vec![text(format!(
            "node {node} at {}, term {term}, applied {applied}, log {} MiB (q quits)",
            self.url,
            grouped(status.log_bytes >> 20)
        ))];
        if let Some(failure) = &self.failure {
            let line = format!("DISCONNECTED, showing the last known state: {failure}");
            lines.push(text(line).red().bold());
        }
        let color = if health.alarms.is_empty() { Color::Green } else { Color::Red };
        lines.push(text(health.verdict).fg(color).bold());
        for v1::Alarm { object, message, command, .. } in health.alarms {
            lines.push(text(format!("  {object}: {message}; next: {command}")).red());
        }
        lines.into()
    }

    fn chart(&self) -> Sparkline<'static> {
        let last = self.samples.last().copied().unwrap_or_default();
        let ms = |mean: Option<f64>| mean.map_or("-".to_owned(), |ms| format!("{ms:.1} ms"));
        let title = format!(
            "Log entries {:.1}/s, write latency {}, queries {:.1}/s, query latency {}",
            last.entries_per_second,
            ms(last.command_ms),
            last.queries_per_second,
            ms(last.query_ms)
        );
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a bar's height"
        )]
        let bars = self.samples.iter().rev().map(|it| (it.entries_per_second * 10.0) as u64);
        let chart = Sparkline::default().data(bars).direction(RenderDirection::RightToLeft);
        chart.block(section(title)).cyan()
    }

    fn members(&self) -> Table<'static> {
        let members = self.live.status.iter().flat_map(|status| &status.members);
        let rows = members.map(|member| {
            let report = self.live.reports.iter().find(|report| report.node == member.node);
            let role = match (member.leads && self.live.has_quorum, member.votes) {
                (true, _) => "leader",
                (false, true) => "voter",
                (false, false) => "learner",
            };
            let state = report.map_or("unreachable", |report| match report.quarantined {
                true => "quarantined",
                false => "up",
            });
            let digest = report.and_then(|report| {
                let start: String = report.digest.as_ref()?.chars().take(DIGEST_CHARS).collect();
                Some(format!("{start} at {}", grouped(report.digest_index?)))
            });
            let (lag, digest) = (member.behind.map(grouped), digest.unwrap_or_default());
            let (node, address) = (member.node.to_string(), member.address.clone());
            [node, role.to_owned(), state.to_owned(), lag.unwrap_or_default(), digest, address]
        });
        let columns = [("node", 4), ("role", 7), ("state", 11), ("lag", 9), ("digest", 28)];
        table("Members".to_owned(), &columns, "peer address", rows)
    }

    fn queries(&self) -> Table<'static> {
        let rows = self.live.queries.iter().map(|query| {
            [
                query.id.to_string(),
                query.user.clone().unwrap_or_default(),
                if query.waiting { "waiting" } else { "running" }.to_owned(),
                format!("{}.{} s", query.elapsed_ms / 1_000, query.elapsed_ms % 1_000 / 100),
                grouped(query.rows),
                query.sql.split_whitespace().collect::<Vec<_>>().join(" "),
            ]
        });
        let columns = [("id", 8), ("user", 12), ("state", 7), ("time", 9), ("rows", 11)];
        table(self.title(&format!("Queries ({})", self.live.query_count)), &columns, "sql", rows)
    }

    fn jobs(&self) -> Table<'static> {
        let mut jobs: Vec<&v1::Job> = self.live.jobs.iter().collect();
        // A short window shows those that need attention.
        jobs.sort_by_key(|job| matches!(job.state.as_str(), "idle" | "standby"));
        let rows = jobs.into_iter().map(|job| {
            let error = job.last_error.clone().filter(|_| job.state == "failing");
            let note = error.or_else(|| job.progress.clone()).unwrap_or_default();
            [job.name.clone(), job.state.clone(), grouped(job.runs), grouped(job.failures), note]
        });
        let columns = [("job", 8), ("state", 7), ("runs", 9), ("failures", 8)];
        table(self.title("Jobs"), &columns, "progress or error", rows)
    }

    fn title(&self, title: &str) -> String {
        match self.live.role() == v1::Role::None {
            true => format!("{title}: shown only with the global reader role"),
            false => title.to_owned(),
        }
    }
}

impl Widget for &Screen {
    fn render(self, area: Rect, buffer: &mut Buffer) {
        let [summary, chart, members, queries, jobs] = self.heights().map(cells);
        // When both do not fit, queries take at most half of what is left.
        let left =
            area.height.saturating_sub(summary.saturating_add(chart).saturating_add(members));
        let queries = queries.min(left.saturating_sub(jobs).max(left / 2));
        let heights = [summary, chart, members, queries, left - queries];
        let areas: [Rect; 5] = Layout::vertical(heights.map(Constraint::Length)).areas(area);
        Paragraph::new(self.summary()).render(areas[0], buffer);
        self.chart().render(areas[1], buffer);
        self.members().render(areas[2], buffer);
        self.queries().render(areas[3], buffer);
        self.jobs().render(areas[4], buffer);
    }
}

fn cells(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

fn section(title: String) -> Block<'static> {
    Block::new().borders(Borders::TOP).title(format!("{title} ").bold()).reset()
}

/// Builds a table from columns of fixed widths, and a last one that takes the rest.
fn table<const N: usize>(
    title: String,
    columns: &[(&'static str, u16)],
    last: &'static str,
    rows: impl Iterator<Item = [String; N]>,
) -> Table<'static> {
    let rows = rows.map(|row| Row::new(row.map(|text| escape::line(&text).into_owned())));
    let widths = columns.iter().map(|(_, width)| Constraint::Length(*width));
    let names = columns.iter().map(|(name, _)| *name).chain([last]);
    Table::new(rows, widths.chain([Constraint::Fill(1)]))
        .header(Row::new(names).dim())
        .column_spacing(2)
        .block(section(title))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn screen() -> Screen {
        let member =
            |node| v1::Member { node, votes: true, leads: node == 1, ..Default::default() };
        let sql = "SELECT\n'\u{1b}[2J'".to_owned();
        let mut screen = Screen::new("http://127.0.0.1:7171".to_owned());
        screen.update(Ok(v1::LiveStatus {
            status: Some(v1::StatusResponse {
                members: vec![member(1), member(2)],
                ..Default::default()
            }),
            has_quorum: true,
            role: v1::Role::Admin.into(),
            reports: vec![v1::MemberReport { node: 1, ..Default::default() }],
            queries: vec![v1::RunningQuery { id: 7, elapsed_ms: 2_350, sql, ..Default::default() }],
            ..Default::default()
        }));
        screen
    }

    #[test]
    fn members_and_queries_are_shown_without_control_characters() {
        let text = screen().to_text(100);
        let lines: Vec<String> = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        for line in ["1 leader up", "2 voter unreachable", r"7 running 2.3 s 0 SELECT '\u001b[2J'"]
        {
            assert!(lines.iter().any(|it| it == line), "{line} is not in\n{text}");
        }
    }

    #[test]
    fn a_lost_connection_is_shown_above_the_last_state_in_a_window_of_any_size() {
        let mut screen = screen();
        screen.update(Err("connection refused".to_owned()));
        let text = screen.to_text(100);
        assert!(text.contains("DISCONNECTED") && text.contains("leader"), "{text}");
        for (width, height) in [(0, 0), (1, 1), (10, 4), (80, 9)] {
            let area = Rect::new(0, 0, width, height);
            screen.render(area, &mut Buffer::empty(area));
        }
    }
}
