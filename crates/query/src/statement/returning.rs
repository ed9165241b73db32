//! `RETURNING`, as a query over the changed rows.
//!
//! It is planned with the user's privileges before any row is written.

use super::describe::Planned;
use super::modify::RETURNED_TABLE;
use crate::parse::build::Rows;
use crate::parse::statement::Statement;
use datafusion::sql::sqlparser::ast::{Query, TableFactor};
use std::sync::Arc;

use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::SelectItem;

use super::Change;
use crate::error::{Error, unsupported};
use crate::exec::error_mapping::from_datafusion;
use crate::parse::has_subquery;
use crate::plan::Planner;
use crate::scope::QueryScope;

impl Change {
    /// Returns the dataset whose rows are changed, and the question that is asked of them; nothing when none is.
    #[must_use]
    pub fn returning(&self) -> Option<(&str, &Statement)> {
        let (name, question) = match self {
            Self::Insert(new) => (&new.name, &new.returning),
            Self::Modify(change) => (&change.name, &change.returning),
            Self::Create(_)
            | Self::Define(_)
            | Self::With(_)
            | Self::CreateWith(..)
            | Self::Index(_)
            | Self::History(_)
            | Self::Catalog(_)
            | Self::CreateExtension
            | Self::Drop { .. }
            | Self::Alter { .. }
            | Self::PutView { .. }
            | Self::DropView { .. }
            | Self::Access(_)
            | Self::Pin { .. }
            | Self::SetPolicy { .. }
            | Self::PauseJob { .. }
            | Self::RotateKey { .. } => return None,
        };
        Some((name.as_str(), question.as_ref()?))
    }
}

/// Returns the query for `items` of a table, which is given as the statement writes it.
pub(super) fn returning_query(
    items: Option<&[SelectItem]>,
    table: &TableFactor,
) -> Result<Option<Query>, Error> {
    let Some(items) = items else { return Ok(None) };
    if items.iter().any(has_subquery) {
        return Err(unsupported("a subquery in RETURNING; run it as a separate query"));
    }
    Ok(Some(Rows::of(table.clone()).select(items.to_vec())))
}

impl Planner {
    pub(super) async fn plan_returning(
        &self,
        change: &Change,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Option<Planned>, Error> {
        let Some((_, query)) = change.returning() else { return Ok(None) };
        let returned = if let Change::Modify(it) = change { it.returned.clone() } else { None };
        let scope =
            returned.map_or_else(|| Arc::clone(scope), |it| scope.with_table(RETURNED_TABLE, it));
        self.plan(query, &scope, memory_bytes).await.map(Some)
    }

    /// Plans what a change answers, and refuses what is no value of each row.
    pub(super) async fn check_returning(
        &self,
        change: &Change,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(), Error> {
        let Some(Planned { plan, .. }) = self.plan_returning(change, scope, memory_bytes).await?
        else {
            return Ok(());
        };
        let is_of_rows = |part: &LogicalPlan| {
            matches!(
                part,
                LogicalPlan::Projection(_)
                    | LogicalPlan::Filter(_)
                    | LogicalPlan::SubqueryAlias(_)
                    | LogicalPlan::TableScan(_)
            )
        };
        let is_more = plan.exists(|part| Ok(!is_of_rows(part)));
        match is_more.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))? {
            true => Err(unsupported("an aggregate, window or set-returning function in RETURNING")),
            false => Ok(()),
        }
    }
}
