//! Decoding of the values that a client binds to a prepared statement.
//!
//! Invariant: a value means the same in either format, and is refused if it is not of its type.

use alluvium_engine::Statement;

use alluvium_engine::{ArrayLiteral, Dialect, Literal, TextFormat, canonical_text, plain_decimal};
use bytes::Buf as _;
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};
use pgwire::api::Type;
use pgwire::api::portal::{Format, Portal};
use pgwire::error::PgWireError;
use pgwire::types::FromSqlText;
use pgwire::types::format::FormatOptions;
use postgres_types::{FromSql, Kind};

use crate::failure::{Failure, state};
use crate::types::JSONB_VERSION;
use crate::vector::{self, VECTOR};
use crate::{numeric, types};

/// Microseconds per day: the exclusive upper bound of a time of day.
const DAY_US: i64 = 86_400_000_000;
/// The length of `2000-01-01`.
const DATE_BYTES: usize = 10;
/// The precision of the widest decimal type.
const DIGITS_MAX: usize = 76;

/// Returns the SQL name of a type. Text has none: like a literal, it takes its type from context.
fn sql_type(data_type: &Type) -> Option<&'static str> {
    Some(match *data_type {
        Type::BOOL => "BOOLEAN",
        Type::INT2 => "SMALLINT",
        Type::INT4 => "INT",
        Type::INT8 | Type::OID => "BIGINT",
        Type::FLOAT4 => "REAL",
        Type::FLOAT8 => "DOUBLE",
        // Any decimal gives the right description. A value brings its own precision and scale.
        Type::NUMERIC => "DECIMAL(10, 0)",
        Type::DATE => "DATE",
        Type::TIME => "TIME",
        Type::TIMESTAMP => "TIMESTAMP",
        Type::TIMESTAMPTZ => "TIMESTAMP WITH TIME ZONE",
        Type::BYTEA => "BYTEA",
        Type::INTERVAL => "INTERVAL",
        _ if *data_type == *VECTOR => "VECTOR",
        _ => return None,
    })
}

/// Returns the name of a JSON type. In the default dialect, such a parameter is text.
fn json_type(data_type: &Type, dialect: Dialect) -> Option<&str> {
    (dialect == Dialect::Postgresql && [Type::JSON, Type::JSONB].contains(data_type))
        .then(|| data_type.name())
}

/// Returns the parameter at `index` with a cast to its type, if the type has a SQL name.
pub(crate) fn typed_parameter(index: usize, data_type: &Type, dialect: Dialect) -> Option<Literal> {
    let sql_type = if let Kind::Array(element) = data_type.kind() {
        format!("{}[]", sql_type(element).unwrap_or("VARCHAR"))
    } else {
        sql_type(data_type).or(json_type(data_type, dialect))?.to_owned()
    };
    Some(Literal::Parameter { number: index + 1, sql_type })
}

/// Returns a statement with the values of a portal.
pub(crate) fn bound(
    statement: &Statement,
    portal: &Portal<()>,
    types: &[Type],
    dialect: Dialect,
) -> Result<Statement, Failure> {
    // A NULL keeps a type that changes the arithmetic around it, as in `coalesce($1, 1) / 2`, or
    // the meaning of `<=>`.
    let typed = |(value, data_type): (Literal, &Type)| {
        let keeps_type = [Type::FLOAT4, Type::FLOAT8, Type::NUMERIC].contains(data_type)
            || *data_type == *VECTOR;
        Some(match (value, json_type(data_type, dialect), sql_type(data_type)) {
            (Literal::Text(text), Some(name), _) => Literal::Of { text, sql_type: name.to_owned() },
            (Literal::Null, _, Some(name)) if keeps_type => {
                Literal::NullOf { sql_type: name.to_owned() }
            }
            (other, ..) => other,
        })
    };
    Ok(statement.with_values(values(portal, types)?.into_iter().zip(types).map(typed).collect()))
}

/// Returns the value of each parameter.
fn values(portal: &Portal<()>, types: &[Type]) -> Result<Vec<Literal>, Failure> {
    if portal.parameter_len() != types.len() {
        let (given, expected) = (portal.parameter_len(), types.len());
        let message = format!("wrong number of parameters: expected {expected}, got {given}");
        return Err(Failure::new(state::PROTOCOL, message));
    }
    if let Format::Individual(codes) = &portal.parameter_format
        && codes.len() != types.len()
    {
        let message =
            format!("got {} parameter formats for {} parameters", codes.len(), types.len());
        return Err(Failure::new(state::PROTOCOL, message));
    }
    types.iter().enumerate().map(|(index, data_type)| value(portal, index, data_type)).collect()
}

/// Returns the value of one parameter.
pub(crate) fn value(
    portal: &Portal<()>,
    index: usize,
    data_type: &Type,
) -> Result<Literal, Failure> {
    let Some(Some(bytes)) = portal.parameters.get(index) else { return Ok(Literal::Null) };
    let decoder = Decoder { number: index + 1, data_type };
    match portal.parameter_format.is_binary(index) {
        true => decoder.binary(bytes),
        false => decoder.text(decoder.utf8(bytes)?),
    }
}

/// Decodes one parameter, or an element of it.
#[derive(Clone, Copy)]
struct Decoder<'a> {
    number: usize,
    data_type: &'a Type,
}

impl Decoder<'_> {
    fn text(self, text: &str) -> Result<Literal, Failure> {
        if let Kind::Array(element) = self.data_type.kind() {
            let array = ArrayLiteral::parse(text).map_err(|why| self.bad(&why))?;
            let element = Decoder { data_type: element, ..self };
            let decode =
                |text: Option<String>| text.map_or(Ok(Literal::Null), |it| element.text(&it));
            let values = array.elements.into_iter().map(decode).collect::<Result<_, _>>()?;
            return Ok(ArrayLiteral::nest(&array.dimensions, values, Literal::List));
        }
        let trimmed = text.trim_ascii();
        // A date or time that the driver formats do not cover is left to SQL's cast.
        let time = |parsed: Result<String, Failure>| {
            self.typed(parsed.unwrap_or_else(|_other_format| trimmed.to_owned()))
        };
        Ok(match *self.data_type {
            Type::BOOL if trimmed.is_empty() => return Err(self.invalid(text)),
            Type::BOOL => Literal::Boolean(self.parse(trimmed)?),
            Type::INT2 => Literal::Integer(self.parse::<i16>(trimmed)?.into()),
            Type::INT4 => Literal::Integer(self.parse::<i32>(trimmed)?.into()),
            Type::INT8 => Literal::Integer(self.parse(trimmed)?),
            Type::OID => Literal::Integer(self.parse::<u32>(trimmed)?.into()),
            // The cast refuses a number that is out of range, which parsing makes infinite.
            Type::FLOAT4 | Type::FLOAT8 => {
                self.parse::<f64>(trimmed)?;
                self.typed(trimmed.to_owned())
            }
            Type::NUMERIC => self.decimal(trimmed)?,
            Type::INTERVAL => self.typed(text.to_owned()),
            Type::BYTEA if text.starts_with("\\x") => Literal::Bytes(self.parse(text)?),
            Type::BYTEA if text.contains('\\') => return Err(self.invalid(text)),
            Type::BYTEA => Literal::Bytes(text.as_bytes().to_vec()),
            // The driver formats ignore whatever follows the day, and so would drop the era.
            Type::DATE if trimmed.to_ascii_uppercase().contains("BC") => {
                return Err(self.invalid(text));
            }
            // They would also take the first number for the year, whatever `DateStyle` says.
            Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ
                if trimmed.bytes().take_while(u8::is_ascii_digit).count() <= 2
                    && !trimmed.starts_with(['+', '-']) =>
            {
                self.typed(trimmed.to_owned())
            }
            Type::DATE => time(self.parse(trimmed).map(|it: NaiveDate| it.to_string())),
            Type::TIME => time(self.parse(trimmed).map(|it: NaiveTime| it.to_string())),
            Type::TIMESTAMP => time(self.parse(trimmed).map(|it: NaiveDateTime| it.to_string())),
            // The driver formats would read a time without an offset in UTC.
            Type::TIMESTAMPTZ
                if !trimmed.get(DATE_BYTES..).is_some_and(|it| it.contains(['+', '-'])) =>
            {
                self.typed(trimmed.to_owned())
            }
            Type::TIMESTAMPTZ => time(self.parse(trimmed).map(in_utc)),
            _ if *self.data_type == *VECTOR => self.typed(text.to_owned()),
            // A UUID is compared as text, so it must be normalized to the stored form.
            Type::UUID => {
                let uuid = canonical_text(text, TextFormat::Uuid);
                Literal::Text(uuid.map_err(|_invalid| self.invalid(text))?)
            }
            _ if is_text(self.data_type) => Literal::Text(text.to_owned()),
            _ => return Err(self.unsupported()),
        })
    }

    fn binary(self, bytes: &[u8]) -> Result<Literal, Failure> {
        if let Kind::Array(element) = self.data_type.kind() {
            let array = BinaryArray::read(bytes, element);
            let array = array.ok_or_else(|| self.bad("invalid binary array"))?;
            let element = Decoder { data_type: &array.element, ..self };
            let decode =
                |bytes: Option<&[u8]>| bytes.map_or(Ok(Literal::Null), |it| element.binary(it));
            let values = array.values.into_iter().map(decode).collect::<Result<_, _>>()?;
            return Ok(ArrayLiteral::nest(&array.dimensions, values, Literal::List));
        }
        Ok(match *self.data_type {
            Type::BOOL => Literal::Boolean(self.read(bytes)?),
            Type::INT2 => Literal::Integer(self.read::<i16>(bytes)?.into()),
            Type::INT4 => Literal::Integer(self.read::<i32>(bytes)?.into()),
            Type::INT8 => Literal::Integer(self.read(bytes)?),
            Type::OID => Literal::Integer(self.read::<u32>(bytes)?.into()),
            Type::FLOAT4 => self.typed(self.read::<f32>(bytes)?.to_string()),
            Type::FLOAT8 => self.typed(self.read::<f64>(bytes)?.to_string()),
            Type::NUMERIC => {
                let text = numeric::spelled(bytes);
                self.decimal(&text.ok_or_else(|| self.bad("invalid or out-of-range numeric"))?)?
            }
            Type::INTERVAL => {
                let mut rest = bytes;
                if rest.len() != 16 {
                    return Err(self.bad("invalid binary interval"));
                }
                let (micros, days, months) = (rest.get_i64(), rest.get_i32(), rest.get_i32());
                self.typed(format!("{months} months {days} days {micros} microseconds"))
            }
            Type::BYTEA => Literal::Bytes(bytes.to_vec()),
            Type::DATE => self.typed(self.read::<NaiveDate>(bytes)?.to_string()),
            Type::TIME => self.typed(self.time(self.read(bytes)?)?.to_string()),
            Type::TIMESTAMP => self.typed(self.read::<NaiveDateTime>(bytes)?.to_string()),
            Type::TIMESTAMPTZ => self.typed(in_utc(self.read(bytes)?)),
            Type::UUID if bytes.len() == 16 => {
                let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                Literal::Text(
                    [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &hex[part]).join("-"),
                )
            }
            Type::JSONB => match bytes.split_first() {
                Some((&JSONB_VERSION, text)) => Literal::Text(self.utf8(text)?.to_owned()),
                Some(_) | None => return Err(self.bad("invalid binary jsonb")),
            },
            Type::UUID => return Err(self.bad("invalid binary UUID")),
            _ if *self.data_type == *VECTOR => {
                self.typed(vector::text_of(bytes).ok_or_else(|| self.bad("invalid binary vector"))?)
            }
            _ if is_text(self.data_type) => Literal::Text(self.utf8(bytes)?.to_owned()),
            _ => return Err(self.unsupported()),
        })
    }

    fn parse<'t, T: FromSqlText<'t>>(self, text: &'t str) -> Result<T, Failure> {
        let parsed = T::from_sql_text(self.data_type, text.as_bytes(), &FormatOptions::default());
        parsed.map_err(|_invalid| self.invalid(text))
    }

    fn read<'b, T: FromSql<'b>>(self, bytes: &'b [u8]) -> Result<T, Failure> {
        Ok(T::from_sql(self.data_type, bytes).map_err(PgWireError::FailedToParseParameter)?)
    }

    fn typed(self, text: String) -> Literal {
        let sql_type = sql_type(self.data_type).expect("only types with a name are cast");
        Literal::Of { text, sql_type: sql_type.to_owned() }
    }

    fn time(self, micros: i64) -> Result<NaiveTime, Failure> {
        match (0..DAY_US).contains(&micros) {
            true => Ok(NaiveTime::MIN + TimeDelta::microseconds(micros)),
            false => Err(self.failure(state::BAD_TIME, "the time of day is out of range")),
        }
    }

    /// Returns a `numeric` as the smallest decimal that holds it. NaN, the infinities and numbers
    /// that only a double holds become doubles.
    fn decimal(self, text: &str) -> Result<Literal, Failure> {
        let double = |text: &str| Literal::Of { text: text.to_owned(), sql_type: "DOUBLE".into() };
        let Some(plain) = plain_decimal(text) else {
            let is_word = !text.bytes().any(|byte| byte.is_ascii_digit());
            let special = text.parse::<f64>().ok().filter(|_| is_word);
            return special.map(|it| double(&it.to_string())).ok_or_else(|| self.invalid(text));
        };
        let short = match plain.contains('.') {
            true => plain.trim_end_matches('0').trim_end_matches('.'),
            false => &plain,
        };
        let scale_of = |text: &str| text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        for text in [plain.as_str(), short] {
            let digits = text.trim_start_matches(['-', '0']).bytes().filter(u8::is_ascii_digit);
            let precision = digits.count().max(1);
            if precision <= DIGITS_MAX {
                let sql_type = format!("DECIMAL({precision}, {})", scale_of(text));
                return Ok(Literal::Of { text: text.to_owned(), sql_type });
            }
        }
        let nearest: f64 = self.parse(short)?;
        let is_whole_kept = nearest.to_string() == short || format!("{nearest:.0}") == short;
        match nearest.is_finite() && (is_whole_kept || short.contains('.')) {
            true => Ok(double(short)),
            false => {
                let why = format!("numeric value exceeds the limit of {DIGITS_MAX} digits");
                Err(self.failure(state::OUT_OF_RANGE, &why))
            }
        }
    }

    fn utf8(self, bytes: &[u8]) -> Result<&str, Failure> {
        std::str::from_utf8(bytes).map_err(|_invalid| self.bad("invalid UTF-8"))
    }

    fn unsupported(self) -> Failure {
        let message = format!("parameters of type {} are not supported", self.data_type);
        Failure::new(state::NOT_SUPPORTED, message)
    }

    fn invalid(self, text: &str) -> Failure {
        let start: String = text.chars().take(100).collect();
        self.failure(state::BAD_TEXT, &format!("{start:?} is not a valid {}", self.data_type))
    }

    fn bad(self, why: &str) -> Failure {
        self.failure(state::BAD_VALUE, why)
    }

    fn failure(self, state: &str, why: &str) -> Failure {
        Failure::new(state, format!("parameter ${}: {why}", self.number))
    }
}

fn is_text(data_type: &Type) -> bool {
    [Type::TEXT, Type::VARCHAR, Type::BPCHAR, Type::NAME, Type::UNKNOWN, Type::JSON, Type::JSONB]
        .contains(data_type)
}

/// RFC 3339 has no seconds in an offset, so the time is converted to UTC first.
fn in_utc(time: DateTime<FixedOffset>) -> String {
    time.to_utc().to_rfc3339()
}

/// An array in the binary format.
struct BinaryArray<'a> {
    /// The type in which the values were sent.
    element: Type,
    /// The length of each dimension. An empty array has none.
    dimensions: Vec<usize>,
    values: Vec<Option<&'a [u8]>>,
}

impl<'a> BinaryArray<'a> {
    /// Returns `None` if it is malformed, or has elements of another type than `expected`.
    fn read(mut bytes: &'a [u8], expected: &Type) -> Option<Self> {
        let (depth, _has_nulls) = (bytes.try_get_u32().ok()?, bytes.try_get_i32().ok()?);
        let element = types::from_oid(bytes.try_get_u32().ok()?)?;
        let is_expected = element == *expected || (is_text(&element) && is_text(expected));
        if !is_expected || ArrayLiteral::DIMENSIONS_MAX < depth as usize {
            return None;
        }
        let (mut dimensions, mut count) = (Vec::new(), usize::from(depth != 0));
        for _ in 0..depth {
            let (length, _lower_bound) = (bytes.try_get_u32().ok()?, bytes.try_get_i32().ok()?);
            dimensions.push(length as usize);
            count = count.checked_mul(length as usize)?;
        }
        if count == 0 {
            dimensions.clear();
        }
        // The count is not trusted for an allocation.
        let mut values = Vec::new();
        for _ in 0..count {
            values.push(match bytes.try_get_i32().ok()? {
                -1 => None,
                length => Some(bytes.split_off(..usize::try_from(length).ok()?)?),
            });
        }
        bytes.is_empty().then_some(Self { element, dimensions, values })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str, sql_type: &str) -> Literal {
        Literal::Of { text: text.to_owned(), sql_type: sql_type.to_owned() }
    }

    #[test]
    fn a_numeric_is_exact_or_refused() {
        let decode = |text: &str| {
            let decoded = Decoder { number: 1, data_type: &Type::NUMERIC }.text(text);
            decoded.map_err(|failure| failure.into_info().code)
        };
        assert_eq!(decode("19.99"), Ok(of("19.99", "DECIMAL(4, 2)")));
        assert_eq!(decode("1E+2"), Ok(of("100", "DECIMAL(3, 0)")));
        assert_eq!(decode("-1.5E-7"), Ok(of("-0.00000015", "DECIMAL(8, 8)")));
        assert_eq!(decode("0"), Ok(of("0", "DECIMAL(1, 0)")));
        assert_eq!(decode(&"7".repeat(50)), Ok(of(&"7".repeat(50), "DECIMAL(50, 0)")));
        assert_eq!(decode("NaN"), Ok(of("NaN", "DOUBLE")));
        assert_eq!(decode(&"7".repeat(77)), Err(state::OUT_OF_RANGE.to_owned()));
        let third = format!("0.{}", "3".repeat(80));
        assert_eq!(decode(&third), Ok(of(&third, "DOUBLE")));
        assert_eq!(decode("1e999"), Err(state::BAD_TEXT.to_owned()));
    }

    #[test]
    fn the_elements_of_an_array_are_decoded_by_their_own_type() {
        let text = |text: &str| Literal::List(vec![Literal::Text(text.to_owned())]);
        let uuids = Decoder { number: 1, data_type: &Type::UUID_ARRAY };
        let expected = text("00000000-0000-0000-0000-0000000000ab");
        assert_eq!(uuids.text("{000000000000000000000000000000AB}").ok(), Some(expected));
        assert_eq!(uuids.text("{ab}").ok(), None);
        let header = [1, 0, Type::JSONB.oid(), 1, 1, 2].map(u32::to_be_bytes).concat();
        let texts = Decoder { number: 1, data_type: &Type::TEXT_ARRAY };
        assert_eq!(texts.binary(&[&header[..], b"\x017"].concat()).ok(), Some(text("7")));
        let nested = Literal::List(vec![text("a"), text("b")]);
        assert_eq!(texts.text("{{a},{b}}").ok(), Some(nested));
    }

    #[test]
    fn a_date_does_not_lose_its_era() {
        let decode = |text: &str| Decoder { number: 1, data_type: &Type::DATE }.text(text).ok();
        assert_eq!(decode("2024-06-20 +08"), Some(of("2024-06-20", "DATE")));
        assert_eq!(decode("0044-03-15 BC"), None);
    }

    #[test]
    fn a_binary_array_is_read_for_any_element_type_and_checked() {
        let words =
            |words: &[i32]| words.iter().flat_map(|it| it.to_be_bytes()).collect::<Vec<_>>();
        let decode =
            |bytes: &[u8]| Decoder { number: 1, data_type: &Type::DATE_ARRAY }.binary(bytes).ok();
        let dates = words(&[1, 1, 1_082, 2, 1, 4, 1, -1]);
        let expected = Literal::List(vec![of("2000-01-02", "DATE"), Literal::Null]);
        assert_eq!(decode(&dates), Some(expected));
        assert_eq!(decode(&words(&[0, 0, 1_082])), Some(Literal::List(Vec::new())));
        for length in 0..dates.len() {
            assert_eq!(decode(&dates[..length]), None, "{length} bytes");
        }
        assert_eq!(decode(&words(&[1, 0, 1_082, i32::MAX, 1])), None);
        assert_eq!(decode(&words(&[1, 0, 23, 1, 1, 4, 1])), None, "another element type");
    }
}
