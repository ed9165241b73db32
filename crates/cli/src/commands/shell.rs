//! The interactive SQL shell: statements up to `;`, and backslash commands as in psql.

mod completion;
mod history;

use std::borrow::Cow;

use reedline::{
    Prompt, PromptEditMode, PromptHistorySearch, Reedline, Signal, ValidationResult, Validator,
};
use tokio::time::Instant;

use alluvium_engine::is_change;

use super::dataset::print_dataset;
use super::sql_session::Session;
use crate::failure::Failure;
use crate::output::Layout;
use crate::statements;
use crate::terminal::{counted, note};

const HELP: &str = "\\dt         list tables\n\
                    \\d NAME     describe a table\n\
                    \\timing     toggle timing\n\
                    \\x [MODE]   one column per line: on, off, or auto for wide rows\n\
                    \\?          show this help\n\
                    \\q          quit\n\
                    End each SQL statement with a semicolon. Tab completes; Ctrl-C cancels.";

struct Shell<'a> {
    session: Session<'a>,
    names: completion::Names,
    shows_times: bool,
}

pub(super) async fn run(mut session: Session<'_>) -> Result<(), Failure> {
    session.layout = Layout::Auto;
    let mut shell = Shell { session, names: completion::Names::default(), shows_times: true };
    let mut editor = shell
        .names
        .install(Reedline::create())
        .with_validator(Box::new(UntilSemicolon))
        .with_history(Box::new(history::load()));
    note(&format!("alluvium {}; \\? for help, \\q to quit", env!("CARGO_PKG_VERSION")));
    loop {
        shell.names.refresh(shell.session.backend).await;
        let prompt = Arrow { in_transaction: shell.session.in_transaction() };
        // The editor blocks on the terminal; the node's tasks go on on the other threads.
        let signal = tokio::task::block_in_place(|| editor.read_line(&prompt));
        let text = match signal.map_err(|error| Failure::io("read from the terminal", &error))? {
            Signal::CtrlD => break,
            Signal::Success(text) => text,
            Signal::CtrlC(_) | Signal::HostCommand(_) | Signal::ExternalBreak(_) | _ => continue,
        };
        history::append(&text);
        let leaves = tokio::select! {
            biased;
            Ok(()) = tokio::signal::ctrl_c() => None,
            leaves = Box::pin(shell.take(&text)) => Some(leaves),
        };
        let only_reads = statements::split(&text).all().iter().all(|it| !is_change(it.text));
        match leaves {
            Some(true) => break,
            Some(false) => {}
            None if shell.session.in_transaction() => {
                note("cancelled, with its transaction; run ROLLBACK")
            }
            None if only_reads && !prompt.in_transaction => note("cancelled"),
            None => note("cancelled; the write may have taken effect"),
        }
    }
    if shell.session.in_transaction() {
        note("the open transaction was rolled back");
    }
    Ok(())
}

impl Shell<'_> {
    /// Does what was typed; says whether to leave.
    async fn take(&mut self, text: &str) -> bool {
        if let Some(command) = text.trim().strip_prefix('\\') {
            let (word, rest) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
            return match self.command(word, rest.trim().trim_end_matches(';')).await {
                Ok(leave) => leave,
                Err(failure) => self.tell(&failure),
            };
        }
        for statement in statements::split(text).all() {
            if let Err(failure) = self.query(statement.text).await {
                return self.tell(&statement.placed(failure));
            }
        }
        false
    }

    fn tell(&self, failure: &Failure) -> bool {
        let _exit_code = failure.report(self.session.format);
        false
    }

    async fn command(&mut self, word: &str, rest: &str) -> Result<bool, Failure> {
        match (word, rest) {
            ("q" | "quit", _) => return Ok(true),
            ("?" | "h" | "help", _) => note(HELP),
            ("x", mode) => {
                let (layout, name) = match (mode, self.session.layout) {
                    ("off", _) | ("", Layout::Expanded) => (Layout::Columns, "off"),
                    ("on" | "", _) => (Layout::Expanded, "on"),
                    ("auto", _) => (Layout::Auto, "auto"),
                    _ => return Err(Failure::usage("\\x takes on, off or auto")),
                };
                self.session.layout = layout;
                note(&format!("expanded display is {name}"));
            }
            ("timing", _) => {
                self.shows_times = !self.shows_times;
                note(if self.shows_times { "timing is on" } else { "timing is off" });
            }
            ("d", name) if !name.is_empty() => {
                let found = self
                    .session
                    .backend
                    .dataset(name.trim_matches('"'), self.session.at.as_of)
                    .await?;
                print_dataset(self.session.format, &found)?;
            }
            ("d" | "dt", _) => {
                super::dataset::list(
                    self.session.at.as_of,
                    self.session.backend,
                    self.session.format,
                )
                .await?
            }
            (word, _) => {
                let message = format!("invalid command \\{word}");
                return Err(Failure::usage(message).with_hint("\\? lists the commands"));
            }
        }
        Ok(false)
    }

    async fn query(&mut self, statement: &str) -> Result<(), Failure> {
        let start = Instant::now();
        self.names.note(statement);
        let (index, rows) = self.session.run(statement).await?;
        if self.shows_times && 0 < index {
            let seconds = start.elapsed().as_secs_f64();
            note(&format!("{} at index {index} in {seconds:.3} s", counted(rows, "row")));
        }
        Ok(())
    }
}

struct UntilSemicolon;

impl Validator for UntilSemicolon {
    fn validate(&self, text: &str) -> ValidationResult {
        let is_command = text.trim_start().starts_with('\\');
        if is_command || statements::split(text).rest.is_none() {
            ValidationResult::Complete
        } else {
            ValidationResult::Incomplete
        }
    }
}

struct Arrow {
    in_transaction: bool,
}

impl Prompt for Arrow {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        Cow::Borrowed("alluvium")
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        Cow::Borrowed("")
    }

    fn render_prompt_indicator(&self, _mode: PromptEditMode) -> Cow<'_, str> {
        Cow::Borrowed(if self.in_transaction { "*> " } else { "> " })
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        Cow::Borrowed("       .. ")
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        Cow::Owned(format!("(search: {}) ", search.term))
    }
}
