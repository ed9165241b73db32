//! Writes, and the `WITH` queries that run before them.

mod assignments;
mod changes;
mod insert;
mod merge;
mod returning;
mod target;
mod unrounded;

use std::collections::BTreeSet;

use alluvium_types::LockMode;
use sqlparser::ast::{self, SetExpr};

pub use self::assignments::ASSIGN;
pub(crate) use self::assignments::keeps_digits;
pub use self::target::column_named;
use super::query::Output;
use super::{Binder, Options};
use crate::catalog::{Catalog, Intermediate};
use crate::columns::ColumnId;
use crate::error::{Error, Result, malformed};
use crate::expr::Expr;
use crate::rel::{Op, Sharing};
use crate::sql_type::SqlType;
use crate::statement::{BoundStatement, Effect, Part, Plan, Step, Write};

#[derive(Debug, Clone, Copy)]
pub struct WriteOptions {
    /// Whether the rows are those of a `COPY`, which may have values for generated columns.
    pub is_copy: bool,
}

/// What the binding of expressions depends on in a write.
#[derive(Default)]
pub(super) struct Context {
    /// `None` in a query.
    options: Option<WriteOptions>,
    /// The strongest row lock since the last step.
    pub(super) lock: Option<LockMode>,
    /// The column for `merge_action()`, in the `RETURNING` clause of a `MERGE`.
    merge_action: Option<ColumnId>,
    /// Whether `DEFAULT` is a keyword here, and no name.
    reserves_default: bool,
}

/// Binds an `INSERT`, `UPDATE`, `DELETE` or `MERGE`, or a query with one in its `WITH` clause.
///
/// # Errors
/// As [`super::bind_query`].
pub fn bind_write(
    statement: &ast::Statement,
    catalog: &mut dyn Catalog,
    options: Options,
    write: WriteOptions,
) -> Result<BoundStatement> {
    let mut bind = |stores_all| {
        let write = Context { options: Some(write), ..Context::default() };
        let mut binder = Binder { write, ..Binder::new(catalog, options.clone()) };
        let (steps, last) = binder.statement(statement, stores_all)?;
        Ok(BoundStatement { columns: binder.columns, steps, last })
    };
    match bind(false)? {
        BoundStatement { last: Part::Write(write), .. } if repeats_query(&write) => bind(true),
        bound => Ok(bound),
    }
}

/// Returns the write that a query is, after its `WITH` clause.
#[must_use]
pub fn write_in(query: &ast::Query) -> Option<&ast::Statement> {
    match query.body.as_ref() {
        SetExpr::Insert(it) | SetExpr::Update(it) | SetExpr::Delete(it) | SetExpr::Merge(it) => {
            Some(it)
        }
        _ => None,
    }
}

/// Returns whether two plans of a write read one `WITH` query, and might get different rows.
fn repeats_query(write: &Write) -> bool {
    let (first, update) = match &write.effect {
        Effect::Insert(rows) | Effect::Upsert(rows) => (&rows.plan, None),
        Effect::OnConflict { rows, update, .. } => (&rows.plan, update.as_ref()),
        Effect::Change(changes) => (&changes.plan, None),
    };
    let shared = |plan: Option<&Plan>, only_volatile: bool| {
        let mut ids = BTreeSet::new();
        plan.inspect(|plan| {
            plan.rel.each(&mut |rel| match rel.op {
                Op::Shared(id, Sharing::Required)
                    if !only_volatile || rel.any(&mut |it| it.op.is_volatile()) =>
                {
                    ids.insert(id);
                }
                _ => {}
            });
        });
        ids
    };
    let (update, returning) =
        (update.map(|it| &it.plan), write.returning.as_ref().map(|it| &it.plan));
    // A statement with steps takes no sequence number, which one without `RETURNING` may have.
    !shared(update, true).is_disjoint(&shared(update.and(Some(first)), true))
        || returning.is_some_and(|returning| {
            let earlier = &shared(Some(first), false) | &shared(update, false);
            !shared(Some(returning), false).is_disjoint(&earlier)
        })
}

impl Binder<'_> {
    /// The `WITH` queries up to the last write become steps, or with `stores_all` all of them.
    fn statement(
        &mut self,
        statement: &ast::Statement,
        stores_all: bool,
    ) -> Result<(Vec<Step>, Part)> {
        let ast::Statement::Query(query) = statement else {
            return Ok((Vec::new(), self.write(statement)?));
        };
        let mut steps = Vec::new();
        if let Some(ast::With { with_token: _, recursive, cte_tables }) = &query.with {
            let last =
                cte_tables.iter().rposition(|it| stores_all || write_in(&it.query).is_some());
            for (nth, cte) in cte_tables.iter().enumerate() {
                self.check_new_cte(cte, 0)?;
                match Some(nth) <= last {
                    true => steps.push(self.step(cte, *recursive)?),
                    false => self.add_cte(cte, *recursive)?,
                }
            }
        }
        let last = match write_in(query) {
            Some(write) => self.write(write)?,
            None => {
                let output = self.query(&ast::Query { with: None, ..query.as_ref().clone() })?;
                Part::Query(self.plan(output, &[])?)
            }
        };
        Ok((steps, last))
    }

    /// Binds a `WITH` query that runs by itself, and makes its name mean the stored result.
    fn step(&mut self, cte: &ast::Cte, is_recursive: bool) -> Result<Step> {
        let (visible, own) = (self.ctes.len(), cte.query.with.as_ref());
        if own.iter().flat_map(|it| &it.cte_tables).any(|it| write_in(&it.query).is_some()) {
            return malformed("a WITH clause with a write must be at the top level");
        }
        let part = if let Some(write) = write_in(&cte.query) {
            own.iter().try_for_each(|with| self.with(with))?;
            self.write(write)?
        } else {
            self.add_cte(cte, is_recursive)?;
            let output = self.take_cte();
            Part::Query(self.plan(output, &[])?)
        };
        self.ctes.truncate(visible);
        self.write.lock = None;
        let result = match &part {
            Part::Query(plan) => &plan.rel,
            Part::Write(write) => match &write.returning {
                Some(returning) => &returning.plan.rel,
                None => {
                    self.define_cte(&cte.alias, None)?;
                    return Ok(Step { part, table: None });
                }
            },
        };
        let (name, written) = (format!("_alluvium_with_{visible}"), result.columns());
        let further = Some((result, written.len()));
        let table = Intermediate { name: &name, like: None, further };
        let table = self.catalog.for_writes()?.intermediate(table, &self.columns)?;
        let rows = self.scan(&table);
        for (stored, written) in rows.scope.columns.iter().zip(written) {
            self.columns[*stored].name = self.columns[written].name.clone();
        }
        self.define_cte(&cte.alias, Some(self.output_of(rows.rel)))?;
        Ok(Step { part, table: Some(table.id) })
    }

    fn write(&mut self, statement: &ast::Statement) -> Result<Part> {
        let write = match statement {
            ast::Statement::Insert(it) => self.insert(it),
            ast::Statement::Update(it) => self.nested(|binder| binder.update(it)),
            ast::Statement::Delete(it) => self.nested(|binder| binder.delete(it)),
            ast::Statement::Merge(it) => self.nested(|binder| binder.merge_statement(it)),
            _ => malformed("the statement is not a write"),
        };
        Ok(Part::Write(Box::new(write?)))
    }

    /// The first columns of the query are assigned to columns of some types.
    fn plan(&mut self, output: Output, assigned: &[SqlType]) -> Result<Plan> {
        Ok(Plan { rel: self.result(output, assigned)?, lock: self.write.lock })
    }

    /// Returns the column for a call, if it is that of `merge_action()` where it has a value.
    pub(super) fn merge_action_for(&self, name: &str, args: &[ast::FunctionArg]) -> Option<Expr> {
        self.write
            .merge_action
            .filter(|_| name == "merge_action" && args.is_empty())
            .map(Expr::from)
    }

    fn write_options(&self) -> WriteOptions {
        self.write.options.expect("a write is being bound")
    }

    /// Returns the name of the column that an unquoted word means, if that is spelled otherwise.
    fn other_spelling(&mut self, table: &[String], word: &str) -> Option<String> {
        let preferred = self.levels.last()?.preferred.iter().filter(|_| table.is_empty());
        let preferred = Vec::from_iter(preferred.map(|id| self.columns[*id].name.as_str()));
        let mut alike = preferred.iter().filter(|it| it.eq_ignore_ascii_case(word));
        if let (Some(only), None) = (alike.next(), alike.next()) {
            return Some((*only).to_owned());
        }
        matches!(self.column(table, word), Ok(None)).then(|| self.only_spelling(table, word))?
    }

    /// Resolves a name as it is written.
    ///
    /// A write may have tables that spell a name differently, and an unquoted one may be folded as
    /// that of a table which is not meant.
    pub(super) fn identifier(&mut self, written: &[ast::Ident]) -> Result<Expr> {
        if let ([word], true) = (written, self.write.reserves_default)
            && assignments::is_keyword_default(word)
        {
            let message = "DEFAULT is not allowed in this context";
            return Err(Error::Syntax { message, location: word.span.start });
        }
        let mut parts = Vec::from_iter(written.iter().map(|it| it.value.clone()));
        if let Some((name, table)) = parts.split_last_mut()
            && self.write.options.is_some()
            && written[table.len()].quote_style.is_none()
            && let Some(spelled) = self.other_spelling(table, name)
        {
            *name = spelled;
        }
        self.name(&parts)
    }
}
