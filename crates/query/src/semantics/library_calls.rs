//! Resolves calls of the function library, or leaves them to DataFusion's function of that name.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::plan_err;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::error::Result as PlanResult;
use datafusion::functions::string::expr_fn::contains;
use datafusion::logical_expr::expr::{ScalarFunction, Sort};
use datafusion::logical_expr::{
    AggregateUDF, AggregateUDFImpl as _, Expr, ReturnFieldArgs, WindowFunctionDefinition, lit, when,
};

use alluvium_functions::{Function, Kind as CallKind, Type, resolve};
use alluvium_rows::cast::{DateOrder, holds_dates};

use super::operand::{Kind, Operand, Scope};
use super::rewrite::type_of;
use crate::functions::aggregate::Aggregate;
use crate::functions::scalar::{Resolved, Unresolved};
use crate::functions::{call, json, resolved};
use crate::vector::is_vector;

/// The size of arguments that [`Evaluator::ByFormat`] copies. Nested calls multiply it.
const COPIED_NODES_MAX: usize = 1_000;

/// Who evaluates a call that both DataFusion and the library take.
#[derive(PartialEq, Eq)]
enum Evaluator {
    Library,
    DataFusion,
    /// DataFusion for the rows whose format has a `%`, and so is one of strftime.
    ByFormat,
}

/// DataFusion keeps the forms that PostgreSQL lacks, and those where it is right: it is faster.
fn evaluator(name: &str, args: &[Expr], types: &[Type]) -> Evaluator {
    let literal = |nth: usize| Some(args.get(nth)?.as_literal()?.try_as_str()??.to_lowercase());
    let unit_is = |starts: &[&str]| {
        literal(0).is_some_and(|unit| starts.iter().any(|it| unit.starts_with(it)))
    };
    let is_era = || unit_is(&["decade", "centur", "millenni"]);
    let is_ours = match (name, types) {
        ("length" | "octet_length" | "bit_length" | "substr", [first, ..]) => *first == Type::Bytea,
        ("to_hex", _) => types == [Type::Integer],
        ("make_time", _) => false,
        ("encode" | "decode", _) => literal(1).is_none_or(|it| it != "base64pad"),
        ("regexp_instr", _) => !matches!(types.get(4), Some(Type::Text | Type::Unknown)),
        ("date_part", [_, Type::Timestamp | Type::Timestamptz]) if unit_is(&["epoch"]) => true,
        ("date_part", _) => is_era() || unit_is(&["julian", "timezone"]),
        ("date_trunc", _) => is_era() || args[0].any_column_refs(),
        ("to_char" | "to_date" | "to_timestamp", [_, _]) => match literal(1) {
            Some(format) => !format.contains('%'),
            None => return Evaluator::ByFormat,
        },
        _ => true,
    };
    if is_ours { Evaluator::Library } else { Evaluator::DataFusion }
}

/// Gives a kernel the exact value of each literal that it takes as a `numeric`.
fn make_exact(operands: &mut [Operand<'_>], function: &Function) {
    let each = operands.iter_mut().zip(function.parameters());
    each.filter(|(it, to)| it.kind == Kind::Exact && **to == Type::Numeric)
        .for_each(|(it, _)| it.make_exact());
}

pub(super) fn sql_types(operands: &[Operand<'_>]) -> Vec<Type> {
    let sql_type = |operand: &Operand<'_>| match operand.kind {
        Kind::Text => Type::Unknown,
        Kind::Exact | Kind::Approximate => Type::Numeric,
        _ => Type::of(&operand.data_type, json::declared_format(operand.expr)),
    };
    operands.iter().map(sql_type).collect()
}

impl Scope<'_> {
    /// Resolves a node whose children are typed.
    pub(super) fn resolve_call(&self, expr: &mut Expr) -> PlanResult<bool> {
        match expr {
            Expr::Cast(cast) => {
                let Some(name) = self.cast_function(&cast.expr, cast.field.data_type()) else {
                    return Ok(false);
                };
                *expr = call(name, vec![std::mem::take(&mut cast.expr)]);
            }
            Expr::AggregateFunction(call) => {
                let params = &mut call.params;
                let is_ours = Aggregate::unresolved(&call.func)
                    .is_some_and(|it| it.kind == CallKind::Aggregate);
                if is_ours && params.distinct && params.order_by.is_empty() {
                    params
                        .order_by
                        .extend(params.args.iter().map(|it| it.clone().sort(true, false)));
                }
                return self.resolve_aggregate(&mut call.func, &mut params.args, &params.order_by);
            }
            Expr::WindowFunction(call) => {
                if let WindowFunctionDefinition::AggregateUDF(function) = &mut call.fun {
                    return self.resolve_aggregate(function, &mut call.params.args, &[]);
                }
            }
            _ => {}
        }
        self.resolve_scalar(expr)
    }

    /// A kernel casts its own arguments, so the plan has no cast that shows which are dates.
    fn read_dates(&self, args: &mut [Expr], function: &Function) -> PlanResult<()> {
        let order = self.mode.style.date_order;
        for (arg, to) in args.iter_mut().zip(function.parameters()) {
            if order != DateOrder::Mdy && holds_dates(&to.data_type()) {
                super::date_order::read_as_date(arg, &self.schema, order)?;
            }
        }
        Ok(())
    }

    fn cast_function(&self, value: &Expr, to: &DataType) -> Option<&'static str> {
        let from = matches!(to, DataType::Utf8 | DataType::Binary)
            .then(|| type_of(value, &self.schema))?;
        match (Type::of(&from, None), to) {
            (Type::Text, DataType::Binary) if value.as_literal().is_none() => Some("byteain"),
            (array @ Type::Array(_), DataType::Utf8) if !is_vector(&from) => {
                resolve("array_out", &[array]).map(|it| it.name())
            }
            _ => None,
        }
    }

    fn resolve_scalar(&self, expr: &mut Expr) -> PlanResult<bool> {
        let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return Ok(false) };
        let Some(call) = Unresolved::of(func) else { return Ok(false) };
        let operands = self.operands(args.iter_mut());
        let mut types = sql_types(&operands);
        match (call.function, types.as_mut_slice()) {
            // DataFusion would read the text as a timestamp too, and return a template as it is.
            ("to_char", [value @ Type::Text, _]) => *value = Type::Unknown,
            ("jsonb_delete", [Type::Text, other]) => {
                return plan_err!("operator does not exist: text - {other}");
            }
            _ => {}
        }
        let arg_fields = &Vec::from_iter(
            operands.into_iter().map(|it| Arc::new(Field::new("", it.data_type, true))),
        );
        let scalar_arguments = &Vec::from_iter(args.iter().map(Expr::as_literal));
        let field = call.built_in_field(&ReturnFieldArgs { arg_fields, scalar_arguments });
        let function = resolved(call.function, &types);
        let by = match (&field, &function) {
            (None, _) => Evaluator::Library,
            (Some(_), Ok(_))
                if self.mode.is_postgresql()
                    && matches!(call.function, "to_char" | "to_date" | "to_timestamp") =>
            {
                Evaluator::Library
            }
            (Some(_), Ok(_)) => evaluator(call.function, args, &types),
            (Some(_), Err(_)) => Evaluator::DataFusion,
        };
        let built_in = call.built_in.clone().filter(|_| by != Evaluator::Library);
        if let (Some(built_in), Evaluator::DataFusion) = (&built_in, by) {
            *func = Arc::clone(built_in);
            return Ok(true);
        }
        let function = function?;
        let own =
            function.data_type(arg_fields.first().map_or(&DataType::Null, |it| it.data_type()));
        let holds_result = |to: &DataType| {
            !to.is_null()
                && to.is_floating() == own.is_floating()
                && !(self.mode.is_postgresql() && own.is_temporal())
        };
        let to = field.map(|it| it.data_type().clone()).filter(holds_result).unwrap_or(own);
        make_exact(&mut self.operands(args.iter_mut()), &function);
        self.read_dates(args, &function)?;
        *func = Arc::new(Resolved::udf(function, to));
        if let Some(strftime) = built_in {
            let mut nodes = 0..COPIED_NODES_MAX;
            if args.iter().any(|arg| matches!(arg.exists(|_| Ok(nodes.next().is_none())), Ok(true)))
            {
                return plan_err!(
                    "the arguments of {} are too complex; compute them in a subquery",
                    strftime.name()
                );
            }
            let mut case = when(contains(args[1].clone(), lit("%")), strftime.call(args.clone()));
            *expr = case.otherwise(std::mem::take(expr))?;
        }
        Ok(true)
    }

    fn resolve_aggregate(
        &self,
        udf: &mut Arc<AggregateUDF>,
        args: &mut [Expr],
        order: &[Sort],
    ) -> PlanResult<bool> {
        let Some(call) = Aggregate::unresolved(udf) else { return Ok(false) };
        if call.kind == CallKind::OrderedSet
            && (order.is_empty() || args.iter().skip(1).any(Expr::any_column_refs))
        {
            let Some(built_in) = call.built_in.clone() else {
                return plan_err!("{} needs WITHIN GROUP, and constant arguments", call.name);
            };
            *udf = built_in;
            return Ok(true);
        }
        let mut operands = self.operands(args);
        let to =
            call.return_type(&Vec::from_iter(operands.iter().map(|it| it.data_type.clone())))?;
        let function = resolved(call.name, &sql_types(&operands))?;
        make_exact(&mut operands, &function);
        *udf = Arc::new(call.resolved(function, to));
        Ok(true)
    }
}
