//! The shape of a statement: all of it but its integers and strings (ADR 0100).
//!
//! Each of those is a *slot*, as a literal or as a parameter. The shape has the class of its value.
//! Statements of one shape may share a plan, once [`crate::slots`] has shown that they can.

use std::hash::{Hash as _, Hasher};
use std::sync::Arc;

use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use sqlparser::tokenizer::Token;

use super::limits::with_stack;
use super::parameters::Literal;
use super::sql::Sql;
use super::statement::{ParsedQuery, Statement};
use crate::decimal::Decimal;

/// It bounds the depth of a plan, which is run and dropped on an ordinary stack.
const TOKENS_MAX: usize = 400;
const SLOTS_MAX: usize = 64;
/// The bytes of all strings.
const TEXT_BYTES_MAX: usize = 64 * 1024;
/// The integers up to this magnitude are exact as doubles.
const EXACT_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SlotValue {
    Integer(i64),
    Text(String),
}

/// A constant of a statement.
#[derive(Debug, Clone)]
pub struct Slot {
    place: Place,
    pub value: SlotValue,
}

#[derive(Debug, Clone, Copy)]
enum Place {
    /// By its position. That of a negative number is after the sign.
    Token(usize),
    /// By its position among the values.
    Parameter(usize),
}

/// What the binder may tell values apart by, other than by reading all of them.
#[derive(Hash)]
enum Class {
    /// By its sign, and by whether it fits an `integer`, a double, or neither.
    Integer(bool, usize),
    /// In the form in which it is stored.
    Uuid,
    /// An ISO date or timestamp that nanoseconds reach. By its length, and by whether its hours,
    /// milliseconds, microseconds and nanoseconds are zero.
    Time(usize, [bool; 4]),
    Number,
    Other,
}

fn magnitude(number: i64) -> usize {
    usize::from(i32::try_from(number).is_err()) + usize::from(EXACT_MAX < number.unsigned_abs())
}

fn time_class(text: &str) -> Option<Class> {
    let [_, _, _, _, b'-', _, _, b'-', _, _, rest @ ..] = text.as_bytes() else { return None };
    text.get(..4)?.parse::<u16>().ok().filter(|year| (1700..=2200).contains(year))?;
    let is_zero = |digits: &[u8]| !digits.iter().any(|it| matches!(it, b'1'..=b'9'));
    let fraction = rest.split(|it| *it == b'.').nth(1).unwrap_or_default();
    let digits = fraction.iter().take_while(|it| it.is_ascii_digit()).count();
    let mut zeros = [is_zero(rest), true, true, true];
    zeros[1..]
        .iter_mut()
        .zip(fraction[..digits].chunks(3))
        .for_each(|(it, own)| *it = is_zero(own));
    Some(Class::Time(text.len(), zeros))
}

impl SlotValue {
    fn class(&self) -> Class {
        let text = match self {
            Self::Integer(number) => return Class::Integer(*number < 0, magnitude(*number)),
            Self::Text(text) => text,
        };
        let is_uuid = text.len() == 36
            && canonical_text(text, TextFormat::Uuid).is_ok_and(|canonical| canonical == *text);
        match time_class(text) {
            _ if is_uuid => Class::Uuid,
            Some(time) => time,
            None if Decimal::parse(text).is_some() => Class::Number,
            None => Class::Other,
        }
    }

    /// Returns a value that is as unlike this one as its class allows, and that no other slot gets.
    #[must_use]
    pub fn substitute(&self, slot: usize) -> Self {
        /// For each magnitude, one with few digits and one with many.
        const BASES: [[i64; 2]; 3] = [
            [104_000, 1_900_000_000],
            [3_000_000_000, 9_000_000_000_000_000],
            [10_000_000_000_000_000, 9_000_000_000_000_000_000],
        ];
        let slot = i64::try_from(slot).expect("there are few slots");
        match (self, self.class()) {
            (Self::Integer(number), _) => {
                let [short, long] = BASES[magnitude(*number)];
                let is_long = short.ilog10() < number.unsigned_abs().max(1).ilog10();
                let other = if is_long { short } else { long } + slot;
                Self::Integer(if *number < 0 { -other } else { other })
            }
            (Self::Text(_), Class::Uuid) => {
                Self::Text(format!("5107da7a-0000-4000-8000-{slot:012x}"))
            }
            (Self::Text(text), Class::Time(..)) => {
                // A leap year.
                let year = 1704 + 4 * slot;
                let year = if text[..4] == year.to_string() { year + 400 } else { year };
                Self::Text(format!("{year}{}", &text[4..]))
            }
            (Self::Text(_), _) => Self::Text(format!("?slot {slot}")),
        }
    }
}

/// Returns whether a minus sign after a token belongs to the number that follows.
fn precedes_operand(token: &Token) -> bool {
    use Token::{Comma, Div, Eq, Gt, GtEq, LParen, Lt, LtEq, Minus, Mul, Neq, Plus};
    matches!(token, Comma | LParen | Eq | Neq | Lt | LtEq | Gt | GtEq | Plus | Minus | Mul | Div)
}

impl Sql {
    /// Writes its shape, and returns its slots. A long statement has no shape.
    pub fn shape(&self, state: &mut impl Hasher) -> Option<Vec<Slot>> {
        let (words, mut slots) = (self.words(), Vec::new());
        if TOKENS_MAX < words.len() || SLOTS_MAX < self.values().len() {
            return None;
        }
        (words.len(), self.values().len()).hash(state);
        if words.is_empty() {
            let hash = |tree: &Statement| match tree {
                Statement::Query(query) if let ParsedQuery { explain: None, body } = &**query => {
                    with_stack(0, || body.hash(state));
                    true
                }
                _ => false,
            };
            (!self.is_text() && self.inspect(hash) == Ok(true)).then_some(())?;
        }
        for (at, word) in words.iter().enumerate() {
            let value = match &word.token {
                Token::SingleQuotedString(text) => Some(SlotValue::Text(text.clone())),
                Token::Number(digits, false) => digits.parse::<i64>().ok().map(|number| {
                    let is_negative = matches!(&words[..at], [.., before, sign]
                        if sign.token == Token::Minus && precedes_operand(&before.token));
                    SlotValue::Integer(if is_negative { -number } else { number })
                }),
                _ => None,
            };
            value.is_none().then_some(&word.token).hash(state);
            slots.extend(value.map(|value| Slot { place: Place::Token(at), value }));
        }
        for (nth, literal) in self.values().iter().enumerate() {
            let (value, sql_type) = match literal {
                Some(Literal::Integer(number)) => (Some(SlotValue::Integer(*number)), None),
                Some(Literal::Text(text)) => (Some(SlotValue::Text(text.clone())), None),
                Some(Literal::Of { text, sql_type }) => {
                    (Some(SlotValue::Text(text.clone())), Some(sql_type))
                }
                Some(Literal::List(_) | Literal::Bytes(_)) => return None,
                _ => (None, None),
            };
            (value.is_none().then_some(literal), sql_type).hash(state);
            slots.extend(value.map(|value| Slot { place: Place::Parameter(nth), value }));
        }
        let bytes = |it: &Slot| if let SlotValue::Text(text) = &it.value { text.len() } else { 0 };
        if SLOTS_MAX < slots.len() || TEXT_BYTES_MAX < slots.iter().map(bytes).sum() {
            return None;
        }
        slots.iter().for_each(|it| it.value.class().hash(state));
        Some(slots)
    }

    /// Returns the statement with other values in some of its slots. It keeps its text.
    #[must_use]
    pub fn with_slots(&self, changed: impl IntoIterator<Item = Slot>) -> Self {
        let (mut words, mut values) = (self.words().to_vec(), self.values().to_vec());
        for Slot { place, value } in changed {
            match (place, value) {
                (Place::Token(at), SlotValue::Integer(number)) => {
                    words[at].token = Token::Number(number.unsigned_abs().to_string(), false);
                }
                (Place::Token(at), SlotValue::Text(text)) => {
                    words[at].token = Token::SingleQuotedString(text);
                }
                (Place::Parameter(nth), SlotValue::Integer(number)) => {
                    values[nth] = Some(Literal::Integer(number));
                }
                (Place::Parameter(nth), SlotValue::Text(other)) => {
                    if let Some(Literal::Text(text) | Literal::Of { text, .. }) = &mut values[nth] {
                        *text = other;
                    }
                }
            }
        }
        match self.is_text() {
            true => Self::of_tokens(Arc::clone(self.text()), words).with_values(values),
            false => self.with_values(values),
        }
    }
}

impl Slot {
    /// Returns the same slot with [`SlotValue::substitute`].
    #[must_use]
    pub fn substitute(&self, number: usize) -> Self {
        Self { place: self.place, value: self.value.substitute(number) }
    }
}
