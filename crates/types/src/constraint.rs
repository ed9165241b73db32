//! Constraints, and the changes of columns that an `Evolve` cannot make (ADR 0078). They need entry
//! format 14.

use bincode::{Decode, Encode};

use crate::{DataType, DatasetKey, DatasetName, FieldId, Schema, SchemaVersion};

/// A named constraint of a table. The proposer of a write checks it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Constraint {
    /// Its name, which is unique within the table.
    pub name: String,
    /// Its columns, under their present names. Dropping one drops the constraint.
    pub columns: Vec<String>,
    /// What it requires.
    pub kind: ConstraintKind,
    /// The first schema version whose rows all satisfy it. The state machine sets it.
    pub since: SchemaVersion,
}

/// What a [`Constraint`] requires.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ConstraintKind {
    /// Nothing more than the table's key does: it only gives that a name.
    PrimaryKey,
    /// No two rows without a NULL in the columns have the same values there.
    Unique {
        /// Whether `CREATE UNIQUE INDEX` has made it.
        is_index: bool,
    },
    /// No row makes this stored SQL false. The name `"$1"` stands for the first column, and so on.
    Check(String),
    /// Nothing: a foreign key is only recorded.
    ForeignKey(ForeignKey),
    /// The first column has the value of this SQL, which is stored as for a check. The proposer of a
    /// row computes it.
    Generated(String),
}

/// What a foreign key refers to.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ForeignKey {
    /// A table of the same branch. The name follows a rename.
    pub table: DatasetName,
    /// Its columns, under their present names.
    pub columns: Vec<String>,
    /// The clauses after the columns, as PostgreSQL prints them; such as `ON DELETE RESTRICT`.
    pub clauses: String,
}

impl Constraint {
    /// Returns a constraint to add.
    #[must_use]
    pub fn new(name: String, columns: Vec<String>, kind: ConstraintKind) -> Self {
        Self { name, columns, kind, since: SchemaVersion(1) }
    }

    /// Returns whether it is a `UNIQUE` constraint or a unique index.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        matches!(self.kind, ConstraintKind::Unique { .. })
    }

    /// Returns whether writes must satisfy it.
    #[must_use]
    pub fn limits_rows(&self) -> bool {
        matches!(
            self.kind,
            ConstraintKind::Unique { .. } | ConstraintKind::Check(_) | ConstraintKind::Generated(_)
        )
    }

    /// Returns the column that it generates, if any.
    #[must_use]
    pub fn generated_column(&self) -> Option<&String> {
        self.columns.first().filter(|_| matches!(self.kind, ConstraintKind::Generated(_)))
    }

    /// Returns what it refers to, if it is a foreign key.
    #[must_use]
    pub fn foreign_key(&self) -> Option<&ForeignKey> {
        if let ConstraintKind::ForeignKey(key) = &self.kind { Some(key) } else { None }
    }
}

/// Gives a table its next schema version, so that a write which was checked against the one before
/// is rejected.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Reshape {
    /// The table.
    pub dataset: DatasetKey,
    /// What else changes.
    pub change: Option<ColumnChange>,
}

/// The change of a [`Reshape`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ColumnChange {
    /// Allows or forbids NULL in a column.
    Nullable(String, bool),
    /// Gives a column any type. It keeps its id.
    Type(String, DataType),
    /// Replaces the key.
    Key {
        /// Its columns, which become `NOT NULL`; none for a table without a key.
        columns: Vec<String>,
        /// Whether writes must keep it unique.
        is_enforced: bool,
    },
    /// Renames a column, also in the views that read it.
    Rename {
        /// The column.
        column: String,
        /// Its new name.
        to: String,
        /// The new query or row filter of each view whose SQL names the column.
        texts: Vec<(DatasetName, String)>,
    },
    /// Sets whether writes must keep the key unique. The proposer has checked the rows. It needs
    /// entry format 15.
    Enforced(bool),
    /// Records that this entry gives a column values that are not just the old ones after a cast.
    /// It needs entry format 15.
    Computed(String),
    /// Records that this merge brings rows that a branch has rewritten below format 15, which does
    /// not show whether a `USING` computed the column. It needs entry format 15.
    MaybeComputed(String),
}

impl Reshape {
    /// Returns whether the table's data files do not fit the new schema. The step then truncates
    /// the table, and a later one adds the converted rows.
    #[must_use]
    pub fn rewrites(&self) -> bool {
        matches!(
            self.change,
            Some(
                ColumnChange::Nullable(_, false)
                    | ColumnChange::Type(..)
                    | ColumnChange::Key { .. }
            )
        )
    }
}

impl Schema {
    /// Returns the ids of the key columns, in key order.
    #[must_use]
    pub fn key_ids(&self) -> Vec<FieldId> {
        self.key_fields().iter().map(|field| field.id).collect()
    }

    /// Returns whether a row has the same encoded key under another version of the schema.
    #[must_use]
    pub fn has_key_of(&self, other: &Self) -> bool {
        let mut pairs = self.key_fields().into_iter().zip(other.key_fields());
        self.key_ids() == other.key_ids()
            && pairs.all(|(own, other)| {
                let (own, other) = (&own.data_type, &other.data_type);
                own == other || own.widens_to(other) || other.widens_to(own)
            })
    }

    /// Returns whether all rows and keys of an earlier version can be read under this one.
    #[must_use]
    pub fn can_read(&self, earlier: &Self) -> bool {
        self.has_key_of(earlier)
            && self.fields.iter().all(|field| {
                let old = earlier.fields.iter().find(|old| old.id == field.id);
                old.map_or(field.nullable, |old| {
                    (field.nullable || !old.nullable)
                        && (old.data_type == field.data_type
                            || old.data_type.widens_to(&field.data_type))
                })
            })
    }
}
