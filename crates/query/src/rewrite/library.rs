//! Calls and casts of PostgreSQL that are planned as another function.

use std::ops::ControlFlow;

use datafusion::arrow::compute::kernels::cast_utils::{
    IntervalParseConfig, IntervalUnit, parse_interval_month_day_nano_config,
};
use datafusion::sql::sqlparser::ast::{
    CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    Interval, ObjectName, TypedString, Value, VisitMut, VisitorMut,
};

use alluvium_rows::cast::parse_interval;
use alluvium_types::TextFormat;

use super::array_literals::element_type;
use super::syntax::{arguments, call};
use crate::error::{Error, invalid};
use crate::functions::json::{array_cast_name, cast_name};
use crate::parse::walk::WalkMut as _;

/// Functions that DataFusion has under another name.
const SYNONYMS: [(&str, &str); 5] = [
    ("ceiling", "ceil"),
    ("every", "bool_and"),
    ("sign", "signum"),
    ("transaction_timestamp", "now"),
    ("variance", "var_samp"),
];

pub(super) fn expand(part: &mut impl VisitMut) -> Result<(), Error> {
    part.walk_mut(&mut Library).break_value().map_or(Ok(()), |why| Err(invalid(why)))
}

/// Returns the format that a type name stands for.
pub(crate) fn format_named(data_type: &DataType) -> Option<TextFormat> {
    let name = data_type.to_string().to_lowercase();
    TextFormat::named(name.trim_start_matches("pg_catalog."))
}

struct Library;

impl VisitorMut for Library {
    type Break = String;

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are planned as they are")]
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<String> {
        let formatted =
            |value: Expr, to| format_named(to).map(|it| call(cast_name(it), vec![value]));
        let written = match expr {
            Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type: to @ DataType::Array(_),
                ..
            } => match element_type(to) {
                (element, 1) => format_named(element)
                    .map(|format| call(array_cast_name(format), vec![expr.as_ref().clone()])),
                _ => None,
            },
            Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon, expr, data_type, ..
            } => format_named(data_type).and_then(|_| formatted(expr.as_ref().clone(), data_type)),
            Expr::TypedString(TypedString { data_type, value, .. }) => format_named(data_type)
                .and_then(|_| formatted(Expr::Value(value.clone()), data_type)),
            Expr::Interval(Interval { value, leading_field: None, .. })
                if text_of(value).is_some_and(is_misread) =>
            {
                Some(cast(
                    value.as_ref().clone(),
                    DataType::Interval { fields: None, precision: None },
                ))
            }
            // Unlike `substring`, `substr` takes no pattern. Both are planned as one function.
            Expr::Substring { shorthand: true, substring_from: Some(start), .. }
                if text_of(start).is_some() =>
            {
                **start = cast(start.as_ref().clone(), DataType::BigInt(None));
                None
            }
            Expr::Function(function) => match of_call(function) {
                Ok(written) => written,
                Err(why) => return ControlFlow::Break(why),
            },
            _ => None,
        };
        if let Some(written) = written {
            *expr = written;
        }
        ControlFlow::Continue(())
    }
}

pub(super) fn cast(value: Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(value),
        data_type,
        array: false,
        format: None,
    }
}

/// Returns whether DataFusion refuses a valid interval, or gives it another value than a cast does.
fn is_misread(interval: &str) -> bool {
    let seconds = IntervalParseConfig::new(IntervalUnit::Second);
    let theirs = parse_interval_month_day_nano_config(interval, seconds).ok();
    interval.contains(':') || parse_interval(interval).is_some_and(|ours| Some(ours) != theirs)
}

fn text_of(value: &Expr) -> Option<&str> {
    let Expr::Value(literal) = value else { return None };
    let Value::SingleQuotedString(text) = &literal.value else { return None };
    Some(text)
}

fn of_call(function: &mut Function) -> Result<Option<Expr>, String> {
    let name = function.name.to_string().to_lowercase();
    let name = name.trim_start_matches("pg_catalog.");
    if let Some((_, own)) = SYNONYMS.iter().find(|(other, _)| *other == name) {
        function.name = ObjectName::from(vec![Ident::new(*own)]);
    }
    if let (Some(parameters), FunctionArguments::List(list)) =
        (alluvium_functions::parameters(name), &mut function.args)
    {
        make_positional(&mut list.args, &parameters).map_err(|why| format!("{name}: {why}"))?;
    }
    if !["date", "gen_random_uuid"].contains(&name) {
        return Ok(None);
    }
    Ok(match (name, arguments(function).as_deref()) {
        ("date", Some([value])) => Some(cast(value.clone(), DataType::Date)),
        ("gen_random_uuid", Some([])) => {
            Some(call(cast_name(TextFormat::Uuid), vec![call("uuid", Vec::new())]))
        }
        _ => None,
    })
}

/// Moves named arguments to their positions, with defaults between them.
fn make_positional(
    arguments: &mut Vec<FunctionArg>,
    parameters: &[(&str, Option<&str>)],
) -> Result<(), String> {
    let first = arguments.iter().position(|it| !matches!(it, FunctionArg::Unnamed(_)));
    let Some(mut named) = first.map(|first| arguments.split_off(first)) else { return Ok(()) };
    for (parameter, default) in parameters.iter().skip(arguments.len()) {
        let found = named.iter().position(|it| {
            matches!(it, FunctionArg::ExprNamed { name: Expr::Identifier(name), .. } | FunctionArg::Named { name, .. }
                if name.value.eq_ignore_ascii_case(parameter))
        });
        arguments.push(FunctionArg::Unnamed(match (found.map(|it| named.remove(it)), default) {
            (Some(FunctionArg::ExprNamed { arg, .. } | FunctionArg::Named { arg, .. }), _) => arg,
            (_, Some(text)) => {
                FunctionArgExpr::Expr(Expr::value(Value::SingleQuotedString((*text).to_owned())))
            }
            (_, None) => return Err(format!("argument {} is missing", arguments.len() + 1)),
        }));
    }
    named.first().map_or(Ok(()), |extra| Err(format!("unexpected argument {extra}")))
}
