//! MySQL's values as text. A value from the binlog is first made what a query would return.

use std::fmt::Write as _;

use mysql_async::Value;
use mysql_async::consts::ColumnType;

use crate::Error;

const INTEGER_BITS: [(ColumnType, u32); 4] = [
    (ColumnType::MYSQL_TYPE_TINY, 8),
    (ColumnType::MYSQL_TYPE_SHORT, 16),
    (ColumnType::MYSQL_TYPE_INT24, 24),
    (ColumnType::MYSQL_TYPE_LONG, 32),
];

/// What a value of a query means, where the value does not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Bytes,
    Bits,
    Date,
    Other,
}

/// How a value in the binlog differs from that of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Logged {
    Same,
    /// An integer that may be read as signed.
    Unsigned,
    /// Its trailing zeros are dropped.
    Binary(usize),
    Latin1,
    /// The number of its label.
    Enum(Vec<String>),
    /// A bit for each label.
    Set(Vec<String>),
    /// Seconds since 1970.
    Timestamp,
    Year,
    /// A time with one or two decimals, which the library misreads if it is negative.
    ShortTime,
    /// MariaDB's UUID, as 16 bytes.
    Uuid,
}

impl Logged {
    /// Returns how a column is logged, from its declaration; `None` if it cannot be read.
    pub(super) fn of(declared: &str, charset: &str) -> Option<Self> {
        let (name, rest) = declared.split_once(['(', ' ']).unwrap_or((declared, ""));
        Some(match name {
            "enum" => Self::Enum(labels(rest)?),
            "set" => Self::Set(labels(rest)?),
            // MariaDB marks compressed columns and old temporal formats with a comment.
            _ if rest.contains("/*") => return None,
            _ if name.ends_with("int") && rest.contains("unsigned") => Self::Unsigned,
            "binary" => Self::Binary(rest.trim_end_matches(')').parse().ok()?),
            "timestamp" => Self::Timestamp,
            "year" => Self::Year,
            "time" if rest.starts_with(['1', '2']) => Self::ShortTime,
            "uuid" => Self::Uuid,
            "inet4" | "inet6" => return None,
            _ => match charset {
                "latin1" => Self::Latin1,
                "" | "binary" | "ascii" | "utf8" | "utf8mb3" | "utf8mb4" => Self::Same,
                _ => return None,
            },
        })
    }

    /// Returns the value that a query has for this one; `None` if that is not known.
    /// An integer has the width of its event, because its column may have been widened since.
    pub(super) fn as_queried(&self, value: Value, logged_as: ColumnType) -> Option<Value> {
        let bits = INTEGER_BITS.iter().find(|(known, _)| *known == logged_as).map_or(64, |it| it.1);
        let text = |text: String| Value::Bytes(text.into_bytes());
        Some(match (self, value) {
            (Self::Unsigned, Value::Int(number)) => {
                Value::UInt(number.cast_unsigned() & (u64::MAX >> (64 - bits)))
            }
            // The library does not extend the sign of a `mediumint`.
            (_, Value::Int(number)) if bits == 24 => Value::Int(number << 40 >> 40),
            (Self::Binary(length), Value::Bytes(mut bytes)) => {
                bytes.resize(*length, 0);
                Value::Bytes(bytes)
            }
            (Self::Latin1, Value::Bytes(bytes)) => {
                text(encoding_rs::WINDOWS_1252.decode_without_bom_handling(&bytes).0.into_owned())
            }
            (Self::Enum(_), Value::Int(0)) => text(String::new()),
            (Self::Enum(labels), Value::Int(number)) => {
                text(labels.get(usize::try_from(number - 1).ok()?)?.clone())
            }
            (Self::Set(labels), Value::Bytes(bits)) => {
                let is_set =
                    |at: usize| bits.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1);
                let set = labels.iter().enumerate().filter(|(at, _)| is_set(*at));
                text(set.map(|(_, label)| label.as_str()).collect::<Vec<_>>().join(","))
            }
            (Self::Timestamp, Value::Bytes(seconds)) => {
                timestamp(std::str::from_utf8(&seconds).ok()?)?
            }
            (Self::Year, Value::Bytes(year)) if year == b"1900" => Value::Int(0),
            (Self::ShortTime, Value::Time(true, ..)) => return None,
            (Self::Uuid, Value::Bytes(mut bytes)) => {
                bytes.resize(16, 0);
                let mut uuid = String::new();
                write_hex(&bytes, &mut uuid);
                [20, 16, 12, 8].into_iter().for_each(|at| uuid.insert(at, '-'));
                text(uuid)
            }
            (_, value) => value,
        })
    }
}

/// Parses `'a','it''s')`. The catalog shows a character that it cannot hold as `?`.
fn labels(list: &str) -> Option<Vec<String>> {
    let (mut labels, mut label, mut is_open) = (Vec::new(), String::new(), false);
    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, is_open) {
            ('\'', true) if characters.next_if_eq(&'\'').is_some() => label.push('\''),
            ('\'', true) => {
                labels.push(std::mem::take(&mut label));
                is_open = false;
            }
            ('\'', false) => is_open = true,
            ('\\', true) => label.push(characters.next().filter(|it| *it == '\\')?),
            ('?', true) => return None,
            (_, true) => label.push(character),
            (_, false) => {}
        }
    }
    Some(labels)
}

fn timestamp(text: &str) -> Option<Value> {
    use chrono::{Datelike as _, Timelike as _};
    let (seconds, micros) = text.split_once('.').unwrap_or((text, "0"));
    let (seconds, micros): (i64, u32) = (seconds.parse().ok()?, micros.parse().ok()?);
    if (seconds, micros) == (0, 0) {
        return Some(Value::Date(0, 0, 0, 0, 0, 0, 0));
    }
    // The field is unsigned, and reaches past 2038 in newer servers.
    let at = chrono::DateTime::from_timestamp(seconds & 0xffff_ffff, 0)?;
    let [month, day, hour, minute, second] =
        [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(|it| it.to_le_bytes()[0]);
    Some(Value::Date(at.year().try_into().ok()?, month, day, hour, minute, second, micros))
}

fn write_hex(bytes: &[u8], out: &mut String) {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    out.extend(bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
}

/// Returns the text of a query's value, which may be written to `out`; `None` for NULL.
pub(super) fn text_of<'a>(
    value: &'a Value,
    kind: Kind,
    out: &'a mut String,
) -> Result<Option<&'a str>, Error> {
    out.clear();
    let written = match (value, kind) {
        (Value::NULL, _) => return Ok(None),
        (Value::Bytes(bytes), Kind::Bytes) => {
            write_hex(bytes, out);
            Ok(())
        }
        (Value::Bytes(bytes), Kind::Bits) => {
            write!(out, "{}", bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
        }
        (Value::Bytes(bytes), _) => {
            let reason = || "a text of the source is not valid UTF-8".to_owned();
            return std::str::from_utf8(bytes)
                .map(Some)
                .map_err(|_invalid| Error::Columns { reason: reason() });
        }
        (Value::Int(number), _) => write!(out, "{number}"),
        (Value::UInt(number), _) => write!(out, "{number}"),
        (Value::Float(number), _) => write!(out, "{number}"),
        (Value::Double(number), _) => write!(out, "{number}"),
        (Value::Date(year, month, day, ..), Kind::Date) => {
            write!(out, "{year:04}-{month:02}-{day:02}")
        }
        (Value::Date(year, month, day, hour, minute, second, _), _) => {
            write!(out, "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
        }
        (Value::Time(is_negative, days, hours, minute, second, _), _) => {
            let (sign, hours) =
                (if *is_negative { "-" } else { "" }, u64::from(*days) * 24 + u64::from(*hours));
            write!(out, "{sign}{hours:02}:{minute:02}:{second:02}")
        }
    };
    written.expect("a string takes any text");
    if let Value::Date(.., micros @ 1..) | Value::Time(.., micros @ 1..) = value {
        write!(out, ".{micros:06}").expect("a string takes any text");
    }
    Ok(Some(out))
}
