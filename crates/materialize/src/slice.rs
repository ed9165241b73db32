//! The compaction of a clustered table, which sorts its inputs into slices (ADR 0074).
//!
//! A slice depends only on its plan. The last one checks INV-F2 for all of them, before any is live.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use alluvium_rows::{SortedRows, Sorter};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord};
use alluvium_types::{AttestOutcome, DatasetKey, FileId, LogIndex};
use arrow::array::RecordBatch;

use crate::compact::{Rewrite, Sink, blamed, conserve, read_inputs};
use crate::context::{FileContext, yield_now};
use crate::error::{Error, Sums};
use crate::publish::Output;

const BATCH_ROWS: u64 = 8 * 1024;

/// The rows that one slice leaves to the next. Without them, the inputs are sorted again.
#[derive(Debug)]
pub struct SortCache {
    spill_directory: PathBuf,
    // A job takes the value out while it works. Held only for that exchange.
    kept: Mutex<Option<Sort>>,
}

#[derive(Debug)]
struct Sort {
    compaction: (DatasetKey, FileId),
    rows: SortedRows,
    /// The rows that have been read from `rows`.
    taken: u64,
    rows_in: Sums,
    hidden: Sums,
}

impl SortCache {
    /// Returns an empty cache, for sorts that spill to an existing directory.
    #[must_use]
    pub fn new(spill_directory: PathBuf) -> Self {
        Self { spill_directory, kept: Mutex::default() }
    }

    /// Returns the table and the first slice of the compaction whose rows it has.
    pub fn compaction(&self) -> Option<(DatasetKey, FileId)> {
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.as_ref().map(|it| it.compaction)
    }

    /// Frees its memory and its file.
    pub fn clear(&self) {
        self.exchange(None);
    }

    fn exchange(&self, sort: Option<Sort>) -> Option<Sort> {
        std::mem::replace(&mut self.kept.lock().unwrap_or_else(PoisonError::into_inner), sort)
    }
}

impl Sink for Sorter {
    fn write(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        Ok(self.push(rows)?)
    }
}

impl Sort {
    /// Writes the rows from position `start` up to `end`.
    async fn write(
        &mut self,
        start: u64,
        end: u64,
        output: &mut Output<'_>,
        is_stopping: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), Error> {
        while self.taken < end {
            if is_stopping() {
                return Err(Error::Stopped);
            }
            let is_skipped = self.taken < start;
            let wanted = BATCH_ROWS.min(if is_skipped { start } else { end } - self.taken);
            let batch = self.rows.next_batch(usize::try_from(wanted).expect("a batch is small"))?;
            let batch = batch.expect("the sorter has every visible row");
            self.taken += batch.num_rows() as u64;
            if !is_skipped {
                output.write(&batch)?;
            }
            yield_now().await;
        }
        Ok(())
    }
}

fn plus(one: Sums, other: Sums) -> Sums {
    Sums { rows: one.rows + other.rows, hash_sum: one.hash_sum.wrapping_add(other.hash_sum) }
}

/// Returns the rows of the earlier slices, and the number of hidden rows that they have reported.
fn written_before(context: &FileContext, plan: &FileRecord) -> Result<(Sums, u64), Error> {
    let (mut sums, mut hidden) = (Sums::default(), 0);
    for &input in plan.earlier_slices() {
        let record =
            catalog::file(context.view.as_ref(), context.key(), input, LogIndex(plan.file.0))?;
        let attested =
            record.as_ref().filter(|it| !it.is_rewritten()).and_then(FileRecord::attested);
        let attested = attested.ok_or(Error::Input { file: plan.file, input })?;
        sums = plus(sums, Sums { rows: attested.rows, hash_sum: attested.row_hash_sum });
        hidden += attested.rows_hidden;
    }
    Ok((sums, hidden))
}

/// Writes a planned slice, as [`crate::compact`] writes a file.
///
/// # Errors
/// As [`crate::compact`].
pub async fn write_slice(
    context: &FileContext,
    plan: &FileRecord,
    cache: &SortCache,
    is_stopping: &(dyn Fn() -> bool + Sync),
) -> Result<AttestOutcome, Error> {
    let (file, compaction) = (plan.file, (context.key(), plan.first_output()));
    let FileContent::Slice(slice) = &plan.content else { return Err(Error::Plan { file }) };
    let schema = catalog::schema(
        context.view.as_ref(),
        context.key(),
        plan.schema_version,
        LogIndex(file.0),
    )?;
    let (before, reported) = written_before(context, plan)?;
    let kept =
        cache.exchange(None).filter(|it| it.compaction == compaction && it.taken <= before.rows);
    let mut sort = match kept {
        Some(sort) => sort,
        None => {
            let sorter = Sorter::new(&schema, &slice.columns, &cache.spill_directory)?;
            let Rewrite { output, rows_in, hidden, .. } =
                read_inputs(context, plan, &schema, slice.cutoff, sorter, is_stopping).await?;
            Sort { compaction, rows: output.finish()?, taken: 0, rows_in, hidden }
        }
    };
    let Sort { rows_in, hidden, .. } = sort;
    let (expected, found) = (before.rows + reported + plan.rows_planned, rows_in.rows);
    let rows_hidden = if slice.earlier.is_empty() { hidden.rows } else { 0 };
    if found != expected || reported + rows_hidden != hidden.rows {
        return Err(Error::PlannedRows { file, expected, found });
    }
    let left = plan.rows_planned - rows_hidden;
    if left == 0 {
        blamed(context, plan, conserve(plan, rows_in, hidden, before)).await?;
        return Ok(AttestOutcome::Empty { rows_hidden });
    }
    let (rows, mut output) = (slice.rows_of(left), Output::new(context, plan, &schema)?);
    sort.write(before.rows, before.rows + rows, &mut output, is_stopping).await?;
    if rows < left {
        cache.exchange(Some(sort));
    }
    let conserved =
        |own| if rows < left { Ok(()) } else { conserve(plan, rows_in, hidden, plus(before, own)) };
    let published = output.publish(context, rows_hidden, conserved).await;
    Ok(AttestOutcome::Written(Box::new(blamed(context, plan, published).await?)))
}
