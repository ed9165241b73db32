//! Escapes for control characters in text that a terminal shows: tables, errors and log lines.
//!
//! Stored values, names and statements come from other users. Unescaped, they could move the cursor
//! or forge a row or a log line. The escapes are those of JSON, so a JSON line stays valid.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::{self, Write};

/// Escapes every control character, so that the text is one line.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    escape(text, is_control)
}

/// Escapes control characters except newlines and tabs, for a message of several lines.
pub(crate) fn message(text: &str) -> Cow<'_, str> {
    escape(text, |character| is_control(character) && !matches!(character, '\n' | '\t'))
}

/// Includes the Unicode line separators and the characters that override the text direction.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match character {
            _ if !is_escaped(character) => escaped.push(character),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ => write!(escaped, "\\u{:04x}", u32::from(character)).expect("a string can grow"),
        }
    }
    Cow::Owned(escaped)
}

/// A writer of log lines. The subscriber passes each event in one call, which becomes one line.
pub(crate) struct LogWriter<W>(pub(crate) W);

impl<W: Write> Write for LogWriter<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event.strip_suffix(b"\n").unwrap_or(event));
        self.0.write_all(format!("{}\n", line(&text)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const VALUE: &str = "a\nb\r\t\u{1b}[2J\0\u{7f}\u{9b}\u{202e}é";
    const ESCAPED: &str = "a\\nb\\r\\t\\u001b[2J\\u0000\\u007f\\u009b\\u202eé";

    #[test]
    fn control_characters_are_escaped_and_other_text_is_unchanged() {
        assert_eq!(line(VALUE), ESCAPED);
        assert_eq!(line("C:\\temp 航 👩\u{200d}🚀"), "C:\\temp 航 👩\u{200d}🚀");
        assert_eq!(message("a\n\tb\r\u{1b}"), "a\n\tb\\r\\u001b");
    }

    #[test]
    fn a_log_event_is_one_line_in_both_formats() {
        let file = tempfile::NamedTempFile::new().expect("temporary file");
        let shared = Arc::new(file.reopen().expect("opens again"));
        let writer = move || LogWriter(Arc::clone(&shared));
        let log = || tracing::error!(value = %VALUE, "first\nsecond");
        let text = tracing_subscriber::fmt().with_ansi(false).with_writer(writer.clone());
        tracing::subscriber::with_default(text.finish(), log);
        let json = tracing_subscriber::fmt().json().with_writer(writer);
        tracing::subscriber::with_default(json.finish(), log);

        let written = std::fs::read_to_string(file.path()).expect("text");
        let lines: Vec<&str> = written.lines().collect();
        assert_eq!(lines.len(), 2, "{written}");
        assert!(lines[0].ends_with(&format!("first\\nsecond value={ESCAPED}")), "{written}");
        assert!(!lines[1].contains(is_control), "{written}");
        let event: serde_json::Value = serde_json::from_str(lines[1]).expect("still JSON");
        assert_eq!(event["fields"]["value"], VALUE);
    }
}
