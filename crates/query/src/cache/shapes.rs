//! What was derived from queries of one table, by all that they have besides their key (ADR 0052).
//!
//! An entry never becomes wrong: it belongs to one version of the table's columns. Each use
//! resolves the table's name and checks the privileges first.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use alluvium_stdx::memory::scaled;

use super::lru::{Cache, FILE_PASSES};
use crate::mode::SqlMode;
use crate::parse::parameters::{Literal, number_at};
use crate::parse::statement::Statement;
use crate::snapshot::DatasetAt;

const CACHE_BYTES: usize = 16 * 1024 * 1024;
/// What a value is taken to need for each byte of its shape.
const BYTES_FACTOR: usize = 32;

/// A query without some conditions, with its parameter values, its table and its mode.
///
/// These are all the bytes that `Hash` writes for them, so two shapes cannot collide.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Shape(Arc<[u8]>);

struct Recorder(Vec<u8>);

impl Hasher for Recorder {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.0)
    }
}

/// Returns the tokens of a query, each with whether it stands for one of the conditions.
fn outside<'a>(
    sql: &'a Statement,
    conditions: &'a [Range<usize>],
) -> impl Iterator<Item = (&'a TokenWithSpan, bool)> {
    sql.words().iter().enumerate().filter_map(|(at, token)| {
        match conditions.iter().find(|it| it.contains(&at)) {
            Some(condition) => (condition.start == at).then_some((token, true)),
            None => Some((token, false)),
        }
    })
}

/// Returns a query with `TRUE` for some conditions.
pub(crate) fn without(sql: &Statement, conditions: &[Range<usize>]) -> Statement {
    let tokens = outside(sql, conditions).map(|(token, is_replaced)| match is_replaced {
        true => TokenWithSpan::new(Token::make_keyword("TRUE"), token.span),
        false => token.clone(),
    });
    sql.with_tokens(tokens.collect())
}

fn text_of(value: &Literal) -> Option<&String> {
    if let Literal::Text(text) | Literal::Of { text, .. } = value { Some(text) } else { None }
}

impl Shape {
    pub(crate) fn new(
        sql: &Statement,
        conditions: &[Range<usize>],
        table: &DatasetAt,
        mode: &SqlMode,
    ) -> Self {
        Self::recorded(sql, conditions, (table, mode), true, &[])
    }

    /// Makes it depend on something further.
    pub(crate) fn and(self, further: &impl Hash) -> Self {
        let mut bytes = Recorder(self.0.to_vec());
        further.hash(&mut bytes);
        Self(bytes.0.into())
    }

    /// The same for all parameter values that are not NULL.
    pub(crate) fn of_any_values(
        sql: &Statement,
        conditions: &[Range<usize>],
        table: &DatasetAt,
        mode: &SqlMode,
    ) -> Self {
        Self::recorded(sql, conditions, (table, mode), false, &[])
    }

    /// The same whatever stands in the place of these strings, as a literal or as a parameter.
    pub(crate) fn without_strings(
        sql: &Statement,
        strings: &[&str],
        table: &DatasetAt,
        mode: &SqlMode,
    ) -> Self {
        Self::recorded(sql, &[], (table, mode), true, strings)
    }

    fn recorded(
        sql: &Statement,
        conditions: &[Range<usize>],
        (table, mode): (&DatasetAt, &SqlMode),
        has_values: bool,
        omitted: &[&str],
    ) -> Self {
        let is_omitted = |text: &String| omitted.contains(&text.as_str());
        let (mut bytes, mut parameters) = (Recorder(Vec::with_capacity(512)), Vec::new());
        (table.key(), table.record.schema_version.0, table.name(), mode).hash(&mut bytes);
        for (token, is_replaced) in outside(sql, conditions) {
            let is_replaced = is_replaced
                || matches!(&token.token, Token::SingleQuotedString(it) if is_omitted(it));
            (!is_replaced).then_some(&token.token).hash(&mut bytes);
            if let Some(number) = number_at(token).filter(|it| !parameters.contains(it)) {
                parameters.push(number);
                sql.value(number)
                    .filter(|it| !text_of(it).is_some_and(is_omitted))
                    .map(|it| {
                        (has_values || matches!(it, Literal::Null | Literal::NullOf { .. }))
                            .then_some(it)
                    })
                    .hash(&mut bytes);
            }
        }
        Self(bytes.0.into())
    }
}

/// Values by shape.
pub(crate) struct ByShape<T> {
    // Held for one operation of the cache.
    entries: Mutex<Cache<Shape, T>>,
}

impl<T> Default for ByShape<T> {
    fn default() -> Self {
        Self { entries: Mutex::new(Cache::new(scaled(CACHE_BYTES))) }
    }
}

impl<T> ByShape<T> {
    fn entries(&self) -> MutexGuard<'_, Cache<Shape, T>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, shape: &Shape) -> Option<Arc<T>> {
        self.entries().get(shape)
    }

    /// `extra_bytes` is the part of the value's size that the length of the query does not show.
    pub(crate) fn put(&self, shape: Shape, value: Arc<T>, extra_bytes: usize) {
        let bytes = BYTES_FACTOR * shape.0.len() + extra_bytes;
        self.entries().put(shape, value, bytes);
    }

    pub(crate) fn evict_unused(&self) {
        self.entries().evict_unused(FILE_PASSES);
    }

    pub(crate) fn clear(&self) {
        self.entries().clear();
    }
}
