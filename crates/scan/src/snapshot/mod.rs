//! A table's metadata as of one log index. Planning reads nothing else.
//!
//! A read that an expiry overtakes fails; see [`RetentionGuard`].

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Field, FieldRef, Schema as ArrowSchema, SchemaRef};
use arrow::error::ArrowError;
use uncommitted::Pending;

use alluvium_rows as rows;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::FileList;
use alluvium_state_machine::record::{DatasetRecord, DeltaRecord, FileRecord};
use alluvium_state_machine::{Table, View, ViewError, catalog};
use alluvium_types::{
    DataType, DatasetKey, DatasetName, FileId, Footing, LogIndex, Object, Schema, SchemaVersion,
    TextFormat,
};

pub mod effects;
pub(crate) mod not_hidden;
pub mod pruning;
pub mod uncommitted;

/// The metadata, shared.
pub type SharedView = Arc<dyn View + Send + Sync>;

/// A dataset as it was at an index.
#[derive(Debug, Clone)]
pub struct DatasetAt {
    /// Its record at the index.
    pub record: DatasetRecord,
    /// Its columns at the index.
    pub schema: Schema,
    /// The same for Arrow.
    pub arrow: SchemaRef,
    /// The same with the hidden index column last.
    pub(crate) arrow_with_index: SchemaRef,
    /// The index.
    pub at: LogIndex,
}

/// Where the rows of a dataset are at an index.
pub struct Contents {
    pub files: Arc<FileList>,
    pub deltas: Vec<(LogIndex, DeltaRecord)>,
}

impl DatasetAt {
    /// Finds a dataset by its exact name.
    pub fn find(view: &SharedView, name: &str, at: LogIndex) -> Result<Option<Self>, Error> {
        // A word that cannot be a dataset's name names none.
        let Ok(name) = name.parse::<DatasetName>() else { return Ok(None) };
        match catalog::find(view.as_ref(), &name, at)? {
            Some(record) => Self::of(view, record, at).map(Some),
            None => Ok(None),
        }
    }

    /// Reads the rest of a dataset whose record is known.
    pub fn of(view: &SharedView, record: DatasetRecord, at: LogIndex) -> Result<Self, Error> {
        let (key, version) = (record.dataset, record.schema_version);
        let read = |view: &dyn View| Ok(catalog::schema(view, key, version, at)?);
        let schema =
            RetentionGuard { view, dataset: key, name: record.name.as_str(), at }.guard(read)?;
        Ok(Self::with_schema(record, schema, at))
    }

    /// Returns a dataset of which everything is known.
    pub fn with_schema(record: DatasetRecord, schema: Schema, at: LogIndex) -> Self {
        let arrow = without_ids(&rows::to_arrow(&schema));
        let arrow_with_index = rows::schema::with_index(&arrow);
        Self { record, schema, arrow, arrow_with_index, at }
    }

    /// Reads something about the dataset that expire may prune under a running query.
    pub fn guard<T>(
        &self,
        view: &SharedView,
        read: impl FnOnce(&dyn View) -> Result<T, Error>,
    ) -> Result<T, Error> {
        RetentionGuard { view, dataset: self.key(), name: self.name(), at: self.at }.guard(read)
    }

    /// Returns the format of a column's text, which its Arrow field does not have.
    pub fn format_of(&self, column: &str) -> Option<TextFormat> {
        let DataType::Formatted(format) = self.schema.field(column)?.data_type else { return None };
        Some(format)
    }

    /// Returns the declared types of its columns.
    pub fn declared_types(
        &self,
        view: &SharedView,
        pending: &Pending,
    ) -> Result<BTreeMap<String, String>, Error> {
        let (view, key) = (view.as_ref(), self.key());
        if let Some(bound) = pending.declared_types.get(&key) {
            return Ok(bound.clone());
        }
        let declared = catalog::declared_types(view, &Object::Dataset(key))?;
        let is_newer =
            |it: &DatasetRecord| !it.dropped && self.record.schema_version < it.schema_version;
        if !catalog::dataset(view, key, LogIndex::MAX)?.is_some_and(|it| is_newer(&it)) {
            return Ok(declared);
        }
        let then = catalog::definition(view, key, self.at)?;
        Ok(then.map_or(declared, |it| it.properties.declared_types))
    }

    /// Returns the place of the column that `*` leaves out: the positions of events.
    pub fn hidden_column(&self, view: &SharedView) -> Result<Option<usize>, Error> {
        Ok(catalog::position_column(view.as_ref(), self.key(), &self.schema)?.map(|it| it.0))
    }

    /// Returns its columns, in any types, without the internal ones of a materialized view.
    pub fn shown(&self, columns: &SchemaRef) -> SchemaRef {
        match self.schema.is_materialized_view() {
            true => Arc::new(ArrowSchema::new(
                columns.fields()[..self.schema.shown_fields().len()].to_vec(),
            )),
            false => Arc::clone(columns),
        }
    }

    /// Returns the dataset's identity.
    pub fn key(&self) -> DatasetKey {
        self.record.dataset
    }

    /// Returns the dataset's name.
    pub fn name(&self) -> &str {
        self.record.name.as_str()
    }

    /// Returns what a view over it stands on.
    pub fn footing(&self) -> Footing {
        let (dataset, schema_version) = (self.key(), self.record.schema_version);
        Footing { views: Vec::new(), dataset, schema_version }
    }

    /// Returns whether a column is a `uuid`, `json` or `jsonb`. Only a whole plan knows that.
    pub fn has_formats(&self) -> bool {
        self.schema.fields.iter().any(|field| matches!(field.data_type, DataType::Formatted(_)))
    }

    /// Says whether tombstones can name its rows.
    pub fn is_keyed(&self) -> bool {
        !self.schema.key_columns.is_empty()
    }

    /// Returns the files and the deltas that readers at the index use.
    pub fn contents(&self, view: &SharedView) -> Result<Contents, Error> {
        self.guard(view, |view| {
            let files = catalog::file_list(view, self.key(), self.at)?;
            let deltas = catalog::deltas_beside(view, self.key(), &files.planned(), self.at)?;
            Ok(Contents { files, deltas })
        })
    }

    /// Returns the whole records of some of its files, with which they can be read.
    pub fn records(
        &self,
        view: &SharedView,
        files: impl IntoIterator<Item = FileId>,
    ) -> Result<Vec<FileRecord>, Error> {
        self.guard(view, |view| {
            // An erasure removes a file that had only erased rows, also from the past.
            let read = |file| catalog::file(view, self.key(), file, self.at).transpose();
            Ok(files.into_iter().filter_map(read).collect::<Result<_, _>>()?)
        })
    }

    /// Returns an earlier schema of the dataset.
    pub fn schema_version(
        &self,
        view: &SharedView,
        version: SchemaVersion,
    ) -> Result<Schema, Error> {
        if version == self.record.schema_version {
            return Ok(self.schema.clone());
        }
        // Only a drop prunes a schema, so one that is found is right whatever the floor is.
        catalog::schema(view.as_ref(), self.key(), version, self.at)
            .or_else(|error| self.guard(view, |_| Err(error.into())))
    }

    /// Returns the first tombstone above `after` that was made by the index.
    pub(crate) fn tombstone_after(
        &self,
        view: &SharedView,
        after: LogIndex,
    ) -> Result<Option<LogIndex>, Error> {
        let read =
            |view: &dyn View| Ok(catalog::tombstone_after(view, self.key(), after, self.at)?);
        self.guard(view, read)
    }
}

/// Returns columns without the ids that they have in files: two columns that differ in nothing else can be one of a `UNION`.
pub fn without_ids(schema: &SchemaRef) -> SchemaRef {
    let plain =
        |field: &FieldRef| Field::new(field.name(), field.data_type().clone(), field.is_nullable());
    Arc::new(ArrowSchema::new(schema.fields().iter().map(plain).collect::<Vec<_>>()))
}

/// Returns the same rows under the columns that a query sees.
pub fn with_schema(schema: &SchemaRef, batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), batch.columns().to_vec(), &rows)
}

/// What a read of one dataset at one index is guarded with.
#[derive(Clone, Copy)]
pub struct RetentionGuard<'a> {
    pub view: &'a SharedView,
    pub dataset: DatasetKey,
    pub name: &'a str,
    pub at: LogIndex,
}

impl RetentionGuard<'_> {
    /// Reads, and refuses what was read when the floor is above the index by then.
    ///
    /// Invariant: the floor is read after the rest. Expire moves it in the batch that prunes, so a floor that
    /// is not above the index proves that nothing was missing from the read before it; a floor read first
    /// proves nothing.
    pub fn guard<T>(self, read: impl FnOnce(&dyn View) -> Result<T, Error>) -> Result<T, Error> {
        // What is pruned can make the read fail too, so its error waits for the floor.
        let found = read(self.view.as_ref());
        self.check()?;
        found
    }

    fn check(self) -> Result<(), Error> {
        let latest = catalog::dataset(self.view.as_ref(), self.dataset, LogIndex::MAX)?;
        // A dropped dataset keeps its last record, with a floor above everything in it.
        let latest = latest.ok_or(ViewError::Dangling { table: Table::Dataset })?;
        if self.at < latest.floor {
            let dataset = self.name.to_owned();
            return Err(Error::BelowFloor { dataset, asked: self.at, floor: latest.floor });
        }
        Ok(())
    }
}
