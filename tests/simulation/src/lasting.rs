//! The faults that last while a run checks that the cluster serves in spite of them.
//!
//! They have a range of seeds of their own, so that they change the run of no other seed.

use std::ops::Range;
use std::time::Duration;

/// A fault that is healed only after progress has been checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lasting {
    /// Of five voters, one is isolated, and the leader reaches only one of the other three.
    MinorityLeader,
    /// Some members stall again and again, for less than an election timeout.
    Stalls,
    /// Some pairs of members exchange no packets.
    Partial,
    /// Some links lose the packets of one direction.
    OneWay,
    /// The wall clock of one member jumps, and stays wrong.
    ClockJump,
    /// Some members cannot open connections to others, which can connect to them.
    Firewall,
    /// The leader cannot reach the shared bucket.
    LeaderWithoutBucket,
    /// A follower cannot reach the shared bucket.
    FollowerWithoutBucket,
}

impl Lasting {
    /// The seeds that have one. They take the kinds in turn.
    pub const SEEDS: Range<u64> = 1_000_000..2_000_000;

    /// Every kind.
    pub const ALL: [Self; 8] = [
        Self::MinorityLeader,
        Self::Stalls,
        Self::Partial,
        Self::OneWay,
        Self::ClockJump,
        Self::Firewall,
        Self::LeaderWithoutBucket,
        Self::FollowerWithoutBucket,
    ];

    pub(crate) fn of_seed(seed: u64) -> Option<Self> {
        let nth = Self::SEEDS.contains(&seed).then(|| seed - Self::SEEDS.start)?;
        Some(Self::ALL[usize::try_from(nth).ok()? % Self::ALL.len()])
    }

    /// Returns its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::MinorityLeader => "lasting: leader with a minority",
            Self::Stalls => "lasting: brief stalls",
            Self::Partial => "lasting: partial partition",
            Self::OneWay => "lasting: one-way partition",
            Self::ClockJump => "lasting: clock jump",
            Self::Firewall => "lasting: one-way connections",
            Self::LeaderWithoutBucket => "lasting: leader without its bucket",
            Self::FollowerWithoutBucket => "lasting: follower without its bucket",
        }
    }

    /// Returns the time that the cluster has to adapt to it.
    pub(crate) fn grace(self) -> Duration {
        Duration::from_secs(match self {
            Self::Stalls => 0,
            Self::MinorityLeader | Self::Partial | Self::ClockJump => 10,
            // Three calls to the leader must time out first.
            Self::OneWay | Self::Firewall => 25,
            // Two rounds of probes must fail first.
            Self::LeaderWithoutBucket | Self::FollowerWithoutBucket => 30,
        })
    }
}
