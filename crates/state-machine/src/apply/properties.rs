//! The comments of tables and views, the defaults and declared types of columns, whether a key is
//! enforced, clustering and the TTL.

use std::collections::BTreeMap;

use alluvium_types::limits::CLUSTER_COLUMNS_MAX;
use alluvium_types::{
    DataType, Field, LogIndex, Object, Property, Rejection, TablePolicy, Ttl, declared_length,
};

use super::draft::{Draft, Stop};
use super::{constraints, query_views};
use crate::record::{Properties, PropertiesRecord};
use crate::{Key, Table, catalog};

pub(super) fn set(draft: &mut Draft<'_>, object: &Object, property: &Property) -> Result<(), Stop> {
    let (fields, is_new_and_keyed) = match object {
        Object::Dataset(dataset) => {
            let version = draft.live_dataset(*dataset)?.schema_version;
            let schema = catalog::schema(draft.view(), *dataset, version, LogIndex::MAX)?;
            (schema.fields, draft.creates(*dataset) && !schema.key_columns.is_empty())
        }
        Object::View(name) => {
            let missing = || Rejection::ViewNotFound { name: name.clone() };
            catalog::view_changed_at(draft.view(), name)?.ok_or_else(missing)?;
            (query_views::columns_of(draft, name)?.ok_or_else(missing)?, false)
        }
    };
    let assign = |texts: &mut BTreeMap<String, String>, column: &String, text: &Option<String>| {
        if !fields.iter().any(|field| field.name == *column) {
            return Err(Rejection::ColumnNotFound { column: column.clone() });
        }
        texts.remove(column);
        texts.extend(text.iter().map(|text| (column.clone(), text.clone())));
        Ok(())
    };
    let mut record = catalog::properties(draft.view(), object)?;
    match property {
        Property::AddConstraint(_) | Property::DropConstraint(_) => {
            return set_constraint(draft, object, property);
        }
        Property::Comment(text) => record.comment.clone_from(text),
        Property::ColumnComment(column, text) => assign(&mut record.comments, column, text)?,
        Property::Default(column, text) => assign(&mut record.defaults, column, text)?,
        Property::DeclaredType(column, text) => {
            // Rows are checked when they are proposed, so no row may exist or be on its way that
            // a new limit would refuse.
            let limit = |text: Option<&String>| {
                text.and_then(|it| declared_length(it)).unwrap_or(usize::MAX)
            };
            let old = record.declared_types.get(column);
            if old.is_some() && limit(text.as_ref()) < limit(old) {
                return Err(draft.illegal("the length of a column can only be increased"));
            }
            assign(&mut record.declared_types, column, text)?;
        }
        Property::EnforcedKey(is_enforced) if is_new_and_keyed => {
            record.is_key_enforced = *is_enforced;
        }
        Property::EnforcedKey(_) => {
            return Err(draft.illegal("only a new table with a key can choose to enforce it"));
        }
        Property::ClusterBy(_) | Property::Ttl(_) if matches!(object, Object::View(_)) => {
            return Err(draft.illegal("only a table can be clustered or have a TTL"));
        }
        Property::ClusterBy(columns) => {
            check_clustering(draft, &fields, columns)?;
            record.layout.cluster_by.clone_from(columns);
        }
        Property::Ttl(ttl) => {
            ttl.iter().try_for_each(|ttl| check_ttl(draft, &fields, ttl))?;
            record.layout.ttl.clone_from(ttl);
        }
    }
    put(draft, object, &record)
}

fn set_constraint(draft: &mut Draft<'_>, object: &Object, property: &Property) -> Result<(), Stop> {
    match (object, property) {
        (Object::Dataset(table), Property::AddConstraint(new)) => {
            constraints::add(draft, *table, new)
        }
        (Object::Dataset(table), Property::DropConstraint(name)) => {
            constraints::remove(draft, *table, name)
        }
        _ => Err(draft.illegal("only a table can have constraints")),
    }
}

fn type_of<'a>(fields: &'a [Field], column: &str) -> Result<&'a DataType, Rejection> {
    let field = fields.iter().find(|field| field.name == column);
    Ok(&field.ok_or_else(|| Rejection::ColumnNotFound { column: column.to_owned() })?.data_type)
}

pub(super) fn check_clustering(
    draft: &Draft<'_>,
    fields: &[Field],
    columns: &[String],
) -> Result<(), Stop> {
    if CLUSTER_COLUMNS_MAX < columns.len() {
        return Err(
            draft.illegal(&format!("CLUSTER BY takes at most {CLUSTER_COLUMNS_MAX} columns"))
        );
    }
    for (nth, column) in columns.iter().enumerate() {
        if columns[..nth].contains(column) {
            return Err(draft.illegal(&format!("CLUSTER BY names column \"{column}\" twice")));
        }
        if let DataType::List(_) | DataType::Struct(_) | DataType::Vector(_) =
            type_of(fields, column)?
        {
            return Err(draft.illegal(&format!(
                "cannot cluster by column \"{column}\", which is an array, a struct or a vector"
            )));
        }
    }
    Ok(())
}

pub(super) fn check_ttl(
    draft: &Draft<'_>,
    fields: &[Field],
    Ttl { column, age_ms }: &Ttl,
) -> Result<(), Stop> {
    if !matches!(type_of(fields, column)?, DataType::Date32 | DataType::Timestamp(..)) {
        return Err(
            draft.illegal(&format!("TTL column \"{column}\" must be a date or a timestamp"))
        );
    }
    match (TablePolicy::DURATION_MS_MIN..=Ttl::AGE_MS_MAX).contains(age_ms) {
        true => Ok(()),
        false => Err(draft.illegal("a TTL must be between 1 second and 250 years")),
    }
}

/// Returns the name that a column has in another version of its table, if it has one.
pub(super) fn renamed(column: &str, before: &[Field], after: &[Field]) -> Option<String> {
    let id = before.iter().find(|field| field.name == column)?.id;
    Some(after.iter().find(|field| field.id == id)?.name.clone())
}

/// Gives a table the properties of another, or its own under new column names. Columns are matched
/// by id.
pub(super) fn copy(
    draft: &mut Draft<'_>,
    from: &Object,
    before: &[Field],
    to: &Object,
    after: &[Field],
) -> Result<(), Stop> {
    let mut record = catalog::properties(draft.view(), from)?;
    let renamed = |column: &String| renamed(column, before, after);
    record.constraints.retain_mut(|it| {
        let columns = it.columns.iter().map(renamed).collect::<Option<_>>();
        columns.map(|columns| it.columns = columns).is_some()
    });
    for texts in [&mut record.comments, &mut record.defaults, &mut record.declared_types] {
        *texts = std::mem::take(texts)
            .into_iter()
            .filter_map(|(column, text)| Some((renamed(&column)?, text)))
            .collect();
    }
    let layout = &mut record.layout;
    layout.cluster_by = layout.cluster_by.iter().filter_map(renamed).collect();
    layout.ttl =
        layout.ttl.take().and_then(|ttl| Some(Ttl { column: renamed(&ttl.column)?, ..ttl }));
    put(draft, to, &record)
}

/// Stores properties; those that are all unset take no record.
pub(super) fn put(draft: &mut Draft<'_>, object: &Object, record: &Properties) -> Result<(), Stop> {
    let Properties {
        comment,
        comments,
        defaults,
        is_key_enforced,
        declared_types,
        layout,
        constraints,
    } = record.clone();
    let record: PropertiesRecord = (comment, comments, defaults, is_key_enforced);
    put_unless_default(draft, Table::Properties, Key::object(object), &record)?;
    put_unless_default(draft, Table::Layout, Key::object(object), &layout)?;
    put_unless_default(draft, Table::Constraints, Key::object(object), &constraints)?;
    put_unless_default(draft, Table::DeclaredTypes, Key::object(object), &declared_types)
}

pub(super) fn put_unless_default<T: Default + PartialEq + bincode::Encode>(
    draft: &mut Draft<'_>,
    table: Table,
    key: Key,
    record: &T,
) -> Result<(), Stop> {
    if *record != T::default() {
        return draft.put(table, key, record);
    }
    if draft.view().get(table, &key)?.is_some() {
        draft.delete(table, key);
    }
    Ok(())
}
