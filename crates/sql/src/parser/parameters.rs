//! The values of `$1`, `$2` and so on, and their tokens where the grammar takes only a literal.

use sqlparser::ast::Value;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::error::Error;
use super::limits::check_length;
use super::tokens::words;

/// The highest number of a parameter, as in PostgreSQL's protocol.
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

    /// Appends the tokens of the SQL for it.
    fn write(&self, out: &mut Vec<Token>) -> Result<(), Error> {
        let (word, string) = (Token::make_keyword, Token::SingleQuotedString);
        let (value, sql_type) = match self {
            Self::Null => (word("NULL"), None),
            Self::NullOf { sql_type } => (word("NULL"), Some(sql_type.as_str())),
            Self::Boolean(truth) => (word(if *truth { "TRUE" } else { "FALSE" }), None),
            Self::Integer(number @ 0..) => (Token::Number(number.to_string(), false), None),
            // A sign would bind less tightly than a cast that follows.
            Self::Integer(number) => (string(number.to_string()), Some("BIGINT")),
            Self::Text(text) => (string(text.clone()), None),
            Self::Of { text, sql_type } => (string(text.clone()), Some(sql_type.as_str())),
            Self::Bytes(bytes) => (Token::HexStringLiteral(hexadecimal(bytes)), None),
            Self::Parameter { number, sql_type } => {
                (Token::Placeholder(format!("${number}")), Some(sql_type.as_str()))
            }
            Self::List(values) => {
                out.extend([word("ARRAY"), Token::LBracket]);
                let null = null_among(values);
                for (nth, value) in values.iter().enumerate() {
                    out.extend((0 < nth).then_some(Token::Comma));
                    if *value == Self::Null { &null } else { value }.write(out)?;
                }
                (Token::RBracket, None)
            }
        };
        match sql_type {
            Some(name) => {
                out.extend([word("CAST"), Token::LParen, value, word("AS")]);
                out.extend(words(name)?.into_iter().map(|it| it.token).chain([Token::RParen]));
            }
            None => out.push(value),
        }
        Ok(())
    }
}

pub(super) fn hexadecimal(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|it| [it >> 4, it & 15]);
    digits.filter_map(|it| char::from_digit(it.into(), 16)).collect()
}

/// Returns the NULL of a list. DataFusion finds no common type for bytes and an untyped NULL.
pub(super) fn null_among(values: &[Literal]) -> Literal {
    match values.iter().any(|it| matches!(it, Literal::Bytes(_))) {
        true => Literal::NullOf { sql_type: "BYTEA".to_owned() },
        false => Literal::Null,
    }
}

/// Returns the tokens of a statement with a literal for each parameter that has a value.
pub(super) fn as_literals(
    tokens: &[TokenWithSpan],
    values: &[Option<Literal>],
) -> Result<Vec<TokenWithSpan>, Error> {
    let (mut out, mut bytes, mut at) = (Vec::with_capacity(tokens.len()), 0, 0);
    while let Some(token) = tokens.get(at) {
        let given = |number: usize| {
            let value = number.checked_sub(1).and_then(|nth| values.get(nth));
            value.ok_or(Error::ParameterMissing { number })
        };
        let Some(Some(value)) = number_at(token).map(given).transpose()? else {
            out.push(token.clone());
            at += 1;
            continue;
        };
        let mut new = Vec::new();
        value.write(&mut new)?;
        // A plain `numeric` has a fixed scale here, which would round the value.
        if let Some((whole, scale)) = value.decimal_digits().filter(|_| is_numeric(tokens, at)) {
            let [precision, scale] =
                [whole.saturating_add(scale), scale].map(|it| Token::Number(it.to_string(), false));
            new.extend(tokens[at + 1..at + 3].iter().map(|it| it.token.clone()));
            new.extend([Token::LParen, precision, Token::Comma, scale, Token::RParen]);
            at += 2;
        }
        // A value can stand in a statement thousands of times.
        bytes += new.iter().map(|it| it.to_string().len()).sum::<usize>();
        check_length(bytes)?;
        out.extend(new.into_iter().map(|it| TokenWithSpan::new(it, token.span)));
        at += 1;
    }
    Ok(out)
}

/// Returns whether the parameter at a position is cast to `numeric` without a precision.
fn is_numeric(tokens: &[TokenWithSpan], at: usize) -> bool {
    let (words, token) = (Cursor::new(tokens), |at: usize| tokens.get(at).map(|it| &it.token));
    let is_cast = token(at + 1) == Some(&Token::DoubleColon)
        || (2 <= at && words.is(at - 2, "CAST") && words.is(at + 1, "AS"));
    is_cast
        && words.which(at + 2, &["NUMERIC", "DECIMAL"]).is_some()
        && token(at + 3) != Some(&Token::LParen)
}

pub(super) fn highest(numbers: impl Iterator<Item = usize>) -> Result<usize, Error> {
    match numbers.max().unwrap_or(0) {
        count @ ..=PARAMETERS_MAX => Ok(count),
        value => Err(Error::TooComplex { what: "parameters", value, limit: PARAMETERS_MAX }),
    }
}

fn number_of(name: &str) -> Option<usize> {
    name.strip_prefix('$')?.parse().ok()
}

pub(crate) fn number_at(token: &TokenWithSpan) -> Option<usize> {
    if let Token::Placeholder(name) = &token.token { number_of(name) } else { None }
}

pub(crate) fn number_in(value: &Value) -> Option<usize> {
    if let Value::Placeholder(name) = value { number_of(name) } else { None }
}
