//! `format`, `quote_literal` and `quote_nullable`.

use datafusion::error::Result as PlanResult;

use super::{Plain, bad_value};
use crate::parse::quoted_if_needed;

/// The longest result of `format`, which a pattern could otherwise multiply.
const RESULT_BYTES_MAX: usize = 1024 * 1024;

pub(super) fn all() -> [Plain; 3] {
    [
        Plain::of_texts(("quote_literal", 1..=1), |row| Ok(row[0].map(|text| literal(Some(text))))),
        Plain::of_texts(("quote_nullable", 1..=1), |row| Ok(Some(literal(row[0])))),
        Plain::of_texts(("format", 1..=usize::MAX), |row| {
            row[0].map(|it| format(it, &row[1..])).transpose()
        }),
    ]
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
