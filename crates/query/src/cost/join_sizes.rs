//! The estimated inputs of joins, for the choice between a broadcast and a shuffle.
//!
//! A physical join does not know its logical one, so they are matched by the names of their key
//! columns. A wrong match costs only time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::utils::collect_columns;

use super::estimate::Estimate;
use super::tables::Tables;

type Sizes = BTreeMap<[BTreeSet<String>; 2], [f64; 2]>;

/// The rows of each build side and probe side. The planner fills it if its session has one.
#[derive(Debug, Default)]
pub(crate) struct JoinSizes(Mutex<Sizes>);

impl JoinSizes {
    pub(crate) fn all(&self) -> MutexGuard<'_, Sizes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn of(&self, keys: [&[PhysicalExprRef]; 2]) -> Option<[f64; 2]> {
        let names = keys.map(|side| {
            side.iter().flat_map(collect_columns).map(|it| it.name().to_owned()).collect()
        });
        self.all().get(&names).copied()
    }

    pub(super) fn add(&self, plan: &LogicalPlan, tables: &Tables) -> PlanResult<()> {
        let visit = |node: &LogicalPlan| {
            if let LogicalPlan::Join(join) = node {
                let keys: (Vec<_>, Vec<_>) = join.on.iter().map(|it| (&it.0, &it.1)).unzip();
                let names = [keys.0, keys.1].map(|side| {
                    side.into_iter().flat_map(Expr::column_refs).map(|it| it.name.clone()).collect()
                });
                let rows = [&join.left, &join.right]
                    .map(|side| Estimate::of_tree(side, tables).rows.round());
                let mut all = self.all();
                let known = all.entry(names).or_insert(rows);
                *known = if known[0] < rows[0] { rows } else { *known };
            }
            Ok(TreeNodeRecursion::Continue)
        };
        plan.apply_with_subqueries(visit).map(drop)
    }
}
