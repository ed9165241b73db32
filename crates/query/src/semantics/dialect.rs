//! The rules of the PostgreSQL dialect that depend on the types of operands (ADR 0067).

use crate::mode::SqlMode;
use arrow::error::ArrowError;
use std::sync::Arc;

use alluvium_sql::{IN_DIALECT, UNSIZED_NUMERIC};
use alluvium_types::Dialect;
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Int32Type, TimeUnit};
use datafusion::error::Result as PlanResult;
use datafusion::functions::expr_fn::translate;
use datafusion::logical_expr::{Expr, Operator, ScalarUDF, binary_expr, lit};

use super::function::Function;
use super::operand::{Kind, Scope};
use super::rewrite::{replace, type_of};
use crate::functions::call;
use crate::mode::has_other_text;

/// A call of [`IN_DIALECT`]. Typing removes it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct InDialect;

impl Function for InDialect {
    const NAME: &'static str = IN_DIALECT;

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(Arc::clone(&args[0]))
    }
}

pub(crate) fn dialect_marker() -> ScalarUDF {
    InDialect.into_udf()
}

/// Removes a call of [`IN_DIALECT`], and returns the dialect of its operand.
pub(super) fn take_marker(expr: &mut Expr) -> Option<Dialect> {
    InDialect::argument_of(expr)?;
    let Expr::ScalarFunction(call) = expr else { return None };
    let dialect = Dialect::named(call.args.get(1)?.as_literal()?.try_as_str()??)?;
    InDialect::unwrap_call(expr).then_some(dialect)
}

/// A year as PostgreSQL counts it: that before 1 is -1.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithoutYearZero;

impl Function for WithoutYearZero {
    const NAME: &'static str = "without_year_zero";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Int32
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let years = alluvium_rows::cast::cast(&args[0], &DataType::Int32)?;
        let years = years.as_primitive::<Int32Type>();
        Ok(Arc::new(years.unary::<_, Int32Type>(|year| year.wrapping_sub(i32::from(year < 1)))))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PrintedElements(SqlMode);

impl Function for PrintedElements {
    const NAME: &'static str = "printed_elements";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::new_list(DataType::Utf8, true)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(self.0.printed(&args[0]).map_err(ArrowError::CastError)?)
    }
}

impl Scope<'_> {
    /// Gives the operands of a node the types that PostgreSQL computes it in.
    pub(super) fn adapt_operands(&self, expr: &mut Expr) -> PlanResult<bool> {
        Ok(match expr {
            _ if !self.mode.is_postgresql() => false,
            Expr::Cast(cast) if cast.field.name() == UNSIZED_NUMERIC => {
                let mut value = self.operand(&mut cast.expr);
                match (value.literal, value.kind) {
                    (Some(decimal), _) => *value.expr = lit(decimal.scalar()),
                    (_, Kind::Integer) => _ = value.cast_to(&DataType::Decimal128(20, 0)),
                    (_, Kind::Decimal) => {}
                    _ => return Ok(false),
                }
                *expr = std::mem::take(value.expr);
                true
            }
            Expr::Cast(cast) if cast.field.data_type().is_string() => {
                self.print(&mut cast.expr, has_other_text)?
            }
            Expr::BinaryExpr(it) if it.op == Operator::StringConcat => {
                let is_printed = |it: &DataType| has_other_text(it) && !it.is_binary();
                self.print(&mut it.left, is_printed)? | self.print(&mut it.right, is_printed)?
            }
            Expr::BinaryExpr(it)
                if matches!(
                    it.op,
                    Operator::RegexMatch
                        | Operator::RegexIMatch
                        | Operator::RegexNotMatch
                        | Operator::RegexNotIMatch
                ) =>
            {
                self.match_newlines(&mut it.right, &mut [])
            }
            Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
                ("regexp_replace", [_, pattern, _, rest @ ..]) => {
                    self.match_newlines(pattern, rest)
                }
                (name, [_, pattern, rest @ ..])
                    if name.starts_with("regexp_") || (name == "substr" && rest.is_empty()) =>
                {
                    self.match_newlines(pattern, rest)
                }
                ("concat" | "concat_ws" | "format", args) => {
                    let is_printed = |it: &DataType| has_other_text(it) || *it == DataType::Boolean;
                    let each = args.iter_mut().map(|arg| self.print(arg, is_printed));
                    each.collect::<PlanResult<Vec<_>>>()?.contains(&true)
                }
                ("array_to_string", [array, ..]) => self.print_elements(array),
                ("quote_literal" | "quote_nullable", [value]) => {
                    self.print(value, has_other_text)?
                }
                ("date_trunc", [_, day]) if type_of(day, &self.schema) == DataType::Date32 => self
                    .operand(day)
                    .cast_to(&DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()))),
                _ => false,
            },
            Expr::AggregateFunction(call) => {
                self.sum_as_numeric(call.func.name(), &mut call.params.args)
            }
            Expr::WindowFunction(call) => {
                self.sum_as_numeric(call.fun.name(), &mut call.params.args)
            }
            _ => false,
        })
    }

    /// Gives a typed node the result that it has in PostgreSQL.
    pub(super) fn adapt_result(&self, expr: &mut Expr) -> bool {
        if !self.mode.is_postgresql() {
            return false;
        }
        if let Expr::ScalarFunction(call) = expr
            && let ("date_part", [Expr::Literal(field, _), source]) = (call.name(), &call.args[..])
            && field.to_string().to_lowercase().contains("year")
            && matches!(type_of(source, &self.schema), DataType::Date32 | DataType::Timestamp(..))
        {
            replace(expr, |year| WithoutYearZero.call(vec![year]));
            return true;
        }
        let is_date = |side| type_of(side, &self.schema) == DataType::Date32;
        let to = match &*expr {
            Expr::BinaryExpr(it)
                if it.op == Operator::Minus && is_date(&it.left) && is_date(&it.right) =>
            {
                DataType::Int32
            }
            Expr::ScalarFunction(it)
                if it.name() == "signum"
                    && it.args.iter().any(|it| type_of(it, &self.schema).is_decimal()) =>
            {
                DataType::Decimal128(1, 0)
            }
            _ => return self.check_floats(expr),
        };
        self.operand(expr).cast_to(&to)
    }

    /// Makes `.` match a newline, unless the flags among the further arguments turn that off.
    fn match_newlines(&self, pattern: &mut Expr, rest: &mut [Expr]) -> bool {
        let is_text = |value: &Expr| type_of(value, &self.schema).is_string();
        let literal = |value: &Expr| Some(value.as_literal()?.try_as_str()??.to_owned());
        if !is_text(pattern) || literal(pattern).is_some_and(|it| !it.contains('.')) {
            return false;
        }
        match rest.iter_mut().rfind(|it| is_text(it)) {
            Some(flags) => replace(flags, |it| {
                binary_expr(lit("s"), Operator::StringConcat, translate(it, lit("m"), lit("n")))
            }),
            None => replace(pattern, |it| binary_expr(lit("(?s)"), Operator::StringConcat, it)),
        }
        true
    }

    /// Replaces a value by PostgreSQL's text for it, if it has one of some types.
    fn print(&self, value: &mut Expr, is_printed: fn(&DataType) -> bool) -> PlanResult<bool> {
        if !is_printed(&type_of(value, &self.schema)) {
            return Ok(false);
        }
        replace(value, |value| call("array_out", vec![value]));
        self.localize_operands(value);
        self.resolve_call(value)
    }

    fn print_elements(&self, array: &mut Expr) -> bool {
        let DataType::List(element) = type_of(array, &self.schema) else { return false };
        let is_printed =
            has_other_text(element.data_type()) || *element.data_type() == DataType::Boolean;
        if is_printed {
            replace(array, |array| PrintedElements(self.mode.clone()).call(vec![array]));
        }
        is_printed
    }

    fn sum_as_numeric(&self, function: &str, args: &mut [Expr]) -> bool {
        let [value] = args else { return false };
        let mut value = self.operand(value);
        let is_numeric = match function {
            "sum" => matches!(value.data_type, DataType::Int64 | DataType::UInt64),
            other => other == "avg" && value.kind == Kind::Integer,
        };
        is_numeric && value.cast_to(&DataType::Decimal128(20, 0))
    }
}
