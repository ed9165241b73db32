//! The rows of `pg_class`, `pg_attribute` and the other catalogs that depend on users' objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int16Array, Int32Array, ListBuilder, PrimitiveBuilder, RecordBatch,
    StringArray, StringBuilder, new_null_array,
};
use datafusion::arrow::compute::{cast, filter, is_not_null};
use datafusion::arrow::datatypes::{DataType, Field, Int16Type, Schema, SchemaRef};
use datafusion::common::ScalarValue;

use alluvium_relations::lower::result::modifier;
use alluvium_relations::schemas::search_path;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::{ConstraintKind, Generated, Object, Role, UserName};

use super::definitions::view_definition;
use super::functions::{OWNER, OWNER_NUMBER};
use super::relations::{PG_CATALOG_OID, Relation, relations, schemas};
use super::{built_in, constraints, dependent, planned, sequences, server, settings};

/// The access method that every index is listed with: `pg_am` has none of the others.
const BTREE_OID: i32 = 403;

/// The catalogs of objects that Alluvium does not have.
const EMPTY: [&str; 6] =
    ["pg_auth_members", "pg_enum", "pg_inherits", "pg_policy", "pg_statistic", "pg_trigger"];

/// Returns the rows of a catalog table. The binder hides the last column, `tableoid`, from `*`.
pub(super) fn table(name: &str, scope: &QueryScope) -> Result<RecordBatch, Error> {
    let mut rows = built_in::rows(name, scope)?;
    if let Some(columns) = computed(name, scope)? {
        rows = fill(rows.schema_ref(), columns)?;
    }
    let Some(oid) = built_in::table_oid(name) else { return Ok(rows) };
    let (schema, mut columns, count) = rows.into_parts();
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new("tableoid", DataType::Int32, false)));
    columns.push(numbers(std::iter::repeat_n(oid, count)));
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(Error::rows)
}

/// Returns the rows that replace the built-in ones of a table.
fn computed(name: &str, scope: &QueryScope) -> Result<Option<Columns>, Error> {
    Ok(Some(match name {
        _ if EMPTY.contains(&name) => Vec::new(),
        "pg_cursors" => super::cursors::rows(scope),
        "pg_database" => server::databases(scope),
        "pg_roles" => server::roles(),
        "pg_user" => super::system_views::users(),
        "pg_stat_user_indexes" => super::system_views::index_statistics(&relations(scope)?),
        "pg_stat_gssapi" => server::gssapi(),
        "pg_init_privs" => initial_privileges(&relations(scope)?, scope)?,
        "pg_collation" => collations(),
        "pg_namespace" => namespaces(scope)?,
        "pg_indexes" => index_list(&relations(scope)?),
        "pg_class" => classes(&relations(scope)?, scope)?,
        "pg_attribute" => {
            let storage = built_in::by_oid(("pg_type", "typstorage"), scope)?;
            attributes(&relations(scope)?, &storage, search_path(scope)?.is_empty())
        }
        "pg_constraint" => constraints::rows(&relations(scope)?)?,
        "pg_sequence" | "pg_sequences" => sequences::rows(name, &relations(scope)?),
        "pg_index" => indexes(&relations(scope)?),
        "pg_settings" => settings::rows(&scope.readable_settings().cloned()),
        "pg_tables" => tables(&relations(scope)?),
        "pg_timezone_names" => super::system_views::time_zones(scope.sources.clock.wall_ms()),
        "pg_matviews" => materialized_views(&relations(scope)?, scope)?,
        "pg_views" => views(&relations(scope)?, scope)?,
        _ => return dependent::rows(name, scope),
    }))
}

/// Columns of a table by their names.
pub(super) type Columns = Vec<(&'static str, ArrayRef)>;

pub(super) fn numbers(values: impl Iterator<Item = i32>) -> ArrayRef {
    Arc::new(Int32Array::from_iter_values(values))
}

pub(super) fn small(values: impl Iterator<Item = i16>) -> ArrayRef {
    Arc::new(Int16Array::from_iter_values(values))
}

pub(super) fn texts<T: AsRef<str>>(values: impl Iterator<Item = T>) -> ArrayRef {
    Arc::new(StringArray::from_iter(values.map(Some)))
}

pub(super) fn flags(values: impl Iterator<Item = bool>) -> ArrayRef {
    Arc::new(values.map(Some).collect::<BooleanArray>())
}

pub(super) fn optional_texts<T: AsRef<str>>(values: impl Iterator<Item = Option<T>>) -> ArrayRef {
    Arc::new(values.collect::<StringArray>())
}

pub(super) fn lists<'a>(values: impl Iterator<Item = &'a Vec<i16>>) -> ArrayRef {
    optional_lists(values.cloned().map(Some))
}

pub(super) fn optional_lists(values: impl Iterator<Item = Option<Vec<i16>>>) -> ArrayRef {
    let mut lists = ListBuilder::new(PrimitiveBuilder::<Int16Type>::new());
    values.for_each(|value| lists.append_option(value.map(|it| it.into_iter().map(Some))));
    Arc::new(lists.finish())
}

fn namespaces(scope: &QueryScope) -> Result<Columns, Error> {
    let all = schemas(scope)?;
    Ok(vec![
        ("oid", numbers(all.iter().map(|schema| schema.oid))),
        ("nspname", texts(all.iter().map(|schema| &schema.name))),
        ("nspowner", numbers(all.iter().map(|_| OWNER_NUMBER))),
    ])
}

/// All text is compared by its bytes.
fn collations() -> Columns {
    vec![
        ("oid", numbers([100, 950, 951].into_iter())),
        ("collname", texts(["default", "C", "POSIX"].into_iter())),
        ("collnamespace", numbers([PG_CATALOG_OID; 3].into_iter())),
        ("collowner", numbers([OWNER_NUMBER; 3].into_iter())),
        ("collprovider", texts(["d", "c", "c"].into_iter())),
        ("collisdeterministic", flags([true; 3].into_iter())),
        ("collencoding", numbers([-1; 3].into_iter())),
    ]
}

fn classes(relations: &[Relation], scope: &QueryScope) -> Result<Columns, Error> {
    let all = || relations.iter();
    let checks = |table: &Relation| {
        let all = table.properties.constraints.iter();
        all.filter(|it| matches!(it.kind, ConstraintKind::Check(_))).map(|_| 1).sum()
    };
    // `pg_dump` looks for foreign keys only in tables with triggers.
    let has_references =
        |it: &Relation| it.properties.constraints.iter().any(|it| it.foreign_key().is_some());
    let columns = |relation: &Relation| i16::try_from(relation.columns.fields().len());
    Ok(vec![
        ("oid", numbers(all().map(|relation| relation.oid))),
        ("relname", texts(all().map(|relation| &relation.name))),
        ("relnamespace", numbers(all().map(|relation| relation.namespace))),
        ("relowner", numbers(all().map(|_| OWNER_NUMBER))),
        ("relam", numbers(all().map(|it| if it.kind == "i" { BTREE_OID } else { 0 }))),
        ("relkind", texts(all().map(|relation| relation.kind))),
        ("relnatts", small(all().map(|relation| columns(relation).expect("columns are few")))),
        ("relpersistence", texts(all().map(|it| if it.is_temporary() { "t" } else { "p" }))),
        ("relhasrules", flags(all().map(|it| matches!(it.kind, "v" | "m")))),
        ("relhasindex", flags(all().map(|it| !it.indexes.is_empty()))),
        ("relchecks", small(all().map(checks))),
        ("relhastriggers", flags(all().map(has_references))),
        ("relispopulated", flags(all().map(is_populated))),
        ("reloptions", options(relations)),
        ("relreplident", texts(all().map(|_| "d"))),
        ("relacl", access_lists(relations, scope)?),
    ])
}

fn is_populated(relation: &Relation) -> bool {
    relation.materialized.as_ref().is_none_or(|it| it.populated_at.is_some())
}

/// Returns the refresh intervals, so that a dump keeps them.
fn options(relations: &[Relation]) -> ArrayRef {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for relation in relations {
        let every_ms = relation.materialized.as_ref().and_then(|it| it.refresh_ms);
        let seconds = every_ms.map(|ms| std::time::Duration::from_millis(ms).as_secs_f64());
        lists.append_option(seconds.map(|it| [Some(format!("refresh={it} seconds"))]));
    }
    Arc::new(lists.finish())
}

/// Returns the grants on each relation, which only an admin may list.
fn access_lists(relations: &[Relation], scope: &QueryScope) -> Result<ArrayRef, Error> {
    let users = match scope.rights.everywhere(Role::Admin) {
        true => catalog::users(scope.sources.view.as_ref())?,
        false => Vec::new(),
    };
    let mut held: BTreeMap<Object, BTreeMap<&UserName, Role>> = BTreeMap::new();
    for (name, user) in &users {
        for grant in catalog::rights(scope.sources.view.as_ref(), name, user)?.grants() {
            let role =
                held.entry(grant.object.clone()).or_default().entry(name).or_insert(grant.role);
            *role = grant.role.max(*role);
        }
    }
    let mut lists = ListBuilder::new(StringBuilder::new());
    for relation in relations {
        let own = relation.object.iter().filter_map(|it| held.get(it)).flatten();
        let items = Vec::from_iter(own.map(|(user, role)| {
            let privileges = if *role == Role::Reader { "r" } else { "arwd" };
            Some(format!("{user}={privileges}/{OWNER}"))
        }));
        lists.append_option((!items.is_empty() && relation.kind != "i").then_some(items));
    }
    Ok(Arc::new(lists.finish()))
}

/// Every grant is listed as initial, so that a dump restores where its users do not exist.
fn initial_privileges(relations: &[Relation], scope: &QueryScope) -> Result<Columns, Error> {
    let (all, lists) = (|| relations.iter(), access_lists(relations, scope)?);
    let has_grants = is_not_null(&lists).map_err(Error::rows)?;
    let columns = [
        ("objoid", numbers(all().map(|relation| relation.oid))),
        ("classoid", numbers(all().map(|_| dependent::PG_CLASS))),
        ("privtype", texts(all().map(|_| "i"))),
        ("initprivs", lists),
    ];
    let kept = columns.iter().map(|(name, values)| Ok((*name, filter(values, &has_grants)?)));
    planned(kept.collect())
}

/// Under an empty search path (`is_explicit`), definitions are printed to be run again. A nested
/// list then needs its depth, which `format_type` takes from a typmod below -1.
fn attributes(
    relations: &[Relation],
    storage: &BTreeMap<i32, String>,
    is_explicit: bool,
) -> Columns {
    let typmod = |table: &Relation, column: &Field| match dimensions(column.data_type()) {
        depth @ 2.. if is_explicit => -i32::from(depth),
        _ if table.is_unsized(column) => -1,
        _ if let Some(digits) = table.time_precision(column) => digits,
        _ => modifier(column.data_type(), table.length_of(column)).unwrap_or(-1),
    };
    let mut all = Vec::new();
    for relation in relations {
        for (number, field) in
            (1_i16..).zip(relation.columns.fields()).filter(|it| relation.lists(it.1))
        {
            all.push((relation, number, field, relation.type_of(field).oid));
        }
    }
    let all = || all.iter();
    let identity = |table: &Relation, column: &Field| match table.identities.get(column.name()) {
        Some((Generated::Always, _)) => "a",
        Some(_) => "d",
        None => "",
    };
    vec![
        ("attidentity", texts(all().map(|(table, _, field, _)| identity(table, field)))),
        ("attgenerated", texts(all().map(|it| if it.0.is_generated(it.2) { "s" } else { "" }))),
        ("attrelid", numbers(all().map(|(relation, ..)| relation.oid))),
        ("attname", texts(all().map(|(_, _, field, _)| field.name()))),
        ("atttypid", numbers(all().map(|(.., oid)| *oid))),
        ("atthasdef", flags(all().map(|(table, _, field, _)| table.default_of(field).is_some()))),
        ("attnum", small(all().map(|(_, number, ..)| *number))),
        ("atttypmod", numbers(all().map(|(table, _, field, _)| typmod(table, field)))),
        ("attndims", small(all().map(|(_, _, field, _)| dimensions(field.data_type())))),
        ("attnotnull", flags(all().map(|(_, _, field, _)| !field.is_nullable()))),
        ("attstorage", texts(all().map(|(.., oid)| storage.get(oid).map_or("p", |it| it)))),
        ("attstattarget", numbers(all().map(|_| -1))),
        ("attislocal", flags(all().map(|_| true))),
    ]
}

fn dimensions(data_type: &DataType) -> i16 {
    let DataType::List(element) = data_type else { return 0 };
    1 + dimensions(element.data_type())
}

fn indexes(relations: &[Relation]) -> Columns {
    let all = || relations.iter().flat_map(|table| table.indexes.iter().map(move |it| (table, it)));
    let widths =
        || small(all().map(|(_, it)| i16::try_from(it.columns.len()).expect("they are few")));
    let zeros: Vec<Vec<i16>> = all().map(|(_, it)| vec![0; it.columns.len()]).collect();
    vec![
        ("indexrelid", numbers(all().map(|(_, it)| it.oid))),
        ("indrelid", numbers(all().map(|(table, _)| table.oid))),
        ("indnatts", widths()),
        ("indnkeyatts", widths()),
        ("indisprimary", flags(all().map(|(_, it)| it.is_primary))),
        ("indisunique", flags(all().map(|(_, it)| it.is_unique))),
        ("indimmediate", flags(all().map(|_| true))),
        ("indisvalid", flags(all().map(|_| true))),
        // A dump leaves out an index that is not ready.
        ("indisready", flags(all().map(|(_, it)| it.is_portable))),
        ("indislive", flags(all().map(|_| true))),
        ("indkey", lists(all().map(|(_, it)| &it.columns))),
        ("indpred", optional_texts(all().map(|(_, it)| it.predicate.as_ref()))),
        ("indcollation", lists(zeros.iter())),
        ("indclass", lists(zeros.iter())),
        ("indoption", lists(zeros.iter())),
    ]
}

fn index_list(relations: &[Relation]) -> Columns {
    let all = || relations.iter().flat_map(|table| table.indexes.iter().map(move |it| (table, it)));
    vec![
        ("schemaname", texts(all().map(|(table, _)| table.schema()))),
        ("tablename", texts(all().map(|(table, _)| &table.name))),
        ("indexname", texts(all().map(|(_, it)| &it.name))),
        ("indexdef", texts(all().map(|(_, it)| &it.definition))),
    ]
}

fn tables(relations: &[Relation]) -> Columns {
    let tables = || relations.iter().filter(|relation| relation.kind == "r");
    vec![
        ("schemaname", texts(tables().map(Relation::schema))),
        ("hasindexes", flags(tables().map(|it| !it.indexes.is_empty()))),
        ("tableowner", texts(tables().map(|_| OWNER))),
        ("tablename", texts(tables().map(|relation| &relation.name))),
    ]
}

fn views(relations: &[Relation], scope: &QueryScope) -> Result<Columns, Error> {
    let views = || relations.iter().filter(|relation| relation.kind == "v");
    let definitions = views().map(|view| view_definition(view, scope));
    let definitions: ArrayRef = Arc::new(definitions.collect::<Result<StringArray, Error>>()?);
    Ok(vec![
        ("schemaname", texts(views().map(Relation::schema))),
        ("viewname", texts(views().map(|view| &view.name))),
        ("viewowner", texts(views().map(|_| OWNER))),
        ("definition", definitions),
    ])
}

fn materialized_views(relations: &[Relation], scope: &QueryScope) -> Result<Columns, Error> {
    let views = || relations.iter().filter(|relation| relation.kind == "m");
    let definitions = views().map(|view| view_definition(view, scope));
    let definitions: ArrayRef = Arc::new(definitions.collect::<Result<StringArray, Error>>()?);
    Ok(vec![
        ("schemaname", texts(views().map(Relation::schema))),
        ("matviewname", texts(views().map(|view| &view.name))),
        ("matviewowner", texts(views().map(|_| OWNER))),
        ("hasindexes", flags(views().map(|it| !it.indexes.is_empty()))),
        ("ispopulated", flags(views().map(is_populated))),
        ("definition", definitions),
    ])
}

/// Makes the rows of a table of which some columns are known; the others have what stands for nothing.
pub(super) fn fill(schema: &SchemaRef, known: Columns) -> Result<RecordBatch, Error> {
    let rows = known.first().map_or(0, |(_, values)| values.len());
    let (mut fields, mut values) = (Vec::new(), Vec::new());
    for field in schema.fields() {
        let known = known.iter().find(|(name, _)| name == field.name()).map(|(_, values)| values);
        let column = match known {
            Some(values) => Arc::clone(values),
            None if field.is_nullable() => new_null_array(field.data_type(), rows),
            None if field.data_type().is_list() => {
                cast(&lists(std::iter::repeat_n(&Vec::new(), rows)), field.data_type())
                    .map_err(Error::rows)?
            }
            None => {
                let nothing = planned(ScalarValue::new_default(field.data_type()))?;
                planned(nothing.to_array_of_size(rows))?
            }
        };
        let is_nullable = field.is_nullable() || 0 < column.null_count();
        let field = field.as_ref().clone().with_nullable(is_nullable);
        fields.push(field.with_data_type(column.data_type().clone()));
        values.push(column);
    }
    // Of a later version than the columns that are known.
    let is_new = |(name, _): &&(&str, ArrayRef)| schema.index_of(name).is_err();
    for (name, column) in known.iter().filter(is_new) {
        fields.push(Field::new(*name, column.data_type().clone(), true));
        values.push(Arc::clone(column));
    }
    let schema = Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()));
    RecordBatch::try_new(schema, values).map_err(Error::rows)
}
