//! `CREATE USER`, `ALTER USER`, `DROP USER`, `GRANT` and `REVOKE`.
//!
//! A set of privileges that matches no role is rejected, never widened to one.

use std::sync::Arc;

use alluvium_relations::name_lookup::object;
use alluvium_relations::schemas::schema_named;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::{AccessStatement, ParsedAccess};
use alluvium_sql::syntax::Relation;
use alluvium_state_machine::catalog;
use alluvium_types::{LogIndex, Object, Role};

use super::Change;
use crate::plan::Planner;

/// Rights on a table that change rows.
const CHANGES: [&str; 3] = ["DELETE", "INSERT", "UPDATE"];

impl Planner {
    /// Finds out what a statement about rights names.
    pub(crate) fn access_change(
        &self,
        text: ParsedAccess,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        let (gives, rights, on, is_schema, user) = match text {
            ParsedAccess::Whole(statement) => return Ok(Change::Access(statement)),
            ParsedAccess::Privileges {
                gives,
                privileges: rights,
                on,
                is_schema,
                is_all_tables,
                user,
            } => {
                if is_all_tables && !gives {
                    refuse_single_grants(&user, &schema_named(&on[0], scope)?, scope)?;
                }
                (gives, rights, on, is_schema, user)
            }
        };
        let on = Some(match is_schema {
            true => format!("{}.*", schema_named(&on[0], scope)?),
            false => object(&Relation { parts: on }, scope)?.0,
        });
        let rights: Vec<&str> = rights.iter().map(String::as_str).collect();
        let is_all = rights == ["ALL"] || rights == ["DELETE", "INSERT", "SELECT", "UPDATE"];
        Ok(Change::Access(match (gives, rights.as_slice()) {
            (true, _) if is_all => AccessStatement::Grant { user, on, role: Role::Writer },
            (true, ["SELECT"]) => AccessStatement::Grant { user, on, role: Role::Reader },
            (false, _) if is_all => AccessStatement::Revoke { user, on, role: None, keeps: None },
            (false, ["SELECT"]) => {
                AccessStatement::Revoke { user, on, role: Some(Role::Reader), keeps: None }
            }
            (false, rights) if rights == CHANGES => {
                let (role, keeps) = (Some(Role::Writer), Some(Role::Reader));
                AccessStatement::Revoke { user, on, role, keeps }
            }
            _ => {
                return Err(unsupported(format!(
                    "the privilege list {}; use SELECT or ALL, or REVOKE INSERT, UPDATE, DELETE \
                     to leave only SELECT",
                    rights.join(", ")
                )));
            }
        }))
    }
}

/// PostgreSQL would revoke the grants on single tables of the schema too, so none may silently stay.
fn refuse_single_grants(user: &str, schema: &str, scope: &QueryScope) -> Result<(), Error> {
    let view = scope.sources.view.as_ref();
    let Some(name) = user.parse().ok().filter(|_| scope.rights.everywhere(Role::Admin)) else {
        return Ok(());
    };
    for grant in catalog::user(view, &name)?.into_iter().flat_map(|it| it.grants) {
        let object = match grant.object {
            Object::View(name) => Some(name),
            Object::Dataset(key) => catalog::dataset(view, key, LogIndex::MAX)?.map(|it| it.name),
        };
        if let Some(object) = object
            && alluvium_relations::schemas::split(object.as_str(), scope)?.0 == schema
        {
            return Err(invalid(format!(
                "user {user} has a grant on {object} itself; revoke that first, or keep it with REVOKE .. ON SCHEMA"
            )));
        }
    }
    // An undrop would bring these back.
    for (key, trashed) in catalog::trash(view)? {
        if trashed.grants.iter().any(|(holder, ..)| *holder == name)
            && let Some(table) = catalog::dataset(view, key, LogIndex::MAX)?.map(|it| it.name)
            && alluvium_relations::schemas::split(table.as_str(), scope)?.0 == schema
        {
            return Err(invalid(format!(
                "user {user} has a grant on the dropped table {table}; purge that table first, undrop it and revoke the grant, or keep it with REVOKE .. ON SCHEMA"
            )));
        }
    }
    Ok(())
}
