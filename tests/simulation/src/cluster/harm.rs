//! Disk faults: a failed write, sync or read, or no free space.
//!
//! Synced data is never lost. A machine with a fault is marked, so that its node may stop.

use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_stdx::Prng;
use alluvium_wal::sim::Faults;

use super::{Cluster, Event};

/// Operations until one fails, at most.
const AHEAD_MAX: u64 = 12;
/// Bytes that a full disk still takes, at most.
const ROOM_MAX: u64 = 150_000;

impl Cluster {
    /// Has an operation of a disk fail that is some operations ahead of it.
    fn harm_disk(&mut self, id: u64, prng: &mut Prng, faults: fn(Option<u64>) -> Faults) -> bool {
        let ahead = 1 + prng.below(AHEAD_MAX);
        let machine = self.machines.get_mut(&id).expect("machines stay");
        machine.harm(faults(Some(machine.disk.operations() + ahead)));
        machine.life.is_some()
    }

    /// Has the power go in the middle of an operation.
    pub(super) fn tear_write(&mut self, id: u64, prng: &mut Prng) -> bool {
        self.harm_disk(id, prng, |at| Faults { crash_at: at, ..Faults::default() })
    }

    pub(super) fn fail_any(&mut self, id: u64, prng: &mut Prng) -> bool {
        self.harm_disk(id, prng, |at| Faults { fail_at: at, ..Faults::default() })
    }

    pub(super) fn fail_write(&mut self, id: u64, prng: &mut Prng) -> bool {
        self.harm_disk(id, prng, |at| Faults { fail_write_from: at, ..Faults::default() })
    }

    pub(super) fn fail_sync(&mut self, id: u64, prng: &mut Prng) -> bool {
        self.harm_disk(id, prng, |at| Faults { fail_sync_from: at, ..Faults::default() })
    }

    /// Has a read fail: while the node runs, or when its log is opened next.
    pub(super) fn fail_read(&mut self, id: u64, prng: &mut Prng) -> bool {
        let ahead = 1 + prng.below(AHEAD_MAX);
        let is_running = prng.one_in(2);
        let machine = self.machines.get_mut(&id).expect("machines stay");
        if is_running {
            let fail_read_at = Some(machine.disk.reads() + ahead);
            machine.harm(Faults { fail_read_at, ..Faults::default() });
            return machine.life.is_some();
        }
        machine.fails_opening_at = Some(ahead);
        self.kill(id);
        true
    }

    pub(super) fn slow_disk(&mut self, id: u64, lasts: Duration) -> bool {
        self.machines.get_mut(&id).expect("machines stay").slowness = 100;
        self.after(lasts, Event::Restore(id));
        true
    }

    /// Fills the disk of a log, but for a little.
    pub(super) fn fill_log(&mut self, id: u64, lasts: Duration, prng: &mut Prng) -> bool {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let used: u64 = machine.disk.files().iter().map(|(_, len_bytes)| len_bytes).sum();
        machine.capacity_bytes = Some(used + prng.below(ROOM_MAX));
        machine.harm(Faults::default());
        self.after(lasts, Event::Free(id));
        true
    }

    pub(super) fn fill_store(&mut self, id: u64, lasts: Duration) -> bool {
        let machine = self.machines.get(&id).expect("machines stay");
        machine.is_store_full.store(true, Ordering::Relaxed);
        self.after(lasts, Event::Free(id));
        true
    }

    /// Makes room on all disks of a machine.
    pub(super) fn free_disks(&mut self, id: u64) {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        machine.is_store_full.store(false, Ordering::Relaxed);
        if machine.capacity_bytes.take().is_some() {
            // A node that has met it ends all the same, a moment later.
            machine.harm(Faults::default());
        }
    }
}
