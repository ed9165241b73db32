//! Searches in the chain of causes of an error.

use std::error::Error as StdError;
use std::io::ErrorKind;

use datafusion::error::DataFusionError;

/// The most links of a chain that are followed.
const CHAIN_MAX: usize = 64;

/// Finds an error of a type among an error's sources and payloads.
pub fn find<'a, T: StdError + 'static>(error: &'a (dyn StdError + 'static)) -> Option<&'a T> {
    let mut next = Some(error);
    for _ in 0..CHAIN_MAX {
        let current = next?;
        if let Some(found) = current.downcast_ref::<T>() {
            return Some(found);
        }
        // Boxes and shared errors hide what they hold from `downcast_ref`.
        next = match current.downcast_ref::<DataFusionError>() {
            Some(DataFusionError::External(inner)) => Some(inner.as_ref()),
            Some(DataFusionError::Shared(inner)) => Some(inner.as_ref()),
            Some(DataFusionError::Context(_, inner)) => Some(inner.as_ref()),
            Some(DataFusionError::Diagnostic(_, inner)) => Some(inner.as_ref()),
            Some(DataFusionError::Collection(all)) => {
                all.first().map(|first| first as &(dyn StdError + 'static))
            }
            Some(_) | None => {
                let payload = current.downcast_ref::<std::io::Error>();
                match payload.and_then(std::io::Error::get_ref) {
                    Some(payload) => Some(payload),
                    None => current.source(),
                }
            }
        };
    }
    None
}

/// Says whether something failed for want of room on a disk.
pub fn is_full(error: &DataFusionError) -> bool {
    let failed = find::<std::io::Error>(error).map(std::io::Error::kind);
    matches!(failed, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}
