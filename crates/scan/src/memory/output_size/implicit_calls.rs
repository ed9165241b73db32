//! Size limits for casts, and for the calls that DataFusion's planner makes of operators without
//! consulting the function registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result as PlanResult;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable as _, ScalarUDF};

use super::estimates::width;
use super::{Bounded, Growth, bounded_by, too_long};

/// Makes a list of values.
const MAKE_ARRAY: &str = "make_array";
/// Functions that are casts.
const CASTS: [&str; 4] = ["arrow_cast", "arrow_try_cast", "cast_to_type", "try_cast_to_type"];
/// Bytes of each value of a type that says how many it has: a null takes as many.
const WIDTH_BYTES_MAX: u128 = 64 * 1024;

/// Puts functions with a bound in the places of those without.
#[derive(Debug)]
pub struct BoundFunctions {
    functions: BTreeMap<String, Arc<ScalarUDF>>,
}

impl BoundFunctions {
    pub fn new(known: &dyn FunctionRegistry, bounded: Vec<Arc<ScalarUDF>>) -> PlanResult<Self> {
        let lists = bounded_by(known, MAKE_ARRAY, Growth::Joined)?;
        let all = bounded.into_iter().chain([lists]);
        Ok(Self { functions: all.map(|function| (function.name().to_owned(), function)).collect() })
    }
}

impl FunctionRewrite for BoundFunctions {
    fn name(&self) -> &'static str {
        "bound_functions"
    }

    fn rewrite(
        &self,
        part: Expr,
        schema: &DFSchema,
        _config: &ConfigOptions,
    ) -> PlanResult<Transformed<Expr>> {
        if is_cast(&part) && part.get_type(schema).is_ok_and(|to| WIDTH_BYTES_MAX < width(&to)) {
            return Err(too_long("the width of a fixed-size type", WIDTH_BYTES_MAX));
        }
        let Expr::ScalarFunction(ScalarFunction { func, args }) = part else {
            return Ok(Transformed::no(part));
        };
        let is_nested = |arg: &Expr| arg.get_type(schema).is_ok_and(|arg| arg.is_nested());
        // DataFusion makes an IN of a list of plain values, and knows it by the function. Lists of lists are what can grow.
        let is_left = func.inner().is::<Bounded>()
            || (func.name() == MAKE_ARRAY && !args.iter().any(is_nested));
        let bounded = self.functions.get(func.name()).filter(|_| !is_left);
        Ok(match bounded.map(Arc::clone) {
            Some(func) => Transformed::yes(Expr::ScalarFunction(ScalarFunction { func, args })),
            None => Transformed::no(Expr::ScalarFunction(ScalarFunction { func, args })),
        })
    }
}

fn is_cast(part: &Expr) -> bool {
    let is_named = matches!(part, Expr::ScalarFunction(call) if CASTS.contains(&call.func.name()));
    is_named || matches!(part, Expr::Cast(_) | Expr::TryCast(_))
}
