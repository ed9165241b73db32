//! Checks the rows that a merge leaves in a table against the definition that it leaves.
//!
//! Each side has checked its rows only against its own definition, and its unique values only
//! against its own rows. The plan does this, so that a diff lists a violation as a conflict.

use std::sync::Arc;

use alluvium_query::{HashJoin, Pairing, Scan, Spool};
use alluvium_rows::{adapt, conform};
use alluvium_state_machine::catalog::{self, DatasetDefinition};
use alluvium_types::{Constraint, Schema};
use arrow::array::RecordBatch;
use futures::TryStreamExt as _;

use super::diff::Report;
use super::plan::Planner;
use super::rows::{RowChanges, selected};
use super::settings::Versions;
use crate::api::SqlOptions;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::write::constraints::{Lookup, Rules};
use crate::tables::write::key_list::{KeyList, key_hashes};
use crate::tables::write::spilling::{read_batches, select, sized};

const VIOLATION: &str = "the merged rows violate a constraint";

/// The state of the check of one table.
struct Validation<'a> {
    planner: &'a Planner<'a>,
    table: &'a Target,
    /// `None` after a violation of one.
    rules: Option<Rules>,
    /// `None` unless the key is enforced.
    keys: Option<KeyList>,
    is_too_long: bool,
    report: &'a mut Report,
}

impl Versions<'_> {
    /// Returns the definitions of the branch's table and of main's.
    pub(super) fn definitions(&self) -> [DatasetDefinition; 2] {
        let sides = [(self.branch, &self.columns.branch), (self.main, &self.columns.main)];
        sides.map(|(side, schema)| DatasetDefinition {
            schema_version: side.schema_version,
            schema: schema.clone(),
            properties: side.properties.clone(),
        })
    }
}

impl Planner<'_> {
    /// Reports the violations in a table whose new rows are complete.
    pub(super) async fn validate(
        &self,
        versions: &Versions<'_>,
        table: &Target,
        merged: &DatasetDefinition,
        changes: &RowChanges,
        report: &mut Report,
    ) -> Result<(), Error> {
        let (view, dataset) = (self.executor.cx.view(), table.record.dataset);
        let [limits_branch, limits_main] =
            versions.definitions().map(|side| !merged.rules_beyond(&side).is_empty());
        let is_written = self.start.index < catalog::counters(view, dataset)?.changed_at;
        let may_repeat = !changes.rows.is_empty()
            && (is_written || limits_branch)
            && merged.properties.constraints.iter().any(Constraint::is_unique);
        if !(limits_branch || limits_main || may_repeat) {
            return Ok(());
        }
        let mut validation = Validation {
            planner: self,
            table,
            rules: Some(Rules::of(view, &self.preview, table)?),
            keys: merged.properties.is_key_enforced.then(KeyList::default),
            is_too_long: false,
            report,
        };
        validation.add_all(changes.rows.clone()).await?;
        if (limits_main || may_repeat) && !changes.is_truncated {
            Box::pin(validation.add_kept(&versions.columns.main, &changes.keys)).await?;
        }
        validation.finish().await
    }
}

impl Validation<'_> {
    /// Checks the rows of main, which has the columns of `own`, except those with `replaced` keys.
    async fn add_kept(&mut self, own: &Schema, replaced: &KeyList) -> Result<(), Error> {
        let (executor, at, table) = (self.planner.executor, self.planner.at, self.table);
        let query = Scan::as_of(table.record.dataset, at).all();
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        let mut batches = executor.sql_at(&query, at, options, &Arc::default()).await?;
        let (mut join, mut doubtful) = (HashJoin::new(replaced.hashes.clone()), Spool::default());
        while let Some(batch) = batches.try_next().await? {
            let mut rows = conform(&adapt(&batch, own, &table.schema)?, &table.schema)?;
            if !replaced.is_empty() {
                let mut hashes = key_hashes(&table.schema, &rows)?;
                let may_go = Vec::from_iter(hashes.iter().map(|hash| join.may_want(*hash)));
                let stays = may_go.iter().map(|it| !it).collect();
                doubtful.push(selected(&rows, may_go)?);
                rows = selected(&rows, stays)?;
                hashes.retain(|hash| join.may_want(*hash));
                join.probe(hashes);
                executor.tables.spill(&mut join).await?;
                executor.tables.spill(&mut doubtful).await?;
            }
            self.add(rows).await?;
        }
        let (_, is_replaced) = sized(join.size(), move || join.finish(Pairing::OneToAll)).await?;
        self.add_all(select(doubtful, !&is_replaced).await?).await
    }

    async fn add_all(&mut self, rows: Spool) -> Result<(), Error> {
        let mut batches = read_batches(rows);
        while let Some(batch) = batches.try_next().await? {
            self.add(batch).await?;
        }
        Ok(())
    }

    async fn add(&mut self, rows: RecordBatch) -> Result<(), Error> {
        let (planner, table) = (self.planner, self.table);
        let tables = &planner.executor.tables;
        if !self.is_too_long {
            let fitted = table.fit(&planner.merged(), rows.clone());
            // A write would cut off trailing spaces, but a merge does not change a value.
            let column = fitted.as_ref().ok().and_then(|fitted| {
                let mut pairs = fitted.columns().iter().zip(rows.columns());
                pairs.position(|(new, old)| !Arc::ptr_eq(new, old) && **new != **old)
            });
            if let Some(nth) = column {
                let alluvium_types::Field { name, data_type, .. } = &table.schema.fields[nth];
                let fault = if *data_type == alluvium_types::DataType::Utf8 {
                    "too long for"
                } else {
                    "does not fit"
                };
                self.report.conflict(VIOLATION, Some(format!("value {fault} column {name:?}")));
            }
            self.is_too_long = !passes(fitted.map(drop), self.report)? || column.is_some();
        }
        if let Some(keys) = &mut self.keys {
            tables.add_keys(keys, &table.schema, &rows).await?;
        }
        if let Some(rules) = &mut self.rules
            && !passes(Box::pin(tables.admit(rules, table, &[rows])).await, self.report)?
        {
            self.rules = None;
        }
        Ok(())
    }

    async fn finish(self) -> Result<(), Error> {
        let Self { planner, table, rules, keys, report, .. } = self;
        if let Some(keys) = &keys {
            passes(table.check_distinct(keys).await, report)?;
        }
        if let Some(rules) = &rules {
            let tables = &planner.executor.tables;
            passes(
                Box::pin(tables.check_unique(rules, table, None, Lookup::Others)).await,
                report,
            )?;
        }
        Ok(())
    }
}

/// Reports an error as a conflict if it is due to the values of rows: a data exception, or the
/// violation of a constraint. Returns whether there is none.
pub(super) fn passes(checked: Result<(), Error>, report: &mut Report) -> Result<bool, Error> {
    match checked {
        Ok(()) => Ok(true),
        Err(error) if error.sqlstate().is_some_and(|it| matches!(&it[..2], "22" | "23")) => {
            report.conflict(VIOLATION, Some(error.to_string()));
            Ok(false)
        }
        Err(error) => Err(error),
    }
}
