//! Functions of regular expressions. The syntax of a pattern is that of the `regex` crate.

use std::rc::Rc;

use regex::{Captures, Match, Regex};

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, with_state};
use crate::value::Value;

/// The text is always the first argument, and the pattern the second.
pub(super) const FUNCTIONS: Scalars = &[
    ("regexp_like(text, text, text) boolean", |call| {
        Ok(compiled(call, call[2].text())?.is_match(call[0].text()).into())
    }),
    ("regexp_match(text, text, text = '') text[]", |call| {
        let found = compiled(call, call[2].text())?.captures(call[0].text());
        found.map_or(Ok(Value::Null), |it| groups(call, &it))
    }),
    // The rows of `regexp_matches`.
    ("regexp_match_all(text, text, text = '') text[][]", all_groups),
    ("regexp_count(text, text, int = 1, text = '') int", |call| {
        let pattern = compiled(call, call[3].text())?;
        Ok(matches(&pattern, call[0].text(), counted(&call[2], 1)?).count().into())
    }),
    ("regexp_substr(text, text, int = 1, int = 1, text = '', int = 0) text", |call| {
        Ok(nth_match(call, &call[4], &call[5])?.map(|it| it.as_str()).into())
    }),
    ("regexp_instr(text, text, int = 1, int = 1, int = 0, text = '', int = 0) int", position),
    ("regexp_replace(text, text, text, text = '') text", |call| {
        replace(call, 0, usize::from(!call[3].text().contains('g')), call[3].text())
    }),
    ("regexp_replace(text, text, text, int, int = 1, text = '') text", |call| {
        replace(call, counted(&call[3], 1)?, counted(&call[4], 0)?, call[5].text())
    }),
    ("regexp_split_to_array(text, text, text = '') text[]", split),
    // `substring(text FROM pattern)`.
    ("substr(text, text) text", |call| {
        let found = compiled(call, "")?.captures(call[0].text());
        Ok(found.and_then(|it| it.get(usize::from(1 < it.len()))).map(|it| it.as_str()).into())
    }),
    // `SIMILAR TO`, and `substring(text SIMILAR pattern ESCAPE escape)`.
    ("similar_to_regex(text, text) text", |call| {
        Ok(similar(call[0].text(), call[1].text())?.into())
    }),
    ("substr(text, text, text) text", |call| {
        let (pattern, escape) = (call[1].text(), call[2].text());
        let found = call
            .cached([pattern, escape], || parse(&similar(pattern, escape)?))?
            .captures(call[0].text());
        Ok(found.and_then(|it| it.get(it.len() - 1)).map(|it| it.as_str()).into())
    }),
];

fn compiled(call: &Call<'_>, flags: &str) -> Result<Rc<Regex>> {
    call.cached([call[1].text(), flags], || {
        let mut pattern = String::new();
        for flag in flags.chars() {
            match flag {
                'i' | 'm' | 's' | 'u' | 'x' | 'R' | 'U' => pattern.push_str(&format!("(?{flag})")),
                'c' => pattern.push_str("(?-i)"),
                'n' => pattern.push_str("(?m-s)"),
                'p' => pattern.push_str("(?-ms)"),
                't' => pattern.push_str("(?-x)"),
                'w' => pattern.push_str("(?ms)"),
                'q' => {}
                _ => {
                    return Err(invalid_parameter(format!(
                        "invalid regular expression flag {flag:?}"
                    )));
                }
            }
        }
        match flags.contains('q') {
            true => pattern.push_str(&regex::escape(call[1].text())),
            false => pattern.push_str(call[1].text()),
        }
        parse(&pattern)
    })
}

/// Returns by how much an argument exceeds its least valid value.
fn counted(argument: &Value<'_>, least: i64) -> Result<usize> {
    usize::try_from(argument.integer() - least).map_err(|_negative| {
        invalid_parameter(format!("invalid argument {argument}: it must be at least {least}"))
    })
}

/// Returns the matches after `skipped` characters. Unlike the crate's own iterator, and like
/// PostgreSQL, it finds an empty match right after another match.
fn matches<'t>(
    pattern: &Regex,
    text: &'t str,
    skipped: usize,
) -> impl Iterator<Item = Captures<'t>> {
    let mut start = text.char_indices().map(|it| it.0).chain([text.len()]).nth(skipped);
    std::iter::from_fn(move || {
        let found = pattern.captures_at(text, start?)?;
        let whole = found.get_match();
        start = match whole.is_empty() {
            true => text[whole.end()..].chars().next().map(|it| whole.end() + it.len_utf8()),
            false => Some(whole.end()),
        };
        Some(found)
    })
}

/// The third and fourth arguments are the start, and the number of the match.
fn nth_match<'c>(
    call: &'c Call<'_>,
    flags: &Value<'_>,
    group: &Value<'_>,
) -> Result<Option<Match<'c>>> {
    let (pattern, group) = (compiled(call, flags.text())?, counted(group, 0)?);
    let found = matches(&pattern, call[0].text(), counted(&call[2], 1)?).nth(counted(&call[3], 1)?);
    // A pattern without groups is its own first group.
    Ok(found.and_then(|it| it.get(if (group, it.len()) == (1, 1) { 0 } else { group })))
}

fn position<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let found = nth_match(call, &call[5], &call[6])?;
    let offset = match call[4].integer() {
        0 => found.map(|it| it.start()),
        1 => found.map(|it| it.end()),
        other => return Err(invalid_parameter(format!("endoption is 0 or 1, not {other}"))),
    };
    Ok(offset.map_or(0, |offset| call[0].text()[..offset].chars().count() + 1).into())
}

fn groups<'a>(call: &Call<'a>, found: &Captures<'_>) -> Result<Value<'a>> {
    let groups = found.iter().skip(usize::from(1 < found.len()));
    call.reserve(groups.clone().flatten().map(|it| it.len()).sum())?;
    Ok(Value::Array(groups.map(|group| group.map(|it| it.as_str()).into()).collect()))
}

/// Replaces the match with this number, or all for zero.
fn replace<'a>(call: &Call<'a>, skipped: usize, nth: usize, flags: &str) -> Result<Value<'a>> {
    let (text, pattern) = (call[0].text(), compiled(call, &flags.replace('g', ""))?);
    let chosen = matches(&pattern, text, skipped).skip(nth.saturating_sub(1));
    let (mut out, mut copied) = (String::new(), 0);
    for found in chosen.take(if nth == 0 { usize::MAX } else { 1 }) {
        out.push_str(&text[copied..found.get_match().start()]);
        copied = found.get_match().end();
        let group = |number: u8| found.get(number.into()).map_or("", |it| it.as_str());
        let mut rest = call[2].text();
        while let Some((plain, escape)) = rest.split_once('\\') {
            let (meaning, length) = match escape.as_bytes().first() {
                Some(digit @ b'1'..=b'9') => (group(digit - b'0'), 1),
                Some(b'&') => (group(0), 1),
                next => ("\\", usize::from(next == Some(&b'\\'))),
            };
            call.reserve(out.len() + meaning.len())?;
            out.extend([plain, meaning]);
            rest = &escape[length..];
        }
        call.reserve(out.len() + rest.len())?;
        out.push_str(rest);
    }
    Ok((out + &text[copied..]).into())
}

/// An empty match splits nothing at either end of the text, or right after another match.
fn split<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (text, pattern) = (call[0].text(), compiled(call, call[2].text())?);
    let (mut parts, mut start) = (Vec::new(), 0);
    for found in pattern.find_iter(text).filter(|it| 0 < it.end() && it.start() < text.len()) {
        call.reserve(size_of_val(parts.as_slice()))?;
        parts.push(Value::from(&text[start..found.start()]));
        start = found.end();
    }
    parts.push(text[start..].into());
    Ok(Value::Array(parts))
}

fn all_groups<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let flags = call[2].text();
    let (pattern, count) = (
        compiled(call, &flags.replace('g', ""))?,
        if flags.contains('g') { usize::MAX } else { 1 },
    );
    let mut bytes = 0;
    let rows = matches(&pattern, call[0].text(), 0).take(count).map(|found| {
        let row = groups(call, &found)?;
        bytes += row.len_bytes() + size_of::<Value<'_>>() * (1 + found.len());
        call.reserve(bytes).map(|()| row)
    });
    rows.collect::<Result<_>>().map(Value::Array)
}

fn parse(pattern: &str) -> Result<Regex> {
    Regex::new(pattern).map_err(|why| with_state("2201B", why.to_string()))
}

/// Translates a pattern of `SIMILAR TO`. Its only group is the part between escaped double quotes,
/// before which as little as possible is matched.
fn similar(pattern: &str, escape: &str) -> Result<String> {
    if 1 < escape.chars().count() {
        return Err(with_state(
            "22025",
            "invalid escape string: it must be empty or one character",
        ));
    }
    let (mut parts, mut out, mut symbols, mut brackets) =
        (Vec::new(), String::new(), pattern.chars(), 0_usize);
    while let Some(symbol) = symbols.next() {
        match (symbol, brackets) {
            _ if escape.starts_with(symbol) => match symbols.next() {
                Some('"') if brackets == 0 => parts.push(std::mem::take(&mut out)),
                Some(class) if class.is_ascii_alphanumeric() => out.extend(['\\', class]),
                other => out.push_str(&regex::escape(&String::from_iter(other))),
            },
            ('[', 0) => {
                // A bracket that comes first in a class is a member of it.
                let rest = symbols.as_str();
                let first = ["]", "^]"].into_iter().find(|it| rest.starts_with(it)).unwrap_or("");
                out.push('[');
                out.extend(symbols.by_ref().take(first.len()));
                brackets = 1;
            }
            ('[', _) if !symbols.as_str().starts_with(':') => out.push_str("\\["),
            ('%', 0) => out.push_str(".*"),
            ('_', 0) => out.push('.'),
            ('(', 0) => out.push_str("(?:"),
            ('\\' | '&' | '~', _) | ('.' | '^' | '$', 0) => out.extend(['\\', symbol]),
            _ => {
                brackets = (brackets + usize::from(symbol == '['))
                    .saturating_sub(usize::from(symbol == ']'));
                out.push(symbol);
            }
        }
    }
    match &parts[..] {
        [] => Ok(format!("(?s)^(?:{out})$")),
        [before] => Ok(format!("(?s)^(?U:{before})({out})$")),
        [before, wanted] => Ok(format!("(?s)^(?U:{before})({wanted})(?:{out})$")),
        _ => Err(with_state("2200C", "a pattern has at most two escaped double quotes")),
    }
}
