//! Bound expressions as DataFusion's.
//!
//! The binder also asks for the name of an expression before there is a plan. Columns and subqueries
//! are then variables, which carry their type and name with them.

use crate::mode::SqlMode;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue, plan_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::functions::core::get_field;
use datafusion::functions_nested::expr_fn::array_element;
use datafusion::functions_nested::make_array::make_array_udf;
use datafusion::logical_expr::expr::{
    Between, Case, Cast, Like, Placeholder, Sort, TryCast, Unnest,
};
use datafusion::logical_expr::type_coercion::other::get_coerce_type_for_case_expression;
use datafusion::logical_expr::{Expr, ExprSchemable as _, Operator, Subquery, cast, ident, lit};

use alluvium_sql::{
    ColumnId, Columns, Expr as Bound, Kind, Literal, Order, Rel, SqlType, SubqueryKind, Unary,
};

use super::literals::literal_as;
use super::relations::Relations;
use crate::error::{Error, PredicateFault};
use crate::functions::{self, json};
use crate::semantics::internal_call;

#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    Plan(&'a Relations<'a>),
    /// Evaluation for a row of the schema.
    Row,
    /// The name of a result column, in a query at this nesting level.
    Name {
        level: usize,
        /// Whether its parameters have types.
        are_typed: bool,
    },
}

pub(super) struct Exprs<'a> {
    pub(super) state: &'a SessionState,
    pub(super) schema: &'a DFSchema,
    pub(super) columns: &'a Columns,
    pub(super) purpose: Purpose<'a>,
}

pub(super) fn variable(name: String, data_type: DataType) -> Expr {
    Expr::ScalarVariable(Arc::new(Field::new("", data_type, true)), vec![name])
}

pub(super) fn sort_key(key: Expr, order: Order) -> Sort {
    key.sort(order.is_ascending, order.has_nulls_first)
}

pub(super) fn literal(value: &Literal) -> Expr {
    match value {
        Literal::Null => lit(ScalarValue::Null),
        Literal::Boolean(it) => lit(*it),
        Literal::Int(it) => lit(*it),
        Literal::Decimal { unscaled, precision, scale } => {
            lit(ScalarValue::Decimal128(Some(*unscaled), *precision, *scale))
        }
        Literal::Integer(it) => lit(*it),
        Literal::Unsigned(it) => lit(*it),
        Literal::Double(it) => lit(*it),
        Literal::Text(it) => lit(it),
        Literal::Bytes(it) => lit(it.as_slice()),
        Literal::Interval(it) => lit(ScalarValue::IntervalMonthDayNano(Some(*it))),
    }
}

impl Exprs<'_> {
    pub(super) fn is_naming(&self) -> bool {
        matches!(self.purpose, Purpose::Name { .. })
    }

    pub(super) fn lower_all(&self, exprs: &[Bound]) -> PlanResult<Vec<Expr>> {
        exprs.iter().map(|expr| self.lower(expr)).collect()
    }

    pub(super) fn conjunction(&self, conditions: &[Bound]) -> PlanResult<Option<Expr>> {
        let each = self.lower_all(conditions)?.into_iter();
        Ok(each.map(|it| literal_as(it, DataType::Boolean)).reduce(Expr::and))
    }

    pub(super) fn lower(&self, expr: &Bound) -> PlanResult<Expr> {
        let mut args = self.lower_all(&expr.args)?;
        // As NULL, a parameter has no part in the type of its alternatives.
        if matches!(expr.kind, Kind::Case { .. }) || expr.function() == "coalesce" {
            for arg in &mut args {
                if let Expr::Placeholder(it) = arg {
                    it.field.take_if(|it| it.data_type().is_numeric());
                }
            }
        }
        self.node(expr, args)
    }

    /// Returns the type in which a parameter without a value is planned, if it has one.
    fn parameter_type(&self, number: Option<usize>) -> Option<DataType> {
        let are_typed = match self.purpose {
            Purpose::Plan(relations) => relations.are_parameters_typed,
            Purpose::Name { are_typed, .. } => are_typed,
            Purpose::Row => false,
        };
        let inferred = number.and_then(|it| self.columns.parameter(it));
        are_typed.then(|| match inferred.map_or(DataType::Utf8, SqlType::data_type) {
            // Its value will bring its own precision and scale.
            decimal if decimal.is_decimal() => DataType::Decimal128(10, 0),
            other => other,
        })
    }

    fn node(&self, expr: &Bound, mut args: Vec<Expr>) -> PlanResult<Expr> {
        let mut next = || args.remove(0);
        Ok(match &expr.kind {
            Kind::Column(id) => self.column(*id)?,
            Kind::Literal(value) => literal(value),
            Kind::Parameter(name) => {
                let field = self
                    .parameter_type(expr.as_parameter())
                    .map(|it| Field::new("", it, true).into());
                Expr::Placeholder(Placeholder::new_with_field(name.clone(), field))
            }
            Kind::Unary(op) => self.unary(*op, next())?,
            Kind::Binary(op) => self.binary(next(), op, next())?,
            Kind::IsDistinct { is_negated: false } => {
                self.operator(next(), Operator::IsDistinctFrom, next())
            }
            Kind::IsDistinct { is_negated: true } => {
                self.operator(next(), Operator::IsNotDistinctFrom, next())
            }
            Kind::Between { is_negated } => {
                let value = next();
                let [low, high] =
                    [next(), next()].map(|it| self.beside(it, Operator::Lt, &value).into());
                Expr::Between(Between::new(value.into(), *is_negated, low, high))
            }
            Kind::InList { is_negated } => {
                let value = next();
                let list =
                    args.into_iter().map(|it| self.beside(it, Operator::Eq, &value)).collect();
                value.in_list(list, *is_negated)
            }
            Kind::Like { is_negated, ignores_case, escape } => Expr::Like(Like::new(
                *is_negated,
                next().into(),
                next().into(),
                *escape,
                *ignores_case,
            )),
            Kind::Case { has_operand } => self.case(has_operand.then(next), args),
            Kind::Cast { to, is_try: false } => self.cast(next(), to)?,
            Kind::Cast { to, is_try: true } => {
                Expr::TryCast(TryCast::new_from_field(next().into(), Arc::clone(to)))
            }
            Kind::Format { to, is_array: false } => json::cast(*to).call(args),
            Kind::Format { to, is_array: true } => json::array_cast(*to).call(args),
            Kind::Array => self.with_common_type(&make_array_udf(), args),
            Kind::Subscript => self.subscript(next(), next())?,
            Kind::Named(name) if self.is_naming() => next().alias(name),
            Kind::Coerced if self.is_naming() => args.remove(1),
            Kind::Named(_) | Kind::Coerced => next(),
            Kind::Quantified { op, is_all } if self.is_naming() => variable(
                super::operators::quantified_name(&next(), (op, *is_all), &next())?,
                DataType::Boolean,
            ),
            Kind::Quantified { op, is_all } => {
                super::operators::quantified(next(), (op, *is_all), next())?
            }
            Kind::Call(call) => self.scalar(call, args)?,
            Kind::Aggregate(call) => self.aggregate(call, args)?,
            Kind::Window(call) => self.window(call, args)?,
            Kind::Subquery(kind, rel) => self.subquery(kind, rel, &args)?,
            Kind::Unnest if self.is_naming() && expr.args[0].is_series() => next(),
            Kind::Unnest => Expr::Unnest(Unnest::new(next())),
            Kind::Internal(function) => internal_call(*function, args, self.schema),
        })
    }

    fn column(&self, id: ColumnId) -> PlanResult<Expr> {
        let column = &self.columns[id];
        let name = match (self.purpose, &column.call) {
            (Purpose::Plan(relations), _) => return Ok(relations.column(id).into()),
            (_, Some(call)) => return self.lower(call),
            (Purpose::Row, None) => return Ok(ident(&column.name)),
            (Purpose::Name { level, .. }, None) if column.level < level => {
                format!("outer_ref({})", column.full_name())
            }
            (Purpose::Name { .. }, None) => column.full_name(),
        };
        Ok(variable(name, column.sql_type.data_type()))
    }

    fn subquery(&self, kind: &SubqueryKind, rel: &Rel, operands: &[Expr]) -> PlanResult<Expr> {
        let name = match (kind, self.purpose) {
            (SubqueryKind::Scalar, Purpose::Plan(relations)) => {
                let (subquery, outer_ref_columns) = (Arc::new(relations.lower(rel)?), Vec::new());
                return Ok(Expr::ScalarSubquery(Subquery {
                    subquery,
                    outer_ref_columns,
                    spans: Default::default(),
                }));
            }
            (_, Purpose::Plan(_) | Purpose::Row) => {
                return Err(Error::Predicate { reason: PredicateFault::Subquery }.into());
            }
            (SubqueryKind::Scalar, _) => {
                let column = &self.columns[rel.columns()[0]];
                return Ok(variable(column.name.clone(), column.sql_type.data_type()));
            }
            (SubqueryKind::Exists, _) => "EXISTS".to_owned(),
            (SubqueryKind::In, _) => "IN".to_owned(),
            (SubqueryKind::Quantified { op, is_all }, _) => {
                let (op, quantifier) =
                    (super::operators::plain(op)?, if *is_all { "ALL" } else { "ANY" });
                format!("{} {op} {quantifier}", operands[0].schema_name())
            }
        };
        Ok(variable(name, DataType::Boolean))
    }

    fn unary(&self, op: Unary, value: Expr) -> PlanResult<Expr> {
        let test = match op {
            Unary::Plus => {
                return match value.get_type(self.schema)? {
                    it if it.is_numeric() || it.is_temporal() || it.is_null() => Ok(value),
                    other => plan_err!(
                        "operator does not exist: + {}",
                        alluvium_rows::schema::type_name(&other)
                    ),
                };
            }
            Unary::Minus if matches!(value.get_type(self.schema), Ok(DataType::Duration(_))) => {
                return Ok(-cast(value, super::literals::INTERVAL));
            }
            Unary::Minus => return Ok(Expr::Negative(value.into())),
            Unary::IsNull => return Ok(value.is_null()),
            Unary::IsNotNull => return Ok(value.is_not_null()),
            Unary::Not => Expr::Not,
            Unary::IsTrue => Expr::IsTrue,
            Unary::IsNotTrue => Expr::IsNotTrue,
            Unary::IsFalse => Expr::IsFalse,
            Unary::IsNotFalse => Expr::IsNotFalse,
            Unary::IsUnknown => Expr::IsUnknown,
            Unary::IsNotUnknown => Expr::IsNotUnknown,
        };
        Ok(test(literal_as(value, DataType::Boolean).into()))
    }

    fn case(&self, operand: Option<Expr>, mut rest: Vec<Expr>) -> Expr {
        let mut otherwise = (rest.len() % 2 == 1).then(|| rest.pop()).flatten();
        let results = rest.iter_mut().skip(1).step_by(2).chain(&mut otherwise);
        self.among(results.collect(), &|types| {
            get_coerce_type_for_case_expression(types, None).is_some()
        });
        let typed = |when| match &operand {
            Some(value) => self.beside(when, Operator::Eq, value),
            None => literal_as(when, DataType::Boolean),
        };
        let mut rest = rest.into_iter();
        let arms = std::iter::from_fn(|| Some((typed(rest.next()?).into(), rest.next()?.into())))
            .collect();
        Expr::Case(Case::new(operand.map(Box::new), arms, otherwise.map(Box::new)))
    }

    /// A `bigint` that is cast to a timestamp counts seconds.
    fn cast(&self, mut value: Expr, to: &FieldRef) -> PlanResult<Expr> {
        if let DataType::Timestamp(unit, zone) = to.data_type()
            && match SqlMode::of(self.state).is_postgresql() {
                true => value.get_type(self.schema)?.is_integer(),
                false => {
                    *unit == TimeUnit::Nanosecond && value.get_type(self.schema)? == DataType::Int64
                }
            }
        {
            value = cast(value, DataType::Timestamp(TimeUnit::Second, zone.clone()));
        }
        Ok(Expr::Cast(Cast::new_from_field(value.into(), Arc::clone(to))))
    }

    fn subscript(&self, value: Expr, index: Expr) -> PlanResult<Expr> {
        Ok(match (value.get_type(self.schema)?, value) {
            (_, Expr::AggregateFunction(mut call))
                if self.is_naming() && call.func.name() == "array_agg" =>
            {
                call.func = datafusion::functions_aggregate::nth_value::nth_value_udaf();
                call.params.args.push(index);
                Expr::AggregateFunction(call)
            }
            (DataType::Map(..) | DataType::Struct(_), value) => {
                get_field().call(vec![value, index])
            }
            (DataType::Utf8, document) => {
                functions::call("jsonb_extract_path", vec![document, index])
            }
            (_, array) => array_element(array, literal_as(index, DataType::Int64)),
        })
    }
}
