//! Views: named subsets of the columns and rows of a dataset.
//!
//! A change that removes what a view shows is rejected, with the names of the views that depend on
//! it. Invariants: no dataset and view share a name; the base of a view exists, and views form no
//! cycle.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_types::limits::{MASK_CHARS_MAX, VIEWS_DEPTH_MAX, VIEWS_MAX};
use alluvium_types::{
    DataType, DatasetName, DefinitionFault, DropView, Field, FieldId, Footing, LogIndex, Object,
    Outcome, PutView, PutViewOver, Redaction, Rejection, Schema, ViewColumn, ViewDefinition,
};

use crate::record::{Properties, ViewRecord};
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::{access, properties, query_views};

/// Views that a refusal names.
const NAMED_MAX: usize = 8;

pub(super) fn put(draft: &mut Draft<'_>, command: &PutView) -> Result<Outcome, Stop> {
    let PutView { name, definition, hash_key, replaces } = command;
    if catalog::find(draft.view(), name, LogIndex::MAX)?.is_some() {
        return Err(Rejection::NameTaken { name: name.clone(), is_view: false }.into());
    }
    super::sequences::check_free(draft, name)?;
    let views = catalog::views(draft.view())?;
    let replaced = catalog::view_changed_at(draft.view(), name)?.is_some();
    if replaced && !replaces {
        return Err(Rejection::NameTaken { name: name.clone(), is_view: true }.into());
    }
    if !replaced && VIEWS_MAX <= views.len() {
        return Err(draft.illegal("there are 4,096 views already"));
    }
    check_depth(draft, name, &definition.base, &views)?;
    let base = fields_of(draft, &definition.base)?.ok_or_else(|| {
        draft.illegal(&format!("there is no dataset or view \"{}\"", definition.base))
    })?;
    let fields = shown(definition, &base).map_err(|reason| draft.illegal(&reason))?;
    query_views::check_acyclic(draft, name, &[&definition.base])?;
    // Names of columns have the rules of a dataset's.
    let schema = Schema { fields: fields.clone(), key_columns: Vec::new() };
    schema.validate().map_err(|error| draft.illegal_value(&error))?;
    check_columns(draft, name, &fields, &fields)?;
    query_views::make_way(draft, name, &fields)?;
    check_filters(&views, name, definition)?;
    let (definition, changed_at) = (definition.clone(), draft.index);
    let record = ViewRecord { definition, hash_key: *hash_key, changed_at };
    draft.put(Table::View, Key::name(name), &record)?;
    if replaced {
        super::materialized::follow_replacement(draft, name)?;
    }
    Ok(Outcome::ViewPut { replaced })
}

/// Defines a view unless what it is over has changed since its definition was checked: a name of it may be that of something else.
pub(super) fn put_over(draft: &mut Draft<'_>, command: &PutViewOver) -> Result<Outcome, Stop> {
    let base = &command.put.definition.base;
    match footing(draft, base)?.as_ref() == Some(&command.footing) {
        true => put(draft, &command.put),
        false => Err(Rejection::BaseChanged { base: base.clone() }.into()),
    }
}

/// Returns what a view over a dataset or view would stand on now; nothing when there is none of that name.
fn footing(draft: &Draft<'_>, base: &DatasetName) -> Result<Option<Footing>, Stop> {
    let (mut views, mut name) = (Vec::new(), base.clone());
    // There are no circles: a view that would be over itself is refused.
    while let Some(record) = catalog::view_named(draft.view(), &name)? {
        views.push(record.changed_at);
        name = record.definition.base;
    }
    let found = catalog::find(draft.view(), &name, LogIndex::MAX)?;
    Ok(found.map(|found| {
        let (dataset, schema_version) = (found.dataset, found.schema_version);
        Footing { views, dataset, schema_version }
    }))
}

pub(super) fn end(draft: &mut Draft<'_>, command: &DropView) -> Result<Outcome, Stop> {
    let name = &command.name;
    if catalog::view_changed_at(draft.view(), name)?.is_none() {
        return Err(Rejection::ViewNotFound { name: name.clone() }.into());
    }
    check_unneeded(draft, name)?;
    let is_simple = catalog::view_named(draft.view(), name)?.is_some();
    draft.delete(if is_simple { Table::View } else { Table::QueryView }, Key::name(name));
    properties::put(draft, &Object::View(name.clone()), &Properties::default())?;
    access::forget(draft, &Object::View(name.clone()))?;
    super::dependencies::rename_in_profiles(draft, name, None)?;
    Ok(Outcome::ViewDropped)
}

/// Refuses the name of a view or a sequence for a dataset, on any branch.
pub(super) fn check_free(draft: &Draft<'_>, name: &DatasetName) -> Result<(), Stop> {
    let is_view = catalog::view_changed_at(draft.view(), name)?.is_some();
    match is_view || catalog::named_on_main(draft.view(), name)?.is_some() {
        true => Err(Rejection::NameTaken { name: name.clone(), is_view: true }.into()),
        false => super::sequences::check_free(draft, name),
    }
}

/// Refuses to end what a view is over.
pub(super) fn check_unneeded(draft: &Draft<'_>, name: &DatasetName) -> Result<(), Stop> {
    let dependents = catalog::dependents(draft.view(), name)?;
    // Released programs know the other error, but have no materialized views.
    for involved in dependents.first().map(|_| name).into_iter().chain(&dependents) {
        if catalog::named_on_main(draft.view(), involved)?.is_some() {
            let (name, view) = (format!("\"{name}\""), format!("view \"{}\"", dependents[0]));
            return Err(Rejection::Definition(DefinitionFault::Depended(name, view)).into());
        }
    }
    needed(format!("\"{name}\""), dependents)
}

/// Refuses columns of a dataset or view that leave a view over it without what it shows, or with another column under its name.
pub(super) fn check_columns(
    draft: &Draft<'_>,
    name: &DatasetName,
    before: &[Field],
    fields: &[Field],
) -> Result<(), Stop> {
    let is_another =
        |field: &Field| before.iter().any(|old| old.name == field.name && old.id != field.id);
    let mut missing: BTreeMap<String, Vec<DatasetName>> = BTreeMap::new();
    for (view, definition) in over(draft, name)? {
        let filtered = definition.filter.iter().flat_map(|filter| &filter.columns);
        let sources = definition.columns.iter().map(|column| &column.source);
        let is_gone = |column: &&String| {
            !fields.iter().any(|field| field.name == **column && !is_another(field))
        };
        if let Some(column) = sources.chain(filtered).find(is_gone) {
            missing.entry(format!("column {column:?}")).or_default().push(view);
        } else if shown(&definition, fields).is_err() {
            missing.entry(format!("\"{name}\" as it is")).or_default().push(view);
        }
    }
    missing.pop_first().map_or(Ok(()), |(what, views)| needed(what, views))?;
    query_views::check_columns(draft, name, before, fields)
}

/// Refuses a definition that shows other values in a column by which a view over it filters: no redacted value is the one
/// that a filter keeps out, so that rows would be shown because more is hidden.
fn check_filters(
    views: &[(DatasetName, ViewRecord)],
    name: &DatasetName,
    definition: &ViewDefinition,
) -> Result<(), Stop> {
    let Some((_, replaced)) = views.iter().find(|(view, _)| view == name) else { return Ok(()) };
    let is_another = |column: &&ViewColumn| {
        let mut before = replaced.definition.columns.iter();
        before.find(|before| before.name == column.name).is_some_and(|before| {
            before.source != column.source || before.redaction != column.redaction
        })
    };
    let others = definition.columns.iter().filter(is_another);
    let others: BTreeSet<&str> = others.map(|column| column.name.as_str()).collect();
    if others.is_empty() {
        return Ok(());
    }
    let mut over: BTreeMap<&DatasetName, Vec<(&DatasetName, &ViewDefinition)>> = BTreeMap::new();
    for (view, record) in views {
        over.entry(&record.definition.base).or_default().push((view, &record.definition));
    }
    let (mut filtering, mut below) = (Vec::new(), vec![(name, others)]);
    while let Some((base, others)) = below.pop() {
        for &(view, above) in over.get(base).into_iter().flatten() {
            let mut filtered = above.filter.iter().flat_map(|filter| &filter.columns);
            if filtered.any(|column| others.contains(column.as_str())) {
                filtering.push(view.clone());
            }
            let shown =
                above.columns.iter().filter(|column| others.contains(column.source.as_str()));
            below.push((view, shown.map(|column| column.name.as_str()).collect()));
        }
    }
    needed(format!("the values of \"{name}\" that they filter by"), filtering)
}

pub(super) fn needed(what: String, mut views: Vec<DatasetName>) -> Result<(), Stop> {
    views.truncate(NAMED_MAX);
    match views.is_empty() {
        true => Ok(()),
        false => Err(Rejection::ViewsNeed { what, views }.into()),
    }
}

/// Returns the views that are right over a dataset or view.
pub(super) fn over(
    draft: &Draft<'_>,
    name: &DatasetName,
) -> Result<Vec<(DatasetName, ViewDefinition)>, Stop> {
    let views = catalog::views(draft.view())?.into_iter();
    let views = views.map(|(view, record)| (view, record.definition));
    Ok(views.filter(|(_, definition)| definition.base == *name).collect())
}

/// Refuses a view that would be over itself, and a pile of views that is too high.
fn check_depth(
    draft: &Draft<'_>,
    name: &DatasetName,
    base: &DatasetName,
    views: &[(DatasetName, ViewRecord)],
) -> Result<(), Stop> {
    let mut bases = BTreeMap::new();
    for (view, record) in views {
        bases.insert(view, &record.definition.base);
    }
    let mut below = 1;
    let mut next = Some(base);
    while let Some(view) = next {
        if view == name {
            return Err(draft.illegal("a view cannot be over itself"));
        }
        next = bases.get(view).copied();
        below += usize::from(next.is_some());
    }
    let highest = views.iter().map(|(view, _)| steps(view, name, &bases)).max().unwrap_or(0);
    match below + highest <= VIEWS_DEPTH_MAX {
        true => Ok(()),
        false => Err(draft.illegal("there are more than 16 views over each other")),
    }
}

/// Returns how many views are from one down to another; zero when it is not over that one.
fn steps(
    from: &DatasetName,
    to: &DatasetName,
    bases: &BTreeMap<&DatasetName, &DatasetName>,
) -> usize {
    let (mut view, mut steps) = (from, 0);
    while let Some(base) = bases.get(view) {
        steps += 1;
        if *base == to {
            return steps;
        }
        view = base;
    }
    0
}

/// Returns the columns of a dataset or view, as it is now.
pub(super) fn fields_of(draft: &Draft<'_>, name: &DatasetName) -> Result<Option<Vec<Field>>, Stop> {
    if let Some(record) = catalog::find(draft.view(), name, LogIndex::MAX)? {
        let version = record.schema_version;
        let schema = catalog::schema(draft.view(), record.dataset, version, LogIndex::MAX)?;
        return Ok(Some(schema.shown().fields));
    }
    let Some(record) = catalog::view_named(draft.view(), name)? else { return Ok(None) };
    // Only a preview, which reads tables at its snapshot, can miss the base or one of its columns.
    let base = fields_of(draft, &record.definition.base)?;
    Ok(base.and_then(|base| shown(&record.definition, &base).ok()))
}

/// Returns the columns that a definition shows of a base.
fn shown(definition: &ViewDefinition, base: &[Field]) -> Result<Vec<Field>, String> {
    let find = |name: &String| {
        let found = base.iter().find(|field| field.name == *name);
        found.ok_or_else(|| format!("\"{}\" has no column {name:?}", definition.base))
    };
    if let Some(filter) = &definition.filter {
        filter.columns.iter().try_for_each(|name| find(name).map(drop))?;
    }
    let column = |column: &ViewColumn| {
        let source = find(&column.source)?;
        let mut field = Field { name: column.name.clone(), id: FieldId(0), ..source.clone() };
        match column.redaction {
            None => {}
            Some(Redaction::Null) => field.nullable = true,
            Some(Redaction::Hash) => field.data_type = DataType::Utf8,
            Some(Redaction::Mask { prefix, suffix }) => {
                if source.data_type != DataType::Utf8 {
                    return Err(format!(
                        "only text can be masked, and {:?} is none",
                        column.source
                    ));
                }
                if MASK_CHARS_MAX < usize::from(prefix) + usize::from(suffix) {
                    return Err("a mask shows at most 64 characters".to_owned());
                }
            }
        }
        Ok(field)
    };
    definition.columns.iter().map(column).collect()
}
