//! `DROP TABLE` and `DROP VIEW`.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::ObjectName;

use super::Change;
use super::clones::CatalogStatement;
use crate::error::{Error, invalid, unsupported};
use crate::name_lookup::TableOrView;
use crate::parse::{Relation, is_main};
use crate::plan::Planner;
use crate::scope::QueryScope;

impl Planner {
    /// Finds the table that is to go.
    pub(super) fn drop_table(
        &self,
        names: &[ObjectName],
        (if_exists, purge): (bool, bool),
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let [name] = names else {
            return Err(unsupported("dropping several tables in one statement"));
        };
        let relation = Relation::of(name).filter(|it| it.schema().is_none_or(is_main));
        if let Some(relation) = relation
            && let Some(TableOrView::View(view)) =
                TableOrView::named(&relation.name().name, relation.is_quoted(), scope.at, scope)?
        {
            let view = view.name.as_str();
            return Err(invalid(format!(
                "{view:?} is not a table; use DROP VIEW to remove a view"
            )));
        }
        match self.dataset(name, scope) {
            Ok(dataset) if purge => {
                Ok(Change::Catalog(CatalogStatement::DropAndPurge(dataset.name().to_owned())))
            }
            Ok(dataset) => Ok(Change::Drop { name: Some(dataset.name().to_owned()) }),
            Err(Error::TableNotFound { .. }) if if_exists => Ok(Change::Drop { name: None }),
            Err(error) => Err(error),
        }
    }

    /// Finds the view that is to go.
    pub(super) fn drop_view(
        &self,
        names: &[ObjectName],
        if_exists: bool,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        let [name] = names else {
            return Err(unsupported("dropping several views in one statement"));
        };
        let name = Relation::of(name).ok_or_else(|| unsupported("a computed view name"))?;
        match self.view_named(&name.parts, scope) {
            Ok(name) => Ok(Change::DropView { name: Some(name) }),
            Err(Error::TableNotFound { .. }) if if_exists => Ok(Change::DropView { name: None }),
            Err(error) => Err(error),
        }
    }
}
