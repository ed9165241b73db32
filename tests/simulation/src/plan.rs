//! What a seed decides before the run begins.
//!
//! Each run has some kinds of faults and not others: one that has all of them hides what a few of them alone would show.
//! Invariant: the same seed gives the same plan.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_simulated_raft::Timings;
use alluvium_stdx::Prng;

use crate::lasting::Lasting;

/// A kind of fault, or of work that an operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mischief {
    /// The power of a node is cut: what was not synced may be lost.
    PowerCut,
    /// The power of a node is cut in the middle of an operation of its disk.
    TornWrite,
    /// The power of all nodes is cut at once.
    Blackout,
    /// An operation of a disk fails, and the node with it.
    DiskError,
    /// A disk is a hundred times slower for a while.
    SlowDisk,
    /// A process stands still for a while.
    Pause,
    /// The nodes are divided in two.
    Partition,
    /// One node does not reach another, which reaches it.
    OneWay,
    /// A node makes a snapshot, and lets its log go.
    Snapshot,
    /// The metadata store flushes.
    Flush,
    /// The leader hands over.
    Transfer,
    /// A new node takes the place of another.
    Replace,
    /// A node is off, and its log rots meanwhile.
    Rot,
    /// The log of a node rots while it runs.
    LiveRot,
    /// The newest snapshot of a node rots.
    SnapshotRot,
    /// A process ends between any two of its steps. What its disk was told is there.
    Kill,
    /// A process is told to end, and begins anew.
    Restart,
    /// A node is away until the others have let go of what it lacks.
    Outage,
    /// A write of a disk fails.
    WriteError,
    /// A sync of a disk fails.
    SyncError,
    /// A read from a disk fails, while the node runs or while its log opens.
    ReadError,
    /// A disk has no room for more of the log for a while.
    FullLog,
    /// A disk has no room for metadata for a while.
    FullStore,
    /// The wall clock of the leader, or of a follower, jumps.
    ClockJump,
    /// The clock of the leader, or of a follower, runs at another rate for a while.
    ClockDrift,
    /// Each node reaches its two neighbors only.
    Ring,
    /// The one that leads is told to hand over.
    HandOver,
    /// A new node joins.
    Add,
    /// A node is removed.
    Remove,
    /// The one that leads is removed.
    RemoveLeader,
    /// A client ends the dataset that all write to, and somebody makes it anew.
    Recreate,
    /// A client sends an append that needs several entries.
    Upload,
    /// Many commands come at once.
    Burst,
    /// No other node reaches the one that leads, whose clock goes slow. Clients reach it.
    LoneLeader,
    /// A node is away while another one is replaced, and until the others have let go of what it lacks.
    Estrange,
    /// A node is off, and a record of its log becomes another one that is whole in itself.
    Forge,
    /// The metadata store of a node rots: it is found when the node reads it, or when it starts.
    StoreRot,
    /// A snapshot of a node rots while it runs.
    LiveSnapshotRot,
    /// A node reads its log and its snapshots again.
    Scrub,
    /// A node is given the later program, or the earlier one again; or a command is used that only the later one knows.
    Upgrade,
    /// Some nodes take the leader's process for gone, rightly or not, and do not wait for its lease.
    Alarm,
    /// Syncs of a log's newest segment say that they worked and write nothing for a while; then the power is cut.
    LyingSync,
    /// A machine is gone with all that it had, and a new one takes its place.
    LostDisk,
    /// One entry rots in the log of each node that has it.
    RotEverywhere,
}

impl Mischief {
    /// The kinds that every seed ever drew from.
    pub const FIRST: [Self; 12] = [
        Self::PowerCut,
        Self::TornWrite,
        Self::Blackout,
        Self::DiskError,
        Self::SlowDisk,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::Snapshot,
        Self::Flush,
        Self::Transfer,
        Self::Replace,
    ];

    /// The kinds that came later. They are drawn apart, so that a seed that failed before them can still be run as it was.
    pub const LATER: [Self; 20] = [
        Self::LiveRot,
        Self::SnapshotRot,
        Self::Kill,
        Self::Restart,
        Self::Outage,
        Self::WriteError,
        Self::SyncError,
        Self::ReadError,
        Self::FullLog,
        Self::FullStore,
        Self::ClockJump,
        Self::ClockDrift,
        Self::Ring,
        Self::HandOver,
        Self::Add,
        Self::Remove,
        Self::RemoveLeader,
        Self::Recreate,
        Self::Upload,
        Self::Burst,
    ];

    /// What takes several faults at once, which hardly ever meet. Only some seeds have these, and none that was kept before them.
    pub const TOGETHER: [Self; 3] = [Self::LoneLeader, Self::Estrange, Self::Forge];

    /// What comes with machines that are [`Plan::is_worn`].
    pub const WORN: [Self; 7] = [
        Self::StoreRot,
        Self::LiveSnapshotRot,
        Self::Scrub,
        Self::Upgrade,
        Self::LiveRot,
        Self::Snapshot,
        Self::Outage,
    ];

    /// Disks that take back what they had promised. Only some seeds have these, and none that was kept before them.
    pub const FAITHLESS: [Self; 3] = [Self::LyingSync, Self::LyingSync, Self::LostDisk];

    /// Returns its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::PowerCut => "power cut",
            Self::TornWrite => "torn write",
            Self::Blackout => "blackout",
            Self::DiskError => "disk error",
            Self::SlowDisk => "slow disk",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::OneWay => "one way",
            Self::Snapshot => "snapshot",
            Self::Flush => "flush",
            Self::Transfer => "transfer",
            Self::Replace => "replace",
            Self::Rot => "rot",
            Self::LiveRot => "rot while it runs",
            Self::SnapshotRot => "rot of a snapshot",
            Self::Kill => "kill",
            Self::Restart => "restart",
            Self::Outage => "outage",
            Self::WriteError => "write error",
            Self::SyncError => "sync error",
            Self::ReadError => "read error",
            Self::FullLog => "full disk, log",
            Self::FullStore => "full disk, metadata",
            Self::ClockJump => "clock jump",
            Self::ClockDrift => "clock drift",
            Self::Ring => "ring",
            Self::HandOver => "hand over",
            Self::Add => "add",
            Self::Remove => "remove",
            Self::RemoveLeader => "remove the leader",
            Self::Recreate => "drop and make anew",
            Self::Upload => "append of several entries",
            Self::Burst => "burst",
            Self::LoneLeader => "slow leader alone",
            Self::Estrange => "members change in an outage",
            Self::Forge => "forged record",
            Self::StoreRot => "rot of metadata",
            Self::LiveSnapshotRot => "rot of a snapshot while it runs",
            Self::Scrub => "scrub",
            Self::Upgrade => "upgrade",
            Self::Alarm => "leader taken for gone",
            Self::LyingSync => "lying sync",
            Self::LostDisk => "lost disk",
            Self::RotEverywhere => "rot of an entry everywhere",
        }
    }
}

/// Most spots of a disk hold nothing that is needed.
const SECOND_ROTS: u64 = 6;

/// How the network behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    /// The shortest way, in microseconds.
    pub least_us: u64,
    /// What is added at most, most of the time.
    pub jitter_us: u64,
    /// Packets of a thousand that take up to a second.
    pub late_per_mille: u64,
    /// Packets of a thousand that are lost, with their connection.
    pub lost_per_mille: u64,
    /// Packets of a thousand that come twice.
    pub twice_per_mille: u64,
}

/// What a seed decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// How many nodes.
    pub nodes: u64,
    /// How many clients.
    pub clients: u64,
    /// How long faults last.
    pub chaos: Duration,
    /// The time between two faults, at most.
    pub pause_ms: u64,
    /// How fast nodes notice.
    pub timings: Timings,
    /// The network while there are faults.
    pub network: Network,
    /// The kinds of faults.
    pub mischief: Vec<Mischief>,
    /// How many of them, from the front, every seed ever had.
    pub first_kinds: usize,
    /// By how many thousandths clocks run wrong, at most.
    pub skew: u64,
    /// Spots that rot on a second disk, each time that one rots.
    pub second_rots: u64,
    /// Whether logs keep little in memory, so that they read what rots, and uploads to the shared bucket break off.
    pub is_worn: bool,
    /// Whether datasets are moved between buckets, and leaders taken for gone.
    pub is_restless: bool,
    /// The only fault of a run that checks progress.
    pub lasting: Option<Lasting>,
    /// Faults that are left out, by their numbers.
    pub skipped: BTreeSet<u64>,
}

impl Network {
    /// A network without faults.
    pub const CALM: Self = Self {
        least_us: 100,
        jitter_us: 400,
        late_per_mille: 0,
        lost_per_mille: 0,
        twice_per_mille: 0,
    };

    fn draw(prng: &mut Prng) -> Self {
        let mut some = |most: u64| if prng.one_in(2) { prng.below(most) } else { 0 };
        let (late_per_mille, lost_per_mille, twice_per_mille) = (some(30), some(30), some(100));
        let least_us = 50 + prng.below(500);
        let jitter_us = 100 + prng.below(20_000);
        Self { least_us, jitter_us, late_per_mille, lost_per_mille, twice_per_mille }
    }
}

impl Plan {
    /// Returns the plan of a seed.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        let mut prng = Prng::from_seed(seed ^ 0x706c_616e);
        if let Some(fault) = Lasting::of_seed(seed) {
            return Self::with_lasting(seed, fault, &mut prng);
        }
        let nodes = *prng.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 5, 5]).expect("there are some");
        let clients = 1 + prng.below(5);
        let chaos = Duration::from_millis(1_000 + prng.below(9_000));
        let heartbeat_ms = *prng.pick(&[20, 50, 50, 100]).expect("there are some");
        let mut mischief = Mischief::FIRST.to_vec();
        mischief.retain(|_| prng.one_in(2));
        // Not drawn: what came after it would be another run for every seed that ever failed.
        if seed % 4 < 2 {
            mischief.push(Mischief::Rot);
        }
        let first_kinds = mischief.len();
        let mut later = Prng::from_seed(seed ^ 0x006c_6174_6572);
        mischief.extend(Mischief::LATER.into_iter().filter(|_| later.one_in(4)));
        if matches!(seed % 16, 3 | 5 | 12) {
            mischief.extend(Mischief::TOGETHER);
        }
        let is_worn = seed % 7 < 2;
        if is_worn {
            mischief.extend(Mischief::WORN.into_iter().filter(|_| !later.one_in(3)));
        }
        let is_restless = seed % 3 == 2;
        if is_restless {
            mischief.push(Mischief::Alarm);
        }
        if seed % 19 == 16 || seed % 25 == 3 {
            mischief.extend(Mischief::FAITHLESS);
        }
        // None that was kept before, and none by which a planted bug is found.
        if 100 < seed && matches!(seed % 23, 4 | 15) {
            mischief.extend([Mischief::RotEverywhere; 2]);
        }
        let skew = if prng.one_in(2) { prng.below(400) } else { 0 };
        Self {
            seed,
            nodes,
            clients,
            chaos,
            pause_ms: 50 + prng.below(1_500),
            timings: Timings::of_heartbeat(heartbeat_ms),
            network: Network::draw(&mut prng),
            mischief,
            first_kinds,
            skew,
            second_rots: SECOND_ROTS,
            is_worn,
            is_restless,
            lasting: None,
            skipped: BTreeSet::new(),
        }
    }

    fn with_lasting(seed: u64, fault: Lasting, prng: &mut Prng) -> Self {
        Self {
            seed,
            nodes: if fault == Lasting::MinorityLeader || prng.one_in(2) { 5 } else { 3 },
            clients: 1,
            // The run ends the fault itself, once it has checked its requests.
            chaos: Duration::MAX,
            pause_ms: 60_000,
            // The default, which the engine's own timeouts assume.
            timings: Timings::of_heartbeat(100),
            network: Network::CALM,
            mischief: Vec::new(),
            first_kinds: 0,
            skew: 0,
            second_rots: 0,
            is_worn: false,
            is_restless: false,
            lasting: Some(fault),
            skipped: BTreeSet::new(),
        }
    }
}
