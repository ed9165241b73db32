//! Resolves tombstones to the positions of deleted rows, once for each file and delta.
//!
//! A tombstone that cannot be read fails the query.
//!
//! Invariant INV-Q2: a row is hidden at an index exactly when some tombstone of its key lies above
//! the row's own index and not above that index.

pub mod positions;
mod resolver;
pub mod visible;

pub use resolver::{FileTarget, Resolver, ScanTombstones, UnsealedTarget};
pub use visible::visible;
