//! Operators, predicates, and the functions that have a grammar of their own.

use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::{self, BinaryOperator, Expr as Syntax, UnaryOperator};

use super::arrays::as_array;
use super::{Binder, literals, parts_of};
use crate::error::{Result, invalid, refuse, unsupported};
use crate::expr::{Expr, Kind, SubqueryKind, Unary};
use crate::sql_type::is_vector;

/// Returns whether a collation compares bytes, as all text is compared here.
#[must_use]
pub fn is_binary_collation(name: &ast::ObjectName) -> bool {
    let name = parts_of(name).unwrap_or_default().join(".");
    ["default", "C", "POSIX", "ucs_basic"].contains(&name.trim_start_matches("pg_catalog."))
}

/// Returns the operator that `OPERATOR(pg_catalog.~)` or the like names.
pub(super) fn plain_operator(op: &BinaryOperator) -> BinaryOperator {
    use BinaryOperator as Op;
    let Op::PGCustomBinaryOperator(parts) = op else { return op.clone() };
    let name = parts.join(".");
    #[rustfmt::skip]
    let known = [
        Op::PGRegexMatch, Op::PGRegexIMatch, Op::PGRegexNotMatch, Op::PGRegexNotIMatch,
        Op::Eq, Op::NotEq, Op::Lt, Op::LtEq, Op::Gt, Op::GtEq,
    ];
    let found =
        known.into_iter().find(|it| it.to_string() == name.trim_start_matches("pg_catalog."));
    found.unwrap_or_else(|| op.clone())
}

impl Binder<'_> {
    pub(super) fn exprs<'s>(
        &mut self,
        exprs: impl IntoIterator<Item = &'s Syntax>,
    ) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    pub(super) fn expr(&mut self, expr: &Syntax) -> Result<Expr> {
        let mut bound = self.node(expr)?;
        self.type_literals(&mut bound);
        Ok(bound)
    }

    fn node(&mut self, expr: &Syntax) -> Result<Expr> {
        match expr {
            Syntax::Value(value) => {
                self.note_literal(&value.value)?;
                literals::value(&value.value, self.options.dialect)
            }
            Syntax::Interval(interval) => self.interval(interval),
            Syntax::Identifier(name) => self.identifier(std::slice::from_ref(name)),
            Syntax::CompoundIdentifier(parts) => self.identifier(parts),
            Syntax::QualifiedWildcard(table, _) => {
                Ok(self.whole_row(&self.range(&parts_of(table)?)?))
            }
            Syntax::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            Syntax::Nested(inner) => self.node(inner),
            Syntax::UnaryOp { op, expr } => self.prefixed(*op, expr),
            Syntax::BinaryOp { left, op, right } => self.binary(left, plain_operator(op), right),
            Syntax::Function(function) => self.call(function),
            Syntax::Cast { kind, expr, data_type, array, format } => {
                refuse(&[
                    (*array, "CAST to a type with ARRAY"),
                    (format.is_some(), "CAST with FORMAT"),
                ])?;
                self.cast(
                    expr,
                    data_type,
                    matches!(kind, ast::CastKind::TryCast | ast::CastKind::SafeCast),
                )
            }
            Syntax::TypedString(ast::TypedString { data_type, value, uses_odbc_syntax: _ }) => {
                match value.clone().into_string() {
                    Some(text) => self.convert(Expr::text(text), data_type, false),
                    None => invalid(format!("{data_type} must be followed by a string")),
                }
            }
            Syntax::Case { case_token: _, end_token: _, operand, conditions, else_result } => {
                let arms = conditions.iter().flat_map(|arm| [&arm.condition, &arm.result]);
                let all = operand.as_deref().into_iter().chain(arms).chain(else_result.as_deref());
                let mut args = self.exprs(all)?;
                args.iter_mut().for_each(as_array);
                Ok(Kind::Case { has_operand: operand.is_some() }.of(args))
            }
            Syntax::Collate { expr, collation } if is_binary_collation(collation) => {
                self.expr(expr)
            }
            Syntax::Collate { collation, .. } => {
                unsupported(format!("collation {:?}", parts_of(collation)?.join(".")))
            }
            Syntax::Tuple(fields) => Ok(Expr::call("struct", self.exprs(fields)?)),
            Syntax::Array(ast::Array { elem, named: _ }) => Ok(Kind::Array.of(self.exprs(elem)?)),
            Syntax::Subquery(query) => self.subquery(SubqueryKind::Scalar, None, query),
            _ => self.predicate(expr),
        }
    }

    fn prefixed(&mut self, op: UnaryOperator, operand: &Syntax) -> Result<Expr> {
        if let Some(literal) = (op == UnaryOperator::Minus)
            .then(|| literals::negative(operand, self.options.dialect))
            .flatten()
        {
            if let Syntax::Value(value) = operand {
                self.note_literal(&value.value)?;
            }
            return Ok(literal);
        }
        let value = self.expr(operand)?;
        Ok(match op {
            UnaryOperator::Not => value.unary(Unary::Not),
            UnaryOperator::Minus => value.unary(Unary::Minus),
            UnaryOperator::Plus => value.unary(Unary::Plus),
            UnaryOperator::PGPrefixFactorial => Expr::call("tsquery_not", [value]),
            _ => return unsupported(format!("the unary operator {op}")),
        })
    }

    fn binary(&mut self, left: &Syntax, op: BinaryOperator, right: &Syntax) -> Result<Expr> {
        let left = self.expr(left)?;
        if let (Some(_), Syntax::Subquery(query)) = (left.as_row(), right) {
            return self.row_subquery(left, op, query);
        }
        let mut sides = [left, self.expr(right)?];
        if let Some(call) = self.path_operator(&op, &mut sides) {
            return Ok(call);
        }
        let is_array = |side: &Expr| self.type_of(side).is_nested();
        if sides.iter().any(|it| it.kind == Kind::Unnest)
            && (matches!(
                op,
                BinaryOperator::AtArrow | BinaryOperator::ArrowAt | BinaryOperator::PGOverlap
            ) || sides.iter().any(is_array)
                || (op == BinaryOperator::StringConcat
                    && sides.iter().all(|it| it.kind == Kind::Unnest)))
        {
            sides.iter_mut().for_each(as_array);
        }
        if matches!(op, BinaryOperator::QuestionAnd | BinaryOperator::QuestionPipe) {
            self.flatten(&mut sides[1]);
        }
        if op == BinaryOperator::Spaceship {
            return Ok(self.spaceship(sides));
        }
        Ok(self.on_catalog_types(Kind::Binary(op).of(sides)))
    }

    /// Binds `<=>`. The parser gives it the precedence of `=`, as it means `IS NOT DISTINCT FROM`.
    /// Beside a vector it is a distance, and binds more tightly: `1 > a <=> b`.
    fn spaceship(&self, [mut left, mut right]: [Expr; 2]) -> Expr {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq, Spaceship};
        let before = match left.kind {
            Kind::Binary(Eq | NotEq | Lt | LtEq | Gt | GtEq) => &mut left.args[1],
            Kind::Between { .. } => &mut left.args[2],
            _ => &mut left,
        };
        let after = match right.kind {
            Kind::Between { .. } | Kind::InList { .. } => &mut right.args[0],
            _ => &mut right,
        };
        if ![&*before, &*after].into_iter().any(|it| self.type_of(it).is(is_vector)) {
            return left.binary(Spaceship, right);
        }
        *after = before.take().binary(Spaceship, after.take());
        *before = right;
        left
    }

    fn predicate(&mut self, expr: &Syntax) -> Result<Expr> {
        let (kind, operands): (Kind, Vec<&Syntax>) = match expr {
            Syntax::IsNull(value) => return Ok(self.tested(value)?.unary(Unary::IsNull)),
            Syntax::IsNotNull(value) => return Ok(self.tested(value)?.unary(Unary::IsNotNull)),
            Syntax::IsTrue(value) => (Kind::Unary(Unary::IsTrue), vec![value]),
            Syntax::IsNotTrue(value) => (Kind::Unary(Unary::IsNotTrue), vec![value]),
            Syntax::IsFalse(value) => (Kind::Unary(Unary::IsFalse), vec![value]),
            Syntax::IsNotFalse(value) => (Kind::Unary(Unary::IsNotFalse), vec![value]),
            Syntax::IsUnknown(value) => (Kind::Unary(Unary::IsUnknown), vec![value]),
            Syntax::IsNotUnknown(value) => (Kind::Unary(Unary::IsNotUnknown), vec![value]),
            Syntax::IsDistinctFrom(left, right) => {
                (Kind::IsDistinct { is_negated: false }, vec![left, right])
            }
            Syntax::IsNotDistinctFrom(left, right) => {
                (Kind::IsDistinct { is_negated: true }, vec![left, right])
            }
            Syntax::Between { expr, negated, low, high } => {
                (Kind::Between { is_negated: *negated }, vec![expr, low, high])
            }
            Syntax::InList { expr, list, negated } => match &list[..] {
                [Syntax::Subquery(query)] => return self.in_subquery(expr, query, *negated),
                _ => (
                    Kind::InList { is_negated: *negated },
                    [&**expr].into_iter().chain(list).collect(),
                ),
            },
            Syntax::InSubquery { expr, subquery, negated } => {
                return self.in_subquery(expr, subquery, *negated);
            }
            Syntax::Exists { subquery, negated } => {
                return Ok(self
                    .subquery(SubqueryKind::Exists, None, subquery)?
                    .negated_if(*negated));
            }
            Syntax::AnyOp { left, compare_op, right, is_some: _ } => {
                return self.quantified(left, compare_op, right, false);
            }
            Syntax::AllOp { left, compare_op, right } => {
                return self.quantified(left, compare_op, right, true);
            }
            Syntax::Like { negated, any, expr: value, pattern, escape_char }
            | Syntax::ILike { negated, any, expr: value, pattern, escape_char } => {
                let form = (*negated, matches!(expr, Syntax::ILike { .. }));
                return self.like([value, pattern], form, *any, escape_char.as_ref());
            }
            _ => return self.special_call(expr),
        };
        let mut bound = kind.of(self.exprs(operands)?);
        self.read_listed_reals(&mut bound);
        Ok(self.on_text_search(bound))
    }

    fn in_subquery(
        &mut self,
        value: &Syntax,
        query: &ast::Query,
        is_negated: bool,
    ) -> Result<Expr> {
        let value = self.expr(value)?;
        Ok(self.subquery(SubqueryKind::In, Some(value), query)?.negated_if(is_negated))
    }

    fn like(
        &mut self,
        sides: [&Syntax; 2],
        (is_negated, ignores_case): (bool, bool),
        is_any: bool,
        escape: Option<&ast::ValueWithSpan>,
    ) -> Result<Expr> {
        if let Some((patterns, is_all)) =
            if is_any { Some((sides[1], false)) } else { operand_of_all(sides[1]).zip(Some(true)) }
        {
            refuse(&[(escape.is_some(), "ESCAPE with ANY or ALL")])?;
            let op = match (is_negated, ignores_case) {
                (false, false) => BinaryOperator::PGLikeMatch,
                (false, true) => BinaryOperator::PGILikeMatch,
                (true, false) => BinaryOperator::PGNotLikeMatch,
                (true, true) => BinaryOperator::PGNotILikeMatch,
            };
            return self.quantified(sides[0], &op, patterns, is_all);
        }
        let mut args = self.exprs(sides)?;
        let mut escape =
            escape.map(|it| literals::value(&it.value, self.options.dialect)).transpose()?;
        if let Some(other) = escape.take_if(|it| it.as_text() != Some("\\")) {
            args[1] = Expr::call("like_escape", [args[1].take(), other]);
        }
        Ok(Kind::Like { is_negated, ignores_case, escape: escape.and(Some('\\')) }.of(args))
    }

    /// Only a row filter that a released version stored has no `ESCAPE`. There it means `~`.
    fn similar(
        &mut self,
        sides: [&Syntax; 2],
        escape: Option<&ast::ValueWithSpan>,
    ) -> Result<Expr> {
        let mut args = self.exprs(sides)?;
        if escape.is_some() || self.is_postgresql() {
            let escape = escape.map_or(Ok(Expr::text("\\")), |it| {
                literals::value(&it.value, self.options.dialect)
            })?;
            let function = if self.is_revised() { "similar_to_escape" } else { "similar_to_regex" };
            args[1] = Expr::call(function, [args[1].take(), escape]);
        }
        Ok(Kind::Binary(BinaryOperator::PGRegexMatch).of(args))
    }

    fn at_time_zone(&mut self, timestamp: &Syntax, zone: &Syntax) -> Result<Expr> {
        let zone = self.expr(zone)?;
        if self.is_postgresql() {
            return Ok(Expr::call("timezone", [zone, self.expr(timestamp)?]));
        }
        let Some(zone) = zone.as_text() else {
            return unsupported("AT TIME ZONE with a computed zone; use timezone(zone, value)");
        };
        // A type that names UTC is computed in the session's zone.
        let zone = if self.options.zone.is_some() && matches!(zone, "UTC" | "+00:00") {
            "Etc/UTC"
        } else {
            zone
        };
        Ok(self.expr(timestamp)?.cast(DataType::Timestamp(TimeUnit::Nanosecond, Some(zone.into()))))
    }

    fn special_call(&mut self, expr: &Syntax) -> Result<Expr> {
        use ast::CeilFloorKind::DateTimeField;
        use ast::DateTimeField::NoDateTime;
        let (name, args) = match expr {
            Syntax::Extract { field, syntax: _, expr } => {
                let source = self.expr(expr)?;
                return Ok(self.extract(&field.to_string(), source));
            }
            Syntax::Ceil { expr, field: DateTimeField(NoDateTime) } => {
                ("ceil", vec![self.expr(expr)?])
            }
            Syntax::Floor { expr, field: DateTimeField(NoDateTime) } => {
                ("floor", vec![self.expr(expr)?])
            }
            Syntax::Position { expr, r#in } => ("strpos", self.exprs([&**r#in, expr])?),
            Syntax::Overlay { expr, overlay_what, overlay_from, overlay_for } => (
                "overlay",
                self.exprs(
                    [&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref()),
                )?,
            ),
            Syntax::Substring { expr, substring_from, substring_for, special: _, shorthand } => {
                let mut args = self.exprs(
                    [expr].into_iter().chain(substring_from).chain(substring_for).map(|it| &**it),
                )?;
                match substring_from {
                    None if substring_for.is_some() => args.insert(1, Expr::integer(1)),
                    // Unlike `substring`, `substr` takes no pattern.
                    Some(_) if *shorthand && args[1].as_text().is_some() => {
                        args[1] = args[1].take().cast(DataType::Int64)
                    }
                    Some(_)
                        if *shorthand
                            && self.is_postgresql()
                            && args[1].as_parameter().is_some() =>
                    {
                        args[1] = args[1].take().cast(DataType::Int32)
                    }
                    _ => {}
                }
                ("substr", args)
            }
            Syntax::Trim { trim_where, trim_what, expr, trim_characters } => {
                let name = match trim_where {
                    Some(ast::TrimWhereField::Leading) => "ltrim",
                    Some(ast::TrimWhereField::Trailing) => "rtrim",
                    Some(ast::TrimWhereField::Both) | None => "btrim",
                };
                (
                    name,
                    self.exprs(
                        [&**expr]
                            .into_iter()
                            .chain(trim_what.as_deref())
                            .chain(trim_characters.iter().flatten()),
                    )?,
                )
            }
            Syntax::AtTimeZone { timestamp, time_zone } => {
                return self.at_time_zone(timestamp, time_zone);
            }
            Syntax::SimilarTo { negated, expr, pattern, escape_char } => {
                return Ok(self
                    .similar([expr, pattern], escape_char.as_ref())?
                    .negated_if(*negated));
            }
            other => return unsupported(format!("the expression {other}")),
        };
        Ok(Expr::call(name, args))
    }
}

/// The parser takes `ALL (array)` after `LIKE` for a call.
fn operand_of_all(pattern: &Syntax) -> Option<&Syntax> {
    let Syntax::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) =
        pattern
    else {
        return None;
    };
    let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(array))] = &list.args[..] else {
        return None;
    };
    name.to_string().eq_ignore_ascii_case("all").then_some(array)
}
