//! Functions that cut, quote and format text, and those that count NULLs.

use super::Scalars;
use crate::error::{Result, invalid_text, with_state};
use crate::function::Aggregate;
use crate::limits::FORMAT_BYTES_MAX;
use crate::quoting::quoted_if_needed;
use crate::value::Value;

pub(super) const FUNCTIONS: Scalars = &[
    ("quote_literal(anytext) text", |call| Ok(literal(call[0].optional_text()).into())),
    ("quote_nullable(anytext?) text", |call| Ok(literal(call[0].optional_text()).into())),
    ("format(anytext, anytext?...) text", |call| {
        let values = Vec::from_iter(call[1..].iter().map(Value::optional_text));
        Ok(format(call[0].text(), &values)?.into())
    }),
    ("substr(text, int, int = 2147483647) text", |call| {
        Ok(String::from_iter(substring(call, call[0].text().chars())?).into())
    }),
    ("unistr(text) text", |call| Ok(unescaped(call[0].text())?.into())),
    ("num_nulls(any?...) int", |call| Ok(call.iter().filter(|it| it.is_null()).count().into())),
    ("num_nonnulls(any?...) int", |call| {
        Ok(call.iter().filter_map(Value::non_null).count().into())
    }),
    // The cast of a row to text.
    ("record_out(any?...) text", |call| {
        call.reserve(call.iter().map(Value::len_bytes).sum())?;
        let fields = call.iter().map(|it| it.non_null().map(record_field).unwrap_or_default());
        Ok(format!("({})", Vec::from_iter(fields).join(",")).into())
    }),
    // `LIKE .. ESCAPE`.
    ("like_escape(anytext, text) text", |call| {
        Ok(like_escape(call[0].text(), call[1].text())?.into())
    }),
];

/// `string_agg` with a computed separator.
pub(super) const AGGREGATES: [(&str, Aggregate); 1] = [("text_agg(text, text?) text", |group| {
    Ok(String::from_utf8(super::bytes::joined(group)?).expect("it joins texts").into())
})];

/// The second and third arguments are the start, which may be before the first item, and a count.
pub(super) fn substring<T>(
    call: &[Value<'_>],
    items: impl Iterator<Item = T>,
) -> Result<impl Iterator<Item = T>> {
    let (start, count) = (call[1].integer() - 1, call[2].integer());
    if count < 0 {
        return Err(with_state("22011", "the length of a substring cannot be negative"));
    }
    let within = |index| usize::try_from(index).unwrap_or(0);
    Ok(items.take(within(start + count)).skip(within(start)))
}

/// Replaces the escapes `\XXXX`, `\+XXXXXX`, `\uXXXX` and `\UXXXXXXXX` by their characters.
fn unescaped(mut text: &str) -> Result<String> {
    let invalid = || with_state("42601", "invalid Unicode escape");
    // Two escapes can be a surrogate pair.
    let mut units = Vec::new();
    while let Some((plain, escape)) = text.split_once('\\') {
        units.extend(plain.encode_utf16());
        let (start, end) = match escape.as_bytes().first() {
            Some(b'\\') => (1, 1),
            Some(b'+') => (1, 7),
            Some(b'u') => (1, 5),
            Some(b'U') => (1, 9),
            _ => (0, 4),
        };
        let digits =
            escape.get(start..end).filter(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
        let code = u32::from_str_radix(digits.ok_or_else(invalid)?, 16).unwrap_or(b'\\'.into());
        match (u16::try_from(code), char::from_u32(code)) {
            (Ok(unit @ 1..), _) => units.push(unit),
            (Err(_), Some(wide)) => units.extend_from_slice(wide.encode_utf16(&mut [0; 2])),
            _ => return Err(invalid()),
        }
        text = &escape[end..];
    }
    units.extend(text.encode_utf16());
    String::from_utf16(&units).map_err(|_unpaired| invalid())
}

/// Returns a `LIKE` pattern with the backslash as its escape character.
fn like_escape(pattern: &str, escape: &str) -> Result<String> {
    if 1 < escape.chars().count() {
        return Err(invalid_text("invalid escape string: it must be empty or one character"));
    }
    let (mut out, mut symbols) = (String::with_capacity(pattern.len()), pattern.chars());
    let dangling = || invalid_text("LIKE pattern must not end with the escape character");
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
fn format(pattern: &str, values: &[Option<&str>]) -> Result<String> {
    let (mut out, mut rest, mut next) = (String::new(), pattern, 0_usize);
    while let Some((plain, after)) = rest.split_once('%') {
        out.push_str(plain);
        let end = after.find(|it: char| !it.is_ascii_digit() && !"$-".contains(it));
        let (options, after) = after.split_at(end.unwrap_or(after.len()));
        let mut letters = after.chars();
        let kind =
            letters.next().ok_or_else(|| invalid_text("unterminated format() type specifier"))?;
        rest = letters.as_str();
        if kind == '%' && options.is_empty() {
            out.push('%');
            continue;
        }
        let (position, width) = options.split_once('$').unwrap_or(("", options));
        next = number(position, next + 1)?;
        let value = *values
            .get(next.wrapping_sub(1))
            .ok_or_else(|| invalid_text("too few arguments for format()"))?;
        let text = match (kind, value) {
            ('s', value) => value.unwrap_or_default().to_owned(),
            ('L', value) => literal(value),
            ('I', Some(name)) => quoted_if_needed(name),
            ('I', None) => return Err(invalid_text("NULL cannot be formatted as an identifier")),
            _ => {
                return Err(invalid_text(format!(
                    "unrecognized format() type specifier \"{kind}\""
                )));
            }
        };
        let size = number(width.trim_start_matches('-'), 0)?;
        if FORMAT_BYTES_MAX < size.saturating_add(out.len() + text.len()) {
            return Err(invalid_text("the result of format() exceeds 1 MiB"));
        }
        let padding = " ".repeat(size.saturating_sub(text.chars().count()));
        out.extend(if width.starts_with('-') { [text, padding] } else { [padding, text] });
    }
    Ok(out + rest)
}

/// Reads the position or the width of a specifier.
fn number(digits: &str, default: usize) -> Result<usize> {
    let invalid = |_why| invalid_text(format!("invalid position or width {digits:?} in format()"));
    if digits.is_empty() { Ok(default) } else { digits.parse().map_err(invalid) }
}

fn record_field(value: &Value<'_>) -> String {
    let text = value.to_string();
    match text.is_empty()
        || text.contains(|it: char| it.is_ascii_whitespace() || "(),\"\\\x0b".contains(it))
    {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\"")),
        false => text,
    }
}
