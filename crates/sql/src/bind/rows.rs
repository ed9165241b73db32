//! Whole rows as values, as in `to_json(t)`.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use super::ordering::without_parentheses;
use super::scope::Range;
use super::select_list::Item;
use super::{Binder, parts_of};
use crate::columns::Column;
use crate::error::{Result, invalid, refuse};
use crate::expr::{Expr, Kind, SubqueryKind};
use crate::rel::Op;
use crate::sql_type::SqlType;

impl Binder<'_> {
    /// As [`Self::arguments`], where `t.*` is a field for each column.
    pub(super) fn row_fields(
        &mut self,
        args: &[FunctionArg],
    ) -> Result<(Vec<Option<String>>, Vec<Expr>)> {
        let mut fields = Vec::new();
        for argument in args {
            if let FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) = argument {
                let columns = self.range(&parts_of(table)?)?.columns;
                self.referenced.extend(columns.iter().map(|id| self.columns[*id].name.clone()));
                fields.extend(columns.into_iter().map(|id| (None, id.into())));
            } else {
                let (names, values) = self.arguments(std::slice::from_ref(argument))?;
                fields.extend(names.into_iter().zip(values));
            }
        }
        Ok(fields.into_iter().unzip())
    }

    pub(super) fn whole_row(&mut self, table: &Range) -> Expr {
        if table.is_scalar {
            return table.columns[0].into();
        }
        let mut fields = Vec::new();
        for id in &table.columns {
            let column = &self.columns[*id];
            let name = column.second_name.as_ref().filter(|_| !column.adopts_second_name);
            self.referenced.insert(column.name.clone());
            fields.extend([Expr::text(name.unwrap_or(&column.name)), (*id).into()]);
        }
        let row = Expr::call("named_struct", fields);
        table.presence.into_iter().fold(row, |row, presence| Expr::case([presence.into(), row]))
    }

    /// Returns a field of a row. Those of a row constructor are `f1`, `f2` and so on.
    pub(super) fn field(&self, mut row: Expr, name: &str) -> Expr {
        // The columns of a set-returning function keep their formats.
        if row.function() == "named_struct"
            && row
                .args
                .iter()
                .skip(1)
                .step_by(2)
                .all(|it| it.kind == Kind::Unnest && it.args[0].function().starts_with("json"))
            && let Some(nth) =
                row.args.as_chunks::<2>().0.iter().position(|it| it[0].as_text() == Some(name))
        {
            return row.args.remove(2 * nth + 1);
        }
        let own = self.field_names(&row).into_iter().find(|it| it.0 == name);
        Expr::call("get_field", [row, Expr::text(own.as_ref().map_or(name, |it| &it.1))])
    }

    /// Returns PostgreSQL's name and the catalog's for each field.
    fn field_names(&self, row: &Expr) -> Vec<(String, String)> {
        let SqlType::Row(fields) = self.type_of(row) else {
            return Vec::new();
        };
        let names = fields.iter().map(|it| it.0.clone()).enumerate();
        let is_numbered = names.clone().all(|(nth, name)| name == format!("c{nth}"));
        names
            .map(|(nth, own)| {
                (if is_numbered { format!("f{}", nth + 1) } else { own.clone() }, own)
            })
            .collect()
    }

    /// Returns the columns of an item that is `(row).*`.
    pub(super) fn all_fields(&mut self, item: &ast::SelectItem) -> Result<Option<Vec<Item>>> {
        let ast::SelectItem::UnnamedExpr(ast::Expr::CompoundFieldAccess { root, access_chain }) =
            item
        else {
            return Ok(None);
        };
        let row = match &access_chain[..] {
            [chain @ .., ast::AccessExpr::Dot(ast::Expr::Identifier(last))]
                if last.value == crate::markers::ALL_FIELDS =>
            {
                self.access(root, chain)?
            }
            _ => return Ok(None),
        };
        let mut items = Vec::new();
        for (name, _) in self.field_names(&row) {
            let copy = self.copies.of_expr(&row)?;
            items.push(Item::named(&name, self.field(copy, &name)));
        }
        if items.is_empty() { invalid(format!("{root} is not a row")) } else { Ok(Some(items)) }
    }

    /// Binds the comparison of a row constructor with the only row of a subquery.
    pub(super) fn row_subquery(
        &mut self,
        row: Expr,
        op: ast::BinaryOperator,
        query: &ast::Query,
    ) -> Result<Expr> {
        let rel = self.subquery_rows(query)?;
        let fields = Vec::from_iter(rel.columns().into_iter().map(Expr::from));
        match (fields.len(), row.args.len()) {
            (1, _) => {
                return Ok(
                    row.binary(op, Kind::Subquery(SubqueryKind::Scalar, Box::new(rel)).of([]))
                );
            }
            (found, wanted) if found != wanted => {
                return invalid(format!("subquery returns {found} columns instead of {wanted}"));
            }
            _ => refuse(&[(
                super::set_functions::has_set(&row),
                "a set-returning function in a row comparison",
            )])?,
        }
        let test = row.binary(op, Expr::call("struct", fields));
        let rel = Op::Project(vec![(self.column_for("?column?", &test), test)]).over([rel]);
        Ok(Kind::Subquery(SubqueryKind::Scalar, Box::new(rel)).of([]))
    }

    /// Binds the operand of a NULL test, which looks at each field of a whole row.
    pub(super) fn tested(&mut self, operand: &ast::Expr) -> Result<Expr> {
        let mut value = self.expr(operand)?;
        if !matches!(
            without_parentheses(operand),
            ast::Expr::Identifier(_)
                | ast::Expr::CompoundIdentifier(_)
                | ast::Expr::QualifiedWildcard(..)
        ) {
            return Ok(value);
        }
        let row = match (&value.kind, &value.args[..]) {
            (Kind::Case { .. }, [_presence, row]) => row,
            _ => &value,
        };
        if row.function() == "named_struct" {
            value =
                Expr::call("struct", Vec::from_iter(row.args.iter().skip(1).step_by(2).cloned()));
        }
        Ok(value)
    }

    /// Converts the rows in a value to JSON where they are built, so that a field that is JSON stays so.
    /// Returns whether there are any.
    fn rows_to_json(&mut self, value: &mut Expr) -> bool {
        let mut fields = match value.function() {
            "named_struct" => value.take().args,
            "row" | "struct" => {
                let numbered = (1..).zip(value.take().args);
                numbered.flat_map(|(nth, field)| [Expr::text(format!("f{nth}")), field]).collect()
            }
            _ => return self.inner_rows_to_json(value),
        };
        self.all_rows_to_json(&mut fields);
        *value = Expr::call("json_of_row", fields);
        true
    }

    pub(super) fn all_rows_to_json(&mut self, values: &mut [Expr]) -> bool {
        values.iter_mut().fold(false, |any, value| self.rows_to_json(value) | any)
    }

    fn inner_rows_to_json(&mut self, value: &mut Expr) -> bool {
        match &mut value.kind {
            Kind::Case { has_operand: false } if value.args.len() == 2 => {
                self.rows_to_json(&mut value.args[1])
            }
            Kind::Array => self.all_rows_to_json(&mut value.args),
            Kind::Subquery(SubqueryKind::Scalar, rel) => {
                let Op::Project(list) = &mut rel.op else { return false };
                let (id, only) = &mut list[0];
                // The aggregates of a subquery are already computed.
                let is_found = only.columns().iter().all(|it| self.columns[*it].call.is_none())
                    && self.rows_to_json(only);
                if is_found {
                    *id = self.column_for("json", only);
                }
                is_found
            }
            Kind::Column(id) => {
                let Column { call: Some(mut call), level, .. } = self.columns[*id].clone() else {
                    return false;
                };
                let is_found =
                    call.function() == "array_agg" && self.rows_to_json(&mut call.args[0]);
                if is_found {
                    *value = self.result_of(call, level);
                }
                is_found
            }
            _ => false,
        }
    }
}

/// Replaces a row that is built in place by its text.
pub(super) fn row_to_text(value: &mut Expr) {
    let mut fields = match value.function() {
        "named_struct" => value.take().args.into_iter().skip(1).step_by(2).collect(),
        "row" | "struct" => value.take().args,
        _ if matches!(value.kind, Kind::Case { .. }) && value.args.len() == 2 => {
            return row_to_text(&mut value.args[1]);
        }
        _ => return,
    };
    fields.iter_mut().for_each(row_to_text);
    *value = Expr::call("record_out", fields);
}
