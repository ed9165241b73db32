//! The time on which a majority of the voters agree.

use super::SKEW_MS_MAX;

/// Returns the median of the largest group of readings that agree, if it is a majority of `voters`.
/// One voter confirms nothing.
pub(super) fn agreed(mut readings: Vec<u64>, voters: usize) -> Option<u64> {
    readings.sort_unstable();
    let group_from = |first: usize| {
        let rest = &readings[first..];
        &rest[..rest.partition_point(|it| it - rest[0] <= SKEW_MS_MAX)]
    };
    let group = (0..readings.len()).map(group_from).max_by_key(|group| group.len())?;
    (1 < voters && voters < 2 * group.len()).then(|| group[(group.len() - 1) / 2])
}
