//! `RETURNING`, as a query over the changed rows.
//!
//! It is planned with the user's privileges before any row is written.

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
    pub fn returning(&self) -> Option<(&str, &str)> {
        let (name, question) = match self {
            Self::Insert(new) => (&new.name, &new.returning),
            Self::Delete { name, returning, .. } | Self::Update { name, returning, .. } => {
                (name, returning)
            }
            Self::Modify(change) => (&change.name, &change.returning),
            Self::Create(_)
            | Self::Define(_)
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
        Some((name.as_str(), question.as_deref()?))
    }
}

/// Returns the query for `items` of a table, which is given as the statement writes it.
pub(super) fn returning_query(
    items: Option<&[SelectItem]>,
    table: &str,
) -> Result<Option<String>, Error> {
    let Some(items) = items else { return Ok(None) };
    if items.iter().any(has_subquery) {
        return Err(unsupported("a subquery in RETURNING; run it as a separate query"));
    }
    let items = items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    Ok(Some(format!("SELECT {items} FROM {table}")))
}

impl Planner {
    /// Plans what a change answers, and refuses what is no value of each row.
    pub(super) async fn check_returning(
        &self,
        change: &Change,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(), Error> {
        let Some((_, question)) = change.returning() else { return Ok(()) };
        let plan = self.plan(question, scope, memory_bytes).await?.plan;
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
