//! Has `jsonb` values compared, sorted and grouped by their keys: see [`Internal::DocumentKey`].

use alluvium_types::{Dialect, TextFormat};
use sqlparser::ast::BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq, Spaceship};

use super::coercion::{Coercion, wrap};
use super::operators::are_documents;
use super::string_of;
use crate::columns::ColumnId;
use crate::expr::{Expr, Internal, Kind};
use crate::rel::{Aggregate, Op, Rel};
use crate::sql_type::SqlType;

impl Coercion<'_> {
    /// Replaces the documents that an expression compares.
    pub(super) fn key_documents(&self, expr: &mut Expr, operands: &[SqlType]) {
        let is_test = Vec::from_iter((0..operands.len()).map(|nth| !expr.is_case_result(nth)));
        let mut all = Vec::from_iter(expr.args.iter_mut().zip(operands));
        match &expr.kind {
            Kind::Binary(Lt | LtEq | Gt | GtEq) | Kind::Between { .. } => {
                self.compare_documents(all, true);
            }
            Kind::Binary(Eq | NotEq | Spaceship)
            | Kind::IsDistinct { .. }
            | Kind::InList { .. } => {
                self.compare_documents(all, false);
            }
            Kind::Case { has_operand: true } => {
                let tests = all.into_iter().zip(is_test).filter(|it| it.1);
                self.compare_documents(tests.map(|it| it.0).collect(), false);
            }
            // It counts runs of equal texts.
            Kind::Aggregate(call) if call.name == "mode" => {}
            Kind::Aggregate(call) if call.is_distinct => {
                all.truncate(if call.name == "count" { call.arguments.len() } else { 0 });
                all.into_iter().for_each(|value| self.compare_documents(vec![value], false));
            }
            Kind::Aggregate(call) | Kind::Window(call) => {
                let first_sorted = all.len() - call.order.len();
                for (nth, key) in all.into_iter().enumerate().skip(call.arguments.len()) {
                    self.compare_documents(vec![key], first_sorted <= nth);
                }
            }
            _ => {}
        }
    }

    /// Replaces values that are compared with each other, if all are documents. Rows are compared by
    /// field.
    pub(super) fn compare_documents(
        &self,
        mut values: Vec<(&mut Expr, &SqlType)>,
        is_sorted: bool,
    ) {
        let widths = values.iter().map(|(value, _)| Some(value.as_row()?.len()));
        for nth in 0..widths.min().flatten().unwrap_or(0) {
            let fields = values.iter_mut().filter_map(|(row, own)| match own {
                SqlType::Row(fields) => Some((&mut row.args[nth], &fields[nth].1)),
                _ => None,
            });
            // In a row, a string has become text.
            let fields = fields.map(|(value, own)| {
                let own = if string_of(value).is_some() { &SqlType::Unknown } else { own };
                (value, own)
            });
            self.compare_documents(fields.collect(), is_sorted);
        }
        if !are_documents(values.iter().map(|(value, own)| (&**value, *own))) {
            return;
        }
        let is_by_value = is_sorted && self.options.dialect == Dialect::Postgresql;
        for (value, own) in values {
            if *own == SqlType::Unknown {
                wrap(value, Kind::Format { to: TextFormat::Jsonb, is_array: false });
            }
            wrap(value, Kind::Internal(Internal::DocumentKey { is_by_value }));
        }
    }

    fn has_documents(&self, columns: &[ColumnId]) -> bool {
        columns.iter().any(|id| self.columns[*id].sql_type.is_document())
    }

    /// Has an operator group documents by their keys. A group shows one of its documents.
    pub(super) fn group_documents(&mut self, rel: &mut Rel) {
        match &mut rel.op {
            Op::Intersect { is_all: false } | Op::Except { is_all: false }
                if self.has_documents(&rel.inputs[0].columns()) =>
            {
                rel.inputs[0] = Op::Distinct.over([rel.inputs[0].take()]);
                self.group_documents(&mut rel.inputs[0]);
            }
            Op::Distinct if self.has_documents(&rel.inputs[0].columns()) => {
                let keys = rel.inputs[0].columns().into_iter().map(|id| (id, id.into())).collect();
                let (sets, calls) = (Vec::new(), Vec::new());
                rel.op = Op::Aggregate(Aggregate { keys, sets, calls, is_total: false });
                self.group_documents(rel);
            }
            // `grouping` finds a key by its column.
            Op::Aggregate(Aggregate { keys, sets, calls, .. })
                if sets.is_empty() && calls.iter().all(|it| it.1.function() != "grouping") =>
            {
                let shown = Vec::from_iter(keys.iter().chain(&*calls).map(|it| it.0));
                if !self.has_documents(&shown[..keys.len()]) {
                    return;
                }
                for (id, key) in keys {
                    if !self.columns[*id].sql_type.is_document() {
                        continue;
                    }
                    if self.options.is_view {
                        self.columns[*id].sql_type = SqlType::Formatted(TextFormat::Jsonb);
                    }
                    calls.push((*id, Expr::aggregate("min", key.clone())));
                    *id = self.columns.hidden("key");
                    wrap(key, Kind::Internal(Internal::DocumentKey { is_by_value: false }));
                }
                *rel = rel.take().keep(shown);
            }
            _ => {}
        }
    }
}
