//! Array literals, `VARIADIC`, `ANY` and `ALL`.
//!
//! An array that is written out is expanded, so that each element is typed as if it stood alone.

use std::sync::Arc;

use alluvium_rows::cast::ArrayLiteral;
use arrow::datatypes::{DataType, Field};
use sqlparser::ast::{self, BinaryOperator};

use super::Binder;
use super::expressions::plain_operator;
use crate::error::{Error, Result, unsupported};
use crate::expr::{Call, Expr, Kind, Literal, SubqueryKind};
use crate::rel::{Op, Rel};

/// The most elements that a value is compared with one by one, other than by `IN`.
const COMPARISONS_MAX: usize = 32;

/// Returns whether `generate_series` is an array among the arguments of a function.
pub(super) fn takes_arrays(function: &str) -> bool {
    const OTHERS: [&str; 7] = [
        "arrow_typeof",
        "cardinality",
        "coalesce",
        "empty",
        "flatten",
        "generate_subscripts",
        "unnest",
    ];
    function.starts_with("array") || function.starts_with("list_") || OTHERS.contains(&function)
}

/// Makes a call of `generate_series` return one array instead of rows.
pub(super) fn as_array(value: &mut Expr) {
    // A series of integers has a cast in the PostgreSQL dialect.
    if let (Kind::Cast { to, .. }, [Expr { kind: Kind::Unnest, args }]) =
        (&value.kind, &value.args[..])
        && to.name() == super::dialect::SERIES
        && args[0].is_series()
    {
        *value = value.args.remove(0);
    }
    if let (Kind::Unnest, [Expr { kind: Kind::Call(call), .. }]) =
        (&value.kind, &mut value.args[..])
        && call.name == "generate_series"
        && !std::mem::replace(&mut call.is_array, true)
    {
        *value = value.args.remove(0);
    }
}

/// Replaces a string by the array that it stands for.
pub(super) fn expand_literal(value: &mut Expr) -> Result<()> {
    let Some(text) = value.as_text() else { return Ok(()) };
    let ArrayLiteral { dimensions, elements } =
        ArrayLiteral::parse(text).map_err(|message| Error::Malformed { message })?;
    let elements = elements.into_iter().map(|it| it.map_or(Expr::NULL, Expr::text)).collect();
    *value = ArrayLiteral::nest(&dimensions, elements, |all| Kind::Array.of(all));
    Ok(())
}

/// Returns how many dimensions an expression visibly has.
pub(super) fn dimensions(array: &Expr) -> usize {
    if array.kind == Kind::Array { 1 + array.args.first().map_or(0, dimensions) } else { 0 }
}

fn element_of(field: &Field) -> Option<&Field> {
    let (DataType::List(element) | DataType::FixedSizeList(element, _)) = field.data_type() else {
        return None;
    };
    element_of(element).or(Some(element))
}

/// Returns the innermost elements of an array that is written out, each with the array's casts.
fn elements(array: &Expr) -> Option<Vec<Expr>> {
    let cast = match &array.kind {
        Kind::Array => {
            return Some(
                array
                    .args
                    .iter()
                    .flat_map(|it| elements(it).unwrap_or_else(|| vec![it.clone()]))
                    .collect(),
            );
        }
        Kind::Cast { to, is_try: false } => {
            Kind::Cast { to: Arc::new(element_of(to)?.clone().with_name("")), is_try: false }
        }
        Kind::Format { to, is_array: true } => Kind::Format { to: *to, is_array: false },
        _ => return None,
    };
    Some(elements(&array.args[0])?.into_iter().map(|it| cast.clone().of([it])).collect())
}

fn is_string(array: &ast::Expr) -> bool {
    match array {
        ast::Expr::Cast { expr, .. } | ast::Expr::Nested(expr) => is_string(expr),
        other => matches!(other, ast::Expr::Value(_)),
    }
}

fn without_casts(value: &Expr) -> &Expr {
    if let Kind::Cast { .. } | Kind::Format { .. } = value.kind {
        without_casts(&value.args[0])
    } else {
        value
    }
}

/// Writes `ANY` or `ALL` over an array that is written out as comparisons with its elements.
fn compare_each(value: &Expr, op: &BinaryOperator, array: &Expr, is_all: bool) -> Option<Expr> {
    let list = match without_casts(array).kind {
        Kind::Literal(Literal::Null) => return Some(Expr::NULL.cast(DataType::Boolean)),
        // The statement is only described, so one element of the parameter stands for all.
        Kind::Parameter(_) if !array.args.is_empty() => {
            vec![Kind::Subscript.of([array.clone(), Expr::integer(1)])]
        }
        _ => elements(array)?,
    };
    let is_nested = value
        .any(&mut |it| matches!(it.kind, Kind::Binary(BinaryOperator::And | BinaryOperator::Or)));
    match (op, is_all) {
        _ if list.is_empty() => Some(Literal::Boolean(is_all).into()),
        (BinaryOperator::Eq, false) | (BinaryOperator::NotEq, true) => {
            Some(Kind::InList { is_negated: is_all }.of([vec![value.clone()], list].concat()))
        }
        _ if COMPARISONS_MAX < list.len()
            || is_nested
            || value.is_volatile()
            || value.has_subquery() =>
        {
            None
        }
        _ => {
            let join = if is_all { BinaryOperator::And } else { BinaryOperator::Or };
            let each = list.into_iter().map(|element| value.clone().binary(op.clone(), element));
            each.reduce(|all, next| all.binary(join.clone(), next))
        }
    }
}

impl Binder<'_> {
    pub(super) fn quantified(
        &mut self,
        value: &ast::Expr,
        op: &BinaryOperator,
        set: &ast::Expr,
        is_all: bool,
    ) -> Result<Expr> {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let (value, op) = (self.expr(value)?, plain_operator(op));
        if let ast::Expr::Subquery(query) = set {
            return self.subquery(SubqueryKind::Quantified { op, is_all }, Some(value), query);
        }
        let mut array = self.expr(set)?;
        as_array(&mut array);
        let is_comparison = matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq);
        // The default dialect takes patterns as the text of an array.
        if array.as_parameter().is_some() && !is_comparison && !self.is_postgresql() {
            array = array.cast(DataType::Utf8);
        }
        // An array of arrays is compared with an array, and its innermost elements with a scalar.
        let is_flattened = 1 < self.depth_of(&array)
            && !self.type_of(&value).is_nested()
            && !matches!(value.kind, Kind::Parameter(_));
        if dimensions(&array) <= 1 || is_flattened {
            expand_literal(&mut array)?;
            if let Some(comparisons) = compare_each(&value, &op, &array, is_all) {
                self.copies.count_expr(&comparisons)?;
                let is_named = !is_string(set) && self.level().clause.name != "WHERE";
                let name = is_named
                    .then(|| self.name_of(&Kind::Quantified { op, is_all }.of([value, array])));
                return Ok(name
                    .flatten()
                    .into_iter()
                    .fold(comparisons, |it, name| Kind::Named(name).of([it])));
            }
        }
        if is_flattened {
            self.flatten(&mut array);
        }
        // What follows evaluates each operand several times.
        self.copies.count_expr(&array)?;
        if is_comparison {
            // With a parameter, it has the name of a comparison with that.
            let plain =
                array.as_parameter().map(|_| value.clone().binary(op.clone(), array.clone()));
            let name = plain.and_then(|it| self.name_of(&it));
            let test = Kind::Quantified { op, is_all }.of([value, array]);
            return Ok(name.into_iter().fold(test, |it, name| Kind::Named(name).of([it])));
        }
        let is_known = array.clone().unary(crate::expr::Unary::IsNotNull);
        let element = self.columns.hidden("element");
        let rows = Op::Unnest(vec![(element, array)]).over([Rel::UNIT]).keep([element]);
        Ok(Expr::case([
            is_known,
            Kind::Subquery(SubqueryKind::Quantified { op, is_all }, Box::new(rows)).of([value]),
        ]))
    }

    /// Binds a call whose last argument is an array of further arguments.
    pub(super) fn variadic(&mut self, mut call: Call, mut args: Vec<Expr>) -> Result<Expr> {
        let mut array = args.pop().expect("an argument was marked");
        expand_literal(&mut array)?;

        Ok(match (call.name.as_str(), &args[..], elements(&array)) {
            ("concat", [], _) => Expr::call("array_to_string", [array, Expr::text("")]),
            ("concat_ws", [separator], _) => {
                Expr::call("array_to_string", [array, separator.clone()])
            }
            ("json_extract_path" | "jsonb_extract_path", [document], _) => {
                document.clone().binary(BinaryOperator::HashArrow, array)
            }
            ("json_extract_path_text" | "jsonb_extract_path_text", [document], _) => {
                document.clone().binary(BinaryOperator::HashLongArrow, array)
            }
            (
                "json_build_array" | "json_build_object" | "jsonb_build_array"
                | "jsonb_build_object",
                [],
                None,
            ) if *without_casts(&array) == Expr::NULL => Expr::call(
                if call.name.starts_with("jsonb") { "to_jsonb" } else { "to_json" },
                [Expr::NULL],
            ),
            (_, _, Some(rest)) => {
                args.extend(rest);
                call.arguments.resize(args.len(), None);
                self.scalar(call, args)?
            }
            (name, _, None) => {
                return unsupported(format!("VARIADIC with a computed array in {name}"));
            }
        })
    }
}
