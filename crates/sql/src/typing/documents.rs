//! What depends on `uuid`, `json` and `jsonb`, which an engine sees as text.
//!
//! `jsonb` values are compared, sorted and grouped by their keys: see [`Internal::DocumentKey`].

use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::DataType;

use super::value::Value;
use super::{Coercion, Types};
use crate::columns::ColumnId;
use crate::expr::{Call, Expr, Internal, Kind};
use crate::rel::{Aggregate, Op, Rel};
use crate::sql_type::SqlType;

/// Returns whether some values are `jsonb`, or can be read as that beside one that is.
pub(super) fn are_documents(values: &[Value]) -> bool {
    let is_json = |text| canonical_text(text, TextFormat::Jsonb).is_ok();
    values.iter().any(|it| it.own.is_document())
        && values.iter().all(|value| match &value.own {
            SqlType::Unknown => value.string().is_none_or(is_json),
            own if matches!(value.expr.kind, Kind::Parameter(_)) => own.is_text(),
            own => own.is_document(),
        })
}

fn cast_to_format(value: &mut Value, to: TextFormat) {
    let is_array = 0 < value.own.depth();
    let own = if is_array { SqlType::Implied(to).array() } else { SqlType::Formatted(to) };
    *value = Value::of(Kind::Format { to, is_array }, [value.take()], own);
}

/// Has JSON whose text may be unchecked read before the function library gets it.
pub(super) fn check_format(argument: &mut Value) {
    let format = argument.own.innermost().format().filter(|it| *it != TextFormat::Uuid);
    let is_checked = match (&argument.expr.kind, &argument.own) {
        (Kind::Format { .. }, _) | (_, SqlType::Formatted(_)) => true,
        _ => alluvium_functions::result_formats(argument.expr.function()).next().is_some(),
    };
    if let Some(to) = format.filter(|_| !is_checked && argument.own.depth() <= 1) {
        cast_to_format(argument, to);
    }
}

impl Types<'_> {
    /// Gives the strings that are compared with a value its format.
    pub(super) fn read_formatted(&self, values: &mut [Value]) {
        let format = values.iter().find(|it| matches!(it.own, SqlType::Formatted(_)));
        let Some(to) = format.and_then(|it| it.own.format()) else { return };
        for value in values {
            match value.string().map(|text| canonical_text(text, to)) {
                Some(Ok(text)) => *value = Value::text(text),
                Some(Err(_)) if !self.is_condition => cast_to_format(value, to),
                _ => {}
            }
        }
    }

    /// Gives the constants beside an array of `uuid` or `jsonb` that format. A string is an element
    /// if `has_elements`, and otherwise an array.
    pub(super) fn read_beside_array(&self, values: &mut [Value], has_elements: bool) {
        let mut arrays = values.iter().filter(|it| it.own.depth() == 1 && self.is_revised());
        let format = arrays.find_map(|it| it.own.innermost().format());
        let Some(to) = format.filter(|it| *it != TextFormat::Json) else { return };
        for value in values.iter_mut().filter(|it| it.own.innermost().format().is_none()) {
            let is_string = value.string().is_some();
            if is_string && !has_elements {
                value.cast_to(&DataType::new_list(DataType::Utf8, true));
            }
            let is_list = value.own.depth() == 1 && value.own.element().is_text();
            if is_string || (is_list && value.expr.is_constant()) {
                cast_to_format(value, to);
            }
        }
    }

    /// Replaces values that are compared with each other by their keys, if all are documents. The
    /// fields of one row are sorted each by itself.
    pub(super) fn key_documents(&self, values: &mut [Value], is_sorted: bool) {
        if let [Value { expr, own: SqlType::Row(types) }] = values
            && expr.as_row().is_some()
        {
            for (field, (_, own)) in expr.args.iter_mut().zip(types) {
                let mut value = [Value { expr: field.take(), own: own.clone() }];
                self.key_documents(&mut value, is_sorted);
                [Value { expr: *field, own: *own }] = value;
            }
        }
        if !are_documents(values) {
            return;
        }
        let is_by_value = is_sorted && self.is_postgresql();
        for value in values {
            if !value.own.is_document() {
                cast_to_format(value, TextFormat::Jsonb);
            }
            value.wrap(Internal::DocumentKey { is_by_value }, SqlType::Plain(DataType::Binary));
        }
    }

    /// Replaces the documents that an aggregate or a window function compares.
    pub(super) fn key_clauses(&self, call: &Call, is_window: bool, operands: &mut [Value]) {
        let (count, first_sorted) = (call.arguments.len(), operands.len() - call.order.len());
        let keys = match call.name.as_str() {
            _ if is_window => count..operands.len(),
            "count" if call.is_distinct => 0..count,
            // `mode` counts runs of equal texts.
            name if call.is_distinct || name == "mode" => return,
            _ => count..operands.len(),
        };
        for nth in keys {
            self.key_documents(&mut operands[nth..=nth], first_sorted <= nth);
        }
    }
}

impl Coercion<'_> {
    fn has_documents(&self, columns: &[ColumnId]) -> bool {
        columns.iter().any(|id| self.columns[*id].sql_type.is_document())
    }

    /// Has an operator group documents by their keys. A group shows one of its documents.
    pub(super) fn group_documents(&mut self, rel: &mut Rel) {
        match &mut rel.op {
            Op::Intersect { is_all: false, .. } | Op::Except { is_all: false, .. }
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
                    *key = Kind::Internal(Internal::DocumentKey { is_by_value: false })
                        .of([key.take()]);
                }
                *rel = rel.take().keep(shown);
            }
            _ => {}
        }
    }
}
