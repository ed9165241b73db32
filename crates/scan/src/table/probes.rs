//! Chooses the ordered indexes for a scan: that of the key, of a `UNIQUE` constraint or of a B-tree.
//!
//! A probe takes values for the first columns of an index, and bounds or an order for the next one.
//! Each alternative of the filters gets its own.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;

use alluvium_rows::NULL_KEY;
use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{ConstraintKind, Field, IndexMethod};

use super::conditions::{Allowed, Alternative, COMBINED_BYTES_MAX, bytes_of};
use crate::key_lookup::KEYS_MAX;
use crate::key_lookup::probe::{Index, KeyRange, Limit, Probe};
use crate::snapshot::DatasetAt;
use crate::spill::is_forced;

/// The most indexes that are tried for one alternative. No statistics show which has few rows.
const CANDIDATES_MAX: usize = 3;

/// Says that a query needs only the first rows of a scan that pass its filters.
#[derive(Debug, Clone)]
pub struct FirstRows {
    /// Without any, all rows are as good.
    pub keys: Vec<SortKey>,
    pub rows: usize,
    /// Whether it ignores the rows whose first sort key is NULL, as `min` and `max` do.
    pub skips_nulls: bool,
    /// Whether `rows` counts the results of a join, which only a kept plan can do.
    pub is_joined: bool,
}

/// A column to sort by.
#[derive(Debug, Clone)]
pub struct SortKey {
    pub name: String,
    pub is_descending: bool,
    pub has_nulls_first: bool,
}

/// The probes that together find at least the rows that a query needs.
#[derive(Debug)]
pub(super) struct Choice {
    /// One of each list is needed. The best comes first.
    pub(super) candidates: Vec<Vec<Probe>>,
    /// Whether it is likely to find too many rows.
    pub(super) is_speculative: bool,
}

impl Choice {
    pub(super) fn of(probe: Probe) -> Self {
        Self { candidates: vec![vec![probe]], is_speculative: false }
    }

    /// Returns whether it saves a whole plan any work. For a single bound on sorted files,
    /// statistics prune as well.
    pub(super) fn beats_pruning(&self) -> bool {
        self.candidates.iter().all(|it| it[0].may_build || it[0].limit.is_some())
    }
}

/// Returns the distinct encoded keys outside which no row satisfies an alternative, if they are few.
pub(super) fn keys_of(table: &DatasetAt, alternatives: &[Alternative<'_>]) -> Option<Vec<Vec<u8>>> {
    values_of(&table.schema.key_columns, alternatives)
}

/// As [`keys_of`], for the first columns of a key.
pub(super) fn values_of(
    names: &[String],
    alternatives: &[Alternative<'_>],
) -> Option<Vec<Vec<u8>>> {
    let mut keys = BTreeSet::new();
    for alternative in alternatives {
        let (own, given) = prefixes(names.iter(), alternative);
        keys.extend(own);
        if names.is_empty() || given < names.len() || KEYS_MAX < keys.len() {
            return None;
        }
    }
    Some(Vec::from_iter(keys))
}

/// `first` is empty if the query needs all rows. Otherwise it needs those of each element.
pub(super) fn choose(
    indexes: &[Index],
    alternatives: &[Alternative<'_>],
    first: &[FirstRows],
) -> Option<Choice> {
    let mut choice = Choice { candidates: Vec::new(), is_speculative: false };
    let (mut ranges, mut bytes) = (0, 0);
    for alternative in alternatives {
        for first in first.iter().map(Some).chain(first.is_empty().then_some(None)) {
            let mut all =
                Vec::from_iter(indexes.iter().filter_map(|it| probe(it, alternative, first)));
            all.sort_by_key(|it| Reverse(it.0));
            choice.is_speculative |= all.first()?.0.is_speculative();
            let all = Vec::from_iter(all.into_iter().take(CANDIDATES_MAX).map(|it| it.1));
            if !choice.candidates.contains(&all) {
                ranges += all[0].ranges.len();
                bytes += bytes_of(all.iter().flat_map(|it| &it.ranges).map(|it| &it.end));
                choice.candidates.push(all);
            }
            // A limit can split each range in two.
            if 2 * KEYS_MAX < ranges || COMBINED_BYTES_MAX < bytes {
                return None;
            }
        }
    }
    Some(choice)
}

/// Returns the index of the key, those of constraints and positions, and then the others.
pub(super) fn indexes(dataset: &DatasetAt, view: &dyn View) -> Result<Vec<Index>, Error> {
    let (schema, mut lists) = (&dataset.schema, vec![(Vec::new(), false)]);
    for constraint in catalog::constraints(view, dataset.key())? {
        if matches!(constraint.kind, ConstraintKind::Unique { .. }) {
            let fields = constraint.columns.iter().map_while(|it| schema.field(it));
            lists.push((fields.collect(), false));
        }
    }
    if let Some((place, _)) = catalog::position_column(view, dataset.key(), schema)? {
        lists.push((vec![&schema.fields[place]], false));
    }
    for index in catalog::usable_indexes(view, dataset.key(), schema)? {
        if *index.method() == IndexMethod::BTree {
            let field = |id: &_| schema.fields.iter().find(|it| it.id == *id);
            lists.push((index.columns.iter().map_while(field).collect(), true));
        }
    }
    let has_order = |field: &&Field| {
        dataset.arrow.field_with_name(&field.name).is_ok_and(|it| {
            !(it.data_type().is_nested() || matches!(it.data_type(), DataType::Duration(_)))
        })
    };
    let index = |(list, is_explicit): (Vec<&Field>, bool)| {
        let index = Index::new(schema, list.into_iter().take_while(has_order).cloned().collect())?;
        Some(if is_explicit { index.explicit() } else { index })
    };
    Ok(lists.into_iter().filter_map(index).collect())
}

/// How few rows a probe is likely to select: the greater, the fewer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Selectivity {
    /// Whether it has a limit, and all rows of its ranges count for that.
    has_exact_limit: bool,
    given_columns: usize,
    has_both_bounds: bool,
    has_limit: bool,
    has_bound: bool,
}

impl Selectivity {
    fn is_speculative(self) -> bool {
        !self.has_exact_limit && self.given_columns == 0 && !self.has_both_bounds
    }
}

/// Returns the combinations of the values of the first columns, ascending, and their number.
fn prefixes<'n>(
    names: impl Iterator<Item = &'n String>,
    alternative: &Alternative<'_>,
) -> (Vec<Vec<u8>>, usize) {
    let (mut all, mut given) = (vec![Vec::new()], 0);
    for name in names {
        let Some(Allowed::Values(values)) = alternative.columns.get(name.as_str()) else { break };
        let bytes = all.len() * bytes_of(values) + values.len() * bytes_of(&all);
        if KEYS_MAX < all.len() * values.len() || COMBINED_BYTES_MAX < bytes {
            break;
        }
        let extended = all.iter().flat_map(|key| values.iter().map(|it| [&key[..], it].concat()));
        (all, given) = (extended.collect(), given + 1);
    }
    (all, given)
}

fn probe(
    index: &Index,
    alternative: &Alternative<'_>,
    first: Option<&FirstRows>,
) -> Option<(Selectivity, Probe)> {
    let (prefixes, given) = prefixes(index.fields().iter().map(|it| &it.name), alternative);
    let (given_fields, rest) = index.fields().split_at(given);
    let bounded = match rest.first().and_then(|it| alternative.columns.get(it.name.as_str())) {
        Some(Allowed::Range(range)) => Some(range),
        Some(Allowed::Values(_)) | None => None,
    };
    let fits =
        |it: &&KeyRange| prefixes.len() * bytes_of([&it.start, &it.end]) <= COMBINED_BYTES_MAX;
    let bounded = bounded.filter(fits);
    let bounds = bounded.map_or(0, KeyRange::bounds);
    let used = &index.fields()[..given + usize::from(bounded.is_some())];
    let is_used = |name: &&str| used.iter().any(|it| it.name == *name);
    let is_filtered = alternative.has_residual || !alternative.columns.keys().all(is_used);
    let order = first.and_then(|first| Some((first, order(first, given_fields, rest)?)));
    let order = order.filter(|(_, key)| key.is_some() || 0 < given + bounds);
    if given + bounds == 0 && order.is_none() {
        return None;
    }
    let next = match (bounded, order) {
        (Some(range), _) => vec![range.clone()],
        // With a range of their own, NULLs can be sorted first or last.
        (None, Some((first, Some(_)))) => {
            let nulls = rest[0].nullable && !first.skips_nulls;
            let nulls = nulls.then(|| KeyRange::of_prefix(&[NULL_KEY]));
            [KeyRange::before_null(&[])].into_iter().chain(nulls).collect()
        }
        (None, Some((_, None)) | None) => vec![KeyRange::of_prefix(&[])],
    };
    let ranges = prefixes.iter().flat_map(|prefix| next.iter().map(|it| it.after(prefix)));
    let limit = order.map(|(first, key)| Limit {
        rows: first.rows,
        is_descending: key.is_some_and(|it| it.is_descending),
        is_filtered: is_filtered || first.is_joined,
    });
    let selectivity = Selectivity {
        has_exact_limit: limit.is_some_and(|it| !it.is_filtered),
        given_columns: given,
        has_both_bounds: bounds == 2,
        has_limit: limit.is_some(),
        has_bound: 0 < bounds,
    };
    // An analytical query must not wait for the run of a key that nothing looks up.
    let may_build = !selectivity.is_speculative()
        || (selectivity.has_limit && selectivity.has_bound)
        || index.is_explicit
        || is_forced();
    let (index, ranges) = (index.clone(), ranges.collect());
    Some((selectivity, Probe { index, ranges, has_whole_keys: false, limit, may_build }))
}

/// Returns the first sort key that varies within a range, if there is one. Returns `None` if the
/// `rest` of an index has neither the order that the query wants nor its reverse.
fn order<'f>(first: &'f FirstRows, given: &[Field], rest: &[Field]) -> Option<Option<&'f SortKey>> {
    let varies = |key: &&SortKey| given.iter().all(|it| it.name != key.name);
    let keys = Vec::from_iter(first.keys.iter().filter(varies));
    let is_next = |(nth, key): (usize, &&SortKey)| {
        // An index has NULL above all values.
        let has_nulls_in_place = nth == 0 || key.has_nulls_first == key.is_descending;
        rest.get(nth).is_some_and(|it| it.name == key.name && (has_nulls_in_place || !it.nullable))
            && key.is_descending == keys[0].is_descending
    };
    keys.iter().enumerate().all(is_next).then(|| keys.first().copied())
}
