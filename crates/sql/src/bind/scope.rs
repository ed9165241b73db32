//! Scopes: the tables and columns that a name can mean.

use std::collections::BTreeMap;

use sqlparser::ast;

use super::Binder;
use super::select_list::Item;
use crate::columns::ColumnId;
use crate::error::{Error, Result, invalid};
use crate::expr::Expr;
use crate::rel::{Computed, Rel};

const DEFAULT_SCHEMA: &str = "public";

/// One query among those that are being bound.
#[derive(Default)]
pub(super) struct Level {
    pub(super) scope: Scope,
    /// The columns that hide others from a name without a table: the target's, in `RETURNING`.
    pub(super) preferred: Vec<ColumnId>,
    /// The earlier items of `FROM`, which only a lateral item can read.
    pub(super) lateral: Vec<Scope>,
    pub(super) clause: Clause,
    /// The select list, once it is bound.
    pub(super) items: Vec<Item>,
    /// The subqueries from the select list on, if expressions must be matched with keys.
    pub(super) subqueries: Option<Vec<(ast::Query, Rel)>>,
    pub(super) aggregates: Vec<Computed>,
    pub(super) windows: Vec<Computed>,
    pub(super) named_windows: BTreeMap<String, ast::WindowSpec>,
}

/// The clause that is being bound, and the kinds of functions that it allows.
#[derive(Default, Clone, Copy)]
pub(super) struct Clause {
    pub(super) name: &'static str,
    pub(super) allows_aggregates: bool,
    pub(super) allows_windows: bool,
    pub(super) allows_sets: bool,
    /// Whether an alias of the select list hides a column.
    pub(super) prefers_aliases: bool,
}

impl Clause {
    pub(super) fn plain(name: &'static str) -> Self {
        Self { name, ..Self::default() }
    }

    pub(super) fn windowed(name: &'static str) -> Self {
        Self { allows_aggregates: true, allows_windows: true, ..Self::plain(name) }
    }

    pub(super) fn with_sets(self) -> Self {
        Self { allows_sets: true, ..self }
    }
}

#[derive(Default, Clone)]
pub(super) struct Scope {
    pub(super) tables: Vec<Range>,
    /// What a name without a table can mean, in the order of `*`.
    pub(super) columns: Vec<ColumnId>,
    /// The order of `*` in a stored view, with the column that each has taken the position of.
    pub(super) stored: Vec<(ColumnId, ColumnId)>,
}

/// An item of `FROM`.
#[derive(Clone)]
pub(super) struct Range {
    pub(super) name: Vec<String>,
    pub(super) columns: Vec<ColumnId>,
    pub(super) key: Vec<ColumnId>,
    /// The `tableoid` of a catalog table or the position of an event, which is not part of its row.
    pub(super) system: Option<ColumnId>,
    /// A column that is NULL where an outer join has no row of it, and true elsewhere.
    pub(super) presence: Option<ColumnId>,
    /// Whether it is a function whose row is its only value.
    pub(super) is_scalar: bool,
}

impl Range {
    /// Either name may omit the schema. If `is_exact`, a table without one is in the default schema.
    fn is_called(&self, name: &[String], is_exact: bool) -> bool {
        let is_elsewhere =
            matches!((&self.name[..], name), ([_], [.., schema, _]) if schema != DEFAULT_SCHEMA);
        !(self.name.is_empty() || (is_exact && is_elsewhere))
            && self.name.iter().rev().zip(name.iter().rev()).all(|(a, b)| a == b)
    }
}

impl Scope {
    pub(super) fn of_table(name: Vec<String>, columns: Vec<ColumnId>) -> Self {
        let table = Range {
            name,
            columns: columns.clone(),
            key: Vec::new(),
            system: None,
            presence: None,
            is_scalar: false,
        };
        Self { tables: vec![table], stored: columns.iter().map(|id| (*id, *id)).collect(), columns }
    }

    pub(super) fn beside(mut self, other: &Self) -> Self {
        self.tables.extend_from_slice(&other.tables);
        self.columns.extend(&other.columns);
        self.stored.extend(&other.stored);
        self
    }

    /// Makes a column of its only table one that is read only by its name.
    pub(super) fn hide(&mut self, place: usize) {
        self.stored.remove(place);
        self.tables[0].columns.remove(place);
        self.tables[0].system = Some(self.columns.remove(place));
    }

    /// Returns it without its first table.
    pub(super) fn without_first(mut self) -> Self {
        let first = self.tables.remove(0).columns;
        self.columns.retain(|id| !first.contains(id));
        self.stored.retain(|(id, _)| !first.contains(id));
        self
    }

    pub(super) fn rename(&mut self, new: &BTreeMap<ColumnId, ColumnId>) {
        let of_tables = self.tables.iter_mut().flat_map(|it| {
            it.columns.iter_mut().chain(&mut it.key).chain(&mut it.system).chain(&mut it.presence)
        });
        let stored = self.stored.iter_mut().flat_map(|(id, position)| [id, position]);
        for id in self.columns.iter_mut().chain(of_tables).chain(stored) {
            *id = *new.get(id).unwrap_or(id);
        }
    }
}

impl Binder<'_> {
    pub(super) fn level(&mut self) -> &mut Level {
        self.levels.last_mut().expect("a query is being bound")
    }

    /// Binds something as a query of its own, within the current one.
    pub(super) fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.levels.push(Level::default());
        let bound = bind(self);
        self.levels.pop();
        bound
    }

    pub(super) fn within<T>(
        &mut self,
        clause: Clause,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outside = std::mem::replace(&mut self.level().clause, clause);
        let bound = bind(self);
        self.level().clause = outside;
        bound
    }

    pub(super) fn expr_in(&mut self, clause: Clause, expr: &ast::Expr) -> Result<Expr> {
        self.within(clause, |binder| binder.expr(expr))
    }

    /// Resolves `column`, `table.column` or `schema.table.column`, and then any fields of it.
    pub(super) fn name(&mut self, parts: &[String]) -> Result<Expr> {
        if let [name] = parts
            && self.level().clause.prefers_aliases
            && let Some(item) = self.item_named(name)?
        {
            return Ok(item);
        }
        for at in (0..parts.len()).rev() {
            let id = match self.column(&parts[..at], &parts[at]) {
                Ok(Some(id)) => id,
                Ok(None) => continue,
                // The select list may have only one of them.
                Err(ambiguous) if parts.len() == 1 => {
                    return self.item_named(&parts[0])?.ok_or(ambiguous);
                }
                Err(ambiguous) => return Err(ambiguous),
            };
            let fields = &parts[at + 1..];
            if fields.is_empty() || self.columns[id].sql_type.is_nested() {
                let field = |value, name| Expr::call("get_field", [value, Expr::text(name)]);
                return Ok(fields.iter().fold(id.into(), field));
            }
        }
        if let [name] = parts
            && let Some(item) = self.item_named(name)?
        {
            return Ok(item);
        }
        match self.range(parts) {
            Ok(table) if parts.len() <= table.name.len() => Ok(self.whole_row(&table)),
            _ if parts == ["current_schema"] => Ok(Expr::call("current_schema", [])),
            _ if parts == ["user"] => Ok(Expr::call("current_user", [])),
            _ => Err(self.unknown_column(parts)),
        }
    }

    pub(super) fn unknown_column(&self, parts: &[String]) -> Error {
        let (name, qualifier) = parts.split_last().expect("a name has a part");
        let visible = self.levels.iter().rev().flat_map(|level| &level.scope.columns);
        let visible = visible
            .map(|id| &self.columns[*id])
            .map(|it| (it.qualifier.join("."), it.name.clone()));
        Error::UnknownColumn {
            qualifier: qualifier.join("."),
            name: name.clone(),
            visible: visible.collect(),
        }
    }

    /// Returns whether a table in scope has exactly this name. Otherwise a schema may precede an alias.
    pub(super) fn has_table(&self, name: &[String]) -> bool {
        self.levels.iter().flat_map(|level| &level.scope.tables).any(|it| it.is_called(name, true))
    }

    /// Finds a column in the innermost query that has it.
    pub(super) fn column(&mut self, table: &[String], name: &str) -> Result<Option<ColumnId>> {
        let is_exact = self.has_table(table);
        for Level { scope, preferred, .. } in self.levels.iter().rev() {
            let tables = scope.tables.iter().filter(|it| it.is_called(table, is_exact));
            let system = tables.clone().flat_map(|it| &it.system);
            let found = match table {
                [] if let Some(id) = self.only_named(preferred.iter(), name)? => Some(id),
                [] => self.only_named(scope.columns.iter().chain(system), name)?,
                _ => self.only_named(tables.flat_map(|it| &it.columns).chain(system), name)?,
            };
            let Some(id) = found else { continue };
            let column = &mut self.columns[id];
            if std::mem::take(&mut column.adopts_second_name) && column.name != name {
                column.second_name = Some(std::mem::replace(&mut column.name, name.to_owned()));
            }
            self.referenced.insert(name.to_owned());
            return Ok(Some(id));
        }
        Ok(None)
    }

    /// Returns the name of the columns in scope that differ from a word in case, if they agree on it.
    pub(super) fn only_spelling(&self, table: &[String], word: &str) -> Option<String> {
        let (folded, is_exact) = (word.to_lowercase(), self.has_table(table));
        let scopes = self.levels.iter().map(|level| &level.scope);
        let columns = scopes.flat_map(|scope| match table {
            [] => scope.columns.clone(),
            _ => {
                let tables = scope.tables.iter().filter(|it| it.is_called(table, is_exact));
                tables.flat_map(|it| it.columns.clone()).collect()
            }
        });
        let mut names =
            columns.map(|id| &self.columns[id].name).filter(|it| it.to_lowercase() == folded);
        let first = names.next()?;
        names.all(|it| it == first).then(|| first.clone())
    }

    pub(super) fn only_named<'c>(
        &self,
        columns: impl Iterator<Item = &'c ColumnId> + Clone,
        name: &str,
    ) -> Result<Option<ColumnId>> {
        let mut found =
            Vec::from_iter(columns.clone().filter(|id| self.columns[**id].name == name));
        if found.is_empty() {
            found.extend(
                columns.filter(|id| self.columns[**id].second_name.as_deref() == Some(name)),
            );
        }
        match found[..] {
            [] => Ok(None),
            [only] => Ok(Some(*only)),
            _ => invalid(format!("column reference {name:?} is ambiguous")),
        }
    }

    /// Finds a table in the innermost query that has it.
    pub(super) fn range(&self, name: &[String]) -> Result<Range> {
        let is_exact = self.has_table(name);
        for level in self.levels.iter().rev() {
            let mut found = level.scope.tables.iter().filter(|it| it.is_called(name, is_exact));
            match (found.next(), found.next()) {
                (None, _) => {}
                (Some(only), None) => return Ok(only.clone()),
                _ => return invalid(format!("table reference {:?} is ambiguous", name.join("."))),
            }
        }
        invalid(format!("missing FROM-clause entry for table {:?}", name.join(".")))
    }
}
