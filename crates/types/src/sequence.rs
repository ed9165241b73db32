//! The sequences of `CREATE SEQUENCE`, `SERIAL` and identity columns (ADR 0079). They need entry
//! format 14.

use std::fmt;

use bincode::{Decode, Encode};

use crate::codec::{DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use crate::{DatasetKey, DatasetName, LogIndex};

/// How a stored default names a sequence, before its id.
const REFERENCE: &str = "'#sequence ";

/// The identity of a sequence, which its creator chooses at random. All branches share it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct SequenceId(pub u64);

impl SequenceId {
    /// Reads the text of [`fmt::Display`], which no name can be.
    #[must_use]
    pub fn of_reference(text: &str) -> Option<Self> {
        text.strip_prefix(&REFERENCE[1..])?.parse().ok().map(Self)
    }

    /// Returns the sequences that a stored default calls.
    pub fn all_in(default: &str) -> impl Iterator<Item = Self> + '_ {
        let rests = default.split(REFERENCE).skip(1);
        rests.filter_map(|rest| rest.split_once('\'')?.0.parse().ok().map(Self))
    }
}

impl fmt::Display for SequenceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", &REFERENCE[1..], self.0)
    }
}

/// When an identity column takes the next value of its sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Generated {
    /// A statement must not give it a value, unless it says `OVERRIDING SYSTEM VALUE`.
    Always,
    /// Unless the statement gives it a value.
    ByDefault,
}

/// A default that is the next value of a sequence, and nothing else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SequenceDefault {
    /// The sequence.
    pub sequence: SequenceId,
    /// Set for an identity column.
    pub identity: Option<Generated>,
}

impl SequenceDefault {
    /// Returns the default that calls `sequence`.
    #[must_use]
    pub const fn new(sequence: SequenceId, identity: Option<Generated>) -> Self {
        Self { sequence, identity }
    }

    /// Returns its text as a [`crate::Property::Default`].
    #[must_use]
    pub fn stored(self) -> String {
        let comment = match self.identity {
            None => "",
            Some(Generated::Always) => " /* identity always */",
            Some(Generated::ByDefault) => " /* identity by default */",
        };
        format!("nextval('{}'){comment}", self.sequence)
    }

    /// Recognizes the text of [`Self::stored`].
    #[must_use]
    pub fn of_stored(default: &str) -> Option<Self> {
        let sequence = SequenceId::all_in(default).next()?;
        let kinds = [None, Some(Generated::Always), Some(Generated::ByDefault)];
        kinds
            .map(|identity| Self { sequence, identity })
            .into_iter()
            .find(|it| it.stored() == default)
    }
}

/// Which values a sequence has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SequenceOptions {
    /// The bits of its type: 16, 32 or 64.
    pub bits: u8,
    /// The difference of two values; not zero.
    pub increment: i64,
    /// The lowest value.
    pub min: i64,
    /// The highest value.
    pub max: i64,
    /// The first value, also after `RESTART`.
    pub start: i64,
    /// The fewest values that a node allocates at a time, or [`Self::ORDERED`].
    pub cache: u32,
    /// Whether it begins again after its last value.
    pub cycles: bool,
}

/// How far a sequence has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SequencePosition {
    /// The last value that was allocated, or else the next one.
    pub value: i64,
    /// Whether `value` was allocated.
    pub is_called: bool,
}

impl SequenceOptions {
    /// The `cache` of an explicit `CACHE 1`: values ascend in time across all nodes. It needs entry
    /// format 15.
    pub const ORDERED: u32 = 0;

    /// Returns whether its `cache` is [`Self::ORDERED`].
    #[must_use]
    pub fn is_ordered(&self) -> bool {
        self.cache == Self::ORDERED
    }

    /// Returns the lowest and the highest value of an integer type.
    #[must_use]
    pub fn range_of(bits: u8) -> (i64, i64) {
        let max = i64::MAX >> (64 - bits.clamp(1, 64));
        (-max - 1, max)
    }

    /// Returns them for another type. A bound that was the limit of the old type becomes that of
    /// the new one.
    #[must_use]
    pub fn with_bits(self, bits: u8) -> Self {
        let (old, new) = (Self::range_of(self.bits), Self::range_of(bits));
        let min = if self.min == old.0 { new.0 } else { self.min };
        let max = if self.max == old.1 { new.1 } else { self.max };
        Self { bits, min, max, ..self }
    }

    /// Returns what is wrong with them, or with a position.
    #[must_use]
    pub fn fault(&self, position: SequencePosition) -> Option<String> {
        let (&Self { bits, min, max, .. }, (low, high)) = (self, Self::range_of(self.bits));
        let outside = [self.start, position.value].into_iter().find(|it| !(min..=max).contains(it));
        Some(if self.increment == 0 {
            "INCREMENT must not be zero".to_owned()
        } else if ![16, 32, 64].contains(&bits) || min < low || high < max {
            format!("MINVALUE {min} or MAXVALUE {max} is out of range for a {bits}-bit integer")
        } else if max <= min {
            format!("MINVALUE {min} must be less than MAXVALUE {max}")
        } else {
            format!("value {} is out of bounds ({min}..{max})", outside?)
        })
    }

    /// Returns whether a sequence has got further at one position than at another.
    #[must_use]
    pub fn is_past(&self, position: SequencePosition, other: SequencePosition) -> bool {
        let direction = i128::from(self.increment.signum());
        let progress = |it: SequencePosition| (i128::from(it.value) * direction, it.is_called);
        progress(other) < progress(position)
    }

    /// Returns the first and the last of up to `count` values that follow a position without a wrap
    /// between them, unless the sequence is exhausted.
    #[must_use]
    pub fn block_after(&self, position: SequencePosition, count: u64) -> Option<(i64, i64)> {
        let (begin, end) =
            if 0 < self.increment { (self.min, self.max) } else { (self.max, self.min) };
        let next = position.value.checked_add(if position.is_called { self.increment } else { 0 });
        let next = next.filter(|next| (self.min..=self.max).contains(next));
        let first = next.or(self.cycles.then_some(begin))?;
        let steps = (end.abs_diff(first) / self.increment.unsigned_abs()).min(count.max(1) - 1);
        let last = i128::from(first) + i128::from(steps) * i128::from(self.increment);
        Some((first, i64::try_from(last).ok()?))
    }
}

/// A change of a sequence's definition, as a step of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SequenceChange {
    /// Creates it, at its start.
    Create(DatasetName, SequenceOptions),
    /// Replaces its options, and sets its position if one is given.
    Alter(SequenceOptions, Option<SequencePosition>),
    /// Sets its position.
    Set(SequencePosition),
    /// Renames it.
    Rename(DatasetName),
    /// Makes it go with a column, or with none.
    Own(Option<(DatasetKey, String)>),
    /// Drops it, unless a default calls it.
    Drop,
    /// Sets its position, unless it is already past that one.
    Advance(SequencePosition),
    /// Holds unless it is past this position. It needs entry format 15.
    ExpectNotPast(SequencePosition),
}

impl SequenceChange {
    /// Returns the oldest entry format that has it.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::Create(_, options) | Self::Alter(options, _) if options.is_ordered() => {
                DEPENDENCY_FORMAT
            }
            Self::ExpectNotPast(_) => DEPENDENCY_FORMAT,
            Self::Create(..)
            | Self::Alter(..)
            | Self::Set(_)
            | Self::Rename(_)
            | Self::Own(_)
            | Self::Drop
            | Self::Advance(_) => IDENTITY_FORMAT,
        }
    }
}

/// Allocates a block of values to the proposer, if the sequence is still as that has read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Allocation {
    /// The sequence.
    pub sequence: SequenceId,
    /// The index of its last change other than an allocation.
    pub changed_at: LogIndex,
    /// Its position before the block.
    pub after: SequencePosition,
    /// The most values of the block; see [`SequenceOptions::block_after`].
    pub count: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_ends_at_the_bound_and_the_next_wraps_only_with_cycle() {
        let called = |value| SequencePosition { value, is_called: true };
        let (min, max) = SequenceOptions::range_of(64);
        let up =
            SequenceOptions { bits: 64, increment: 3, min, max, start: 1, cache: 1, cycles: false };
        assert_eq!(up.block_after(called(1), 4), Some((4, 13)));
        assert_eq!(up.block_after(called(max - 7), 9), Some((max - 4, max - 1)));
        assert_eq!(up.block_after(called(max - 1), 1), None);
        let down = SequenceOptions { increment: -2, min: -5, max: 0, cycles: true, ..up };
        assert_eq!(down.block_after(called(-4), u64::MAX), Some((0, -4)));
    }

    #[test]
    fn only_a_lone_call_is_a_sequence_default() {
        let default =
            SequenceDefault { sequence: SequenceId(7), identity: Some(Generated::Always) };
        assert_eq!(SequenceDefault::of_stored(&default.stored()), Some(default));
        let sum = "nextval('#sequence 7') + nextval('#sequence 8')";
        assert_eq!(SequenceDefault::of_stored(sum), None);
        assert_eq!(Vec::from_iter(SequenceId::all_in(sum)), [SequenceId(7), SequenceId(8)]);
    }
}
