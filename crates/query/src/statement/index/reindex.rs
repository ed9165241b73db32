//! `REINDEX`: drops indexes and defines them again, in one transaction.

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_relations::search::description::column_names;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::IndexRecord;
use alluvium_types::{Definition, IndexChange, NewIndex};

use super::lookup::Purpose;
use crate::plan::Planner;
use crate::statement::Change;
use crate::statement::ddl::{Ddl, DdlAction};

/// Returns the definition of an index, without its name.
pub(in crate::statement) fn copy_of(index: &IndexRecord, table: &DatasetAt) -> NewIndex {
    let (columns, options) = (column_names(index, table), index.options.clone());
    NewIndex { name: None, columns, options, if_absent: false }
}

impl Planner {
    /// The index of a key or a unique constraint has no files, and needs no step.
    pub(super) fn reindex(
        &self,
        name: Vec<Ident>,
        is_table: bool,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let (table, own) = if is_table {
            (self.dataset(&name.into(), scope)?, None)
        } else {
            let index = self.find_index(name, Purpose::Reindex, scope)?;
            match index.table {
                Some(table) => (table, Some(index.name)),
                // Fails as `ALTER INDEX` does: for the privilege first, and then for the name.
                None => return Ok(index.altered(IndexChange::Set(Vec::new()), false)),
            }
        };
        let mut actions = Vec::new();
        for index in catalog::indexes(scope.sources.view.as_ref(), table.key())? {
            if own.as_ref().is_none_or(|own| index.name == *own) {
                let new = NewIndex { name: Some(index.name.clone()), ..copy_of(&index, &table) };
                actions.push(DdlAction::Define(Definition::DropIndex(table.key(), index.name)));
                actions.push(DdlAction::CreateIndex(table.name().to_owned(), new));
            }
        }
        Ok(Change::Define(Ddl { statement: "REINDEX", actions }))
    }
}
