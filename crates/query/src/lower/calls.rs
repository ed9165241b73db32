//! Calls of scalar, aggregate and window functions.

use crate::mode::SqlMode;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::FunctionRegistry as _;
use datafusion::functions_nested::expr_fn::make_array;
use datafusion::logical_expr::expr::{
    AggregateFunction, NullTreatment, Sort, WindowFunction, WindowFunctionParams,
};
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, ScalarUDF, Signature, WindowFrame, WindowFunctionDefinition, lit,
};

use alluvium_sql::Call;

use super::expressions::{Exprs, sort_key, variable};
use super::series::{self, Elements};

/// The operands of a call.
struct Operands {
    args: Vec<Expr>,
    filter: Option<Box<Expr>>,
    partition_by: Vec<Expr>,
    order_by: Vec<Sort>,
}

/// Moves named arguments to their positions, with defaults between them.
fn positional(call: &Call, mut args: Vec<Expr>, signature: &Signature) -> PlanResult<Vec<Expr>> {
    let Some(first) = call.arguments.iter().position(Option::is_some) else { return Ok(args) };
    let parameters = alluvium_functions::parameters(&call.name).unwrap_or_else(|| {
        signature.parameter_names.iter().flatten().map(|name| (name.as_str(), None)).collect()
    });
    let mut named = Vec::new();
    for (name, value) in call.arguments[first..].iter().zip(args.split_off(first)) {
        let Some(name) = name else {
            return plan_err!("a positional argument cannot follow a named one");
        };
        match parameters.iter().position(|it| it.0.eq_ignore_ascii_case(name)) {
            Some(nth) if first <= nth && named.iter().all(|(other, _)| *other != nth) => {
                named.push((nth, value))
            }
            _ => return plan_err!("{}: unexpected argument {name}", call.name),
        }
    }
    for (nth, (_, default)) in parameters.iter().enumerate().skip(first) {
        args.push(match (named.iter().position(|it| it.0 == nth), default) {
            (Some(given), _) => named.remove(given).1,
            (None, Some(text)) => lit(*text),
            (None, None) if named.is_empty() => break,
            (None, None) => return plan_err!("{}: argument {} is missing", call.name, nth + 1),
        });
    }
    Ok(args)
}

fn null_treatment(call: &Call) -> Option<NullTreatment> {
    call.ignores_nulls
        .map(|it| if it { NullTreatment::IgnoreNulls } else { NullTreatment::RespectNulls })
}

impl Exprs<'_> {
    fn operands(
        &self,
        call: &Call,
        mut args: Vec<Expr>,
        signature: &Signature,
    ) -> PlanResult<Operands> {
        let keys = args.split_off(args.len() - call.order.len()).into_iter().zip(&call.order);
        let order_by = keys.map(|(key, order)| sort_key(key, *order)).collect();
        let partition_by = args.split_off(call.arguments.len() + usize::from(call.has_filter));
        let filter = args.pop_if(|_| call.has_filter).map(Box::new);
        if let Some(star) = call.star.as_ref().filter(|_| self.is_naming()) {
            args[0] = variable(star.clone(), DataType::Int64);
        }
        Ok(Operands { args: positional(call, args, signature)?, filter, partition_by, order_by })
    }

    /// Returns the name of a result column that calls a function by an alias.
    fn alias(&self, call: &Call, function: &str, args: &[Expr]) -> Option<String> {
        let texts = || Vec::from_iter(args.iter().map(ToString::to_string)).join(",");
        (self.is_naming() && call.name != function).then(|| format!("{}({})", call.name, texts()))
    }

    /// Calls a function whose arguments all have one type.
    pub(super) fn with_common_type(&self, function: &ScalarUDF, mut args: Vec<Expr>) -> Expr {
        self.among(args.iter_mut().collect(), &|types| {
            let values = types.iter().map(|it| variable(String::new(), it.clone()));
            function.call(values.collect()).get_type(self.schema).is_ok()
        });
        function.call(args)
    }

    pub(super) fn scalar(&self, call: &Call, mut args: Vec<Expr>) -> PlanResult<Expr> {
        let is_list = |arg: &Expr| arg.get_type(self.schema).is_ok_and(|it| it.is_list());
        match call.name.as_str() {
            "map" if args.is_empty() || (args.len() == 2 && args.iter().all(is_list)) => {}
            "coalesce" | "greatest" | "least" | "nullif"
                if call.arguments.iter().all(Option::is_none) =>
            {
                return Ok(self.with_common_type(&*self.state.udf(&call.name)?, args));
            }
            "abs" | "cbrt" | "exp" | "ln" | "log" | "log10" | "pow" | "power" | "sqrt" => {
                args = args
                    .into_iter()
                    .map(|it| super::literals::literal_as(it, DataType::Float64))
                    .collect();
            }
            "btrim" | "ltrim" | "rtrim"
                if !self.is_naming()
                    && args.len() == 2
                    && args[0].get_type(self.schema)?.is_binary() =>
            {
                return Ok(self.state.udf(&format!("bytea_{}", call.name))?.call(args));
            }
            // Keys and values alternate.
            "map" | "make_map" => {
                let lists = [0, 1]
                    .map(|first| make_array(args.iter().skip(first).step_by(2).cloned().collect()));
                return Ok(self.state.udf("map")?.call(lists.into()));
            }
            "generate_series"
                if !call.is_array
                    && series::unify(&mut args, self.schema, &SqlMode::of(self.state))?
                        == Elements::Fractions =>
            {
                return Ok(crate::functions::call("numeric_series", args));
            }
            _ => {}
        }
        let function = self.state.udf(&call.name)?;
        let args = positional(call, args, function.signature())?;
        Ok(self
            .alias(call, function.name(), &args)
            .into_iter()
            .fold(function.call(args), Expr::alias))
    }

    /// Returns the library's aggregate for a type that DataFusion's does not take.
    fn aggregate_name<'c>(&self, call: &'c Call, args: &[Expr]) -> &'c str {
        let first =
            args.first().filter(|_| !self.is_naming()).and_then(|it| it.get_type(self.schema).ok());
        match (call.name.as_str(), first) {
            ("sum", Some(DataType::Interval(_))) => "interval_sum",
            ("avg", Some(DataType::Interval(_))) => "interval_avg",
            ("string_agg", Some(DataType::Binary)) if SqlMode::of(self.state).is_postgresql() => {
                "bytea_agg"
            }
            (name, _) => name,
        }
    }

    pub(super) fn aggregate(&self, call: &Call, operands: Vec<Expr>) -> PlanResult<Expr> {
        let function = self.state.udaf(self.aggregate_name(call, &operands))?;
        if call.ignores_nulls.is_some() && !function.supports_null_handling_clause() {
            return plan_err!("{} takes neither IGNORE NULLS nor RESPECT NULLS", call.name);
        }
        let Operands { args, filter, order_by, .. } =
            self.operands(call, operands, function.signature())?;
        let alias = self.alias(call, function.name(), &args);
        let lowered = AggregateFunction::new_udf(
            function,
            args,
            call.is_distinct,
            filter,
            order_by,
            null_treatment(call),
        );
        Ok(alias.into_iter().fold(Expr::AggregateFunction(lowered), Expr::alias))
    }

    pub(super) fn window(&self, call: &Call, operands: Vec<Expr>) -> PlanResult<Expr> {
        let fun: WindowFunctionDefinition = match self.state.udwf(&call.name) {
            Ok(_) if call.has_filter || call.is_distinct => {
                return plan_err!("{} takes neither FILTER nor DISTINCT", call.name);
            }
            Ok(function) => function.into(),
            Err(_) => self.state.udaf(self.aggregate_name(call, &operands))?.into(),
        };
        let Operands { args, filter, mut partition_by, mut order_by } =
            self.operands(call, operands, &fun.signature())?;
        partition_by.extend(call.exclusion.map(crate::semantics::exclusion_marker));
        let window_frame = match call.frame.clone() {
            Some(written) => WindowFrame::try_from(written)?,
            None => WindowFrame::new(order_by.first().map(|_| false)),
        };
        window_frame.regularize_order_bys(&mut order_by)?;
        let (alias, null_treatment) = (self.alias(call, fun.name(), &args), null_treatment(call));
        let params = WindowFunctionParams {
            args,
            partition_by,
            order_by,
            window_frame,
            filter,
            null_treatment,
            distinct: call.is_distinct,
        };
        Ok(alias.into_iter().fold(WindowFunction { fun, params }.into(), Expr::alias))
    }
}
