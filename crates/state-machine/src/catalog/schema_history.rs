//! All schema versions of a table, and the identity of its columns across them.
//!
//! A clone numbers its new columns on its own, so an id alone can mean different columns in two
//! relatives. The identity of a column is its id together with its first name.

use alluvium_types::{DataType, DatasetKey, Field, FieldId, LogIndex, Schema, SchemaVersion};
use bincode::{Decode, Encode};

use crate::record::DatasetRecord;
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// One version of a table's schema.
#[derive(Debug, Clone)]
pub struct SchemaEntry {
    /// Its number.
    pub version: SchemaVersion,
    /// The index that wrote it. A clone has written those of its source at its creation.
    pub since: LogIndex,
    /// Its columns and key.
    pub schema: Schema,
}

/// A conversion after which the values of a column are unrelated to the earlier ones. A clone
/// inherits those of its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ComputedColumn {
    /// The column.
    pub column: FieldId,
    /// The first schema version with the new values.
    pub version: SchemaVersion,
    /// The index of the conversion.
    pub at: LogIndex,
    /// False for a merge of a branch that may have made the conversion below format 15.
    pub is_certain: bool,
}

/// Returns the conversions of a table that computed a column, since format 15.
///
/// # Errors
/// A local fault.
pub fn computed_columns(
    view: &dyn View,
    table: DatasetKey,
) -> Result<Vec<ComputedColumn>, ViewError> {
    let found = record_at(view, Table::ComputedColumn, &Key::dataset(table), LogIndex::MAX)?;
    Ok(found.unwrap_or_default())
}

/// Returns the index from which [`computed_columns`] is complete; the highest one below format 15.
///
/// # Errors
/// A local fault.
pub fn recorded_since(view: &dyn View) -> Result<LogIndex, ViewError> {
    let found = record_at(view, Table::RecordedSince, &Key::empty(), LogIndex::MAX)?;
    Ok(found.unwrap_or(LogIndex::MAX))
}

/// Returns the index after which sessions record the hashes of requests; the highest one below format
/// 15.
///
/// # Errors
/// A local fault.
pub fn requests_since(view: &dyn View) -> Result<LogIndex, ViewError> {
    let found = record_at(view, Table::RecordedSince, &Key::requests_since(), LogIndex::MAX)?;
    Ok(found.unwrap_or(LogIndex::MAX))
}

/// The schema versions of a table.
#[derive(Debug, Clone)]
pub struct SchemaHistory {
    /// The root of the table's family.
    pub root: DatasetKey,
    /// The versions, oldest first. There is at least one.
    pub entries: Vec<SchemaEntry>,
}

impl SchemaHistory {
    /// Reads the versions of a table that is not purged.
    ///
    /// # Errors
    /// A local fault.
    pub fn of(view: &dyn View, table: &DatasetRecord) -> Result<Self, ViewError> {
        let (dataset, last) = (table.dataset, table.schema_version);
        let first = if last.is_provisional() { last.0 } else { 1 };
        let entry = |version| {
            let written = view.versions(Table::Schema, &Key::schema(dataset, version))?;
            let since = written.first().ok_or(ViewError::Dangling { table: Table::Schema })?.index;
            let schema = super::schema(view, dataset, version, LogIndex::MAX)?;
            Ok(SchemaEntry { version, since, schema })
        };
        let entries = (first..=last.0).map(SchemaVersion).map(entry);
        let entries = entries.collect::<Result<_, ViewError>>()?;
        Ok(Self { root: super::root_of(view, dataset)?, entries })
    }

    /// Returns the newest version.
    ///
    /// # Panics
    /// If the entries were emptied.
    #[must_use]
    pub fn present(&self) -> &SchemaEntry {
        self.entries.last().expect("a table has a schema")
    }

    /// Returns a version.
    #[must_use]
    pub fn get(&self, version: SchemaVersion) -> Option<&Schema> {
        self.entries.iter().find(|it| it.version == version).map(|it| &it.schema)
    }

    /// Returns the version that was the newest after the entry at an index.
    #[must_use]
    pub fn at(&self, index: LogIndex) -> Option<&SchemaEntry> {
        self.entries.iter().rfind(|it| it.since <= index)
    }

    /// Returns every version of every column, oldest first.
    pub fn fields(&self) -> impl DoubleEndedIterator<Item = &Field> {
        self.entries.iter().flat_map(|it| &it.schema.fields)
    }

    /// Returns a column under its first name.
    #[must_use]
    pub fn identity(&self, field: &Field) -> Field {
        let name = self.fields().find(|it| it.id == field.id).unwrap_or(field).name.clone();
        Field { id: field.id, name, data_type: field.data_type.clone(), nullable: false }
    }

    /// Returns whether a column of this table has an [identity](Self::identity).
    #[must_use]
    pub fn is_column(&self, field: &Field, identity: &Field) -> bool {
        field.id == identity.id && self.identity(field).name == identity.name
    }

    /// Returns a version with the columns of these identities as its key, if it has them all. They
    /// may have other types there, and may be nullable.
    #[must_use]
    pub fn keyed_by(&self, schema: &Schema, columns: &[Field]) -> Option<Schema> {
        let name = |column| schema.fields.iter().find(|it| self.is_column(it, column));
        let names = columns.iter().map(|column| name(column).map(|it| it.name.clone()));
        Some(Schema { key_columns: names.collect::<Option<_>>()?, fields: schema.fields.clone() })
    }

    /// As [`Self::keyed_by`], if their values also have the same encoding there.
    #[must_use]
    pub fn encoded_by(&self, schema: &Schema, columns: &[Field]) -> Option<Schema> {
        self.keyed_by(schema, columns).filter(|it| encode_alike(it.key_fields(), columns))
    }

    /// Returns the index since which all tombstones have the present key, if the table had another.
    #[must_use]
    pub fn rekeyed_at(&self) -> Option<LogIndex> {
        let present = &self.present().schema;
        let is_other = |it: &Schema| !it.key_columns.is_empty() && !it.has_key_of(present);
        self.entries.windows(2).rfind(|pair| is_other(&pair[0].schema)).map(|pair| pair[1].since)
    }
}

/// Returns whether two lists of key columns encode equal values as equal keys.
#[must_use]
pub fn encode_alike<'a>(
    one: impl IntoIterator<Item = &'a Field>,
    other: impl IntoIterator<Item = &'a Field>,
) -> bool {
    let is_alike = |one: &DataType, other: &DataType| {
        one.has_exact_equality()
            && other.has_exact_equality()
            && (one == other || one.widens_to(other) || other.widens_to(one))
    };
    let (one, other) = (Vec::from_iter(one), Vec::from_iter(other));
    one.len() == other.len()
        && one.iter().zip(other).all(|(one, other)| is_alike(&one.data_type, &other.data_type))
}
