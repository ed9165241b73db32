//! Decides which expressions a plan may keep, and moves those without a column into slots.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue, not_impl_err};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan, Volatility};

use alluvium_scan::memory::output_size::FUNCTIONS;
use alluvium_semantics::corrections::{edit_expressions, edit_up, is_slotted, slot_of};
use alluvium_semantics::functions::QUALIFIER;

use super::{Compiled, Compiler, Unkept};
use crate::kept::plan::Computed;
use crate::kept::value::{Value, placeholder};

/// The volatile functions that have no effect, so that a run can be repeated.
const RANDOM: [&str; 4] = ["gen_random_uuid", "random", "uuid", "uuidv4"];
/// The functions of the library, or with a size limit, that take little for a small input.
const LIGHT: [&str; 3] = ["concat", "gen_random_uuid", "md5"];
/// An expression is evaluated and dropped on an ordinary stack.
const DEPTH_MAX: usize = 40;
/// The strings and arrays of a plan, also computed ones. The cache takes all plans to be small.
pub(super) const HELD_BYTES_MAX: usize = 16 * 1024;

fn plain_name(call: &ScalarFunction) -> &str {
    call.name().strip_prefix(QUALIFIER).unwrap_or(call.name())
}

fn is_heavy(part: &Expr) -> bool {
    let Expr::ScalarFunction(call) = part else { return false };
    !LIGHT.contains(&plain_name(call))
        && (call.name().starts_with(QUALIFIER) || FUNCTIONS.iter().any(|it| it.0 == call.name()))
}

fn depth(expr: &Expr) -> Compiled<usize> {
    let mut most = 0;
    expr.apply_children(|it| {
        most = most.max(depth(it).unwrap_or(DEPTH_MAX));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(most + 1)
}

impl Compiler<'_> {
    fn add(&mut self, computed: Computed, data_type: DataType, is_nullable: bool) -> Expr {
        self.computed.push(computed);
        placeholder(self.given + self.computed.len() - 1, data_type, is_nullable)
    }

    /// Gives `now()` and each subquery a slot, before the optimizer evaluates what is constant.
    pub(super) fn with_variables(
        &mut self,
        plan: LogicalPlan,
        state: &SessionState,
    ) -> Compiled<LogicalPlan> {
        let mut edit = |part: &mut Expr| match self.variable(part, state) {
            Ok(slot) => Ok(slot.map(|slot| *part = slot).is_some()),
            Err(_) => not_impl_err!("an expression of a kept plan"),
        };
        let edited =
            plan.transform_up(|node| edit_expressions(node, &mut |it| edit_up(it, &mut edit)));
        Ok(edited.map_err(|_unkept| Unkept::Never)?.data)
    }

    fn variable(&mut self, part: &Expr, state: &SessionState) -> Compiled<Option<Expr>> {
        match part {
            Expr::ScalarFunction(call) if call.name() == "now" => {
                let own = part.get_type(&DFSchema::empty())?;
                let DataType::Timestamp(_, zone) = &own else { return Err(Unkept::Never) };
                Ok(Some(self.add(Computed::Now(zone.clone()), own.clone(), false)))
            }
            Expr::ScalarFunction(call) => {
                let is_fixed = call.func.signature().volatility == Volatility::Immutable;
                let is_kept = (is_fixed || RANDOM.contains(&plain_name(call)))
                    && self.session.is_shared(call.name(), state);
                if is_kept { Ok(None) } else { Err(Unkept::Never) }
            }
            Expr::ScalarSubquery(it) => {
                let (rows, schema) =
                    self.analyzed(LogicalPlan::clone(&it.subquery), Vec::new(), state)?;
                Ok(Some(self.add(
                    Computed::Subquery(rows),
                    schema.field(0).data_type().clone(),
                    true,
                )))
            }
            Expr::Placeholder(_) if slot_of(part).is_none() => Err(Unkept::Never),
            Expr::Exists(_)
            | Expr::GroupingSet(_)
            | Expr::HigherOrderFunction(_)
            | Expr::InSubquery(_)
            | Expr::ScalarVariable(..) => Err(Unkept::Never),
            _ => Ok(None),
        }
    }

    /// Returns an expression with a slot for each part that is computed from slots alone.
    pub(super) fn hoisted(&mut self, expr: &Expr, state: &SessionState) -> Compiled<Expr> {
        if DEPTH_MAX < depth(expr)? {
            return Err(Unkept::Never);
        }
        expr.apply(|part| {
            self.is_heavy |= is_heavy(part);
            let bytes = part.as_literal().map_or(0, |it| it.size());
            self.literal_bytes = self.literal_bytes.max(bytes);
            self.held_bytes += bytes.saturating_sub(size_of::<ScalarValue>());
            Ok(TreeNodeRecursion::Continue)
        })?;
        if self.held_bytes_max < self.held_bytes {
            return Err(Unkept::Never);
        }
        let hoisted = expr.clone().transform_down(|part| {
            if matches!(part, Expr::Alias(_) | Expr::Placeholder(_)) || !is_slotted(&part) {
                return Ok(Transformed::no(part));
            }
            if let Some((_, slot)) = self.known.iter().find(|it| it.0 == part) {
                return Ok(Transformed::yes(slot.clone()));
            }
            let is_late = part.exists(|it| {
                let computed = slot_of(it).and_then(|it| it.0.checked_sub(self.given));
                Ok(is_heavy(it)
                    || computed
                        .is_some_and(|nth| !matches!(self.computed[nth], Computed::Constant(_))))
            })?;
            let field = part.to_field(&DFSchema::empty())?.1;
            let value = Value::of(part.clone(), &DFSchema::empty(), state)?;
            let computed = if is_late { Computed::Value(value) } else { Computed::Constant(value) };
            let slot = self.add(computed, field.data_type().clone(), field.is_nullable());
            self.known.push((part, slot.clone()));
            Ok(Transformed::yes(slot))
        });
        Ok(hoisted?.data)
    }

    pub(super) fn value(
        &mut self,
        expr: &Expr,
        input: &DFSchema,
        state: &SessionState,
    ) -> Compiled<Value> {
        Ok(Value::of(self.hoisted(expr, state)?, input, state)?)
    }

    pub(super) fn list(
        &mut self,
        all: &[Expr],
        input: &DFSchema,
        state: &SessionState,
    ) -> Compiled<Vec<Value>> {
        all.iter().map(|it| self.value(it, input, state)).collect()
    }
}
