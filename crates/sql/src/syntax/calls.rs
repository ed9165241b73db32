//! Builds and takes apart calls in a syntax tree.

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName, Value,
};

/// Returns the arguments of a plain call.
pub fn arguments(call: &Function) -> Option<Vec<Expr>> {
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

/// Returns a string literal.
pub fn text(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

/// Returns a plain call.
pub fn call(name: &str, arguments: Vec<Expr>) -> Expr {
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
