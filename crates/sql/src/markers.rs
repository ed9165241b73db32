//! Calls and columns that stand for the clauses which the parser lacks. Stored views have these names.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

/// `EXCLUDE TIES` is `frame_exclusion('ties')` as the last sort key of its window.
pub const EXCLUSION: &str = "frame_exclusion";
/// `GROUP BY DISTINCT` is a call without arguments as the first key.
pub const DISTINCT_SETS: &str = "distinct_sets";
/// `SEARCH DEPTH FIRST BY a, b SET s` is the sort key `search_depth(a, b, s)` of its query.
pub const SEARCH_DEPTH: &str = "search_depth";
/// As [`SEARCH_DEPTH`].
pub const SEARCH_BREADTH: &str = "search_breadth";
/// `CYCLE a, b SET c TO x DEFAULT y USING p` is the sort key `search_cycle(a, b, c, x, y, p)`.
pub const CYCLE: &str = "search_cycle";
/// `(row).*` is the field of this name.
pub const ALL_FIELDS: &str = "*";
/// A table with this alias has all its columns in `*`, also a hidden one.
pub const ALL_COLUMNS: &str = "_alluvium_all";
/// `VARIADIC x` is an argument of this name.
pub const VARIADIC: &str = "variadic";
/// `THEN DO NOTHING` in a `MERGE` assigns or inserts the column of this name.
pub const NOTHING: &str = "_alluvium_nothing";
/// `OVERRIDING SYSTEM VALUE` is a last column of this name in the list before it.
pub const OVERRIDING: &str = "_alluvium_overriding";
/// `SET a[i][j] = x` is `SET a = _alluvium_element(i, j) OR x`.
pub const ELEMENT: &str = "_alluvium_element";
/// `_alluvium_unsized(x)` is `x` on its way into a `numeric` column without a size. As the `FORMAT` of
/// a query, it says so of each column.
pub const UNSIZED: &str = "_alluvium_unsized";
/// Begins the names of a query's last columns, if those are the keys of the rows that it locks.
pub const LOCKED_KEY: &str = "_alluvium_lock_";

/// Returns the arguments of an expression that is a call of `function`.
pub(crate) fn arguments<'e>(expr: &'e ast::Expr, function: &str) -> Option<Vec<&'e ast::Expr>> {
    let ast::Expr::Function(ast::Function {
        name, args: ast::FunctionArguments::List(list), ..
    }) = expr
    else {
        return None;
    };
    let values = list.args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    });
    name.to_string().eq_ignore_ascii_case(function).then(|| values.collect())?
}
