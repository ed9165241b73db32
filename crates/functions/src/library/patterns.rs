//! Functions of regular expressions. [`crate::regexp`] has the syntax of a pattern.

use std::ops::Range;
use std::rc::Rc;

use super::Scalars;
use crate::budget::Budget;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, with_state};
use crate::regexp::{Pattern, Spans};
use crate::value::Value;

/// The text is always the first argument, and the pattern the second.
pub(super) const FUNCTIONS: Scalars = &[
    ("regexp_like(text, text, text) boolean", |call| {
        Ok(compiled(call, call[2].text())?.is_match(call[0].text(), &budget(call))?.into())
    }),
    ("regexp_match(text, text, text = '') text[]", |call| {
        let found = first_match(call, &*compiled(call, call[2].text())?)?;
        found.map_or(Ok(Value::Null), |it| groups(call, &it))
    }),
    // The rows of `regexp_matches`.
    ("regexp_match_all(text, text, text = '') text[][]", all_groups),
    ("regexp_count(text, text, int = 1, text = '') int", |call| {
        let (pattern, budget) = (compiled(call, call[3].text())?, budget(call));
        let mut all = pattern.matches(call[0].text(), counted(&call[2], 1)?, false, &budget);
        Ok(all.try_fold(0_usize, |count, found| found.map(|_| count + 1))?.into())
    }),
    ("regexp_substr(text, text, int = 1, int = 1, text = '', int = 0) text", |call| {
        Ok(part(call, nth_match(call, &call[4], &call[5])?))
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
        let found = first_match(call, &*compiled(call, "")?)?;
        Ok(part(call, found.and_then(|it| it[usize::from(1 < it.len())].clone())))
    }),
    // `SIMILAR TO`, and `substring(text SIMILAR pattern ESCAPE escape)`, in each syntax.
    ("similar_to_regex(text, text) text", |call| {
        Ok(similar(call[0].text(), call[1].text())?.into())
    }),
    ("similar_to_escape(text, text = \\) text", |call| {
        Ok(similar_in_postgresql(call[0].text(), call[1].text())?.into())
    }),
    ("substr(text, text, text) text", |call| {
        let (pattern, escape) = (call[1].text(), call[2].text());
        let parse = || Pattern::new(&similar(pattern, escape)?, "");
        let found = first_match(call, &*call.cached([pattern, escape], parse)?)?;
        Ok(part(call, found.and_then(|mut it| it.pop()?)))
    }),
];

fn compiled(call: &Call<'_>, flags: &str) -> Result<Rc<Pattern>> {
    call.cached([call[1].text(), flags], || Pattern::new(call[1].text(), flags))
}

fn budget<'a>(call: &Call<'a>) -> Budget<'a> {
    Budget::new("the regular expression", call[0].text().len(), call)
}

/// Returns by how much an argument exceeds its least valid value.
fn counted(argument: &Value<'_>, least: i64) -> Result<usize> {
    usize::try_from(argument.integer() - least).map_err(|_negative| {
        invalid_parameter(format!("invalid argument {argument}: it must be at least {least}"))
    })
}

fn part(call: &Call<'_>, span: Option<Range<usize>>) -> Value<'static> {
    span.map(|it| &call[0].text()[it]).into()
}

fn whole(found: &Spans) -> Range<usize> {
    found[0].clone().expect("the first span is that of the match")
}

fn first_match(call: &Call<'_>, pattern: &Pattern) -> Result<Option<Spans>> {
    pattern.matches(call[0].text(), 0, true, &budget(call)).next().transpose()
}

/// Skips some matches, but no error.
fn after(
    count: usize,
    matches: impl Iterator<Item = Result<Spans>>,
) -> impl Iterator<Item = Result<Spans>> {
    matches.enumerate().filter(move |(nth, it)| count <= *nth || it.is_err()).map(|it| it.1)
}

/// The third and fourth arguments are the start, and the number of the match.
fn nth_match(
    call: &Call<'_>,
    flags: &Value<'_>,
    group: &Value<'_>,
) -> Result<Option<Range<usize>>> {
    let (pattern, group) = (compiled(call, flags.text())?, counted(group, 0)?);
    // A pattern without groups is its own first group.
    let group = if (group, pattern.groups()) == (1, 0) { 0 } else { group };
    let budget = budget(call);
    let all = pattern.matches(call[0].text(), counted(&call[2], 1)?, 0 < group, &budget);
    let found = after(counted(&call[3], 1)?, all).next().transpose()?;
    Ok(found.and_then(|it| it.get(group)?.clone()))
}

fn position<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let found = nth_match(call, &call[5], &call[6])?;
    let offset = match call[4].integer() {
        0 => found.map(|it| it.start),
        1 => found.map(|it| it.end),
        other => return Err(invalid_parameter(format!("endoption is 0 or 1, not {other}"))),
    };
    Ok(offset.map_or(0, |offset| call[0].text()[..offset].chars().count() + 1).into())
}

fn groups<'a>(call: &Call<'a>, found: &Spans) -> Result<Value<'a>> {
    let groups = found.iter().skip(usize::from(1 < found.len()));
    call.reserve(groups.clone().flatten().map(|it| it.len()).sum())?;
    Ok(Value::Array(groups.map(|group| part(call, group.clone())).collect()))
}

/// Replaces the match with this number, or all for zero.
fn replace<'a>(call: &Call<'a>, skipped: usize, nth: usize, flags: &str) -> Result<Value<'a>> {
    let (text, pattern) = (call[0].text(), compiled(call, &flags.replace('g', ""))?);
    let budget = budget(call);
    let all = pattern.matches(text, skipped, call[2].text().contains('\\'), &budget);
    let (mut out, mut copied) = (String::new(), 0);
    for found in after(nth.saturating_sub(1), all).take(if nth == 0 { usize::MAX } else { 1 }) {
        let found = found?;
        out.push_str(&text[copied..whole(&found).start]);
        copied = whole(&found).end;
        let span = |number: u8| found.get(usize::from(number)).cloned().flatten();
        let group = |number| span(number).map_or("", |it| &text[it]);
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
    for found in pattern.matches(text, 0, false, &budget(call)) {
        let found = whole(&found?);
        if start < found.end && found.start < text.len() {
            call.reserve(size_of_val(parts.as_slice()))?;
            parts.push(Value::from(&text[start..found.start]));
            start = found.end;
        }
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
    let (mut bytes, budget) = (0, budget(call));
    let rows = pattern.matches(call[0].text(), 0, true, &budget).take(count).map(|found| {
        let found = found?;
        let row = groups(call, &found)?;
        bytes += row.len_bytes() + size_of::<Value<'_>>() * (1 + found.len());
        call.reserve(bytes).map(|()| row)
    });
    rows.collect::<Result<_>>().map(Value::Array)
}

/// Translates a pattern of `SIMILAR TO`. Its only group is the part between escaped double quotes,
/// before which as little as possible is matched.
fn similar(pattern: &str, escape: &str) -> Result<String> {
    Ok(match &similar_parts(pattern, escape, &['&', '~'])?[..] {
        [before, wanted] => format!("(?s)^(?U:{before})({wanted})$"),
        [before, wanted, after] => format!("(?s)^(?U:{before})({wanted})(?:{after})$"),
        all => format!("(?s)^(?:{})$", all[0]),
    })
}

/// As [`similar`], in PostgreSQL's syntax.
fn similar_in_postgresql(pattern: &str, escape: &str) -> Result<String> {
    Ok(match &similar_parts(pattern, escape, &[])?[..] {
        [before, wanted] => format!("^(?:{before}){{1,1}}?({wanted})$"),
        [before, wanted, after] => format!("^(?:{before}){{1,1}}?({wanted}){{1,1}}(?:{after})$"),
        all => format!("^(?:{})$", all[0]),
    })
}

/// Translates the parts between escaped double quotes. The target syntax may have further `special`
/// characters.
fn similar_parts(pattern: &str, escape: &str, special: &[char]) -> Result<Vec<String>> {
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
            ('\\', _) | ('.' | '^' | '$', 0) => out.extend(['\\', symbol]),
            _ if special.contains(&symbol) => out.extend(['\\', symbol]),
            _ => {
                brackets = (brackets + usize::from(symbol == '['))
                    .saturating_sub(usize::from(symbol == ']'));
                out.push(symbol);
            }
        }
    }
    parts.push(out);
    match parts.len() {
        ..=3 => Ok(parts),
        _ => Err(with_state("2200C", "a pattern has at most two escaped double quotes")),
    }
}
