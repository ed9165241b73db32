//! The items of `FROM`, and their aliases.

use std::collections::BTreeMap;

use alluvium_types::Dialect;
use sqlparser::ast::{self, TableFactor};

use super::query::Output;
use super::records::{populate_function, record_function};
use super::scope::{Clause, Scope};
use super::{Binder, Reading, parts_of};
use crate::catalog::Table;
use crate::error::{Result, invalid, refuse, unsupported};
use crate::expr::SortKey;
use crate::markers::ALL_COLUMNS;
use crate::rel::{Op, Rel};

/// Rows, with the names that a query has for their columns.
pub(super) struct Source {
    pub(super) rel: Rel,
    pub(super) scope: Scope,
    /// The `ORDER BY` of a subquery, which a query without one inherits.
    pub(super) order: Vec<SortKey>,
}

impl Binder<'_> {
    pub(super) fn factor(&mut self, factor: &TableFactor) -> Result<Source> {
        let (mut source, alias) = self.unaliased(factor)?;
        let has_records = matches!(factor, TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. }
            if record_function(&name.to_string()).is_some());
        match alias {
            Some(alias) if has_records => self.qualify(&mut source, vec![alias.name.value.clone()]),
            _ => alias.iter().try_for_each(|alias| self.alias(&mut source, alias))?,
        }
        // In the name of a result column, an element has the table of its array.
        if let Op::Unnest(arrays) = &source.rel.op
            && let Some(array) = arrays[0].1.as_column()
        {
            self.columns[arrays[0].0].qualifier = self.columns[array].qualifier.clone();
        }
        Ok(source)
    }

    fn unaliased<'f>(
        &mut self,
        factor: &'f TableFactor,
    ) -> Result<(Source, &'f Option<ast::TableAlias>)> {
        Ok(match factor {
            TableFactor::Table {
                name,
                alias,
                args,
                with_hints,
                version,
                with_ordinality,
                partitions,
                json_path,
                sample,
                index_hints,
            } => {
                refuse(&[
                    (!with_hints.is_empty() || !index_hints.is_empty(), "a table hint"),
                    (version.is_some(), "this form of AS OF"),
                    (!partitions.is_empty(), "PARTITION"),
                    (json_path.is_some(), "a JSON path in FROM"),
                    (sample.is_some(), "TABLESAMPLE"),
                    (args.as_ref().is_some_and(|it| it.settings.is_some()), "SETTINGS"),
                    (args.is_none() && *with_ordinality, "WITH ORDINALITY after a table"),
                ])?;
                let is_whole = alias.as_ref().is_some_and(|it| it.name.value == ALL_COLUMNS);
                let source = match args {
                    Some(args) => self.called(name, &args.args, *with_ordinality, alias.as_ref()),
                    None => self.table(parts_of(name)?, is_whole),
                };
                (source?, alias)
            }
            TableFactor::Function { lateral: _, name, args, with_ordinality, alias } => {
                (self.called(name, args, *with_ordinality, alias.as_ref())?, alias)
            }
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_offset,
                with_offset_alias: _,
                with_ordinality,
            } => {
                refuse(&[(*with_offset, "WITH OFFSET; use WITH ORDINALITY")])?;
                let arrays = self.laterally(|binder| binder.exprs(array_exprs))?;
                (self.function_rows("unnest", arrays, *with_ordinality, alias.as_ref())?, alias)
            }
            TableFactor::Derived { lateral, subquery, alias, sample } => {
                refuse(&[(sample.is_some(), "TABLESAMPLE")])?;
                let output = match lateral {
                    true => self.laterally(|binder| binder.query(subquery))?,
                    false => self.query(subquery)?,
                };
                let mut source = self.derived(output);
                // The tables within it must not hide those of an outer query.
                source.scope.tables.retain(|it| !self.is_postgresql() && !self.has_table(&it.name));
                (source, alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let mut source = self.joined(table_with_joins)?;
                if alias.is_some() && self.options.reading == Reading::Released {
                    source.scope.columns =
                        source.scope.tables.iter().flat_map(|it| it.columns.clone()).collect();
                }
                (source, alias)
            }
            other => return unsupported(format!("{other} in FROM")),
        })
    }

    /// Binds something with the earlier items of `FROM` in scope.
    fn laterally<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let level = self.level();
        level.scope = level.lateral.iter().fold(Scope::default(), Scope::beside);
        let bound = self.within(Clause::plain("FROM"), bind);
        self.level().scope = Scope::default();
        bound
    }

    fn called(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        has_ordinality: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Source> {
        let name = parts_of(name)?.join(".");
        let populated = populate_function(&name);
        let (row, args) = args.split_at(usize::from(populated.is_some()).min(args.len()));
        let (names, args) = self.laterally(|binder| binder.arguments(args))?;
        refuse(&[(names.iter().any(Option::is_some), "a named argument in FROM")])?;
        if let Some(function) = populated {
            refuse(&[(has_ordinality, "WITH ORDINALITY after a function that returns records")])?;
            return self.populated(function, row, args);
        }
        let Some(function) = record_function(&name) else {
            return self.function_rows(&name, args, has_ordinality, alias);
        };
        refuse(&[(has_ordinality, "WITH ORDINALITY together with a column definition list")])?;
        self.records(function, args, alias.map_or(&[], |it| &it.columns))
    }

    fn table(&mut self, name: Vec<String>, is_whole: bool) -> Result<Source> {
        let mut source = match self.cte(&name)? {
            Some(source) => source,
            None => {
                let table = self.catalog.table(&name)?;
                let mut source = self.scan(&table);
                if let Some(place) = table.hidden.filter(|_| !is_whole) {
                    let id = source.scope.columns[place];
                    self.columns[id].qualifier.clone_from(&name);
                    source.scope.hide(place);
                }
                source
            }
        };
        if matches!(&name[..], [.., schema, _] if schema == "pg_catalog") {
            self.as_catalog_table(&mut source.scope);
        }
        self.qualify(&mut source, name);
        Ok(source)
    }

    pub(super) fn scan(&mut self, table: &Table) -> Source {
        let columns = self.table_columns(&table.schema, table.types.iter().cloned());
        for (position, id) in columns.iter().enumerate() {
            self.columns[*id].source =
                Some(crate::columns::ColumnSource { table: table.id, position });
        }
        let mut scope = Scope::of_table(Vec::new(), columns.clone());
        scope.tables[0]
            .key
            .extend(columns.iter().filter(|id| table.key.contains(&self.columns[**id].name)));
        let scan = Op::Scan { table: table.id, columns, is_repeatable: table.is_repeatable };
        Source { rel: scan.over([]), scope, order: Vec::new() }
    }

    /// Makes a table of a query. Until it gets an alias, a plain column keeps its qualifier.
    pub(super) fn derived(&mut self, Output { rel, items, mut order, .. }: Output) -> Source {
        let mut list = self.projection(items);
        let mut scope = Scope::of_table(Vec::new(), list.iter().map(|(id, _)| *id).collect());
        scope.tables.clear();
        for (id, value) in &list {
            let inner = value.as_column().map(|inner| &self.columns[inner]);
            let Some(inner) = inner.filter(|inner| inner.name == self.columns[*id].name) else {
                continue;
            };
            match scope.tables.iter_mut().find(|table| table.name == inner.qualifier) {
                Some(table) => table.columns.push(*id),
                None => {
                    scope.tables.extend(Scope::of_table(inner.qualifier.clone(), vec![*id]).tables)
                }
            }
            self.columns[*id].qualifier = inner.qualifier.clone();
        }
        order.iter_mut().for_each(|(key, _)| self.compute(key, &mut list));
        Source { rel: Op::Project(list).over([rel]), scope, order }
    }

    /// Makes one table of all columns.
    pub(super) fn qualify(&mut self, source: &mut Source, name: Vec<String>) {
        let Scope { mut tables, columns, .. } = std::mem::take(&mut source.scope);
        columns.iter().for_each(|id| self.columns[*id].qualifier.clone_from(&name));
        source.scope = Scope::of_table(name, columns);
        if let ([old], [new]) = (&mut tables[..], &mut source.scope.tables[..]) {
            (new.key, new.is_scalar) = (std::mem::take(&mut old.key), old.is_scalar);
            new.system = old.system;
        }
        if let Some(key) = source.rel.group_key() {
            source.scope.tables[0].key = key;
        }
    }

    pub(super) fn alias(&mut self, source: &mut Source, alias: &ast::TableAlias) -> Result<()> {
        let ast::TableAlias { explicit: _, name, columns: names, at } = alias;
        refuse(&[
            (at.is_some(), "AT after an alias"),
            (names.iter().any(|it| it.data_type.is_some()), "a column definition list"),
        ])?;
        let (available, given) = (source.scope.columns.len(), names.len());
        if available < given {
            return invalid(format!(
                "table {:?} has {available} columns available but {given} columns specified",
                name.value
            ));
        }
        let mut taken = BTreeMap::new();
        for (nth, id) in source.scope.columns.iter().enumerate() {
            let column = &mut self.columns[*id];
            if let Some(new) = names.get(nth) {
                // It is named by its position, which dropping it would give to another.
                self.referenced.insert(std::mem::replace(&mut column.name, new.name.value.clone()));
                column.second_name = None;
            }
            // The second `id` of a subquery is `id:1`.
            while self.options.dialect != Dialect::Postgresql
                && let Some(repeats) = taken.get_mut(&column.name)
            {
                *repeats += 1;
                column.name = format!("{}:{repeats}", column.name);
            }
            taken.insert(column.name.clone(), 0);
        }
        self.qualify(source, vec![name.value.clone()]);
        Ok(())
    }
}
