//! Operations on syntax trees: names, walks, and the text that is stored.
//!
//! Invariant INV-Q1: names are folded here and nowhere else: an exact match wins, else the only one
//! that differs in case; a quoted name matches exactly.

pub mod assignment;
pub mod calls;
pub mod check;
mod folding;
mod identifiers;
pub mod locking;
mod outline;
pub mod precedence;
mod printing;
mod relation;
pub(crate) mod sources;
pub mod table_calls;
pub(crate) mod version;
pub mod walk;

pub use alluvium_functions::quoted_if_needed;
pub use identifiers::{Names, exact, normalized, quoted};
pub use outline::{functions_in, has_parameter, has_subquery, is_single_scan, is_write};
pub use printing::{printed, quoted_string};
pub use relation::{CATALOG, MAIN, Relation, SYSTEM, is_main};
pub use sources::tables_in;
pub use version::{Version, VersionedName, split_version};
