//! A typed expression, and the conversions that need nothing but its type.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, TimeUnit};

use crate::decimal::Decimal;
use crate::expr::{Expr, Internal, Kind, Literal};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

/// Names the field of a cast that moves an instant to another zone.
const MOVED: &str = "moved";

#[derive(Debug, Clone)]
pub(super) struct Value {
    pub(super) expr: Expr,
    pub(super) own: SqlType,
}

/// What the rules for numbers distinguish. The default dialect has doubles where PostgreSQL has a
/// `numeric`, as for `1.5` and the average of integers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Integer,
    Decimal,
    /// A double whose exact value is known: a literal, or a converted decimal.
    Exact,
    /// A double that was computed from integers and exact numbers only.
    Approximate,
    Float,
    /// A string literal, which takes its type from the other operands.
    String,
    /// NULL, or anything else without a type.
    Null,
    Other,
}

pub(super) fn has(values: &[Value], class: Class) -> bool {
    values.iter().any(|it| it.class() == class)
}

impl From<Literal> for Value {
    fn from(literal: Literal) -> Self {
        let own = match &literal {
            Literal::Double(_) | Literal::Exact(..) => SqlType::APPROXIMATE,
            Literal::Null | Literal::Text(_) => SqlType::Unknown,
            Literal::Boolean(_) => SqlType::BOOLEAN,
            Literal::Int(_) => SqlType::INTEGER,
            Literal::Integer(_) => SqlType::BIGINT,
            Literal::Decimal { precision, scale, .. } => {
                SqlType::Plain(DataType::Decimal128(*precision, *scale))
            }
            Literal::Unsigned(_) => SqlType::Plain(DataType::UInt64),
            Literal::Bytes(_) => SqlType::Plain(DataType::Binary),
            Literal::Interval(_) => SqlType::Plain(INTERVAL),
        };
        Self { expr: literal.into(), own }
    }
}

impl Value {
    pub(super) const NULL: Self = Self { expr: Expr::NULL, own: SqlType::Unknown };

    pub(super) fn of(kind: Kind, operands: impl IntoIterator<Item = Self>, own: SqlType) -> Self {
        Self { expr: kind.of(Vec::from_iter(operands.into_iter().map(|it| it.expr))), own }
    }

    pub(super) fn internal(
        function: Internal,
        operands: impl IntoIterator<Item = Self>,
        to: DataType,
    ) -> Self {
        Self::of(Kind::Internal(function), operands, SqlType::of(&to))
    }

    pub(super) fn text(text: impl Into<String>) -> Self {
        Literal::Text(text.into()).into()
    }

    pub(super) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::NULL)
    }

    /// Returns the string literal that it is.
    pub(super) fn string(&self) -> Option<&str> {
        self.expr.as_text()
    }

    /// Returns its type where nothing gives it another: a string is text.
    pub(super) fn resolved(&self) -> SqlType {
        if self.string().is_some() { SqlType::TEXT } else { self.own.clone() }
    }

    pub(super) fn data_type(&self) -> DataType {
        if self.string().is_some() { DataType::Utf8 } else { self.own.data_type() }
    }

    pub(super) fn type_name(&self) -> String {
        alluvium_rows::schema::type_name(&self.data_type())
    }

    /// Keeps the mark of a string that took the Arrow type of an array, without its kind of text.
    pub(super) fn coerced(self) -> Self {
        match self.own.clone() {
            array @ SqlType::Array(_) => Self::of(Kind::Coerced, [self], array),
            _ => self,
        }
    }

    pub(super) fn class(&self) -> Class {
        match (&self.expr.kind, &self.own) {
            (Kind::Literal(Literal::Text(_)), _) => Class::String,
            (_, SqlType::Unknown) => Class::Null,
            (Kind::Literal(Literal::Exact(..)) | Kind::Internal(Internal::AsDouble(_)), _) => {
                Class::Exact
            }
            (_, SqlType::Numeric(DataType::Float64)) => Class::Approximate,
            (_, own) if own.is(DataType::is_integer) => Class::Integer,
            (_, own) if own.is(DataType::is_decimal) => Class::Decimal,
            (_, own) if own.is(DataType::is_floating) => Class::Float,
            _ => Class::Other,
        }
    }

    /// Returns the value of an integer literal, or of a double or a string that spells a decimal.
    pub(super) fn decimal(&self) -> Option<Decimal> {
        let Kind::Literal(literal) = &self.expr.kind else { return None };
        match literal {
            Literal::Exact(_, decimal) => Some(**decimal),
            Literal::Integer(whole) => Some(Decimal::whole(*whole)),
            Literal::Int(whole) => Some(Decimal::whole((*whole).into())),
            Literal::Text(text) => Decimal::parse(text),
            _ => None,
        }
    }

    pub(super) fn integer(&self) -> Option<i64> {
        match self.expr.kind {
            Kind::Literal(Literal::Integer(whole)) => Some(whole),
            Kind::Literal(Literal::Int(whole)) => Some(whole.into()),
            _ => None,
        }
    }

    /// Returns its type after [`Self::make_exact`].
    pub(super) fn exact_type(&self) -> DataType {
        match (self.decimal(), &self.expr.kind) {
            (Some(decimal), _) => decimal.data_type(),
            (None, Kind::Internal(Internal::AsDouble(from))) => from.clone(),
            _ => self.data_type(),
        }
    }

    /// Replaces an exact double, an integer literal or a string literal by its decimal.
    pub(super) fn make_exact(&mut self) {
        if let Some(decimal) = self.decimal() {
            *self = decimal.literal().into();
        } else if let Kind::Internal(Internal::AsDouble(from)) = &self.expr.kind {
            *self = Self { own: SqlType::of(from), expr: self.expr.args.remove(0) };
        }
    }

    /// Converts an integer or a decimal to a double, from which the next operator can go back.
    pub(super) fn into_double(mut self) -> Self {
        match self.integer().and_then(|it| i32::try_from(it).ok()) {
            Some(whole) => Literal::Exact(whole.into(), Decimal::whole(whole.into()).into()).into(),
            None => {
                self.wrap(Internal::AsDouble(self.data_type()), SqlType::APPROXIMATE);
                self
            }
        }
    }

    pub(super) fn wrap(&mut self, function: Internal, own: SqlType) {
        *self = Self::of(Kind::Internal(function), [self.take()], own);
    }

    pub(super) fn cast_to(&mut self, to: &DataType) {
        // Text is read as an interval.
        if matches!(to, DataType::Duration(_)) && self.data_type().is_string() {
            self.cast_to(&INTERVAL);
        }
        let from = self.data_type();
        if from != *to {
            let own = SqlType::of(to).unsized_if(self.own.is_unsized());
            let to = cast_field(&from, Field::new("", to.clone(), true));
            *self = Self::of(Kind::Cast { to, is_try: false }, [self.take()], own);
        }
    }

    pub(super) fn cast(mut self, to: &DataType) -> Self {
        self.cast_to(to);
        self
    }

    /// Reads it as a type, if it is a string literal. No digit of it is lost.
    pub(super) fn read_as(&mut self, to: &DataType) {
        match to {
            _ if self.string().is_none() => {}
            DataType::Timestamp(_, zone) => {
                self.cast_to(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()));
                super::times::widen_literal(self);
            }
            _ if to.is_decimal() && self.decimal().is_some() => self.make_exact(),
            _ => self.cast_to(to),
        }
    }

    /// Makes a rank or a length signed. Beside a signed integer it would become a decimal, and the
    /// difference of two could not be negative.
    pub(super) fn sign_count(&mut self) {
        if self.own == SqlType::Count {
            self.cast_to(&DataType::Int64);
        }
    }

    /// Returns whether it is a cast of an instant to another zone, as `AT TIME ZONE` is.
    pub(super) fn is_moved(&self) -> bool {
        matches!(&self.expr.kind, Kind::Cast { to, is_try: false } if to.name() == MOVED)
    }
}

/// Returns the field of a cast, with the mark that [`Value::is_moved`] reads.
pub(super) fn cast_field(from: &DataType, to: Field) -> Arc<Field> {
    let is_instant = |it: &DataType| matches!(it, DataType::Timestamp(_, Some(_)));
    Arc::new(if is_instant(from) && is_instant(to.data_type()) { to.with_name(MOVED) } else { to })
}
