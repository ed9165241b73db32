//! Data files and their buckets: the product's jobs run on each node, and what they do to objects
//! is checked.
//!
//! It has its own random generator, so a run without files is unaffected. A machine's own bucket
//! outlives its processes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alluvium_simulated_engine::{
    Config, DEFAULT_BUCKET, Error, Fullness, Machine as Seams, Reinstall, Setup, SimulatedReplica,
};
use alluvium_simulated_raft::RaftNode;
use alluvium_simulated_runtime::{Process, time};
use alluvium_simulated_services::{Hosts, PeerCalls, RocksStore};
use alluvium_state_machine::{Effect, MetaStore as _, catalog};
use alluvium_stdx::{Clock, Prng};
use alluvium_storage::{Bucket, BucketKind, FaultRates};
use alluvium_types::{DatasetKey, LogIndex};
use alluvium_wal::Storage;
use alluvium_wal::sim::Faults;
use tokio::sync::mpsc;

use super::machine::{CLUSTER, Machine, chain, machine_of};
use super::{Cluster, Event, Note, Phase};
use crate::invariants::{Files, Life, Violation, hold};
use crate::objects::Objects;
use crate::plan::{Mischief, Plan};

mod clones;
mod combined;
mod erasure;
mod errands;
mod keyed;
mod large;
mod probing;
mod reading;
mod search;
mod spoils;
mod streams;

pub(super) use errands::Errand;
use probing::{Probed, Probing};
use reading::Answer;
use spoils::Spoiled;

/// The bucket that all nodes see.
pub(super) const COMMON: &str = "main";

/// Everything about data files in a run.
pub(super) struct Lake {
    prng: Prng,
    hosts: Hosts,
    /// Each machine's own bucket.
    own: BTreeMap<u64, Objects>,
    common: Objects,
    open: BTreeMap<u64, (Process, SimulatedReplica)>,
    judge: Files,
    /// Rows that were written to the dataset with keys.
    written: u64,
    /// Whether those writes conflict by key.
    is_keyed: bool,
    has_clones: bool,
    has_large_writes: bool,
    has_search: bool,
    has_streams: bool,
    spoiled: Option<Spoiled>,
    /// Who reads now, as of which index, by numbers.
    reads: BTreeMap<u64, (Process, LogIndex)>,
    read: u64,
    probing: Probing,
}

/// What tasks have to say of files.
pub(super) enum Told {
    /// With the part of the run in which it began.
    Opened((Process, Phase), Box<Result<SimulatedReplica, String>>, mpsc::Receiver<Vec<Effect>>),
    Read(u64, Answer),
    Probed(Probed),
}

/// The seams of a machine below the jobs.
#[derive(Debug)]
struct Below {
    wall_ms: Arc<AtomicU64>,
    seed: u64,
    own: Objects,
}

/// What the clocks of a process show.
#[derive(Debug)]
struct Shown {
    wall_ms: Arc<AtomicU64>,
}

impl Clock for Shown {
    fn wall_ms(&self) -> u64 {
        let passed = u64::try_from(time::shown().as_millis()).unwrap_or(u64::MAX);
        self.wall_ms.load(Ordering::Relaxed).saturating_add(passed)
    }

    fn monotonic_ns(&self) -> u64 {
        u64::try_from(time::shown().as_nanos()).unwrap_or(u64::MAX)
    }
}

impl Seams for Below {
    fn clock(&self) -> Arc<dyn Clock> {
        Arc::new(Shown { wall_ms: Arc::clone(&self.wall_ms) })
    }

    fn prng(&self) -> Prng {
        Prng::from_seed(self.seed)
    }

    fn bucket(&self, name: &str, _root: &Path) -> Result<Bucket, Error> {
        Ok(Bucket::over(name, Arc::new(self.own.clone()), BucketKind::PerNode))
    }

    /// The harness opens the log itself, before the replica.
    fn log_storage(&self, _directory: &Path) -> std::io::Result<Arc<dyn Storage>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}

impl Lake {
    /// Returns what a run has of files; nothing in most runs.
    ///
    /// Not drawn: it would be another run for every seed that ever failed.
    pub(super) fn of_plan(plan: &Plan) -> Option<Box<Self>> {
        let seed = plan.seed;
        (matches!(seed % 8, 4 | 6 | 7) || plan.lasting.is_some()).then(|| {
            let mut prng = Prng::from_seed(seed ^ 0x6c61_6b65);
            Box::new(Self {
                hosts: Hosts::default(),
                own: BTreeMap::new(),
                common: Objects::new(prng.next_u64(), 0),
                open: BTreeMap::new(),
                judge: Files::default(),
                written: 0,
                is_keyed: seed % 40 == 7,
                has_clones: matches!(seed % 80, 46 | 54),
                has_large_writes: seed % 40 == 30,
                has_search: matches!(seed % 80, 52 | 68),
                has_streams: matches!(seed % 80, 22 | 63),
                spoiled: None,
                reads: BTreeMap::new(),
                read: 0,
                probing: Probing::default(),
                prng,
            })
        })
    }

    /// Returns what became of a dataset.
    pub(super) fn life_of(&self, dataset: DatasetKey) -> Life {
        self.judge.model.life_of(dataset)
    }

    /// Says whether a file is damaged on some node.
    pub(super) fn has_spoiled(&self) -> bool {
        self.spoiled.is_some()
    }

    /// Returns the node that runs in a process.
    pub(super) fn node(&self, process: Process) -> Option<&SimulatedReplica> {
        let (its, node) = self.open.get(&machine_of(process))?;
        (*its == process).then_some(node)
    }
}

impl Cluster {
    /// Has something be done about files within some microseconds.
    fn errand_within(&mut self, most_us: u64, errand: Errand) {
        let Some(lake) = &mut self.lake else { return };
        let time = Duration::from_micros(lake.prng.below(most_us));
        self.after(time, Event::Lake(errand));
    }

    /// Opens what a node has of files, behind consensus.
    pub(super) fn open_lake(&mut self, process: Process, raft: &RaftNode) {
        let id = machine_of(process);
        let Some(lake) = &mut self.lake else { return };
        // Nobody asks the one before any more.
        lake.open.remove(&id);
        let Some(machine) = self.machines.get_mut(&id) else { return };
        let Some(effects) = machine.life.as_mut().and_then(|life| life.effects.take()) else {
            return;
        };
        let seed = lake.prng.next_u64();
        let own = lake.own.entry(id).or_insert_with(|| Objects::new(seed, id)).clone();
        let common = Arc::new(lake.common.seen_by(id));
        let is_fresh = own.list_now().is_empty();
        let setup = Setup {
            config: Config {
                segment_bytes: machine.options().segment_bytes,
                compare_every: Duration::from_secs(2),
                shared_buckets: BTreeMap::from([(COMMON.to_owned(), common as _)]),
                reinstall: Reinstall::ByHand,
                machine: Arc::new(Below { wall_ms: Arc::clone(&machine.wall_ms), seed, own }),
                ..Config::single(self.dir.join(format!("files-{id}")))
            },
            identity: (CLUSTER, id),
            raft: raft.clone(),
            store: RocksStore::new(Arc::clone(&machine.store)),
            peers: PeerCalls { own: id, wire: self.wire.clone(), hosts: lake.hosts.clone() },
            is_fresh,
        };
        let (notes, began) = (std::rc::Rc::clone(&self.notes), self.phase);
        self.world.spawn(process, async move {
            let opened = SimulatedReplica::open(setup).await.map_err(|error| chain(&error));
            let told = Told::Opened((process, began), Box::new(opened), effects);
            notes.borrow_mut().push(Note::Lake(told));
        });
    }

    pub(super) fn told_of_lake(&mut self, told: Told) -> Result<(), Violation> {
        match told {
            Told::Opened((process, began), opened, effects) => {
                if self.life(process).is_none() {
                    return Ok(());
                }
                let id = machine_of(process);
                let node = match *opened {
                    Ok(node) => node,
                    Err(error) => {
                        // A marker that was read wrong is not believed, and the node is started again.
                        hold("INV-R11", began != Phase::Calm, || {
                            format!("the buckets of node {id} do not open: {error}")
                        })?;
                        self.trace.count(self.world.now(), "bucket not believed", [id, 0, 0]);
                        self.cut_power(id);
                        return Ok(());
                    }
                };
                for task in node.tasks(effects) {
                    self.world.spawn(process, task);
                }
                if let Some(lake) = &mut self.lake {
                    lake.open.insert(id, (process, node));
                }
                Ok(())
            }
            Told::Read(number, answer) => {
                if let Some(lake) = &mut self.lake {
                    lake.reads.remove(&number);
                }
                self.take_answer(answer)
            }
            Told::Probed(probed) => self.take_probed(probed),
        }
    }

    /// Judges what a step of a node did to files.
    pub(super) fn look_at_files(&mut self, process: Process) -> Result<(), Violation> {
        let Some(lake) = &mut self.lake else { return Ok(()) };
        let id = machine_of(process);
        let Some(machine) = self.machines.get(&id) else { return Ok(()) };
        let Some(life) = machine.life.as_ref().filter(|life| life.process == process) else {
            return Ok(());
        };
        // A damaged log lacks what its node is about to get from the others.
        let node =
            life.node.as_ref().filter(|_| machine.had.is_none() && !machine.has_bad_snapshot);
        let mut look = || lake.judge.look(id, &life.log, (node, &machine.store));
        if machine.is_harmed {
            machine.disk.aside(look)?
        } else {
            look()?
        }
        let is_alive = |process: Process| {
            let machine = self.machines.get(&machine_of(process));
            machine.and_then(Machine::running).is_some_and(|(running, _)| running == process)
        };
        lake.reads.retain(|_, (process, _)| is_alive(*process));
        let own_reads = lake.reads.values().filter(|(reader, _)| *reader == process);
        let own_oldest = own_reads.map(|(_, at)| *at).min();
        if let Some(own) = lake.own.get(&id) {
            for (node, deed) in own.deeds() {
                let readers = [(id, machine.store.as_ref())];
                lake.judge.judge(node, DEFAULT_BUCKET, &deed, readers, own_oldest)?;
            }
        }
        let deeds = lake.common.deeds();
        if deeds.is_empty() {
            return Ok(());
        }
        // Who has not caught up makes no file and answers no query.
        let is_reader = |id: &u64| {
            let node = lake.open.get(id).filter(|(process, _)| {
                let life = self.machines.get(id).and_then(|machine| machine.life.as_ref());
                life.is_some_and(|life| life.process == *process)
            });
            self.wanted.contains(id) && node.is_some_and(|(_, node)| node.has_caught_up())
        };
        let readers = self.machines.iter().filter(|(id, _)| is_reader(id));
        let readers: Vec<_> = readers.map(|(id, machine)| (*id, machine.store.as_ref())).collect();
        // Nobody waits for those who are no members any more.
        let is_member = |process: Process| self.wanted.contains(&machine_of(process));
        let reads = lake.reads.values().filter(|(reader, _)| is_member(*reader));
        let oldest = reads.map(|(_, at)| *at).min();
        for (node, deed) in deeds {
            lake.judge.judge(node, COMMON, &deed, readers.iter().copied(), oldest)?;
        }
        Ok(())
    }

    /// Begins with work on files, and with faults of the bucket that all nodes see.
    pub(super) fn begin_lake(&mut self) {
        if let Some(fault) = self.plan.lasting {
            return self.after(Duration::ZERO, Event::Probe(fault));
        }
        let Some(lake) = &mut self.lake else { return };
        let rates = if lake.prng.one_in(3) { FaultRates::NONE } else { FaultRates::BAD_DAY };
        let slow_one_in = if lake.prng.one_in(2) { 0 } else { 40 };
        lake.common.set_faults(rates, slow_one_in);
        lake.common.break_uploads(self.plan.is_worn);
        let (has_clones, has_large_writes) = (lake.has_clones, lake.has_large_writes);
        let (has_search, has_streams) = (lake.has_search, lake.has_streams);
        for errand in [Errand::Write, Errand::Tend, Errand::Read, Errand::Spoil] {
            self.errand_within(500_000, errand);
        }
        // The earlier program knows no moves and no clones.
        if self.plan.mischief.contains(&Mischief::Upgrade) {
            return;
        }
        if self.plan.is_restless {
            self.errand_within(1_000_000, Errand::Move);
        }
        if has_large_writes {
            self.errand_within(200_000, Errand::Large);
        }
        if has_clones {
            self.errand_within(200_000, Errand::Catalog);
        }
        if has_search {
            self.errand_within(200_000, Errand::Search);
        }
        if has_streams {
            self.errand_within(200_000, Errand::Events);
        }
    }

    /// Ends all faults of buckets. What was spoiled stays so until somebody reads it.
    pub(super) fn calm_lake(&mut self) {
        let Some(lake) = &mut self.lake else { return };
        lake.common.set_faults(FaultRates::NONE, 0);
        lake.common.break_uploads(false);
        lake.common.deny(None);
        lake.open.values().for_each(|(_, node)| node.fill_log(Fullness::Low));
        self.errand_within(100_000, Errand::Read);
    }

    /// Says whether a newcomer gets its files first: their only copies may lie with the one whose place it takes.
    pub(super) fn waits_for_files(&self, leader: &RaftNode) -> bool {
        let Some(lake) = &self.lake else { return false };
        let membership = leader.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let newcomer = self.wanted.difference(&voters).next();
        newcomer.is_some_and(|id| {
            let running = self.machines.get(id).and_then(Machine::running);
            let node = running.and_then(|(process, _)| lake.node(process));
            membership.get_node(id).is_some() && !node.is_some_and(SimulatedReplica::may_vote)
        })
    }

    /// Says why the nodes are not done with files; nothing when they are.
    pub(super) fn why_lake(&self) -> Option<String> {
        let lake = self.lake.as_ref()?;
        if lake.spoiled.is_some() {
            return Some("a file is damaged".to_owned());
        }
        for (id, machine) in self.machines.iter().filter(|(id, _)| self.wanted.contains(id)) {
            let node = machine.running().and_then(|(process, _)| lake.node(process));
            let Some(node) = node else { return Some(format!("node {id} has no buckets")) };
            if let Some(why) = node.why_busy() {
                return Some(format!("node {id}: {why}"));
            }
            let store = machine.store.as_ref();
            let planned = catalog::planned(store).expect("a store in memory has no faults").len();
            let swept = catalog::sweepable(store).expect("a store in memory has no faults").len();
            let moved = catalog::leaving(store).expect("a store in memory has no faults").len();
            if planned + swept + moved > 0 {
                let reads = &lake.reads;
                return Some(format!(
                    "node {id}: {planned} planned files, {swept} to be deleted, {moved} moves to be ended, {reads:?} under way"
                ));
            }
        }
        None
    }

    /// Counts what befell buckets.
    pub(super) fn count_lake(&mut self) {
        let Some(lake) = &self.lake else { return };
        let (faults, slow, raced) = lake.common.counts();
        let [rows, files, moves] = lake.judge.model.taken;
        let counted = [
            ("lake: rows", rows),
            ("lake: attested files", files),
            ("lake: deleted objects", lake.judge.deleted),
            ("store: puts of what was there", raced),
        ];
        self.trace.counts.extend(counted);
        self.trace.counts.extend(lake.is_keyed.then_some(("lake: keyed", lake.judge.model.keyed)));
        let model = &lake.judge.model;
        let history = [("lake: clones", model.clones), ("lake: rewritten files", model.rewritten)];
        self.trace.counts.extend(history.into_iter().filter(|_| lake.has_clones));
        self.trace
            .counts
            .extend(lake.has_large_writes.then_some(("lake: large writes", model.transactions)));
        self.trace.counts.extend(lake.has_large_writes.then_some(("lake: combined", model.shares)));
        let files = [
            ("lake: later slices", model.later_slices),
            ("lake: by reference", model.by_reference),
        ];
        self.trace.counts.extend(files.into_iter().filter(|_| lake.has_large_writes));
        let search = [("lake: tunings", model.tunings), ("lake: profiles", model.profiles)];
        self.trace.counts.extend(search.into_iter().filter(|_| lake.has_search));
        self.trace.counts.extend(&model.streams.counts);
        let injected = [
            ("bucket: call without effect", faults.without_effect),
            ("bucket: lost reply", faults.lost_replies),
            ("bucket: damaged read", faults.damaged_reads),
            ("bucket: stale list", faults.stale_lists),
            ("bucket: partial upload", faults.partial_puts),
            ("bucket: slow call", slow),
            ("move of a dataset", moves),
        ];
        self.trace.injected.extend(injected.into_iter().filter(|(_, count)| 0 < *count));
    }

    /// Judges what each node reads at the end.
    pub(super) fn judge_lake(&mut self) -> Result<(), Violation> {
        let Some(lake) = self.lake.take() else { return Ok(()) };
        let members: Vec<u64> = self.wanted.iter().copied().collect();
        for id in members {
            let machine = self.machines.get(&id).expect("machines stay");
            let Some((process, _)) = machine.serving() else { continue };
            // No fault is left, also of those that nothing has met.
            machine.disk.set_faults(Faults::default());
            let node = lake.node(process).expect("it was there a moment ago").clone();
            let store = Arc::clone(&machine.store);
            for dataset in catalog::live(store.as_ref(), LogIndex::MAX)
                .expect("a store in memory has no faults")
            {
                let at = store.raft().applied.expect("there are datasets").index;
                let read = reading::read(id, node.clone(), dataset.dataset, at);
                let answer = self.world.block_on(process, read);
                answer.judge(&lake.judge.model)?;
            }
        }
        self.lake = Some(lake);
        Ok(())
    }
}
