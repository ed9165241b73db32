//! The type of every expression, column and parameter, and the conversions that follow (ADR 0094).
//!
//! [`Types::typed`] is the only set of rules. It returns an expression's type together with the
//! expression in which each implicit cast is written out and each overload is chosen. While a
//! statement is bound, only the type is used. Once its plan is complete, [`relations`] keeps the
//! expressions too.

mod alternatives;
mod calls;
mod casts;
mod comparisons;
mod documents;
mod library;
mod numbers;
mod operators;
mod parameters;
mod patterns;
mod printing;
mod relations;
mod rounding;
mod series;
mod shorthands;
mod times;
mod totals;
mod underflow;
mod value;
mod vectors;
mod zones;

use alluvium_types::{Dialect, Revision, Rules, TextFormat};
use arrow::datatypes::DataType;

pub use self::library::positional;
pub(crate) use self::numbers::has_long_scale;
pub use self::operators::operator_function;
pub(crate) use self::operators::{function_of, is_arithmetic, is_bitwise};
pub use self::printing::{has_other_text, with_floats_as_text};
pub(crate) use self::relations::Coercion;
use self::value::{Class, Value};
pub use self::zones::{local_zone, zone_named_by};
use crate::bind::{IN_DIALECT, Options};
use crate::catalog::Catalog;
use crate::columns::Columns;
use crate::error::{Result, invalid};
use crate::expr::{Expr, Internal, Kind, Literal, SubqueryKind, Unary};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

/// Types expressions over some columns.
#[derive(Clone, Copy)]
pub(crate) struct Types<'a> {
    catalog: &'a dyn Catalog,
    columns: &'a Columns,
    dialect: Dialect,
    revision: Revision,
    zone: Option<&'a str>,
    rounds_floats: bool,
    /// Whether it is for a condition over one row. A stored one may compare a `uuid` with any text.
    is_condition: bool,
    /// Whether it is for the types of parameters, which are not known yet.
    is_for_parameters: bool,
}

/// Copies an expression with a column in the place of each subquery.
fn without_subqueries(expr: &Expr) -> Expr {
    match &expr.kind {
        Kind::Subquery(SubqueryKind::Scalar, rel) => rel.columns()[0].into(),
        Kind::Subquery(..) => Expr::TRUE,
        kind => kind.clone().of(Vec::from_iter(expr.args.iter().map(without_subqueries))),
    }
}

fn has_parameter(expr: &Expr) -> bool {
    expr.any(&mut |it| matches!(it.kind, Kind::Parameter(_)))
}

impl<'a> Types<'a> {
    pub(crate) fn new(
        catalog: &'a dyn Catalog,
        columns: &'a Columns,
        options: &'a Options,
    ) -> Self {
        Self {
            catalog,
            columns,
            dialect: options.dialect,
            revision: options.revision,
            zone: options.zone.as_deref(),
            rounds_floats: options.rounds_floats,
            is_condition: false,
            is_for_parameters: false,
        }
    }
}

impl Types<'_> {
    fn is_postgresql(&self) -> bool {
        self.dialect == Dialect::Postgresql
    }

    /// Returns whether the rules that the PostgreSQL dialect got in its second revision apply.
    fn is_revised(&self) -> bool {
        self.is_postgresql() && Revision::Second <= self.revision
    }

    /// Returns the type of an expression. It is also `Unknown` if the expression is invalid.
    pub(crate) fn of(&self, expr: &Expr) -> SqlType {
        match &expr.kind {
            Kind::Column(id) => self.columns[*id].sql_type.clone(),
            _ => self.sample(expr).own,
        }
    }

    /// Returns the type of a column that holds a value: a string is text.
    pub(crate) fn of_value(&self, value: &Expr) -> SqlType {
        self.sample(value).resolved()
    }

    /// Types a copy of an expression, which is good for nothing but its type.
    fn sample(&self, expr: &Expr) -> Value {
        self.typed(without_subqueries(expr)).unwrap_or(Value::NULL)
    }

    /// Types an expression whose subqueries are typed.
    fn typed(&self, expr: Expr) -> Result<Value> {
        self.typed_below(expr, false)
    }

    fn typed_below(&self, expr: Expr, is_cast: bool) -> Result<Value> {
        let Expr { kind, mut args } = shorthands::expanded(expr);
        match &kind {
            Kind::Named(_) => return self.typed_below(args.swap_remove(0), is_cast),
            Kind::Coerced => return Ok(self.typed(args.swap_remove(0))?.coerced()),
            Kind::Internal(Internal::Unrounded(how)) => {
                let value = self.typed_below(args.swap_remove(0), is_cast)?;
                return Ok(underflow::unrounded(value, *how));
            }
            Kind::Internal(Internal::Narrowed { to, refuses_underflow }) => {
                let value = self.typed_below(args.swap_remove(0), is_cast)?;
                return Ok(underflow::narrowed(value, to, *refuses_underflow));
            }
            Kind::Call(call) if call.name == IN_DIALECT => return self.in_dialect(args),
            Kind::Call(call) if call.name == "array_has" && shorthands::has_list(&args) => {
                return self.listed(args);
            }
            _ => {}
        }
        let is_parent_cast = matches!(kind, Kind::Cast { is_try: false, .. });
        let operands = args.into_iter().map(|it| self.operand(it, is_parent_cast));
        let mut operands = operands.collect::<Result<Vec<_>>>()?;
        self.widen_truncated_date(&kind, &mut operands, is_cast);
        // The value of a parameter may have a type that is valid there.
        let is_open =
            self.columns.has_parameters() && operands.iter().any(|it| has_parameter(&it.expr));
        let untyped = is_open.then(|| Value::of(kind.clone(), operands.clone(), SqlType::Unknown));
        self.node(kind, operands).or_else(|error| untyped.ok_or(error))
    }

    fn operand(&self, expr: Expr, is_cast: bool) -> Result<Value> {
        Ok(self.without_named_zone(self.typed_below(expr, is_cast)?))
    }

    /// Types stored SQL, which has its own dialect, and none of the session's styles.
    fn in_dialect(&self, args: Vec<Expr>) -> Result<Value> {
        let rules = args.get(1).and_then(Expr::as_text).and_then(Rules::named);
        let (Some(Rules { dialect, revision, .. }), Ok([stored, _])) =
            (rules, <[Expr; 2]>::try_from(args))
        else {
            return invalid(format!("{IN_DIALECT} takes a value and the name of a dialect"));
        };
        let mut value = Self { dialect, revision, rounds_floats: false, ..*self }.typed(stored)?;
        if !value.expr.args.is_empty() && value.class() != Class::Exact {
            value.wrap(Internal::Stored, value.own.clone());
        }
        Ok(value)
    }

    /// Types a node whose operands are typed.
    fn node(&self, kind: Kind, mut operands: Vec<Value>) -> Result<Value> {
        let own = match &kind {
            Kind::Column(id) => self.columns[*id].sql_type.clone(),
            Kind::Literal(literal) => return Ok(self.literal(literal.clone())),
            Kind::Parameter(_) => self.parameter(&kind),
            Kind::Subquery(SubqueryKind::Scalar, rel) => {
                self.columns[rel.columns()[0]].sql_type.clone()
            }
            Kind::Unary(op) => return self.unary(*op, operands.remove(0)),
            Kind::Binary(op) => return self.binary(op, [operands.remove(0), operands.remove(0)]),
            Kind::IsDistinct { .. } | Kind::InList { .. } => {
                self.compare(&mut operands, false)?;
                SqlType::BOOLEAN
            }
            Kind::Like { .. } if operands.iter().any(|it| it.own.is_nested()) => {
                let (text, pattern) = (operands[0].type_name(), operands[1].type_name());
                return operators::missing(&[&text, "LIKE", &pattern]);
            }
            Kind::Like { ignores_case: false, .. }
                if self.is_revised()
                    && operands.iter().any(|it| it.own.is(DataType::is_binary)) =>
            {
                for side in operands.iter_mut().filter(|it| !it.own.is_text()) {
                    side.read_as(&DataType::Binary);
                    *side = self.call_of("bytea_chars", vec![side.take()])?;
                }
                SqlType::BOOLEAN
            }
            Kind::Between { .. } | Kind::Like { .. } | Kind::Subquery(..) => SqlType::BOOLEAN,
            Kind::Quantified { op, is_all } => return self.quantified(op, *is_all, operands),
            Kind::Case { has_operand } => return self.case(*has_operand, operands),
            Kind::Cast { to, is_try } => return self.cast(operands.remove(0), to, *is_try),
            Kind::Format { to, is_array: false } => SqlType::Formatted(*to),
            Kind::Format { to, is_array: true } => SqlType::Implied(*to).array(),
            Kind::Array => return self.array(operands),
            Kind::Subscript => return self.subscript(operands),
            Kind::Call(_) | Kind::Aggregate(_) | Kind::Window(_) => {
                return self.call(kind, operands);
            }
            Kind::Unnest => operands[0].own.element(),
            Kind::Internal(function) => of_internal(function, &operands),
            Kind::Named(_) | Kind::Coerced => return Ok(operands.swap_remove(0)),
        };
        Ok(Value::of(kind, operands, own))
    }

    fn literal(&self, literal: Literal) -> Value {
        Value::from(match literal {
            Literal::Double(double) => match self.columns.exact_value(double) {
                Some(decimal) => Literal::Exact(double, decimal.into()),
                None => literal,
            },
            other => other,
        })
    }

    fn parameter(&self, kind: &Kind) -> SqlType {
        match self.columns.are_parameters_typed {
            true => {
                SqlType::of(&self.columns.planned_parameter(kind.clone().of([]).as_parameter()))
            }
            false => SqlType::Unknown,
        }
    }

    fn unary(&self, op: Unary, mut value: Value) -> Result<Value> {
        let own = match op {
            Unary::Plus => {
                let own = value.data_type();
                return match own.is_numeric() || own.is_temporal() || own.is_null() {
                    true => Ok(value),
                    false => operators::missing(&["+", &value.type_name()]),
                };
            }
            Unary::Minus if value.class() == Class::Exact => {
                value.make_exact();
                return Ok(self.unary(op, value)?.into_double());
            }
            Unary::Minus => {
                if matches!(value.data_type(), DataType::Duration(_)) {
                    value.cast_to(&INTERVAL);
                }
                value.sign_count();
                value.own.clone()
            }
            Unary::IsNull | Unary::IsNotNull => SqlType::BOOLEAN,
            _ => {
                value.read_as(&DataType::Boolean);
                SqlType::BOOLEAN
            }
        };
        Ok(Value::of(Kind::Unary(op), [value], own))
    }

    fn subscript(&self, mut operands: Vec<Value>) -> Result<Value> {
        let own = match operands[0].resolved() {
            SqlType::Row(fields) => {
                let field = fields.into_iter().find(|it| Some(&*it.0) == operands[1].string());
                field.map_or(SqlType::Unknown, |it| it.1.implied())
            }
            SqlType::Plain(DataType::Map(entry, _)) => match entry.data_type() {
                DataType::Struct(pair) => SqlType::of(pair[1].data_type()),
                _ => SqlType::Unknown,
            },
            document if document.data_type() == DataType::Utf8 => {
                let member = self.call_of("jsonb_extract_path", operands)?;
                return Ok(Value { own: SqlType::Formatted(TextFormat::Jsonb), ..member });
            }
            array => {
                operands[1].read_as(&DataType::Int64);
                array.element().implied()
            }
        };
        Ok(Value::of(Kind::Subscript, operands, own.settled()))
    }
}

/// Returns the type of a function that the other passes of the binder call.
fn of_internal(function: &Internal, operands: &[Value]) -> SqlType {
    match function {
        Internal::OnlyRow => {
            let element = operands[0].own.element();
            element.format().map_or(element, SqlType::Formatted)
        }
        Internal::RowKey | Internal::DocumentKey { .. } => SqlType::Plain(DataType::Binary),
        Internal::Positions => SqlType::BIGINT.array(),
        Internal::RowCount => SqlType::BIGINT,
        _ => operands[0].own.clone(),
    }
}
