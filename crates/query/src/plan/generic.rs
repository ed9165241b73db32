//! Generic plans: the optimized logical plans of vector searches, cached for any vector (ADR 0084).
//!
//! Each run is still bound, which resolves its names and checks its privileges. A cached plan holds
//! no snapshot and no choice of index.

use std::ops::Deref;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalTableSource, TableScan, TableSource};

use alluvium_scan::cache::statements::Key;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::corrections::{edit_expressions, edit_up};
use alluvium_semantics::vector::{VectorParameters, is_vector};
use alluvium_sql::parser::Sql;

use super::Planner;
use super::cacheability::is_repeatable;

/// It bounds the depth of a cached plan, which is dropped on an ordinary stack.
const TOKENS_MAX: usize = 400;
/// What each column of each operator is taken to need, besides its name.
const COLUMN_BYTES: usize = 512;

struct GenericPlan {
    bound: LogicalPlan,
    optimized: LogicalPlan,
}

/// Behind `dyn` for compile time, as the template of `SharedSession` is.
type Cached = Box<dyn Deref<Target = GenericPlan> + Send + Sync>;

impl Planner {
    /// Returns what `optimize` makes of a bound plan, from a generic plan if there can be one.
    pub(super) fn optimize_once(
        &self,
        (sql, plan): (&Statement, LogicalPlan),
        scope: &QueryScope,
        optimize: impl Fn(LogicalPlan) -> PlanResult<LogicalPlan>,
    ) -> PlanResult<LogicalPlan> {
        // An uncommitted definition can have the schema version of another.
        let is_eligible = |it: &&Sql| it.length() <= TOKENS_MAX && scope.pending.catalog.is_empty();
        let Some((source, sql)) = searched_table(&plan)?.zip(sql.written().filter(is_eligible))
        else {
            return optimize(plan);
        };
        let (provider, mut vectors) = (source_as_provider(&source)?, VectorParameters::default());
        let Some(table) = provider.downcast_ref::<DatasetTable>() else { return optimize(plan) };
        let extracted = plan.transform_up(|node| {
            let [input] = node.inputs()[..] else { return Ok(Transformed::no(node)) };
            let input = Arc::clone(input.schema());
            replace_calls(node, &mut |call| vectors.extract(call, &input))
        })?;
        if !extracted.transformed {
            return optimize(extracted.data);
        }
        let mut key = Key::<Cached>::over(table.dataset(), &scope.mode);
        sql.hash_without_strings(&vectors.texts(), &mut key);
        // The plans differ if the text of a vector has another use too. Sources are not compared.
        let cached = self.statements.get(&key).filter(|it| it.bound == extracted.data);
        let plan = if let Some(cached) = cached {
            with_source(cached.optimized.clone(), &source)?
        } else {
            let plan = optimize(extracted.data.clone())?;
            let none: Arc<dyn TableSource> = Arc::new(LogicalTableSource::new(source.schema()));
            let generic = GenericPlan {
                bound: with_source(extracted.data, &none)?,
                optimized: with_source(plan.clone(), &none)?,
            };
            let bytes = len_bytes(&generic.bound)? + len_bytes(&plan)?;
            self.statements.put(key, Box::new(Box::new(generic)), bytes);
            plan
        };
        let plan = plan.transform_up(|node| replace_calls(node, &mut |call| vectors.bind(call)))?;
        Ok(plan.data)
    }
}

/// Returns the table with vectors that a repeatable plan only filters, projects, sorts and limits.
#[expect(clippy::wildcard_enum_match_arm, reason = "a search has few kinds of operators")]
fn searched_table(plan: &LogicalPlan) -> PlanResult<Option<Arc<dyn TableSource>>> {
    let mut source = None;
    let walk = plan.apply_with_subqueries(|node| {
        let mut are_vectors = node.schema().fields().iter().map(|it| is_vector(it.data_type()));
        let fits = match node {
            LogicalPlan::TableScan(scan) => {
                source = Some(Arc::clone(&scan.source));
                are_vectors.any(|it| it)
            }
            // A computed vector could be a constant, whose distance the optimizer would evaluate.
            LogicalPlan::Projection(list) => {
                are_vectors.zip(&list.expr).all(|(is_vector, it)| !is_vector || is_column(it))
            }
            LogicalPlan::Filter(_)
            | LogicalPlan::Limit(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::SubqueryAlias(_) => true,
            _ => false,
        };
        Ok(if fits { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    })?;
    let fits = walk == TreeNodeRecursion::Continue && is_repeatable(plan)?;
    Ok(source.filter(|_| fits))
}

fn is_column(expr: &Expr) -> bool {
    if let Expr::Alias(alias) = expr {
        is_column(&alias.expr)
    } else {
        matches!(expr, Expr::Column(_))
    }
}

fn replace_calls(
    node: LogicalPlan,
    replace: &mut dyn FnMut(&Expr) -> Option<Expr>,
) -> PlanResult<Transformed<LogicalPlan>> {
    let mut edit = |part: &mut Expr| Ok(replace(part).map(|new| *part = new).is_some());
    edit_expressions(node, &mut |expr| edit_up(expr, &mut edit))
}

fn with_source(plan: LogicalPlan, source: &Arc<dyn TableSource>) -> PlanResult<LogicalPlan> {
    let replaced = plan.transform_up(|node| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(Transformed::no(node)) };
        let source = Arc::clone(source);
        Ok(Transformed::yes(LogicalPlan::TableScan(TableScan { source, ..scan })))
    });
    Ok(replaced?.data)
}

/// Estimates the memory of a plan's columns and constants.
fn len_bytes(plan: &LogicalPlan) -> PlanResult<usize> {
    let mut bytes = 0;
    plan.apply(|node| {
        let columns = node.schema().fields().iter().map(|it| COLUMN_BYTES + 2 * it.name().len());
        bytes += columns.sum::<usize>();
        node.apply_expressions(|expr| {
            expr.apply(|part| {
                bytes += size_of::<Expr>() + part.as_literal().map_or(0, |value| value.size());
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(bytes)
}
