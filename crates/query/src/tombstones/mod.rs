//! Resolves tombstones to the positions of deleted rows, once for each file and delta.
//!
//! A tombstone that cannot be read fails the query.
//!
//! Invariant INV-Q2: a row is hidden at an index exactly when some tombstone of its key lies above
//! the row's own index and not above that index.

pub(crate) mod positions;
mod resolver;
pub(crate) mod visible;

pub(crate) use resolver::{DeltaTarget, FileTarget, Resolver, ScanTombstones};
pub(crate) use visible::visible;
