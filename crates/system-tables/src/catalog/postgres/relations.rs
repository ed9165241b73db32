//! The schemas, tables, views, sequences and indexes that a user may know of, with their OIDs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};

use alluvium_relations::schemas::split;
use alluvium_relations::search::description::{definition, keys, predicate};
use alluvium_relations::view::ViewAt;
use alluvium_scan::oids::{candidates, oid_of, oid_of_name};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::{MAIN, SYSTEM, check};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{IndexRecord, MaterializedViewRecord, Properties};
use alluvium_types::{
    Constraint, ConstraintKind, Dialect, Generated, Incarnation, Object, SequenceOptions,
    TEMPORARY_SCHEMA, declared_length, time_precision,
};

use super::constraints::oid_of_constraint;
use super::identifiers::quoted;
use super::sequences::{self, Sequence};
use super::types::{PgType, column_type};
use super::{INFORMATION_SCHEMA, PG_CATALOG};
use crate::system;

pub(super) const PG_CATALOG_OID: i32 = 11;
pub(super) const INFORMATION_SCHEMA_OID: i32 = 13_000;
pub(super) const SYSTEM_OID: i32 = 13_001;
/// The OID of the schema `public`.
pub(super) const MAIN_OID: i32 = 2_200;
/// PostgreSQL's comment on `public`. A dump would set any other, even none.
const MAIN_COMMENT: &str = "standard public schema";
/// The OID of the schema of temporary tables.
pub(super) const TEMPORARY_OID: i32 = 13_002;
/// Schemas and their numbers; Postgres always gives these to the first two.
const NAMESPACES: [(&str, i32); 5] = [
    (PG_CATALOG, PG_CATALOG_OID),
    (MAIN, MAIN_OID),
    (INFORMATION_SCHEMA, INFORMATION_SCHEMA_OID),
    (SYSTEM, SYSTEM_OID),
    (TEMPORARY_SCHEMA, TEMPORARY_OID),
];
/// The first number of a table about the log.
const FIRST_SYSTEM: i32 = 13_100;

/// Something with columns.
pub struct Relation {
    pub(super) oid: i32,
    /// Its name within its schema.
    pub name: String,
    /// Its name in Alluvium's catalog; empty for an index or a system table.
    pub(super) stored: String,
    schema: String,
    pub(super) namespace: i32,
    /// A table, a view, a sequence or an index, by the letter that Postgres has for it.
    pub kind: &'static str,
    pub(super) columns: SchemaRef,
    /// The place of a column that is not listed, from zero.
    pub(super) hidden: Option<usize>,
    /// Where its key columns stand, from one.
    pub(super) key: Vec<i16>,
    /// What rights on it are on; nothing for a table about the log.
    pub(super) object: Option<Object>,
    pub(super) indexes: Vec<Index>,
    /// Its defaults have the names of their sequences, and an identity column has none.
    pub(super) properties: Properties,
    pub(super) identities: BTreeMap<String, (Generated, SequenceOptions)>,
    /// Each column whose default calls a sequence, with the OID of that.
    pub(super) called: Vec<(String, i32)>,
    pub(super) sequence: Option<Sequence>,
    pub(super) materialized: Option<MaterializedViewRecord>,
}

/// An index of `CREATE INDEX`, or that of a key or a unique constraint.
pub(super) struct Index {
    pub(super) oid: i32,
    pub(super) name: String,
    /// Where its columns stand, from one; zero for an expression.
    pub(super) columns: Vec<i16>,
    /// The SQL of each of them.
    pub(super) keys: Vec<String>,
    pub(super) predicate: Option<String>,
    pub(super) definition: String,
    /// Whether PostgreSQL could restore it.
    pub(super) is_portable: bool,
    pub(super) is_unique: bool,
    pub(super) is_primary: bool,
}

/// A schema.
pub struct Namespace {
    pub(super) oid: i32,
    pub name: String,
    pub(super) comment: Option<String>,
}

fn secondary_indexes(dataset: &DatasetAt, scope: &QueryScope) -> Result<Vec<Index>, Error> {
    let table = split(dataset.name(), scope)?;
    let describe = |index: IndexRecord| {
        let keys = Vec::from_iter(keys(&index, dataset)?.into_iter().map(|(key, _)| key));
        let place = |key: &String| {
            (1..)
                .zip(&dataset.schema.fields)
                .find(|(_, it)| quoted(&it.name) == *key)
                .map_or(0, |it| it.0)
        };
        Ok(Index {
            oid: oid_of_name(&alluvium_relations::schemas::stored(table.0, &index.name)),
            is_portable: index.method().is_transparent()
                && !["hnsw", "ivfflat"].contains(&index.method().name()),
            columns: keys.iter().map(place).collect(),
            keys,
            predicate: predicate(&index, dataset)?,
            definition: definition(&index, dataset, table)?,
            name: index.name,
            is_unique: false,
            is_primary: false,
        })
    };
    catalog::indexes(scope.sources.view.as_ref(), dataset.key())?
        .into_iter()
        .map(describe)
        .collect()
}

/// An index of `CREATE INDEX`, of a key or of a unique constraint, and where it is.
#[derive(Debug, Clone)]
pub struct IndexEntry {
    pub name: String,
    pub schema: String,
    /// The catalog's name of its table.
    pub table: String,
    pub is_unique: bool,
    pub is_primary: bool,
}

/// Returns the indexes of the tables that the user may read.
pub fn index_entries(scope: &QueryScope) -> Result<Vec<IndexEntry>, Error> {
    let mut found = Vec::new();
    for table in tables(scope)? {
        found.extend(table.unique_indexes().iter().chain(&table.indexes).map(|index| IndexEntry {
            name: index.name.clone(),
            schema: table.schema.clone(),
            table: table.stored.clone(),
            is_unique: index.is_unique,
            is_primary: index.is_primary,
        }));
    }
    Ok(found)
}

impl Relation {
    pub(super) fn new(
        oid: i32,
        (schema, name): (&str, &str),
        kind: &'static str,
        columns: SchemaRef,
    ) -> Self {
        Self {
            oid,
            name: name.to_owned(),
            stored: String::new(),
            schema: schema.to_owned(),
            namespace: namespace_oid(schema),
            kind,
            columns,
            hidden: None,
            key: Vec::new(),
            object: None,
            indexes: Vec::new(),
            properties: Properties::default(),
            identities: BTreeMap::new(),
            called: Vec::new(),
            sequence: None,
            materialized: None,
        }
    }

    /// Returns a table or view that was created at a log index.
    fn of_user(
        (stored, object): (&str, Object),
        (created, columns): (u64, SchemaRef),
        scope: &QueryScope,
    ) -> Result<Self, Error> {
        let (kind, materialized) = match object {
            Object::View(_) => ("v", None),
            Object::Dataset(table) => {
                let view = catalog::materialized_definition(scope.sources.view.as_ref(), table)?;
                (if view.is_some() { "m" } else { "r" }, view)
            }
        };
        let mut properties = catalog::properties(scope.sources.view.as_ref(), &object)?;
        // The catalog lists the expression of a generated column as its default.
        for Constraint { kind, columns, .. } in &properties.constraints {
            if let (ConstraintKind::Generated(sql), Some(column)) = (kind, columns.first()) {
                properties.defaults.insert(column.clone(), check::shown(sql, columns)?);
            }
        }
        let plain = Self::new(oid_of(Incarnation(created)), split(stored, scope)?, kind, columns);
        Ok(Self {
            stored: stored.to_owned(),
            object: Some(object),
            properties,
            materialized,
            ..plain
        })
    }

    /// Returns the name of its schema.
    pub fn schema(&self) -> &str {
        &self.schema
    }

    /// Returns whether it is a table or a view.
    pub fn has_rows(&self) -> bool {
        self.is_stored() || self.kind == "v"
    }

    /// Returns whether it is a table or a materialized view.
    pub(super) fn is_stored(&self) -> bool {
        matches!(self.kind, "r" | "m")
    }

    /// Returns whether the catalog lists one of its columns.
    pub(super) fn lists(&self, column: &Field) -> bool {
        self.hidden.is_none_or(|place| self.columns.field(place).name() != column.name())
    }

    /// Returns where those of some columns stand that it has, from one.
    pub(super) fn places(&self, names: &[String]) -> Vec<i16> {
        let place = |name| (1..).zip(self.columns.fields()).find(|(_, it)| it.name() == name);
        names.iter().filter_map(|name| Some(place(name)?.0)).collect()
    }

    /// Returns the indexes of its key, which finds rows by their hashes, and of its constraints.
    fn unique_indexes(&self) -> Vec<Index> {
        let index = |oid, name: &str, columns: &[String], is_primary: bool| {
            let keys = Vec::from_iter(columns.iter().map(|it| quoted(it)));
            let list = keys.join(", ");
            let [own, schema, table] = [name, &self.schema, &self.name].map(quoted);
            let is_unique = !is_primary || self.properties.is_key_enforced;
            let (unique, method) =
                (if is_unique { "UNIQUE " } else { "" }, if is_primary { "hash" } else { "btree" });
            let definition =
                format!("CREATE {unique}INDEX {own} ON {schema}.{table} USING {method} ({list})");
            let (name, columns) = (name.to_owned(), self.places(columns));
            Index {
                oid,
                name,
                columns,
                keys,
                predicate: None,
                definition,
                is_portable: true,
                is_unique,
                is_primary,
            }
        };
        let (key, all) =
            (Vec::from_iter(self.key_columns().map(str::to_owned)), &self.properties.constraints);
        let primary =
            (!key.is_empty()).then(|| index(self.oid + 1, &key_name(&self.name, all), &key, true));
        let unique = all.iter().filter(|it| it.is_unique());
        let unique =
            unique.map(|it| index(oid_of_constraint(self, it), &it.name, &it.columns, false));
        primary.into_iter().chain(unique).collect()
    }

    pub(super) fn is_temporary(&self) -> bool {
        self.namespace == TEMPORARY_OID
    }

    /// Returns the SQL of a column's default.
    pub(super) fn default_of(&self, column: &Field) -> Option<&str> {
        self.properties.defaults.get(column.name()).map(|stored| Dialect::of_stored(stored).1)
    }

    pub(super) fn is_generated(&self, column: &Field) -> bool {
        self.properties.constraints.iter().any(|it| it.generated_column() == Some(column.name()))
    }

    pub(super) fn type_of(&self, column: &Field) -> PgType {
        column_type(column, self.properties.declared_types.get(column.name()).map(String::as_str))
    }

    pub(super) fn is_unsized(&self, column: &Field) -> bool {
        self.properties
            .declared_types
            .get(column.name())
            .is_some_and(|it| it == alluvium_sql::UNSIZED_NUMERIC)
    }

    /// Returns the `p` of a `time(p)` column.
    pub(super) fn time_precision(&self, column: &Field) -> Option<i32> {
        time_precision(self.properties.declared_types.get(column.name())?)?.try_into().ok()
    }

    /// Returns the `n` of a `varchar(n)` or `char(n)` column.
    pub(super) fn length_of(&self, column: &Field) -> Option<i32> {
        declared_length(self.properties.declared_types.get(column.name())?)?.try_into().ok()
    }

    /// Returns the names of its key columns, in their order.
    pub(super) fn key_columns(&self) -> impl Iterator<Item = &str> {
        let place = |place: &i16| usize::try_from(*place - 1).expect("places begin at one");
        self.key.iter().map(move |key| self.columns.field(place(key)).name().as_str())
    }
}

fn namespace_oid(schema: &str) -> i32 {
    let built_in = NAMESPACES.iter().find(|(name, _)| *name == schema);
    built_in.map_or_else(|| oid_of_name(&format!("{schema}.")), |(_, oid)| *oid)
}

/// Returns all schemas. That of temporary tables exists while it has one.
pub fn schemas(scope: &QueryScope) -> Result<Vec<Namespace>, Error> {
    let has_temporary = !scope.pending.catalog.is_empty()
        && scope
            .pending
            .names(&scope.sources.view, scope.at)?
            .iter()
            .any(|it| alluvium_relations::schemas::is_temporary(it));
    let built_in = NAMESPACES.iter().filter(|(_, oid)| has_temporary || *oid != TEMPORARY_OID);
    let all = built_in
        .map(|(name, _)| ((*name).to_owned(), (*name == MAIN).then(|| MAIN_COMMENT.to_owned())));
    let all = all.chain(catalog::namespaces(scope.sources.view.as_ref())?);
    Ok(all.map(|(name, comment)| Namespace { oid: namespace_oid(&name), name, comment }).collect())
}

/// Returns the name of a table's primary key.
pub fn key_name(table: &str, constraints: &[Constraint]) -> String {
    let named = constraints.iter().find(|it| it.kind == ConstraintKind::PrimaryKey);
    named.map_or_else(|| format!("{table}_pkey"), |it| it.name.clone())
}

/// Returns all that the user may know of.
pub fn relations(scope: &QueryScope) -> Result<Vec<Relation>, Error> {
    let mut found = tables(scope)?;
    found.extend(views(scope)?);
    separate(&mut found);
    let mut others = sequences::relations(&mut found, scope)?;
    for table in &mut found {
        table.indexes.splice(0..0, table.unique_indexes());
        for Index { oid, name, .. } in &table.indexes {
            let index = Relation::new(*oid, (&table.schema, name), "i", Arc::new(Schema::empty()));
            others.push(Relation { object: table.object.clone(), ..index });
        }
    }
    found.append(&mut others);
    for (oid, name) in (FIRST_SYSTEM..).zip(system::names()).filter(|_| scope.can_read_all()) {
        let columns = system::schema(name).expect("each of the names has a table");
        found.push(Relation::new(oid, (SYSTEM, name), "v", columns));
    }
    Ok(found)
}

/// Separates the OIDs of the objects that one transaction has created. Its only table keeps its own.
fn separate(all: &mut [Relation]) {
    let (mut objects, mut tables) = (BTreeMap::new(), BTreeMap::new());
    for relation in &*all {
        *objects.entry(relation.oid).or_insert(0) += 1;
        *tables.entry(relation.oid).or_insert(0) += usize::from(relation.is_stored());
    }
    let mut taken = BTreeSet::from_iter(objects.keys().copied());
    for relation in all {
        let rivals = if relation.is_stored() { &tables } else { &objects };
        if 1 < rivals[&relation.oid] {
            let free = candidates(&relation.stored).find(|oid| taken.insert(*oid));
            relation.oid = free.expect("OIDs are many");
        }
    }
}

fn tables(scope: &QueryScope) -> Result<Vec<Relation>, Error> {
    let (view, mut found) = (&scope.sources.view, Vec::new());
    for record in
        scope.pending.list(view, scope.at)?.into_iter().filter(|it| scope.can_read(it.dataset))
    {
        let dataset = match scope.pending.read(view, record, scope.at) {
            // What one dataset has expired hides no other.
            Err(Error::BelowFloor { .. }) => continue,
            dataset => dataset?,
        };
        let dataset = DatasetAt::with_schema(dataset.record, dataset.schema.shown(), dataset.at);
        let place = |name: &String| {
            let place = dataset.schema.fields.iter().position(|field| field.name == *name);
            i16::try_from(place.expect("a key column is a column") + 1).expect("columns are few")
        };
        let (key, columns) = (dataset.key(), alluvium_rows::to_arrow(&dataset.schema));
        found.push(Relation {
            key: dataset.schema.key_columns.iter().map(place).collect(),
            indexes: secondary_indexes(&dataset, scope)?,
            hidden: dataset.hidden_column(view)?,
            ..Relation::of_user(
                (dataset.name(), Object::Dataset(key)),
                (key.incarnation.0, columns),
                scope,
            )?
        });
    }
    Ok(found)
}

fn views(scope: &QueryScope) -> Result<Vec<Relation>, Error> {
    let (metadata, mut all) = (scope.sources.view.as_ref(), Vec::new());
    for (name, record) in catalog::views(metadata)? {
        let changed_at = record.changed_at;
        // One that is broken says so when it is read.
        all.extend(
            ViewAt::of(scope, name, record, scope.at)
                .ok()
                .map(|it| (it.name, changed_at, it.arrow)),
        );
    }
    for (name, record) in catalog::query_views(metadata)? {
        let schema =
            alluvium_types::Schema { fields: record.view.columns, key_columns: Vec::new() };
        all.push((name, record.changed_at, alluvium_rows::to_arrow(&schema)));
    }
    all.retain(|(name, ..)| scope.can_read_view(name));
    let described = all.into_iter().map(|(name, changed_at, columns)| {
        Relation::of_user(
            (name.as_str(), Object::View(name.clone())),
            (changed_at.0, columns),
            scope,
        )
    });
    described.collect()
}
