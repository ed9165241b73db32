//! `json_to_record` and its relatives, whose columns a column definition list gives.

use alluvium_types::TextFormat;
use sqlparser::ast;

use super::Binder;
use super::from::Source;
use super::scope::Scope;
use super::select_list::Item;
use crate::error::{Result, invalid, refuse};
use crate::expr::Expr;
use crate::rel::{Op, Rel};
use crate::types::format_named;

/// Returns `json` or `jsonb` and whether it takes an array, if a function returns records.
pub(super) fn record_function(name: &str) -> Option<(&str, bool)> {
    match name.split_once("_to_record")? {
        (format @ ("json" | "jsonb"), rest @ ("" | "set")) => Some((format, rest == "set")),
        _ => None,
    }
}

impl Binder<'_> {
    pub(super) fn records(
        &mut self,
        (format, is_set): (&str, bool),
        mut args: Vec<Expr>,
        columns: &[ast::TableAliasColumnDef],
    ) -> Result<Source> {
        let types = columns.iter().map(|it| it.data_type.as_ref()).collect::<Option<Vec<_>>>();
        let (Some(types), [_], [_, ..]) = (types, &args[..], columns) else {
            return invalid(
                "a function that returns records takes one document, and a column definition list",
            );
        };
        let (mut rel, mut order) = (Rel::UNIT, Vec::new());
        if is_set {
            let elements =
                self.function_rows(&format!("{format}_array_elements"), args, false, None)?;
            (rel, order, args) =
                (elements.rel, elements.order, vec![elements.scope.columns[0].into()]);
        }
        let (mut object, mut once) = (Expr::call(&format!("{format}_record"), args), Vec::new());
        self.compute_apart(&mut object, &mut once);
        let mut items = Vec::new();
        for (column, to) in columns.iter().zip(types) {
            refuse(&[(
                matches!(to, ast::DataType::Array(_)),
                "an array in a column definition list; use jsonb",
            )])?;
            // An unquoted name may have taken the spelling of a table's column.
            let key = match column.name.quote_style {
                Some(_) => column.name.value.clone(),
                None => column.name.value.to_lowercase(),
            };
            let member = |function| Expr::call(function, [object.clone(), Expr::text(&key)]);
            let text = match format_named(to) {
                Some(TextFormat::Json | TextFormat::Jsonb) => {
                    Expr::call("nullif", [member("json_member"), Expr::text("null")])
                }
                _ => member("json_member_text"),
            };
            items.push(Item::named(&column.name.value, self.convert(text, to, false)?));
        }
        let list = self.projection(items);
        let scope = Scope::of_table(Vec::new(), list.iter().map(|(id, _)| *id).collect());
        rel.add(Op::Extend, once);
        rel.add(Op::Extend, list);
        Ok(Source { rel, scope, order })
    }
}
