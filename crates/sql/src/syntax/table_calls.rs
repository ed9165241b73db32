//! Calls of the table functions whose first argument names a table.

use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, TableFactor, Value};

/// Each function, and those of its arguments that name columns.
const FUNCTIONS: [(&str, &[usize]); 3] =
    [("changes", &[]), ("text_search", &[1]), ("hybrid_search", &[1, 3])];

/// The arguments of such a call.
pub struct TableCall<'a> {
    arguments: &'a mut [FunctionArg],
    columns: &'static [usize],
}

impl<'a> TableCall<'a> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others call no table function")]
    pub fn of(factor: &'a mut TableFactor) -> Option<Self> {
        let (name, arguments) = match factor {
            TableFactor::Table { name, args: Some(arguments), .. } => (name, &mut arguments.args),
            TableFactor::Function { name, args, .. } => (name, args),
            _ => return None,
        };
        // DataFusion goes by the first part of the name.
        let function = name.0.first()?.as_ident()?.value.as_str();
        let (_, columns) = FUNCTIONS.into_iter().find(|(name, _)| *name == function)?;
        (!arguments.is_empty()).then_some(Self { arguments, columns })
    }

    /// Returns the name of the table, if it is a literal.
    pub fn table(&self) -> Option<String> {
        literal(&self.arguments[0])
    }

    pub fn set_table(&mut self, name: String) {
        let name = Expr::value(Value::SingleQuotedString(name));
        self.arguments[0] = FunctionArg::Unnamed(FunctionArgExpr::Expr(name));
    }

    /// Returns the names of the columns that are searched, each if it is a literal.
    pub fn columns(&self) -> Vec<Option<String>> {
        self.columns.iter().filter_map(|nth| self.arguments.get(*nth)).map(literal).collect()
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are computed")]
fn literal(argument: &FunctionArg) -> Option<String> {
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(outer)) = argument else { return None };
    let mut expr = outer;
    loop {
        match expr {
            Expr::Nested(inner) | Expr::Cast { expr: inner, .. } => expr = inner,
            Expr::Value(value) => return value.value.clone().into_string(),
            _ => return None,
        }
    }
}
