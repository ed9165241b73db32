//! Loads that change the columns of their table, or only some columns of its rows. Each is a
//! transaction, so it has the checks of `ALTER TABLE` and `MERGE` (ADR 0110).

use std::future::ready;

use alluvium_query::{Fragment, Spool, compose};
use alluvium_state_machine::catalog;
use alluvium_types::{
    ConstraintKind, DataType, Field, FieldId, Origin, Rejection, Schema, SchemaChange, Step,
    TEMPORARY_SCHEMA, TimeUnit,
};
use arrow::array::RecordBatch;
use futures::{StreamExt as _, TryStreamExt as _};

use super::{Isolation, Transaction};
use crate::api::Caller;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::query::SqlExecutor;
use crate::tables::appender::loader::{LoadMode, Loaded, LoadedTable, origin_of};
use crate::tables::personal;
use crate::tables::write::WriteSet;
use crate::tables::write::spilling::read_batches;

/// Collects rows and changes of columns that become visible atomically, with a row in
/// `system.lineage`. Dropping it unfinished discards them, and after an error it must be dropped.
#[derive(Debug)]
pub struct AlteringLoader {
    transaction: Transaction,
    caller: Caller,
    name: String,
    mode: LoadMode,
    origin: Origin,
    /// The columns that an upsert sets in existing rows, unless it replaces them.
    updated: Option<Vec<String>>,
    /// The temporary table with the rows of an upsert, once there are any.
    staging: Option<String>,
}

impl SqlExecutor {
    /// The executor must have a session of its own.
    pub(crate) async fn altering_loader(
        &self,
        caller: Caller,
        name: &str,
        mode: LoadMode,
        source: &str,
    ) -> Result<AlteringLoader, Error> {
        let anytime = Caller { expected_index: None, ..caller.clone() };
        let mut transaction = self.begin(anytime, Isolation::Snapshot).await?.naming_conflicts();
        transaction.activity.start("(a load)".into());
        let target = transaction.writable_table(name)?;
        if mode != LoadMode::Append {
            transaction.check_mutable(&target)?;
        }
        if mode == LoadMode::Upsert && target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        if mode == LoadMode::Replace {
            transaction.truncate(target.record.dataset);
        }
        let (name, origin) = (name.to_owned(), origin_of(source));
        Ok(AlteringLoader { transaction, caller, name, mode, origin, updated: None, staging: None })
    }
}

impl AlteringLoader {
    /// Describes the table, with the changes so far.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn describe(&self) -> Result<LoadedTable, Error> {
        let (target, view) = (self.target()?, self.transaction.catalog());
        let mut defaulted = self.transaction.defaulted_columns(&self.name)?;
        if self.updated.is_some() {
            let names = target.schema.fields.iter().map(|it| it.name.clone());
            defaulted = names.filter(|it| !target.schema.key_columns.contains(it)).collect();
        }
        let is_key_enforced = target.is_key_enforced(&view)?;
        Ok(LoadedTable { schema: target.schema, defaulted, is_key_enforced })
    }

    /// Makes an upsert set only these columns of existing rows. Its rows must have them and the key,
    /// and may lack any other. A row with a new key is added with all its values.
    pub fn update_only(&mut self, columns: Vec<String>) {
        self.updated = Some(columns);
    }

    /// Drops columns and adds others. One that is in both lists gets the new type, and keeps its
    /// place and its constraints; SQL must have that type. Call it before the first rows.
    ///
    /// # Errors
    /// As `ALTER TABLE`.
    pub async fn replace_columns(
        &mut self,
        mut dropped: Vec<String>,
        added: Vec<Field>,
    ) -> Result<(), Error> {
        let mut changes = Vec::new();
        for field in added {
            let old = dropped.iter().position(|it| it.to_lowercase() == field.name.to_lowercase());
            let Some(old) = old else {
                changes.push(SchemaChange::Add(field));
                continue;
            };
            // As a new column of the same name, it would be NULL after a `RESTORE TABLE`.
            let sql_type = sql_type(&field.data_type).ok_or_else(|| {
                let Field { name, data_type, .. } = &field;
                let what = format!("changing column {name:?} to {data_type}; drop it first");
                super::define::unsupported(&what)
            })?;
            // Only a replacement drops columns, so there are no rows.
            let parts =
                [Fragment::name(&self.name), Fragment::name(&dropped.remove(old)), sql_type];
            let sql = compose("ALTER TABLE {} ALTER COLUMN {} TYPE {} USING NULL", parts);
            self.transaction.execute_prepared(&sql.into()).await?;
        }
        // A table has at least one column at all times.
        if dropped.len() == self.target()?.schema.fields.len() {
            let name = format!("c{:x}", self.transaction.executor.cx.draw_id());
            changes.push(SchemaChange::Drop { column: name.clone() });
            let field = Field { id: FieldId(0), name, data_type: DataType::Utf8, nullable: true };
            self.transaction.evolve(&self.name, vec![SchemaChange::Add(field)]).await?;
        }
        if !dropped.is_empty() {
            // A generated column follows those that it reads.
            let drop = |it: &String| compose("DROP COLUMN {}", [Fragment::name(it)]);
            let parts =
                [Fragment::name(&self.name), Fragment::list(dropped.iter().rev().map(drop))];
            self.transaction.execute_prepared(&compose("ALTER TABLE {} {}", parts).into()).await?;
        }
        self.transaction.evolve(&self.name, changes).await
    }

    /// Widens columns, also in the rows so far.
    ///
    /// # Errors
    /// As `ALTER TABLE`.
    pub async fn widen(&mut self, changes: Vec<SchemaChange>) -> Result<(), Error> {
        let is_widened = |column: &String| {
            let mut all = changes.iter();
            all.any(|it| matches!(it, SchemaChange::Widen { column: own, .. } if own == column))
        };
        for name in [&self.name].into_iter().chain(&self.staging) {
            self.transaction.evolve(name, changes.clone()).await?;
        }
        // A condition can have another result for a wider type.
        let (target, transaction) = (self.target()?, &mut self.transaction);
        let mut checks = catalog::constraints(&transaction.catalog(), target.record.dataset)?;
        checks.retain(|it| {
            matches!(it.kind, ConstraintKind::Check(_)) && it.columns.iter().any(is_widened)
        });
        if checks.is_empty() {
            return Ok(());
        }
        transaction.depend_on(target.record.dataset)?;
        transaction
            .executor
            .tables
            .verify(&target, checks, transaction.at, &transaction.pending)
            .await
    }

    /// Adds rows. All batches must have the same columns.
    ///
    /// # Errors
    /// If they do not fit the table.
    pub async fn push(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        if self.origin.rows == 0 {
            let mut own = self.target()?.schema;
            own.fields.retain(|it| rows.column_by_name(&it.name).is_some());
            self.origin.personal = personal::detect(&own, rows);
        }
        self.origin.rows += rows.num_rows() as u64;
        self.transaction.advance(rows.num_rows(), false).await?;
        if self.mode != LoadMode::Upsert {
            return self.transaction.append_with_defaults(&self.name, rows).await;
        }
        let staging = match &self.staging {
            Some(name) => name,
            None => {
                let name =
                    format!("{TEMPORARY_SCHEMA}.l{:x}", self.transaction.executor.cx.draw_id());
                self.transaction.create_table(&name, rows.schema_ref())?;
                self.staging.insert(name)
            }
        };
        self.transaction.append(staging, rows)
    }

    /// Makes all changes visible at one index.
    ///
    /// # Errors
    /// As [`Transaction::commit`].
    pub async fn finish(mut self) -> Result<Loaded, Error> {
        match (self.staging.take(), self.updated.take()) {
            (Some(staging), Some(updated)) => Box::pin(self.merge(&staging, &updated)).await?,
            (Some(staging), None) => Box::pin(self.upsert(&staging)).await?,
            (None, _) => {}
        }
        let (target, tables) = (self.target()?, self.transaction.executor.tables.clone());
        let dataset = target.record.dataset;
        self.transaction.reads.add_expected(&self.caller, dataset);
        let last_steps = vec![Step::Lineage(dataset, self.origin.clone())];
        let committed =
            self.transaction.finish(WriteSet { last_steps, ..Default::default() }).await;
        let (index, rows) = match committed {
            Ok(index) => (index, self.origin.rows),
            Err(error @ Error::Rejected(Rejection::SequenceConflict { .. })) => {
                tables.repeated_load(&self.caller, &self.name, &self.origin).await?.ok_or(error)?
            }
            Err(error) => return Err(Box::pin(self.transaction.explain_conflict(error)).await),
        };
        let stored = tables.proposer.current_target(&self.name, Some(index), index);
        tables.loaded(&stored.unwrap_or(target), index, rows)
    }

    async fn upsert(&mut self, staging: &str) -> Result<(), Error> {
        let (target, rows) = (self.target()?, self.staged(staging)?.1);
        let (tables, seen) = (self.transaction.executor.tables.clone(), self.transaction.seen());
        let own = target.clone();
        let complete = move |rows| ready(tables.with_defaults(&own, &seen, rows).map(|it| it.0));
        let rows = read_batches(rows).and_then(complete).try_flatten();
        let checked = self.transaction.row_check(&target)?.stream(rows.boxed());
        let rows = self.transaction.collect_checked(checked).await?;
        self.transaction.upsert(&target, rows).await.map(drop)
    }

    async fn merge(&mut self, staging: &str, updated: &[String]) -> Result<(), Error> {
        let (target, (mut schema, rows)) = (self.target()?, self.staged(staging)?);
        let (dataset, transaction) = (target.record.dataset, &mut self.transaction);
        // Unless the key is enforced, `MERGE` would add a new one twice, or beside another write's.
        schema.key_columns = target.schema.key_columns;
        let keys = transaction.executor.tables.key_list(&schema, &rows).await?;
        keys.check_upsert().await?;
        transaction.depend_on_keys(dataset, &keys).await?;

        let mut given = Vec::from_iter(schema.fields.iter().map(|it| it.name.clone()));
        let generated = catalog::generated_columns(&transaction.catalog(), dataset)?;
        given.retain(|it| !generated.contains(it));
        let name = |it: &String| Fragment::name(it);
        let new = |it: &String| compose("s.{}", [name(it)]);
        let same = |it: &String| compose("t.{} = {}", [name(it), new(it)]);
        let set = Fragment::list(updated.iter().map(|it| compose("{} = {}", [name(it), new(it)])));
        let matched =
            (!updated.is_empty()).then(|| compose("WHEN MATCHED THEN UPDATE SET {}", [set]));
        let sql = compose(
            "MERGE INTO {} t USING {} s ON {} {} \
             WHEN NOT MATCHED THEN INSERT ({}) OVERRIDING SYSTEM VALUE VALUES ({})",
            [
                name(&self.name),
                Fragment::name(staging),
                Fragment::join(" AND ", schema.key_columns.iter().map(same)),
                matched.unwrap_or_default(),
                Fragment::list(given.iter().map(name)),
                Fragment::list(given.iter().map(new)),
            ],
        );
        transaction.execute_prepared(&sql.into()).await.map(drop)
    }

    /// Returns the columns and the rows of the temporary table.
    fn staged(&self, staging: &str) -> Result<(Schema, Spool), Error> {
        let Target { record, schema } = self.transaction.target(staging)?;
        let rows = self.transaction.pending.of(record.dataset).map(|it| it.rows.clone());
        Ok((schema, rows.unwrap_or_default()))
    }

    fn target(&self) -> Result<Target, Error> {
        self.transaction.target(&self.name)
    }
}

/// Returns a type as SQL declares it, if it can.
fn sql_type(of: &DataType) -> Option<Fragment> {
    let name = match of {
        DataType::Boolean => "BOOLEAN",
        DataType::Int8 => "TINYINT",
        DataType::Int16 => "SMALLINT",
        DataType::Int32 => "INT",
        DataType::Int64 => "BIGINT",
        DataType::UInt8 => "TINYINT UNSIGNED",
        DataType::UInt16 => "SMALLINT UNSIGNED",
        DataType::UInt32 => "INT UNSIGNED",
        DataType::UInt64 => "BIGINT UNSIGNED",
        DataType::Float32 => "REAL",
        DataType::Float64 => "DOUBLE PRECISION",
        DataType::Utf8 => "TEXT",
        DataType::Formatted(format) => format.name(),
        DataType::Binary => "BYTEA",
        DataType::Date32 => "DATE",
        DataType::Time64Microsecond => "TIME",
        DataType::Duration(TimeUnit::Microsecond) => "INTERVAL",
        DataType::Decimal128(digits, scale) => {
            let size = [*digits, u8::try_from(*scale).ok()?].map(Fragment::number);
            return Some(compose("DECIMAL({}, {})", size));
        }
        DataType::Timestamp(unit, zone) => {
            let digits: u8 = match unit {
                TimeUnit::Second => 0,
                TimeUnit::Millisecond => 3,
                TimeUnit::Microsecond => 6,
                TimeUnit::Nanosecond => 9,
            };
            let template = if zone.is_some() { "TIMESTAMPTZ({})" } else { "TIMESTAMP({})" };
            return Some(compose(template, [Fragment::number(digits)]));
        }
        DataType::Vector(size) => return Some(compose("vector({})", [Fragment::number(*size)])),
        DataType::List(item) => return Some(compose("{}[]", [sql_type(&item.data_type)?])),
        DataType::Duration(_) | DataType::FixedSizeBinary(_) | DataType::Struct(_) => return None,
    };
    Some(compose(name, []))
}
