//! Chooses a B-tree for a scan: for `=`, `IN`, or a range with both bounds on its first column.
//!
//! A range with one bound usually selects too many rows, and statistics prune for it anyway.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions can use a B-tree")]

use std::ops::Bound;

use datafusion::arrow::datatypes::Field;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use alluvium_materialize::lance::index::{Lookup, segment_column};
use alluvium_state_machine::catalog;
use alluvium_types::IndexMethod;

use super::DatasetTable;
use super::index::{IndexSearch, Ranking};
use crate::error::Error;

/// Returns a lookup that finds at least the rows that pass all `filters`.
pub(super) fn choose(table: &DatasetTable, filters: &[Expr]) -> Result<Option<IndexSearch>, Error> {
    if filters.is_empty() {
        return Ok(None);
    }
    let (dataset, mut found) = (&table.dataset, Vec::new());
    for index in catalog::indexes(table.scope.sources.view.as_ref(), dataset.key())? {
        let column = segment_column(&index, &dataset.schema)
            .filter(|_| *index.method() == IndexMethod::BTree);
        let Some(column) = column.and_then(|it| dataset.arrow.field_with_name(&it.name).ok())
        else {
            continue;
        };
        let values = filters.iter().find_map(|filter| values_of(filter, column));
        let values = values.and_then(|values| ScalarValue::iter_to_array(values).ok());
        let lookup = values.map(Lookup::Values).or_else(|| range_of(filters, column));
        found.extend(lookup.map(|lookup| IndexSearch { index, ranking: Ranking::Lookup(lookup) }));
    }
    Ok(found.into_iter().min_by_key(|it| matches!(it.ranking, Ranking::Lookup(Lookup::Range(..)))))
}

fn is_column(expr: &Expr, column: &Field) -> bool {
    matches!(expr, Expr::Column(named) if named.name == *column.name())
}

fn literal(expr: &Expr, column: &Field) -> Option<ScalarValue> {
    expr.as_literal()
        .filter(|value| !value.is_null() && value.data_type() == *column.data_type())
        .cloned()
}

/// Reads a filter as `column operator literal`.
fn comparison(filter: &Expr, column: &Field) -> Option<(Operator, ScalarValue)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = filter else { return None };
    match (is_column(left, column), is_column(right, column)) {
        (true, false) => Some((*op, literal(right, column)?)),
        (false, true) => Some((op.swap()?, literal(left, column)?)),
        _ => None,
    }
}

/// Returns the only values for which a filter can be true.
pub(super) fn values_of(filter: &Expr, column: &Field) -> Option<Vec<ScalarValue>> {
    match filter {
        Expr::InList(list) if !list.negated && is_column(&list.expr, column) => {
            list.list.iter().map(|value| literal(value, column)).collect()
        }
        // The optimizer writes a short `IN` list this way.
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            Some([values_of(left, column)?, values_of(right, column)?].concat())
        }
        _ => comparison(filter, column)
            .filter(|(op, _)| *op == Operator::Eq)
            .map(|(_, value)| vec![value]),
    }
}

fn range_of(filters: &[Expr], column: &Field) -> Option<Lookup> {
    let bound = |inclusive, exclusive| {
        let mut comparisons = filters.iter().filter_map(|filter| comparison(filter, column));
        let (op, value) = comparisons.find(|(op, _)| *op == inclusive || *op == exclusive)?;
        let array = value.to_array().ok()?;
        Some((value, if op == inclusive { Bound::Included(array) } else { Bound::Excluded(array) }))
    };
    let (low, high) = (bound(Operator::GtEq, Operator::Gt)?, bound(Operator::LtEq, Operator::Lt)?);
    (low.0 <= high.0).then_some(Lookup::Range(low.1, high.1))
}
