//! What the syntax alone tells of the types of parameters.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Function, NamedWindowExpr, Select, VisitorMut, WindowFrameBound,
    WindowFrameUnits, WindowSpec, WindowType,
};

use crate::parse::build;
use crate::parse::parameters::number_in;

/// Finds such parameters, and rewrites `x = ANY($1)` to `x = $1` so that its elements get a type.
#[derive(Default)]
pub(super) struct Parameters {
    /// The operands of `ANY` and `ALL`.
    pub(super) lists: BTreeSet<usize>,
    /// The offsets of window frames that count rows.
    pub(super) counts: BTreeSet<usize>,
}

fn number(expr: &Expr) -> Option<usize> {
    if let Expr::Value(it) = expr { number_in(&it.value) } else { None }
}

impl Parameters {
    fn add_frame(&mut self, window: &WindowSpec) {
        let frames = window.window_frame.iter().filter(|it| it.units != WindowFrameUnits::Range);
        for bound in frames.flat_map(|it| it.end_bound.iter().chain([&it.start_bound])) {
            if let WindowFrameBound::Preceding(Some(offset))
            | WindowFrameBound::Following(Some(offset)) = bound
            {
                self.counts.extend(number(offset));
            }
        }
    }
}

impl VisitorMut for Parameters {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for window in &select.named_window {
            if let NamedWindowExpr::WindowSpec(it) = &window.1 {
                self.add_frame(it);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        if let Expr::Function(Function { over: Some(WindowType::WindowSpec(window)), .. }) = expr {
            self.add_frame(window);
        }
        if let Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right } =
            expr
            && matches!(compare_op, Eq | NotEq | Lt | LtEq | Gt | GtEq)
            && let Some(list) = number(right)
        {
            self.lists.insert(list);
            *expr = build::binary(*left.clone(), compare_op.clone(), *right.clone());
        }
        ControlFlow::Continue(())
    }
}
