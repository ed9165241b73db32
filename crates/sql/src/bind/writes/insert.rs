//! `INSERT`, with or without `ON CONFLICT`.

use alluvium_types::{Constraint, ConstraintKind};
use sqlparser::ast::{self, ConflictTarget, OnConflictAction, OnInsert, SetExpr, TableObject};

use super::assignments::Assigned;
use super::changes::Selection;
use super::returning::Others;
use super::target::{ColumnList, Target};
use crate::bind::Binder;
use crate::bind::scope::{Clause, Scope};
use crate::catalog::Intermediate;
use crate::columns::ColumnId;
use crate::error::{Result, malformed, refuse, unsupported};
use crate::expr::Expr;
use crate::markers::LOCKED_KEY;
use crate::rel::{JoinKind, Op};
use crate::statement::{ActionKind, EXISTING_TABLE, Effect, NewRows, PROPOSED_TABLE, Write};

/// Returns whether `DO UPDATE` gives each column its proposed value, as an upsert does. `proposed`
/// has the columns of `excluded`.
fn replaces_rows(target: &Target, rows: &NewRows, set: &Assigned, proposed: &[ColumnId]) -> bool {
    let names = target.table.schema.fields().iter().map(|it| it.name());
    let mut stored = names.zip(proposed).filter(|it| !target.definition.generated.contains(it.0));
    stored.all(|(name, id)| {
        rows.columns.contains(name)
            && match set.values.iter().find(|it| it.0 == *name) {
                Some((_, value)) => value.as_column() == Some(*id),
                None => target.table.key.contains(name),
            }
    })
}

/// A value in parentheses counts as computed, so that rows with one key are updated one by one.
fn has_parentheses(set: &ast::Assignment) -> bool {
    matches!(
        (&set.target, &set.value),
        (ast::AssignmentTarget::ColumnName(_), ast::Expr::Nested(_))
    )
}

impl Binder<'_> {
    pub(super) fn insert(&mut self, insert: &ast::Insert) -> Result<Write> {
        #[rustfmt::skip]
        let ast::Insert {
            table, table_alias, columns, source, on, returning,
            // These change no result.
            insert_token: _, optimizer_hints: _, into: _, has_table_keyword: _, priority: _,
            or, ignore, overwrite, assignments, partitioned, after_columns, output, replace_into,
            insert_alias, settings, format_clause, multi_table_insert_type,
            // These come only with the last.
            multi_table_into_clauses: _, multi_table_when_clauses: _, multi_table_else_clause: _,
        } = insert;
        let TableObject::TableName(name) = table else {
            return unsupported("INSERT into a table function");
        };
        let has_option = or.is_some() || *ignore || *overwrite || *replace_into;
        let has_clause = !assignments.is_empty()
            || partitioned.is_some()
            || !after_columns.is_empty()
            || output.is_some()
            || insert_alias.is_some()
            || settings.is_some()
            || format_clause.is_some()
            || multi_table_insert_type.is_some();
        refuse(&[(has_option || has_clause, "this form of INSERT")])?;
        let target = self.target(name, table_alias.as_ref().map(|it| &it.alias))?;
        let list = target.column_list(columns)?;
        let rows = self.new_rows(&target, &list, source.as_deref())?;
        let effect = match on {
            None => Effect::Insert(rows),
            Some(OnInsert::OnConflict(conflict)) => {
                // In PostgreSQL, the clause does not reach `DO UPDATE`.
                let overrides = list.overrides && !self.is_postgresql();
                self.nested(|binder| binder.on_conflict(&target, rows, conflict, overrides))?
            }
            Some(_) => return unsupported("ON DUPLICATE KEY UPDATE; use ON CONFLICT"),
        };
        let returning = returning.as_ref().map(|items| {
            let others = Others::After { others: Scope::default(), old: None, has_new: true };
            let list = self.nested(|binder| binder.returned(&target, items, &others))?;
            self.returning(&target, list, None)
        });
        Ok(Write {
            verb: "INSERT",
            table: target.table.id,
            effect,
            returning: returning.transpose()?,
        })
    }

    fn new_rows(
        &mut self,
        target: &Target,
        list: &ColumnList,
        source: Option<&ast::Query>,
    ) -> Result<NewRows> {
        let mut is_literal = None;
        let mut values = |binder: &mut Self, values: Option<&ast::Values>| {
            let (output, are_constants) =
                binder.nested(|it| it.inserted_rows(target, list, values))?;
            is_literal = Some(are_constants);
            Ok(output)
        };
        let output = self.with_default_reserved(|binder| match source {
            None => values(binder, None),
            Some(query) => binder.query_into(query, &list.fields, &mut |binder, body| match body {
                SetExpr::Values(rows) => values(binder, Some(rows)),
                other => binder.body(other),
            }),
        })?;
        let mut columns = Vec::from_iter(list.fields.iter().map(|it| it.name().clone()));
        if is_literal.is_none() {
            if !list.is_written {
                columns.truncate(
                    output.items.iter().filter(|it| !it.name.starts_with(LOCKED_KEY)).count(),
                );
            }
            columns.iter().try_for_each(|it| self.check_assignable(target, it, list.overrides))?;
        }
        let types = Vec::from_iter(columns.iter().map(|it| target.type_of(it)));
        let plan = self.plan(output, &types)?;
        let is_literal =
            is_literal == Some(true) && !plan.rel.any(&mut |it| matches!(it.op, Op::Scan { .. }));
        Ok(NewRows { columns, plan, is_literal })
    }

    fn on_conflict(
        &mut self,
        target: &Target,
        rows: NewRows,
        ast::OnConflict { conflict_target, action }: &ast::OnConflict,
        overrides: bool,
    ) -> Result<Effect> {
        let keys = self.catalog.for_writes()?.unique_keys(target.table.id)?;
        let ast::DoUpdate { assignments, selection } = match (action, conflict_target) {
            (OnConflictAction::DoUpdate(update), _) => update,
            (OnConflictAction::DoNothing, None) if keys.is_empty() => {
                return Ok(Effect::Insert(rows));
            }
            (OnConflictAction::DoNothing, named) => {
                let arbiters = match named {
                    Some(_) => vec![arbiter(target, keys, named.as_ref())?],
                    None => keys.into_iter().map(|it| it.columns).collect(),
                };
                return Ok(Effect::OnConflict { rows, arbiters, update: None });
            }
        };
        let arbiter = arbiter(target, keys, conflict_target.as_ref())?;
        // It is folded as a column of that name is.
        let excluded = target.column(&"excluded".into());
        let excluded = vec![excluded.map_or("excluded".to_owned(), |it| it.name().clone())];
        let mut side = |name, qualifier| {
            let table = Intermediate { name, like: Some(target.table.id), further: None };
            let table = self.catalog.for_writes()?.intermediate(table, &self.columns)?;
            Ok(self.rows_as(&table, qualifier))
        };
        let (old, new) =
            (side(EXISTING_TABLE, target.short_name())?, side(PROPOSED_TABLE, excluded)?);
        self.check_names(&old.scope, &new.scope)?;
        self.level().scope = old.scope.clone().beside(&new.scope);
        let set = self.assignments(target, assignments, overrides)?;
        if arbiter == target.table.key
            && selection.is_none()
            && !assignments.iter().any(has_parentheses)
            && replaces_rows(target, &rows, &set, &new.scope.columns)
        {
            return Ok(Effect::Upsert(rows));
        }
        let pairs = old.scope.columns.iter().zip(&new.scope.columns);
        let pairs = pairs.filter(|(id, _)| arbiter.contains(&self.columns[**id].name));
        let on = pairs.map(|(old, new)| Expr::from(*old).equals(*new)).collect();
        let mut rel = Op::Join(JoinKind::Inner, on).over([old.rel, new.rel]);
        if let Some(condition) = selection {
            rel.add(Op::Filter, self.expr_in(Clause::plain("WHERE"), condition)?.conjuncts());
        }
        let (old, actions) = (old.scope.columns, vec![(ActionKind::Update, set)]);
        let selection = Selection { rel, old, actions, choice: None, is_joined: true };
        let update = Some(Box::new(self.changes(selection, Vec::new())?));
        Ok(Effect::OnConflict { rows, arbiters: vec![arbiter], update })
    }
}

/// Returns the columns of the constraint that `ON CONFLICT` names, or else of the primary key.
fn arbiter(
    target: &Target,
    keys: Vec<Constraint>,
    named: Option<&ConflictTarget>,
) -> Result<Vec<String>> {
    let (table, mut keys) = (&target.definition.name, keys.into_iter());
    let is_primary = |it: &Constraint| it.kind == ConstraintKind::PrimaryKey;
    let found = match named {
        None => keys.find(is_primary),
        Some(ConflictTarget::Columns(named)) => {
            let named = named.iter().map(|word| target.column(word)).collect::<Result<Vec<_>>>()?;
            keys.find(|key| {
                key.columns.len() == named.len()
                    && key.columns.iter().all(|column| named.iter().any(|it| it.name() == column))
            })
        }
        Some(ConflictTarget::OnConstraint(name)) => {
            let (name, own) = (name.to_string(), table.rsplit('.').next().unwrap_or(table));
            let is_named = |it: &str| name.trim_matches('"').eq_ignore_ascii_case(it);
            keys.find(|it| {
                is_named(&it.name) || (is_primary(it) && is_named(&format!("{own}_pkey")))
            })
        }
    };
    match found {
        Some(key) => Ok(key.columns),
        None => malformed(format!(
            "ON CONFLICT must name the primary key of table {table:?}, or a unique constraint"
        )),
    }
}
