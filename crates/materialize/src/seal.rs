//! Seal: writes the unsealed rows of a range of the log, or the parts of a load, to one data file.
//!
//! All metadata is read as of the plan's entry, so a replica that lags writes the same bytes.

use alluvium_rows::adapt;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DeltaRecord, FileContent, FileRecord};
use alluvium_types::{AttestOutcome, LogIndex};

use crate::context::{FileContext, yield_now};
use crate::deltas::{read_delta, read_table_delta};
use crate::error::{Error, Sums};
use crate::publish::{Output, hashes};

/// Makes a planned seal: writes the file, reads it back, and returns what to attest. Memory is bounded by
/// the file and by one delta.
///
/// # Errors
/// A delta that cannot be read, rows that are not those planned, other bytes under the file's key, or a file
/// that does not read back as it was written.
pub async fn seal(context: &FileContext, plan: &FileRecord) -> Result<AttestOutcome, Error> {
    let (view, dataset, at) = (context.view.as_ref(), context.key(), LogIndex(plan.file.0));
    let (first, last, deltas) = match &plan.content {
        FileContent::Seal { first, last } => {
            (*first, *last, catalog::deltas_in(view, dataset, *first, *last, at)?)
        }
        FileContent::Load { entries, .. } => {
            // One delta for each part, so that only one is in memory at a time.
            let deltas = entries.iter().map(|entry| DeltaRecord {
                schema_version: plan.schema_version,
                rows: u64::from(entry.rows),
                bytes: u64::from(entry.rows_bytes),
                entries: vec![*entry],
            });
            (at, at, deltas.map(|delta| (at, delta)).collect())
        }
        FileContent::Compaction { .. }
        | FileContent::Slice(_)
        | FileContent::Shared { .. }
        | FileContent::Erasure { .. } => {
            return Err(Error::Plan { file: plan.file });
        }
    };
    // The file of a reservation gets its schema version after its plan.
    let schema_of = |version| catalog::schema(view, dataset, version, at.max(plan.folded_to));
    let schema = schema_of(plan.schema_version)?;
    let mut output = Output::new(context, plan, &schema)?;
    let (mut written, is_load) =
        (Sums::default(), matches!(plan.content, FileContent::Load { .. }));
    for (visible_at, delta) in deltas {
        let own = schema_of(delta.schema_version)?;
        let batches = match is_load {
            true => read_delta(context.log.as_ref(), &delta, visible_at, &own)?,
            false => {
                read_table_delta(context.log.as_ref(), view, dataset, &delta, visible_at, &own)?
            }
        };
        for batch in &batches {
            let rows = adapt(batch, &own, &schema)?;
            written.add(&hashes(plan, &rows)?);
            output.write(&rows)?;
        }
        // A seal of small writes runs to its end: it is what the others yield to.
        if is_load {
            yield_now().await;
        }
    }
    let (expected, found) = (plan.rows_planned, output.rows());
    if found != expected || found == 0 {
        return Err(Error::PlannedRows { file: plan.file, expected, found });
    }
    let same = |found| match found == written {
        true => Ok(()),
        false => Err(Error::Differs { file: plan.file, expected: written, found }),
    };
    let attested = output.publish(context, 0, same).await?;
    let is_within = first <= attested.first_index && attested.last_index <= last;
    assert!(is_within, "a sealed row lies outside {first} to {last}");
    Ok(AttestOutcome::Written(Box::new(attested)))
}
