//! The scans of a kept plan: of tables, and of the views that are planned apart.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{DFSchema, JoinType, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, Join, LogicalPlan, TableScan, cast, lit};

use alluvium_relations::view::ViewTable;
use alluvium_relations::view::query::QueryViewTable;
use alluvium_relations::view::settings::in_mode;
use alluvium_scan::table::{DatasetTable, KeptScan};
use alluvium_semantics::corrections::{is_comparison, is_slotted};
use alluvium_sql::syntax::split_version;

use super::{Compiled, Compiler, Joined, Unkept};
use crate::kept::plan::{Pipeline, Source, Step};
use crate::kept::value::filled;

/// Rewrites the joined expressions over an operator for one of its inputs. It leaves out those
/// without whose other values the input would give the operator wrong rows.
pub(super) fn joined_in(node: &LogicalPlan, nth: usize, mut joined: Joined) -> Joined {
    match node {
        LogicalPlan::Filter(_) => joined,
        LogicalPlan::Projection(it) => below(joined, &it.schema, &it.expr),
        LogicalPlan::Aggregate(it) if !matches!(it.group_expr[..], [Expr::GroupingSet(_)]) => {
            below(joined, &it.schema, &it.group_expr)
        }
        LogicalPlan::SubqueryAlias(it) => {
            let columns = Vec::from_iter(it.input.schema().columns().into_iter().map(Expr::from));
            below(joined, &it.schema, &columns)
        }
        LogicalPlan::Window(window) => {
            let partitions_by = |call: &Expr, key: &Expr| match call.clone().unalias() {
                Expr::WindowFunction(call) => call.params.partition_by.contains(key),
                _ => false,
            };
            joined.retain(|(expr, _)| {
                let mut keys = expr.column_refs().into_iter().cloned().map(Expr::from);
                keys.all(|key| window.window_expr.iter().all(|it| partitions_by(it, &key)))
            });
            joined
        }
        LogicalPlan::Join(join) => joined_in_side(join, nth, joined),
        _ => Vec::new(),
    }
}

pub(super) fn joined_in_side(join: &Join, nth: usize, mut joined: Joined) -> Joined {
    // A row of a padded side must not be left out.
    let is_allowed = match join.join_type {
        JoinType::Inner => true,
        JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => nth == 0,
        JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => nth == 1,
        _ => false,
    };
    let side = [&join.left, &join.right][nth].schema();
    joined.retain(|it| is_allowed && it.0.column_refs().iter().all(|it| side.has_column(it)));
    joined
}

/// Returns those that are columns of a table, each under a cast to its own type.
pub(super) fn in_table(joined: Joined, table: &Schema) -> Joined {
    let columns = joined.into_iter().filter_map(|(expr, keys)| {
        let (column, own) = column_in(&expr, table)?;
        Some((cast(unnormalize_col(column.clone()), own), keys))
    });
    columns.collect()
}

/// Returns whether a scan reads one table, and has no plan of its own.
pub(super) fn is_stored(table: &Arc<dyn TableProvider>) -> bool {
    match table.downcast_ref::<ViewTable>() {
        Some(view) => is_stored(view.base()),
        None => table.is::<DatasetTable>(),
    }
}

/// `sources` has the first columns of `schema`.
fn below(joined: Joined, schema: &DFSchema, sources: &[Expr]) -> Joined {
    let rewritten = |expr: Expr| {
        let mut is_known = true;
        let rewritten = expr.transform_up(|part| {
            let Some(column) = part.try_as_col() else { return Ok(Transformed::no(part)) };
            let source = schema.maybe_index_of_column(column).and_then(|it| sources.get(it));
            is_known &= source.is_some();
            Ok(source.map_or(Transformed::no(part), |it| Transformed::yes(it.clone().unalias())))
        });
        rewritten.ok().filter(|_| is_known).map(|it| it.data)
    };
    joined.into_iter().filter_map(|(expr, keys)| Some((rewritten(expr)?, keys))).collect()
}

/// Returns the column that an expression is, also in a wider type of the same scale, and its type.
fn column_in<'e>(expr: &'e Expr, table: &Schema) -> Option<(&'e Expr, DataType)> {
    let Expr::Cast(wider) = expr else {
        let field = table.field_with_name(&expr.try_as_col()?.name).ok()?;
        return Some((expr, field.data_type().clone()));
    };
    let (column, own) = column_in(&wider.expr, table)?;
    let is_exact = match (&own, wider.field.data_type()) {
        (DataType::Decimal128(few, own), DataType::Decimal128(many, scale)) => {
            few <= many && own == scale
        }
        (DataType::Utf8, to) => to.is_string(),
        (own, to) => {
            own.is_integer()
                && to.is_signed_integer()
                && own.primitive_width() < to.primitive_width()
        }
    };
    is_exact.then_some((column, own))
}

/// Converts the slots that a column is compared with to its type, as the optimizer does literals.
fn in_column_types(filter: Expr, table: &Schema) -> PlanResult<Expr> {
    let rewritten = filter.transform_up(|mut part| {
        let (compared, values) = match &mut part {
            Expr::BinaryExpr(it) if is_comparison(it.op) => match is_slotted(&it.left) {
                true => (&mut *it.right, std::slice::from_mut(&mut *it.left)),
                false => (&mut *it.left, std::slice::from_mut(&mut *it.right)),
            },
            Expr::InList(it) => (&mut *it.expr, &mut it.list[..]),
            _ => return Ok(Transformed::no(part)),
        };
        let is_wider = matches!(compared, Expr::Cast(_)) && values.iter().all(is_slotted);
        let Some((column, own)) = column_in(compared, table).filter(|_| is_wider) else {
            return Ok(Transformed::no(part));
        };
        *compared = column.clone();
        values.iter_mut().for_each(|it| *it = cast(std::mem::take(it), own.clone()));
        Ok(Transformed::yes(part))
    });
    Ok(rewritten?.data)
}

impl Compiler<'_> {
    pub(super) fn scan(
        &mut self,
        scan: &TableScan,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        if split_version(scan.table_name.table()).version.is_some() {
            return Err(Unkept::Never);
        }
        let table = source_as_provider(&scan.source)?;
        let schema = table.schema();
        let all = || (0..schema.fields().len()).collect();
        let filters = scan.filters.iter().map(|filter| {
            self.hoisted(&in_column_types(unnormalize_col(filter.clone()), &schema)?, state)
        });
        let filters = filters.collect::<Compiled<Vec<_>>>()?;
        let projection = scan.projection.clone().unwrap_or_else(all);
        self.table(&table, projection, (filters, in_table(joined, &schema)), state)
    }

    /// Each joined expression is a column, under a cast to its own type.
    fn table(
        &mut self,
        table: &Arc<dyn TableProvider>,
        projection: Vec<usize>,
        (filters, joined): (Vec<Expr>, Joined),
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        if let Some(view) = table.downcast_ref::<ViewTable>() {
            let below = view.expand(state, Some(&projection), &filters)?;
            let joined = joined.into_iter().filter_map(|(expr, keys)| {
                let Expr::Cast(it) = expr else { return None };
                let source =
                    datafusion::logical_expr::ident(view.source_of(&it.expr.try_as_col()?.name)?);
                Some((cast(source, it.field.data_type().clone()), keys))
            });
            let schema = DFSchema::try_from(view.base().schema().project(&below.read)?)?;
            let mut rows =
                self.table(view.base(), below.read, (below.filters, joined.collect()), state)?;
            if let Some(filter) = &below.filter {
                rows = rows.then(Step::Filter(self.value(filter, &schema, state)?));
            }
            return Ok(rows.then(Step::Redact(below.redactor)));
        }
        if let Some(view) = table.downcast_ref::<QueryViewTable>() {
            let (plan, state) =
                (view.narrowed(Some(&projection), &filters)?, in_mode(state, &view.mode));
            let columns = joined.into_iter().filter_map(|(expr, keys)| {
                if let Expr::Cast(it) = expr { Some((*it.expr, keys)) } else { None }
            });
            return Ok(self.query(plan, columns.collect(), &state)?.0);
        }
        let table = table.downcast_ref::<DatasetTable>().ok_or(Unkept::Never)?;
        let scan = Box::new(KeptScan::of(table, projection)?.ok_or(Unkept::Never)?);
        let sample = |it: &Expr| filled(it, |_, field| ScalarValue::new_default(field.data_type()));
        let mut samples = filters.iter().map(sample).collect::<PlanResult<Vec<_>>>()?;
        for (expr, _) in &joined {
            let Expr::Cast(it) = expr else { continue };
            samples.push(
                Expr::clone(&it.expr).eq(lit(ScalarValue::new_default(it.field.data_type())?)),
            );
        }
        match scan.is_bounded(self.scope, &samples, self.may_speculate) {
            true => Ok(Pipeline::of(Source::Scan { scan, filters, joined })),
            false => Err(Unkept::Never),
        }
    }
}
