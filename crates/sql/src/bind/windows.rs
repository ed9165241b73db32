//! `OVER` and `WINDOW`.

use sqlparser::ast::{self, WindowFrameBound, WindowFrameUnits, WindowSpec};

use super::Binder;
use super::grouping::ORDER_SENSITIVE;
use crate::columns::Parameter;
use crate::error::{Result, invalid, refuse};
use crate::expr::{Call, Expr, Kind, SortKey, Unary};
use crate::sql_type::SqlType;
use crate::{Exclusion, markers};

/// Gives a window without `ORDER BY` the order of its input, if that makes no rows peers.
pub(super) fn inherit_order(expr: &mut Expr, order: &[SortKey]) {
    let Kind::Window(call) = &mut expr.kind else { return };
    let name = call.name.as_str();
    let reads_order = match &call.frame {
        _ if order.is_empty() || !call.order.is_empty() => false,
        _ if super::hypothetical::RANKS.contains(&name) => false,
        _ if matches!(call.exclusion, Some(Exclusion::Group | Exclusion::Ties)) => false,
        Some(frame) => frame.units == WindowFrameUnits::Rows,
        None => {
            ["lag", "lead", "ntile", "row_number"].contains(&name)
                || ORDER_SENSITIVE.contains(&name)
        }
    };
    if reads_order {
        call.frame.get_or_insert(ast::WindowFrame {
            units: WindowFrameUnits::Rows,
            start_bound: WindowFrameBound::Preceding(None),
            end_bound: Some(WindowFrameBound::Following(None)),
        });
        expr.add_order(order);
    }
}

/// Writes an offset such as `'1 day'::interval` or `(2)` as a plain literal.
fn simplify_offset(offset: &mut ast::Expr) {
    match offset {
        ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(_, is_long), .. }) => {
            *is_long = false
        }
        // The statement is only described.
        ast::Expr::Value(ast::ValueWithSpan {
            value: value @ ast::Value::Placeholder(_), ..
        }) => *value = ast::Value::Number("0".to_owned(), false),
        ast::Expr::Nested(inner)
        | ast::Expr::Cast {
            expr: inner,
            data_type: ast::DataType::Interval { fields: None, precision: None },
            ..
        } => {
            *offset = inner.as_ref().clone();
            simplify_offset(offset);
        }
        ast::Expr::Cast { expr: inner, .. } if is_whole_or_quoted(inner) => {
            *offset = inner.as_ref().clone();
            simplify_offset(offset);
        }
        // The parser takes any offset that begins with a string for an interval.
        ast::Expr::Interval(it)
            if matches!(*it.value, ast::Expr::Cast { .. }) && it.leading_field.is_none() =>
        {
            *offset = it.value.as_ref().clone();
            simplify_offset(offset);
        }
        ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::SingleQuotedString(_), ..
        }) => {
            *offset = ast::Expr::Interval(ast::Interval {
                value: Box::new(offset.clone()),
                leading_field: None,
                leading_precision: None,
                last_field: None,
                fractional_seconds_precision: None,
            });
        }
        _ => {}
    }
}

/// Returns whether the operand of a cast is an offset that the cast would not round.
fn is_whole_or_quoted(operand: &ast::Expr) -> bool {
    match operand {
        ast::Expr::Value(literal) => {
            !matches!(&literal.value, ast::Value::Number(it, _) if it.parse::<u64>().is_err())
        }
        ast::Expr::Cast { expr, .. } => {
            matches!(&**expr, ast::Expr::Value(it) if matches!(it.value, ast::Value::Placeholder(_)))
        }
        _ => false,
    }
}

/// Returns the `EXCLUDE` clause that a sort key stands for.
fn exclusion(key: &ast::OrderByExpr) -> Option<Exclusion> {
    match markers::arguments(&key.expr, markers::EXCLUSION)?.first()?.to_string().as_str() {
        "'row'" => Some(Exclusion::CurrentRow),
        "'group'" => Some(Exclusion::Group),
        "'ties'" => Some(Exclusion::Ties),
        _ => None,
    }
}

impl Binder<'_> {
    pub(super) fn define_windows(&mut self, windows: &[ast::NamedWindowDefinition]) -> Result<()> {
        for ast::NamedWindowDefinition(name, window) in windows {
            let window = match window {
                ast::NamedWindowExpr::NamedWindow(other) => self.named_window(other)?,
                ast::NamedWindowExpr::WindowSpec(window) => self.with_base(window)?,
            };
            if self.level().named_windows.insert(name.value.clone(), window).is_some() {
                return invalid(format!("window {:?} is already defined", name.value));
            }
        }
        Ok(())
    }

    fn named_window(&mut self, name: &ast::Ident) -> Result<WindowSpec> {
        let found = self.level().named_windows.get(&name.value).cloned();
        found.map_or_else(|| invalid(format!("window {:?} does not exist", name.value)), Ok)
    }

    /// Completes a window with the clauses of the one that it extends.
    fn with_base(&mut self, window: &WindowSpec) -> Result<WindowSpec> {
        let WindowSpec { window_name: Some(name), partition_by, order_by, window_frame } = window
        else {
            return Ok(window.clone());
        };
        let mut base = self.named_window(name)?;
        let conflicts = [
            (!partition_by.is_empty(), "PARTITION BY"),
            (
                order_by.iter().any(|it| exclusion(it).is_none()) && !base.order_by.is_empty(),
                "ORDER BY",
            ),
            (base.window_frame.is_some(), "frame"),
        ];
        if let Some((_, clause)) = conflicts.iter().find(|it| it.0) {
            return invalid(format!(
                "cannot override the {clause} clause of window {:?}",
                name.value
            ));
        }
        base.order_by.extend_from_slice(order_by);
        Ok(WindowSpec { window_frame: window_frame.clone(), ..base })
    }

    /// Makes literals of the offsets of a frame. A parameter that counts rows is a `bigint`.
    fn bind_offsets(&mut self, frame: &mut ast::WindowFrame) {
        for bound in frame.end_bound.iter_mut().chain([&mut frame.start_bound]) {
            let (WindowFrameBound::Preceding(Some(offset))
            | WindowFrameBound::Following(Some(offset))) = bound
            else {
                continue;
            };
            if let ast::Expr::Value(written) = &**offset
                && let Ok(value) = super::literals::value(&written.value, self.options.dialect)
                && let Some(number) = value.as_parameter()
                && frame.units != WindowFrameUnits::Range
            {
                let parameter = Parameter { sql_type: SqlType::BIGINT, is_cast: false };
                self.columns.add_parameter(number, parameter);
            }
            simplify_offset(offset);
        }
    }

    /// Adds a window to a call whose arguments and filter are bound, and returns its result.
    pub(super) fn window_call(
        &mut self,
        mut call: Call,
        mut args: Vec<Expr>,
        window: &ast::WindowType,
    ) -> Result<Expr> {
        let WindowSpec { window_name: _, partition_by, mut order_by, window_frame } = match window {
            ast::WindowType::NamedWindow(name) => self.named_window(name)?,
            ast::WindowType::WindowSpec(window) => self.with_base(window)?,
        };
        call.frame = window_frame;
        call.exclusion = order_by.last().and_then(exclusion);
        order_by.pop_if(|_| call.exclusion.is_some());
        call.frame.iter_mut().for_each(|frame| self.bind_offsets(frame));
        let is_shift = ["lag", "lead"].contains(&call.name.as_str());
        if is_shift
            && call.arguments.len() == 3
            && let [value, _, default, ..] = &mut args[..]
        {
            self.unify_text_search(vec![value, default]);
        }
        let default = (is_shift && call.arguments.len() == 3 && !args[2].is_constant())
            .then(|| args.remove(2));
        if default.is_some() {
            refuse(&[(
                call.ignores_nulls == Some(true),
                "IGNORE NULLS with a default that is not constant",
            )])?;
            call.arguments.pop();
        }
        args.extend(
            self.exprs(&partition_by)?
                .into_iter()
                .filter(|it| !matches!(it.kind, Kind::Literal(_))),
        );
        let mut expr = Kind::Window(Box::new(call)).of(args);
        self.type_literals(&mut expr);
        expr.add_order(&self.call_order(&order_by)?);
        refuse(&[(
            expr.args.iter().any(|it| it.function() == "generate_series"),
            "generate_series in a window function",
        )])?;
        let windows = self.level().windows.iter().map(|(id, _)| *id).collect();
        if expr.reads(&windows) {
            return invalid("window function calls cannot be nested");
        }
        let level = self.levels.len();
        let Some(default) = default else { return Ok(self.result_of(expr, level)) };
        let mut has_row = expr.clone();
        has_row.args[0] = Expr::TRUE;
        let is_outside = self.result_of(has_row, level).unary(Unary::IsNull);
        let has_offset = is_outside.clone().and(expr.args[1].clone().unary(Unary::IsNotNull));
        // The released name of the result has no test of a constant offset.
        let is_outside = match expr.args[1].is_constant() {
            true => Kind::Coerced.of([has_offset, is_outside]),
            false => has_offset,
        };
        Ok(Expr::case([is_outside, default, self.result_of(expr, level)]))
    }
}
