//! Chooses the ordered index for a scan: that of the key, of a `UNIQUE` constraint or of a B-tree.
//!
//! A probe takes values for the first columns of an index, and bounds or an order for the next one.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, Operator};

use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{ConstraintKind, Field, IndexMethod};

use super::lookup::{comparison, values_of};
use crate::key_lookup::KEYS_MAX;
use crate::key_lookup::probe::{Index, KeyRange, Limit, Probe, encode_values};
use crate::snapshot::DatasetAt;

/// Says that a query needs only the first rows of a scan that pass its filters.
#[derive(Debug, Clone)]
pub struct FirstRows {
    /// The name of each sort key, and whether it descends.
    pub keys: Vec<(String, bool)>,
    pub rows: usize,
    /// Whether it ignores the rows whose first sort key is NULL, as `min` and `max` do.
    pub skips_nulls: bool,
}

/// Returns a probe that finds at least the rows that the query needs of those that pass `filters`.
pub(super) fn choose(
    dataset: &DatasetAt,
    indexes: &[Index],
    filters: &[Expr],
    first: Option<&FirstRows>,
) -> Option<Probe> {
    let probes = indexes.iter().filter_map(|index| probe(dataset, index, filters, first));
    // Of equal ones, the first is taken.
    probes.rev().max_by_key(|it| it.0).map(|it| it.1)
}

/// Returns the index of the key, those of constraints, and then the others.
pub(super) fn indexes(dataset: &DatasetAt, view: &dyn View) -> Result<Vec<Index>, Error> {
    let (schema, mut lists) = (&dataset.schema, vec![Vec::new()]);
    for constraint in catalog::constraints(view, dataset.key())? {
        if matches!(constraint.kind, ConstraintKind::Unique { .. }) {
            lists.push(constraint.columns.iter().map_while(|it| schema.field(it)).collect());
        }
    }
    for index in catalog::usable_indexes(view, dataset.key(), schema)? {
        if *index.method() == IndexMethod::BTree {
            let field = |id: &_| schema.fields.iter().find(|it| it.id == *id);
            lists.push(index.columns.iter().map_while(field).collect());
        }
    }
    let has_order = |field: &&Field| {
        dataset.arrow.field_with_name(&field.name).is_ok_and(|it| {
            let own = it.data_type();
            !(own.is_floating() || own.is_nested() || matches!(own, DataType::Duration(_)))
        })
    };
    let index = |list: Vec<&Field>| {
        Index::new(schema, list.into_iter().take_while(has_order).cloned().collect())
    };
    Ok(lists.into_iter().filter_map(index).collect())
}

/// How few rows a probe is likely to select: the greater, the fewer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Selectivity {
    has_limit: bool,
    given_columns: usize,
    bounds: usize,
}

fn probe(
    dataset: &DatasetAt,
    index: &Index,
    filters: &[Expr],
    first: Option<&FirstRows>,
) -> Option<(Selectivity, Probe)> {
    let column = |field: &Field| dataset.arrow.field_with_name(&field.name).ok();
    let (mut prefixes, mut given, mut used) = (vec![Vec::new()], 0, vec![false; filters.len()]);
    for field in index.fields() {
        let lists = filters.iter().enumerate();
        let lists = lists.filter_map(|(nth, it)| Some((nth, values_of(it, column(field)?)?)));
        let Some((nth, values)) = lists.min_by_key(|it| it.1.len()) else { break };
        if KEYS_MAX < prefixes.len() * values.len() {
            break;
        }
        let mut values = encode_values(ScalarValue::iter_to_array(values).ok()?).ok()?;
        values.sort();
        values.dedup();
        let extended =
            |key: &Vec<u8>| Vec::from_iter(values.iter().map(|it| [&key[..], it].concat()));
        (prefixes, given, used[nth]) =
            (prefixes.iter().flat_map(extended).collect(), given + 1, true);
    }
    let (given_fields, rest) = index.fields().split_at(given);
    let (mut next, mut bounds) = (KeyRange::before_null(&[]), [false; 2]);
    for (filter, is_used) in filters.iter().zip(&mut used) {
        if let Some((op, value)) = rest.first().and_then(|it| comparison(filter, column(it)?)) {
            *is_used |= restrict(&mut next, &mut bounds, op, &value).is_some();
        }
    }
    let bounds = bounds.into_iter().filter(|it| *it).count();
    let first = first.filter(|_| used.iter().all(|it| *it));
    let limit = first.and_then(|it| limit(it, given_fields, rest, bounds));
    // One bound usually leaves many rows, and statistics prune for it anyway.
    if given == 0 && bounds < 2 && limit.is_none() {
        return None;
    }
    let skips_nulls = 0 < bounds || limit.is_some_and(|it| it.1);
    let range = |prefix: &Vec<u8>| match skips_nulls {
        true => KeyRange {
            start: [&prefix[..], &next.start].concat(),
            end: [&prefix[..], &next.end].concat(),
        },
        false => KeyRange::of_prefix(prefix),
    };
    let (ranges, limit) = (prefixes.iter().map(range).collect(), limit.map(|it| it.0));
    let selectivity = Selectivity { has_limit: limit.is_some(), given_columns: given, bounds };
    Some((selectivity, Probe { index: index.clone(), ranges, has_whole_keys: false, limit }))
}

/// Applies a comparison to the range of a column, and notes which of the two bounds it sets.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no bounds")]
fn restrict(
    range: &mut KeyRange,
    bounds: &mut [bool; 2],
    op: Operator,
    value: &ScalarValue,
) -> Option<()> {
    let equal = KeyRange::of_prefix(&encode_values(value.to_array().ok()?).ok()?.pop()?);
    match op {
        Operator::GtEq => range.start = equal.start.max(std::mem::take(&mut range.start)),
        Operator::Gt => range.start = equal.end.max(std::mem::take(&mut range.start)),
        Operator::LtEq => range.end = equal.end.min(std::mem::take(&mut range.end)),
        Operator::Lt => range.end = equal.start.min(std::mem::take(&mut range.end)),
        _ => return None,
    }
    bounds[usize::from(matches!(op, Operator::LtEq | Operator::Lt))] = true;
    Some(())
}

/// Returns the limit of each range, if the `rest` of an index has the order that the query wants.
/// Also returns whether the first of those columns is a sort key, and so must not be NULL.
fn limit(
    first: &FirstRows,
    given: &[Field],
    rest: &[Field],
    bounds: usize,
) -> Option<(Limit, bool)> {
    let varies = |key: &&(String, bool)| given.iter().all(|it| it.name != key.0);
    let keys = Vec::from_iter(first.keys.iter().filter(varies));
    let is_descending = keys.first().is_some_and(|it| it.1);
    let is_next = |(nth, key): (usize, &&(String, bool))| {
        let has_no_null = nth == 0 && (first.skips_nulls || 0 < bounds);
        rest.get(nth).is_some_and(|it| it.name == key.0 && (has_no_null || !it.nullable))
            && key.1 == is_descending
    };
    let limit = Limit { rows: first.rows, is_descending };
    keys.iter().enumerate().all(is_next).then_some((limit, !keys.is_empty()))
}
