//! The uncommitted changes of a transaction, laid over its snapshot.
//!
//! They never reach a cache that queries share.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash as _, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;

use alluvium_rows as rows;
use alluvium_rows::KeyEncoder;
use alluvium_semantics::error::Error;
use alluvium_semantics::mode::{Distribution, SqlMode};
use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{Preview, catalog};
use alluvium_state_machine::{Previewed, View};
use alluvium_types::DatasetOptions;
use alluvium_types::{
    DatasetId, DatasetKey, DatasetName, FileId, Incarnation, LogIndex, Register, Schema,
    SchemaVersion, SequenceId,
};

use super::effects::{Counter, Effects, ViewWaits};
use super::{DatasetAt, SharedView};
use crate::spill::spool::Spool;

/// The changes of a transaction, by dataset.
#[derive(Debug, Clone, Default)]
pub struct Pending {
    /// Tables that exist only here, such as the rows that `RETURNING` reads.
    made: BTreeMap<String, DatasetAt>,
    /// The declared types of their columns.
    pub(super) declared_types: BTreeMap<DatasetKey, BTreeMap<String, String>>,
    dropped: BTreeSet<DatasetKey>,
    changed: BTreeMap<DatasetKey, ChangedRows>,
    /// What is scanned of one table, or without one of all.
    only: Option<(Option<DatasetKey>, Part)>,
    /// The changes of the catalog.
    pub catalog: Arc<Preview>,
    /// How names are resolved.
    pub names: Arc<SessionNames>,
    /// What `now()` returns, in milliseconds since 1970; by default the start of the statement.
    pub now_ms: Option<u64>,
    /// The session's time zone, as [`SqlMode::zone`].
    pub zone: Option<Arc<str>>,
    /// The session's `DateStyle` and `extra_float_digits`.
    pub style: alluvium_semantics::mode::TextStyle,
    /// The session's setting `distributed`; by default the node's.
    pub distribution: Option<Distribution>,
    /// The sequences whose positions the log does not have yet.
    pub counters: BTreeMap<SequenceId, Counter>,
    /// Without it, the functions of sequences and locks are refused.
    pub effects: Option<Arc<dyn Effects>>,
    /// Whether the rows are those of a `COPY`, which may have values for identity columns.
    pub is_copy: bool,
    /// Whether a table has the log index of each row as its last column. Its rows must be committed,
    /// and its scan must have no filter.
    pub shows_row_indexes: bool,
    /// Without it, `wait_for_view` is refused.
    pub view_waits: Option<Arc<ViewWaits>>,
}

/// The columns of an intermediate result: see [`Pending::bind`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundColumns {
    /// How its rows are stored.
    pub schema: Schema,
    /// By column name.
    pub declared_types: BTreeMap<String, String>,
}

/// A table for the rows that pass from one query of a statement to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntermediateTable {
    /// The name to [bind](Pending::bind) it to.
    pub name: String,
    /// Its columns.
    pub columns: BoundColumns,
}

/// What the names of tables and of settings mean in a session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionNames {
    /// The schemas in which unqualified names are looked up; `None` is `public` alone.
    pub search_path: Option<Vec<String>>,
    /// The database that the client connected to, which is another name of the only one.
    pub database: Option<String>,
    /// What `current_setting` returns, also in a write or a view, by lowercase name.
    pub settings: Option<Arc<BTreeMap<String, String>>>,
}

/// A part of a table's rows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Part {
    /// Those of one data file.
    File(FileId),
    /// Those that are committed and in no data file.
    Unsealed,
    /// Those that the transaction has added.
    Uncommitted,
    /// Those of some encoded keys, or of too many to look up. A scan may return others, too.
    Keys(Option<Vec<Vec<u8>>>),
    /// Those with some values in the columns of a constraint. A scan may return others, too.
    Values {
        /// The columns, in the order of the constraint.
        columns: Vec<String>,
        /// They are distinct, and encoded as keys are.
        values: Vec<Vec<u8>>,
    },
}

impl Part {
    /// The most keys that are looked up.
    pub const KEYS_MAX: usize = 256;

    /// Returns the part with the rows of distinct keys.
    #[must_use]
    pub fn keys(keys: &[Vec<u8>]) -> Self {
        Self::Keys((keys.len() <= Self::KEYS_MAX).then(|| keys.to_vec()))
    }

    /// Returns whether a scan may ignore it.
    pub(crate) fn is_hint(&self) -> bool {
        matches!(self, Self::Keys(_) | Self::Values { .. })
    }
}

/// What a transaction does to the rows of one dataset.
#[derive(Debug, Clone, Default)]
pub struct ChangedRows {
    /// Keys whose rows in the log are gone.
    pub hidden: Arc<BTreeSet<Vec<u8>>>,
    /// The predicate that found these keys, where one found them all.
    pub predicate: Option<String>,
    /// Rows that were added, and not taken away again.
    pub rows: Spool,
    /// Whether these are all rows that are seen, and none of the log is.
    pub is_all: bool,
    /// The data files that the table loses.
    pub removed: BTreeSet<FileId>,
    /// Whether those include the seals of all rows that are unsealed in the snapshot.
    pub loses_unsealed: bool,
    /// Whether `rows` has the unchanged ones among those that the table loses.
    pub is_copied: bool,
}

impl ChangedRows {
    /// Returns whether the table loses rows other than by their keys.
    #[must_use]
    pub fn loses_files(&self) -> bool {
        self.is_all || !self.removed.is_empty()
    }

    /// Returns whether nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hidden.is_empty() && self.rows.is_empty() && !self.loses_files()
    }
}

impl Pending {
    /// Returns the mode of a statement that sees these changes.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn mode(&self, view: &dyn View) -> Result<SqlMode, Error> {
        let dialect = catalog::dialect(&Previewed::new(view, self.catalog.as_ref()))?;
        Ok(SqlMode::new(dialect, self.zone.clone(), self.style))
    }

    /// Returns changes under which a scan sees only unsealed rows.
    #[must_use]
    pub fn without_files() -> Self {
        Self { only: Some((None, Part::Unsealed)), ..Self::default() }
    }

    /// Returns the same changes, under which a scan of a table sees one part of it.
    #[must_use]
    pub fn restricted(&self, dataset: DatasetKey, part: Part) -> Self {
        Self { only: Some((Some(dataset), part)), ..self.clone() }
    }

    /// Returns whether it is [`Self::restricted`] to a part of this table, as no client's query is.
    pub(crate) fn is_restricted(&self, dataset: DatasetKey) -> bool {
        matches!(self.only, Some((Some(table), _)) if table == dataset)
    }

    /// Returns the part of a table that is scanned, unless all of it is.
    pub fn part_of(&self, dataset: DatasetKey) -> Option<&Part> {
        let (table, part) = self.only.as_ref()?;
        table.is_none_or(|table| table == dataset).then_some(part)
    }

    /// Returns whether a scan reads a data file.
    pub fn shows_file(&self, dataset: DatasetKey, file: FileId) -> bool {
        let is_wanted = match self.part_of(dataset) {
            None | Some(Part::Keys(_) | Part::Values { .. }) => true,
            Some(Part::File(only)) => *only == file,
            Some(Part::Unsealed | Part::Uncommitted) => false,
        };
        is_wanted && !self.of(dataset).is_some_and(|changed| changed.removed.contains(&file))
    }

    /// Returns the changes of a table's rows, to add to them.
    pub fn of_mut(&mut self, dataset: DatasetKey) -> &mut ChangedRows {
        self.changed.entry(dataset).or_default()
    }

    /// Removes all committed rows of a table, and keeps those that were added here.
    pub fn remove_committed(&mut self, dataset: DatasetKey) {
        let rows = self.take_rows(dataset);
        let is_all = dataset.incarnation != Incarnation::UNMADE;
        self.changed.insert(dataset, ChangedRows { rows, is_all, ..ChangedRows::default() });
    }

    /// Removes and returns the rows that were added to a table.
    pub fn take_rows(&mut self, dataset: DatasetKey) -> Spool {
        self.changed.get_mut(&dataset).map(|it| std::mem::take(&mut it.rows)).unwrap_or_default()
    }

    /// Forgets the changes of a table's rows.
    pub fn forget(&mut self, dataset: DatasetKey) {
        self.changed.remove(&dataset);
    }

    /// Adds a dataset; it has no identity of its own yet.
    pub fn make(&mut self, register: &Register, at: LogIndex) -> DatasetKey {
        let dataset =
            DatasetKey { id: DatasetId::of(&register.name), incarnation: Incarnation::UNMADE };
        let record = DatasetRecord {
            dataset,
            name: register.name.clone(),
            fingerprint: 0,
            schema_version: SchemaVersion(1),
            next_field: 1,
            bucket: register.bucket.clone(),
            options: register.options.clone(),
            registered_at_ms: 0,
            floor: LogIndex(0),
            dropped: false,
        };
        let made = DatasetAt::with_schema(record, register.schema.clone(), at);
        self.made.insert(register.name.to_string(), made);
        dataset
    }

    /// Makes rows readable as a table without a key, for one statement.
    ///
    /// # Panics
    /// If the name is not that of a table.
    pub fn bind(&mut self, name: &str, columns: BoundColumns, at: LogIndex, rows: Spool) {
        let BoundColumns { schema, declared_types } = columns;
        let (name, bucket) =
            (name.parse().expect("a table's name"), "local".parse().expect("a bucket's name"));
        let schema = Schema { key_columns: Vec::new(), ..schema };
        let dataset =
            self.make(&Register { name, schema, bucket, options: DatasetOptions::standard() }, at);
        self.of_mut(dataset).rows = rows;
        self.declared_types.insert(dataset, declared_types);
    }

    /// Replaces the changes of one table's rows by those that `other` has.
    pub fn adopt(&mut self, dataset: DatasetKey, other: &Self) {
        self.forget(dataset);
        self.changed.extend(other.changed.get(&dataset).map(|it| (dataset, it.clone())));
    }

    /// Ends a dataset, and forgets what was changed in it.
    pub fn end(&mut self, name: &str, dataset: DatasetKey) {
        self.forget(dataset);
        match dataset.incarnation == Incarnation::UNMADE {
            true => drop(self.made.remove(name)),
            false => drop(self.dropped.insert(dataset)),
        }
    }

    /// Returns the record and the columns of a dataset that the transaction made.
    #[must_use]
    pub fn made(&self, name: &str) -> Option<(&DatasetRecord, &Schema)> {
        self.made.get(name).map(|made| (&made.record, &made.schema))
    }

    /// Hides all rows with these keys, those that were added here as well. `predicate` is what found them, if one did.
    ///
    /// # Errors
    /// When the dataset has no key, or a spill file fails.
    pub fn hide(
        &mut self,
        dataset: DatasetKey,
        schema: &Schema,
        keys: BTreeSet<Vec<u8>>,
        predicate: Option<&str>,
    ) -> Result<(), Error> {
        let encoder = KeyEncoder::new(schema).map_err(Error::rows)?;
        let changed = self.changed.entry(dataset).or_default();
        if !keys.is_empty() {
            changed.rows = changed.rows.map(|batch| {
                Ok(filter_record_batch(
                    batch,
                    &without(&encoder, batch, |key| keys.contains(key))?,
                )?)
            })?;
        }
        if dataset.incarnation != Incarnation::UNMADE && !changed.is_all && !keys.is_empty() {
            let is_first = changed.hidden.is_empty();
            changed.predicate = predicate.filter(|_| is_first).map(str::to_owned);
            Arc::make_mut(&mut changed.hidden).extend(keys);
        }
        Ok(())
    }

    /// Returns what was changed, by dataset.
    pub fn changes(&self) -> impl Iterator<Item = (DatasetKey, &ChangedRows)> {
        self.changed.iter().map(|(dataset, changed)| (*dataset, changed))
    }

    /// Says whether nothing was changed.
    pub fn is_empty(&self) -> bool {
        self.made.is_empty()
            && self.dropped.is_empty()
            && self.changed.is_empty()
            && self.only.is_none()
            && !self.changes_names()
    }

    /// Returns whether a name may mean another table than it does in the log.
    #[must_use]
    pub fn changes_names(&self) -> bool {
        !self.catalog.is_empty() || self.names.search_path.is_some() || !self.made.is_empty()
    }

    /// Writes what binding and planning read of it, other than its catalog and its mode.
    pub fn hash_names(&self, state: &mut impl Hasher) {
        let SessionNames { search_path, database, settings } = self.names.as_ref();
        (search_path, database, settings.is_some(), self.is_copy).hash(state);
        let only = self.only.as_ref().map(|(table, part)| {
            let columns =
                if let Part::Values { columns, .. } = part { Some(columns) } else { None };
            (table, matches!(part, Part::Keys(Some(_))), columns)
        });
        (only, &self.dropped, &self.declared_types, self.made.len()).hash(state);
        self.made.iter().for_each(|(name, table)| (name, &table.schema).hash(state));
    }

    /// Returns the changes of a table's rows.
    #[must_use]
    pub fn of(&self, dataset: DatasetKey) -> Option<&ChangedRows> {
        self.changed.get(&dataset)
    }

    /// Finds a dataset by its exact name, as the transaction sees it.
    pub fn find(
        &self,
        view: &SharedView,
        name: &str,
        at: LogIndex,
    ) -> Result<Option<DatasetAt>, Error> {
        if let Some(made) = self.made.get(name) {
            return Ok(Some(made.clone()));
        }
        let found = DatasetAt::find(view, name, at)?;
        Ok(found.filter(|found| !self.dropped.contains(&found.key())))
    }

    /// Returns the table that a name means in a read of index `at`, with the names of `now`.
    pub fn key_of(
        &self,
        view: &SharedView,
        name: &str,
        (at, now): (LogIndex, LogIndex),
    ) -> Result<Option<DatasetKey>, Error> {
        if let Some(made) = self.made.get(name) {
            return Ok(Some(made.key()));
        }
        let Ok(name) = name.parse::<DatasetName>() else { return Ok(None) };
        let found = catalog::key_as_of(view.as_ref(), &name, at, now)?;
        Ok(found.filter(|found| !self.dropped.contains(found)))
    }

    /// Returns the names of all datasets, as the transaction sees them.
    pub fn names(&self, view: &SharedView, at: LogIndex) -> Result<Vec<String>, Error> {
        let mut names = catalog::names(view.as_ref(), at)?;
        names.retain(|(_, dataset)| !self.dropped.contains(dataset));
        let named = names.into_iter().map(|(name, _)| name);
        Ok(named.chain(self.made.keys().cloned()).collect())
    }

    /// Returns all datasets, as the transaction sees them.
    pub fn list(&self, view: &SharedView, at: LogIndex) -> Result<Vec<DatasetRecord>, Error> {
        let mut records = catalog::list(view.as_ref(), at)?;
        records.retain(|record| !self.dropped.contains(&record.dataset));
        records.extend(self.made.values().map(|made| made.record.clone()));
        Ok(records)
    }

    /// Returns one of [`Pending::list`] with its columns.
    pub fn read(
        &self,
        view: &SharedView,
        record: DatasetRecord,
        at: LogIndex,
    ) -> Result<DatasetAt, Error> {
        match self.made.get(record.name.as_str()) {
            Some(made) => Ok(made.clone()),
            None => DatasetAt::of(view, record, at),
        }
    }
}

/// Returns for each row whether its key is not hidden.
pub(crate) fn without(
    encoder: &KeyEncoder,
    batch: &RecordBatch,
    is_hidden: impl Fn(&[u8]) -> bool,
) -> Result<BooleanArray, rows::Error> {
    let mut left = Vec::with_capacity(batch.num_rows());
    encoder.encode_rows(batch, |_, key| {
        left.push(!is_hidden(key));
        Ok(())
    })?;
    Ok(BooleanArray::from(left))
}
