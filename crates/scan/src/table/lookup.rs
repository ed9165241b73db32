//! Chooses an index for a scan: a GIN index for `@@`, or a B-tree for `=`, `IN`, or a range with
//! both bounds on its first column.
//!
//! A range with one bound usually selects too many rows, and statistics prune for it anyway.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions can use a B-tree")]

use std::ops::Bound;

use datafusion::arrow::datatypes::Field;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use alluvium_materialize::lance::index::{Lookup, segment_column};
use alluvium_semantics::error::Error;
use alluvium_semantics::functions::QUALIFIER;
use alluvium_state_machine::catalog;
use alluvium_text_search::{Configuration, DEFAULT_CONFIGURATION, Query};
use alluvium_types::IndexMethod;

use super::DatasetTable;
use super::index::{IndexSearch, Ranking};

/// Returns a lookup that finds at least the rows that pass all `filters`.
pub(super) fn choose(table: &DatasetTable, filters: &[Expr]) -> Result<Option<IndexSearch>, Error> {
    if filters.is_empty() {
        return Ok(None);
    }
    let (dataset, mut found) = (&table.dataset, Vec::new());
    for index in
        catalog::usable_indexes(table.scope.sources.view.as_ref(), dataset.key(), &dataset.schema)?
    {
        let column = segment_column(&index, &dataset.schema);
        let Some(column) = column.and_then(|it| dataset.arrow.field_with_name(&it.name).ok())
        else {
            continue;
        };
        let lookup = match index.method() {
            IndexMethod::BTree => {
                let values = filters.iter().find_map(|filter| values_of(filter, column));
                let values = values.and_then(|values| ScalarValue::iter_to_array(values).ok());
                values.map(Lookup::Values).or_else(|| range_of(filters, column))
            }
            IndexMethod::Gin { language } => {
                let queries =
                    filters.iter().filter_map(|it| text_query(it, column, language.as_deref()));
                let lists = Vec::from_iter(queries.flat_map(|it| it.required()));
                (!lists.is_empty()).then_some(Lookup::Lexemes(lists))
            }
            _ => None,
        };
        found.extend(lookup.map(|lookup| IndexSearch { index, ranking: Ranking::Lookup(lookup) }));
    }
    Ok(found.into_iter().min_by_key(|it| matches!(it.ranking, Ranking::Lookup(Lookup::Range(..)))))
}

/// Returns the arguments of a call of the function library.
fn arguments<'a>(expr: &'a Expr, function: &str) -> Option<&'a [Expr]> {
    let Expr::ScalarFunction(call) = expr else { return None };
    (call.name().strip_prefix(QUALIFIER) == Some(function)).then_some(&call.args)
}

/// Reads a filter as `column @@ query`, or with a language as `to_tsvector(column) @@ query`.
fn text_query(filter: &Expr, column: &Field, language: Option<&str>) -> Option<Query> {
    let [document, query] = arguments(filter, "ts_match_vq")? else { return None };
    let (own, value) = match arguments(document, "to_tsvector") {
        Some([text]) => (Some(DEFAULT_CONFIGURATION), text),
        Some([name, text]) => {
            (Some(Configuration::named(name.as_literal()?.try_as_str()??).ok()?.name()), text)
        }
        _ => (None, document),
    };
    let query = query.as_literal().filter(|_| own == language && is_column(value, column))?;
    query.try_as_str()??.parse().ok()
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
fn values_of(filter: &Expr, column: &Field) -> Option<Vec<ScalarValue>> {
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
