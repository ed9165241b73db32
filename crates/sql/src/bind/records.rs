//! `json_to_record` and its relatives, whose columns a column definition list or a table gives.

use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, Field};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use super::from::Source;
use super::scope::Scope;
use super::select_list::Item;
use super::{Binder, parts_of};
use crate::error::{Result, invalid, unsupported};
use crate::expr::{Expr, Kind, Literal};
use crate::rel::{Op, Rel};
use crate::types::{UNSIZED_NUMERIC, format_named};

/// A function that returns records.
#[derive(Clone, Copy)]
pub(super) struct RecordFunction<'a> {
    /// `json` or `jsonb`.
    format: &'a str,
    /// Whether it takes an array.
    is_set: bool,
}

fn function_with<'a>(name: &'a str, verb: &str) -> Option<RecordFunction<'a>> {
    match name.split_once(verb)? {
        (format @ ("json" | "jsonb"), rest @ ("" | "set")) => {
            Some(RecordFunction { format, is_set: rest == "set" })
        }
        _ => None,
    }
}

pub(super) fn record_function(name: &str) -> Option<RecordFunction<'_>> {
    function_with(name, "_to_record")
}

pub(super) fn populate_function(name: &str) -> Option<RecordFunction<'_>> {
    function_with(name, "_populate_record")
}

/// Returns the text of a member, as a column reads it whose innermost type has some format.
fn member(object: &Expr, key: &str, format: Option<TextFormat>, is_array: bool) -> Expr {
    let with = |function| Expr::call(function, [object.clone(), Expr::text(key)]);
    let is_json = matches!(format, Some(TextFormat::Json | TextFormat::Jsonb));
    match (is_array, is_json) {
        (true, _) => Expr::call(
            "json_array_literal",
            [with("json_member"), Literal::Boolean(is_json).into()],
        ),
        (false, true) => Expr::call("nullif", [with("json_member"), Expr::text("null")]),
        (false, false) => with("json_member_text"),
    }
}

/// Returns the table of `NULL::table`.
fn row_type(row: &[FunctionArg]) -> Result<Vec<String>> {
    if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(cast))] = row
        && let ast::Expr::Cast { expr, data_type: ast::DataType::Custom(table, _), .. } = cast
        && matches!(&**expr, ast::Expr::Value(it) if it.value == ast::Value::Null)
    {
        return parts_of(table);
    }
    unsupported("a record other than NULL::table as the first argument")
}

impl Binder<'_> {
    pub(super) fn records(
        &mut self,
        function: RecordFunction<'_>,
        args: Vec<Expr>,
        columns: &[ast::TableAliasColumnDef],
    ) -> Result<Source> {
        let types = columns.iter().map(|it| it.data_type.as_ref()).collect::<Option<Vec<_>>>();
        let (Some(types), [_], [_, ..]) = (types, &args[..], columns) else {
            return invalid(
                "a function that returns records takes one document, and a column definition list",
            );
        };
        self.of_objects(function, args, |binder, object| {
            let each = columns.iter().zip(types).map(|(column, to)| {
                // An unquoted name may have taken the spelling of a table's column.
                let key = match column.name.quote_style {
                    Some(_) => column.name.value.clone(),
                    None => column.name.value.to_lowercase(),
                };
                let (element, depth) = super::casts::element_type(to);
                let text = member(object, &key, format_named(element), 0 < depth);
                Ok(Item::named(&column.name.value, binder.convert(text, to, false)?))
            });
            each.collect()
        })
    }

    /// Binds `jsonb_populate_record(NULL::table, document)` or a relative.
    pub(super) fn populated(
        &mut self,
        function: RecordFunction<'_>,
        row: &[FunctionArg],
        args: Vec<Expr>,
    ) -> Result<Source> {
        let table = self.catalog.table(&row_type(row)?)?;
        if args.len() != 1 {
            return invalid("a function that populates records takes a record and one document");
        }
        self.of_objects(function, args, |_, object| {
            let each = table.schema.fields().iter().zip(&table.types).map(|(field, own)| {
                let (format, is_array) = (own.innermost().format(), 0 < own.depth());
                let text = member(object, field.name(), format, is_array);
                let cast = |name: &str, to: DataType| Kind::Cast {
                    to: Field::new(name, to, true).into(),
                    is_try: false,
                };
                let kind = match (format, own) {
                    (Some(to), _) => Kind::Format { to, is_array },
                    _ if own.is_unsized() => cast(UNSIZED_NUMERIC, own.data_type()),
                    _ => cast("", own.data_type()),
                };
                Item::named(field.name(), kind.of([text]))
            });
            Ok(each.collect())
        })
    }

    /// Returns a row for each object of a document.
    fn of_objects(
        &mut self,
        RecordFunction { format, is_set }: RecordFunction<'_>,
        mut args: Vec<Expr>,
        columns: impl FnOnce(&Self, &Expr) -> Result<Vec<Item>>,
    ) -> Result<Source> {
        let (mut rel, mut order) = (Rel::UNIT, Vec::new());
        if is_set {
            let elements =
                self.function_rows(&format!("{format}_array_elements"), args, false, None)?;
            (rel, order, args) =
                (elements.rel, elements.order, vec![elements.scope.columns[0].into()]);
        }
        let (mut object, mut once) = (Expr::call(&format!("{format}_record"), args), Vec::new());
        self.compute_apart(&mut object, &mut once);
        let items = columns(self, &object)?;
        let list = self.projection(items);
        let scope = Scope::of_table(Vec::new(), list.iter().map(|(id, _)| *id).collect());
        rel.add(Op::Extend, once);
        rel.add(Op::Extend, list);
        Ok(Source { rel, scope, order })
    }
}
