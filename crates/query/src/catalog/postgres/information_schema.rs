//! `information_schema`: columns, keys and views in PostgreSQL's form. DataFusion has the rest.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::catalog::information_schema::InformationSchemaProvider;
use datafusion::catalog::{MemTable, SchemaProvider, TableProvider};
use datafusion::error::DataFusionError;

use super::current_database;
use super::definitions::view_definition;
use super::relations::{Relation, key_name, keyed, relations};
use crate::catalog::QueryCatalog;
use crate::error::Error;
use crate::scope::QueryScope;

/// The tables that are made here.
const NAMES: [&str; 4] = ["columns", "key_column_usage", "table_constraints", "views"];

/// The longest character of UTF-8.
const CHARACTER_BYTES_MAX: i32 = 4;

/// The schema in one query.
#[derive(Debug)]
pub(crate) struct InformationSchema {
    scope: Arc<QueryScope>,
    others: InformationSchemaProvider,
}

impl InformationSchema {
    pub(crate) fn new(scope: Arc<QueryScope>) -> Self {
        let catalog = Arc::new(QueryCatalog::new(Arc::clone(&scope)));
        Self { scope, others: InformationSchemaProvider::new(catalog) }
    }
}

#[async_trait]
impl SchemaProvider for InformationSchema {
    fn table_names(&self) -> Vec<String> {
        let mut names = self.others.table_names();
        names.extend(NAMES.iter().map(|name| (*name).to_owned()));
        names.sort();
        names.dedup();
        names
    }

    async fn table(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        let database = current_database(&self.scope);
        let made = match name {
            "columns" => columns(&relations(&self.scope)?, database),
            "key_column_usage" => key_columns(&relations(&self.scope)?, database),
            "table_constraints" => constraints(&relations(&self.scope)?, database),
            "views" => views(&relations(&self.scope)?, &self.scope)?,
            _ => return self.others.table(name).await,
        };
        let rows = RecordBatch::try_from_iter_with_nullable(made)?;
        Ok(Some(Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?)))
    }

    fn table_exist(&self, name: &str) -> bool {
        NAMES.contains(&name) || self.others.table_exist(name)
    }
}

type Column = (&'static str, ArrayRef, bool);

fn texts(name: &'static str, values: impl Iterator<Item = impl AsRef<str>>) -> Column {
    (name, Arc::new(StringArray::from_iter_values(values)), false)
}

fn same(name: &'static str, value: &str, rows: usize) -> Column {
    texts(name, std::iter::repeat_n(value, rows))
}

fn numbers(name: &'static str, values: impl Iterator<Item = Option<i32>>) -> Column {
    (name, Arc::new(values.collect::<Int32Array>()), true)
}

/// What no column has.
fn nothing(name: &'static str, rows: usize) -> Column {
    (name, Arc::new(StringArray::new_null(rows)), true)
}

fn yes_or_no(is_so: bool) -> &'static str {
    if is_so { "YES" } else { "NO" }
}

fn columns(relations: &[Relation], database: &str) -> Vec<Column> {
    let mut all = Vec::new();
    for relation in relations {
        for (place, field) in (1_i32..).zip(relation.columns.fields()) {
            all.push((relation, place, field, relation.type_of(field)));
        }
    }
    let (all, rows) = (|| all.iter(), all.len());
    let defaults = all().map(|(table, _, field, _)| table.default_of(field));
    let lengths = || all().map(|(table, _, field, _)| table.length_of(field));
    let exact = || all().map(|(_, _, field, _)| sizes(field));
    vec![
        same("table_catalog", database, rows),
        texts("table_schema", all().map(|(relation, ..)| relation.schema())),
        texts("table_name", all().map(|(relation, ..)| &relation.name)),
        texts("column_name", all().map(|(_, _, field, _)| field.name())),
        numbers("ordinal_position", all().map(|(_, place, ..)| Some(*place))),
        ("column_default", Arc::new(defaults.collect::<StringArray>()), true),
        texts("is_nullable", all().map(|(_, _, field, _)| yes_or_no(field.is_nullable()))),
        texts("data_type", all().map(|(.., called)| called.kind())),
        numbers("character_maximum_length", lengths()),
        numbers("character_octet_length", lengths().map(|it| it?.checked_mul(CHARACTER_BYTES_MAX))),
        numbers("numeric_precision", exact().map(|sizes| sizes.digits)),
        numbers("numeric_precision_radix", exact().map(|sizes| sizes.base)),
        numbers("numeric_scale", exact().map(|sizes| sizes.behind)),
        numbers("datetime_precision", exact().map(|sizes| sizes.of_second)),
        nothing("interval_type", rows),
        same("udt_catalog", database, rows),
        texts("udt_schema", all().map(|(.., called)| called.schema())),
        texts("udt_name", all().map(|(.., called)| &called.short)),
        same("is_identity", "NO", rows),
        same("is_generated", "NEVER", rows),
        texts("is_updatable", all().map(|(relation, ..)| yes_or_no(relation.kind == "r"))),
    ]
}

/// How exact the values of a column are.
#[derive(Debug, Default)]
struct Sizes {
    digits: Option<i32>,
    /// In which the digits are counted.
    base: Option<i32>,
    /// Digits behind the point.
    behind: Option<i32>,
    /// Digits of a second.
    of_second: Option<i32>,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other types have no sizes")]
fn sizes(field: &Field) -> Sizes {
    let number = |digits, base, behind| Sizes {
        digits: Some(digits),
        base: Some(base),
        behind,
        of_second: None,
    };
    let time = |digits| Sizes { of_second: Some(digits), ..Sizes::default() };
    match field.data_type() {
        DataType::Int8 | DataType::UInt8 | DataType::Int16 => number(16, 2, Some(0)),
        DataType::UInt16 | DataType::Int32 => number(32, 2, Some(0)),
        DataType::UInt32 | DataType::Int64 => number(64, 2, Some(0)),
        DataType::UInt64 => number(20, 10, Some(0)),
        DataType::Float32 => number(24, 2, None),
        DataType::Float64 => number(53, 2, None),
        DataType::Decimal128(digits, behind) => {
            number(i32::from(*digits), 10, Some(i32::from(*behind)))
        }
        DataType::Date32 => time(0),
        DataType::Time64(_) | DataType::Timestamp(..) => time(6),
        _ => Sizes::default(),
    }
}

fn constraints(relations: &[Relation], database: &str) -> Vec<Column> {
    let keyed = || keyed(relations);
    let rows = keyed().count();
    vec![
        same("constraint_catalog", database, rows),
        texts("constraint_schema", keyed().map(Relation::schema)),
        texts("constraint_name", keyed().map(|relation| key_name(&relation.name))),
        same("table_catalog", database, rows),
        texts("table_schema", keyed().map(Relation::schema)),
        texts("table_name", keyed().map(|relation| &relation.name)),
        same("constraint_type", "PRIMARY KEY", rows),
        same("is_deferrable", "NO", rows),
        same("initially_deferred", "NO", rows),
        texts("enforced", keyed().map(|table| yes_or_no(table.properties.is_key_enforced))),
    ]
}

fn key_columns(relations: &[Relation], database: &str) -> Vec<Column> {
    let mut all = Vec::new();
    for relation in keyed(relations) {
        for (place, column) in (1_i32..).zip(relation.key_columns()) {
            all.push((relation, place, column));
        }
    }
    let (all, rows) = (|| all.iter(), all.len());
    vec![
        same("constraint_catalog", database, rows),
        texts("constraint_schema", all().map(|(relation, ..)| relation.schema())),
        texts("constraint_name", all().map(|(relation, ..)| key_name(&relation.name))),
        same("table_catalog", database, rows),
        texts("table_schema", all().map(|(relation, ..)| relation.schema())),
        texts("table_name", all().map(|(relation, ..)| &relation.name)),
        texts("column_name", all().map(|(.., column)| column)),
        numbers("ordinal_position", all().map(|(_, place, _)| Some(*place))),
        numbers("position_in_unique_constraint", all().map(|_| None)),
    ]
}

fn views(relations: &[Relation], scope: &QueryScope) -> Result<Vec<Column>, Error> {
    let views = || relations.iter().filter(|relation| relation.kind == "v");
    let definitions = views().map(|view| view_definition(view, scope));
    let definitions: ArrayRef = Arc::new(definitions.collect::<Result<StringArray, Error>>()?);
    let rows = views().count();
    Ok(vec![
        same("table_catalog", current_database(scope), rows),
        texts("table_schema", views().map(Relation::schema)),
        texts("table_name", views().map(|view| &view.name)),
        ("view_definition", definitions, true),
        same("check_option", "NONE", rows),
        same("is_updatable", "NO", rows),
        same("is_insertable_into", "NO", rows),
        same("is_trigger_updatable", "NO", rows),
        same("is_trigger_deletable", "NO", rows),
        same("is_trigger_insertable_into", "NO", rows),
    ])
}
