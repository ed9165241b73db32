//! The three-way merge of a table's columns.
//!
//! A column of the base has the same id on both sides. The sides number their new columns
//! independently, so those are matched by name, and only if both sides have changed alike.

use std::collections::BTreeSet;

use alluvium_types::{Field, FieldId, Schema, SchemaChange};

/// One of the three versions of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Base,
    Branch,
    Main,
}

/// The schemas of a table, in which equal ids mean the same column.
pub(super) struct Columns {
    pub(super) base: Schema,
    pub(super) branch: Schema,
    pub(super) main: Schema,
    pub(super) merged: Schema,
    /// The side that still has the columns of the base, if the other one has changed them.
    pub(super) unaltered: Option<Side>,
}

impl Columns {
    pub(super) fn new(base: Schema, mut branch: Schema, main: Schema, merged: Schema) -> Self {
        let unaltered = match (branch == base, main == base) {
            (true, false) => Some(Side::Branch),
            (false, true) => Some(Side::Main),
            (true, true) | (false, false) => None,
        };
        for field in branch.fields.iter_mut().filter(|it| field_of(&base, it.id).is_none()) {
            field.id = merged.field(&field.name).expect("a merge keeps new columns").id;
        }
        Self { base, branch, main, merged, unaltered }
    }

    pub(super) fn of(&self, side: Side) -> &Schema {
        match side {
            Side::Base => &self.base,
            Side::Branch => &self.branch,
            Side::Main => &self.main,
        }
    }

    /// Returns the columns that only one side has dropped, if this side has them.
    pub(super) fn dropped(&self, side: Side) -> Vec<&Field> {
        let has_them = self.unaltered.is_some_and(|it| side == it || side == Side::Base);
        let is_dropped = |field: &&Field| has_them && field_of(&self.merged, field.id).is_none();
        self.base.fields.iter().filter(is_dropped).collect()
    }
}

pub(super) fn field_of(schema: &Schema, id: FieldId) -> Option<&Field> {
    schema.fields.iter().find(|field| field.id == id)
}

/// Returns the changes for the table of the main branch, or `None` for a conflict.
pub(super) fn changes_for_main(
    base: &Schema,
    branch: &Schema,
    main: &Schema,
) -> Option<Vec<SchemaChange>> {
    let shape = |side: &Schema| -> BTreeSet<_> {
        let origin = |field: &Field| field_of(base, field.id).map(|it| it.id);
        let fields = side.fields.iter();
        fields.map(|it| (origin(it), it.name.clone(), it.data_type.to_string())).collect()
    };
    match branch == base || shape(branch) == shape(main) {
        true => Some(Vec::new()),
        false => (main == base).then(|| changes_between(base, branch)),
    }
}

/// Returns the steps from a schema to one that descends from it.
fn changes_between(from: &Schema, to: &Schema) -> Vec<SchemaChange> {
    let mut changes = Vec::new();
    for old in &from.fields {
        let column = old.name.clone();
        let Some(new) = field_of(to, old.id) else {
            changes.push(SchemaChange::Drop { column });
            continue;
        };
        if new.data_type != old.data_type {
            changes.push(SchemaChange::Widen { column: column.clone(), to: new.data_type.clone() });
        }
        if new.name != old.name {
            changes.push(SchemaChange::Rename { column, to: new.name.clone() });
        }
    }
    let added = to.fields.iter().filter(|new| field_of(from, new.id).is_none());
    changes.extend(added.cloned().map(SchemaChange::Add));
    changes
}
