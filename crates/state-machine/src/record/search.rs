//! The records of indexes, their trials, and search profiles.

use bincode::{Decode, Encode};

use alluvium_types::{
    DatasetKey, Field, FieldId, IndexMethod, IndexOptions, IndexParams, LogIndex, Measurement,
    Profile, Schema, Trial, TrialRequest,
};

/// An index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IndexRecord {
    /// Unique among all indexes.
    pub name: String,
    /// Tells it from an earlier index of the same name.
    pub created_at: LogIndex,
    /// Its columns, by id so that they can be renamed.
    pub columns: Vec<FieldId>,
    /// Its current options.
    pub options: IndexOptions,
    /// The parameters before each recent promotion, oldest first.
    pub previous: Vec<IndexParams>,
    /// The number of trials so far.
    pub trials: u32,
    /// The last measurement of the current parameters.
    pub measured: Option<Measurement>,
}

impl IndexRecord {
    /// Returns its method.
    #[must_use]
    pub fn method(&self) -> &IndexMethod {
        &self.options.params.method
    }

    /// Returns the column that it finds rows by, if the schema has it.
    #[must_use]
    pub fn column<'a>(&self, schema: &'a Schema) -> Option<&'a Field> {
        schema.fields.iter().find(|field| self.columns.first() == Some(&field.id))
    }

    /// As [`IndexRecord::column`], but `None` for an index that has no files.
    #[must_use]
    pub fn stored_column<'a>(&self, schema: &'a Schema) -> Option<&'a Field> {
        self.column(schema).filter(|column| self.method().has_files(&column.data_type))
    }
}

/// A trial, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TrialRecord {
    /// What was measured.
    pub trial: Trial,
    /// The entry that recorded it.
    pub index: LogIndex,
    /// The log time of that entry.
    pub at_ms: u64,
    /// The entry that last promoted it.
    pub promoted_at: Option<LogIndex>,
}

/// What users have requested of the trials of a vector index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct TuningRecord {
    /// The trials that have not run yet, oldest first.
    pub queue: Vec<TrialRequest>,
    /// The table of queries and their expected rows. It may have been dropped since.
    pub evaluation: Option<DatasetKey>,
}

/// A search profile.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ProfileRecord {
    /// Its name.
    pub name: String,
    /// Its definition.
    pub profile: Profile,
    /// True for at most one profile.
    pub is_active: bool,
}
