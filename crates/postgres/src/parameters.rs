//! Values that a client binds to a prepared statement.
//!
//! It must not guess: a value that is not of its type is refused. Invariant: a value means the same in either format.

use alluvium_engine::{Literal, list_of};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};
use pgwire::api::Type;
use pgwire::api::portal::{Format, Portal};
use pgwire::api::results::FieldFormat;
use pgwire::types::FromSqlText;
use postgres_types::{FromSqlOwned, Kind};

use crate::failure::{Failure, state};
use crate::numeric;

/// Microseconds of a day, which are those that a time of day can have.
const DAY_US: i64 = 86_400_000_000;

/// Returns what SQL calls a type whose parameters are cast to it where nothing else tells what they are.
fn sql_type(data_type: &Type) -> Option<&'static str> {
    Some(match *data_type {
        Type::BOOL => "BOOLEAN",
        Type::INT2 => "SMALLINT",
        Type::INT4 => "INT",
        Type::INT8 => "BIGINT",
        Type::FLOAT4 => "REAL",
        Type::FLOAT8 => "DOUBLE",
        Type::DATE => "DATE",
        Type::TIME => "TIME",
        Type::TIMESTAMP => "TIMESTAMP",
        Type::TIMESTAMPTZ => "TIMESTAMP WITH TIME ZONE",
        Type::BYTEA => "BYTEA",
        Type::INTERVAL => "INTERVAL",
        // Text takes its type from where it stands, as a literal does.
        _ => return None,
    })
}

/// Returns the type that a parameter is cast to until its value is there, if the client said one.
pub(crate) fn told_type(data_type: &Type) -> Option<String> {
    let Kind::Array(element) = data_type.kind() else {
        return sql_type(data_type).map(str::to_owned);
    };
    // One of decimals takes its digits from where it stands.
    let is_told = *element != Type::NUMERIC;
    is_told.then(|| format!("{}[]", sql_type(element).unwrap_or("VARCHAR")))
}

/// Returns the value of each parameter.
pub(crate) fn values(portal: &Portal<()>, types: &[Type]) -> Result<Vec<Literal>, Failure> {
    if portal.parameter_len() != types.len() {
        let (given, expected) = (portal.parameter_len(), types.len());
        let message = format!("{given} values were bound, and the statement takes {expected}");
        return Err(Failure::new(state::PROTOCOL, message));
    }
    if let Format::Individual(codes) = &portal.parameter_format
        && codes.len() != types.len()
    {
        let message = format!("{} formats were given for {} values", codes.len(), types.len());
        return Err(Failure::new(state::PROTOCOL, message));
    }
    types.iter().enumerate().map(|(place, data_type)| value(portal, place, data_type)).collect()
}

/// Returns the value of one parameter.
pub(crate) fn value(
    portal: &Portal<()>,
    place: usize,
    data_type: &Type,
) -> Result<Literal, Failure> {
    let typed = |text: String, sql_type: &str| Literal::Of { text, sql_type: sql_type.to_owned() };
    let decode = Decode { portal, place, data_type };
    if let Kind::Array(element) = data_type.kind()
        && !decode.is_binary()
    {
        return decode.text_list(element);
    }
    let found = match *data_type {
        Type::BOOL => decode.to(Literal::Boolean),
        Type::INT2 => decode.to(|number: i16| Literal::Integer(number.into())),
        Type::INT4 => decode.to(|number: i32| Literal::Integer(number.into())),
        Type::INT8 => decode.to(Literal::Integer),
        Type::OID => decode.to(|number: u32| Literal::Integer(number.into())),
        Type::FLOAT4 => decode.to(|number: f32| typed(number.to_string(), "REAL")),
        Type::FLOAT8 => decode.to(|number: f64| typed(number.to_string(), "DOUBLE")),
        Type::NUMERIC => return decode.decimal(),
        Type::INTERVAL => return decode.interval(),
        Type::BYTEA => decode.to(Literal::Bytes),
        Type::DATE => decode.to(|date: NaiveDate| typed(date.to_string(), "DATE")),
        Type::TIME => decode.time().map(|time| time.map(|time| typed(time.to_string(), "TIME"))),
        Type::TIMESTAMP => match decode.day() {
            Some(day) => Ok(Some(typed(format!("{day} 00:00:00"), "TIMESTAMP"))),
            None => decode.to(|time: NaiveDateTime| typed(time.to_string(), "TIMESTAMP")),
        },
        Type::TIMESTAMPTZ => decode
            .to(|time: DateTime<FixedOffset>| typed(time.to_rfc3339(), "TIMESTAMP WITH TIME ZONE")),
        Type::BOOL_ARRAY => decode.list(Literal::Boolean),
        Type::INT2_ARRAY => decode.list(|number: i16| Literal::Integer(number.into())),
        Type::INT4_ARRAY => decode.list(|number: i32| Literal::Integer(number.into())),
        Type::INT8_ARRAY => decode.list(Literal::Integer),
        Type::FLOAT8_ARRAY => decode.list(|number: f64| typed(number.to_string(), "DOUBLE")),
        Type::TEXT_ARRAY | Type::VARCHAR_ARRAY => decode.list(Literal::Text),
        Type::TEXT
        | Type::VARCHAR
        | Type::BPCHAR
        | Type::NAME
        | Type::UNKNOWN
        | Type::JSON
        | Type::UUID => return decode.text(),
        _ => return Err(unsupported(data_type)),
    };
    found.map(|found| found.unwrap_or(Literal::Null))
}

fn unsupported(data_type: &Type) -> Failure {
    let message = format!("parameters of type {data_type} are not supported");
    Failure::new(state::NOT_SUPPORTED, message)
}

/// Returns a number that has as many digits as its text.
fn exact(text: String) -> Literal {
    let digits = text.chars().filter(char::is_ascii_digit).count().max(1);
    let after = text.split_once('.').map_or(0, |(_, after)| after.len());
    let is_plain = text.chars().all(|letter| letter.is_ascii_digit() || ".-+".contains(letter));
    let sql_type = match is_plain && digits <= 38 {
        true => format!("DECIMAL({}, {after})", digits.max(after)),
        false => "DOUBLE".to_owned(),
    };
    Literal::Of { text, sql_type }
}

/// Says whether a list of one dimension has as many bytes as so many elements take at least: room is made for all that it claims to have.
fn has_room(list: &[u8]) -> bool {
    let number = |at: usize| Some(i32::from_be_bytes(*list.get(at..)?.first_chunk()?));
    let claimed = match number(0) {
        Some(1) => number(12).and_then(|count| usize::try_from(count).ok()),
        Some(0) => Some(0),
        // None, or more than are supported.
        Some(_) | None => None,
    };
    claimed.is_some_and(|claimed| claimed <= list.len() / 4)
}

/// One parameter on its way to a value.
struct Decode<'a> {
    portal: &'a Portal<()>,
    place: usize,
    data_type: &'a Type,
}

impl<'a> Decode<'a> {
    fn to<T>(&self, literal: impl Fn(T) -> Literal) -> Result<Option<Literal>, Failure>
    where
        T: FromSqlOwned + FromSqlText<'a>,
    {
        Ok(self.portal.parameter::<T>(self.place, self.data_type)?.map(literal))
    }

    fn list<T>(&self, literal: impl Fn(T) -> Literal) -> Result<Option<Literal>, Failure>
    where
        Vec<Option<T>>: FromSqlOwned + FromSqlText<'a>,
    {
        if let Some(Some(bytes)) = self.portal.parameters.get(self.place)
            && self.is_binary()
            && !has_room(bytes)
        {
            return Err(self.bad("it is no list"));
        }
        self.to(|values: Vec<Option<T>>| {
            let value = |value: Option<T>| value.map_or(Literal::Null, &literal);
            Literal::List(values.into_iter().map(value).collect())
        })
    }

    /// Returns the day of a text that says no time.
    fn day(&self) -> Option<NaiveDate> {
        let Some(Some(text)) = self.portal.parameters.get(self.place) else { return None };
        let text = std::str::from_utf8(text).ok().filter(|_| !self.is_binary())?;
        NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()
    }

    /// Returns a time of day. As bytes it is a number of microseconds, which can say more than a day has.
    fn time(&self) -> Result<Option<NaiveTime>, Failure> {
        let Some(Some(bytes)) = self.portal.parameters.get(self.place) else { return Ok(None) };
        if !self.is_binary() {
            return Ok(self.portal.parameter::<NaiveTime>(self.place, self.data_type)?);
        }
        let bytes = <[u8; 8]>::try_from(&bytes[..]);
        let bytes = bytes.map_err(|_length| self.bad("it is no time"))?;
        let since_midnight = i64::from_be_bytes(bytes);
        match (0..DAY_US).contains(&since_midnight) {
            true => Ok(Some(NaiveTime::MIN + TimeDelta::microseconds(since_midnight))),
            false => {
                let message = format!("parameter ${}: no day has this time", self.place + 1);
                Err(Failure::new(state::BAD_TIME, message))
            }
        }
    }

    /// Returns a span of time. As bytes it is a number of microseconds, one of days and one of months.
    fn interval(&self) -> Result<Literal, Failure> {
        let Some(Some(bytes)) = self.portal.parameters.get(self.place) else {
            return Ok(Literal::Null);
        };
        let parts = || {
            let (time, rest) = bytes.split_first_chunk::<8>()?;
            let (days, months) = rest.split_first_chunk::<4>()?;
            let months = i32::from_be_bytes(months.try_into().ok()?);
            let (time, days) = (i64::from_be_bytes(*time), i32::from_be_bytes(*days));
            Some(format!("{months} months {days} days {time} microseconds"))
        };
        let text = match self.is_binary() {
            true => parts().ok_or_else(|| self.bad("it is no interval"))?,
            false => {
                let Literal::Text(text) = self.text()? else { return Ok(Literal::Null) };
                text
            }
        };
        Ok(Literal::Of { text, sql_type: "INTERVAL".to_owned() })
    }

    /// Returns text as it was sent: both formats are the same, but for identities, which are bytes in one of them.
    fn text(&self) -> Result<Literal, Failure> {
        let Some(Some(bytes)) = self.portal.parameters.get(self.place) else {
            return Ok(Literal::Null);
        };
        let is_bytes = *self.data_type == Type::UUID && self.is_binary();
        if is_bytes {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| hex.get(part));
            let parts: Option<Vec<&str>> = parts.into_iter().collect();
            return match parts {
                Some(parts) => Ok(Literal::Text(parts.join("-"))),
                None => Err(self.bad("it is no UUID")),
            };
        }
        match String::from_utf8(bytes.to_vec()) {
            Ok(text) => Ok(Literal::Text(text)),
            Err(_) => Err(self.bad("it is not UTF-8")),
        }
    }

    /// Returns a decimal with all its digits.
    fn decimal(&self) -> Result<Literal, Failure> {
        let text = match self.is_binary() {
            true => match self.portal.parameters.get(self.place) {
                Some(Some(bytes)) => {
                    let bad = || self.bad("it is no number that a column holds");
                    Some(numeric::spelled(bytes).ok_or_else(bad)?)
                }
                Some(None) | None => None,
            },
            false => {
                let text = self.text()?;
                if let Literal::Text(text) = text { Some(text) } else { None }
            }
        };
        Ok(text.map_or(Literal::Null, exact))
    }

    /// Returns a list that was sent as text. A value in quotes is one, were it empty or spelled as NULL.
    fn text_list(&self, element: &Type) -> Result<Literal, Failure> {
        let Literal::Text(text) = self.text()? else { return Ok(Literal::Null) };
        let list = list_of(&text).ok_or_else(|| self.bad("it is no list of values"))?;
        let value = |text: Option<String>| match text {
            Some(text) => self.element(text, element),
            None => Ok(Literal::Null),
        };
        Ok(Literal::List(list.into_iter().map(value).collect::<Result<_, _>>()?))
    }

    fn element(&self, text: String, element: &Type) -> Result<Literal, Failure> {
        match *element {
            Type::INT2 | Type::INT4 | Type::INT8 => {
                let number = text.parse::<i64>();
                let number = number.map_err(|_no_number| self.bad("it has no whole number"));
                Ok(Literal::Integer(number?))
            }
            Type::NUMERIC => Ok(exact(text)),
            Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::UUID => {
                Ok(Literal::Text(text))
            }
            // Bytes are spelled otherwise than a cast reads them.
            Type::BYTEA => Err(unsupported(self.data_type)),
            _ => match sql_type(element) {
                Some(sql_type) => Ok(Literal::Of { text, sql_type: sql_type.to_owned() }),
                None => Err(unsupported(self.data_type)),
            },
        }
    }

    fn is_binary(&self) -> bool {
        self.portal.parameter_format.format_for(self.place) == FieldFormat::Binary
    }

    fn bad(&self, why: &str) -> Failure {
        Failure::new(state::BAD_VALUE, format!("parameter ${}: {why}", self.place + 1))
    }
}
