//! The new results of groups, from their stored states and their changes alone.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, BinaryArray, Decimal256Array, UInt64Array, make_comparator,
};
use datafusion::arrow::compute::{CastOptions, SortOptions, cast_with_options, concat, take};
use datafusion::arrow::datatypes::{
    DECIMAL256_MAX_PRECISION, DataType, Decimal256Type, Float64Type, i256,
};
use datafusion::arrow::util::display::FormatOptions;
use datafusion::common::exec_datafusion_err;
use datafusion::error::Result as PlanResult;

const EXACT: CastOptions<'static> =
    CastOptions { safe: false, format_options: FormatOptions::new() };

/// How the result of an aggregate follows from its results for parts of a group.
#[derive(Debug, Clone, Copy)]
pub(super) enum Accumulator {
    Count,
    /// It is NULL if the aggregate at this position counts no value.
    Sum {
        count: usize,
    },
    Extreme {
        is_max: bool,
    },
}

/// The rows of a change that belong to each group, by its hash.
pub(super) type Members = BTreeMap<u128, Vec<usize>>;

/// The results of aggregates for parts of groups. A stored state is a part with the weight one.
pub(super) struct Parts {
    pub(super) results: Vec<ArrayRef>,
    pub(super) weights: Vec<i64>,
}

impl Parts {
    pub(super) fn push_stored(&mut self, stored: &[ArrayRef]) -> PlanResult<()> {
        for (own, stored) in self.results.iter_mut().zip(stored) {
            *own = concat(&[own.as_ref(), stored.as_ref()])?;
        }
        self.weights.resize(self.results[0].len(), 1);
        Ok(())
    }

    /// Returns the results of groups, and for each whether they are certain.
    pub(super) fn merge(
        &self,
        accumulators: &[Accumulator],
        groups: &[&Vec<usize>],
    ) -> PlanResult<(Vec<ArrayRef>, Vec<bool>)> {
        let (mut results, mut are_certain) = (Vec::new(), vec![true; groups.len()]);
        for (accumulator, parts) in accumulators.iter().zip(&self.results) {
            results.push(match *accumulator {
                Accumulator::Count => self.total(parts, groups, None)?,
                Accumulator::Sum { count } => {
                    let counts = self.sums(&self.results[count], groups)?;
                    self.total(parts, groups, Some(&counts))?
                }
                Accumulator::Extreme { is_max } => {
                    self.extreme(parts, groups, is_max, &mut are_certain)?
                }
            });
        }
        Ok((results, are_certain))
    }

    /// Returns the sum of each group, without its decimal point.
    pub(super) fn sums(&self, parts: &ArrayRef, groups: &[&Vec<usize>]) -> PlanResult<Vec<i256>> {
        let wide = cast_with_options(parts, &widened(parts.data_type()), &EXACT)?;
        let wide = wide.as_primitive::<Decimal256Type>();
        let add = |sum: i256, &part: &usize| {
            sum.checked_add(wide.value(part).checked_mul(self.weights[part].into())?)
        };
        let sum = |group: &&Vec<usize>| {
            let sum = group.iter().filter(|it| wide.is_valid(**it)).try_fold(i256::ZERO, add);
            sum.ok_or_else(|| exec_datafusion_err!("a sum of changes is out of range"))
        };
        groups.iter().map(sum).collect()
    }

    fn total(
        &self,
        parts: &ArrayRef,
        groups: &[&Vec<usize>],
        counts: Option<&[i256]>,
    ) -> PlanResult<ArrayRef> {
        let has_values = |nth: usize| counts.is_none_or(|all| all[nth] != i256::ZERO);
        let sums = self.sums(parts, groups)?.into_iter().enumerate();
        let sums: Decimal256Array = sums.map(|(nth, it)| has_values(nth).then_some(it)).collect();
        let sums: ArrayRef = Arc::new(sums.with_data_type(widened(parts.data_type())));
        Ok(cast_with_options(&sums, parts.data_type(), &EXACT)?)
    }

    /// A group that has lost a value as good as its best may have lost the best.
    fn extreme(
        &self,
        parts: &ArrayRef,
        groups: &[&Vec<usize>],
        is_max: bool,
        are_certain: &mut [bool],
    ) -> PlanResult<ArrayRef> {
        let compare = make_comparator(parts, parts, SortOptions::new(is_max, false))?;
        let doubles = match parts.data_type().is_floating() {
            true => Some(cast_with_options(parts, &DataType::Float64, &EXACT)?),
            false => None,
        };
        let is_nan = |it: usize| {
            doubles.iter().any(|all| all.as_primitive::<Float64Type>().value(it).is_nan())
        };
        let mut chosen = Vec::new();
        for (group, is_certain) in groups.iter().zip(are_certain) {
            let values = || group.iter().copied().filter(|it| parts.is_valid(*it));
            let best = values().filter(|it| 0 < self.weights[*it]).min_by(|a, b| compare(*a, *b));
            let is_lost =
                |it: usize| best.is_none_or(|best| compare(it, best) != Ordering::Greater);
            *is_certain &= !values().any(|it| is_nan(it) || (self.weights[it] < 0 && is_lost(it)));
            chosen.push(best.map(|it| it as u64));
        }
        Ok(take(parts, &UInt64Array::from(chosen), None)?)
    }
}

fn widened(data_type: &DataType) -> DataType {
    let scale = match data_type {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => *scale,
        _ => 0,
    };
    DataType::Decimal256(DECIMAL256_MAX_PRECISION, scale)
}

/// What becomes of the first row of a partition.
pub(super) enum First {
    Stays,
    /// It is the changed row at this position.
    Becomes(usize),
    /// Only all rows of the partition can tell.
    Unknown,
}

/// Decides that from the encoded sort keys of its first row so far, and of the rows of a change.
pub(super) fn first(
    stored: Option<&[u8]>,
    members: &[usize],
    keys: &BinaryArray,
    weights: &[i64],
) -> First {
    let added =
        members.iter().copied().filter(|it| 0 < weights[*it]).min_by_key(|it| keys.value(*it));
    let added = added.filter(|it| stored.is_none_or(|stored| keys.value(*it) < stored));
    // A row that comes before all earlier ones is first, whichever of them were removed.
    match (added, stored) {
        (Some(row), _) => First::Becomes(row),
        (None, Some(stored))
            if members.iter().all(|it| 0 < weights[*it] || stored < keys.value(*it)) =>
        {
            First::Stays
        }
        (None, _) => First::Unknown,
    }
}
