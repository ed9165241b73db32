//! A lookup with several probes, or with a limit for which only some rows count.

use std::collections::BTreeSet;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::future::BoxFuture;

use alluvium_rows::slice_bytes;

use super::parts::Parts;
use super::probe::{Limit, Probe};
use super::search::{Found, RowId};
use super::{BYTES_MAX, Lookup, Miss, ROWS_MAX};

/// The factor by which a limit grows while too few of its rows count.
const GROWTH: usize = 4;
/// A search costs about as much as reading this many rows.
const FIRST_ROWS_MIN: usize = 16;

/// Returns how many rows a query gets from some rows of a lookup.
pub type Counter<'a> =
    &'a (dyn Fn(Vec<RecordBatch>) -> BoxFuture<'a, Result<usize, Miss>> + Send + Sync);

/// The rows of several searches, each of them once.
#[derive(Default)]
struct Union {
    seen: BTreeSet<RowId>,
    batches: Vec<RecordBatch>,
    bytes: u64,
}

impl Union {
    fn add(&mut self, Found { ids, batches }: Found) -> Result<(), Miss> {
        let mut ids = ids.into_iter();
        for batch in batches {
            let is_new = ids.by_ref().take(batch.num_rows()).map(|it| Some(self.seen.insert(it)));
            let new = filter_record_batch(&batch, &BooleanArray::from_iter(is_new))?;
            self.bytes += slice_bytes(&new);
            self.batches.push(new);
        }
        let fits = self.seen.len() <= ROWS_MAX && self.bytes <= BYTES_MAX;
        if fits { Ok(()) } else { Err(Miss::NeedsScan) }
    }
}

impl Lookup<'_> {
    /// Returns the visible rows of one probe from each list, and those probes. It takes the first of
    /// a list that does not miss.
    pub async fn union<'p>(
        &self,
        candidates: &'p [Vec<Probe>],
        count: Counter<'_>,
    ) -> Result<(Vec<RecordBatch>, Vec<&'p Probe>), Miss> {
        let (parts, mut all, mut used) = (self.parts()?, Vec::new(), Vec::new());
        let mut union = Union::default();
        for probes in candidates {
            // Each search is added at once, which bounds the memory.
            all.drain(..).try_for_each(|found| union.add(found))?;
            let mut probes = probes.iter();
            all = loop {
                let probe = probes.next().ok_or(Miss::NeedsScan)?;
                match self.searches(&parts, probe, count).await {
                    Err(Miss::NeedsScan) => {}
                    found => break found.inspect(|_| used.push(probe))?,
                }
            };
        }
        if candidates.len() == 1 && all.len() == 1 {
            return Ok((all.remove(0).batches, used));
        }
        all.into_iter().try_for_each(|found| union.add(found))?;
        Ok((union.batches, used))
    }

    async fn searches(
        &self,
        parts: &Parts,
        probe: &Probe,
        count: Counter<'_>,
    ) -> Result<Vec<Found>, Miss> {
        match probe.limit.filter(|it| it.is_filtered) {
            Some(limit) => Box::pin(self.until_enough(parts, probe, limit, count)).await,
            None => Ok(vec![self.search(parts, probe).await?]),
        }
    }

    /// Reads more and more of each range, until enough rows count or there are no more.
    async fn until_enough(
        &self,
        parts: &Parts,
        probe: &Probe,
        wanted: Limit,
        count: Counter<'_>,
    ) -> Result<Vec<Found>, Miss> {
        let (mut all, mut rows_left, mut bytes) = (Vec::new(), ROWS_MAX, 0);
        for range in &probe.ranges {
            let (ranges, index) = (vec![range.clone()], probe.index.clone());
            let mut one = Probe { index, ranges, ..*probe };
            let mut rows = FIRST_ROWS_MIN.max(2 * wanted.rows).min(rows_left);
            let found = loop {
                if rows == 0 {
                    return Err(Miss::NeedsScan);
                }
                one.limit = Some(Limit { rows, ..wanted });
                let found = self.search(parts, &one).await?;
                if found.ids.len() < rows || wanted.rows <= count(found.batches.clone()).await? {
                    break found;
                }
                rows = if rows < rows_left { rows_left.min(GROWTH * rows) } else { 0 };
            };
            rows_left -= found.ids.len();
            bytes += found.batches.iter().map(slice_bytes).sum::<u64>();
            if BYTES_MAX < bytes {
                return Err(Miss::NeedsScan);
            }
            all.push(found);
        }
        Ok(all)
    }
}
