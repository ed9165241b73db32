//! The definition of a table at an index (ADR 0088).
//!
//! Schemas are versioned. The properties are stored only as they are now, and each entry that
//! changes them leaves the former ones in [`Table::FormerDefinition`].

use alluvium_types::{
    Constraint, ConstraintKind, DataType, DatasetKey, FieldId, LogIndex, Object, Schema,
    SchemaVersion, Ttl, declared_length, element_format, time_precision,
};

use crate::record::Properties;
use crate::view::{ScanRange, View, ViewError, decode_record};
use crate::{Key, Table, catalog};

/// All that defines a table, apart from its name and how it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatasetDefinition {
    /// The version of `schema`.
    pub schema_version: SchemaVersion,
    /// Its columns and its key.
    pub schema: Schema,
    /// Key enforcement, declared types, defaults, constraints, generated columns, layout and
    /// comments, under the column names of `schema`.
    pub properties: Properties,
}

/// The properties that an entry has replaced, and the schema version whose names they have.
pub(crate) type FormerDefinition = (SchemaVersion, Properties);

/// A rule for rows, in terms that are the same for every version and every clone of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RowRule {
    /// No two rows have the same key.
    UniqueKey(Vec<FieldId>),
    /// A text has at most so many characters.
    Length(FieldId, usize),
    /// A time has the precision, or the elements of an array the format, of a declared type.
    Declared(FieldId, String),
    /// No two rows have the same values.
    Unique(Vec<FieldId>),
    /// A condition holds. Its result depends on the types of its columns.
    Check(String, Vec<(FieldId, DataType)>),
    /// The first column has the value of an expression.
    Generated(String, Vec<FieldId>),
}

impl RowRule {
    fn implies(&self, other: &Self) -> bool {
        self == other
            || matches!((self, other), (Self::Length(own, short), Self::Length(same, long))
                if own == same && short <= long)
    }
}

impl DatasetDefinition {
    /// Returns the rules that the rows of an `earlier` definition are not known to satisfy. The
    /// schema's own (types and `NOT NULL`) are left out: see [`Schema::can_read`].
    #[must_use]
    pub fn rules_beyond(&self, earlier: &Self) -> Vec<RowRule> {
        let (mut rules, known) = (self.rules(), earlier.rules());
        rules.retain(|rule| !known.iter().any(|it| it.implies(rule)));
        rules
    }

    fn rules(&self) -> Vec<RowRule> {
        let Self { schema, properties, .. } = self;
        let key = properties.is_key_enforced.then(|| RowRule::UniqueKey(schema.key_ids()));
        let lengths = properties.declared_types.iter().filter_map(|(column, declared)| {
            let id = schema.field(column)?.id;
            match time_precision(declared).is_some() || element_format(declared).is_some() {
                true => Some(RowRule::Declared(id, declared.clone())),
                false => Some(RowRule::Length(id, declared_length(declared)?)),
            }
        });
        let constraints = properties.constraints.iter().filter_map(|it| self.rule_of(it));
        key.into_iter().chain(lengths).chain(constraints).collect()
    }

    fn rule_of(&self, constraint: &Constraint) -> Option<RowRule> {
        let fields = constraint.columns.iter().filter_map(|name| self.schema.field(name));
        let ids = fields.clone().map(|field| field.id).collect();
        match &constraint.kind {
            ConstraintKind::PrimaryKey | ConstraintKind::ForeignKey(_) => None,
            ConstraintKind::Unique { .. } => Some(RowRule::Unique(ids)),
            ConstraintKind::Generated(text) => Some(RowRule::Generated(text.clone(), ids)),
            ConstraintKind::Check(text) => {
                let typed = fields.map(|field| (field.id, field.data_type.clone()));
                Some(RowRule::Check(text.clone(), typed.collect()))
            }
        }
    }
}

/// Returns the definition of a table at an index, unless the table was created later.
///
/// Changes before format 15 were not recorded. Across those, the result has only the properties
/// that are certain to have held at `at`.
///
/// # Errors
/// A local fault; [`ViewError::BelowFloor`] if the table is expired past the index.
pub fn definition(
    view: &dyn View,
    dataset: DatasetKey,
    at: LogIndex,
) -> Result<Option<DatasetDefinition>, ViewError> {
    let Some(then) = catalog::table_at(view, dataset, at)? else { return Ok(None) };
    let schema_version = then.schema_version;
    let schema = catalog::schema(view, dataset, schema_version, at)?;
    // In this order: a change between the reads leaves a record that the last one finds.
    let newest = catalog::dataset(view, dataset, LogIndex::MAX)?.unwrap_or(then).schema_version;
    let present = catalog::properties(view, &Object::Dataset(dataset))?;
    let (version, mut properties) = first_after(view, dataset, at)?.unwrap_or((newest, present));
    if properties != Properties::default() {
        let mut later = None;
        for number in (schema_version.0..version.0).rev() {
            let read = |it| catalog::schema(view, dataset, SchemaVersion(it), LogIndex::MAX);
            let (before, after) = (read(number)?, later.map_or_else(|| read(number + 1), Ok)?);
            // A length is reduced by a rewrite that leaves the schema as it is.
            if before == after && may_be_rewrite(view, dataset, SchemaVersion(number + 1))? {
                properties.declared_types.retain(|_, it| declared_length(it).is_none());
            }
            properties = before_change(properties, &before, &after, SchemaVersion(number));
            later = Some(before);
        }
    }
    Ok(Some(DatasetDefinition { schema_version, schema, properties }))
}

fn first_after(
    view: &dyn View,
    dataset: DatasetKey,
    at: LogIndex,
) -> Result<Option<FormerDefinition>, ViewError> {
    let Some(next) = at.0.checked_add(1) else { return Ok(None) };
    let (table, prefix) = (Table::FormerDefinition, Key::dataset(dataset));
    let from = Key::delta(dataset, LogIndex(next));
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: 1 };
    let found = view.scan_at(&range, LogIndex::MAX)?;
    found.first().map(|(_, value)| decode_record(table, value)).transpose()
}

/// Returns whether no row has outlasted the entry that made a version of the schema.
///
/// # Errors
/// A local fault; [`ViewError::BelowFloor`] if the table is expired up to that entry.
pub fn may_be_rewrite(
    view: &dyn View,
    dataset: DatasetKey,
    version: SchemaVersion,
) -> Result<bool, ViewError> {
    match view.versions(Table::Schema, &Key::schema(dataset, version))?.first() {
        Some(made) => Ok(super::changes::removed(view, dataset, made.index)?.1),
        None => Ok(true),
    }
}

/// Returns the properties that must have held before an unrecorded change of the schema. `version`
/// is that of `before`.
fn before_change(
    mut properties: Properties,
    before: &Schema,
    after: &Schema,
    version: SchemaVersion,
) -> Properties {
    let old = |column: &String| {
        let new = after.field(column)?;
        let old = before.fields.iter().find(|it| it.id == new.id)?;
        Some((old.name.clone(), old.data_type == new.data_type))
    };
    let name = |column: &String| Some(old(column)?.0);
    let name_if_same_type = |column: &String| old(column).filter(|it| it.1).map(|it| it.0);
    let Properties {
        comment: _,
        comments,
        defaults,
        is_key_enforced,
        declared_types,
        layout,
        constraints,
    } = &mut properties;
    // Enforcement has changed only together with the columns of the key.
    *is_key_enforced &= before.key_ids() == after.key_ids();
    for texts in [defaults, declared_types] {
        let old = std::mem::take(texts).into_iter();
        texts.extend(old.filter_map(|(column, text)| Some((name_if_same_type(&column)?, text))));
    }
    let old_comments = std::mem::take(comments).into_iter();
    comments.extend(old_comments.filter_map(|(column, text)| Some((name(&column)?, text))));
    constraints.retain_mut(|it| {
        let columns = it.columns.iter().map(name).collect::<Option<_>>();
        it.since <= version && columns.map(|columns| it.columns = columns).is_some()
    });
    layout.cluster_by = layout.cluster_by.iter().filter_map(name_if_same_type).collect();
    let ttl = layout.ttl.take();
    layout.ttl = ttl.and_then(|ttl| Some(Ttl { column: name_if_same_type(&ttl.column)?, ..ttl }));
    properties
}

#[cfg(test)]
mod tests {
    use alluvium_types::Field;

    use super::*;

    fn schema(code: (&str, DataType), key: &[&str]) -> Schema {
        let field = |id, name: &str, data_type| Field {
            id: FieldId(id),
            name: name.to_owned(),
            data_type,
            nullable: false,
        };
        Schema {
            fields: vec![field(1, "id", DataType::Int32), field(2, code.0, code.1)],
            key_columns: key.iter().map(|it| (*it).to_owned()).collect(),
        }
    }

    fn properties(column: &str, length: usize) -> Properties {
        let declared_types = [(column.to_owned(), format!("character varying({length})"))].into();
        Properties { is_key_enforced: true, declared_types, ..Properties::default() }
    }

    #[test]
    fn an_unrecorded_change_leaves_only_what_must_have_held() {
        let after = schema(("code", DataType::Utf8), &["id"]);
        let unlimited = Properties { is_key_enforced: true, ..Properties::default() };
        let cases = [
            (schema(("old", DataType::Utf8), &["id"]), properties("old", 4)),
            (schema(("code", DataType::Int32), &["id"]), unlimited),
            (
                schema(("code", DataType::Utf8), &[]),
                Properties { is_key_enforced: false, ..properties("code", 4) },
            ),
        ];
        for (before, expected) in cases {
            let found = before_change(properties("code", 4), &before, &after, SchemaVersion(1));
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_rename_or_a_greater_length_adds_no_rule() {
        let of = |column, length| DatasetDefinition {
            schema_version: SchemaVersion(1),
            schema: schema((column, DataType::Utf8), &["id"]),
            properties: properties(column, length),
        };
        assert_eq!(of("new", 9).rules_beyond(&of("old", 4)), []);
        assert_eq!(of("new", 4).rules_beyond(&of("old", 9)), [RowRule::Length(FieldId(2), 4)]);
    }
}
