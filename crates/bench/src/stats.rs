//! Medians and percentiles.
//!
//! Each is a value that was measured. There are no averages, which one slow sync would either
//! dominate or vanish in.

/// Returns the median: of an even count, the lower one.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len().saturating_sub(1) / 2).copied()
}

/// Returns the smallest and the largest.
pub(crate) fn range(values: &[f64]) -> Option<(f64, f64)> {
    let smallest = values.iter().copied().min_by(f64::total_cmp)?;
    let largest = values.iter().copied().max_by(f64::total_cmp)?;
    Some((smallest, largest))
}

/// Returns the value below which `per_mille` of all lie; `sorted` must be sorted.
///
/// # Panics
/// In builds with debug assertions, when it is not.
pub(crate) fn percentile(sorted: &[u64], per_mille: usize) -> Option<u64> {
    debug_assert!(sorted.is_sorted(), "percentiles are read from sorted values");
    let position = (sorted.len() * per_mille).div_ceil(1000).saturating_sub(1);
    sorted.get(position).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians_and_percentiles_are_measured_values() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0]), Some(1.0));
        assert_eq!(median(&[]), None);
        assert_eq!(range(&[3.0, 1.0, 2.0]), Some((1.0, 3.0)));
        let values: Vec<u64> = (1..=100).collect();
        assert_eq!((percentile(&values, 500), percentile(&values, 990)), (Some(50), Some(99)));
        assert_eq!((percentile(&[7], 990), percentile(&[], 500)), (Some(7), None));
    }
}
