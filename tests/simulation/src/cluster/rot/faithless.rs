//! Disks that lose acknowledged data: syncs that wrote nothing, and a disk that is gone.
//!
//! One machine is affected at a time. A false sync that the watermark cannot reveal is undone and
//! counted, because no log can detect it (`docs/internals/guarantee-tests.md`).

use std::cmp::Ordering;
use std::sync::Arc;
use std::time::Duration;

use alluvium_stdx::Prng;
use alluvium_wal::inspect::{Finding, inspect};
use alluvium_wal::sim::SimDisk;
use alluvium_wal::{Owner, SEGMENT_PREFIX};

use super::Harmed;
use crate::cluster::{Cluster, Event, Machine, Phase};

/// Bytes that a disk writes whole or not at all.
const SECTOR: usize = 512;

/// A segment as it was when its syncs began to lie. Its process reads what it wrote, so that nothing shows before the power goes.
pub(in crate::cluster) struct Lie {
    node: u64,
    fault: u64,
    /// How many logs had taken the place of a damaged one: a later one never had these bytes.
    repairs: u32,
    name: String,
    durable: Vec<u8>,
}

impl Cluster {
    /// Has the syncs of a log's newest segment lie for a while. It is counted when it shows.
    pub(in crate::cluster) fn begin_to_lie(&mut self, node: u64, lasts: Duration) -> bool {
        let Machine { disk, repairs, .. } = self.machines.get(&node).expect("machines stay");
        let names = disk.files().into_iter().map(|(name, _)| name);
        if let Some(name) = names.filter(|name| name.starts_with(SEGMENT_PREFIX)).max() {
            let durable = disk.content(&name).expect("it is in the list");
            let lie = Lie { node, fault: self.faults, repairs: *repairs, name, durable };
            self.after(lasts / 4, Event::Expose(Box::new(lie)));
        }
        false
    }

    /// Cuts the power: of the sectors that were written since, the disk has none, or some.
    pub(in crate::cluster) fn expose(&mut self, lie: &Lie) {
        let machine = self.machines.get(&lie.node).expect("machines stay");
        let owner = machine.options().owner;
        let is_there = self.wanted.contains(&lie.node) && machine.repairs == lie.repairs;
        if self.phase != Phase::Chaos || !is_there || 0 < self.damaged() || !self.can_rot() {
            return;
        }
        self.cut_power(lie.node);
        let mut prng = Prng::from_seed(self.plan.seed.rotate_left(29) ^ lie.fault);
        let keeps_some = prng.one_in(2);
        let mut is_untold = false;
        self.damage_file(lie.node, |disk| {
            let old = disk.content(&lie.name).filter(|old| old.len() == lie.durable.len())?;
            let sectors = old.chunks(SECTOR).zip(lie.durable.chunks(SECTOR));
            let left =
                sectors.map(|(new, was)| if keeps_some && prng.one_in(2) { new } else { was });
            let left = Some(left.collect::<Vec<_>>().concat()).filter(|left| *left != old)?;
            let is_covered = against_watermark(disk, owner)?.is_le();
            disk.put(&lie.name, &left);
            // Behind the watermark a loss looks like a torn tail, unless the log ends before it.
            is_untold = !is_covered && !against_watermark(disk, owner).is_some_and(Ordering::is_lt);
            if is_untold {
                disk.put(&lie.name, &old);
                return None;
            }
            Some(Harmed { name: lie.name.clone(), old, kind: "lying sync" })
        });
        if is_untold {
            self.trace.count(self.world.now(), "lie that no log can tell", [lie.node, 0, 0]);
        }
    }

    /// Ends a machine for good, and has a new one take its place. The others are a majority, and have all.
    pub(in crate::cluster) fn lose_disk(&mut self, id: u64) -> bool {
        let has_spoiled = self.lake.as_ref().is_some_and(|lake| lake.has_spoiled());
        if self.wanted.len() < 3 || has_spoiled || 0 < self.damaged() || !self.can_rot() {
            return false;
        }
        self.cut_power(id);
        self.machines.get_mut(&id).expect("machines stay").is_retired = true;
        self.replace(id)
    }
}

/// Says where the last intact record of a log lies, compared with its watermark.
fn against_watermark(disk: &SimDisk, owner: Owner) -> Option<Ordering> {
    let found = inspect(Arc::new(disk.clone()), owner).ok()?;
    let watermark = found.watermark()?.lsn;
    let records = found.filter_map(|finding| match finding.ok()? {
        Finding::Record { header, .. } => Some(header.lsn),
        Finding::Segment(_) | Finding::Damage { .. } | Finding::End { .. } => None,
    });
    Some(records.max().cmp(&Some(watermark)))
}
