//! The uncommitted changes of a transaction, laid over its snapshot.
//!
//! They never reach a cache that queries share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::{DataType, Schema as ArrowSchema, SchemaRef};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_plan::PhysicalExpr;

use alluvium_rows as rows;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{
    DatasetId, DatasetKey, DatasetName, Incarnation, LogIndex, Register, Schema, SchemaVersion,
};

use super::{DatasetAt, SharedView};
use crate::error::Error;

/// The changes of a transaction, by dataset.
#[derive(Debug, Clone, Default)]
pub struct Pending {
    made: BTreeMap<String, DatasetAt>,
    dropped: BTreeSet<DatasetKey>,
    changed: BTreeMap<DatasetKey, ChangedRows>,
    hides_files: bool,
}

/// What a transaction does to the rows of one dataset.
#[derive(Debug, Clone, Default)]
pub struct ChangedRows {
    /// Keys whose rows in the log are gone.
    pub hidden: Arc<BTreeSet<Vec<u8>>>,
    /// The predicate that found these keys, where one found them all.
    pub predicate: Option<String>,
    /// Rows that were added, and not taken away again.
    pub rows: Vec<RecordBatch>,
    /// Whether these are all rows that are seen, and none of the log is.
    pub is_all: bool,
}

impl Pending {
    /// Returns changes under which a scan sees only unsealed rows.
    #[must_use]
    pub fn without_files() -> Self {
        Self { hides_files: true, ..Self::default() }
    }

    pub(crate) fn hides_files(&self) -> bool {
        self.hides_files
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

    /// Ends a dataset, and forgets what was changed in it.
    pub fn end(&mut self, name: &str, dataset: DatasetKey) {
        self.changed.remove(&dataset);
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

    /// Adds rows, which have the dataset's columns.
    pub fn add(&mut self, dataset: DatasetKey, batch: RecordBatch) {
        if 0 < batch.num_rows() {
            self.changed.entry(dataset).or_default().rows.push(batch);
        }
    }

    /// Hides all rows with these keys, those that were added here as well. `predicate` is what found them, if one did.
    ///
    /// # Errors
    /// When the dataset has no key.
    pub fn hide(
        &mut self,
        dataset: DatasetKey,
        schema: &Schema,
        keys: BTreeSet<Vec<u8>>,
        predicate: Option<&str>,
    ) -> Result<(), Error> {
        let encoder = KeyEncoder::new(schema).map_err(Error::rows)?;
        let changed = self.changed.entry(dataset).or_default();
        for batch in std::mem::take(&mut changed.rows) {
            let left = without(&encoder, &batch, &keys).map_err(Error::rows)?;
            let left = filter_record_batch(&batch, &left);
            let left = left.map_err(|error| Error::rows(rows::Error::from(error)))?;
            if 0 < left.num_rows() {
                changed.rows.push(left);
            }
        }
        if dataset.incarnation != Incarnation::UNMADE && !keys.is_empty() {
            let is_first = changed.hidden.is_empty();
            changed.predicate = predicate.filter(|_| is_first).map(str::to_owned);
            Arc::make_mut(&mut changed.hidden).extend(keys);
        }
        Ok(())
    }

    /// Returns what a question sees that is asked of these rows of a dataset, and of nothing else.
    #[must_use]
    pub fn showing(&self, dataset: DatasetKey, rows: Vec<RecordBatch>) -> Self {
        let only = ChangedRows { rows, is_all: true, ..ChangedRows::default() };
        let (made, dropped) = (self.made.clone(), self.dropped.clone());
        Self { made, dropped, changed: BTreeMap::from([(dataset, only)]), hides_files: false }
    }

    /// Returns what was changed, by dataset.
    pub fn changes(&self) -> impl Iterator<Item = (DatasetKey, &ChangedRows)> {
        self.changed.iter().map(|(dataset, changed)| (*dataset, changed))
    }

    /// Says whether nothing was changed.
    pub(crate) fn is_empty(&self) -> bool {
        self.made.is_empty()
            && self.dropped.is_empty()
            && self.changed.is_empty()
            && !self.hides_files
    }

    pub(crate) fn of(&self, dataset: DatasetKey) -> Option<&ChangedRows> {
        self.changed.get(&dataset)
    }

    /// Finds a dataset by its exact name, as the transaction sees it.
    pub(crate) fn find(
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

    /// Returns what a name stands for, also where the rest of that is pruned.
    pub(crate) fn key_of(
        &self,
        view: &SharedView,
        name: &str,
        at: LogIndex,
    ) -> Result<Option<DatasetKey>, Error> {
        if let Some(made) = self.made.get(name) {
            return Ok(Some(made.key()));
        }
        let Ok(name) = name.parse::<DatasetName>() else { return Ok(None) };
        let found = catalog::key_of(view.as_ref(), &name, at)?;
        Ok(found.filter(|found| !self.dropped.contains(found)))
    }

    /// Returns the names of all datasets, as the transaction sees them.
    pub(crate) fn names(&self, view: &SharedView, at: LogIndex) -> Result<Vec<String>, Error> {
        let mut names = catalog::names(view.as_ref(), at)?;
        names.retain(|(_, dataset)| !self.dropped.contains(dataset));
        let named = names.into_iter().map(|(name, _)| name);
        Ok(named.chain(self.made.keys().cloned()).collect())
    }

    /// Returns all datasets, as the transaction sees them.
    pub(crate) fn list(
        &self,
        view: &SharedView,
        at: LogIndex,
    ) -> Result<Vec<DatasetRecord>, Error> {
        let mut records = catalog::list(view.as_ref(), at)?;
        records.retain(|record| !self.dropped.contains(&record.dataset));
        records.extend(self.made.values().map(|made| made.record.clone()));
        Ok(records)
    }

    /// Returns one of [`Pending::list`] with its columns.
    pub(crate) fn read(
        &self,
        view: &SharedView,
        record: DatasetRecord,
        at: LogIndex,
    ) -> Result<DatasetAt, Error> {
        match record.dataset.incarnation == Incarnation::UNMADE {
            true => Ok(self.made[record.name.as_str()].clone()),
            false => DatasetAt::of(view, record, at),
        }
    }
}

/// Says of each row whether its key is none of `keys`.
fn without(
    encoder: &KeyEncoder,
    batch: &RecordBatch,
    keys: &BTreeSet<Vec<u8>>,
) -> Result<BooleanArray, rows::Error> {
    let mut left = Vec::with_capacity(batch.num_rows());
    encoder.encode_rows(batch, |_, key| {
        left.push(!keys.contains(key));
        Ok(())
    })?;
    Ok(BooleanArray::from(left))
}

/// True for rows whose key a transaction did not hide.
pub(crate) struct NotHidden {
    encoder: KeyEncoder,
    hidden: Arc<BTreeSet<Vec<u8>>>,
    /// The key columns, as expressions: whoever moves columns changes them.
    columns: Vec<Arc<dyn PhysicalExpr>>,
    schema: SchemaRef,
}

impl NotHidden {
    /// Returns the condition over a dataset's key columns, which stand at `columns`.
    pub(crate) fn new(
        dataset: &DatasetAt,
        hidden: &Arc<BTreeSet<Vec<u8>>>,
        columns: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Self, Error> {
        let encoder = KeyEncoder::new(&dataset.schema);
        let encoder = encoder.map_err(Error::rows)?;
        let field = |field: &alluvium_types::Field| {
            let found = dataset.arrow.field_with_name(&field.name);
            found.expect("a key column is a column").clone()
        };
        let schema = ArrowSchema::new(encoder.columns().iter().map(field).collect::<Vec<_>>());
        Ok(Self { encoder, hidden: Arc::clone(hidden), columns, schema: Arc::new(schema) })
    }
}

impl fmt::Debug for NotHidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NotHidden")
    }
}

impl fmt::Display for NotHidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key not among {} deleted by this transaction", self.hidden.len())
    }
}

impl PartialEq for NotHidden {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.hidden, &other.hidden) && self.columns == other.columns
    }
}

impl Eq for NotHidden {}

impl std::hash::Hash for NotHidden {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.columns.hash(state);
    }
}

impl PhysicalExpr for NotHidden {
    fn data_type(&self, _input: &ArrowSchema) -> PlanResult<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, _input: &ArrowSchema) -> PlanResult<bool> {
        Ok(false)
    }

    fn evaluate(&self, batch: &RecordBatch) -> PlanResult<ColumnarValue> {
        let values = self.columns.iter().map(|column| {
            column.evaluate(batch).and_then(|value| value.into_array(batch.num_rows()))
        });
        let values = values.collect::<PlanResult<Vec<ArrayRef>>>()?;
        let keys = RecordBatch::try_new(Arc::clone(&self.schema), values)?;
        let left = without(&self.encoder, &keys, &self.hidden);
        let left = left.map_err(Error::rows)?;
        Ok(ColumnarValue::Array(Arc::new(left)))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        self.columns.iter().collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        columns: Vec<Arc<dyn PhysicalExpr>>,
    ) -> PlanResult<Arc<dyn PhysicalExpr>> {
        let (encoder, hidden) = (self.encoder.clone(), Arc::clone(&self.hidden));
        Ok(Arc::new(Self { encoder, hidden, columns, schema: Arc::clone(&self.schema) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
