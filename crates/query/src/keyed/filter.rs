//! The table of a statement and the equalities of its `WHERE` clause.

use datafusion::arrow::datatypes::DataType as ArrowType;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType as SqlType, Expr, TableWithJoins,
};

use alluvium_rows::formatted::canonical_text;
use alluvium_sql::parser::{Constant, Template};
use alluvium_sql::syntax::{Relation, exact, precedence};
use alluvium_types::{DataType, KeyValue, Schema, TextFormat, encode_key};

use super::names::{self, Name};

/// `column = constant` or `column = constant::type`.
#[derive(Debug)]
struct Equality {
    column: Name,
    slot: usize,
    cast: Option<Cast>,
}

/// The casts that can leave a key as it is.
#[derive(Debug, Clone, Copy)]
enum Cast {
    BigInt,
    Integer,
    Text,
    Uuid,
}

/// A table, and equalities that all of a statement's rows satisfy.
#[derive(Debug)]
pub(crate) struct KeyFilter {
    pub(super) table: Name,
    alias: Option<String>,
    equalities: Vec<Equality>,
    /// The number of all conditions of the clause.
    pub(super) conditions: usize,
}

/// Returns the operands of the outermost `AND`s of a condition, from left to right.
fn conjuncts(condition: &mut Expr) -> Vec<&mut Expr> {
    precedence::restore(condition);
    let (mut rest, mut found) = (vec![condition], Vec::new());
    while let Some(next) = rest.pop() {
        match next {
            Expr::Nested(inner) => rest.push(inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                rest.extend([&mut **right, &mut **left]);
            }
            other => found.push(other),
        }
    }
    found
}

impl Equality {
    fn of(condition: &Expr) -> Option<Self> {
        let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = condition else { return None };
        let (value, cast) = match right.as_ref() {
            Expr::Cast {
                kind: CastKind::DoubleColon,
                expr,
                data_type,
                array: false,
                format: None,
            } => {
                let cast = match data_type {
                    SqlType::BigInt(None) => Cast::BigInt,
                    SqlType::Integer(None) | SqlType::Int(None) => Cast::Integer,
                    SqlType::Text | SqlType::Varchar(None) => Cast::Text,
                    SqlType::Uuid => Cast::Uuid,
                    _ => return None,
                };
                (expr, Some(cast))
            }
            _ => (right, None),
        };
        Some(Self { column: names::column(left)?, slot: Template::slot(value)?, cast })
    }

    /// Returns its value, if a column of this type is compared with exactly that.
    fn key_value<'c>(&self, column: &DataType, constants: &'c [Constant]) -> Option<KeyValue<'c>> {
        use DataType::{Formatted, Int8, Int16, Int32, Int64, Utf8};
        match (column, &constants[self.slot], self.cast) {
            (Int8 | Int16 | Int32 | Int64, value, cast) => {
                let number = value.integer()?;
                // A cast binds more tightly than a sign.
                let fits = match cast {
                    None => true,
                    Some(Cast::BigInt) => number != i64::MIN,
                    Some(Cast::Integer) => i32::try_from(number.unsigned_abs()).is_ok(),
                    Some(Cast::Text | Cast::Uuid) => false,
                };
                fits.then_some(KeyValue::Int(number))
            }
            (Utf8, Constant::Text(text, ArrowType::Utf8), None | Some(Cast::Text)) => {
                Some(KeyValue::Utf8(text))
            }
            (
                Formatted(TextFormat::Uuid),
                Constant::Text(text, ArrowType::Utf8),
                None | Some(Cast::Uuid),
            ) => (canonical_text(text, TextFormat::Uuid).ok()? == *text)
                .then_some(KeyValue::Utf8(text)),
            _ => None,
        }
    }
}

impl KeyFilter {
    pub(super) fn of(from: &TableWithJoins, mut condition: Expr) -> Option<Self> {
        let ((table, alias), all) = (names::table(from)?, conjuncts(&mut condition));
        let equalities = all.iter().filter_map(|it| Equality::of(it));
        Some(Self { table, alias, equalities: equalities.collect(), conditions: all.len() })
    }

    pub(crate) fn relation(&self) -> Relation {
        let parts = self.table.qualifier.iter().chain([&self.table.name]);
        Relation { parts: parts.map(|it| exact(it)).collect() }
    }

    /// Returns the key, if each of its columns equals an integer, a text or a UUID.
    pub(crate) fn key(&self, schema: &Schema, constants: &[Constant]) -> Option<Vec<u8>> {
        let mut encoded = Vec::new();
        for field in schema.key_fields() {
            let is_it = |it: &&Equality| {
                it.column.name == field.name && self.position(&it.column, schema).is_some()
            };
            let equality = self.equalities.iter().find(is_it)?;
            encode_key([equality.key_value(&field.data_type, constants)?], &mut encoded);
        }
        Some(encoded).filter(|it| !it.is_empty())
    }

    pub(super) fn position(&self, column: &Name, schema: &Schema) -> Option<usize> {
        // `a.b` could also be the field of a struct column.
        let called = self.alias.as_ref().unwrap_or(&self.table.name);
        let is_table = |table: &String| table == called && schema.field(table).is_none();
        let position = schema.fields.iter().position(|field| field.name == column.name);
        position.filter(|_| column.qualifier.as_ref().is_none_or(is_table))
    }
}
