//! A statement that changes rows, as queries that return the old rows and the new values. The
//! engine finds the old rows in the table by their values, so they need no unique key.

use super::capture::is_merge_action;
use crate::name_lookup::prefer_lowercase;
use crate::parse::MAIN;
use crate::parse::build::{self, Rows};
use crate::parse::statement::Statement;
use crate::snapshot::uncommitted::BoundColumns;
use alluvium_types::Dialect;
use datafusion::sql::sqlparser::ast::{Query, TableFactor, Value};
use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, Expr, Ident, ObjectName, SelectItem, SetExpr,
    Statement as SqlStatement, With,
};

use alluvium_state_machine::catalog;
use alluvium_types::{Generated, Object, SequenceDefault};

use super::returning::returning_query;
use super::values::{is_default, refuse_default};
use super::{NewRows, column, defaults};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::words;
use crate::parse::writes::overrides_identity;
use crate::plan::Planner;
use crate::plan::assignment::mark_single;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

/// The table under which the actions read the rows of a [`Source`].
pub const SOURCE_TABLE: &str = "_alluvium_source";
/// The table under which the action of `ON CONFLICT` reads the existing rows.
pub const TARGET_TABLE: &str = "_alluvium_target";

/// The table under which `RETURNING` reads the rows of [`Modification::returned`].
pub const RETURNED_TABLE: &str = "_alluvium_returned";

/// A statement that changes the rows of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Modification {
    /// The command tag.
    pub statement: &'static str,
    /// The table.
    pub name: String,
    /// Rows that are computed once, before the actions.
    pub source: Option<Source>,
    /// The columns of each unique constraint or key that `ON CONFLICT` applies to. There are none if
    /// it applies to the key alone.
    pub arbiters: Vec<Vec<String>>,
    /// What it does. All actions read the table as it was before the statement.
    pub actions: Vec<Action>,
    /// Whether it is an error if an old row is returned more often than the table has it.
    pub refuses_repeats: bool,
    /// Whether each row decides its own change, so that the table can be processed in parts.
    pub is_row_by_row: bool,
    /// Whether it is an `UPDATE` or `DELETE` of a table with a key that joins no other table and
    /// sets no key column.
    pub is_plain: bool,
    /// Whether it deletes a range of the first column by which the table is clustered.
    pub is_range: bool,
    /// The condition of a plain `DELETE`, which the log records.
    pub predicate: Option<String>,
    /// The `RETURNING` query, over the deleted, updated and inserted rows.
    pub returning: Option<Statement>,
    /// The columns that it reads, if they are more than the table's. The query of each action ends
    /// with the further ones.
    pub returned: Option<BoundColumns>,
}

/// The input of a [`Modification`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The query after `USING` in a `MERGE`.
    Query(Statement),
    /// The rows of `INSERT .. ON CONFLICT`. Those with a new key are inserted.
    Proposed(NewRows),
}

/// One kind of change.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Action {
    /// What happens to the rows of the query.
    pub kind: ActionKind,
    /// Returns all columns of each old row, unless it inserts, and then the values of `columns`.
    pub query: Statement,
    /// The columns that get a value.
    pub columns: Vec<String>,
}

/// What an [`Action`] does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActionKind {
    /// It deletes old rows.
    Delete,
    /// It replaces old rows.
    Update,
    /// It adds rows.
    Insert,
}

/// The table that a statement changes.
pub(super) struct Target {
    pub(super) dataset: DatasetAt,
    /// Its name and alias, as an item of `FROM`.
    pub(super) from: TableFactor,
    /// The qualifier of its columns.
    pub(super) qualifier: Vec<Ident>,
    pub(super) defaults: BTreeMap<String, String>,
    generated: Vec<String>,
    /// See [`super::capture`].
    pub(super) captured: Vec<Expr>,
    pub(super) dialect: Dialect,
    style: crate::mode::TextStyle,
    /// Whether it may give values to columns that are `GENERATED ALWAYS`.
    is_copy: bool,
    with: Option<With>,
    text: Arc<str>,
}

impl Planner {
    pub(super) fn target(
        &self,
        (name, alias): (&ObjectName, Option<&Ident>),
        with: Option<&With>,
        scope: &QueryScope,
    ) -> Result<Target, Error> {
        let name = prefer_lowercase(super::relation_of(name)?, scope)?.parts;
        let dataset = self.dataset(&name.clone().into(), scope)?;
        let object = Object::Dataset(dataset.key());
        // A `WITH` query does not hide the target, so then the target is named with a schema.
        let is_namesake = |it: &Ident| {
            let mut queries = with.iter().flat_map(|with| &with.cte_tables);
            queries.any(|query| query.alias.name.value.eq_ignore_ascii_case(&it.value))
        };
        let from = match &name[..] {
            [only] if is_namesake(only) => build::table(
                vec![build::name(MAIN), build::name(dataset.name())],
                alias.or(Some(only)).cloned(),
            ),
            _ => build::table(name.clone(), alias.cloned()),
        };
        Ok(Target {
            defaults: catalog::properties(scope.sources.view.as_ref(), &object)?.defaults,
            generated: catalog::generated_columns(scope.sources.view.as_ref(), dataset.key())?,
            dataset,
            from,
            qualifier: alias.map_or(name, |it| vec![it.clone()]),
            captured: Vec::new(),
            dialect: scope.mode.dialect,
            style: scope.mode.style,
            is_copy: scope.pending.is_copy,
            with: with.cloned(),
            text: Arc::clone(&scope.text),
        })
    }
}

impl Target {
    /// Returns a statement without actions.
    pub(super) fn modification(
        &self,
        statement: &'static str,
        returning: Option<&[SelectItem]>,
    ) -> Result<Modification, Error> {
        Ok(Modification {
            statement,
            name: self.dataset.name().to_owned(),
            source: None,
            arbiters: Vec::new(),
            actions: Vec::new(),
            refuses_repeats: false,
            is_row_by_row: false,
            is_plain: false,
            is_range: false,
            predicate: None,
            returning: returning_query(returning, &self.from)?
                .map(|it| Statement::of_query(&self.text, it)),
            returned: None,
        })
    }

    /// Returns a query with the statement's `WITH` clause.
    pub(super) fn query(&self, query: Query) -> Statement {
        Statement::of_query(&self.text, Query { with: self.with.clone(), ..query })
    }

    /// Returns its alias, or else its own name.
    pub(super) fn called(&self) -> &Ident {
        self.qualifier.last().expect("a name has a part")
    }

    /// Returns an action on some rows.
    pub(super) fn action(
        &self,
        kind: ActionKind,
        values: Vec<(String, Expr)>,
        rows: Rows,
    ) -> Action {
        let fields = self.dataset.schema.fields.iter().filter(|_| kind != ActionKind::Insert);
        let old = fields.map(|field| build::column(&self.qualifier, &field.name));
        // `WHEN NOT MATCHED BY SOURCE` reads the target alone.
        let is_alone =
            kind != ActionKind::Insert && matches!(&rows.from[..], [only] if only.joins.is_empty());
        let verb = match kind {
            ActionKind::Delete => "DELETE",
            ActionKind::Update => "UPDATE",
            ActionKind::Insert => "INSERT",
        };
        let captured = self.captured.iter().map(|value| match (is_merge_action(value), is_alone) {
            (true, _) => build::text(verb),
            (false, true) => Expr::value(Value::Null),
            (false, false) => value.clone(),
        });
        let (columns, values): (Vec<_>, Vec<_>) = values.into_iter().unzip();
        let all = old
            .chain(values)
            .chain(captured)
            .zip(0..)
            .map(|(it, nth)| build::item(it, &format!("_alluvium_{nth}")));
        Action { kind, query: self.query(rows.select(all)), columns }
    }

    /// Returns each column of a `SET` clause with its value.
    pub(super) fn assignments(&self, set: Vec<Assignment>) -> Result<Vec<(String, Expr)>, Error> {
        let mut pairs = Vec::new();
        for Assignment { target, value } in set {
            match target {
                AssignmentTarget::ColumnName(name) => pairs.push((name, value)),
                AssignmentTarget::Tuple(names) => {
                    let values = row_values(value)?;
                    if values.len() != names.len() {
                        return Err(invalid("the number of columns does not match that of values"));
                    }
                    pairs.extend(names.into_iter().zip(values));
                }
            }
        }
        let named =
            pairs.into_iter().map(|(name, value)| Ok((column(&self.dataset, &name)?, value)));
        self.values(named.collect::<Result<_, Error>>()?)
    }

    /// Refuses a value for a column that is `GENERATED ALWAYS`.
    pub(super) fn check_assignable(&self, column: &str) -> Result<(), Error> {
        if !self.is_copy && self.generated.iter().any(|it| it == column) {
            let message =
                format!("column {column:?} is a generated column, and takes only DEFAULT");
            return Err(Error::refused("428C9", message));
        }
        let identity =
            self.defaults.get(column).and_then(|it| SequenceDefault::of_stored(it)?.identity);
        if identity != Some(Generated::Always)
            || self.is_copy
            || overrides_identity(&words(&self.text)?)
        {
            return Ok(());
        }
        let message = format!(
            "column {column:?} is GENERATED ALWAYS, and takes only DEFAULT; use OVERRIDING SYSTEM VALUE to insert another value"
        );
        Err(Error::refused("428C9", message))
    }

    pub(super) fn resolve_default(&self, column: &str, value: &mut Expr) -> Result<(), Error> {
        if !is_default(value) {
            return self.check_assignable(column);
        }
        let field = self.dataset.arrow.field_with_name(column).expect("it is a column");
        defaults::resolve(value, self.defaults.get(column), field, (self.dialect, self.style))
    }

    /// Prepares values for their columns.
    pub(super) fn values(
        &self,
        mut values: Vec<(String, Expr)>,
    ) -> Result<Vec<(String, Expr)>, Error> {
        for (nth, (name, _)) in values.iter().enumerate() {
            if values[..nth].iter().any(|(other, _)| other == name) {
                return Err(invalid(format!("multiple assignments to same column {name:?}")));
            }
        }
        for (name, value) in &mut values {
            self.resolve_default(name, value)?;
            refuse_default(value)?;
            mark_single(value, self.dataset.arrow.field_with_name(name).expect("it is a column"));
        }
        Ok(values)
    }
}

/// Returns the values of `(a, b)`, `ROW(a, b)` or `(SELECT a, b ..)`.
#[expect(clippy::wildcard_enum_match_arm, reason = "few expressions are rows")]
fn row_values(row: Expr) -> Result<Vec<Expr>, Error> {
    let other = || unsupported("this source of SET with a column list; list the values");
    match row {
        Expr::Tuple(values) => Ok(values),
        Expr::Nested(value) => Ok(vec![*value]),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("row") => {
            crate::parse::calls::arguments(&call).ok_or_else(other)
        }
        Expr::Subquery(query) => {
            let SetExpr::Select(select) = query.body.as_ref() else { return Err(other()) };
            // These may refer to an item that is left out.
            if query.order_by.is_some() || select.distinct.is_some() {
                return Err(other());
            }
            let alone = |item: &SelectItem| {
                let (mut query, mut select) = (query.clone(), select.clone());
                select.projection = vec![item.clone()];
                *query.body = SetExpr::Select(select);
                Expr::Subquery(query)
            };
            Ok(select.projection.iter().map(alone).collect())
        }
        _ => Err(other()),
    }
}

/// Separates `WITH .. INSERT`, or the like, into its two parts.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are queries")]
pub(super) fn split_with(statement: SqlStatement) -> (Option<With>, SqlStatement) {
    let SqlStatement::Query(mut query) = statement else { return (None, statement) };
    match *query.body {
        SetExpr::Insert(inner)
        | SetExpr::Update(inner)
        | SetExpr::Delete(inner)
        | SetExpr::Merge(inner) => (query.with, inner),
        body => {
            *query.body = body;
            (None, SqlStatement::Query(query))
        }
    }
}
