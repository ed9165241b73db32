//! The select list: `*`, and the names of result columns.

use arrow::datatypes::FieldRef;
use sqlparser::ast::{self, SelectItem, SelectItemQualifiedWildcardKind};

use super::arrays::as_array;
use super::names::written_name;
use super::{Binder, parts_of};
use crate::columns::{ColumnId, ColumnSet};
use crate::error::{Error, Result, invalid, refuse, unsupported};
use crate::expr::{Expr, Kind, Unary};
use crate::sql_type::SqlType;

/// The most columns of a query: those of four tables. Nested uses of `*` can multiply them.
const ITEMS_MAX: usize = 4 * alluvium_types::limits::COLUMNS_MAX;

/// A column of a query's result.
#[derive(Clone)]
pub(super) struct Item {
    pub(super) expr: Expr,
    pub(super) name: String,
    /// PostgreSQL's name, if the statement gives none.
    pub(super) second_name: Option<String>,
    /// Its position in the list as that is written, unless it is part of a `*`.
    pub(super) position: Option<usize>,
}

impl Item {
    pub(super) fn named(name: &str, expr: Expr) -> Self {
        Self { expr, name: name.to_owned(), second_name: None, position: None }
    }
}

fn set_instance(expr: &mut Expr, instance: usize) {
    if let Kind::Call(call) = &mut expr.kind
        && call.is_volatile
    {
        call.instance = instance;
    }
    expr.args.iter_mut().for_each(|arg| set_instance(arg, instance));
}

impl Binder<'_> {
    /// `assigned` has the columns that the items are assigned to, if they are.
    pub(super) fn select_list(
        &mut self,
        list: &[SelectItem],
        has_tables: bool,
        assigned: &[FieldRef],
    ) -> Result<Vec<Item>> {
        let mut items = Vec::new();
        for (position, item) in list.iter().enumerate() {
            if ITEMS_MAX < items.len() {
                break;
            }
            if let Some(fields) = self.all_fields(item)? {
                items.extend(fields);
                continue;
            }
            let mut item = match item {
                SelectItem::UnnamedExpr(expr) => self.unnamed(expr, &items)?,
                SelectItem::ExprWithAlias { expr, alias } => {
                    Item::named(&alias.value, self.expr(expr)?)
                }
                SelectItem::Wildcard(_) if !has_tables => {
                    return invalid("SELECT * with no tables specified is not valid");
                }
                SelectItem::Wildcard(options) => {
                    items.extend(self.star(None, options)?);
                    continue;
                }
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(table),
                    options,
                ) => {
                    items.extend(self.star(Some(table), options)?);
                    continue;
                }
                other => return unsupported(format!("{other} in a select list")),
            };
            if item.expr.is_volatile() && items.iter().any(|it| it.expr == item.expr) {
                set_instance(&mut item.expr, position);
            }
            if let Some(fields) = self.struct_fields(&item.expr) {
                items.extend(fields);
                continue;
            }
            match assigned.get(items.len()) {
                Some(column) if column.data_type().is_nested() => as_array(&mut item.expr),
                Some(column) => self.keep_exact(&mut item.expr, column),
                None => {}
            }
            items.push(Item { position: Some(position), ..item });
        }
        match items.len() {
            ..=ITEMS_MAX => Ok(items),
            value => Err(Error::TooLarge { what: "columns in a query", value, limit: ITEMS_MAX }),
        }
    }

    fn unnamed(&mut self, written: &ast::Expr, earlier: &[Item]) -> Result<Item> {
        let expr = self.expr(written)?;
        if self.is_postgresql() {
            return Ok(Item::named(&super::names::postgres_name(written), expr));
        }
        let is_field =
            expr.function() == "get_field" && matches!(written, ast::Expr::CompoundIdentifier(_));
        if let Some(name) = written_name(written).filter(|it| !is_field && *it != expr.function()) {
            return Ok(Item::named(name, expr));
        }
        let second_name = &super::names::postgres_name(written);
        let plain = if expr.kind == Kind::Unary(Unary::Plus) { &expr.args[0] } else { &expr };
        let name = match plain.as_column().map(|id| &self.columns[id]) {
            Some(column) if column.call.is_none() => column.name.clone(),
            _ if expr.function() == "version" => "version".to_owned(),
            _ => self.name_of(&expr).unwrap_or_else(|| second_name.to_owned()),
        };
        let is_repeated = earlier
            .iter()
            .any(|it| it.position.is_some() && it.second_name.is_some() && it.name == name);
        let name = if is_repeated { written.to_string() } else { name };
        Ok(Item { second_name: Some(second_name.to_owned()), ..Item::named(&name, expr) })
    }

    pub(super) fn name_of(&self, expr: &Expr) -> Option<String> {
        self.catalog.name_of(expr, &self.columns, self.levels.len())
    }

    /// `unnest` of a struct is a column for each field.
    pub(super) fn struct_fields(&self, expr: &Expr) -> Option<Vec<Item>> {
        let (Kind::Unnest, [value]) = (&expr.kind, &expr.args[..]) else { return None };
        let SqlType::Row(fields) = self.type_of(value) else {
            return None;
        };
        let whole = self.name_of(value)?;
        let items = fields.into_iter().map(|(field, _)| {
            let value = Expr::call("get_field", [value.clone(), Expr::text(&field)]);
            let item = Item::named(&format!("{whole}.{field}"), value);
            Item { second_name: Some(field), ..item }
        });
        Some(items.collect())
    }

    fn star(
        &mut self,
        table: Option<&ast::ObjectName>,
        options: &ast::WildcardAdditionalOptions,
    ) -> Result<Vec<Item>> {
        refuse(&[(
            *options != ast::WildcardAdditionalOptions::default(),
            "an option or alias after *",
        )])?;
        let scope = &self.level().scope;
        let (all, stored) =
            (scope.columns.clone(), Vec::from_iter(scope.stored.iter().map(|it| it.0)));
        let columns = match table {
            Some(table) => self.range(&parts_of(table)?)?.columns,
            None if all == stored || self.is_stored() => stored,
            None => {
                let names = all.iter().map(|id| self.reference_to(*id)).collect();
                self.stars.push((options.wildcard_token.0.span.start, names));
                all
            }
        };
        self.referenced.extend(columns.iter().map(|id| self.columns[*id].name.clone()));
        Ok(columns.into_iter().map(|id| self.item_of(id)).collect())
    }

    /// Returns a name by which the current query finds a column.
    fn reference_to(&mut self, id: ColumnId) -> Vec<String> {
        let table = self.level().scope.tables.iter().find(|it| it.columns.contains(&id));
        let mut parts = table.map(|it| it.name.clone()).unwrap_or_default();
        parts.push(self.columns[id].name.clone());
        parts
    }

    pub(super) fn item_of(&self, id: ColumnId) -> Item {
        let column = &self.columns[id];
        Item { second_name: column.second_name.clone(), ..Item::named(&column.name, id.into()) }
    }

    /// Returns the select list. A column of `*` may have adopted its second name in the meantime.
    pub(super) fn final_items(&mut self) -> Vec<Item> {
        let items = std::mem::take(&mut self.level().items).into_iter();
        let current = items.map(|item| match (item.position, item.expr.as_column()) {
            (None, Some(id)) => self.item_of(id),
            _ => item,
        });
        current.collect()
    }

    /// Returns the item of the current select list that has a name.
    pub(super) fn item_named(&mut self, name: &str) -> Result<Option<Expr>> {
        let items = &self.levels[self.levels.len() - 1].items;
        let mut found = Vec::from_iter(items.iter().filter(|it| it.name == name));
        if found.is_empty() {
            // A column of `*` is found in the input.
            found.extend(
                items
                    .iter()
                    .filter(|it| it.position.is_some() && it.second_name.as_deref() == Some(name)),
            );
        }
        // A column keeps its name through a cast, but comes first.
        if found.iter().any(|it| it.expr.as_column().is_some()) {
            found.retain(|it| !matches!(it.expr.kind, Kind::Cast { .. } | Kind::Format { .. }));
        }
        match found.iter().all(|item| item.expr == found[0].expr) {
            true => found.first().map(|item| self.copies.of_expr(&item.expr)).transpose(),
            false => invalid(format!("column reference {name:?} is ambiguous")),
        }
    }

    /// Takes a column that is no longer available for the item of its name, as in
    /// `SELECT sum(x) AS x .. HAVING x > 1`.
    pub(super) fn read_aliases(&self, expr: &mut Expr, dropped: &ColumnSet, items: &[Item]) {
        expr.replace(&mut |part| {
            let column = &self.columns[*dropped.get(&part.as_column()?)?];
            let is_computed = |item: &Item| {
                item.expr.as_column().is_none_or(|id| self.columns[id].name != item.name)
            };
            Some(
                items
                    .iter()
                    .find(|item| item.name == column.name && is_computed(item))?
                    .expr
                    .clone(),
            )
        });
    }
}
