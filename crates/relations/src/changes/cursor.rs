//! A position in the change feed of one table, and the table that it belongs to.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{DatasetKey, LogIndex};

use crate::identity::{is_live, table_reference};
use crate::name_lookup::TableOrView;

/// Set in the stamp of a cursor that names its table. No log index has this bit.
const NAMES_TABLE: u64 = 1 << 63;
/// The bits of such a stamp that tell one erasure from the next. A feed flips those of its origin;
/// see [`FeedIdentity`]. The others are a hash of the table.
const ERASURE_BITS: u64 = (1 << 24) - 1;

/// A position in the change feed of a table. It is valid on every node.
///
/// Its text is `index:skip@stamp`. A log index, or the cursor of an earlier version, has less than
/// that and names no table. Cursors compare by their position alone.
#[derive(Debug, Clone, Copy, Default)]
pub struct FeedCursor {
    /// All changes up to this index have been consumed.
    pub index: LogIndex,
    /// The number of changes of the next entry that have been consumed.
    skip: u64,
    /// The table, and its last erasure when `skip` was counted. They share one number because the
    /// clients of earlier versions parse exactly three; theirs is the index of the erasure.
    stamp: u64,
}

fn stamp_of(table: DatasetKey) -> u64 {
    NAMES_TABLE | (xxh3_64(table_reference(table).as_bytes()) & !ERASURE_BITS)
}

impl FeedCursor {
    /// Returns the position after a log entry, in any table.
    #[must_use]
    pub fn after(index: LogIndex) -> Self {
        Self { index, ..Self::default() }
    }

    /// Returns the position after a log entry, in this table.
    #[must_use]
    pub fn in_table(table: DatasetKey, index: LogIndex) -> Self {
        Self { index, skip: 0, stamp: stamp_of(table) }
    }

    /// Returns the position `skip` changes into the next entry, as counted after the table's erasure
    /// at `rewritten_at`.
    #[must_use]
    pub fn skipping(self, skip: u64, rewritten_at: LogIndex) -> Self {
        let erasure = rewritten_at.0 & self.erasure_bits();
        Self { skip, stamp: (self.stamp & !self.erasure_bits()) | erasure, ..self }
    }

    /// Returns the number of changes of the next entry that have been consumed.
    #[must_use]
    pub fn skip(self) -> u64 {
        self.skip
    }

    /// Returns whether an erasure at `rewritten_at` may have changed the rows that it has counted.
    #[must_use]
    pub fn is_outdated_by(self, rewritten_at: LogIndex) -> bool {
        0 < self.skip && (self.stamp ^ rewritten_at.0) & self.erasure_bits() != 0
    }

    /// Returns whether it belongs to another table than this one.
    #[must_use]
    pub fn is_of_other(self, table: DatasetKey) -> bool {
        self.names_table() && self.stamp & !ERASURE_BITS != stamp_of(table)
    }

    fn names_table(self) -> bool {
        self.stamp & NAMES_TABLE != 0
    }

    fn erasure_bits(self) -> u64 {
        if self.names_table() { ERASURE_BITS } else { u64::MAX }
    }
}

impl PartialEq for FeedCursor {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for FeedCursor {}

impl PartialOrd for FeedCursor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for FeedCursor {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.index, self.skip).cmp(&(other.index, other.skip))
    }
}

impl fmt::Display for FeedCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.skip, self.stamp) {
            (0, 0) => write!(f, "{}", self.index),
            (skip, 0) => write!(f, "{}:{skip}", self.index),
            (skip, stamp) => write!(f, "{}:{skip}@{stamp}", self.index),
        }
    }
}

impl FromStr for FeedCursor {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (index, skip) = text.split_once(':').unwrap_or((text, "0"));
        let (skip, stamp) = skip.split_once('@').unwrap_or((skip, "0"));
        Ok(Self { index: LogIndex(index.parse()?), skip: skip.parse()?, stamp: stamp.parse()? })
    }
}

/// What the cursors of a feed belong to: a table, in one cluster, as one definition of a view shows
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedIdentity {
    pub table: DatasetKey,
    view: Option<u64>,
    /// That of its cursors at the end of a write.
    stamp: u64,
    /// A hash of the cluster and the view. It is not zero, which the cursors of releases have.
    origin: u64,
}

/// Why a cursor cannot continue in a feed of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CursorFault {
    /// An erasure may have changed the rows that it has counted.
    Erased,
    /// It is of another cluster, or of another definition of the view.
    OtherFeed,
}

impl FeedIdentity {
    pub fn of(found: &TableOrView, scope: &QueryScope) -> Result<Self, Error> {
        let (table, view) = match found {
            TableOrView::Dataset(table) => (table.key(), None),
            TableOrView::View(view) => (view.dataset().key(), Some(view.fingerprint())),
        };
        let cluster = scope.sources.system.cluster_id().to_le_bytes();
        let origin = (xxh3_64_with_seed(&cluster, view.unwrap_or(0)) & ERASURE_BITS).max(1);
        // During an upgrade, an older member would take the origin for an erasure.
        let is_known = DEPENDENCY_FORMAT <= scope.usable_format()?;
        let stamp = stamp_of(table) | if is_known { origin } else { 0 };
        Ok(Self { table, view, stamp, origin })
    }

    pub fn is_view(self) -> bool {
        self.view.is_some()
    }

    /// Returns the position after a log entry.
    pub fn after(self, index: LogIndex) -> FeedCursor {
        self.within(index, 0, LogIndex(0))
    }

    /// Returns the position `skip` changes into the entry after `index`, as counted after the
    /// table's erasure at `rewritten_at`.
    pub fn within(self, index: LogIndex, skip: u64, rewritten_at: LogIndex) -> FeedCursor {
        FeedCursor { index, skip, stamp: self.stamp ^ (rewritten_at.0 & ERASURE_BITS) }
    }

    /// Checks a cursor. One of another table has no fault, because it starts at the `create`.
    pub fn fault(self, cursor: FeedCursor, rewritten_at: LogIndex) -> Option<CursorFault> {
        if !cursor.names_table() {
            return cursor.is_outdated_by(rewritten_at).then_some(CursorFault::Erased);
        }
        let erasure = if 0 < cursor.skip { rewritten_at.0 } else { 0 };
        // What it has counted after, if it is of a release or of this feed.
        let counted = [0, self.origin].map(|origin| (cursor.stamp & ERASURE_BITS) ^ origin);
        if (cursor.stamp ^ self.stamp) & !ERASURE_BITS != 0
            || counted.contains(&(erasure & ERASURE_BITS))
        {
            return None;
        }
        let is_earlier = counted.iter().any(|it| *it < erasure);
        Some(if is_earlier { CursorFault::Erased } else { CursorFault::OtherFeed })
    }
}

/// Returns the word for what a cursor continues in, when the consumer calls it by this exact name:
/// the name itself, or a reference to the cursor's table if that has been renamed.
pub fn followed(name: &str, cursor: FeedCursor, scope: &QueryScope) -> Result<String, Error> {
    let (metadata, Ok(parsed)) = (scope.sources.view.as_ref(), name.parse()) else {
        return Ok(name.to_owned());
    };
    let present = TableOrView::by_name(name, scope.at, scope)?.map(|found| found.dataset());
    let refused = || Err(Error::OtherTable { table: name.to_owned(), at: cursor.index });
    if cursor.names_table() && present.is_none_or(|present| cursor.is_of_other(present)) {
        let bearers = catalog::bearers(metadata, &parsed)?;
        match bearers.into_iter().find(|key| !cursor.is_of_other(*key)) {
            Some(own) if scope.can_read(own) && is_live(own, scope)? => {
                return Ok(table_reference(own));
            }
            // The table never had this name. That of a view says nothing about its table.
            None if present.is_some() && catalog::view_named(metadata, &parsed)?.is_none() => {
                return refused();
            }
            Some(_) | None => {}
        }
    }
    // The feed of a newer table begins with its `create`, which tells the consumer to start again.
    let present = match present {
        Some(present) if catalog::created_at(metadata, present)? <= cursor.index => present,
        Some(_) | None => return Ok(name.to_owned()),
    };
    let is_other = match cursor.names_table() {
        true => cursor.is_of_other(present),
        false => catalog::key_of(metadata, &parsed, cursor.index)?.is_some_and(|it| it != present),
    };
    if is_other { refused() } else { Ok(name.to_owned()) }
}
