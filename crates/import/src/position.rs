//! Positions in the log of a source.

use std::fmt;

use alluvium_types::LogWitness;

/// Orders the positions of one log: the number of a binlog file or zero, and the byte in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogOffset(pub(crate) u64, pub(crate) u64);

/// A point between two transactions: `LSN in slot NAME`, or `FILE:OFFSET on server ID`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Position {
    /// The slot or server, outside which it means nothing.
    pub(crate) origin: String,
    /// The binlog file; empty in PostgreSQL.
    pub(crate) file: String,
    pub(crate) byte: u64,
}

/// Where a table is in the log of its source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The table has the transactions that end at or before this.
    pub position: Position,
    /// The evidence that the log is still the same.
    pub witness: LogWitness,
}

impl Position {
    /// Reads what `Display` has written.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if let Some((lsn, slot)) = text.split_once(" in slot ") {
            return Some(Self::in_slot(parse_lsn(lsn)?, slot));
        }
        let (place, server) = text.rsplit_once(" on server ")?;
        let (file, byte) = place.rsplit_once(':')?;
        Some(Self { origin: server.to_owned(), file: file.to_owned(), byte: byte.parse().ok()? })
    }

    pub(crate) fn in_slot(lsn: u64, slot: &str) -> Self {
        Self { origin: slot.to_owned(), file: String::new(), byte: lsn }
    }

    /// Returns its rank in the log.
    #[must_use]
    pub fn offset(&self) -> LogOffset {
        let file = self.file.rsplit_once('.').and_then(|(_, number)| number.parse().ok());
        LogOffset(file.unwrap_or(0), self.byte)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.file.as_str() {
            "" => write!(f, "{} in slot {}", lsn_text(self.byte), self.origin),
            file => write!(f, "{file}:{} on server {}", self.byte, self.origin),
        }
    }
}

pub(crate) fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    Some(half(high)? << 32 | half(low)?)
}

pub(crate) fn lsn_text(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn & 0xffff_ffff)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_ordered_by_number_and_not_as_text() {
        for texts in [
            ["0/FF in slot a", "0/1000 in slot a", "A/0 in slot a"],
            ["b.999999:90 on server 1", "b.999999:100 on server 1", "b.1000000:4 on server 1"],
        ] {
            let positions = texts.map(|text| Position::parse(text).expect(text));
            assert!(positions.is_sorted_by(|a, b| a.offset() < b.offset()));
            assert_eq!(positions.map(|it| it.to_string()), texts);
        }
    }
}
