//! Corruption of snapshots and metadata stores, and the scrubs that find it.
//!
//! The only repair here is the engine's before consensus starts: a corrupt store is set aside. No
//! machine loses its snapshot and its metadata at once, because it might then know of no other
//! member.

use std::ops::ControlFlow;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use alluvium_stdx::Prng;

use crate::cluster::Cluster;

impl Cluster {
    /// Damages the newest snapshot of a node.
    pub(in crate::cluster) fn rot_snapshot(&mut self, id: u64, prng: &mut Prng) -> bool {
        if 0 < self.damaged() || !self.can_rot() {
            return false;
        }
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let files = std::fs::read_dir(&machine.snapshots).into_iter().flatten().flatten();
        let snapshots = files.map(|file| file.path());
        let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|kind| kind == "alvs");
        let Some(newest) = snapshots.filter(is_snapshot).max() else { return false };
        let Ok(bytes) = std::fs::read(&newest) else { return false };
        let at = prng.below(u64::try_from(bytes.len()).expect("snapshots are small"));
        let byte = bytes.get(usize::try_from(at).expect("snapshots are small"));
        let byte = *byte.expect("it is in the file") ^ (1 << prng.below(8));
        // In place: a node that runs has the file open.
        let file = std::fs::File::options().write(true).open(&newest);
        file.and_then(|file| file.write_all_at(&[byte], at)).expect("it was read above");
        machine.has_bad_snapshot = true;
        machine.bad_snapshot_life = machine.lives;
        true
    }

    pub(in crate::cluster) fn rot_snapshot_and_cut_power(
        &mut self,
        id: u64,
        prng: &mut Prng,
    ) -> bool {
        let is_damaged = self.rot_snapshot(id, prng);
        if is_damaged {
            self.cut_power(id);
        }
        is_damaged
    }

    /// Damages the metadata of a node, which finds out at its next read, or as it starts. One that is alone survives that, too.
    pub(in crate::cluster) fn rot_store(&mut self, id: u64, prng: &mut Prng) -> bool {
        // What no log has any more, the states alone stand for.
        let is_needed = !self.rotted_everywhere.is_empty() && 0 < self.damaged();
        let machine = self.machines.get_mut(&id).expect("machines stay");
        if machine.has_bad_state() || is_needed {
            return false;
        }
        machine.is_store_damaged.store(true, Ordering::Relaxed);
        machine.lacks_store = true;
        if prng.one_in(2) {
            self.cut_power(id);
        }
        true
    }

    /// Has a node read its log and its snapshots again, as the engine's scrub does.
    pub(in crate::cluster) fn scrub(&mut self, id: u64) -> bool {
        let machine = self.machines.get(&id).expect("machines stay");
        let (Some(life), Some((_, node))) = (&machine.life, machine.running()) else {
            return false;
        };
        let pace = &mut |_bytes| ControlFlow::Continue(());
        let scrubbed = alluvium_wal::inspect::scrub(life.log.reader(), pace);
        scrubbed.iter().flat_map(|found| &found.damage).for_each(|one| node.note_log_damage(one));
        node.doubt_snapshots();
        true
    }
}
