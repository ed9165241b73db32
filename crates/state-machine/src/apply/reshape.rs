//! Reshape: a dataset gets its next schema, which its data files need not fit (ADR 0078).
//!
//! Invariant: the live files of a dataset can be read under its schema. A change that they do not
//! fit therefore truncates it, and the proposer adds the converted rows in a later step.

use alluvium_types::{
    CatalogFault, ColumnChange, ConstraintKind, DatasetName, Evolve, Field, LogIndex, Object,
    Rejection, Reshape, Schema, SchemaChange,
};

use super::branches::InViews;
use super::draft::{Draft, Stop};
use super::register::number_fields;
use super::{evolve, indexes, properties, query_views, seal, truncate, views};
use crate::record::{DatasetRecord, QueryViewRecord, ViewRecord};
use crate::{Key, OnBranch, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, command: &Reshape) -> Result<(), Stop> {
    let table = draft.live_dataset(draft.resolved(command.dataset))?;
    // Under the schema that the rows have.
    match command.rewrites() {
        true => truncate::apply(draft, table.dataset)?,
        false => drop(seal::plan(draft, &table)?),
    }
    put_schema(draft, command)?;
    draft.mark_changed(table.dataset)
}

/// The part that changes only the catalog.
pub(super) fn put_schema(draft: &mut Draft<'_>, command: &Reshape) -> Result<(), Stop> {
    let table = draft.live_dataset(draft.resolved(command.dataset))?;
    let (dataset, mut next_field) = (table.dataset, table.next_field);
    if command.rewrites() {
        check_rewritable(draft, &table)?;
        super::streams::check_mutable(draft, &table)?;
    }
    let mut schema = catalog::schema(draft.view(), dataset, table.schema_version, LogIndex::MAX)?;
    let mut own = catalog::properties(draft.view(), &Object::Dataset(dataset))?;
    match &command.change {
        None | Some(ColumnChange::Computed(_) | ColumnChange::MaybeComputed(_)) => {}
        Some(ColumnChange::Rename { column, to, texts }) => {
            return rename(draft, &table, column, to, texts);
        }
        Some(ColumnChange::Nullable(column, is_allowed)) => {
            field_of(&mut schema, column)?.nullable = *is_allowed;
        }
        Some(ColumnChange::Type(column, to)) => {
            let field = field_of(&mut schema, column)?;
            let id = field.id;
            field.data_type = to.clone();
            if !to.children().is_empty() {
                number_fields(field, &mut next_field);
                field.id = id;
            }
            check_retyped(draft, &table, field)?;
            own.declared_types.remove(column);
        }
        Some(ColumnChange::Enforced(is_enforced)) => own.is_key_enforced = *is_enforced,
        Some(ColumnChange::Key { columns, is_enforced }) => {
            for column in columns {
                field_of(&mut schema, column)?.nullable = false;
            }
            schema.key_columns.clone_from(columns);
            own.is_key_enforced = *is_enforced && !columns.is_empty();
            own.constraints.retain(|it| it.kind != ConstraintKind::PrimaryKey);
        }
    }
    let object = Object::Dataset(dataset);
    properties::put(draft, &object, &own)?;
    let version = evolve::replace_schema(draft, table, &schema, next_field)?;
    if let Some(ColumnChange::Computed(column) | ColumnChange::MaybeComputed(column)) =
        &command.change
    {
        let mut all = catalog::computed_columns(draft.view(), dataset)?;
        let column = field_of(&mut schema, column)?.id;
        let is_certain = matches!(command.change, Some(ColumnChange::Computed(_)));
        all.push(catalog::ComputedColumn { column, version, at: draft.index, is_certain });
        draft.put(Table::ComputedColumn, Key::dataset(dataset), &all)?;
    }
    if let Some(ColumnChange::Type(..)) = command.change {
        // The layout must suit the new type.
        properties::set(
            draft,
            &object,
            &alluvium_types::Property::ClusterBy(own.layout.cluster_by),
        )?;
        properties::set(draft, &object, &alluvium_types::Property::Ttl(own.layout.ttl))?;
    }
    Ok(())
}

fn field_of<'a>(schema: &'a mut Schema, column: &str) -> Result<&'a mut Field, Rejection> {
    let found = schema.fields.iter_mut().find(|field| field.name == column);
    found.ok_or_else(|| Rejection::ColumnNotFound { column: column.to_owned() })
}

pub(super) fn check_rewritable(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    if catalog::connector(draft.view(), table.dataset)?.is_some() {
        return Err(
            draft.illegal("a table with a connector gets its columns and key from its source")
        );
    }
    let root = catalog::root_of(draft.view(), table.dataset)?;
    let mut running = catalog::erasures(draft.view(), LogIndex(0))?.into_iter();
    // An erasure finds rows by the key that the table has.
    match running.any(|(_, it)| it.completion.is_none() && it.roots.contains(&root)) {
        true => Err(Rejection::Catalog(CatalogFault::Erasing(table.name.to_string())).into()),
        false => Ok(()),
    }
}

/// Refuses a type that an index cannot have, or that could change which rows a view shows.
fn check_retyped(draft: &Draft<'_>, table: &DatasetRecord, field: &Field) -> Result<(), Stop> {
    indexes::check_column(draft, table.dataset, field)?;
    let Some(name) = InViews::of(draft, table)?.name() else { return Ok(()) };
    let mut over = views::over(draft, &name)?;
    over.retain(|(_, view)| {
        view.columns.iter().any(|it| it.source == field.name)
            || view.filter.iter().any(|it| it.columns.contains(&field.name))
    });
    views::needed(format!("column {:?}", field.name), over.into_iter().map(|it| it.0).collect())
}

/// Returns whether views read a table of a branch in place of this one, or this is such a table.
fn is_on_a_branch(draft: &Draft<'_>, table: &DatasetRecord) -> Result<bool, Stop> {
    for (branch, _) in catalog::branches(draft.view())? {
        if catalog::view_source(&OnBranch::new(draft.view(), Some(&branch)), &table.name)?.is_some()
        {
            return Ok(true);
        }
    }
    Ok(catalog::branch_of(draft.view(), table.dataset)?.is_some())
}

/// Renames a column. A view that needs a new text and has none refuses that. So does any view over
/// a table that a branch has: all branches share the view, which finds its columns by name.
fn rename(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    column: &String,
    to: &String,
    texts: &[(DatasetName, String)],
) -> Result<(), Stop> {
    let may_follow = !is_on_a_branch(draft, table)?;
    let rename = |name: &mut String| (*name == *column).then(|| name.clone_from(to)).is_some();
    let (changed_at, mut others) = (draft.index, Vec::new());
    for name in catalog::dependents(draft.view(), &table.name)?.into_iter().filter(|_| may_follow) {
        let text = texts.iter().find(|it| it.0 == name).map(|it| &it.1);
        if let Some(mut record) = catalog::view_named(draft.view(), &name)? {
            let view = &mut record.definition;
            let mut count =
                view.columns.iter_mut().map(|it| rename(&mut it.source)).filter(|it| *it).count();
            if let (Some(filter), Some(text)) = (&mut view.filter, text) {
                count += filter.columns.iter_mut().map(rename).filter(|it| *it).count();
                filter.predicate.clone_from(text);
            }
            if 0 < count {
                draft.put(Table::View, Key::name(&name), &ViewRecord { changed_at, ..record })?;
            }
        } else if let (Some(mut record), Some(text)) =
            (catalog::stored_query(draft.view(), &name)?, text)
        {
            for source in record.view.sources.iter_mut().filter(|it| it.name == table.name) {
                source.columns.retain(|other| other != to);
                source.columns.iter_mut().chain(&mut source.used).for_each(|it| _ = rename(it));
            }
            record.view.query.clone_from(text);
            // It names the column in neither version while the schema changes.
            let mut interim = record.clone();
            interim.view.sources.clear();
            query_views::update(draft, &name, interim)?;
            others.push((name, QueryViewRecord { changed_at, ..record }));
        }
    }
    let changes = vec![SchemaChange::Rename { column: column.clone(), to: to.clone() }];
    evolve::put_schema(draft, &Evolve { dataset: table.dataset, changes })?;
    others.into_iter().try_for_each(|(name, record)| query_views::update(draft, &name, record))
}
