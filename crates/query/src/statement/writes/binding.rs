//! Binds a write, and makes a [`Change`] of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::logical_expr::ExplainOption;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use alluvium_relations::lower::{self, SessionCatalog};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::parser::{self, Sql};
use alluvium_sql::statement::{self as bound, BoundStatement, Effect, Part, Plan, Write};
use alluvium_sql::syntax::{is_write, precedence};
use alluvium_sql::{Reading, WriteOptions};

use super::catalog::Tables;
use super::names::{Deletion, Resolved};
use super::{Modification, NewRows, Returning, Step, Work};
use crate::exec::error_mapping::from_datafusion;
use crate::plan::Planner;
use crate::plan::bound::{Binding, BoundQuery};
use crate::statement::Change;

/// What the parts of a bound statement need to become those of a [`Change`].
struct Parts<'a> {
    sql: &'a Statement,
    binding: Arc<Binding>,
    /// The name and the key of each target.
    targets: BTreeMap<usize, (String, Vec<String>)>,
    deletions: std::vec::IntoIter<Deletion>,
    /// See [`Resolved::locked`].
    locked: std::vec::IntoIter<Option<Vec<DatasetAt>>>,
    /// Whether the next query is the first of a statement without steps.
    is_first: bool,
}

impl Parts<'_> {
    fn bound(&self, plan: Plan, locked: Option<Vec<DatasetAt>>) -> BoundQuery {
        BoundQuery { plan, binding: Arc::clone(&self.binding), locked, explain: None }
    }

    fn query(&mut self, plan: Plan, locked: Option<Vec<DatasetAt>>) -> Statement {
        self.bound(plan, locked).part_of(self.sql, std::mem::take(&mut self.is_first))
    }

    fn statement(&mut self, steps: Vec<bound::Step>, last: Part) -> Change {
        let last = match (steps.is_empty(), last) {
            (true, Part::Write(write)) => return self.write(*write),
            (_, part) => bound::Step { part, table: None },
        };
        self.is_first = false;
        let steps = steps.into_iter().chain([last]).map(|bound::Step { part, table }| Step {
            table: table.map(|it| self.binding.intermediates[&it].clone()),
            work: match part {
                Part::Query(plan) => {
                    let locked = table.is_none().then(|| self.locked.next().flatten()).flatten();
                    Work::Query(self.query(plan, locked))
                }
                Part::Write(write) => Work::Write(Box::new(self.write(*write))),
            },
        });
        Change::With(steps.collect())
    }

    fn new_rows(&mut self, name: &str, rows: bound::NewRows, replaces: bool) -> NewRows {
        let (bound::NewRows { columns, plan, is_literal }, name) = (rows, name.to_owned());
        let locked = self.locked.next().flatten();
        NewRows {
            name,
            columns,
            rows: self.query(plan, locked),
            is_literal,
            replaces,
            returning: None,
        }
    }

    fn returning(&mut self, returning: Option<bound::Returning>) -> Option<Returning> {
        let bound::Returning { plan, table, has_subquery } = returning?;
        let table = self.binding.intermediates[&table].clone();
        Some(Returning { query: self.query(plan, None), table, has_subquery })
    }

    fn write(&mut self, Write { verb, table, effect, returning }: Write) -> Change {
        let (name, key) = self.targets[&table].clone();
        let Deletion { is_range, predicate } = self.deletions.next().unwrap_or_default();
        let replaces = matches!(effect, Effect::Upsert(_));
        let (proposed, mut arbiters, changes) = match effect {
            Effect::Insert(rows) | Effect::Upsert(rows) => {
                let rows = self.new_rows(&name, rows, replaces);
                return Change::Insert(NewRows { returning: self.returning(returning), ..rows });
            }
            Effect::OnConflict { rows, arbiters, update } => {
                (Some(self.new_rows(&name, rows, false)), arbiters, update.map(|it| *it))
            }
            Effect::Change(changes) => {
                self.locked.next();
                (None, Vec::new(), Some(changes))
            }
        };
        if arbiters == std::slice::from_ref(&key) {
            arbiters.clear();
        }
        let is_search = matches!(verb, "UPDATE" | "DELETE");
        let is_plain = changes.as_ref().is_some_and(|it| {
            let sets_key = it.actions.iter().flat_map(|it| &it.columns).any(|it| key.contains(it));
            is_search && !key.is_empty() && !it.is_joined && !sets_key
        });
        let is_row_by_row = changes.as_ref().is_some_and(|it| it.is_row_by_row);
        let (plan, actions) = changes.map(|it| (it.plan, it.actions)).unzip();
        Change::Modify(Box::new(Modification {
            statement: verb,
            name,
            proposed,
            arbiters,
            refuses_repeats: !is_search && plan.is_some(),
            query: plan.map(|it| self.query(it, None)),
            actions: actions.unwrap_or_default(),
            is_row_by_row,
            is_plain: is_plain && (verb == "UPDATE" || is_row_by_row),
            is_range,
            predicate,
            returning: self.returning(returning),
        }))
    }
}

fn target_of(part: &Part) -> Option<usize> {
    if let Part::Write(write) = part { Some(write.table) } else { None }
}

impl Planner {
    /// Analyzes a write. `tree` is that of `sql`.
    pub(in crate::statement) async fn write(
        &self,
        sql: &Statement,
        tree: SqlStatement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        let has_with = matches!(tree, SqlStatement::Query(_));
        let (mut parts, steps, last) = self.bind_write(sql, tree, scope, memory_bytes).await?;
        let mut change = parts.statement(steps, last);
        if let (Change::Modify(change), true) = (&mut change, has_with) {
            (change.is_plain, change.predicate) = (false, None);
        }
        Ok(change)
    }

    /// Returns the query that describes the plan of a write, if a statement is `EXPLAIN` of one.
    pub(crate) async fn explained_write(
        &self,
        sql: &Statement,
        scope: &QueryScope,
        memory_bytes: usize,
    ) -> Result<Option<Statement>, Error> {
        let explained = sql.whole().filter(|it| it.is_explain()).map(Sql::query).transpose()?;
        let Some(query) = explained.filter(|it| is_write(&it.body)) else { return Ok(None) };
        let option = lower::explain_option(&query);
        let option = option.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))?;
        if option.as_ref().is_some_and(|it| it.analyze) {
            return Err(unsupported("EXPLAIN ANALYZE of a write; use EXPLAIN"));
        }
        self.first_query(sql, query.body, scope, option, memory_bytes).await.map(Some)
    }

    /// Returns the query that another node has offered to distribute: a write's is its first.
    pub(crate) async fn distributed_part(
        &self,
        sql: Statement,
        scope: &QueryScope,
        memory_bytes: usize,
    ) -> Result<Statement, Error> {
        match sql.is_change().then(|| sql.sql().parse()).transpose()? {
            Some(parser::Statement::Write(tree)) => {
                self.first_query(&sql, *tree, scope, None, memory_bytes).await
            }
            Some(_) | None => Ok(sql),
        }
    }

    /// Returns the query with which a write begins. Binding it leaves no trace in `scope`.
    async fn first_query(
        &self,
        sql: &Statement,
        tree: SqlStatement,
        scope: &QueryScope,
        explain: Option<ExplainOption>,
        memory_bytes: usize,
    ) -> Result<Statement, Error> {
        let scope = QueryScope { bound: Arc::default(), stats: Arc::default(), ..scope.clone() };
        let bound = self.bind_write(sql, tree, &Arc::new(scope), memory_bytes).await?;
        let (mut parts, [], Part::Write(write)) = (bound.0, &bound.1[..], bound.2) else {
            return Err(unsupported("EXPLAIN of a statement with a write in its WITH clause"));
        };
        let plan = match write.effect {
            Effect::Insert(rows) | Effect::Upsert(rows) | Effect::OnConflict { rows, .. } => {
                rows.plan
            }
            Effect::Change(changes) => changes.plan,
        };
        let locked = parts.locked.next().flatten();
        Ok(BoundQuery { explain, ..parts.bound(plan, locked) }.part_of(sql, false))
    }

    async fn bind_write<'s>(
        &self,
        sql: &'s Statement,
        mut tree: SqlStatement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(Parts<'s>, Vec<bound::Step>, Part), Error> {
        let Resolved { tables, deletions, locked } = self.resolve_write(&mut tree, scope)?;
        precedence::restore(&mut tree);
        let tables = Vec::from_iter(tables.iter().map(|it| (it.0.as_str(), it.1.as_str())));
        Box::pin(self.bind_views(&tables, scope, memory_bytes)).await?;
        let state = self.state(scope, memory_bytes)?;
        let (session, intermediates) = (SessionCatalog::new(&state), BTreeMap::new());
        let mut catalog = Tables { session, scope, intermediates };
        let options = WriteOptions { is_copy: scope.pending.is_copy };
        let reading = lower::options(&scope.mode, Reading::AsWritten);
        let BoundStatement { columns, steps, last } =
            alluvium_sql::bind_write(&tree, &mut catalog, reading, options).map_err(|error| {
                from_datafusion(lower::from_binder(error), &scope.stats, memory_bytes)
            })?;
        let mut targets = BTreeMap::new();
        for id in steps.iter().map(|it| &it.part).chain([&last]).filter_map(target_of) {
            let table = catalog.target(id)?;
            targets.insert(id, (table.name().to_owned(), table.schema.key_columns.clone()));
        }
        let Tables { session, intermediates, .. } = catalog;
        let origins = session.into_origins();
        let binding = Arc::new(Binding { columns, origins, intermediates });
        let (deletions, locked) = (deletions.into_iter(), locked.into_iter());
        Ok((Parts { sql, binding, targets, deletions, locked, is_first: true }, steps, last))
    }
}
