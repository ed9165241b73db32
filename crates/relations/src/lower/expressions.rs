//! Bound expressions as DataFusion's.
//!
//! The binder also asks for the name of an expression before there is a plan. Columns and subqueries
//! are then variables, which carry their type and name with them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::TreeNodeRewriter as _;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::functions::core::get_field;
use datafusion::functions_nested::expr_fn::array_element;
use datafusion::functions_nested::make_array::make_array_udf;
use datafusion::logical_expr::expr::{
    Between, Case, Cast, Like, Placeholder, Sort, TryCast, Unnest,
};
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, Operator, Subquery, binary_expr, ident, lit,
};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use alluvium_rows::cast::DateOrder;
use alluvium_semantics::corrections::{
    date_order, internal_call, nullable, remove_ids, without_ids,
};
use alluvium_semantics::error::{Error, PredicateFault};
use alluvium_semantics::functions::{self, json};
use alluvium_semantics::mode::{SqlMode, TextStyle};
use alluvium_sql::{
    ColumnId, Columns, Expr as Bound, Internal, Kind, Literal, Order, Rel, SubqueryKind, Unary,
};

use super::relations::Relations;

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

#[derive(Clone, Copy)]
pub(super) struct Exprs<'a> {
    pub(super) state: &'a SessionState,
    pub(super) mode: &'a SqlMode,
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
        Literal::Double(it) | Literal::Exact(it, _) => lit(*it),
        Literal::Text(it) => lit(it),
        Literal::Bytes(it) => lit(it.as_slice()),
        Literal::Interval(it) => lit(ScalarValue::IntervalMonthDayNano(Some(*it))),
    }
}

fn unary(op: Unary, value: Expr) -> Expr {
    let of = match op {
        Unary::Plus => return value,
        Unary::Minus => Expr::Negative,
        Unary::IsNull => Expr::IsNull,
        Unary::IsNotNull => Expr::IsNotNull,
        Unary::Not => Expr::Not,
        Unary::IsTrue => Expr::IsTrue,
        Unary::IsNotTrue => Expr::IsNotTrue,
        Unary::IsFalse => Expr::IsFalse,
        Unary::IsNotFalse => Expr::IsNotFalse,
        Unary::IsUnknown => Expr::IsUnknown,
        Unary::IsNotUnknown => Expr::IsNotUnknown,
    };
    of(value.into())
}

impl Exprs<'_> {
    pub(super) fn is_naming(&self) -> bool {
        matches!(self.purpose, Purpose::Name { .. })
    }

    pub(super) fn lower_all(&self, exprs: &[Bound]) -> PlanResult<Vec<Expr>> {
        exprs.iter().map(|expr| self.lower(expr)).collect()
    }

    pub(super) fn conjunction(&self, conditions: &[Bound]) -> PlanResult<Option<Expr>> {
        Ok(self.lower_all(conditions)?.into_iter().reduce(Expr::and))
    }

    /// Lowers an expression that is part of no plan.
    pub(super) fn lower_alone(&self, expr: &Bound) -> PlanResult<Expr> {
        let (mut lowered, order) = (self.lower(expr)?, self.mode.style.date_order);
        if order != DateOrder::Mdy {
            date_order::apply(&mut lowered, self.schema, order)?;
        }
        Ok(lowered)
    }

    pub(super) fn lower(&self, expr: &Bound) -> PlanResult<Expr> {
        let args = match expr.kind {
            Kind::Internal(Internal::Stored) => {
                let mode = &SqlMode { style: TextStyle::default(), ..self.mode.clone() };
                Exprs { mode, ..*self }.lower_all(&expr.args)?
            }
            _ => self.lower_all(&expr.args)?,
        };
        self.node(expr, args)
    }

    /// Lowers the conversions of a column, which is given.
    pub(super) fn lower_around(&self, expr: &Bound, column: &Expr) -> PlanResult<Expr> {
        if expr.as_column().is_some() {
            return Ok(column.clone());
        }
        let args = expr.args.iter().map(|it| self.lower_around(it, column));
        self.node(expr, args.collect::<PlanResult<_>>()?)
    }

    /// Prepares the alternatives for one value.
    pub(super) fn alternatives<'e>(&self, values: impl IntoIterator<Item = &'e mut Expr>) {
        values.into_iter().filter(|_| !self.is_naming()).for_each(|it| remove_ids(it, self.schema));
    }

    /// Returns the type in which a parameter without a value is planned, if it has one.
    fn parameter_type(&self, number: Option<usize>) -> Option<DataType> {
        let are_typed = match self.purpose {
            Purpose::Plan(relations) => relations.are_parameters_typed,
            Purpose::Name { are_typed, .. } => are_typed,
            Purpose::Row => false,
        };
        are_typed.then(|| self.columns.planned_parameter(number))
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
            Kind::Unary(op) => unary(*op, next()),
            Kind::Binary(op) => self.binary(next(), op, next())?,
            Kind::IsDistinct { is_negated: false } => {
                binary_expr(next(), Operator::IsDistinctFrom, next())
            }
            Kind::IsDistinct { is_negated: true } => {
                binary_expr(next(), Operator::IsNotDistinctFrom, next())
            }
            Kind::Between { is_negated } => Expr::Between(Between::new(
                next().into(),
                *is_negated,
                next().into(),
                next().into(),
            )),
            Kind::InList { is_negated } => next().in_list(args, *is_negated),
            Kind::Like { is_negated, ignores_case, escape } => Expr::Like(Like::new(
                *is_negated,
                next().into(),
                next().into(),
                *escape,
                *ignores_case,
            )),
            Kind::Case { has_operand } => self.case(has_operand.then(next), args)?,
            Kind::Cast { to, is_try: false } => {
                Expr::Cast(Cast::new_from_field(next().into(), Arc::clone(to)))
            }
            Kind::Cast { to, is_try: true } => {
                Expr::TryCast(TryCast::new_from_field(next().into(), Arc::clone(to)))
            }
            Kind::Format { to, is_array: false } => json::cast(*to).call(args),
            Kind::Format { to, is_array: true } => json::array_cast(*to).call(args),
            Kind::Array => {
                self.alternatives(&mut args);
                make_array_udf().call(args)
            }
            Kind::Subscript => self.subscript(next(), next())?,
            Kind::Named(name) if self.is_naming() => next().alias(name),
            Kind::Coerced if self.is_naming() => args.remove(1),
            Kind::Named(_) | Kind::Coerced => next(),
            // Typing leaves it only beside a parameter, in a plan that is never run.
            Kind::Quantified { op, is_all } => variable(
                super::operators::quantified_name(&next(), (op, *is_all), &next())?,
                DataType::Boolean,
            ),
            Kind::Call(call) => self.scalar(call, args)?,
            Kind::Aggregate(call) => self.aggregate(call, args)?,
            Kind::Window(call) => self.window(call, args)?,
            Kind::Subquery(kind, rel) => self.subquery(kind, rel, &args)?,
            Kind::Unnest if self.is_naming() && expr.args[0].is_series() => next(),
            Kind::Unnest => Expr::Unnest(Unnest::new(next())),
            Kind::Internal(function) => internal_call(function, args, self.schema, self.mode)?,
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
                let subquery = Subquery {
                    subquery: Arc::new(without_ids(relations.lower(rel)?)?),
                    outer_ref_columns: Vec::new(),
                    spans: Default::default(),
                };
                return nullable(Expr::ScalarSubquery(subquery), self.schema);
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

    fn case(&self, operand: Option<Expr>, mut rest: Vec<Expr>) -> PlanResult<Expr> {
        let mut otherwise = (rest.len() % 2 == 1).then(|| rest.pop()).flatten();
        let mut results = Vec::from_iter(rest.iter_mut().skip(1).step_by(2).chain(&mut otherwise));
        self.alternatives(results.iter_mut().map(|it| &mut **it));
        // The binder leaves text beside a number, and nested values, as they are. Until it is
        // coerced, a CASE claims the type of its first result.
        let types = results.iter().filter(|_| !self.is_naming() && 1 < results.len());
        let mut types =
            types.filter_map(|it| it.get_type(self.schema).ok()).filter(|it| !it.is_null());
        let is_mixed = types.next().is_some_and(|first| types.any(|other| other != first));
        let mut rest = rest.into_iter().map(Box::new);
        let arms = std::iter::from_fn(|| rest.next().zip(rest.next())).collect();
        let case = Expr::Case(Case::new(operand.map(Box::new), arms, otherwise.map(Box::new)));
        Ok(if is_mixed { TypeCoercionRewriter::new(self.schema).f_up(case)?.data } else { case })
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
            (_, array) => array_element(array, index),
        })
    }
}
