//! The catalogs of what belongs to a table or view: comments, defaults, and the sources of views.

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;

use super::built_in::by_oid;
use super::extension::EXTENSION_OID;
use super::relations::{Relation, SYSTEM_OID, relations, schemas};
use super::sequences;
use super::tables::{Columns, flags, numbers, small, texts};
use super::types::{VECTOR, VECTOR_ARRAY};

/// The OIDs of the catalogs themselves.
pub(super) const PG_CLASS: i32 = 1_259;
const PG_ATTRDEF: i32 = 2_604;
const PG_EXTENSION: i32 = 3_079;
const PG_TYPE: i32 = 1_247;
const PG_NAMESPACE: i32 = 2_615;
const PG_REWRITE: i32 = 2_618;

/// A row of `pg_description`.
pub(super) struct Comment {
    pub(super) catalog: i32,
    pub(super) object: i32,
    /// The column, from one; zero for the object itself.
    pub(super) column: i32,
    pub(super) text: String,
}

pub(super) fn rows(name: &str, scope: &QueryScope) -> Result<Option<Columns>, Error> {
    Ok(Some(match name {
        "pg_description" => {
            let all = comments(scope)?;
            vec![
                ("objoid", numbers(all.iter().map(|it| it.object))),
                ("classoid", numbers(all.iter().map(|it| it.catalog))),
                ("objsubid", numbers(all.iter().map(|it| it.column))),
                ("description", texts(all.iter().map(|it| &it.text))),
            ]
        }
        "pg_attrdef" => defaults(&relations(scope)?),
        "pg_rewrite" => rules(&relations(scope)?),
        "pg_depend" => dependencies(&relations(scope)?, scope)?,
        _ => return Ok(None),
    }))
}

pub(super) fn comments(scope: &QueryScope) -> Result<Vec<Comment>, Error> {
    let mut all = Vec::new();
    for schema in schemas(scope)? {
        let (catalog, object) = (PG_NAMESPACE, schema.oid);
        all.extend(schema.comment.map(|text| Comment { catalog, object, column: 0, text }));
    }
    for Relation { oid, columns, properties, .. } in relations(scope)? {
        let of_columns = columns.fields().iter().map(|it| properties.comments.get(it.name()));
        for (column, text) in (0..).zip([properties.comment.as_ref()].into_iter().chain(of_columns))
        {
            all.extend(text.cloned().map(|text| Comment {
                catalog: PG_CLASS,
                object: oid,
                column,
                text,
            }));
        }
    }
    Ok(all)
}

/// Returns each default with its OID, its table, and the position of its column.
fn all_defaults(relations: &[Relation]) -> Vec<(i32, (&Relation, i16, &str))> {
    let mut all = Vec::new();
    for table in relations {
        for (number, field) in (1_i16..).zip(table.columns.fields()) {
            all.extend(table.default_of(field).map(|it| (table, number, it)));
        }
    }
    (1..).map(|nth| i32::MAX - nth).zip(all).collect()
}

fn defaults(relations: &[Relation]) -> Columns {
    let all = all_defaults(relations);
    vec![
        ("oid", numbers(all.iter().map(|it| it.0))),
        ("adrelid", numbers(all.iter().map(|(_, it)| it.0.oid))),
        ("adnum", small(all.iter().map(|(_, it)| it.1))),
        ("adbin", texts(all.iter().map(|(_, it)| it.2))),
    ]
}

fn views(relations: &[Relation]) -> impl Iterator<Item = &Relation> + Clone {
    relations.iter().filter(|it| it.object.is_some() && matches!(it.kind, "v" | "m"))
}

/// The rule of a view has the OID after the view's.
fn rules(relations: &[Relation]) -> Columns {
    let views = || views(relations);
    vec![
        ("oid", numbers(views().map(|view| view.oid + 1))),
        ("rulename", texts(views().map(|_| "_RETURN"))),
        ("ev_class", numbers(views().map(|view| view.oid))),
        ("ev_type", texts(views().map(|_| "1"))),
        ("is_instead", flags(views().map(|_| true))),
        ("ev_enabled", texts(views().map(|_| "O"))),
    ]
}

/// An object: the OID of its catalog, and its own.
type Address = (i32, i32);

/// Returns the built-in objects outside `pg_catalog`, as members of the preinstalled extensions.
/// That is how `pg_dump` and schema tools tell them from users' objects.
fn extension_members(
    relations: &[Relation],
    scope: &QueryScope,
) -> Result<Vec<(Address, Address, &'static str)>, Error> {
    let extensions: Vec<_> = by_oid(("pg_extension", "extname"), scope)?;
    let (core, _) = extensions.iter().find(|it| it.1 == "plpgsql").expect("it is preinstalled");
    let system = relations.iter().filter(|it| it.namespace == SYSTEM_OID);
    let system = system.map(|it| (PG_CLASS, it.oid)).chain([(PG_NAMESPACE, SYSTEM_OID)]);
    let types = [VECTOR, VECTOR_ARRAY].map(|oid| ((PG_TYPE, oid), EXTENSION_OID));
    let members = system.map(|member| (member, *core)).chain(types);
    Ok(members.map(|(member, extension)| (member, (PG_EXTENSION, extension), "e")).collect())
}

/// What a view reads is part of its definition, so it takes the same role to see it.
fn dependencies(relations: &[Relation], scope: &QueryScope) -> Result<Columns, Error> {
    let (mut all, metadata) = (extension_members(relations, scope)?, scope.sources.view.as_ref());
    for view in views(relations).filter(|_| scope.can_read_all()) {
        let Ok(name) = &view.stored.parse() else { continue };
        let mut sources =
            Vec::from_iter(catalog::view_named(metadata, name)?.map(|it| it.definition.base));
        let others =
            catalog::stored_query(metadata, name)?.into_iter().flat_map(|it| it.view.sources);
        sources.extend(others.map(|source| source.name));
        let is_read = |it: &&Relation| sources.iter().any(|source| source.as_str() == it.stored);
        let rule = (PG_REWRITE, view.oid + 1);
        all.push((rule, (PG_CLASS, view.oid), "i"));
        all.extend(relations.iter().filter(is_read).map(|it| (rule, (PG_CLASS, it.oid), "n")));
    }
    for (oid, (table, number, _)) in all_defaults(relations) {
        let own =
            table.called.iter().filter(|it| table.places(std::slice::from_ref(&it.0)) == [number]);
        all.extend(own.map(|(_, sequence)| ((PG_ATTRDEF, oid), (PG_CLASS, *sequence), "n")));
    }
    let mut columns = vec![0; all.len()];
    for (relation, sequence) in sequences::among(relations) {
        let Some((table, column)) = sequence.owner else { continue };
        let kind = if sequence.is_identity { "i" } else { "a" };
        all.push(((PG_CLASS, relation.oid), (PG_CLASS, table), kind));
        columns.push(column.into());
    }
    Ok(vec![
        ("classid", numbers(all.iter().map(|it| it.0.0))),
        ("objid", numbers(all.iter().map(|it| it.0.1))),
        ("refclassid", numbers(all.iter().map(|it| it.1.0))),
        ("refobjid", numbers(all.iter().map(|it| it.1.1))),
        ("refobjsubid", numbers(columns.into_iter())),
        ("deptype", texts(all.iter().map(|it| it.2))),
    ])
}
