//! Views of a dataset, as the log stores them.
//!
//! They hold only validated expressions. A view shows the columns that were named at its creation,
//! and none that was added later.

use bincode::{Decode, Encode};

use crate::{DatasetKey, DatasetName, LogIndex, SchemaVersion};

/// Defines a view, or another one in its place.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutView {
    /// Its name: no dataset has it.
    pub name: DatasetName,
    /// What it shows.
    pub definition: ViewDefinition,
    /// What its hashes are keyed with, drawn by the proposer.
    pub hash_key: [u8; 32],
    /// Whether it takes the place of a view of that name.
    pub replaces: bool,
}

/// Defines a view as [`PutView`] does, if what it is over is still what its definition was checked against.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutViewOver {
    /// What that was.
    pub footing: Footing,
    /// The view.
    pub put: PutView,
}

/// The version of a view's base: of a dataset, and of the views between. It never recurs.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Footing {
    /// The indexes at which those views were defined, from the highest down.
    pub views: Vec<LogIndex>,
    /// The dataset.
    pub dataset: DatasetKey,
    /// Its schema.
    pub schema_version: SchemaVersion,
}

/// Ends a view.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DropView {
    /// Its name.
    pub name: DatasetName,
}

/// What a view shows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ViewDefinition {
    /// The dataset or view that it is over.
    pub base: DatasetName,
    /// Its columns.
    pub columns: Vec<ViewColumn>,
    /// Which rows; without it, all.
    pub filter: Option<RowFilter>,
}

/// A column of a view.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ViewColumn {
    /// Its name.
    pub name: String,
    /// The base's column that it shows.
    pub source: String,
    /// What is shown in the place of its values.
    pub redaction: Option<Redaction>,
}

/// A condition on the rows of a view's base.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RowFilter {
    /// The condition, in SQL. Whoever proposed it has planned it over the base's columns.
    pub predicate: String,
    /// The base's columns that are in it.
    pub columns: Vec<String>,
}

/// What is shown in the place of a value. NULL stays NULL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Redaction {
    /// NULL, of the column's type.
    Null,
    /// A text that is the same for the same value, as long as the view's key is.
    Hash,
    /// The first and last characters of a text that is long enough to hide as many as it shows, and stars.
    Mask {
        /// Characters that are shown at the start.
        prefix: u8,
        /// Characters that are shown at the end.
        suffix: u8,
    },
}
