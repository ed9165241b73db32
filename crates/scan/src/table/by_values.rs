//! Looks up the rows that have any number of values in the first columns of an ordered index.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use futures::FutureExt as _;
use futures::future::ready;

use alluvium_semantics::error::Error;

use super::{DatasetTable, probes};
use crate::key_lookup::probe::{Index, Probe, encode_values};
use crate::key_lookup::{KEYS_MAX, Miss};

/// A lookup of one value costs about as much as a scan of this many rows.
const ROWS_PER_LOOKUP: u64 = 256;

impl DatasetTable {
    /// Returns some columns of at least the rows that have one of some combinations of values, in at
    /// least one batch. Returns `None` if a scan is better, or they take over `bytes_max`.
    pub async fn look_up(
        &self,
        wanted: &[(&str, ArrayRef)],
        columns: &[&str],
        bytes_max: usize,
    ) -> Result<Option<Vec<RecordBatch>>, Error> {
        self.check_populated()?;
        let given = |index: &Index| {
            let values = |name: &str| Some(Arc::clone(&wanted.iter().find(|it| it.0 == name)?.1));
            Vec::from_iter(index.fields().iter().map_while(|it| values(&it.name)))
        };
        let indexes = probes::indexes(&self.dataset, self.scope.sources.view.as_ref())?;
        let best = indexes.iter().rev().map(|it| (it, given(it))).max_by_key(|it| it.1.len());
        let Some((index, values)) = best.filter(|it| !it.1.is_empty() && self.is_committed())
        else {
            return Ok(None);
        };
        let limit = (self.files_and_rows()?.1 / ROWS_PER_LOOKUP).max(KEYS_MAX as u64);
        Ok(Box::pin(self.probe_all(index, values, columns, limit, bytes_max)).await.ok())
    }

    async fn probe_all(
        &self,
        index: &Index,
        values: Vec<ArrayRef>,
        columns: &[&str],
        values_max: u64,
        bytes_max: usize,
    ) -> Result<Vec<RecordBatch>, Miss> {
        let is_whole = index.is_primary() && values.len() == index.fields().len();
        let mut keys = vec![Vec::new(); values[0].len()];
        for column in values {
            keys.iter_mut().zip(encode_values(column)?).for_each(|(key, part)| key.extend(part));
        }
        let keys = Vec::from_iter(BTreeSet::from_iter(keys));
        let columns = columns.iter().map(|it| self.dataset.arrow.index_of(it));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let lookup = self.scope.key_lookup(&self.dataset, &columns);
        let lookup = lookup.filter(|_| keys.len() as u64 <= values_max).ok_or(Miss::NeedsScan)?;
        let mut found =
            vec![RecordBatch::new_empty(Arc::new(self.dataset.arrow.project(&columns)?))];
        let (mut rest, mut step, mut bytes) = (&keys[..], KEYS_MAX, 0);
        while !rest.is_empty() {
            let (next, later) = rest.split_at(step.min(rest.len()));
            let probe = match is_whole {
                true => Probe::of_whole_keys(index, next),
                false => Probe::of_prefixes(index, next),
            };
            match lookup.union(&[vec![probe]], &|_| ready(Ok(0)).boxed()).await {
                Ok((rows, _)) => {
                    bytes += rows.iter().map(alluvium_rows::slice_bytes).sum::<u64>();
                    found.extend(rows);
                    rest = later;
                }
                // They may have more rows than one lookup returns.
                Err(_) if 1 < next.len() => step = next.len().div_ceil(4),
                Err(miss) => return Err(miss),
            }
            if (bytes_max as u64) < bytes {
                return Err(Miss::NeedsScan);
            }
        }
        Ok(found)
    }
}
