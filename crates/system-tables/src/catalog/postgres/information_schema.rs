//! `information_schema`: columns, constraints, sequences and views in PostgreSQL's form. DataFusion has the rest.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::catalog::information_schema::InformationSchemaProvider;
use datafusion::catalog::{MemTable, SchemaProvider, TableProvider};
use datafusion::error::DataFusionError;

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_types::{Generated, SequenceOptions};

use super::constraints::{self, Listed};
use super::definitions::view_definition;
use super::relations::{Relation, relations};
use super::{current_database, sequences};
use crate::catalog::QueryCatalog;

/// The tables that are made here.
const NAMES: [&str; 8] = [
    "check_constraints",
    "columns",
    "constraint_column_usage",
    "key_column_usage",
    "referential_constraints",
    "sequences",
    "table_constraints",
    "views",
];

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
            "check_constraints" => checks(&relations(&self.scope)?, database)?,
            "constraint_column_usage" => used_columns(&relations(&self.scope)?, database),
            "referential_constraints" => references(&relations(&self.scope)?, database),
            "sequences" => sequence_list(&relations(&self.scope)?, database),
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
    (name, Arc::new(StringArray::from_iter(values.map(Some))), false)
}

fn same(name: &'static str, value: &str, rows: usize) -> Column {
    texts(name, std::iter::repeat_n(value, rows))
}

fn numbers(name: &'static str, values: impl Iterator<Item = Option<i32>>) -> Column {
    (name, Arc::new(values.collect::<Int32Array>()), true)
}

fn optional(name: &'static str, values: impl Iterator<Item = Option<impl AsRef<str>>>) -> Column {
    (name, Arc::new(values.collect::<StringArray>()), true)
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
    for relation in relations.iter().filter(|it| it.has_rows()) {
        for (place, field) in
            (1_i32..).zip(relation.columns.fields()).filter(|it| relation.lists(it.1))
        {
            all.push((relation, place, field, relation.type_of(field)));
        }
    }
    let (all, rows) = (|| all.iter(), all.len());
    let [defaults, expressions] = [false, true].map(|is_generated| {
        all().map(move |it| {
            it.0.default_of(it.2).filter(|_| it.0.is_generated(it.2) == is_generated)
        })
    });
    let lengths = || all().map(|(table, _, field, _)| table.length_of(field));
    let identities = || all().map(|(table, _, field, _)| table.identities.get(field.name()));
    let option = |name, value: fn(&SequenceOptions) -> String| {
        optional(name, identities().map(|it| Some(value(&it?.1))))
    };
    let generation = |kind| if kind == Generated::Always { "ALWAYS" } else { "BY DEFAULT" };
    let exact = || {
        all().map(|(table, _, field, _)| match table.is_unsized(field) {
            true => Sizes { base: Some(10), ..Sizes::default() },
            false => Sizes {
                of_second: table.time_precision(field).or(sizes(field).of_second),
                ..sizes(field)
            },
        })
    };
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
        texts("is_identity", identities().map(|it| yes_or_no(it.is_some()))),
        texts("is_generated", expressions.clone().map(|it| it.map_or("NEVER", |_| "ALWAYS"))),
        texts("is_updatable", all().map(|(relation, ..)| yes_or_no(relation.kind == "r"))),
        optional("identity_generation", identities().map(|it| Some(generation(it?.0)))),
        option("identity_start", |it| it.start.to_string()),
        option("identity_increment", |it| it.increment.to_string()),
        option("identity_maximum", |it| it.max.to_string()),
        option("identity_minimum", |it| it.min.to_string()),
        texts("identity_cycle", identities().map(|it| yes_or_no(it.is_some_and(|it| it.1.cycles)))),
        optional("generation_expression", expressions),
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

fn constraint_names<'a>(
    all: impl Iterator<Item = &'a Listed<'a>> + Clone,
    database: &str,
) -> Vec<Column> {
    vec![
        same("constraint_catalog", database, all.clone().count()),
        texts("constraint_schema", all.clone().map(|it| it.table.schema())),
        texts("constraint_name", all.map(|it| &it.name)),
    ]
}

fn table_names<'a>(all: impl Iterator<Item = &'a Relation> + Clone, database: &str) -> Vec<Column> {
    vec![
        same("table_catalog", database, all.clone().count()),
        texts("table_schema", all.clone().map(Relation::schema)),
        texts("table_name", all.map(|it| &it.name)),
    ]
}

fn constraints(relations: &[Relation], database: &str) -> Vec<Column> {
    let listed = constraints::all(relations);
    let all = || listed.iter();
    let own = vec![
        texts("constraint_type", all().map(|it| it.type_names().1)),
        texts("is_deferrable", all().map(|it| yes_or_no(it.has("DEFERRABLE")))),
        texts("initially_deferred", all().map(|it| yes_or_no(it.has("INITIALLY DEFERRED")))),
        texts("enforced", all().map(|it| yes_or_no(it.is_enforced()))),
    ];
    [constraint_names(all(), database), table_names(all().map(|it| it.table), database), own]
        .concat()
}

fn key_columns(relations: &[Relation], database: &str) -> Vec<Column> {
    let listed = constraints::all(relations);
    let keys = listed.iter().filter(|it| it.type_names().0 != "c");
    let all =
        Vec::from_iter(keys.flat_map(|key| (1_i32..).zip(&key.columns).map(move |it| (key, it))));
    let all = || all.iter();
    let own = vec![
        texts("column_name", all().map(|(_, it)| it.1)),
        numbers("ordinal_position", all().map(|(_, it)| Some(it.0))),
        numbers("position_in_unique_constraint", all().map(|(key, it)| key.target.map(|_| it.0))),
    ];
    let tables = table_names(all().map(|it| it.0.table), database);
    [constraint_names(all().map(|it| it.0), database), tables, own].concat()
}

/// A foreign key uses the columns that it refers to.
fn used_columns(relations: &[Relation], database: &str) -> Vec<Column> {
    let (listed, mut all) = (constraints::all(relations), Vec::new());
    for constraint in &listed {
        let (table, columns) =
            constraint.referenced().unwrap_or((constraint.table, &constraint.columns));
        all.extend(columns.iter().map(|column| (constraint, table, column)));
    }
    let all = || all.iter();
    let own = vec![texts("column_name", all().map(|it| it.2))];
    [
        table_names(all().map(|it| it.1), database),
        own,
        constraint_names(all().map(|it| it.0), database),
    ]
    .concat()
}

fn checks(relations: &[Relation], database: &str) -> Result<Vec<Column>, Error> {
    let mut all = constraints::all(relations);
    all.retain(|it| it.type_names().0 == "c");
    let conditions = all.iter().map(Listed::condition).collect::<Result<Vec<_>, _>>()?;
    Ok([
        constraint_names(all.iter(), database),
        vec![optional("check_clause", conditions.into_iter())],
    ]
    .concat())
}

fn references(relations: &[Relation], database: &str) -> Vec<Column> {
    let listed = constraints::all(relations);
    let all = || listed.iter().filter(|it| it.target.is_some());
    let rule = |name, clause| {
        texts(name, all().map(|it| if it.has(clause) { "RESTRICT" } else { "NO ACTION" }))
    };
    let own = vec![
        same("unique_constraint_catalog", database, all().count()),
        optional("unique_constraint_schema", all().map(|it| it.target.map(Relation::schema))),
        optional("unique_constraint_name", all().map(|it| Some(it.referenced_index()?.1))),
        texts("match_option", all().map(|it| if it.has("MATCH FULL") { "FULL" } else { "NONE" })),
        rule("update_rule", "ON UPDATE RESTRICT"),
        rule("delete_rule", "ON DELETE RESTRICT"),
    ];
    [constraint_names(all(), database), own].concat()
}

fn sequence_list(relations: &[Relation], database: &str) -> Vec<Column> {
    let all = || sequences::among(relations).filter(|(_, it)| !it.is_identity);
    let option = |name, value: fn(&SequenceOptions) -> i64| {
        texts(name, all().map(|(_, it)| value(&it.options).to_string()))
    };
    vec![
        same("sequence_catalog", database, all().count()),
        texts("sequence_schema", all().map(|(relation, _)| relation.schema())),
        texts("sequence_name", all().map(|(relation, _)| &relation.name)),
        texts("data_type", all().map(|(_, it)| it.data_type().1)),
        numbers("numeric_precision", all().map(|(_, it)| Some(it.options.bits.into()))),
        numbers("numeric_precision_radix", all().map(|_| Some(2))),
        numbers("numeric_scale", all().map(|_| Some(0))),
        option("start_value", |it| it.start),
        option("minimum_value", |it| it.min),
        option("maximum_value", |it| it.max),
        option("increment", |it| it.increment),
        texts("cycle_option", all().map(|(_, it)| yes_or_no(it.options.cycles))),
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
