//! The clauses of `CREATE TABLE` besides its columns: `WITH (..)`, `CLUSTER BY`, `TTL` and
//! `WITH [NO] DATA`.

use std::sync::Arc;

use alluvium_relations::schemas::is_temporary;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::parser::ddl::{ParsedTable, TableClauses};
use alluvium_types::Property;

use super::ddl::{Ddl, DdlAction};
use super::{Change, layout};
use crate::plan::Planner;

impl Planner {
    pub(super) async fn create_table(
        &self,
        ParsedTable { create, likes, clauses }: ParsedTable,
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let mut definition = self.create(create, likes, within).await?;
        let Some(TableClauses { settings, bucket, stream, layout, has_rows }) = clauses else {
            return Ok(definition.into_change());
        };
        if bucket.is_some() && is_temporary(&definition.table.name) {
            return Err(unsupported("a bucket for a temporary table"));
        }
        (definition.settings, definition.bucket) = (settings, bucket);
        for clause in layout {
            check_permanent(&definition.table.name)?;
            definition.properties.push(layout::resolve(clause, &definition.table.schema)?);
        }
        if stream.is_on == Some(true) || stream.is_start_free == Some(true) {
            if definition.rows.is_some() {
                return Err(unsupported("CREATE TABLE AS for a stream table, which needs a key,"));
            }
            if definition.properties.contains(&Property::EnforcedKey(false)) {
                return Err(unsupported("a stream table whose key is NOT ENFORCED"));
            }
            let is_keyed = !definition.table.key_columns.is_empty();
            definition.properties.extend(is_keyed.then_some(Property::EnforcedKey(true)));
            definition.then.push(DdlAction::Stream(definition.table.name.clone(), stream));
        }
        if has_rows {
            return Ok(definition.into_change());
        }
        definition.rows = None;
        let actions = vec![DdlAction::CreateTable(definition)];
        Ok(Change::Define(Ddl { statement: "CREATE TABLE AS", actions }))
    }
}

pub(super) fn check_permanent(table: &str) -> Result<(), Error> {
    match is_temporary(table) {
        true => Err(unsupported("CLUSTER BY or TTL on a temporary table")),
        false => Ok(()),
    }
}
