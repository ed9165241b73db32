//! `format`, `like_escape`, `quote_literal` and `quote_nullable`.

use datafusion::error::Result as PlanResult;

use super::{Plain, bad_value};
use crate::parse::quoted_if_needed;

/// The longest result of `format`, which a pattern could otherwise multiply.
const RESULT_BYTES_MAX: usize = 1024 * 1024;

/// The function that `LIKE .. ESCAPE` applies to its pattern.
pub(crate) const LIKE_ESCAPE: &str = "like_escape";

pub(super) fn all() -> [Plain; 4] {
    [
        Plain::of_texts((LIKE_ESCAPE, 2..=2), |row| {
            row[0].zip(row[1]).map(|(pattern, escape)| like_escape(pattern, escape)).transpose()
        }),
        Plain::of_texts(("quote_literal", 1..=1), |row| Ok(row[0].map(|text| literal(Some(text))))),
        Plain::of_texts(("quote_nullable", 1..=1), |row| Ok(Some(literal(row[0])))),
        Plain::of_texts(("format", 1..=usize::MAX), |row| {
            row[0].map(|it| format(it, &row[1..])).transpose()
        }),
    ]
}

/// Returns a `LIKE` pattern with the backslash as its escape character.
fn like_escape(pattern: &str, escape: &str) -> PlanResult<String> {
    if 1 < escape.chars().count() {
        return Err(bad_value("invalid escape string: it must be empty or one character"));
    }
    let (mut out, mut symbols) = (String::with_capacity(pattern.len()), pattern.chars());
    let dangling = || bad_value("LIKE pattern must not end with the escape character");
    while let Some(mut symbol) = symbols.next() {
        let is_escaped = escape.starts_with(symbol);
        if is_escaped {
            symbol = symbols.next().ok_or_else(dangling)?;
        }
        if symbol == '\\' || (is_escaped && matches!(symbol, '%' | '_')) {
            out.push('\\');
        }
        out.push(symbol);
    }
    Ok(out)
}

fn literal(text: Option<&str>) -> String {
    let Some(text) = text else { return "NULL".to_owned() };
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\'', "''").replace('\\', "\\\\"))
}

/// A specifier is `%[position$][-][width]`, and then `s`, `I` or `L`.
fn format(pattern: &str, values: &[Option<&str>]) -> PlanResult<String> {
    let (mut out, mut rest, mut next) = (String::new(), pattern, 0_usize);
    while let Some((plain, after)) = rest.split_once('%') {
        out.push_str(plain);
        let end = after.find(|it: char| !it.is_ascii_digit() && !"$-".contains(it));
        let (options, after) = after.split_at(end.unwrap_or(after.len()));
        let mut letters = after.chars();
        let kind =
            letters.next().ok_or_else(|| bad_value("unterminated format() type specifier"))?;
        rest = letters.as_str();
        if kind == '%' && options.is_empty() {
            out.push('%');
            continue;
        }
        let (position, width) = options.split_once('$').unwrap_or(("", options));
        next = position.parse().unwrap_or(next + 1);
        let value = *values
            .get(next.wrapping_sub(1))
            .ok_or_else(|| bad_value("too few arguments for format()"))?;
        let text = match (kind, value) {
            ('s', value) => value.unwrap_or_default().to_owned(),
            ('L', value) => literal(value),
            ('I', Some(name)) => quoted_if_needed(name),
            ('I', None) => return Err(bad_value("NULL cannot be formatted as an identifier")),
            _ => return Err(bad_value(format!("unrecognized format() type specifier \"{kind}\""))),
        };
        let size = width.trim_start_matches('-').parse().unwrap_or(0_usize);
        if RESULT_BYTES_MAX < size.saturating_add(out.len() + text.len()) {
            return Err(bad_value("the result of format() exceeds 1 MiB"));
        }
        let padding = " ".repeat(size.saturating_sub(text.chars().count()));
        out.extend(if width.starts_with('-') { [text, padding] } else { [padding, text] });
    }
    Ok(out + rest)
}
