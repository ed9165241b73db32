//! `ADD CONSTRAINT`, `DROP CONSTRAINT` and `RENAME CONSTRAINT`. Those of `CREATE TABLE` and of
//! `CREATE UNIQUE INDEX` come here too.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    ConstraintCharacteristics, ConstraintReferenceMatchKind, DeferrableInitial, Expr,
    ForeignKeyConstraint, Ident, IndexColumn, NullsDistinctOption, PrimaryKeyConstraint,
    ReferentialAction, TableConstraint,
};

use alluvium_relations::schemas;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::syntax::normalized;
use alluvium_state_machine::catalog;
use alluvium_system_tables::catalog::postgres::relations::key_name;
use alluvium_types::{
    ColumnChange, Constraint, ConstraintKind, DatasetKey, Definition, ForeignKey, Object, Property,
};

use super::ddl::DdlAction;
use super::reshape::reshaping;
use super::{generated, spelled};
use crate::plan::Planner;

/// The characters of a generated name before its suffix.
const STEM_CHARS_MAX: usize = 120;

/// Returns the constraints of a table, its primary key included.
pub(super) fn of(table: &DatasetAt, scope: &QueryScope) -> Result<Vec<Constraint>, Error> {
    let mut all = catalog::constraints(scope.sources.view.as_ref(), table.key())?;
    let (key, name) =
        (&table.schema.key_columns, key_name(schemas::split(table.name(), scope)?.1, &all));
    all.retain(|it| it.kind != ConstraintKind::PrimaryKey);
    all.splice(
        0..0,
        (!key.is_empty()).then(|| Constraint::new(name, key.clone(), ConstraintKind::PrimaryKey)),
    );
    Ok(all)
}

/// Returns whether a constraint is a key or is unique, and has these columns in any order.
pub(super) fn is_key_on(constraint: &Constraint, columns: &[String]) -> bool {
    (constraint.is_unique() || constraint.kind == ConstraintKind::PrimaryKey)
        && constraint.columns.len() == columns.len()
        && constraint.columns.iter().all(|it| columns.contains(it))
}

/// Gives a constraint the name that the statement has for it, or else PostgreSQL's.
pub(super) fn named(
    constraint: Constraint,
    given: Option<String>,
    (table, others): (&str, &[Constraint]),
) -> Constraint {
    let (columns, suffix) = match (&constraint.kind, &constraint.columns[..]) {
        (ConstraintKind::PrimaryKey, _) => (&[][..], "pkey"),
        (ConstraintKind::Unique { is_index }, all) => (all, if *is_index { "idx" } else { "key" }),
        (ConstraintKind::Check(_), all) => (if all.len() == 1 { all } else { &[] }, "check"),
        (ConstraintKind::ForeignKey(_), all) => (all, "fkey"),
        (ConstraintKind::Generated(_), all) => (&all[..1], "generated"),
    };
    let stem = [&[table.to_owned()], columns].concat().join("_");
    let stem = String::from_iter(stem.chars().take(STEM_CHARS_MAX));
    let numbers = [String::new()].into_iter().chain((1..).map(|it: u32| it.to_string()));
    let mut free = numbers
        .map(|it| format!("{stem}_{suffix}{it}"))
        .filter(|name| others.iter().all(|it| it.name != *name));
    Constraint { name: given.or_else(|| free.next()).unwrap_or_default(), ..constraint }
}

/// Returns the step that adds a constraint to a table.
pub(super) fn adding(
    (table, scope): (&DatasetAt, &QueryScope),
    constraint: Constraint,
    given: Option<String>,
) -> Result<DdlAction, Error> {
    let others = of(table, scope)?;
    if let Some(name) = given.as_ref().filter(|name| others.iter().any(|it| it.name == **name)) {
        let message = format!("constraint {name:?} of table {:?} already exists", table.name());
        return Err(Error::refused("42710", message));
    }
    let constraint = named(constraint, given, (schemas::split(table.name(), scope)?.1, &others));
    Ok(DdlAction::AddConstraint(table.name().to_owned(), constraint))
}

pub(super) fn dropping(table: DatasetKey, name: String) -> DdlAction {
    DdlAction::Define(Definition::SetProperty(
        Object::Dataset(table),
        Property::DropConstraint(name),
    ))
}

fn columns(table: &DatasetAt, named: &[IndexColumn]) -> Result<Vec<String>, Error> {
    let column = |it: &IndexColumn| {
        let Expr::Identifier(name) = &it.column.expr else {
            return Err(unsupported("a constraint on an expression"));
        };
        spelled(&table.shown(&table.arrow), name)
    };
    named.iter().map(column).collect()
}

fn is_deferrable(characteristics: Option<&ConstraintCharacteristics>) -> bool {
    characteristics.is_some_and(|it| {
        it.deferrable == Some(true) || it.initially == Some(DeferrableInitial::Deferred)
    })
}

impl Planner {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
    pub(super) async fn add_constraint(
        &self,
        table: &DatasetAt,
        constraint: TableConstraint,
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Vec<DdlAction>, Error> {
        let (name, new) = match constraint {
            TableConstraint::PrimaryKey(key) => return add_key(table, &key, within.0),
            TableConstraint::ForeignKey(key) => return self.add_foreign_key(table, &key, within.0),
            TableConstraint::Unique(unique) => {
                let has = unique.characteristics.as_ref();
                if is_deferrable(has) || has.is_some_and(|it| it.enforced == Some(false)) {
                    return Err(unsupported(
                        "a unique constraint that is DEFERRABLE or NOT ENFORCED",
                    ));
                }
                if unique.nulls_distinct == NullsDistinctOption::NotDistinct {
                    return Err(unsupported("UNIQUE NULLS NOT DISTINCT"));
                }
                let kind = ConstraintKind::Unique { is_index: false };
                (
                    unique.name,
                    Constraint::new(String::new(), columns(table, &unique.columns)?, kind),
                )
            }
            TableConstraint::Check(check)
                if let Some(clause) = generated::clause_of(&check.expr) =>
            {
                (None, self.generation((table, within.0), clause)?)
            }
            TableConstraint::Check(check) if check.enforced != Some(false) => {
                (check.name, self.check(table, *check.expr, within).await?)
            }
            other => return Err(unsupported(format!("the constraint {other}"))),
        };
        Ok(vec![adding((table, within.0), new, name.as_ref().map(normalized))?])
    }

    fn add_foreign_key(
        &self,
        table: &DatasetAt,
        key: &ForeignKeyConstraint,
        scope: &QueryScope,
    ) -> Result<Vec<DdlAction>, Error> {
        let (clauses, other) = (clauses(key)?, self.dataset(&key.foreign_table, scope)?);
        if schemas::is_temporary(table.name()) != schemas::is_temporary(other.name()) {
            return Err(unsupported("a foreign key between a temporary and a permanent table"));
        }
        let spell = |table: &DatasetAt, names: &[Ident]| {
            names
                .iter()
                .map(|name| spelled(&table.shown(&table.arrow), name))
                .collect::<Result<Vec<_>, _>>()
        };
        let (own, mut columns) =
            (spell(table, &key.columns)?, spell(&other, &key.referred_columns)?);
        if columns.is_empty() {
            columns.clone_from(&other.schema.key_columns);
        }
        if columns.len() != own.len()
            || !of(&other, scope)?.iter().any(|it| is_key_on(it, &columns))
        {
            let message = format!(
                "table {:?} has no primary key or unique constraint on the columns that the foreign key refers to",
                other.name()
            );
            return Err(Error::refused("42830", message));
        }
        let kind =
            ConstraintKind::ForeignKey(ForeignKey { table: other.record.name, columns, clauses });
        let warning = format!(
            "the foreign key on ({}) of table {:?} is recorded, but not enforced",
            own.join(", "),
            table.name()
        );
        let new = Constraint::new(String::new(), own, kind);
        Ok(vec![
            adding((table, scope), new, key.name.as_ref().map(normalized))?,
            DdlAction::Warn(warning),
        ])
    }
}

/// Refuses an action that would change rows, and returns the other clauses as PostgreSQL prints them.
fn clauses(key: &ForeignKeyConstraint) -> Result<String, Error> {
    let mut all = Vec::new();
    all.extend(
        (key.match_kind == Some(ConstraintReferenceMatchKind::Full))
            .then(|| "MATCH FULL".to_owned()),
    );
    for (event, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        match action {
            None | Some(ReferentialAction::NoAction) => {}
            Some(ReferentialAction::Restrict) => all.push(format!("ON {event} RESTRICT")),
            Some(action) => {
                return Err(unsupported(format!(
                    "a foreign key with ON {event} {action}; foreign keys are not enforced, so change the referring rows yourself"
                )));
            }
        }
    }
    let has = key.characteristics.as_ref();
    if has.is_some_and(|it| it.enforced == Some(true)) {
        return Err(unsupported("an ENFORCED foreign key"));
    }
    all.extend(is_deferrable(has).then(|| "DEFERRABLE".to_owned()));
    let is_deferred = has.is_some_and(|it| it.initially == Some(DeferrableInitial::Deferred));
    all.extend(is_deferred.then(|| "INITIALLY DEFERRED".to_owned()));
    Ok(all.join(" "))
}

fn add_key(
    table: &DatasetAt,
    key: &PrimaryKeyConstraint,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    if table.schema.is_materialized_view() {
        let message = format!("materialized view {:?} cannot have a primary key", table.name());
        return Err(Error::refused("42809", message));
    }
    if !table.schema.key_columns.is_empty() {
        return Err(Error::refused(
            "42P16",
            format!("table {:?} already has a primary key", table.name()),
        ));
    }
    if is_deferrable(key.characteristics.as_ref()) {
        return Err(unsupported("a DEFERRABLE primary key"));
    }
    let columns = columns(table, &key.columns)?;
    let is_enforced = key.characteristics.and_then(|it| it.enforced).unwrap_or(true);
    let change = ColumnChange::Key { columns: columns.clone(), is_enforced };
    let name = key.name.as_ref().map(normalized).map(|name| {
        adding(
            (table, scope),
            Constraint::new(String::new(), columns, ConstraintKind::PrimaryKey),
            Some(name),
        )
    });
    [Ok(DdlAction::Reshape(reshaping(table, change)))].into_iter().chain(name).collect()
}

/// Finds a constraint by its name.
pub(super) fn find(
    table: &DatasetAt,
    name: &Ident,
    scope: &QueryScope,
) -> Result<Constraint, Error> {
    let name = normalized(name);
    let message = format!("constraint {name:?} of table {:?} does not exist", table.name());
    of(table, scope)?
        .into_iter()
        .find(|it| it.name == name && it.generated_column().is_none())
        .ok_or_else(|| Error::refused("42704", message))
}

/// Returns the steps that drop a constraint, and with `cascades` the foreign keys that need it.
pub(super) fn remove(
    (table, scope): (&DatasetAt, &QueryScope),
    constraint: Constraint,
    cascades: bool,
) -> Result<Vec<DdlAction>, Error> {
    let (mut others, mut actions) = (of(table, scope)?, Vec::new());
    others.retain(|it| it.name != constraint.name);
    for (other, key) in catalog::references_to(scope.sources.view.as_ref(), &table.record.name)? {
        let columns = key.foreign_key().map_or(&[][..], |it| &it.columns);
        if is_key_on(&constraint, columns) && !others.iter().any(|it| is_key_on(it, columns)) {
            if !cascades {
                return Err(depended(
                    &format!("constraint {:?}", constraint.name),
                    (other.name.as_str(), &key),
                ));
            }
            actions.push(dropping(other.dataset, key.name));
        }
    }
    actions.push(match constraint.kind == ConstraintKind::PrimaryKey {
        true => DdlAction::Reshape(reshaping(
            table,
            ColumnChange::Key { columns: Vec::new(), is_enforced: false },
        )),
        false => dropping(table.key(), constraint.name),
    });
    Ok(actions)
}

/// Refuses to drop a column that a foreign key of another table refers to.
pub(super) fn check_unreferenced(
    table: &DatasetAt,
    column: &String,
    scope: &QueryScope,
) -> Result<(), Error> {
    for (other, key) in catalog::references_to(scope.sources.view.as_ref(), &table.record.name)? {
        if other.dataset != table.key()
            && key.foreign_key().is_some_and(|it| it.columns.contains(column))
        {
            return Err(depended(&format!("column {column:?}"), (other.name.as_str(), &key)));
        }
    }
    Ok(())
}

/// Returns the error for dropping what a foreign key of a table needs.
pub(super) fn depended(what: &str, (table, key): (&str, &Constraint)) -> Error {
    let message = format!(
        "cannot drop {what}, because foreign key {:?} of table {table:?} refers to it; use CASCADE to drop that too",
        key.name
    );
    Error::refused("2BP01", message)
}

pub(super) fn rename(
    (table, scope): (&DatasetAt, &QueryScope),
    (old, new): (&Ident, &Ident),
) -> Result<Vec<DdlAction>, Error> {
    let constraint = find(table, old, scope)?;
    if normalized(new).is_empty() {
        return Err(invalid("the name of a constraint cannot be empty"));
    }
    let stored = catalog::constraints(scope.sources.view.as_ref(), table.key())?;
    let drop = stored
        .into_iter()
        .find(|it| it.name == constraint.name)
        .map(|it| dropping(table.key(), it.name));
    Ok(drop
        .into_iter()
        .chain([adding((table, scope), constraint, Some(normalized(new)))?])
        .collect())
}
