//! The last pass over a plan. It types each column, and adds the conversions that its operands need.
//!
//! An engine sees `uuid`, `json` and `jsonb` as text, so all that depends on them is spelled out.

use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use super::operators::{are_documents, function_of, is_comparison};
use super::{Types, resolved, string_of};
use crate::bind::{Options, exact_number};
use crate::catalog::Catalog;
use crate::columns::Columns;
use crate::expr::{Expr, Internal, Kind, Literal};
use crate::rel::{Computed, Op, Rel};
use crate::sql_type::SqlType;

pub(crate) struct Coercion<'a> {
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) columns: &'a mut Columns,
    pub(crate) options: Options,
    /// Whether it is for a condition over one row. A stored one may compare a `uuid` with any text.
    pub(crate) is_condition: bool,
}

pub(super) fn wrap(value: &mut Expr, kind: Kind) {
    *value = kind.of([value.take()]);
}

/// Returns how many of the first operands of an expression the function library gets.
fn library_arguments(expr: &Expr, operands: &[SqlType]) -> usize {
    match &expr.kind {
        Kind::Call(call) | Kind::Aggregate(call) | Kind::Window(call)
            if alluvium_functions::is_declared(&call.name) =>
        {
            call.arguments.len()
        }
        Kind::Binary(op) if function_of(op, [&operands[0], &operands[1]]).is_some() => 2,
        Kind::Subscript if operands[0].is_text() => 2,
        _ => 0,
    }
}

/// Tells the function library that an argument is JSON.
fn mark(argument: &mut Expr, own: &SqlType) {
    let Some(to) = own.innermost().format().filter(|it| *it != TextFormat::Uuid) else { return };
    let is_declared = match &argument.kind {
        Kind::Call(call) => alluvium_functions::result_formats(&call.name).next().is_some(),
        other => matches!(other, Kind::Format { .. } | Kind::Binary(_)),
    };
    match (own, own.depth()) {
        _ if is_declared && (own.depth() == 0 || !matches!(argument.kind, Kind::Binary(_))) => {}
        (SqlType::Implied(_), _) | (_, 1) => {
            wrap(argument, Kind::Format { to, is_array: own.depth() == 1 });
        }
        _ => wrap(argument, Kind::Internal(Internal::Known(to))),
    }
}

impl Coercion<'_> {
    pub(super) fn types(&self) -> Types<'_> {
        Types { catalog: self.catalog, columns: self.columns, dialect: self.options.dialect }
    }

    pub(crate) fn rel(&mut self, rel: &mut Rel) {
        rel.inputs.iter_mut().for_each(|input| self.rel(input));
        match &mut rel.op {
            Op::Project(list) | Op::Extend(list) | Op::Window(list) => self.columns_of(list),
            Op::Unnest(arrays) => {
                for (id, array) in arrays {
                    self.columns[*id].sql_type = self.expr(array).element();
                }
            }
            Op::Aggregate(aggregate) => {
                self.columns_of(&mut aggregate.keys);
                self.columns_of(&mut aggregate.calls);
                for (id, _) in aggregate.keys.iter().filter(|it| it.1.as_column() != Some(it.0)) {
                    self.columns[*id].sql_type = self.columns[*id].sql_type.clone().implied();
                }
            }
            Op::Sort(keys) => {
                for (key, _) in keys {
                    let own = self.expr(key);
                    self.compare_documents(vec![(key, &own)], true);
                }
            }
            Op::UnionAll => {
                for (id, common) in
                    rel.columns().into_iter().zip(self.types().of_union(&rel.inputs))
                {
                    self.columns[id].sql_type = common;
                }
            }
            other => other.exprs_mut().into_iter().for_each(|expr| drop(self.expr(expr))),
        }
        self.group_documents(rel);
    }

    fn columns_of(&mut self, list: &mut [Computed]) {
        for (id, value) in list.iter_mut().filter(|(id, value)| value.as_column() != Some(*id)) {
            let own = self.expr(value);
            self.columns[*id].sql_type = resolved((value, &own));
        }
    }

    /// Coerces the operands throughout an expression, and returns its type.
    pub(crate) fn expr(&mut self, expr: &mut Expr) -> SqlType {
        if let Kind::Subquery(_, rel) = &mut expr.kind {
            self.rel(rel);
        }
        let operands = Vec::from_iter(expr.args.iter_mut().map(|arg| self.expr(arg)));
        let own = self.types().of_node(expr, &operands);
        if operands.contains(&SqlType::Unknown) {
            self.read_arguments(expr, &operands);
        }
        let has_format =
            |it: &SqlType| matches!(it, SqlType::Row(_)) || it.innermost().format().is_some();
        if operands.iter().any(has_format) {
            self.apply_formats(expr, &operands);
        }
        own
    }

    /// Reads the strings among the arguments of a call that takes no text there.
    fn read_arguments(&self, Expr { kind, args }: &mut Expr, operands: &[SqlType]) {
        let Kind::Call(call) = kind else { return };
        if args.iter().all(|it| it.as_text().is_none()) {
            return;
        }
        let required = self.types().required(call, &Vec::from_iter(args.iter().zip(operands)));
        for (value, to) in args.iter_mut().zip(required) {
            let (Some(text), SqlType::Plain(to)) = (value.as_text(), to) else { continue };
            match exact_number(text.trim()) {
                Some(number) if to.is_decimal() => *value = number.into(),
                // The places of `trunc` are exact only as a literal.
                Some(Literal::Int(number)) if to.is_integer() => {
                    *value = Expr::integer(number.into())
                }
                _ if to.is_string() => {}
                _ => *value = value.take().cast(to),
            }
        }
    }

    fn apply_formats(&self, expr: &mut Expr, operands: &[SqlType]) {
        let first = &operands[0];
        match &expr.kind {
            Kind::Call(call) if call.name == "pg_typeof" => {
                if let Some(format) = first.innermost().format() {
                    let suffix = if 0 < first.depth() { "[]" } else { "" };
                    *expr = Expr::text(format!("{}{suffix}", format.name())).cast(DataType::Utf8);
                }
            }
            // A number in a document is rounded, and one in a text is not.
            Kind::Cast { to, is_try: false }
                if to.data_type().is_integer() && first.is_document() =>
            {
                expr.args[0] = expr.args[0].take().cast(DataType::Decimal128(38, 0));
            }
            Kind::Binary(BinaryOperator::StringConcat)
                if are_documents(expr.args.iter().zip(operands)) =>
            {
                *expr = Expr::call("jsonb_concat", expr.take().args);
            }
            Kind::Binary(op) if is_comparison(op) || *op == BinaryOperator::Spaceship => {
                self.read_compared(&mut expr.args, operands);
            }
            Kind::IsDistinct { .. } | Kind::InList { .. } => {
                self.read_compared(&mut expr.args, operands);
            }
            _ => {}
        }
        let count = library_arguments(expr, operands);
        expr.args.iter_mut().zip(operands).take(count).for_each(|(value, own)| mark(value, own));
        self.key_documents(expr, operands);
    }

    /// Gives the strings that are compared with a value its format.
    fn read_compared(&self, values: &mut [Expr], types: &[SqlType]) {
        let Some(SqlType::Formatted(to)) =
            types.iter().find(|it| matches!(it, SqlType::Formatted(_)))
        else {
            return;
        };
        for value in values {
            match string_of(value).map(|text| canonical_text(text, *to)) {
                Some(Ok(text)) => *value = Expr::text(text),
                Some(Err(_)) if !self.is_condition => {
                    wrap(value, Kind::Format { to: *to, is_array: false });
                }
                _ => {}
            }
        }
    }
}
