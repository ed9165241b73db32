//! Name lookup for a write, before it is bound.

#![expect(clippy::wildcard_enum_match_arm, reason = "few statements are writes")]

use datafusion::sql::sqlparser::ast::{
    Delete, Expr, FromTable, Insert, ObjectName, Query, SetExpr, Statement as SqlStatement,
    TableFactor, TableObject, TableWithJoins, Value,
};

use alluvium_relations::name_lookup::prefer_lowercase;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::Error;
use alluvium_sql::parser;
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_sql::syntax::{has_subquery, locking, printed, tables_in};
use alluvium_state_machine::catalog;

use super::folding::Folder;
use crate::plan::{Planner, row_locks};
use crate::statement::layout::is_range_of;
use crate::statement::{Unqualified, relation_of};

/// The longest condition that the log records with a delete.
const PREDICATE_BYTES_MAX: usize = 64 * 1024;

/// What is taken from the condition of a `DELETE` as it is written.
#[derive(Default)]
pub(super) struct Deletion {
    /// See [`super::Modification`].
    pub(super) is_range: bool,
    pub(super) predicate: Option<String>,
}

pub(super) struct Resolved {
    /// The schema and the name of each table and view.
    pub(super) tables: Vec<(String, String)>,
    /// For each write, in the order in which they run.
    pub(super) deletions: Vec<Deletion>,
    /// For each write, and then for a last query: see [`row_locks::add_keys`].
    pub(super) locked: Vec<Option<Vec<DatasetAt>>>,
}

fn write_in(query: &mut Query) -> Option<&mut SqlStatement> {
    write_of(&mut query.body)
}

pub(super) fn write_of(body: &mut SetExpr) -> Option<&mut SqlStatement> {
    match body {
        SetExpr::Insert(it) | SetExpr::Update(it) | SetExpr::Delete(it) | SetExpr::Merge(it) => {
            Some(it)
        }
        _ => None,
    }
}

fn writes_of(statement: &mut SqlStatement) -> Vec<&mut SqlStatement> {
    let SqlStatement::Query(query) = statement else { return vec![statement] };
    let Query { with, body, .. } = query.as_mut();
    let queries = with.iter_mut().flat_map(|it| &mut it.cte_tables);
    queries.filter_map(|it| write_in(&mut it.query)).chain(write_of(body)).collect()
}

fn from_of(delete: &mut Delete) -> Option<&mut TableWithJoins> {
    let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &mut delete.from;
    tables.first_mut()
}

/// Returns `None` for a target that the binder refuses.
fn target_of(write: &mut SqlStatement) -> Option<&mut ObjectName> {
    let item = match write {
        SqlStatement::Insert(insert) => {
            let TableObject::TableName(name) = &mut insert.table else { return None };
            return Some(name);
        }
        SqlStatement::Update(update) => &mut update.table.relation,
        SqlStatement::Delete(delete) => &mut from_of(delete)?.relation,
        SqlStatement::Merge(merge) => &mut merge.table,
        _ => return None,
    };
    if let TableFactor::Table { name, args: None, .. } = item { Some(name) } else { None }
}

fn deletion(delete: &mut Delete, table: &DatasetAt, scope: &QueryScope) -> Result<Deletion, Error> {
    let layout = catalog::layout(scope.sources.view.as_ref(), table.key())?;
    let clustered = layout.cluster_by.first().zip(delete.selection.as_ref());
    let is_range = clustered.is_some_and(|(column, which)| is_range_of(column, which));
    let is_plain = table.is_keyed() && delete.using.is_none() && !has_subquery(&delete.selection);
    Ok(Deletion { is_range, predicate: is_plain.then(|| predicate_of(delete)).flatten() })
}

fn predicate_of(delete: &mut Delete) -> Option<String> {
    let called = match &from_of(delete)?.relation {
        TableFactor::Table { alias: Some(alias), .. } => vec![alias.name.clone()].into(),
        TableFactor::Table { name, .. } => name.clone(),
        _ => return None,
    };
    let mut condition = delete.selection.clone().unwrap_or(Expr::value(Value::Boolean(true)));
    condition.walk_all(&mut Unqualified { table: &called });
    Some(printed(&condition)).filter(|it| it.len() <= PREDICATE_BYTES_MAX)
}

/// Returns the condition that the log records, if a statement is a plain `DELETE`.
pub(crate) fn recorded_predicate(sql: &Statement) -> Option<String> {
    let parser::Statement::Write(mut write) = sql.sql().parse().ok()? else { return None };
    if let SqlStatement::Delete(delete) = write.as_mut() { predicate_of(delete) } else { None }
}

impl Planner {
    /// Finds the tables of a write, folds its names, and adds the keys of the rows that it locks.
    pub(super) fn resolve_write(
        &self,
        statement: &mut SqlStatement,
        scope: &QueryScope,
    ) -> Result<Resolved, Error> {
        let (mut deletions, mut targets) = (Vec::new(), Vec::new());
        for write in writes_of(statement) {
            let mut target = None;
            if let Some(name) = target_of(write) {
                let relation = prefer_lowercase(relation_of(name)?, scope)?;
                *name = relation.parts.clone().into();
                target = Some((relation, self.dataset(name, scope)?));
            }
            deletions.push(match (write, &target) {
                (SqlStatement::Delete(delete), Some((_, table))) => deletion(delete, table, scope)?,
                _ => Deletion::default(),
            });
            targets.push(target);
        }
        let mut read = tables_in(statement);
        read.retain(|table| targets.iter().flatten().all(|it| it.0.location() != table.location()));
        let (targets, earlier, tables) = (targets.into_iter(), Vec::new(), Vec::new());
        let mut folder = Folder { planner: self, scope, read, targets, earlier, tables };
        folder.statement(statement)?;
        Ok(Resolved { tables: folder.tables, deletions, locked: self.lock_keys(statement, scope)? })
    }

    fn lock_keys(
        &self,
        statement: &mut SqlStatement,
        scope: &QueryScope,
    ) -> Result<Vec<Option<Vec<DatasetAt>>>, Error> {
        // A query that reads one of these, or follows one with locks, locks all that it reads.
        let (mut outer, mut has_locks) = (Vec::new(), false);
        if let SqlStatement::Query(query) = statement {
            for cte in query.with.iter().flat_map(|it| &it.cte_tables) {
                let inner = cte.query.with.iter().flat_map(|it| &it.cte_tables);
                outer.extend(inner.chain([cte]).map(|it| it.alias.name.value.clone()));
                has_locks |= match alluvium_sql::write_in(&cte.query) {
                    Some(_) => !locking::modes(&cte.query.with).is_empty(),
                    None => !locking::modes(&cte.query).is_empty(),
                };
            }
        }
        let add_keys = |query: &mut Query| match has_locks {
            true => Ok(None),
            false => row_locks::add_keys(query, &outer, &self.session, scope),
        };
        let mut locked = Vec::new();
        for write in writes_of(statement) {
            locked.push(match write {
                SqlStatement::Insert(Insert { source: Some(query), .. }) => add_keys(query)?,
                _ => None,
            });
        }
        if let SqlStatement::Query(query) = statement {
            let with = query.with.take();
            locked.push(add_keys(query)?);
            query.with = with;
        }
        Ok(locked)
    }
}
