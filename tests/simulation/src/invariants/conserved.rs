//! INV-R30, conservation: a file that is attested has exactly the rows that the log has for it: those of its range, or those of
//! its inputs that no tombstone up to the cutoff hides.

use alluvium_simulated_rows::row_hash;
use alluvium_types::{Attest, AttestOutcome};

use super::model::Taken;
use super::{Violation, hold};

/// Judges an attestation that was taken.
pub(super) fn check(taken: &Taken<'_>) -> Result<(), Violation> {
    let Some(Attest { dataset, file, outcome }) = taken.envelope.command.attestation() else {
        return Ok(());
    };
    let expected = taken.model.rows_of(*dataset, *file).unwrap_or_default();
    let rows = expected.len() as u64;
    let sum = { expected.iter() }
        .fold(0_u128, |sum, (index, row)| sum.wrapping_add(row_hash(row, *index)));
    match outcome {
        AttestOutcome::Written(found) => {
            hold("INV-R30", (found.rows, found.row_hash_sum) == (rows, sum), || {
                let (found, hidden) = (found.rows, found.rows_hidden);
                format!(
                    "file {file} has {found} rows less {hidden}, and {rows} others must be in it"
                )
            })
        }
        AttestOutcome::Empty { rows_hidden } => hold("INV-R30", rows == 0, || {
            format!(
                "file {file} is empty but for {rows_hidden} hidden rows, and {rows} must be in it"
            )
        }),
        AttestOutcome::Abandoned { .. } => Ok(()),
    }
}
