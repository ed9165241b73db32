//! What queries have in common that differ only in their key, by which their plans are cached.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::parameters::{Literal, number_at};
use crate::parser::sql::Sql;

/// Some conditions in the `WHERE` clause of one statement.
#[derive(Debug, Clone, Default)]
pub struct Conditions(pub(super) Vec<Range<usize>>);

/// What two statements of one shape may differ in.
#[derive(Debug, Clone, Copy)]
pub enum Omitted<'a> {
    Conditions(&'a Conditions),
    /// Also the values of parameters, unless they are NULL.
    ConditionsAndValues(&'a Conditions),
    /// Whatever stands in the place of these strings, as a literal or as a parameter.
    Strings(&'a [&'a str]),
}

fn text_of(value: &Literal) -> Option<&String> {
    if let Literal::Text(text) | Literal::Of { text, .. } = value { Some(text) } else { None }
}

impl Sql {
    /// Returns its tokens, each with whether it stands for one of the conditions.
    fn outside<'a>(
        &'a self,
        conditions: &'a [Range<usize>],
    ) -> impl Iterator<Item = (&'a TokenWithSpan, bool)> {
        self.words().iter().enumerate().filter_map(|(at, token)| {
            match conditions.iter().find(|it| it.contains(&at)) {
                Some(condition) => (condition.start == at).then_some((token, true)),
                None => Some((token, false)),
            }
        })
    }

    /// Returns the query with `TRUE` for some conditions. Its text does not show that.
    #[must_use]
    pub fn without(&self, conditions: &Conditions) -> Self {
        let tokens = self.outside(&conditions.0).map(|(token, is_replaced)| match is_replaced {
            true => TokenWithSpan::new(Token::make_keyword("TRUE"), token.span),
            false => token.clone(),
        });
        let query = Self::of_tokens(Arc::clone(self.text()), tokens.collect());
        query.with_values(Arc::clone(self.values()))
    }

    /// Returns the number of its tokens, which bounds the depth of its tree.
    #[must_use]
    pub fn length(&self) -> usize {
        self.words().len()
    }

    /// Writes all that it consists of, parameter values included, except for what is omitted.
    pub fn hash_shape(&self, omitted: Omitted<'_>, state: &mut impl Hasher) {
        let (conditions, has_values, strings): (&[_], _, &[_]) = match omitted {
            Omitted::Conditions(conditions) => (&conditions.0, true, &[]),
            Omitted::ConditionsAndValues(conditions) => (&conditions.0, false, &[]),
            Omitted::Strings(strings) => (&[], true, strings),
        };
        let is_omitted = |text: &String| strings.contains(&text.as_str());
        let is_null = |value: &Literal| matches!(value, Literal::Null | Literal::NullOf { .. });
        let mut parameters = Vec::new();
        for (token, is_replaced) in self.outside(conditions) {
            let is_replaced = is_replaced
                || matches!(&token.token, Token::SingleQuotedString(it) if is_omitted(it));
            (!is_replaced).then_some(&token.token).hash(state);
            if let Some(number) = number_at(token).filter(|it| !parameters.contains(it)) {
                parameters.push(number);
                self.value(number)
                    .filter(|it| !text_of(it).is_some_and(is_omitted))
                    .map(|it| (has_values || is_null(it)).then_some(it))
                    .hash(state);
            }
        }
    }
}
