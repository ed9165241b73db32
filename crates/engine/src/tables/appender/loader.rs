//! Loads: appends, upserts and replacements that record their lineage in the entry of their rows.

use alluvium_state_machine::catalog;
use alluvium_types::{
    Append, Command, LogIndex, Origin, OriginKind, PersonalKind, RowSource, Step, Transaction,
    Upsert,
};
use arrow::record_batch::RecordBatch;

use super::Appender;
use crate::api::Caller;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::personal;
use crate::tables::upload::Upload;

/// Characters of a source that lineage keeps.
const SOURCE_CHARS_MAX: usize = 2_048;

/// What a load does with the rows that the table already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoadMode {
    /// Keeps them.
    Append,
    /// Replaces those with the keys of new rows.
    Upsert,
    /// Replaces all of them. They stay readable with `AS OF`.
    Replace,
}

/// The result of a load or import.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loaded {
    /// Readers at this index or above see the rows.
    pub index: LogIndex,
    /// The number of rows.
    pub rows: u64,
    /// The table's columns that look like personal data.
    pub personal: Vec<(String, PersonalKind)>,
    /// A statement that creates a view with those columns redacted, if there are any.
    pub suggested_view: Option<String>,
}

/// Collects batches that become visible atomically, with a row in `system.lineage`. Dropping it
/// unfinished discards them.
#[derive(Debug)]
pub struct Loader {
    appender: Appender,
    mode: LoadMode,
    origin: Origin,
}

impl Tables {
    pub(crate) fn loader(
        &self,
        caller: Caller,
        name: &str,
        mode: LoadMode,
        source: &str,
    ) -> Loader {
        let source = source.chars().take(SOURCE_CHARS_MAX).collect();
        let origin = Origin {
            kind: OriginKind::Load,
            source,
            position: None,
            rows: 0,
            personal: Vec::new(),
        };
        Loader { appender: self.appender(caller, name, mode == LoadMode::Upsert), mode, origin }
    }

    /// Returns the result of the load that committed at `index`.
    pub(crate) fn loaded(
        &self,
        table: &Target,
        index: LogIndex,
        rows: u64,
    ) -> Result<Loaded, Error> {
        let Target { record, schema } = table;
        let personal = catalog::personal_columns(self.cx.view(), record.dataset, schema)?;
        let view = || catalog::redacting_view(&record.name, schema, &personal);
        let suggested_view = (!personal.is_empty()).then(view);
        Ok(Loaded { index, rows, personal, suggested_view })
    }
}

impl Loader {
    /// Makes it the import of a database's snapshot.
    pub(crate) fn of_snapshot(self, position: Option<String>) -> Self {
        Self { origin: Origin { kind: OriginKind::Import, position, ..self.origin }, ..self }
    }

    /// Returns the table, with the schema that the rows must have.
    pub(crate) async fn target(&mut self) -> Result<&Target, Error> {
        self.appender.target().await
    }

    /// Adds rows.
    ///
    /// # Errors
    /// As [`Appender::push`].
    pub async fn push(&mut self, batch: RecordBatch) -> Result<(), Error> {
        self.appender.push(batch.clone()).await?;
        if self.origin.rows == 0 {
            self.origin.personal = personal::detect(&self.appender.target().await?.schema, &batch);
        }
        self.origin.rows += batch.num_rows() as u64;
        Ok(())
    }

    /// Makes all rows visible at one index. There may be none.
    ///
    /// # Errors
    /// As [`Appender::finish`]; [`Error::FormatTooOld`] for a replacement during an upgrade.
    pub async fn finish(mut self) -> Result<Loaded, Error> {
        let tables = self.appender.tables.clone();
        if self.mode == LoadMode::Replace || tables.proposer.can_record_lineage().await? {
            let caller = self.appender.caller.clone();
            return Box::pin(self.commit(&caller, None)).await;
        }
        // Until every member is upgraded, a load has no lineage.
        let target = self.appender.target().await?.clone();
        let index = match self.origin.rows {
            0 => tables.cx.applied(),
            _ => Box::pin(self.appender.finish()).await?.index,
        };
        tables.loaded(&target, index, self.origin.rows)
    }

    /// Commits for `caller`, with one more step in the same entry.
    pub(crate) async fn commit(self, caller: &Caller, last: Option<Step>) -> Result<Loaded, Error> {
        let Self { mut appender, mode, origin } = self;
        let parts = match appender.cut().await {
            Ok(parts) => parts,
            Err(error) => return Err(appender.confirmed_error(error).await),
        };
        Box::pin(appender.stage(parts)).await?;
        let target = appender.target().await?.clone();
        let (dataset, schema_version) = (target.record.dataset, target.record.schema_version);
        appender.upload.await_files(dataset, 0).await?;
        let (upload, parts, content_hash) = appender.upload.identity();
        let (source, rows) = (RowSource::Staged { upload, parts, content_hash }, origin.rows);
        let write = match mode {
            LoadMode::Upsert => Step::Upsert(Upsert { dataset, schema_version, source }),
            LoadMode::Append | LoadMode::Replace => {
                Step::Append(Append { dataset, schema_version, source })
            }
        };
        let steps = [
            caller.expected_index.map(|changed_at| Step::Unchanged { dataset, changed_at }),
            (mode == LoadMode::Replace).then_some(Step::Truncate(dataset)),
            (0 < parts).then_some(write),
            Some(Step::Lineage(dataset, origin)),
            last,
        ];
        let steps = steps.into_iter().flatten().collect();
        if appender.new_keys.is_some() {
            let index = Box::pin(appender.commit_unique(caller, steps)).await?;
            return appender.tables.loaded(&target, index, rows);
        }
        let command = Command::Transaction(Transaction { steps });
        let proposal = appender.tables.proposer.propose(caller, command, &[]);
        let index = Upload::commit([&mut appender.upload], proposal).await?.index;
        appender.tables.loaded(&target, index, rows)
    }
}
