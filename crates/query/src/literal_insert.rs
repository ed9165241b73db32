//! `INSERT .. VALUES` with only constants, whose rows are built without a query plan.
//!
//! A list of rows can be too long for a kept plan. The tree of its template is matched once, and its
//! pattern is cached (ADR 0096). Nothing here reports an error: whatever does not match, or the
//! binder might read differently, is left to the planner.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema as ArrowSchema;
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, ConflictTarget, DoUpdate, Expr, Ident, Insert, ObjectName,
    OnConflict, OnConflictAction, OnInsert, Query, SetExpr, TableObject, Values,
};

use alluvium_scan::cache::statements::{Key, StatementCache};
use alluvium_scan::sql::Statement;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::{self, Constant, Template};
use alluvium_sql::syntax::{Relation, is_main, normalized};

mod values;

use values::values;

/// An `INSERT` of constant rows, optionally with an `ON CONFLICT` clause that makes it an upsert.
#[derive(Debug, Clone)]
pub struct LiteralInsert {
    pattern: Arc<InsertPattern>,
    /// Row by row.
    constants: Vec<Constant>,
}

#[derive(Debug)]
struct InsertPattern {
    table: String,
    /// Empty if the statement names none.
    columns: Vec<String>,
    /// The number of values in a row.
    width: usize,
    conflict: Option<Conflict>,
}

/// `ON CONFLICT (target) DO UPDATE SET assigned = EXCLUDED.assigned, ..`.
#[derive(Debug)]
struct Conflict {
    target: Option<Vec<String>>,
    assigned: Vec<String>,
}

/// Returns the only part of a name.
fn only(name: &ObjectName) -> Option<&Ident> {
    let [part] = &name.0[..] else { return None };
    part.as_ident()
}

impl InsertPattern {
    fn cached(template: &Template<'_>, cache: &StatementCache) -> Option<Arc<Self>> {
        let key = Key::<Option<Arc<Self>>>::default().and(template);
        if let Some(cached) = cache.get(&key) {
            return Option::clone(&cached);
        }
        let of_tree = |tree| {
            let parser::Statement::Write(write) = tree else { return None };
            let ast::Statement::Insert(insert) = *write else { return None };
            Self::of(&insert).map(Arc::new)
        };
        let pattern = template.parse(of_tree).ok().flatten();
        cache.put(key, pattern.clone(), 0);
        pattern
    }

    fn of(insert: &Insert) -> Option<Self> {
        let Insert {
            insert_token: _,
            optimizer_hints: _,
            or: None,
            ignore: false,
            into: true,
            table: TableObject::TableName(name),
            table_alias: None,
            columns,
            overwrite: false,
            source: Some(source),
            assignments,
            partitioned: None,
            after_columns,
            has_table_keyword: false,
            on,
            returning: None,
            output: None,
            replace_into: false,
            priority: None,
            insert_alias: None,
            settings: None,
            format_clause: None,
            // The other clauses of such an insert need this one.
            multi_table_insert_type: None,
            multi_table_into_clauses: _,
            multi_table_when_clauses: _,
            multi_table_else_clause: _,
        } = insert
        else {
            return None;
        };
        let table = match &Relation::of(name)?.parts[..] {
            [.., table] if normalized(table) != table.value => return None,
            [table] => table.value.clone(),
            [schema, table] if is_main(&schema.value) => table.value.clone(),
            _ => return None,
        };
        let columns =
            columns.iter().map(|it| Some(only(it)?.value.clone())).collect::<Option<_>>()?;
        let conflict = match on {
            Some(clause) => Some(Conflict::of(clause)?),
            None => None,
        };
        let width = width(source).filter(|_| assignments.is_empty() && after_columns.is_empty())?;
        Some(Self { table, columns, width, conflict })
    }
}

/// Returns the number of values, if a query is only the row of a template.
fn width(source: &Query) -> Option<usize> {
    let Query {
        with: None,
        body,
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks,
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators,
    } = source
    else {
        return None;
    };
    let SetExpr::Values(Values { rows, .. }) = body.as_ref() else { return None };
    let [row] = &rows[..] else { return None };
    let are_slots = row.content.iter().enumerate().all(|(nth, it)| Template::slot(it) == Some(nth));
    let is_plain = are_slots && locks.is_empty() && pipe_operators.is_empty();
    Some(row.content.len()).filter(|width| is_plain && 0 < *width)
}

impl Conflict {
    fn of(clause: &OnInsert) -> Option<Self> {
        let OnInsert::OnConflict(OnConflict {
            conflict_target,
            action: OnConflictAction::DoUpdate(DoUpdate { assignments, selection: None }),
        }) = clause
        else {
            return None;
        };
        let target = match conflict_target {
            Some(ConflictTarget::Columns(all)) => {
                Some(all.iter().map(|it| it.value.clone()).collect())
            }
            Some(ConflictTarget::OnConstraint(_)) => return None,
            None => None,
        };
        let column = |Assignment { target, value }: &Assignment| {
            let AssignmentTarget::ColumnName(target) = target else { return None };
            let Expr::CompoundIdentifier(parts) = value else { return None };
            let ([table, source], target) = (&parts[..], only(target)?) else { return None };
            (normalized(table) == "excluded" && source.value == target.value)
                .then(|| target.value.clone())
        };
        Some(Self { target, assigned: assignments.iter().map(column).collect::<Option<_>>()? })
    }
}

impl LiteralInsert {
    pub(crate) fn of(sql: &Statement, cache: &StatementCache) -> Option<Self> {
        let template = sql.written()?.template()?;
        let (pattern, constants) = (InsertPattern::cached(&template, cache)?, template.constants);
        assert!(constants.len().is_multiple_of(pattern.width), "a row lacks a value");
        Some(Self { pattern, constants })
    }

    /// Returns the values at a position of each row.
    fn column(&self, position: usize) -> impl Iterator<Item = &Constant> {
        self.constants.chunks(self.pattern.width).filter_map(move |row| row.get(position))
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.pattern.table
    }

    /// Returns whether the rows replace those with the same keys.
    #[must_use]
    pub fn is_upsert(&self) -> bool {
        self.pattern.conflict.is_some()
    }

    /// Returns whether the statement has a list of columns without this one.
    #[must_use]
    pub fn omits(&self, column: &String) -> bool {
        !self.pattern.columns.is_empty() && !self.pattern.columns.contains(column)
    }

    /// Returns whether any row has `DEFAULT` at a position.
    #[must_use]
    pub fn has_default(&self, position: usize) -> bool {
        self.column(position).any(|it| *it == Constant::Default)
    }

    /// Returns the rows for a table, under the names of their columns. The values have the types of
    /// their literals, and still have to be assigned to the columns' types. `DEFAULT` is NULL,
    /// which is right only for a column without a default: see [`Self::has_default`].
    #[must_use]
    pub fn rows(&self, table: &ArrowSchema, key: &[String], mode: &SqlMode) -> Option<RecordBatch> {
        let all: Vec<String> = table.fields().iter().map(|field| field.name().clone()).collect();
        let columns = if self.pattern.columns.is_empty() { &all } else { &self.pattern.columns };
        let is_upsert = |Conflict { target, assigned }: &Conflict| {
            assigned.iter().all(|name| all.contains(name))
                && replaces_whole_rows((&all, key), columns, target.as_deref(), assigned)
        };
        if self.pattern.width != columns.len()
            || (1..columns.len()).any(|at| columns[..at].contains(&columns[at]))
            || !self.pattern.conflict.as_ref().is_none_or(is_upsert)
        {
            return None;
        }
        let column = |(at, name): (usize, &String)| {
            let cells = Vec::from_iter(self.column(at));
            Some((
                name.clone(),
                values(&cells, table.field_with_name(name).ok()?.data_type(), mode)?,
            ))
        };
        let columns: Option<Vec<_>> = columns.iter().enumerate().map(column).collect();
        RecordBatch::try_from_iter(columns?).ok()
    }
}

/// Returns whether an `INSERT` of `inserted` has all columns of a table, its conflict target is the
/// key, and its `DO UPDATE` assigns all other columns.
fn replaces_whole_rows(
    (all, key): (&[String], &[String]),
    inserted: &[String],
    target: Option<&[String]>,
    assigned: &[String],
) -> bool {
    let is_key =
        |named: &[String]| named.len() == key.len() && key.iter().all(|it| named.contains(it));
    target.is_none_or(is_key)
        && all.iter().all(|it| inserted.contains(it) && (key.contains(it) || assigned.contains(it)))
}
