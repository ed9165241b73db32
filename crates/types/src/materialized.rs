//! Materialized views: tables whose rows only a refresh changes (ADR 0108). They need entry format 15.

use bincode::{Decode, Encode};

use crate::{DataType, Field, FieldId, LogIndex, QueryView, Schema};

/// The last columns of a materialized view, which no query shows: the hash of a row's group, a number
/// that tells the rows of a group apart, and what a refresh keeps of the group. The first two are
/// its key.
pub const INTERNAL_COLUMNS: [&str; 3] = ["_alluvium_group", "_alluvium_serial", "_alluvium_state"];

/// What a step does to a materialized view. It must precede the steps that change the view's rows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MaterializedViewChange {
    /// Makes a table of an earlier step a materialized view without data.
    Create {
        /// Its query.
        view: QueryView,
        /// The interval of its automatic refresh, in milliseconds.
        refresh_ms: Option<u64>,
    },
    /// Sets the interval of its automatic refresh.
    SetRefresh(Option<u64>),
    /// Lets the entry change its rows to the result of its query.
    Refresh(ViewRefresh),
    /// Leaves it without data. The entry must truncate it.
    Clear {
        /// As [`ViewRefresh::read_at`].
        read_at: LogIndex,
        /// The error of the rebuild that has failed, if one has.
        error: Option<String>,
    },
    /// Records the error of a refresh.
    Fail {
        /// As [`ViewRefresh::read_at`].
        read_at: LogIndex,
        /// The message.
        error: String,
    },
    /// Discards a bounded part of the history from before its rebuild.
    DiscardHistory,
}

/// One refresh of a materialized view.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ViewRefresh {
    /// The snapshot that it has read. It conflicts with a refresh after that index.
    pub read_at: LogIndex,
    /// Whether it has also read uncommitted changes. The view then has no position.
    pub has_uncommitted: bool,
    /// The index up to which it reflects all writes, also through other materialized views.
    pub reached: LogIndex,
    /// Identifies how the internal columns were computed.
    pub layout: u64,
    /// The first serial number that no row has had.
    pub next_serial: i64,
    /// Why it has evaluated the whole query; `None` if it was incremental.
    pub reason: Option<String>,
    /// The rows that it has read of the sources.
    pub rows_read: u64,
    /// Whether the result can change while the sources do not.
    pub is_volatile: bool,
    /// Whether the entry keeps none of the view's earlier rows.
    pub replaces_all: bool,
}

impl Schema {
    /// Returns the schema of a materialized view with these columns.
    #[must_use]
    pub fn of_materialized_view(mut fields: Vec<Field>) -> Self {
        let types = [(DataType::Binary, false), (DataType::Int64, false), (DataType::Binary, true)];
        for (name, (data_type, nullable)) in INTERNAL_COLUMNS.into_iter().zip(types) {
            fields.push(Field { id: FieldId(0), name: name.to_owned(), data_type, nullable });
        }
        Self { fields, key_columns: INTERNAL_COLUMNS[..2].iter().map(|&it| it.into()).collect() }
    }

    /// Returns whether it is that of a materialized view.
    #[must_use]
    pub fn is_materialized_view(&self) -> bool {
        let last = self.fields.last_chunk::<{ INTERNAL_COLUMNS.len() }>();
        last.is_some_and(|last| last.iter().map(|it| &it.name).eq(INTERNAL_COLUMNS))
            && self.key_columns == INTERNAL_COLUMNS[..2]
    }

    /// Returns its columns without the [`INTERNAL_COLUMNS`].
    #[must_use]
    pub fn shown_fields(&self) -> &[Field] {
        let internal = if self.is_materialized_view() { INTERNAL_COLUMNS.len() } else { 0 };
        &self.fields[..self.fields.len() - internal]
    }

    /// Returns it as users see it: a materialized view has no internal columns, and so no key.
    #[must_use]
    pub fn shown(mut self) -> Self {
        if self.is_materialized_view() {
            self.fields.truncate(self.shown_fields().len());
            self.key_columns.clear();
        }
        self
    }
}
