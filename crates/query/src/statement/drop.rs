//! `DROP TABLE` and `DROP VIEW`, of one object or several, with or without the views that read them.

use datafusion::sql::sqlparser::ast::ObjectName;

use alluvium_relations::name_lookup::object;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, Definition, Object};

use super::ddl::{Ddl, DdlAction};
use super::{Change, constraints, relation_of};

/// The keywords of a `DROP` statement.
#[derive(Clone, Copy)]
pub(super) struct Options {
    pub(super) is_view: bool,
    pub(super) if_exists: bool,
    pub(super) purge: bool,
    pub(super) cascade: bool,
}

pub(super) fn objects(
    names: &[ObjectName],
    options: Options,
    scope: &QueryScope,
) -> Result<Change, Error> {
    let mut found = Vec::new();
    for name in names {
        match object(&relation_of(name)?, scope) {
            Ok((name, object)) if super::materialized::is_materialized(&object, scope)? => {
                let message =
                    format!("{name:?} is a materialized view; use DROP MATERIALIZED VIEW");
                return Err(Error::refused("42809", message));
            }
            Ok((name, Object::View(_))) if !options.is_view => {
                return Err(invalid(format!(
                    "{name:?} is not a table; use DROP VIEW to remove a view"
                )));
            }
            Ok((name, Object::Dataset(_))) if options.is_view => {
                return Err(invalid(format!("{name:?} is not a view")));
            }
            Ok((name, _)) => found.push(name.parse().expect("it was found by this name")),
            Err(Error::TableNotFound { .. } | Error::SchemaNotFound { .. })
                if options.if_exists => {}
            Err(error) => return Err(error),
        }
    }
    let mut actions = actions(&found, options, scope)?;
    let statement = if options.is_view { "DROP VIEW" } else { "DROP TABLE" };
    if actions.len() <= 1 {
        // Views have no history, so the name may be of another kind of object by now.
        actions = vec![match found.pop() {
            Some(name) if options.is_view => DdlAction::Define(Definition::DropView(name)),
            Some(name) => DdlAction::DropTable { name: name.to_string(), purges: options.purge },
            None => DdlAction::Skip,
        }];
    }
    Ok(Change::Define(Ddl { statement, actions }))
}

/// Returns the drops of tables and views, each after those of the views that read it, and of the
/// foreign keys that refer to it.
pub(super) fn actions(
    names: &[DatasetName],
    options: Options,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    let mut ordered = Vec::new();
    for name in names {
        scope.check_may_redefine(name.as_str())?;
        add(name, &|view| options.cascade || names.contains(view), &mut ordered, scope)?;
    }
    let mut keys = Vec::new();
    for name in names {
        for (table, key) in catalog::references_to(scope.sources.view.as_ref(), name)? {
            match (names.contains(&table.name), options.cascade) {
                (true, _) => {}
                (false, true) => keys.push(Ok(constraints::dropping(table.dataset, key.name))),
                (false, false) => {
                    return Err(constraints::depended(
                        &format!("table \"{name}\""),
                        (table.name.as_str(), &key),
                    ));
                }
            }
        }
    }
    // A materialized view is a table here.
    let is_table = |name: &DatasetName| {
        let table = catalog::key_of(scope.sources.view.as_ref(), name, scope.at)?;
        Ok::<_, Error>(names.contains(name) || table.is_some())
    };
    let action = |name: DatasetName| {
        Ok(match catalog::view_changed_at(scope.sources.view.as_ref(), &name)? {
            // Another statement may drop it first, with another of its tables.
            Some(_) if !names.contains(&name) => {
                DdlAction::Define(Definition::DropViewIfExists(name))
            }
            Some(_) => DdlAction::Define(Definition::DropView(name)),
            None if is_table(&name)? => {
                DdlAction::DropTable { name: name.to_string(), purges: options.purge }
            }
            None => DdlAction::Define(Definition::DropViewIfExists(name)),
        })
    };
    keys.into_iter().chain(ordered.into_iter().map(action)).collect()
}

/// Recurses at most as deep as views may be stacked.
fn add(
    name: &DatasetName,
    goes_too: &dyn Fn(&DatasetName) -> bool,
    ordered: &mut Vec<DatasetName>,
    scope: &QueryScope,
) -> Result<(), Error> {
    if !ordered.contains(name) {
        for view in catalog::dependents(scope.sources.view.as_ref(), name)? {
            if goes_too(&view) {
                add(&view, goes_too, ordered, scope)?;
            }
        }
        ordered.push(name.clone());
    }
    Ok(())
}
