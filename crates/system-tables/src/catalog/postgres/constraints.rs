//! The constraints of tables, as `pg_constraint` and `information_schema` list them.

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_scan::oids::oid_of_name;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::{check, printed};
use alluvium_types::{Constraint, ConstraintKind};

use super::definitions::qualified;
use super::identifiers::quoted;
use super::relations::Relation;
use super::tables::{Columns, flags, lists, numbers, optional_lists, optional_texts, texts};

/// A constraint. One with an index has that index's OID.
pub(super) struct Listed<'a> {
    pub(super) table: &'a Relation,
    pub(super) oid: i32,
    pub(super) name: String,
    pub(super) kind: &'a ConstraintKind,
    pub(super) columns: Vec<String>,
    /// The table that a foreign key refers to.
    pub(super) target: Option<&'a Relation>,
}

pub(super) fn oid_of_constraint(table: &Relation, constraint: &Constraint) -> i32 {
    oid_of_name(&format!("{}/{}", table.stored, constraint.name))
}

/// Leaves out a foreign key whose table is gone, or hidden from the user.
pub(super) fn all(relations: &[Relation]) -> Vec<Listed<'_>> {
    let mut found = Vec::new();
    for table in relations {
        found.extend(table.indexes.iter().find(|it| it.is_primary).map(|index| Listed {
            table,
            oid: index.oid,
            name: index.name.clone(),
            kind: &ConstraintKind::PrimaryKey,
            columns: table.key_columns().map(str::to_owned).collect(),
            target: None,
        }));
        for constraint @ Constraint { name, columns, kind, .. } in &table.properties.constraints {
            let target = constraint.foreign_key().map(|key| {
                let has_columns =
                    |it: &Relation| it.places(&key.columns).len() == key.columns.len();
                relations.iter().find(|it| it.stored == key.table.as_str() && has_columns(it))
            });
            let is_listed = !matches!(
                kind,
                ConstraintKind::PrimaryKey
                    | ConstraintKind::Unique { is_index: true }
                    | ConstraintKind::Generated(_)
            ) && target.is_none_or(|found| found.is_some());
            found.extend(is_listed.then(|| Listed {
                table,
                oid: oid_of_constraint(table, constraint),
                name: name.clone(),
                kind,
                columns: columns.clone(),
                target: target.flatten(),
            }));
        }
    }
    found
}

fn list(columns: &[String]) -> String {
    Vec::from_iter(columns.iter().map(|it| quoted(it))).join(", ")
}

impl<'a> Listed<'a> {
    /// Returns its letter in `pg_constraint`, and its name in SQL.
    pub(super) fn type_names(&self) -> (&'static str, &'static str) {
        match self.kind {
            ConstraintKind::PrimaryKey => ("p", "PRIMARY KEY"),
            ConstraintKind::Unique { .. } => ("u", "UNIQUE"),
            ConstraintKind::Check(_) | ConstraintKind::Generated(_) => ("c", "CHECK"),
            ConstraintKind::ForeignKey(_) => ("f", "FOREIGN KEY"),
        }
    }

    pub(super) fn is_enforced(&self) -> bool {
        self.target.is_none()
            && (*self.kind != ConstraintKind::PrimaryKey || self.table.properties.is_key_enforced)
    }

    /// Returns the table and the columns that a foreign key refers to.
    pub(super) fn referenced(&self) -> Option<(&'a Relation, &'a [String])> {
        let ConstraintKind::ForeignKey(key) = self.kind else { return None };
        Some((self.target?, &key.columns))
    }

    /// Returns the OID and the name of the unique index that a foreign key refers to.
    pub(super) fn referenced_index(&self) -> Option<(i32, &'a str)> {
        let (table, columns) = self.referenced()?;
        let places = table.places(columns);
        let mut unique = table.indexes.iter().filter(|it| it.is_primary || it.is_unique);
        let index = unique.find(|it| {
            it.columns.len() == places.len()
                && places.iter().all(|place| it.columns.contains(place))
        })?;
        Some((index.oid, &index.name))
    }

    /// Returns whether a foreign key has a clause.
    pub(super) fn has(&self, clause: &str) -> bool {
        matches!(self.kind, ConstraintKind::ForeignKey(key) if key.clauses.contains(clause))
    }

    /// Returns the condition of a `CHECK`, in parentheses.
    pub(super) fn condition(&self) -> Result<Option<String>, Error> {
        let ConstraintKind::Check(stored) = self.kind else { return Ok(None) };
        let (_, expr) = check::condition(stored, &self.columns, |name| Ident::new(quoted(name)))?;
        Ok(Some(format!("({})", printed(&expr))))
    }

    /// Returns the result of `pg_get_constraintdef`.
    pub(super) fn definition(&self, is_pretty: bool, scope: &QueryScope) -> Result<String, Error> {
        let own = format!("{} ({})", self.type_names().1, list(&self.columns));
        Ok(match (self.kind, self.condition()?) {
            (ConstraintKind::ForeignKey(key), _) => {
                let (table, columns) =
                    (qualified(&key.table, scope)?.join("."), list(&key.columns));
                format!("{own} REFERENCES {table}({columns}) {}", key.clauses).trim_end().to_owned()
            }
            (_, Some(condition)) if is_pretty => format!("CHECK {condition}"),
            (_, Some(condition)) => format!("CHECK ({condition})"),
            (_, None) => own,
        })
    }
}

/// Returns the rows of `pg_constraint`.
pub(super) fn rows(relations: &[Relation]) -> Result<Columns, Error> {
    let listed = all(relations);
    let all = || listed.iter();
    let letter = |clause: &'static str, with, without| {
        texts(all().map(move |it| match it.target {
            Some(_) if it.has(clause) => with,
            Some(_) => without,
            None => " ",
        }))
    };
    let index = |it: &Listed<'_>| match it.type_names().0 {
        "p" | "u" => it.oid,
        _ => it.referenced_index().map_or(0, |index| index.0),
    };
    let keys = Vec::from_iter(all().map(|it| it.table.places(&it.columns)));
    let referenced = all().map(|it| it.referenced().map(|(table, names)| table.places(names)));
    let conditions = all().map(Listed::condition).collect::<Result<Vec<_>, _>>()?;
    Ok(vec![
        ("oid", numbers(all().map(|it| it.oid))),
        ("conname", texts(all().map(|it| &it.name))),
        ("connamespace", numbers(all().map(|it| it.table.namespace))),
        ("contype", texts(all().map(|it| it.type_names().0))),
        ("condeferrable", flags(all().map(|it| it.has("DEFERRABLE")))),
        ("condeferred", flags(all().map(|it| it.has("INITIALLY DEFERRED")))),
        ("conrelid", numbers(all().map(|it| it.table.oid))),
        ("conindid", numbers(all().map(index))),
        ("confrelid", numbers(all().map(|it| it.target.map_or(0, |table| table.oid)))),
        ("confupdtype", letter("ON UPDATE RESTRICT", "r", "a")),
        ("confdeltype", letter("ON DELETE RESTRICT", "r", "a")),
        ("confmatchtype", letter("MATCH FULL", "f", "s")),
        ("convalidated", flags(all().map(|_| true))),
        ("conislocal", flags(all().map(|_| true))),
        ("conkey", lists(keys.iter())),
        ("confkey", optional_lists(referenced)),
        ("conbin", optional_texts(conditions.into_iter())),
    ])
}
