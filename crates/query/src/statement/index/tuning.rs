//! `ALTER INDEX .. SET EVALUATION`.

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid};
use alluvium_state_machine::catalog;
use alluvium_types::{DataType, Field, Schema, TuningChange};

use super::NamedIndex;
use crate::plan::Planner;

/// The columns of an evaluation set: a vector, and the keys of the rows that it should find.
pub const EVALUATION_COLUMNS: [&str; 2] = ["query", "expected"];

/// Returns the key of a table, if `set` can judge an index on `column`.
///
/// # Errors
/// What either table lacks.
pub fn evaluated_key<'a>(
    (table, column): (&'a Schema, &Field),
    set: &Schema,
) -> Result<&'a Field, Error> {
    let [key] = table.key_fields()[..] else {
        return Err(invalid(
            "an evaluation set needs the indexed table to have a key of one column",
        ));
    };
    match EVALUATION_COLUMNS.map(|name| set.field(name).map(|it| &it.data_type)) {
        [Some(query), Some(DataType::List(_))] if *query == column.data_type => Ok(key),
        _ => Err(invalid(format!(
            "an evaluation set needs the columns query, of type {}, and expected, an array of keys",
            column.data_type
        ))),
    }
}

impl Planner {
    /// An index that is missing, or is no vector index, is left for the statement to report.
    pub(super) fn evaluation(
        &self,
        index: &NamedIndex,
        set: Vec<Ident>,
        scope: &QueryScope,
    ) -> Result<TuningChange, Error> {
        let set = self.dataset(&set.into(), scope)?;
        if let Some(table) = &index.table {
            let all = catalog::indexes(scope.sources.view.as_ref(), table.key())?;
            let own = all.iter().find(|it| it.name == index.name && it.method().metric().is_some());
            if let Some(column) = own.and_then(|it| it.column(&table.schema)) {
                evaluated_key((&table.schema, column), &set.schema)?;
            }
        }
        Ok(TuningChange::Evaluation(Some(set.key())))
    }
}
