//! Foreign keys and profile entries by identity, as they are kept while one of their tables is dropped.

use bincode::{Decode, Encode};

use alluvium_types::{
    Constraint, ConstraintKind, DatasetKey, DatasetName, FieldId, ForeignKey, Schema,
};

/// What an undrop of a table brings back.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Dependency {
    /// A foreign key from or to the table.
    ForeignKey(BoundForeignKey),
    /// The table's entry in the profile of this name.
    Profile(String),
}

/// A foreign key that no rename affects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BoundForeignKey {
    /// The name of the constraint.
    pub name: String,
    /// The table that has it, and its columns there.
    pub from: (DatasetKey, Vec<FieldId>),
    /// The table and the columns that it refers to.
    pub to: (DatasetKey, Vec<FieldId>),
    /// See [`ForeignKey::clauses`].
    pub clauses: String,
}

impl BoundForeignKey {
    /// Binds a constraint, if it is a foreign key whose columns both tables have.
    #[must_use]
    pub fn of(
        constraint: &Constraint,
        from: (DatasetKey, &Schema),
        to: (DatasetKey, &Schema),
    ) -> Option<Self> {
        let key = constraint.foreign_key()?;
        let ids = |columns: &[String], schema: &Schema| -> Option<Vec<FieldId>> {
            columns.iter().map(|column| Some(schema.field(column)?.id)).collect()
        };
        Some(Self {
            name: constraint.name.clone(),
            from: (from.0, ids(&constraint.columns, from.1)?),
            to: (to.0, ids(&key.columns, to.1)?),
            clauses: key.clauses.clone(),
        })
    }

    /// Returns it under the names that its columns have in two schemas, unless one is gone.
    #[must_use]
    pub fn named(&self, from: &Schema, table: &DatasetName, to: &Schema) -> Option<Constraint> {
        let names = |ids: &[FieldId], schema: &Schema| -> Option<Vec<String>> {
            let name =
                |id: &FieldId| Some(schema.fields.iter().find(|it| it.id == *id)?.name.clone());
            ids.iter().map(name).collect()
        };
        let (table, clauses) = (table.clone(), self.clauses.clone());
        let key = ForeignKey { table, columns: names(&self.to.1, to)?, clauses };
        let columns = names(&self.from.1, from)?;
        Some(Constraint::new(self.name.clone(), columns, ConstraintKind::ForeignKey(key)))
    }
}
