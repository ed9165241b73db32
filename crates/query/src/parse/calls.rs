//! Builds and takes apart calls in a syntax tree.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName, Value, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;

use super::DIALECT;
use super::walk::WalkMut as _;

/// Returns the arguments of a plain call.
pub(crate) fn arguments(call: &Function) -> Option<Vec<Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    values(list).filter(|_| call.over.is_none() && call.filter.is_none())
}

/// Returns the arguments of a call, when they are nothing but values.
fn values(list: &FunctionArgumentList) -> Option<Vec<Expr>> {
    let value = |argument: &FunctionArg| {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else { return None };
        Some(value.clone())
    };
    let is_plain = list.duplicate_treatment.is_none() && list.clauses.is_empty();
    list.args.iter().map(value).collect::<Option<Vec<Expr>>>().filter(|_| is_plain)
}

pub(crate) fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let value = |argument| FunctionArg::Unnamed(FunctionArgExpr::Expr(argument));
    let list = FunctionArgumentList {
        duplicate_treatment: None,
        args: arguments.into_iter().map(value).collect(),
        clauses: Vec::new(),
    };
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(list),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// Parses an expression of our own, and puts `value` in the place of each `$1`.
pub(crate) fn template(text: &str, value: &Expr) -> Expr {
    struct Fill<'a>(&'a Expr);
    impl VisitorMut for Fill<'_> {
        type Break = ();

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if matches!(expr, Expr::Value(it) if matches!(it.value, Value::Placeholder(_))) {
                *expr = self.0.clone();
            }
            ControlFlow::Continue(())
        }
    }
    let parsed = Parser::new(&DIALECT).try_with_sql(text).and_then(|mut it| it.parse_expr());
    let mut expr = parsed.expect("a template is valid SQL");
    expr.walk_all(&mut Fill(value));
    expr
}
