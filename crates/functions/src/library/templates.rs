//! `to_char` and its inverses, and their templates such as `YYYY-MM-DD` and `9,999.00`.

use std::rc::Rc;

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, invalid_parameter};
use crate::limits::TEMPLATE_BYTES_MAX;

mod numbers;
mod time_input;
mod time_output;

pub(super) const FUNCTIONS: Scalars = &[
    ("to_char(timestamptz, text) text", time_output::to_char),
    ("to_char(timestamp, text) text", time_output::to_char),
    ("to_char(date, text) text", time_output::to_char),
    ("to_char(interval, text) text", time_output::to_char),
    ("to_char(numeric, text) text", numbers::to_char),
    ("to_char(float8, text) text", numbers::to_char),
    ("to_number(text, text) numeric", numbers::to_number),
    ("to_date(anytext, text) date", time_input::to_date),
    ("to_timestamp(anytext, text) timestamptz", time_input::to_timestamp),
    ("to_timestamp_in(anytext, text, text) timestamptz", time_input::to_timestamp),
];

/// A longer pattern precedes its beginnings.
const TIME_PATTERNS: &str = "FM FX TM HH24 HH12 HH MI SSSSS SSSS SS MS US FF1 FF2 FF3 FF4 FF5 FF6 \
    AM PM A.M. P.M. AD BC A.D. B.C. Y,YYY YYYY YYY YY Y IYYY IYY IY IW IDDD ID I MONTH MON MM RM \
    DAY DY DDD DD D Q WW W CC J TZH TZM TZ OF";

const MONTHS: &str =
    "January February March April May June July August September October November December";
const WEEKDAYS: &str = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Upper,
    Lower,
    Capitalized,
}

impl Case {
    /// Returns how a text spells the pattern that it starts with.
    fn of(text: &str, pattern: &str) -> Option<Self> {
        let written = text.get(..pattern.len()).filter(|it| it.eq_ignore_ascii_case(pattern))?;
        match written {
            "Month" | "Mon" | "Day" | "Dy" => Some(Self::Capitalized),
            _ if written == pattern => Some(Self::Upper),
            _ => (!written.contains(char::is_uppercase)).then_some(Self::Lower),
        }
    }

    fn apply(self, capitalized: &str) -> String {
        match self {
            Self::Upper => capitalized.to_uppercase(),
            Self::Lower => capitalized.to_lowercase(),
            Self::Capitalized => capitalized.to_owned(),
        }
    }
}

enum Token {
    Text(String),
    Field(Field),
}

#[derive(Clone, Copy)]
struct Field {
    /// In uppercase.
    pattern: &'static str,
    case: Case,
    /// Whether `FM` precedes it, which suppresses padding.
    is_tight: bool,
    /// The case of a `TH` that follows it.
    ordinal: Option<Case>,
}

/// Parses the second argument. What is no pattern is text, and so is all in double quotes.
fn template(call: &Call<'_>, patterns: &'static str) -> Result<Rc<Vec<Token>>> {
    let mut rest = call[1].text();
    if TEMPLATE_BYTES_MAX < rest.len() {
        return Err(invalid_parameter(format!("a template exceeds {TEMPLATE_BYTES_MAX} bytes")));
    }
    call.cached([rest, ""], || {
        let patterns = Vec::from_iter(patterns.split(' '));
        let (mut tokens, mut is_quoted, mut is_tight) = (Vec::new(), false, false);
        while let Some(mut symbol) = rest.chars().next() {
            let found = patterns.iter().find_map(|it| Some((*it, Case::of(rest, it)?)));
            if let Some((pattern, case)) = found.filter(|_| !is_quoted) {
                let ordinal = Case::of(&rest[pattern.len()..], "TH");
                rest = &rest[pattern.len() + ordinal.map_or(0, |_| 2)..];
                tokens.push(Token::Field(Field { pattern, case, is_tight, ordinal }));
                is_tight = matches!(pattern, "FM" | "TM");
                continue;
            }
            (rest, is_tight) = (&rest[symbol.len_utf8()..], false);
            match (symbol, rest.chars().next()) {
                ('"', _) => {
                    is_quoted = !is_quoted;
                    continue;
                }
                ('\\', Some(next)) if is_quoted || next == '"' => {
                    (symbol, rest) = (next, &rest[next.len_utf8()..]);
                }
                _ => {}
            }
            match tokens.last_mut() {
                Some(Token::Text(text)) => text.push(symbol),
                _ => tokens.push(Token::Text(symbol.into())),
            }
        }
        Ok(tokens)
    })
}

fn ordinal_suffix(number: &str, case: Case) -> String {
    case.apply(match number.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    })
}

/// Takes a number from 1 to 3999.
fn roman(mut number: i64) -> String {
    let values = [1_000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1];
    let mut out = String::new();
    for (letters, value) in "M CM D CD C XC L XL X IX V IV I".split(' ').zip(values) {
        out.extend((0..number / value).map(|_| letters));
        number %= value;
    }
    out
}
