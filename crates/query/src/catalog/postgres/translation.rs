//! Translation of the catalog queries of drivers and tools into SQL that DataFusion can plan.
//!
//! It drops parts about objects that Alluvium does not have, so it is never applied to a statement
//! that reads a user table.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Expr, Function, FunctionArguments, Ident, ObjectName, ObjectNamePart,
    SelectItem, SetExpr, Statement, Value, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::objects::REGCLASS;
use crate::parse::walk::WalkMut as _;
use crate::parse::{DIALECT, offsets};
use crate::rewrite::array_literals::list_of;

/// The name of the setting, as a literal.
pub(super) const SEARCH_PATH: &str = "'search_path'";

/// Postgres' own tables, whose numbers are the same everywhere.
pub(super) const TABLES: [(&str, u32); 17] = [
    ("pg_attrdef", 2_604),
    ("pg_attribute", 1_249),
    ("pg_authid", 1_260),
    ("pg_class", 1_259),
    ("pg_constraint", 2_606),
    ("pg_database", 1_262),
    ("pg_description", 2_609),
    ("pg_index", 2_610),
    ("pg_namespace", 2_615),
    ("pg_proc", 1_255),
    ("pg_type", 1_247),
    ("pg_rewrite", 2_618),
    ("pg_depend", 2_608),
    ("pg_extension", 3_079),
    ("pg_trigger", 2_620),
    ("pg_cast", 2_605),
    ("pg_tablespace", 1_213),
];

/// Writes names that are cast to numbers as what the catalog has in their place: `'pg_class'::regclass` is the number of
/// that table, and `'array_in'::regproc` a name, as functions are shown by theirs.
pub(super) fn resolve_names(sql: &str, tokens: &[TokenWithSpan]) -> String {
    let tokens: Vec<&TokenWithSpan> =
        tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))).collect();
    let named = tokens.iter().enumerate().filter_map(|(place, token)| {
        if let Some((end, written)) = enclosing(&tokens[place..], sql) {
            return Some((token.span.start, end, written));
        }
        let Token::SingleQuotedString(name) = &token.token else { return None };
        if let Some(array) = quoted_array(name, &tokens[place + 1..]) {
            return Some((token.span.start, token.span.end, array));
        }
        // The cast follows at once, maybe with the schema of the type.
        let (cast, mut rest) = tokens[place + 1..].split_first()?;
        if rest.get(1).is_some_and(|dot| dot.token == Token::Period) {
            rest = &rest[2..];
        }
        let to = rest.first().filter(|_| cast.token == Token::DoubleColon)?;
        let name = name.replace('\'', "''");
        let written = match to.token.to_string().to_lowercase().as_str() {
            "regproc" => format!("'{}'", name.trim_start_matches("pg_catalog.")),
            "regclass" => format!("{REGCLASS}('{name}')"),
            _ => return None,
        };
        Some((token.span.start, to.span.end, written))
    });
    let mut named: Vec<_> = named.collect();
    named.dedup_by(|inner, outer| inner.0 < outer.1);
    let starts = offsets(sql, named.iter().map(|(start, ..)| *start));
    let ends = offsets(sql, named.iter().map(|(_, end, _)| *end));
    let (mut out, mut rest) = (String::with_capacity(sql.len()), 0);
    for ((.., written), (start, end)) in named.iter().zip(starts.into_iter().zip(ends)) {
        out.push_str(sql.get(rest..start).unwrap_or_default());
        out.push_str(written);
        rest = end;
    }
    out.push_str(sql.get(rest..).unwrap_or_default());
    out
}

/// Rewrites the keyword at the start of `tokens` and its parentheses. Returns where they end.
fn enclosing(tokens: &[&TokenWithSpan], sql: &str) -> Option<(Location, String)> {
    let is = |token: &TokenWithSpan, word| token.to_string().eq_ignore_ascii_case(word);
    let [keyword, open, rest @ ..] = tokens else { return None };
    if open.token != Token::LParen || !(is(keyword, "in") || is(keyword, "cast")) {
        return None;
    }
    let mut depth = 1;
    let close = rest.iter().position(|it| {
        depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
        depth == 0
    })?;
    let has = |word| rest[..close].iter().any(|it| is(it, word));
    let written = match &rest[..close] {
        // Grafana splits the search path with set-returning functions.
        [first, second, ..]
            if is(first, "select")
                && is(second, "case")
                && has("generate_series")
                && has(SEARCH_PATH) =>
        {
            "= ANY(current_schemas(false))".to_owned()
        }
        // The compatibility parser would drop the cast of a computed name.
        [first, .., word, to] if is(first, "format") && is(word, "as") && is(to, "regclass") => {
            let ends = offsets(sql, [first.span.start, word.span.start].into_iter());
            format!("{REGCLASS}({})", sql.get(ends[0]..ends[1])?)
        }
        _ => return None,
    };
    Some((rest[close].span.end, written))
}

/// Writes an array literal with quoted elements as `ARRAY[..]`, if `rest` casts it to an array. The
/// compatibility parser would split it at every comma, and keep the quotes.
fn quoted_array(text: &str, rest: &[&TokenWithSpan]) -> Option<String> {
    let (cast, rest) = rest.split_first()?;
    let is_cast = cast.token == Token::DoubleColon || cast.to_string().eq_ignore_ascii_case("as");
    let after_type = rest.iter().find(|it| !matches!(it.token, Token::Word(_) | Token::Period))?;
    if !is_cast || after_type.token != Token::LBracket || !text.contains(['"', '\\']) {
        return None;
    }
    let literal = |element: Option<String>| {
        element.map_or("NULL".to_owned(), |text| format!("'{}'", text.replace('\'', "''")))
    };
    let elements: Vec<_> = list_of(text)?.into_iter().map(literal).collect();
    Some(format!("ARRAY[{}]", elements.join(", ")))
}

/// Rewrites what DataFusion does not plan.
pub(super) fn simplify(statement: &mut Statement) {
    statement.walk_all(&mut Simplify);
    if let Statement::Query(query) = statement
        && let SetExpr::Select(select) = query.body.as_mut()
    {
        select.projection.iter_mut().for_each(index_options_as_text);
    }
}

/// `indoption` is an `int2vector`: an array within a query, and numbers with spaces in a result.
fn index_options_as_text(item: &mut SelectItem) {
    let SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) = item else { return };
    if parts.last().is_some_and(|name| name.value == "indoption") {
        let text = format!("array_to_string({item}, ' ') AS indoption");
        let parsed =
            Parser::new(&DIALECT).try_with_sql(&text).and_then(|mut it| it.parse_select_item());
        if let Ok(parsed) = parsed {
            *item = parsed;
        }
    }
}

struct Simplify;

impl VisitorMut for Simplify {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Case { .. } = expr {
            // Defaults, sequences and collations are asked for like this, and no dataset has one.
            expr.walk_all(&mut NullSubqueries);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        // The compatibility parser qualifies only the catalogs that it has itself.
        if name.to_string() == "pg_indexes" {
            name.0.insert(0, ObjectNamePart::Identifier(Ident::new(super::PG_CATALOG)));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is planned as it is")]
        let written = match expr {
            Expr::Function(function) => {
                subscripts(function).or_else(|| expanded(function)).or_else(|| unlisted(function))
            }
            Expr::CompoundFieldAccess { root, access_chain } => match access_chain.as_slice() {
                [AccessExpr::Dot(Expr::Identifier(field))] => {
                    Some(format!("get_field({root}, '{}')", field.value))
                }
                _ => None,
            },
            Expr::Cast { expr, data_type: DataType::Text, .. } => type_name(expr),
            // A function is shown by its name, and none by a dash.
            Expr::BinaryOp { left, op, right }
                if is_function_column(left) && right.to_string() == "0" =>
            {
                Some(format!("{left} {op} '-'"))
            }
            // Whether a type is that of a composite: no dataset has one.
            Expr::Subquery(question) if question.to_string().contains("relkind = 'c'") => {
                Some("NULL".to_owned())
            }
            Expr::Like { negated, expr, pattern, escape_char: Some(escape), .. } => {
                let not = if *negated { "NOT " } else { "" };
                let escape = escape.to_string();
                let escape = escape.trim_matches('\'');
                Some(format!(
                    "{expr} {not}LIKE replace(replace({pattern}, '\\', '\\\\'), '{escape}', '\\')"
                ))
            }
            _ => None,
        };
        let parsed = written.and_then(|text| {
            let parser = Parser::new(&DIALECT).try_with_sql(&text);
            parser.and_then(|mut parser| parser.parse_expr()).ok()
        });
        if let Some(parsed) = parsed {
            *expr = parsed;
        }
        ControlFlow::Continue(())
    }
}

fn is_function_column(expr: &Expr) -> bool {
    let columns = ["typinput", "typoutput", "typreceive", "typsend"];
    let (Expr::Identifier(_) | Expr::CompoundIdentifier(_)) = expr else { return false };
    expr.to_string().rsplit('.').next().is_some_and(|name| columns.contains(&name))
}

/// `oid::regtype`, where it is cast to text: the name of the type.
fn type_name(expr: &Expr) -> Option<String> {
    let Expr::Cast { expr: oid, data_type, .. } = expr else { return None };
    let data_type = data_type.to_string().to_lowercase();
    let is_regtype = data_type.trim_start_matches("pg_catalog.") == "regtype";
    is_regtype.then(|| format!("format_type(CAST({oid} AS INT), -1)"))
}

/// `generate_subscripts(list, 1)`: the places of a list, beside its values.
fn subscripts(function: &Function) -> Option<String> {
    let name = function.name.to_string().to_lowercase();
    if name != "generate_subscripts" {
        return None;
    }
    let arguments = function.args.to_string();
    let list = arguments.strip_prefix('(')?.rsplit_once(',')?.0;
    Some(format!("unnest(range(0, CAST(array_length({list}) AS BIGINT)))"))
}

/// `_pg_expandarray(list)`: a list's values with their places, a row each.
fn expanded(function: &Function) -> Option<String> {
    let name = function.name.to_string().to_lowercase();
    let arguments = function.args.to_string();
    (name == "_pg_expandarray").then(|| format!("unnest(pg_places{arguments})"))
}

/// `ARRAY(SELECT ..)` of role members, storage options, column privileges or policies: there are none.
fn unlisted(function: &Function) -> Option<String> {
    let FunctionArguments::Subquery(question) = &function.args else { return None };
    let question = question.to_string();
    let is_empty = ["pg_auth_members", "reloptions", "attacl", "pg_policy"]
        .iter()
        .any(|part| question.contains(part));
    is_empty.then(|| "make_array()".to_owned())
}

/// Makes questions within an expression NULL.
struct NullSubqueries;

impl VisitorMut for NullSubqueries {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Subquery(_) = expr {
            *expr = Expr::value(Value::Null);
        }
        ControlFlow::Continue(())
    }
}
