//! The productions for the DDL that sqlparser lacks, and their syntax trees.
//!
//! A clause that cannot be honored is rejected, never ignored.

pub(super) mod access;
pub(super) mod catalog;
pub(super) mod history;
pub mod identity;
pub(super) mod index;
mod layout;
pub(super) mod maintenance;
pub(super) mod materialized;
pub(super) mod objects;
pub(super) mod sequence;
pub(super) mod streams;
pub(super) mod table;
pub(super) mod view;

pub use access::{AccessStatement, ParsedAccess, Password};
pub use catalog::ParsedCatalog;
pub use history::ParsedHistory;
pub use index::{CreateIndex, ParsedIndex};
pub use layout::LayoutClause;
pub use maintenance::ParsedMaintenance;
pub use materialized::{CreateMaterialized, ParsedMaterialized, ViewSettings};
pub use objects::{Commented, ObjectKind, ParsedDdl, Truncate};
pub use sequence::{ParsedSequence, SequenceClauses};
pub use streams::{ParsedConsumer, StreamSettings};
pub use table::{Like, ParsedTable, TableClauses};
pub use view::{CreateView, ParsedView};
