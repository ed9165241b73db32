//! Reads the filters of a scan as alternatives, each of which restricts some indexed columns.
//!
//! A row that passes the filters satisfies at least one alternative. A part of a filter that has no
//! such form restricts nothing.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions restrict a column")]

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Like, Operator};

use alluvium_rows::NULL_KEY;
use alluvium_semantics::corrections::without_key;

use crate::key_lookup::KEYS_MAX;
use crate::key_lookup::probe::{Index, KeyRange, encode_values};
use crate::snapshot::DatasetAt;

/// The most memory that combining values may take. No memory pool accounts for it.
pub(super) const COMBINED_BYTES_MAX: usize = 2 * 1024 * 1024;
/// What a value takes beside its contents.
const VALUE_BYTES: usize = 48;

/// Returns the memory that some encoded values take.
pub(super) fn bytes_of<'v>(values: impl IntoIterator<Item = &'v Vec<u8>>) -> usize {
    values.into_iter().map(|it| VALUE_BYTES + it.len()).sum()
}

/// The encoded values that a column may have.
#[derive(Debug, Clone)]
pub(super) enum Allowed {
    /// NULL can be among them.
    Values(BTreeSet<Vec<u8>>),
    /// It does not contain NULL.
    Range(KeyRange),
}

/// Restrictions that all hold.
#[derive(Debug, Clone, Default)]
pub(super) struct Alternative<'a> {
    pub(super) columns: BTreeMap<&'a str, Allowed>,
    /// Whether a row can satisfy them and still not pass the filters.
    pub(super) has_residual: bool,
}

/// At least one, and at most [`KEYS_MAX`].
type Alternatives<'a> = Vec<Alternative<'a>>;

impl Allowed {
    fn null() -> Self {
        Self::Values(BTreeSet::from([vec![NULL_KEY]]))
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Values(values) => bytes_of(values),
            Self::Range(range) => bytes_of([&range.start, &range.end]),
        }
    }

    fn intersect(&mut self, other: &Self) {
        match (&mut *self, other) {
            (Self::Values(own), Self::Values(others)) => own.retain(|it| others.contains(it)),
            (Self::Values(own), Self::Range(range)) => own.retain(|it| range.contains(it)),
            (Self::Range(range), Self::Values(values)) => {
                let within = values.iter().filter(|it| range.contains(it));
                *self = Self::Values(within.cloned().collect());
            }
            (Self::Range(own), Self::Range(other)) => own.intersect(other),
        }
    }
}

impl<'a> Alternative<'a> {
    fn of(column: &'a Field, allowed: Allowed) -> Self {
        Self { columns: BTreeMap::from([(column.name().as_str(), allowed)]), has_residual: false }
    }

    fn unrestricted() -> Self {
        Self { has_residual: true, ..Self::default() }
    }

    fn intersect(&mut self, other: &Self) {
        for (name, allowed) in &other.columns {
            match self.columns.entry(name) {
                Entry::Occupied(mut own) => own.get_mut().intersect(allowed),
                Entry::Vacant(place) => drop(place.insert(allowed.clone())),
            }
        }
        self.has_residual |= other.has_residual;
    }

    /// Returns the column and its values, if it is no more than an `IN` list.
    fn as_list(&mut self) -> Option<(&'a str, &mut BTreeSet<Vec<u8>>)> {
        let is_plain = self.columns.len() == 1 && !self.has_residual;
        match self.columns.iter_mut().next().filter(|_| is_plain)? {
            (name, Allowed::Values(values)) => Some((name, values)),
            (_, Allowed::Range(_)) => None,
        }
    }
}

/// Returns the alternatives of the conjunction of `filters`.
pub(super) fn alternatives<'a>(
    table: &'a DatasetAt,
    indexes: &'a [Index],
    filters: &[Expr],
) -> Alternatives<'a> {
    let reader = Reader { table, indexes };
    filters.iter().map(|it| reader.read(it)).reduce(both).unwrap_or(vec![Alternative::default()])
}

fn both<'a>(one: Alternatives<'a>, other: Alternatives<'a>) -> Alternatives<'a> {
    let (mut many, mut few) = if other.len() <= one.len() { (one, other) } else { (other, one) };
    let bytes = |all: &[Alternative<'_>]| -> usize {
        all.iter().flat_map(|it| it.columns.values()).map(Allowed::bytes).sum()
    };
    let combined = || many.len() * bytes(&few) + few.len() * bytes(&many);
    if KEYS_MAX < many.len() * few.len() || (1 < many.len() && COMBINED_BYTES_MAX < combined()) {
        few = vec![Alternative::unrestricted()];
    }
    let (last, mut all) = (few.pop().expect("there is at least one"), Vec::new());
    for alternative in &few {
        let start = all.len();
        all.extend_from_slice(&many);
        all[start..].iter_mut().for_each(|it| it.intersect(alternative));
    }
    many.iter_mut().for_each(|it| it.intersect(&last));
    many.append(&mut all);
    many
}

fn either<'a>(mut one: Alternatives<'a>, mut other: Alternatives<'a>) -> Option<Alternatives<'a>> {
    // The optimizer writes a short `IN` list with `OR`.
    if let ([own], [others]) = (&mut one[..], &mut other[..])
        && let (Some((name, values)), Some((other_name, more))) = (own.as_list(), others.as_list())
        && name == other_name
    {
        values.append(more);
        return (values.len() <= KEYS_MAX).then_some(one);
    }
    one.append(&mut other);
    (one.len() <= KEYS_MAX && one.iter().all(|it| !it.columns.is_empty())).then_some(one)
}

/// The optimizer leaves this of a comparison with NULL.
fn is_never_true(filter: &Expr) -> bool {
    match filter {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            is_never_true(left) || is_never_true(right)
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            is_never_true(right) && is_never_true(left)
        }
        _ => filter.as_literal().is_some_and(ScalarValue::is_null),
    }
}

fn encoded(value: &ScalarValue) -> Option<Vec<u8>> {
    encode_values(value.to_array().ok()?).ok()?.pop()
}

/// Returns a literal in a column's type, if it has that or another one for text.
fn literal(expr: &Expr, column: &Field) -> Option<ScalarValue> {
    let value = expr.as_literal()?;
    match column.data_type() {
        DataType::Utf8 => Some(value.try_as_str()?.into()),
        own => (value.data_type() == *own).then(|| value.clone()),
    }
}

/// Returns the values for which `column op value` is true.
fn compared(op: Operator, value: &ScalarValue) -> Option<Allowed> {
    if value.is_null() {
        return match op {
            Operator::IsNotDistinctFrom => Some(Allowed::null()),
            Operator::Eq => Some(Allowed::Values(BTreeSet::new())),
            _ => None,
        };
    }
    let (equal, all) = (KeyRange::of_prefix(&encoded(value)?), KeyRange::before_null(&[]));
    Some(match op {
        Operator::Eq | Operator::IsNotDistinctFrom => Allowed::Values([equal.start].into()),
        Operator::GtEq => Allowed::Range(KeyRange { start: equal.start, ..all }),
        Operator::Gt => Allowed::Range(KeyRange { start: equal.end, ..all }),
        Operator::LtEq => Allowed::Range(KeyRange { end: equal.end, ..all }),
        Operator::Lt => Allowed::Range(KeyRange { end: equal.start, ..all }),
        _ => return None,
    })
}

struct Reader<'a> {
    table: &'a DatasetAt,
    indexes: &'a [Index],
}

impl<'a> Reader<'a> {
    fn read(&self, filter: &Expr) -> Alternatives<'a> {
        let found = match filter {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                Some(both(self.read(left), self.read(right)))
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
                match (is_never_true(left), is_never_true(right)) {
                    (true, _) => Some(self.read(right)),
                    (_, true) => Some(self.read(left)),
                    _ => either(self.read(left), self.read(right)),
                }
            }
            _ => self.restriction(filter).map(|it| vec![it]),
        };
        found.unwrap_or_else(|| vec![Alternative::unrestricted()])
    }

    fn column(&self, expr: &Expr) -> Option<&'a Field> {
        if let Expr::Cast(cast) = expr {
            let column = self.column(&cast.expr).filter(|it| it.data_type().is_string());
            return column.filter(|_| cast.field.data_type().is_string());
        }
        let name = &expr.try_as_col()?.name;
        let is_indexed = self.indexes.iter().flat_map(Index::fields).any(|it| it.name == *name);
        is_indexed.then(|| self.table.arrow.field_with_name(name).ok())?
    }

    /// Returns the column that an operand is. An index has the order of a normalized float.
    fn operand(&self, expr: &Expr) -> Option<&'a Field> {
        let is_plain = expr.try_as_col().is_some();
        self.column(without_key(expr)).filter(|it| !(is_plain && it.data_type().is_floating()))
    }

    fn restriction(&self, filter: &Expr) -> Option<Alternative<'a>> {
        let truth = |expr, value: bool| {
            let column = self.column(expr).filter(|it| *it.data_type() == DataType::Boolean)?;
            Some((column, compared(Operator::Eq, &value.into())?))
        };
        let (column, allowed) = match filter {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let (column, op, value) = match self.operand(left) {
                    Some(column) => (column, *op, right),
                    None => (self.operand(right)?, op.swap()?, left),
                };
                (column, compared(op, &literal(value, column)?)?)
            }
            Expr::InList(it) if !it.negated && it.list.len() <= KEYS_MAX => {
                let column = self.operand(&it.expr)?;
                let values = it.list.iter().map(|value| literal(value, column));
                let values = values.collect::<Option<Vec<_>>>()?;
                let values = values.iter().filter(|value| !value.is_null()).map(encoded);
                (column, Allowed::Values(values.collect::<Option<_>>()?))
            }
            Expr::IsNull(it) => (self.column(it)?, Allowed::null()),
            Expr::IsNotNull(it) => (self.column(it)?, Allowed::Range(KeyRange::before_null(&[]))),
            Expr::Column(_) => truth(filter, true)?,
            Expr::Not(it) => truth(it, false)?,
            Expr::Like(like) => return self.prefix(like),
            _ => return None,
        };
        Some(Alternative::of(column, allowed))
    }

    /// Restricts a column to the text before the first special character of a pattern.
    fn prefix(&self, like: &Like) -> Option<Alternative<'a>> {
        let column = self.column(&like.expr).filter(|_| !like.negated && !like.case_insensitive)?;
        let column = Some(column).filter(|it| *it.data_type() == DataType::Utf8)?;
        let pattern = like.pattern.as_literal()?.try_as_str()??;
        let is_special = |it| matches!(it, '%' | '_' | '\\') || Some(it) == like.escape_char;
        let prefix = pattern.split(is_special).next().filter(|it| !it.is_empty())?;
        let mut start = encoded(&prefix.into())?;
        start.pop().expect("an encoded string has a terminator");
        let has_residual = &pattern[prefix.len()..] != "%" || like.escape_char == Some('%');
        let allowed = Allowed::Range(KeyRange::of_prefix(&start));
        Some(Alternative { has_residual, ..Alternative::of(column, allowed) })
    }
}
