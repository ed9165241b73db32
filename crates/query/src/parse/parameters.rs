//! The values of `$1`, `$2` and so on, and their text for statements that have no syntax tree.
//!
//! Parameters are found by the tokenizer, so `$1` in a string or a comment is left alone.

use datafusion::sql::sqlparser::ast::Value;
use std::fmt::Write as _;

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use super::{check_bytes, offsets, tokens_of};
use crate::error::Error;

/// The highest number of a parameter: room is made for those below it. The protocol of Postgres has no higher one.
pub const PARAMETERS_MAX: usize = 65_535;

/// A value, as SQL can write it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum Literal {
    /// NULL.
    Null,
    /// The NULL of a type.
    NullOf {
        /// The type's name in SQL.
        sql_type: String,
    },
    /// A truth value.
    Boolean(bool),
    /// A whole number.
    Integer(i64),
    /// Text; where another type is wanted, its text.
    Text(String),
    /// The text of a value of a type.
    Of {
        /// The text.
        text: String,
        /// The type's name in SQL.
        sql_type: String,
    },
    /// Bytes.
    Bytes(Vec<u8>),
    /// Values of one type.
    List(Vec<Self>),
    /// The parameter itself, whose type is known but not its value.
    Parameter {
        /// Its number, from one.
        number: usize,
        /// The type's name in SQL.
        sql_type: String,
    },
}

impl Literal {
    /// Returns the digits before and after the point of a decimal, or the most in a list of them.
    pub(super) fn decimal_digits(&self) -> Option<(u8, u8)> {
        if let Self::List(values) = self {
            let mut values = values.iter().filter(|value| **value != Self::Null);
            let first = values.next()?.decimal_digits()?;
            return values.try_fold(first, |(whole, scale), value| {
                value.decimal_digits().map(|other| (whole.max(other.0), scale.max(other.1)))
            });
        }
        let Self::Of { sql_type, .. } = self else { return None };
        let size = sql_type.strip_prefix("DECIMAL(")?.strip_suffix(')')?;
        let (precision, scale) = size.split_once(", ")?;
        let (precision, scale): (u8, u8) = (precision.parse().ok()?, scale.parse().ok()?);
        Some((precision.checked_sub(scale)?, scale))
    }

    fn write(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("NULL"),
            Self::NullOf { sql_type } => write_to(out, format_args!("CAST(NULL AS {sql_type})")),
            Self::Boolean(true) => out.push_str("TRUE"),
            Self::Boolean(false) => out.push_str("FALSE"),
            Self::Integer(number @ 0..) => write_to(out, format_args!("{number}")),
            // A sign alone would belong to what stands before it; as text, the least of all fits as well.
            Self::Integer(number) => write_to(out, format_args!("CAST('{number}' AS BIGINT)")),
            Self::Text(text) => quote(text, out),
            Self::Of { text, sql_type } => {
                out.push_str("CAST(");
                quote(text, out);
                write_to(out, format_args!(" AS {sql_type})"));
            }
            Self::Bytes(bytes) => {
                out.push_str("X'");
                bytes.iter().for_each(|byte| write_to(out, format_args!("{byte:02x}")));
                out.push('\'');
            }
            Self::List(values) => {
                // DataFusion finds no common type for bytes and an untyped NULL.
                let has_bytes = values.iter().any(|value| matches!(value, Self::Bytes(_)));
                out.push_str("ARRAY[");
                for (place, value) in values.iter().enumerate() {
                    if place > 0 {
                        out.push(',');
                    }
                    match has_bytes && *value == Self::Null {
                        true => out.push_str("CAST(NULL AS BYTEA)"),
                        false => value.write(out),
                    }
                }
                out.push(']');
            }
            Self::Parameter { number, sql_type } => {
                write_to(out, format_args!("CAST(${number} AS {sql_type})"));
            }
        }
    }
}

fn write_to(out: &mut String, text: std::fmt::Arguments<'_>) {
    out.write_fmt(text).expect("a string takes all text");
}

fn quote(text: &str, out: &mut String) {
    out.push('\'');
    out.push_str(&text.replace('\'', "''"));
    out.push('\'');
}

/// Returns the statement with a value for each parameter.
///
/// # Errors
/// [`Error::ParameterMissing`] for one that has no value; [`Error::Syntax`]; [`Error::TooComplex`] when it becomes too long to be run.
pub fn bind(text: &str, values: &[Option<Literal>]) -> Result<String, Error> {
    ParameterPlaces::of(text)?.bind(text, values)
}

/// Where the parameters of a text are, for a statement that is bound many times.
#[derive(Debug, Clone)]
pub struct ParameterPlaces {
    /// The number of each, and the offsets of its start, its end and the end of its numeric cast.
    places: Vec<(usize, [usize; 3])>,
}

impl ParameterPlaces {
    /// Finds them.
    ///
    /// # Errors
    /// As [`parameters`].
    pub fn of(text: &str) -> Result<Self, Error> {
        let places = places(text)?;
        let ends = |place: &Occurrence| [place.span.start, place.span.end, place.numeric_end];
        let offsets = offsets(text, places.iter().flat_map(ends));
        let numbers = places.iter().map(|place| place.number);
        Ok(Self { places: numbers.zip(offsets.as_chunks::<3>().0.iter().copied()).collect() })
    }

    /// As [`bind`]. `text` must be the one that they were found in.
    ///
    /// # Errors
    /// As [`bind`].
    pub fn bind(&self, text: &str, values: &[Option<Literal>]) -> Result<String, Error> {
        let mut bound = String::with_capacity(text.len() + 32 * self.places.len());
        let mut rest = 0;
        for &(number, [start, end, numeric_end]) in &self.places {
            bound.push_str(text.get(rest..start).expect("tokens follow each other"));
            rest = end;
            let value = number.checked_sub(1).and_then(|place| values.get(place));
            let value = value.ok_or(Error::ParameterMissing { number })?;
            match value {
                Some(value) => value.write(&mut bound),
                None => write_to(&mut bound, format_args!("${number}")),
            }
            // A plain `numeric` has a fixed scale here, which would round the value.
            if end < numeric_end
                && let Some((whole, scale)) = value.as_ref().and_then(Literal::decimal_digits)
            {
                bound.push_str(text.get(end..numeric_end).expect("tokens follow each other"));
                write_to(&mut bound, format_args!("({}, {scale})", whole.saturating_add(scale)));
                rest = numeric_end;
            }
            // A value can stand in a text thousands of times.
            check_bytes(&bound)?;
        }
        bound.push_str(text.get(rest..).expect("a token ends where a letter begins"));
        Ok(bound)
    }
}

/// Returns how many parameters a statement has: the highest number of one.
///
/// # Errors
/// [`Error::Syntax`]; [`Error::TooComplex`] for a number that is too high.
pub fn parameters(text: &str) -> Result<usize, Error> {
    highest(tokens_of(text)?.iter().filter_map(number_at))
}

pub(super) fn highest(numbers: impl Iterator<Item = usize>) -> Result<usize, Error> {
    match numbers.max().unwrap_or(0) {
        count @ ..=PARAMETERS_MAX => Ok(count),
        value => Err(Error::TooComplex { what: "parameters", value, limit: PARAMETERS_MAX }),
    }
}

pub(crate) fn number_of(name: &str) -> Option<usize> {
    name.strip_prefix('$')?.parse().ok()
}

pub(crate) fn number_at(token: &TokenWithSpan) -> Option<usize> {
    if let Token::Placeholder(name) = &token.token { number_of(name) } else { None }
}

pub(crate) fn number_in(value: &Value) -> Option<usize> {
    if let Value::Placeholder(name) = value { number_of(name) } else { None }
}

/// One occurrence of a parameter.
struct Occurrence {
    number: usize,
    span: Span,
    /// The end of the type name, if it is cast to `numeric` without a precision; otherwise its own.
    numeric_end: Location,
}

fn places(text: &str) -> Result<Vec<Occurrence>, Error> {
    let mut tokens = tokens_of(text)?;
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    let token_at = |index: usize| tokens.get(index).map(|token| &token.token);
    let is_word = |index: usize, keywords: &[Keyword]| matches!(token_at(index), Some(Token::Word(word)) if keywords.contains(&word.keyword));
    let place = |(index, token): (usize, &TokenWithSpan)| {
        let number = number_at(token)?;
        let is_cast = token_at(index + 1) == Some(&Token::DoubleColon)
            || (index >= 2
                && is_word(index - 2, &[Keyword::CAST])
                && is_word(index + 1, &[Keyword::AS]));
        let is_numeric = is_cast
            && is_word(index + 2, &[Keyword::NUMERIC, Keyword::DECIMAL])
            && token_at(index + 3) != Some(&Token::LParen);
        let numeric_end = if is_numeric { tokens[index + 2].span.end } else { token.span.end };
        Some(Occurrence { number, span: token.span, numeric_end })
    };
    let places: Vec<Occurrence> = tokens.iter().enumerate().filter_map(place).collect();
    highest(places.iter().map(|place| place.number)).and(Ok(places))
}

/// Parses the text of an array of at most one dimension, in which `None` is NULL.
#[must_use]
pub fn list_of(text: &str) -> Option<Vec<Option<String>>> {
    let literal = alluvium_rows::cast::ArrayLiteral::parse(text).ok()?;
    (literal.dimensions.len() <= 1).then_some(literal.elements)
}
