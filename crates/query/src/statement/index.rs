//! `CREATE INDEX`, `ALTER INDEX`, `DROP INDEX` and `REINDEX`.

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::ddl::ParsedIndex;
use alluvium_sql::syntax::{Relation, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::{ConstraintKind, DatasetKey, IndexChange, NewIndex};

use super::ddl::Ddl;
use super::{Change, constraints, exact_name};
use crate::plan::Planner;

mod create;
mod lookup;
mod reindex;
pub(crate) mod tuning;

pub use lookup::Missed;
use lookup::{Lookup, Purpose};
pub(super) use reindex::copy_of;

/// A statement about an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IndexStatement {
    /// `CREATE INDEX`.
    Create {
        /// The table.
        table: String,
        /// The definition, with columns as the table spells them.
        index: NewIndex,
    },
    /// `ALTER INDEX` and `DROP INDEX`.
    Alter {
        /// The index.
        name: String,
        /// Its table, unless the catalog has no such index.
        table: Option<DatasetKey>,
        /// Where it was not found.
        missed: Missed,
        /// What changes.
        change: IndexChange,
        /// Do nothing if there is no such index.
        if_exists: bool,
    },
}

impl Planner {
    /// Resolves the table and the columns of a statement about an index.
    pub(crate) fn index_change(
        &self,
        parsed: ParsedIndex,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        match parsed {
            ParsedIndex::Create(create) => self.create_index(*create, scope),
            ParsedIndex::Reindex { name, is_table } => self.reindex(name, is_table, scope),
            ParsedIndex::Evaluation { name, if_exists, set } => {
                let index = self.find_index(name, Purpose::Alter, scope)?;
                let change = IndexChange::Tuning(self.evaluation(&index, set, scope)?);
                Ok(index.altered(change, if_exists))
            }
            ParsedIndex::Alter { name, change, if_exists } => {
                Ok(self.find_index(name, Purpose::Alter, scope)?.altered(change, if_exists))
            }
            ParsedIndex::Drop { name, table: None, if_exists, cascades } => {
                let index = self.find_index(name, Purpose::Drop { if_exists }, scope)?;
                match &index.table {
                    Some(table) if index.is_unique => {
                        drop_unique(table, &index.name, cascades, scope)
                    }
                    _ => Ok(index.altered(IndexChange::Drop, if_exists)),
                }
            }
            ParsedIndex::Drop { name, table: Some(table), if_exists, .. } => {
                let (name, table) = (normalized(&name[0]), self.dataset(&table.into(), scope)?);
                let all = catalog::indexes(scope.sources.view.as_ref(), table.key())?;
                let table = all.iter().any(|it| it.name == name).then_some(table);
                let index = NamedIndex { name, table, missed: Missed::default(), is_unique: false };
                Ok(index.altered(IndexChange::Drop, if_exists))
            }
        }
    }

    fn find_index(
        &self,
        parts: Vec<Ident>,
        purpose: Purpose,
        scope: &QueryScope,
    ) -> Result<NamedIndex, Error> {
        let Lookup { name, found, missed } = lookup::find(&Relation { parts }, purpose, scope)?;
        let is_unique = found.as_ref().is_some_and(|it| it.is_unique);
        let table = found.map(|it| self.dataset(&exact_name(&it.table).into(), scope));
        Ok(NamedIndex { name, table: table.transpose()?, missed, is_unique })
    }
}

/// The index that a statement names. A missing one is left for the engine to report.
struct NamedIndex {
    name: String,
    table: Option<DatasetAt>,
    missed: Missed,
    is_unique: bool,
}

impl NamedIndex {
    fn altered(self, change: IndexChange, if_exists: bool) -> Change {
        let Self { name, table, missed, .. } = self;
        let table = table.map(|it| it.key());
        Change::Index(IndexStatement::Alter { name, table, missed, change, if_exists })
    }
}

/// A unique index is a constraint, and is dropped as one.
fn drop_unique(
    table: &DatasetAt,
    name: &str,
    cascades: bool,
    scope: &QueryScope,
) -> Result<Change, Error> {
    let unique = constraints::of(table, scope)?
        .into_iter()
        .find(|it| it.name == name && it.kind == ConstraintKind::Unique { is_index: true });
    let Some(unique) = unique else {
        let message =
            format!("index {name:?} belongs to a constraint; use ALTER TABLE .. DROP CONSTRAINT");
        return Err(Error::refused("2BP01", message));
    };
    let actions = constraints::remove((table, scope), unique, cascades)?;
    Ok(Change::Define(Ddl { statement: "DROP INDEX", actions }))
}
