//! The position of a consumer as text.

use std::fmt;
use std::str::FromStr;

use xxhash_rust::xxh3::xxh3_64;

use alluvium_state_machine::record::ConsumerRecord;
use alluvium_types::{ConsumerPosition, LogIndex};

const SNAPSHOT: &str = "snapshot-";

/// A position of one consumer in one cluster. It is always at the end of a write.
///
/// Its text is `index@stamp`, which begins with `snapshot-` while the snapshot is still to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConsumerCursor {
    /// The position.
    pub position: ConsumerPosition,
    stamp: u64,
}

/// A text that is not a [`ConsumerCursor`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidCursor(String);

impl ConsumerCursor {
    /// Returns the stored position of a consumer.
    #[must_use]
    pub fn of(cluster_id: u128, name: &str, consumer: &ConsumerRecord) -> Self {
        let created_at = consumer.created_at.0.to_le_bytes();
        let stamp =
            xxh3_64(&[&cluster_id.to_le_bytes()[..], &created_at, name.as_bytes()].concat());
        Self { position: consumer.position, stamp }
    }

    /// Returns the position of the same consumer after a log entry.
    #[must_use]
    pub fn after(self, index: LogIndex) -> Self {
        Self { position: ConsumerPosition { index, needs_snapshot: false }, ..self }
    }

    /// Refuses it unless it is of the same consumer as another cursor.
    ///
    /// # Errors
    /// If it is of an earlier consumer of that name, of another one, or of another cluster.
    pub fn check(self, own: Self, name: &str) -> Result<Self, alluvium_semantics::error::Error> {
        if self.stamp == own.stamp {
            return Ok(self);
        }
        Err(alluvium_semantics::error::invalid(format!(
            "cursor '{self}' does not belong to consumer {name:?} of this cluster; \
             system.consumers has its position"
        )))
    }
}

impl fmt::Display for ConsumerCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ConsumerPosition { index, needs_snapshot } = self.position;
        write!(f, "{}{index}@{:016x}", if needs_snapshot { SNAPSHOT } else { "" }, self.stamp)
    }
}

impl FromStr for ConsumerCursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let rest = text.strip_prefix(SNAPSHOT);
        let parsed = rest.unwrap_or(text).split_once('@').and_then(|(index, stamp)| {
            let (index, needs_snapshot) = (LogIndex(index.parse().ok()?), rest.is_some());
            let stamp = u64::from_str_radix(stamp, 16).ok()?;
            Some(Self { position: ConsumerPosition { index, needs_snapshot }, stamp })
        });
        parsed.ok_or_else(|| InvalidCursor(text.to_owned()))
    }
}

impl fmt::Display for InvalidCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not the cursor of a consumer", self.0)
    }
}

impl std::error::Error for InvalidCursor {}
