//! Calls of scalar, aggregate and window functions.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::FunctionRegistry as _;
use datafusion::functions_nested::expr_fn::make_array;
use datafusion::logical_expr::expr::{
    AggregateFunction, NullTreatment, Sort, WindowFunction, WindowFunctionParams,
};
use datafusion::logical_expr::{
    AggregateUDF, Expr, ExprSchemable as _, Signature, WindowFrame, WindowFunctionDefinition, lit,
};

use alluvium_functions::{Function, Kind};
use alluvium_rows::cast::{DateOrder, holds_dates};
use alluvium_semantics::corrections::{adapt_frame, date_order};
use alluvium_semantics::functions::aggregate::Aggregate;
use alluvium_semantics::functions::scalar::{Resolved, Unresolved};
use alluvium_sql::{Call, Evaluator};

use super::expressions::{Exprs, sort_key, variable};

/// The operands of a call.
struct Operands {
    args: Vec<Expr>,
    filter: Option<Box<Expr>>,
    partition_by: Vec<Expr>,
    order_by: Vec<Sort>,
}

/// Moves named arguments to their positions, with defaults between them.
fn positional(call: &Call, args: Vec<Expr>, signature: &Signature) -> PlanResult<Vec<Expr>> {
    if call.arguments.iter().all(Option::is_none) {
        return Ok(args);
    }
    let parameters = alluvium_functions::parameters(&call.name).unwrap_or_else(|| {
        signature.parameter_names.iter().flatten().map(|name| (name.as_str(), None)).collect()
    });
    alluvium_sql::positional(call, args, &parameters, |it| lit(it)).map_err(super::from_binder)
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

    pub(super) fn scalar(&self, call: &Call, mut args: Vec<Expr>) -> PlanResult<Expr> {
        let is = |arg: &Expr, test: fn(&DataType) -> bool| {
            arg.get_type(self.schema).is_ok_and(|it| test(&it))
        };
        match (call.name.as_str(), &call.evaluator) {
            (_, Evaluator::Library(function, to)) => return self.resolved(function, to, args),
            ("map", _) if args.is_empty() => {}
            ("map", _) if args.len() == 2 && args.iter().all(|it| is(it, DataType::is_list)) => {}
            // Keys and values alternate.
            ("map" | "make_map", _) => {
                let lists = [0, 1]
                    .map(|first| make_array(args.iter().skip(first).step_by(2).cloned().collect()));
                return Ok(self.state.udf("map")?.call(lists.into()));
            }
            ("coalesce" | "greatest" | "least" | "nullif" | "nvl", _) => {
                self.alternatives(&mut args)
            }
            ("generate_series", _)
                if self.is_naming()
                    && !call.is_array
                    && args.iter().any(|arg| is(arg, |it| it.is_floating() || it.is_decimal())) =>
            {
                return Ok(alluvium_semantics::functions::call("numeric_series", args));
            }
            _ => {}
        }
        let mut function = self.state.udf(&call.name)?;
        let args = positional(call, args, function.signature())?;
        if call.evaluator == Evaluator::Catalog
            && let Some(own) = Unresolved::of(&function).and_then(|it| it.built_in.clone())
        {
            function = own;
        }
        Ok(self
            .alias(call, function.name(), &args)
            .into_iter()
            .fold(function.call(args), Expr::alias))
    }

    fn resolved(
        &self,
        function: &Function,
        to: &DataType,
        mut args: Vec<Expr>,
    ) -> PlanResult<Expr> {
        // A kernel casts its own arguments, so the plan has no cast that shows which are dates.
        let order = self.mode.style.date_order;
        for (arg, to) in args.iter_mut().zip(function.parameters()) {
            if order != DateOrder::Mdy && holds_dates(&to.data_type()) {
                date_order::read_as_date(arg, self.schema, order)?;
            }
        }
        Ok(Resolved::udf(function.clone(), to.clone()).call(args))
    }

    fn aggregate_function(&self, call: &Call) -> PlanResult<Arc<AggregateUDF>> {
        let function = self.state.udaf(&call.name)?;
        Ok(match (Aggregate::unresolved(&function), &call.evaluator) {
            (Some(shared), Evaluator::Library(overload, to)) => {
                Arc::new(shared.resolved(overload.clone(), to.clone()))
            }
            (Some(Aggregate { built_in: Some(own), .. }), Evaluator::Catalog) => Arc::clone(own),
            _ => function,
        })
    }

    pub(super) fn aggregate(&self, call: &Call, operands: Vec<Expr>) -> PlanResult<Expr> {
        let function = self.aggregate_function(call)?;
        if call.ignores_nulls.is_some() && !function.supports_null_handling_clause() {
            return plan_err!("{} takes neither IGNORE NULLS nor RESPECT NULLS", call.name);
        }
        let Operands { args, filter, mut order_by, .. } =
            self.operands(call, operands, function.signature())?;
        // PostgreSQL sorts to find duplicates, and queries rely on that order.
        if let Evaluator::Library(overload, _) = &call.evaluator
            && alluvium_functions::kind_of(overload.name()) == Some(Kind::Aggregate)
            && call.is_distinct
            && order_by.is_empty()
        {
            order_by.extend(args.iter().map(|it| it.clone().sort(true, false)));
        }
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
            Err(_) => self.aggregate_function(call)?.into(),
        };
        let Operands { mut args, filter, mut partition_by, mut order_by } =
            self.operands(call, operands, &fun.signature())?;
        if matches!(fun.name(), "lag" | "lead") {
            self.alternatives(args.iter_mut().step_by(2));
        }
        partition_by.extend(call.exclusion.map(alluvium_semantics::corrections::exclusion_marker));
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
        let mut window = WindowFunction { fun, params };
        if !self.is_naming() {
            adapt_frame(&mut window, self.schema);
        }
        Ok(alias.into_iter().fold(window.into(), Expr::alias))
    }
}
