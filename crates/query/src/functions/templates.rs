//! PostgreSQL's templates of `to_char`, `to_date` and `to_timestamp`, such as `YYYY-MM-DD`.

use std::fmt::Write as _;
use std::sync::Arc;

use chrono::{DateTime, Datelike as _, FixedOffset, Timelike as _};
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::array::{ArrayRef, AsArray as _, StringArray};
use datafusion::arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::error::Result as PlanResult;

use alluvium_rows::cast::cast;

use super::{Plain, bad_value, texts};

/// The name under which `to_char` with a template is planned.
pub(crate) const TO_CHAR: &str = "to_char_template";

/// Each pattern with its form in strftime, where it has one. A longer one precedes its beginnings.
const PATTERNS: [(&str, &str); 33] = [
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("MI", "%M"),
    ("SSSS", ""),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("YYYY", "%Y"),
    ("YYY", ""),
    ("YY", "%y"),
    ("Y", ""),
    ("IYYY", "%G"),
    ("IW", "%V"),
    ("IDDD", "?"),
    ("ID", "%u"),
    ("MONTH", "%B"),
    ("MON", "%b"),
    ("MM", "%m"),
    ("DAY", "%A"),
    ("DY", "%a"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("D", ""),
    ("Q", ""),
    ("WW", ""),
    ("W", ""),
    ("TZH:TZM", "%:z"),
    ("TZ", ""),
    ("OF", ""),
    ("TH", ""),
];

/// Patterns of PostgreSQL that are refused. Unknown letters are text, so these would be too.
const REFUSED: [&str; 13] =
    ["FF", "FX", "TM", "BC", "AD", "B.C.", "A.D.", "A.M.", "P.M.", "CC", "RM", "J", "I"];

enum Piece<'a> {
    Text(&'a str),
    Field {
        /// As the template writes it.
        written: &'a str,
        pattern: (&'static str, &'static str),
        /// `FM` suppresses padding.
        is_tight: bool,
    },
}

fn pieces(mut rest: &str) -> Result<Vec<Piece<'_>>, String> {
    let (mut all, mut is_tight) = (Vec::new(), false);
    while let Some(first) = rest.chars().next() {
        let begins = |name: &str| {
            let is_word = ["MONTH", "MON", "DAY", "DY"].contains(&name);
            rest.get(..name.len()).is_some_and(|it| {
                it == name || it == name.to_lowercase() || (is_word && it == capitalized(name))
            })
        };
        let known = PATTERNS.into_iter().find(|(name, _)| begins(name));
        let refused = REFUSED.into_iter().find(|name| known.is_none() && begins(name));
        if let Some(name) = refused.or(known.filter(|it| it.1 == "?").map(|it| it.0)) {
            return Err(format!("the template pattern {name} is not supported"));
        }
        if begins("FM") {
            (rest, is_tight) = (rest.split_at(2).1, true);
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let (text, after) = quoted.split_once('"').unwrap_or((quoted, ""));
            all.push(Piece::Text(text));
            rest = after;
        } else {
            let (written, after) = rest.split_at(known.map_or(first.len_utf8(), |it| it.0.len()));
            let field = |pattern| Piece::Field {
                written,
                pattern,
                is_tight: std::mem::take(&mut is_tight),
            };
            all.push(known.map_or(Piece::Text(written), field));
            rest = after;
        }
    }
    Ok(all)
}

fn capitalized(word: &str) -> String {
    let (first, rest) = word.split_at(1);
    first.to_uppercase() + &rest.to_lowercase()
}

/// Returns the strftime format that parses what a template does.
pub(crate) fn strftime(template: &str) -> Result<String, String> {
    let part = |piece| match piece {
        Piece::Text(text) => Ok(text.replace('%', "%%")),
        Piece::Field { pattern: (name, ""), .. } => {
            Err(format!("parsing the template pattern {name} is not supported"))
        }
        Piece::Field { pattern: (_, format), .. } => Ok(format.to_owned()),
    };
    pieces(template)?.into_iter().map(part).collect()
}

pub(super) fn to_char() -> Plain {
    Plain::new((TO_CHAR, 2..=2), DataType::Utf8, |arguments, _| {
        let (values, templates) = (&arguments[0], texts(&arguments[1])?);
        if values.data_type().is_numeric() {
            let numbers = texts(&cast(values, &DataType::Decimal256(76, 20))?)?;
            let one = |(number, template): (Option<&str>, Option<&str>)| {
                number
                    .zip(template)
                    .map(|(number, template)| of_number(number, template))
                    .transpose()
            };
            return Ok(Arc::new(
                numbers.iter().zip(&templates).map(one).collect::<PlanResult<StringArray>>()?,
            ));
        }
        let has_zone = matches!(values.data_type(), DataType::Timestamp(_, Some(_)));
        let one = |(time, template): (Option<_>, Option<&str>)| {
            time.zip(template)
                .map(|(time, template)| of_time((time, has_zone), template))
                .transpose()
        };
        Ok(Arc::new(
            times(values)?
                .into_iter()
                .zip(&templates)
                .map(one)
                .collect::<PlanResult<StringArray>>()?,
        ))
    })
}

fn times(values: &ArrayRef) -> PlanResult<Vec<Option<DateTime<FixedOffset>>>> {
    let (zone, values) = match values.data_type() {
        DataType::Timestamp(_, zone) => (zone.clone(), Arc::clone(values)),
        DataType::Time64(_) => {
            let micros = cast(values, &DataType::Time64(TimeUnit::Microsecond))?;
            (None, cast(&micros, &DataType::Int64)?)
        }
        DataType::Date32 | DataType::Date64 | DataType::Null => (None, Arc::clone(values)),
        other => {
            let name = alluvium_rows::schema::type_name(other);
            return Err(bad_value(format!("to_char with a template does not take type {name}")));
        }
    };
    let local: Tz = zone.as_deref().unwrap_or("+00:00").parse()?;
    let micros = cast(&values, &DataType::Timestamp(TimeUnit::Microsecond, zone))?;
    let time = |micros| {
        DateTime::from_timestamp_micros(micros).ok_or_else(|| bad_value("timestamp out of range"))
    };
    let times = micros.as_primitive::<TimestampMicrosecondType>().iter();
    times
        .map(|it| Ok(it.map(time).transpose()?.map(|it| it.with_timezone(&local).fixed_offset())))
        .collect()
}

fn of_time((time, has_zone): (DateTime<FixedOffset>, bool), template: &str) -> PlanResult<String> {
    let mut out = String::new();
    for piece in pieces(template).map_err(bad_value)? {
        let Piece::Field { written, pattern: (name, format), is_tight } = piece else {
            out.extend(if let Piece::Text(text) = piece { Some(text) } else { None });
            continue;
        };
        let offset = time.format("%:z").to_string();
        let text = match name {
            "SSSS" => time.num_seconds_from_midnight().to_string(),
            "YYY" => format!("{:03}", time.year().rem_euclid(1_000)),
            "Y" => time.year().rem_euclid(10).to_string(),
            "D" => time.weekday().number_from_sunday().to_string(),
            "Q" => (time.month0() / 3 + 1).to_string(),
            "WW" => format!("{:02}", time.ordinal0() / 7 + 1),
            "W" => (time.day0() / 7 + 1).to_string(),
            "TZ" if !has_zone => String::new(),
            "TZ" if offset == "+00:00" => "UTC".to_owned(),
            "TZ" | "OF" => offset.trim_end_matches(":00").to_owned(),
            "TH" => ordinal_suffix(&out).to_owned(),
            _ => time.format(format).to_string(),
        };
        let text = match written.chars().filter(char::is_ascii_uppercase).count() {
            0 => text.to_lowercase(),
            1 if written.len() > 1 => text,
            _ => text.to_uppercase(),
        };
        let unpadded =
            Some(text.trim_start_matches('0')).filter(|it| !it.is_empty()).unwrap_or("0");
        let width = if matches!(name, "MONTH" | "DAY") && !is_tight { 9 } else { 0 };
        let is_unpadded = is_tight && !text.is_empty() && !matches!(name, "MS" | "US");
        write!(out, "{:width$}", if is_unpadded { unpadded } else { &text })
            .expect("a string takes any text");
    }
    Ok(out)
}

fn ordinal_suffix(before: &str) -> &'static str {
    let mut digits = before.chars().rev();
    match (digits.next(), digits.next() == Some('1')) {
        (Some('1'), false) => "st",
        (Some('2'), false) => "nd",
        (Some('3'), false) => "rd",
        _ => "th",
    }
}

/// Formats a decimal by a template of `9`, `0`, `,` and `.`, optionally after `FM`.
fn of_number(number: &str, template: &str) -> PlanResult<String> {
    let upper = template.to_uppercase().replace('G', ",").replace('D', ".");
    let (is_tight, shape) =
        upper.strip_prefix("FM").map_or((false, upper.as_str()), |rest| (true, rest));
    let (left, right) = shape.split_once('.').unwrap_or((shape, ""));
    if left.contains(|it| !"90,".contains(it))
        || right.contains(|it| !"90".contains(it))
        || right.len() > 19
    {
        return Err(bad_value("a number template may have only FM, 9, 0, a comma and a point"));
    }
    let scale = i8::try_from(right.len()).expect("it was checked");
    let exact = cast(&StringArray::from(vec![number]), &DataType::Decimal256(76, 20))?;
    let rounded = texts(&cast(&exact, &DataType::Decimal256(76, scale))?)?;
    let unsigned = rounded.value(0).trim_start_matches('-');
    let (whole, mut fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let sign = if rounded.value(0).starts_with('-') {
        "-"
    } else if is_tight {
        ""
    } else {
        " "
    };
    if is_tight {
        let kept = fraction.trim_end_matches('0').len().max(right.trim_end_matches('9').len());
        fraction = fraction.split_at(kept).0;
    }
    // A lone zero is left out before a fraction.
    let mut digits = whole.trim_start_matches(|it| it == '0' && !fraction.is_empty()).chars().rev();
    let (zeros_from, mut out) = (left.find('0').unwrap_or(left.len()), Vec::new());
    for (place, slot) in left.char_indices().rev() {
        let is_padded = zeros_from <= place;
        match slot {
            ',' => out.extend((is_padded || digits.clone().next().is_some()).then_some(',')),
            _ => out.extend(digits.next().or(is_padded.then_some('0'))),
        }
    }
    if digits.next().is_some() {
        return Ok(format!("{sign}{}", shape.replace(['9', '0'], "#")));
    }
    let point = if shape.contains('.') { "." } else { "" };
    let padding = " ".repeat(if is_tight { 0 } else { left.len() - out.len() });
    Ok(format!("{padding}{sign}{}{point}{fraction}", String::from_iter(out.into_iter().rev())))
}
