//! String literals take the type of the values that they are compared with, or are an alternative to.
//!
//! This is what the name of a result column may show. Typing reads the other strings.

use alluvium_rows::cast::ArrayLiteral;
use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::{self, BinaryOperator};

use super::{Binder, Reading};
use crate::decimal::Decimal;
use crate::expr::{Expr, Kind, Literal};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;
use crate::typing::{function_of, is_arithmetic, is_bitwise};

/// How many typed values decide. A list may be long, and is mostly of one type.
pub(super) const SAMPLES_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Compared,
    /// Any of the values may be the result.
    Alternative,
}

/// Returns the type of an array literal beside an array. Decimals keep all their places.
fn array_type(text: &str, other: DataType) -> DataType {
    let DataType::List(element) = &other else { return other };
    let DataType::Decimal128(_, scale) = *element.data_type() else { return other };
    let elements = ArrayLiteral::parse(text).into_iter().flat_map(|it| it.elements).flatten();
    let places = elements.filter_map(|it| Some(Decimal::parse(&it)?.scale.cast_signed())).max();
    DataType::new_list(DataType::Decimal128(38, places.unwrap_or(0).max(scale)), true)
}

impl Binder<'_> {
    /// Types the literals among the operands of an expression.
    pub(super) fn type_literals(&self, expr: &mut Expr) {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        if let Kind::Case { .. } = expr.kind {
            let (results, tests) = expr.case_operands();
            self.unify(tests, Role::Compared);
            return self.unify(results, Role::Alternative);
        }
        let Expr { kind, args } = expr;
        match kind {
            Kind::Binary(Eq | NotEq | Lt | LtEq | Gt | GtEq)
            | Kind::IsDistinct { .. }
            | Kind::Between { .. }
            | Kind::InList { .. } => self.unify(args.iter_mut().collect(), Role::Compared),
            Kind::Subquery(_, rel) => {
                for (operand, id) in args.iter_mut().zip(rel.columns()) {
                    if self.columns[id].sql_type.format().is_none() {
                        self.unify(vec![operand, &mut id.into()], Role::Compared);
                    }
                }
            }
            Kind::Binary(op) => {
                if *op == BinaryOperator::StringConcat {
                    self.unify_json(&mut Vec::from_iter(&mut *args));
                }
                for (own, other) in [(0, 1), (1, 0)] {
                    if let Some(typed) = self.beside(&args[own], op, &args[other]) {
                        args[own] = typed;
                    }
                }
            }
            Kind::Call(call) | Kind::Window(call) => {
                let values = match (
                    call.name.as_str(),
                    args.get_mut(..call.arguments.len()).unwrap_or_default(),
                ) {
                    ("array_cat" | "coalesce" | "greatest" | "least" | "nullif", all) => {
                        all.iter_mut().collect()
                    }
                    ("lag" | "lead", [value, _, default]) => vec![value, default],
                    _ => return,
                };
                self.unify(values, Role::Alternative);
            }
            _ => {}
        }
    }

    /// Returns a string in the type that an operator and its other operand require.
    fn beside(&self, operand: &Expr, op: &BinaryOperator, other: &Expr) -> Option<Expr> {
        let (text, own) = (operand.as_text()?, self.type_of(other));
        let to = match own.data_type() {
            to if 0 < own.depth() && text.trim_start().starts_with('{') => array_type(text, to),
            _ if !(is_arithmetic(op) || is_bitwise(op)) || !own.is(DataType::is_primitive) => {
                return None;
            }
            _ if function_of(op, [&own, &SqlType::TEXT]).is_some() => return None,
            DataType::Duration(_) => INTERVAL,
            to if *op == BinaryOperator::Plus && to.is_temporal() && to != DataType::Date32 => {
                INTERVAL
            }
            DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Nanosecond, zone),
            to if to.is_decimal()
                && let Some(decimal) = Decimal::parse(text) =>
            {
                return Some(decimal.literal().into());
            }
            to => to,
        };
        Some(operand.clone().cast(to))
    }

    /// In the PostgreSQL dialect, the constants of `IN` with a real are reals, unless there is one.
    pub(super) fn read_listed_reals(&self, test: &mut Expr) {
        let (Kind::InList { .. }, [value, list @ ..]) = (&test.kind, &mut test.args[..]) else {
            return;
        };
        let is_number = |it: &Expr| {
            matches!(
                it.kind,
                Kind::Literal(Literal::Decimal { .. } | Literal::Int(_) | Literal::Null)
            )
        };
        if self.is_revised()
            && 1 < list.len()
            && list.iter().all(is_number)
            && self.type_of(value) == SqlType::Plain(DataType::Float32)
        {
            list.iter_mut().for_each(|it| *it = it.take().cast(DataType::Float32));
        }
    }

    /// Gives the literals among some values the type of the others, if they all can have it.
    pub(super) fn unify(&self, mut values: Vec<&mut Expr>, role: Role) {
        if let Some(width) = values.iter().map(|it| Some(it.as_row()?.len())).min().flatten() {
            return (0..width).for_each(|nth| {
                self.unify(values.iter_mut().map(|it| &mut it.args[nth]).collect(), role)
            });
        }
        self.unify_json(&mut values);
        let (literals, mut others): (Vec<_>, Vec<_>) =
            values.into_iter().partition(|it| it.as_text().is_some());
        others.retain(|it| !literals.is_empty() && **it != Expr::NULL);
        let types = others.iter().take(SAMPLES_MAX).map(|it| self.type_of(it));
        let types = types.map(|it| (it.data_type(), it.format()));
        // Plain text decides for all, and a fraction for integers.
        let widest = types.filter(|it| !it.0.is_null()).max_by_key(|(it, format)| {
            (it.is_string() && format.is_none(), it.is_floating(), !it.is_integer())
        });
        let Some((to, format)) = widest else { return };
        let typed = literals.iter().map(|it| match format {
            Some(format) => self.formatted(it.as_text()?, format, role),
            None => self.read_as(it.as_text()?, &to, role),
        });
        let Some(typed) = typed.collect::<Option<Vec<_>>>() else { return };
        for (literal, typed) in literals.into_iter().zip(typed).filter(|it| *it.0 != it.1) {
            *literal = Kind::Coerced.of([typed, literal.take()]);
        }
    }

    /// Gives a constant `json` beside a `jsonb` that type, and the reverse. A driver declares a
    /// parameter as either, whatever the column is.
    fn unify_json(&self, values: &mut [&mut Expr]) {
        let is_constant = |it: &Expr| {
            matches!(
                it.kind,
                Kind::Format { to: TextFormat::Json | TextFormat::Jsonb, is_array: false }
            ) && matches!(it.args[0].kind, Kind::Literal(_) | Kind::Parameter(_))
        };
        if !self.is_postgresql() || !values.iter().any(|it| is_constant(it)) {
            return;
        }
        let formats =
            values.iter().filter_map(|it| Some((!is_constant(it), self.type_of(it).format()?)));
        let formats = formats.filter(|it| it.1 != TextFormat::Uuid);
        let Some((_, to)) = formats.max_by_key(|it| (it.0, it.1 == TextFormat::Jsonb)) else {
            return;
        };
        for value in values.iter_mut().filter(|it| is_constant(it)) {
            value.kind = Kind::Format { to, is_array: false };
        }
    }

    /// In the default dialect, the result stays text.
    fn formatted(&self, text: &str, to: TextFormat, role: Role) -> Option<Expr> {
        match role == Role::Alternative && self.is_postgresql() {
            true => Some(Kind::Format { to, is_array: false }.of([Expr::text(text)])),
            false => canonical_text(text, to).ok().map(Expr::text),
        }
    }

    fn read_as(&self, text: &str, to: &DataType, role: Role) -> Option<Expr> {
        let to = match to {
            DataType::Binary | DataType::Boolean => to.clone(),
            DataType::Duration(_) | DataType::Interval(_) => INTERVAL,
            DataType::List(_) if text.trim_start().starts_with('{') => array_type(text, to.clone()),
            _ if role == Role::Alternative && to.is_numeric() => {
                return self.number_as(text.trim(), to);
            }
            _ => return None,
        };
        Some(Expr::text(text).cast(to))
    }

    /// A number that does not fit the type keeps all its digits.
    fn number_as(&self, text: &str, to: &DataType) -> Option<Expr> {
        let number =
            super::dialect::number(text).filter(|_| self.options.reading != Reading::Released)?;
        let (whole, places) = match number {
            Literal::Decimal { precision, scale, .. } => {
                (i16::from(precision) - i16::from(scale), scale)
            }
            _ => (text.trim_start_matches(['-', '+', '0']).len().try_into().ok()?, 0),
        };
        let fits = match to {
            DataType::Decimal128(precision, scale) => {
                places <= *scale && whole <= i16::from(*precision) - i16::from(*scale)
            }
            DataType::Float64 if text.parse().map(f64::to_bits) == Ok((-0.0_f64).to_bits()) => true,
            // It may stand for a `numeric`, as an average does.
            DataType::Float64 => {
                return super::literals::value(
                    &ast::Value::Number(text.to_owned(), false),
                    self.options.dialect,
                )
                .ok();
            }
            DataType::Float32 => true,
            _ => matches!(
                text.parse::<i64>().ok()? >> (8 * to.primitive_width()? - 1).min(63),
                -1 | 0
            ),
        };
        Some(if fits { Expr::text(text).cast(to.clone()) } else { number.into() })
    }
}
