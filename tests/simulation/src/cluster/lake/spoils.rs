//! Data files that are corrupted on the disk of one node, or deleted from it.
//!
//! One file is affected at a time, and only if another member has the same bytes. It is tracked
//! until it is repaired or no longer referenced.

use bytes::Bytes;
use object_store::path::Path;

use alluvium_simulated_engine::DEFAULT_BUCKET;
use alluvium_storage::DataFileName;
use alluvium_types::FileId;

use super::super::{Cluster, Phase};

/// An object that was damaged.
pub(super) struct Spoiled {
    pub(super) node: u64,
    key: Path,
    was: Bytes,
}

impl Cluster {
    /// Damages a data file in a node's own bucket, or takes it away.
    pub(super) fn spoil(&mut self) {
        if !self.is_settled {
            return;
        }
        let now = self.world.now();
        let Some(lake) = &mut self.lake else { return };
        let nodes: Vec<u64> = self.wanted.iter().copied().collect();
        let Some(&node) = lake.prng.pick(&nodes) else { return };
        let Some(own) = lake.own.get(&node) else { return };
        let mut keys = own.list_now();
        keys.retain(|key| DataFileName::parse(key).is_ok());
        let Some(key) = lake.prng.pick(&keys).cloned() else { return };
        let Some(was) = own.content(&key) else { return };
        let others = nodes.iter().filter(|other| **other != node);
        let others = others.filter_map(|other| lake.own.get(other)?.content(&key));
        if lake.spoiled.is_some() || !{ others }.any(|other| other == was) {
            return;
        }
        let bytes = (!lake.prng.one_in(3)).then(|| {
            let mut bytes = was.to_vec();
            let at = lake.prng.below(bytes.len() as u64);
            bytes[usize::try_from(at).expect("files are small")] ^= 1 << lake.prng.below(8);
            Bytes::from(bytes)
        });
        let what = if bytes.is_some() { "damaged file" } else { "missing file" };
        own.spoil(&key, bytes);
        lake.spoiled = Some(Spoiled { node, key, was });
        self.trace.count(now, what, [node, 0, 0]);
        self.trace.inject(what);
    }

    /// Forgets what is right again.
    pub(super) fn look_at_spoils(&mut self) {
        let now = self.world.now();
        let Some(lake) = &mut self.lake else { return };
        let Some(spoiled) = &lake.spoiled else { return };
        let own = lake.own.get(&spoiled.node);
        let content = own.and_then(|own| own.content(&spoiled.key));
        let is_right = content.is_some_and(|content| content == spoiled.was);
        let name = DataFileName::parse(&spoiled.key).expect("it is a data file");
        // By the log: the state of a node that has just ended may be from before the file.
        let is_needed = lake.judge.model.refers(&spoiled.key, DEFAULT_BUCKET);
        if is_right || !is_needed || !self.wanted.contains(&spoiled.node) {
            let what =
                if is_right { "file has its bytes again" } else { "damaged file not needed" };
            self.trace.count(now, what, [spoiled.node, 0, 0]);
            lake.spoiled = None;
        } else if let (Phase::Calm, Some((_, node))) = (self.phase, lake.open.get(&spoiled.node)) {
            // Only reads of the past meet one that was replaced, and there are none any more.
            node.schedule_repair(FileId(name.file));
        }
    }
}
