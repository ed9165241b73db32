//! `pg_cursors`. The connection owns the cursors, and passes them to a query among its settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::TimestampMicrosecondArray;

use alluvium_scan::scope::QueryScope;

use super::tables::{Columns, flags, texts};

/// What precedes the name of a cursor in the settings. No name of a setting has a space.
pub(super) const PREFIX: &str = "cursor ";

/// A row of `pg_cursors`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CursorInfo {
    /// The text of its `DECLARE`.
    pub statement: String,
    /// Whether it was declared `WITH HOLD`.
    pub is_holdable: bool,
    /// Whether it was declared `BINARY`.
    pub is_binary: bool,
    /// When it was declared, in milliseconds since the Unix epoch.
    pub created_ms: u64,
}

impl CursorInfo {
    /// Adds the cursor with this name to the settings of a query.
    pub fn add_to(&self, name: &str, settings: &mut BTreeMap<String, String>) {
        let Self { statement, is_holdable, is_binary, created_ms } = self;
        let value = format!("{is_holdable} {is_binary} {created_ms} {statement}");
        settings.insert(format!("{PREFIX}{name}"), value);
    }

    fn parse(value: &str) -> Option<Self> {
        let mut parts = value.splitn(4, ' ');
        Some(Self {
            is_holdable: parts.next()?.parse().ok()?,
            is_binary: parts.next()?.parse().ok()?,
            created_ms: parts.next()?.parse().ok()?,
            statement: parts.next()?.to_owned(),
        })
    }
}

/// Returns the rows of `pg_cursors`.
pub(super) fn rows(scope: &QueryScope) -> Columns {
    let settings = scope.settings.iter().flat_map(|settings| settings.iter());
    let all: Vec<_> = settings
        .filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, CursorInfo::parse(value)?)))
        .collect();
    let cursors = || all.iter().map(|(_, cursor)| cursor);
    let times = cursors().map(|it| i64::try_from(it.created_ms).ok()?.checked_mul(1_000));
    let times = TimestampMicrosecondArray::from_iter(times).with_timezone("UTC");
    vec![
        ("name", texts(all.iter().map(|(name, _)| name))),
        ("statement", texts(cursors().map(|it| &it.statement))),
        ("is_holdable", flags(cursors().map(|it| it.is_holdable))),
        ("is_binary", flags(cursors().map(|it| it.is_binary))),
        ("is_scrollable", flags(cursors().map(|_| false))),
        ("creation_time", Arc::new(times)),
    ]
}
