//! Compaction: merges data files into one, without the rows that tombstones up to a cutoff hide.
//!
//! Rows keep their indexes. No metadata newer than the plan is read: a tombstone that arrives
//! meanwhile has an index above the cutoff, and readers apply it. Invariant INV-F2: the attested
//! input rows, minus the hidden rows, equal the rows that are read back, by count and by hash sum.

use alluvium_parquet::RowGroup;
use alluvium_rows::{KeyEncoder, adapt};
use alluvium_state_machine::catalog::{self, ErasedKeys, RowSelector, SchemaHistory};
use alluvium_state_machine::record::{FileContent, FileRecord};
use alluvium_types::{AttestOutcome, Attested, FileId, LogIndex, Schema};
use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::{filter_record_batch, not};
use roaring::RoaringBitmap;

use crate::context::{FileContext, storage_digest, yield_now};
use crate::error::{Error, Sums};
use crate::publish::{Output, hashes, parquet, read_attested, read_back, slices};
use crate::tombstones::{TombstoneIndex, row_indexes};

/// Makes a planned compaction: writes the output, reads it back, and returns what to attest; `Empty` when no
/// row is left. Memory is bounded by the output and by one input.
///
/// `is_stopping` is asked between batches of rows: a node that stops does not wait for the rest.
///
/// # Errors
/// An input that is missing or damaged; [`Error::Conservation`]; [`Error::Stopped`]; as [`crate::seal`] else.
pub async fn compact(
    context: &FileContext,
    plan: &FileRecord,
    is_stopping: &(dyn Fn() -> bool + Sync),
) -> Result<AttestOutcome, Error> {
    let FileContent::Compaction { cutoff, .. } = &plan.content else {
        return Err(Error::Plan { file: plan.file });
    };
    let at = LogIndex(plan.file.0);
    let schema = catalog::schema(context.view.as_ref(), context.key(), plan.schema_version, at)?;
    let output = Output::new(context, plan, &schema)?;
    let rewrite = read_inputs(context, plan, &schema, *cutoff, output, is_stopping).await?;
    blamed(context, plan, rewrite.finish(context).await).await
}

/// Passes the visible rows of a compaction's inputs to `output`.
pub(crate) async fn read_inputs<'a, S: Sink>(
    context: &FileContext,
    plan: &'a FileRecord,
    schema: &Schema,
    cutoff: LogIndex,
    output: S,
    is_stopping: &(dyn Fn() -> bool + Sync),
) -> Result<Rewrite<'a, S>, Error> {
    let at = LogIndex(plan.file.0);
    let mut rewrite = Rewrite::new(plan, cutoff, tombstones(context, schema, cutoff, at)?, output);
    for (record, attested) in &live_inputs(context, plan)? {
        let from =
            catalog::schema(context.view.as_ref(), context.key(), record.schema_version, at)?;
        rewrite
            .input(context, record, attested, Schemas { from: &from, to: schema }, is_stopping)
            .await?;
    }
    Ok(rewrite)
}

/// Writes the planned version of a file without erased rows, as [`compact`] does.
///
/// # Errors
/// As [`compact`].
pub async fn erase(
    context: &FileContext,
    plan: &FileRecord,
    is_stopping: &(dyn Fn() -> bool + Sync),
) -> Result<AttestOutcome, Error> {
    let (view, unplanned) = (context.view.as_ref(), || Error::Plan { file: plan.file });
    let FileContent::Erasure { erasure, input, rows, .. } = &plan.content else {
        return Err(unplanned());
    };
    let keys = ErasedKeys::of(view, *erasure)?.ok_or_else(unplanned)?;
    let cutoff = rows.last().ok_or_else(unplanned)?.0.next();
    let record = catalog::file(view, context.key(), *input, LogIndex::MAX)?;
    let Some((record, attested)) = record.as_ref().and_then(|it| Some((it, it.attested()?))) else {
        return Err(Error::Input { file: plan.file, input: *input });
    };
    let schema = catalog::schema(view, context.key(), plan.schema_version, LogIndex::MAX)?;
    let history = SchemaHistory::of(view, &context.dataset)?;
    let selector = keys.select(&history, &schema).ok_or_else(unplanned)?;
    let filter = RowFilter::Erased(KeyEncoder::new(&selector.schema)?, selector);
    let mut rewrite =
        Rewrite::new(plan, cutoff, Some(filter), Output::new(context, plan, &schema)?);
    rewrite
        .input(context, record, attested, Schemas { from: &schema, to: &schema }, is_stopping)
        .await?;
    rewrite.finish(context).await
}

/// Returns the error of the input that does not hold the rows which the log attests, if that is why the rows
/// do not add up.
pub(crate) async fn blamed<T>(
    context: &FileContext,
    plan: &FileRecord,
    outcome: Result<T, Error>,
) -> Result<T, Error> {
    if let Err(Error::Conservation { .. }) = outcome {
        for (record, attested) in &live_inputs(context, plan)? {
            let expected = Sums { rows: attested.rows, hash_sum: attested.row_hash_sum };
            let digest = storage_digest(&attested.digest);
            let found = read_back(context, record, &digest, attested.rows).await?;
            if found != expected {
                return Err(Error::Differs { file: record.file, expected, found });
            }
        }
    }
    outcome
}

/// The rows that a rewrite leaves out.
enum RowFilter<'a> {
    /// Those that the tombstones of a compaction hide.
    Tombstones(KeyEncoder, TombstoneIndex),
    /// Those of an erasure.
    Erased(KeyEncoder, RowSelector<'a>),
}

impl RowFilter<'_> {
    /// Returns their positions among the rows from below `cutoff` of a file.
    fn positions(
        &self,
        rows: &RecordBatch,
        folded_to: LogIndex,
        cutoff: LogIndex,
    ) -> Result<RoaringBitmap, Error> {
        match self {
            Self::Tombstones(keys, index) => {
                Ok(index.resolve_after(keys, rows, folded_to, cutoff)?)
            }
            Self::Erased(keys, selector) => {
                let (indexes, mut found) = (row_indexes(rows)?, RoaringBitmap::new());
                keys.encode_present_rows(rows, |row, key| {
                    if indexes[row] < cutoff.0 && selector.matches(key) {
                        found.insert(u32::try_from(row).expect("a batch has fewer than 2^32 rows"));
                    }
                })?;
                Ok(found)
            }
        }
    }
}

fn tombstones(
    context: &FileContext,
    schema: &Schema,
    cutoff: LogIndex,
    at: LogIndex,
) -> Result<Option<RowFilter<'static>>, Error> {
    if schema.key_columns.is_empty() {
        return Ok(None);
    }
    let mut blocks = catalog::tombstones(context.view.as_ref(), context.key(), at)?;
    blocks.retain(|(index, _)| *index <= cutoff);
    if blocks.is_empty() {
        return Ok(None);
    }
    let index = TombstoneIndex::from_blocks(&blocks);
    Ok(Some(RowFilter::Tombstones(KeyEncoder::new(schema)?, index)))
}

fn live_inputs(
    context: &FileContext,
    plan: &FileRecord,
) -> Result<Vec<(FileRecord, Attested)>, Error> {
    let live = |&input: &FileId| {
        let at = LogIndex(plan.file.0);
        let record = catalog::file(context.view.as_ref(), context.key(), input, at)?;
        let missing = Error::Input { file: plan.file, input };
        let Some(record) = record.filter(FileRecord::is_live) else { return Err(missing) };
        let Some(attested) = record.attested().cloned() else { return Err(missing) };
        Ok((record, attested))
    };
    plan.compaction_inputs().unwrap_or_default().iter().map(live).collect()
}

/// Where the visible rows of a rewrite go.
pub(crate) trait Sink {
    fn write(&mut self, rows: &RecordBatch) -> Result<(), Error>;

    /// Returns whether it takes a row group without decoding it.
    fn can_copy(&self, _group: &RowGroup) -> bool {
        false
    }

    fn copy(&mut self, _group: &RowGroup) -> Result<(), Error> {
        unreachable!("it copies no row group")
    }
}

impl Sink for Output<'_> {
    fn write(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        Output::write(self, rows)
    }

    fn can_copy(&self, group: &RowGroup) -> bool {
        Output::can_copy(self, group)
    }

    fn copy(&mut self, group: &RowGroup) -> Result<(), Error> {
        Output::copy(self, group)
    }
}

pub(crate) struct Rewrite<'a, S> {
    plan: &'a FileRecord,
    cutoff: LogIndex,
    filter: Option<RowFilter<'a>>,
    pub(crate) output: S,
    pub(crate) rows_in: Sums,
    pub(crate) hidden: Sums,
}

/// The schema of an input file, and the one that its rows are adapted to.
struct Schemas<'a> {
    from: &'a Schema,
    to: &'a Schema,
}

impl<'a, S: Sink> Rewrite<'a, S> {
    fn new(
        plan: &'a FileRecord,
        cutoff: LogIndex,
        filter: Option<RowFilter<'a>>,
        output: S,
    ) -> Self {
        let (rows_in, hidden) = (Sums::default(), Sums::default());
        Self { plan, cutoff, filter, output, rows_in, hidden }
    }

    /// Copies the visible rows of one input. What the input held is known from the log, so its rows are hashed
    /// only when they change with their schema.
    async fn input(
        &mut self,
        context: &FileContext,
        record: &FileRecord,
        attested: &Attested,
        Schemas { from, to }: Schemas<'_>,
        is_stopping: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), Error> {
        let bytes = read_attested(context, record, attested).await?;
        let is_adapted = from != to;
        let expected = Sums { rows: attested.rows, hash_sum: attested.row_hash_sum };
        let mut read = Sums { rows: 0, hash_sum: if is_adapted { 0 } else { expected.hash_sum } };
        let unreadable = |source| parquet(record, source);
        for group in alluvium_parquet::row_groups(&bytes).map_err(unreadable)? {
            let can_copy = !is_adapted && self.output.can_copy(&group);
            if can_copy && self.filter.is_none() {
                if is_stopping() {
                    return Err(Error::Stopped);
                }
                read.rows += group.rows();
                self.output.copy(&group)?;
                yield_now().await;
                continue;
            }
            // Its rows so far, while it may still be copied as it is.
            let mut unchanged = can_copy.then(Vec::new);
            for batch in group.open().map_err(unreadable)? {
                if is_stopping() {
                    return Err(Error::Stopped);
                }
                for batch in slices(&batch.map_err(unreadable)?, to) {
                    let rows = adapt(&batch, from, to)?;
                    if is_adapted {
                        read.add(&hashes(record, &batch)?);
                        self.rows_in.add(&hashes(self.plan, &rows)?);
                    } else {
                        read.rows += rows.num_rows() as u64;
                    }
                    self.add(rows, record.folded_to, &mut unchanged)?;
                    yield_now().await;
                }
            }
            if unchanged.is_some() {
                self.output.copy(&group)?;
            }
        }
        if read != expected {
            return Err(Error::Differs { file: record.file, expected, found: read });
        }
        if !is_adapted {
            self.rows_in.rows += expected.rows;
            self.rows_in.hash_sum = self.rows_in.hash_sum.wrapping_add(expected.hash_sum);
        }
        Ok(())
    }

    /// Writes the visible rows of a batch, or keeps them in `unchanged` while none is hidden.
    fn add(
        &mut self,
        batch: RecordBatch,
        folded_to: LogIndex,
        unchanged: &mut Option<Vec<RecordBatch>>,
    ) -> Result<(), Error> {
        let rows = &batch;
        let hidden = match &self.filter {
            Some(filter) => filter.positions(rows, folded_to, self.cutoff)?,
            None => RoaringBitmap::new(),
        };
        if hidden.is_empty() {
            let Some(unchanged) = unchanged else { return self.output.write(rows) };
            unchanged.push(batch);
            return Ok(());
        }
        for earlier in unchanged.take().into_iter().flatten() {
            self.output.write(&earlier)?;
        }
        let is_kept = |row: usize| !u32::try_from(row).is_ok_and(|row| hidden.contains(row));
        let kept: BooleanArray = (0..rows.num_rows()).map(|row| Some(is_kept(row))).collect();
        let gone = not(&kept).and_then(|gone| filter_record_batch(rows, &gone));
        self.hidden.add(&hashes(self.plan, &gone.map_err(alluvium_rows::Error::from)?)?);
        let rows = filter_record_batch(rows, &kept).map_err(alluvium_rows::Error::from)?;
        self.output.write(&rows)
    }
}

impl Rewrite<'_, Output<'_>> {
    async fn finish(self, context: &FileContext) -> Result<AttestOutcome, Error> {
        let Self { plan, output, rows_in, hidden, .. } = self;
        let (expected, found) = (plan.rows_planned, rows_in.rows);
        if found != expected {
            return Err(Error::PlannedRows { file: plan.file, expected, found });
        }
        if output.rows() == 0 {
            conserve(plan, rows_in, hidden, Sums::default())?;
            return Ok(AttestOutcome::Empty { rows_hidden: hidden.rows });
        }
        let conserved = |rows_out| conserve(plan, rows_in, hidden, rows_out);
        let attested = output.publish(context, hidden.rows, conserved).await?;
        Ok(AttestOutcome::Written(Box::new(attested)))
    }
}

/// INV-F2, by count and by sum.
pub(crate) fn conserve(
    plan: &FileRecord,
    rows_in: Sums,
    rows_hidden: Sums,
    rows_out: Sums,
) -> Result<(), Error> {
    let by_count = rows_in.rows.checked_sub(rows_hidden.rows) == Some(rows_out.rows);
    let by_sum = rows_in.hash_sum.wrapping_sub(rows_hidden.hash_sum) == rows_out.hash_sum;
    if by_count && by_sum {
        return Ok(());
    }
    Err(Error::Conservation { file: plan.file, rows_in, rows_hidden, rows_out })
}
