//! Calls and casts of PostgreSQL that are planned as another function.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Function, Ident, Interval, ObjectName, TypedString,
    Value, VisitMut, VisitorMut,
};

use alluvium_types::TextFormat;

use super::array_literals::element_type;
use super::syntax::{arguments, call};
use crate::error::{Error, invalid};
use crate::functions::json::{array_cast_name, cast_name};
use crate::functions::templates::{TO_CHAR, strftime};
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
            // DataFusion reads no `hh:mm:ss`.
            Expr::Interval(Interval { value, leading_field: None, .. })
                if text_of(value).is_some_and(|text| text.contains(':')) =>
            {
                Some(cast(
                    value.as_ref().clone(),
                    DataType::Interval { fields: None, precision: None },
                ))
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
    if !["date", "gen_random_uuid", "to_char", "to_date", "to_timestamp"].contains(&name) {
        return Ok(None);
    }
    let Some(values) = arguments(function) else { return Ok(None) };
    // A format with a `%` is one of strftime.
    let template = values.get(1).and_then(text_of).filter(|it| !it.is_empty() && !it.contains('%'));
    Ok(match (name, values.as_slice(), template) {
        ("date", [value], _) => Some(cast(value.clone(), DataType::Date)),
        ("gen_random_uuid", [], _) => {
            Some(call(cast_name(TextFormat::Uuid), vec![call("uuid", Vec::new())]))
        }
        ("to_char", [_, _], Some(_)) => Some(call(TO_CHAR, values)),
        ("to_date" | "to_timestamp", [text, _], Some(template)) => {
            let (mut text, mut format) = (text.clone(), strftime(template)?);
            // strftime needs every field down to the day, and for a timestamp down to the minute.
            let fields = [
                ("%m%b%B%j%V", " %m", " 1"),
                ("%d%j%u", " %d", " 1"),
                ("%H%I", " %H", " 0"),
                ("%M", " %M", " 0"),
            ];
            for (given, field, value) in
                fields.into_iter().take(if name == "to_date" { 2 } else { 4 })
            {
                if !given.split('%').skip(1).any(|letter| format.contains(&format!("%{letter}"))) {
                    let right = Box::new(Expr::value(Value::SingleQuotedString(value.to_owned())));
                    text = Expr::BinaryOp {
                        left: Box::new(text),
                        op: BinaryOperator::StringConcat,
                        right,
                    };
                    format.push_str(field);
                }
            }
            Some(call(name, vec![text, Expr::value(Value::SingleQuotedString(format))]))
        }
        _ => None,
    })
}
