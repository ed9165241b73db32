//! Functions of the schemas and tables that a user sees: `to_regclass`, `obj_description`,
//! `current_schema`, sizes and the like.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{AsArray as _, ListBuilder, StringBuilder};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::ScalarUDF;

use alluvium_relations::name_lookup::{object, table_not_found};
use alluvium_relations::schemas::search_path;
use alluvium_relations::sequences;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_semantics::functions::Plain;
use alluvium_sql::syntax::{MAIN, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::{Object, TEMPORARY_SCHEMA};

use super::built_in::{TABLES, by_oid, table_oid};
use super::dependent::{Comment, PG_CLASS, comments};
use super::functions::map_elements;
use super::identifiers::{named, quoted};
use super::relations::{Namespace, Relation, TEMPORARY_OID, relations, schemas};
use super::{PG_CATALOG, current_database, types};

/// The catalog of one query, read when a function first needs it.
struct Objects {
    scope: Arc<QueryScope>,
    relations: OnceLock<Vec<Relation>>,
    schemas: OnceLock<Vec<Namespace>>,
    comments: OnceLock<Vec<Comment>>,
    type_names: OnceLock<BTreeMap<i32, String>>,
    function_oids: OnceLock<BTreeMap<String, i32>>,
}

type Lookup = fn(&Objects, &[Option<&str>]) -> Result<Option<String>, Error>;

pub fn object_functions(scope: &Arc<QueryScope>) -> impl Iterator<Item = ScalarUDF> {
    use DataType::{Boolean, Int32, Int64, Utf8};
    let size: Lookup = |all, row| all.size(row[0]);
    let schema_oid: Lookup = |all, row| {
        Ok(all
            .schema(row[0])?
            .map(|it| it.oid)
            .or_else(|| row[0]?.parse().ok())
            .map(|it| it.to_string()))
    };
    let functions: [(_, RangeInclusive<usize>, _, Lookup); 22] = [
        ("to_regclass", 1..=1, Int32, |all, row| Ok(all.oid(row[0])?.map(|it| it.to_string()))),
        ("regclass", 1..=1, Int32, |all, row| Ok(all.existing(row[0])?.map(|it| it.to_string()))),
        ("regclassout", 1..=1, Utf8, |all, row| all.name(row[0])),
        ("regtype", 1..=1, Int32, |all, row| Ok(all.type_oid(row[0])?.map(|it| it.to_string()))),
        ("to_regnamespace", 1..=1, Int32, schema_oid),
        ("regnamespace", 1..=1, Int32, schema_oid),
        ("regnamespaceout", 1..=1, Utf8, |all, row| {
            Ok(all.schema(row[0])?.map(|it| quoted(&it.name)).or_else(|| row[0].map(str::to_owned)))
        }),
        ("obj_description", 1..=2, Utf8, |all, row| {
            let catalog = row.get(1).map_or(Some(PG_CLASS), |name| table_oid((*name)?));
            catalog.map_or(Ok(None), |catalog| all.comment(catalog, row[0], Some("0")))
        }),
        ("col_description", 2..=2, Utf8, |all, row| all.comment(PG_CLASS, row[0], row[1])),
        ("pg_get_serial_sequence", 2..=2, Utf8, |all, row| all.serial_sequence(row[0], row[1])),
        ("pg_table_is_visible", 1..=1, Boolean, |all, row| all.is_visible(row[0])),
        ("pg_my_temp_schema", 0..=0, Int32, |all, _| {
            let has_one = all.relations()?.iter().any(Relation::is_temporary);
            Ok(Some(if has_one { TEMPORARY_OID } else { 0 }.to_string()))
        }),
        ("current_schema", 0..=0, Utf8, |all, _| Ok(search_path(&all.scope)?.into_iter().next())),
        ("current_database", 0..=0, Utf8, |all, _| Ok(Some(current_database(&all.scope).into()))),
        ("format_type", 2..=2, Utf8, |all, row| all.type_name(row[0], row[1])),
        ("regproc", 1..=1, Int32, |all, row| Ok(all.function(row[0])?.map(|it| it.to_string()))),
        ("pg_database_size", 1..=1, Int64, |all, row| {
            let bytes = all.relations()?.iter().map(|it| all.bytes(it)).sum::<Result<u64, _>>()?;
            Ok(row[0].map(|_| bytes.to_string()))
        }),
        ("pg_relation_size", 1..=2, Int64, size),
        ("pg_table_size", 1..=1, Int64, size),
        ("pg_total_relation_size", 1..=1, Int64, size),
        ("pg_indexes_size", 1..=1, Int64, |_, row| Ok(row[0].map(|_| "0".to_owned()))),
        ("pg_size_pretty", 1..=1, Utf8, |_, row| Ok(row[0].and_then(pretty))),
    ];
    let all = Arc::new(Objects {
        scope: Arc::clone(scope),
        relations: OnceLock::new(),
        schemas: OnceLock::new(),
        comments: OnceLock::new(),
        type_names: OnceLock::new(),
        function_oids: OnceLock::new(),
    });
    let lists = [current_schemas(Arc::clone(scope)), type_names(Arc::clone(&all))];
    let functions = functions.into_iter().map(move |(name, arguments, result, lookup)| {
        let all = Arc::clone(&all);
        Plain::of_texts((name, arguments), move |row| Ok(lookup(&all, row)?)).returning(result)
    });
    functions.chain(lists).map(|function| function.stable().into())
}

fn current_schemas(scope: Arc<QueryScope>) -> Plain {
    Plain::new(
        ("current_schemas", 1..=1),
        DataType::new_list(DataType::Utf8, true),
        move |arguments, _| {
            let (path, mut lists) = (search_path(&scope)?, ListBuilder::new(StringBuilder::new()));
            for with_implicit in
                alluvium_rows::cast::cast(&arguments[0], &DataType::Boolean)?.as_boolean()
            {
                let implicit = (with_implicit == Some(true)).then_some(PG_CATALOG);
                lists.append_value(
                    implicit.into_iter().chain(path.iter().map(|it| &**it)).map(Some),
                );
            }
            Ok(Arc::new(lists.finish()))
        },
    )
}

/// The cast from `regtype[]` to `text[]`.
fn type_names(all: Arc<Objects>) -> Plain {
    let texts = DataType::new_list(DataType::Utf8, true);
    Plain::new(("pg_type_names", 1..=1), texts, move |arguments, _| {
        map_elements(&arguments[0], |oid| all.type_name(Some(oid), None))
    })
}

/// Writes a size in the first unit in which it is below 10,240.
fn pretty(bytes: &str) -> Option<String> {
    let bytes: i128 = bytes.parse().ok()?;
    let units = (0..).zip(["bytes", "kB", "MB", "GB", "TB", "PB"]);
    let mut sizes =
        units.map(|(power, unit)| ((bytes.abs() + (1 << (10 * power) >> 1)) >> (10 * power), unit));
    let (size, unit) = sizes.find(|(size, unit)| *size < 10_240 || *unit == "PB")?;
    Some(format!("{} {unit}", size * bytes.signum()))
}

fn cached<T>(cell: &OnceLock<T>, read: impl FnOnce() -> Result<T, Error>) -> Result<&T, Error> {
    match cell.get() {
        Some(known) => Ok(known),
        None => read().map(|value| cell.get_or_init(|| value)),
    }
}

impl Objects {
    fn relations(&self) -> Result<&[Relation], Error> {
        cached(&self.relations, || relations(&self.scope)).map(Vec::as_slice)
    }

    /// Returns the OID that a name, or a number, stands for.
    fn oid(&self, text: Option<&str>) -> Result<Option<i32>, Error> {
        let Some(text) = text else { return Ok(None) };
        if let Ok(oid) = text.parse() {
            return Ok(Some(oid));
        }
        let relation = named(text)?;
        let name = normalized(relation.parts.last().expect("a name has a part"));
        if let (Some(oid), None | Some(PG_CATALOG)) = (table_oid(&name), relation.schema()) {
            return Ok(Some(oid));
        }
        let stored = object(&relation, &self.scope).ok().map(|(stored, _)| stored);
        let sequence = || sequences::find(&relation, &self.scope).ok().flatten();
        let stored = stored.or_else(|| Some(sequence()?.1.name.to_string()));
        let is_meant = |it: &&Relation| match &stored {
            Some(stored) => it.stored == *stored,
            None => {
                it.stored.is_empty()
                    && it.name == name
                    && relation.schema().map_or(it.kind == "i", |schema| schema == it.schema())
            }
        };
        Ok(self.relations()?.iter().find(is_meant).map(|it| it.oid))
    }

    fn existing(&self, text: Option<&str>) -> Result<Option<i32>, Error> {
        match (self.oid(text)?, text) {
            (None, Some(name)) => Err(table_not_found(name, self.scope.at, &self.scope)?),
            (oid, _) => Ok(oid),
        }
    }

    fn find(&self, text: Option<&str>) -> Result<Option<&Relation>, Error> {
        let oid = self.existing(text)?;
        Ok(self.relations()?.iter().find(|it| Some(it.oid) == oid))
    }

    /// Returns the name of a relation, with its schema unless the search path finds it.
    fn name(&self, oid: Option<&str>) -> Result<Option<String>, Error> {
        let Some(relation) = self.find(oid)? else {
            let own = TABLES.iter().find(|(_, known)| oid == Some(&known.to_string()));
            return Ok(own.map(|(name, _)| *name).or(oid).map(str::to_owned));
        };
        Ok(Some(match self.is_visible(oid)?.as_deref() {
            Some("true") => quoted(&relation.name),
            _ => format!("{}.{}", quoted(relation.schema()), quoted(&relation.name)),
        }))
    }

    /// Returns the sequence of a serial or identity column. A clone has that of its source.
    fn serial_sequence(
        &self,
        table: Option<&str>,
        column: Option<&str>,
    ) -> Result<Option<String>, Error> {
        let Some((table, column)) = self.find(table)?.zip(column) else { return Ok(None) };
        let missing = || Error::ColumnNotFound { name: column.to_owned(), suggestion: None };
        let place = table.places(&[column.to_owned()]).pop().ok_or_else(missing)?;
        let found = super::sequences::among(self.relations()?).find(|(relation, sequence)| {
            let is_called = table.called.iter().any(|it| it.0 == column && it.1 == relation.oid);
            sequence.owner.is_some_and(|owner| is_called || owner == (table.oid, place))
        });
        Ok(found.map(|(it, _)| format!("{}.{}", quoted(it.schema()), quoted(&it.name))))
    }

    /// Finds a schema by its name or its OID.
    fn schema(&self, text: Option<&str>) -> Result<Option<&Namespace>, Error> {
        let Some(text) = text else { return Ok(None) };
        let all = cached(&self.schemas, || schemas(&self.scope))?;
        let exact = all.iter().find(|it| text.parse() == Ok(it.oid) || it.name == text);
        Ok(exact.or_else(|| match &named(text).ok()?.parts[..] {
            [name] => all.iter().find(|it| it.name == normalized(name)),
            _ => None,
        }))
    }

    fn type_names(&self) -> Result<&BTreeMap<i32, String>, Error> {
        cached(&self.type_names, || by_oid(("pg_type", "typname"), &self.scope))
    }

    /// Finds a type by its name in SQL or in `pg_type`, or by its OID.
    fn type_oid(&self, text: Option<&str>) -> Result<Option<i32>, Error> {
        let Some(text) = text else { return Ok(None) };
        let short = text.trim_start_matches("pg_catalog.");
        let listed = self.type_names()?.iter().find(|it| it.1 == short).map(|it| *it.0);
        Ok(listed.or_else(|| types::numbered(text)).or_else(|| text.parse().ok()))
    }

    /// Returns the name of a type, with its schema unless the search path finds it.
    fn type_name(&self, oid: Option<&str>, typmod: Option<&str>) -> Result<Option<String>, Error> {
        let Some(oid) = oid else { return Ok(None) };
        let names = self.type_names()?;
        let Some((oid, short)) = oid.parse().ok().and_then(|it| names.get_key_value(&it)) else {
            return Ok(Some(if oid == "0" { "-" } else { "???" }.to_owned()));
        };
        let name = types::format_type(short, typmod.and_then(|it| it.parse().ok()).unwrap_or(-1));
        let is_hidden = matches!(*oid, types::VECTOR | types::VECTOR_ARRAY)
            && !search_path(&self.scope)?.iter().any(|schema| schema == MAIN);
        Ok(Some(if is_hidden { format!("{MAIN}.{name}") } else { name }))
    }

    /// Returns the OID of a `regproc`. Of overloaded functions, it is that of the last.
    fn function(&self, name: Option<&str>) -> Result<Option<i32>, Error> {
        let oids = cached(&self.function_oids, || {
            let all: Vec<_> = by_oid(("pg_proc", "proname"), &self.scope)?;
            let none = ("-".to_owned(), 0);
            Ok(all.into_iter().map(|(oid, name)| (name, oid)).chain([none]).collect())
        })?;
        Ok(name
            .and_then(|it| oids.get(it.trim_start_matches("pg_catalog.").trim_matches('"')))
            .copied())
    }

    fn comment(
        &self,
        catalog: i32,
        object: Option<&str>,
        column: Option<&str>,
    ) -> Result<Option<String>, Error> {
        let wanted = (catalog, self.oid(object)?, column.and_then(|it| it.parse().ok()));
        let all = cached(&self.comments, || comments(&self.scope))?;
        let found = all.iter().find(|it| (it.catalog, Some(it.object), Some(it.column)) == wanted);
        Ok(found.map(|comment| comment.text.clone()))
    }

    /// Returns whether its name alone means this relation.
    fn is_visible(&self, oid: Option<&str>) -> Result<Option<String>, Error> {
        let Some(relation) = self.find(oid)? else { return Ok(oid.map(|_| true.to_string())) };
        let (path, all) = (search_path(&self.scope)?, self.relations()?);
        let mut path = [TEMPORARY_SCHEMA].into_iter().chain(path.iter().map(|it| &**it));
        let first = path
            .find(|schema| all.iter().any(|it| it.name == relation.name && it.schema() == *schema));
        Ok(Some((first == Some(relation.schema())).to_string()))
    }

    fn size(&self, table: Option<&str>) -> Result<Option<String>, Error> {
        self.find(table)?.map(|it| Ok(self.bytes(it)?.to_string())).transpose()
    }

    /// Returns the bytes of a table's data files and unsealed rows.
    fn bytes(&self, relation: &Relation) -> Result<u64, Error> {
        let (view, at, mut bytes) = (self.scope.sources.view.as_ref(), self.scope.at, 0);
        if let (Some(Object::Dataset(table)), true) = (&relation.object, relation.is_stored()) {
            let files = catalog::current_files(view, *table, at)?;
            let live =
                files.iter().filter(|file| file.is_live()).filter_map(|file| file.attested());
            bytes += live.map(|file| file.digest.len_bytes).sum::<u64>();
            bytes += catalog::deltas_beside(view, *table, &files, at)?
                .iter()
                .map(|it| it.1.bytes)
                .sum::<u64>();
        }
        Ok(bytes)
    }
}
