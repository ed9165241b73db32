//! Puts the values of parameters into a syntax tree. They count towards no limit of a statement.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Array, ArrayElemTypeDef, CastKind, DataType, ExactNumberInfo, Expr, Value, ValueWithSpan,
    VisitMut, VisitorMut,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Span;

use super::parameters::{Literal, hexadecimal, null_among, number_in};
use super::tokens::DIALECT;
use crate::parser::error::{Error, invalid};
use crate::syntax::walk::WalkMut as _;

/// The memory of all the nodes. A statement can use one value many times.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// Replaces each parameter that has a value. Without any values, all stay.
pub(crate) fn apply(tree: &mut impl VisitMut, values: &[Option<Literal>]) -> Result<(), Error> {
    if values.is_empty() {
        return Ok(());
    }
    tree.walk_mut(&mut Substitution { values, bytes: 0 }).break_value().map_or(Ok(()), Err)
}

struct Substitution<'a> {
    values: &'a [Option<Literal>],
    bytes: usize,
}

impl<'a> Substitution<'a> {
    fn value_of(&self, node: &ValueWithSpan) -> Result<Option<&'a Literal>, Error> {
        let Some(number) = number_in(&node.value) else { return Ok(None) };
        let value = number.checked_sub(1).and_then(|nth| self.values.get(nth));
        Ok(value.ok_or(Error::ParameterMissing { number })?.as_ref())
    }

    fn replace(&mut self, expr: &mut Expr) -> Result<(), Error> {
        if let Expr::Value(node) = expr
            && let Some(value) = self.value_of(node)?
        {
            *expr = self.node(value, node.span)?;
        }
        if let Expr::Like { escape_char: Some(node), .. }
        | Expr::ILike { escape_char: Some(node), .. } = expr
            && let Some(Literal::Text(escape)) = self.value_of(node)?
        {
            node.value = Value::SingleQuotedString(escape.chars().take(2).collect());
        }
        Ok(())
    }

    fn node(&mut self, literal: &Literal, span: Span) -> Result<Expr, Error> {
        let (value, sql_type) = match literal {
            Literal::Null => (Value::Null, None),
            Literal::NullOf { sql_type } => (Value::Null, Some(sql_type)),
            Literal::Boolean(truth) => (Value::Boolean(*truth), None),
            // A long number is a `bigint` in every dialect, and no position in `ORDER BY`.
            Literal::Integer(number) => (Value::Number(number.to_string(), true), None),
            Literal::Text(text) => (Value::SingleQuotedString(text.clone()), None),
            Literal::Of { text, sql_type } => {
                (Value::SingleQuotedString(text.clone()), Some(sql_type))
            }
            Literal::Bytes(bytes) => (Value::HexStringLiteral(hexadecimal(bytes)), None),
            Literal::Parameter { number, sql_type } => {
                (Value::Placeholder(format!("${number}")), Some(sql_type))
            }
            Literal::List(values) => {
                let null = null_among(values);
                let each = values
                    .iter()
                    .map(|it| self.node(if *it == Literal::Null { &null } else { it }, span));
                return Ok(Expr::Array(Array {
                    elem: each.collect::<Result<_, _>>()?,
                    named: false,
                }));
            }
        };
        self.bytes += 2 * size_of::<Expr>();
        if let Value::SingleQuotedString(text) | Value::HexStringLiteral(text) = &value {
            self.bytes += text.len();
        }
        if BYTES_MAX < self.bytes {
            return Err(Error::TooComplex {
                what: "bytes of parameter values",
                value: self.bytes,
                limit: BYTES_MAX,
            });
        }
        let Some(name) = sql_type else { return Ok(Expr::Value(value.with_span(span))) };
        let data_type =
            Parser::new(&DIALECT).try_with_sql(name).and_then(|mut it| it.parse_data_type());
        let data_type =
            data_type.map_err(|_syntax| invalid(format!("invalid parameter type {name}")))?;
        Ok(Expr::Cast {
            kind: CastKind::Cast,
            expr: Expr::value(value).into(),
            data_type,
            array: false,
            format: None,
        })
    }
}

impl VisitorMut for Substitution<'_> {
    type Break = Error;

    /// A plain `numeric` has a fixed scale here, which would round the value.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Cast { expr, data_type, .. } = expr
            && let Expr::Value(node) = &**expr
            && let Ok(Some(value)) = self.value_of(node)
            && let Some((whole, scale)) = value.decimal_digits()
        {
            let mut element = data_type;
            while let DataType::Array(ArrayElemTypeDef::SquareBracket(inner, _)) = element {
                element = inner;
            }
            if let DataType::Numeric(size @ ExactNumberInfo::None)
            | DataType::Decimal(size @ ExactNumberInfo::None) = element
            {
                *size = ExactNumberInfo::PrecisionAndScale(
                    whole.saturating_add(scale).into(),
                    scale.into(),
                );
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.replace(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}
