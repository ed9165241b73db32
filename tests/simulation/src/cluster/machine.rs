//! A machine: what survives the processes on it, and the process that runs now.
//!
//! Invariant: after a power cut a process finds what was synced, and nothing else that is sure.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use alluvium_simulated_network::start;
use alluvium_simulated_raft::{Error, RaftConfig, RaftNode, Remains};
use alluvium_simulated_runtime::Process;
use alluvium_state_machine::{Effect, MemoryStore, MetaStore};
use alluvium_stdx::Prng;
use alluvium_wal::sim::{Faults, SimDisk};
use alluvium_wal::{Options, Owner, SteppedService, Wal, WalHandle};
use futures::future::{Either, join, select};
use tokio::sync::mpsc;

use super::rot::Had;
use super::store::Store;
use super::varied::skew;
use super::{Cluster, Event, Note, Phase};
use crate::invariants::{Moved, Violation, hold};
use crate::plan::Plan;

pub(super) const CLUSTER: u128 = 7;
/// Processes of one machine that are told apart.
const LIVES: u32 = 10_000;
/// Small segments: the simulated disk holds every prepared byte in memory, and they are to be begun often.
const SEGMENT_BYTES: u64 = 64 * 1024;
/// What the log of a worn machine keeps in memory: a few entries.
const WORN_CACHE_BYTES: u64 = 4 * 1024;

/// What a disk is asked to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskWork {
    Write,
    Prepare,
    Watermark,
}

pub(super) type Started = Result<RaftNode, Error>;

/// A machine.
pub(super) struct Machine {
    id: u64,
    pub(super) disk: SimDisk,
    pub(super) store: Arc<MemoryStore>,
    pub(super) snapshots: PathBuf,
    pub(super) lives: u32,
    /// Thousandths of the right rate, at first and now.
    pub(super) rates: [u64; 2],
    /// What its wall clock shows when the world begins. Its process reads it, too.
    pub(super) wall_ms: Arc<AtomicU64>,
    pub(super) slowness: u64,
    /// Whether its disk was told to fail.
    pub(super) is_harmed: bool,
    /// The bytes that its log may take, when its disk is full.
    pub(super) capacity_bytes: Option<u64>,
    /// Whether there is no room for metadata.
    pub(super) is_store_full: Arc<AtomicBool>,
    /// Whether reads of its metadata find damage.
    pub(super) is_store_damaged: Arc<AtomicBool>,
    /// Whether no node has started since its metadata was damaged.
    pub(super) lacks_store: bool,
    /// The newest format that its next process reads, if that is of the earlier program.
    pub(super) format: Option<u16>,
    is_worn: bool,
    /// Which read of the next opening of its log fails.
    pub(super) fails_opening_at: Option<u64>,
    /// After how many of its steps its process ends.
    pub(super) steps_left: Option<u64>,
    /// The process that was told to end.
    pub(super) stopping: Option<Process>,
    /// Whether it is away for long.
    pub(super) is_away: bool,
    /// Whether it stays off: its disk is lost, or its repair found that it is no member any more.
    pub(super) is_retired: bool,
    /// Whether something has rotted that its log does without, as one of the two slots of its watermark.
    pub(super) has_hidden_rot: bool,
    /// Whether its newest snapshot was damaged.
    pub(super) has_bad_snapshot: bool,
    /// How many processes it had had by then.
    pub(super) bad_snapshot_life: u32,
    /// What its log had before it was damaged; nothing when it is whole.
    pub(super) had: Option<Had>,
    /// Whether a process ran on it since: it may have let go of what was damaged.
    pub(super) has_run_damaged: bool,
    /// The process that repairs it.
    pub(super) repairing: Option<Process>,
    /// How often its log was repaired.
    pub(super) repairs: u32,
    /// What that process has for others, once it has read its log.
    pub(super) remains: Arc<OnceLock<Remains>>,
    pub(super) life: Option<Life>,
}

/// A running process.
pub(super) struct Life {
    pub(super) process: Process,
    /// Nothing while it starts.
    pub(super) node: Option<RaftNode>,
    pub(super) log: WalHandle,
    pub(super) service: Rc<RefCell<SteppedService>>,
    /// Which works are under way: one of each kind.
    busy: [Rc<Cell<bool>>; 3],
    /// Each request of the workload on files holds a clone until it returns.
    callers: Rc<()>,
    /// Held, so that hints find a reader, until jobs read them.
    pub(super) effects: Option<mpsc::Receiver<Vec<Effect>>>,
}

impl Life {
    /// Says whether its disk has nothing to do.
    pub(super) fn is_quiet(&self) -> bool {
        !self.service.borrow().wants_write()
    }

    pub(super) fn has_callers(&self) -> bool {
        1 < Rc::strong_count(&self.callers)
    }
}

impl Machine {
    pub(super) fn new(id: u64, dir: &std::path::Path, prng: &mut Prng, plan: &Plan) -> Self {
        let skew = skew(plan);
        let rate = 1_000 - skew / 2 + prng.below(skew + 1);
        Self {
            id,
            disk: SimDisk::new(prng.next_u64()),
            store: Arc::new(MemoryStore::new()),
            snapshots: dir.join(id.to_string()),
            lives: 0,
            rates: [rate; 2],
            wall_ms: Arc::new(AtomicU64::new(1_000_000 + prng.below(1 + plan.skew * 100))),
            slowness: 1,
            is_harmed: false,
            capacity_bytes: None,
            is_store_full: Arc::default(),
            is_store_damaged: Arc::default(),
            lacks_store: false,
            format: None,
            is_worn: plan.is_worn,
            fails_opening_at: None,
            steps_left: None,
            stopping: None,
            is_away: false,
            is_retired: false,
            has_hidden_rot: false,
            has_bad_snapshot: false,
            bad_snapshot_life: 0,
            had: None,
            has_run_damaged: false,
            repairing: None,
            repairs: 0,
            remains: Arc::default(),
            life: None,
        }
    }

    /// Loses what was not synced, and with it the disk's faults.
    fn lose_power(&mut self) {
        self.disk.crash();
        self.store.lose_unflushed();
        self.is_harmed = false;
    }

    /// Loses what only the process had; the disk's faults end as well.
    fn lose_process(&mut self) {
        self.disk.kill();
        self.store.lose_unflushed();
        self.is_harmed = false;
    }

    /// Has its disk fail.
    pub(super) fn harm(&mut self, faults: Faults) {
        self.disk.set_faults(Faults { capacity_bytes: self.capacity_bytes, ..faults });
        self.is_harmed = true;
    }

    /// Says whether its disk is a reason for its node to end.
    pub(super) fn may_fail(&self) -> bool {
        let is_full = self.capacity_bytes.is_some() || self.is_store_full.load(Ordering::Relaxed);
        // The next process must get over it.
        let is_state_damaged = self.is_store_damaged.load(Ordering::Relaxed)
            || self.has_bad_snapshot && self.bad_snapshot_life == self.lives;
        self.is_harmed || is_full || self.had.is_some() || is_state_damaged
    }

    /// Says whether its snapshot or its metadata was damaged since a node started on it.
    pub(super) fn has_bad_state(&self) -> bool {
        self.has_bad_snapshot || self.lacks_store
    }

    /// Returns the number of its next process.
    pub(super) fn next_process(&mut self) -> Process {
        self.lives += 1;
        Process(u32::try_from(self.id).expect("there are few") * LIVES + self.lives)
    }

    /// Returns how its log is opened.
    pub(super) fn options(&self) -> Options {
        let mut options = Options::new(Owner { cluster: CLUSTER, node: self.id });
        options.segment_bytes = SEGMENT_BYTES;
        if self.is_worn {
            options.cache_bytes = WORN_CACHE_BYTES;
        }
        options
    }

    /// Returns what the process that repairs its log has for others.
    pub(super) fn remains(&self) -> Option<(Process, Remains)> {
        Some((self.repairing?, self.remains.get()?.clone()))
    }

    /// Returns the node that runs on it, if it has started.
    pub(super) fn running(&self) -> Option<(Process, &RaftNode)> {
        let life = self.life.as_ref()?;
        Some((life.process, life.node.as_ref()?))
    }

    /// Returns the same to take along. A handle has many parts, so who only looks does without one.
    pub(super) fn serving(&self) -> Option<(Process, RaftNode)> {
        self.running().map(|(process, node)| (process, node.clone()))
    }
}

/// Returns the machine of a process.
pub(super) fn machine_of(process: Process) -> u64 {
    u64::from(process.0 / LIVES)
}

impl Cluster {
    pub(super) fn boot(&mut self, id: u64) -> Result<(), Violation> {
        let Some((process, wal)) = self.open_log(id)? else { return Ok(()) };
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let (log, service) = SteppedService::start(wal);
        let (sender, effects) = mpsc::channel(64);
        let config = RaftConfig {
            cluster_id: CLUSTER,
            node_id: id,
            address: address_of(id),
            snapshots_dir: machine.snapshots.clone(),
            snapshot_reserve_bytes: 0,
            timings: self.plan.timings,
            purge_margin: 4,
            is_quarantined: false,
        };
        if machine.is_store_damaged.swap(false, Ordering::Relaxed) {
            machine.store = Arc::new(MemoryStore::new());
        }
        self.wire.limit_format(id, machine.format);
        let is_damaged = Arc::clone(&machine.is_store_damaged);
        let (memory, is_full) = (Arc::clone(&machine.store), Arc::clone(&machine.is_store_full));
        let store: Arc<dyn MetaStore> = Arc::new(Store { memory, is_full, is_damaged });
        let (wire, notes) = (self.wire.clone(), Rc::clone(&self.notes));
        machine.life = Some(Life {
            process,
            node: None,
            log: log.clone(),
            service: Rc::new(RefCell::new(service)),
            busy: Default::default(),
            callers: Rc::default(),
            effects: Some(effects),
        });
        self.world.set_rate(process, machine.rates[1]);
        self.trace.count(self.world.now(), "boot", [id, u64::from(process.0), 0]);
        self.world.spawn(process, async move {
            let started = start(config, log, store, sender, wire).await;
            notes.borrow_mut().push(Note::Started(process, Box::new(started)));
        });
        Ok(())
    }

    /// Opens the log for the next process, if there is to be one; has it repaired if that is what it needs.
    fn open_log(&mut self, id: u64) -> Result<Option<(Process, Wal)>, Violation> {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        if machine.life.is_some()
            || machine.repairing.is_some()
            || machine.is_away
            || machine.is_retired
        {
            return Ok(None);
        }
        let process = machine.next_process();
        if let Some(ahead) = machine.fails_opening_at.take() {
            let fail_read_at = Some(machine.disk.reads() + ahead);
            machine.harm(Faults { fail_read_at, ..Faults::default() });
        }
        let open = || Wal::open(Arc::new(machine.disk.clone()), machine.options());
        // It runs in no task, whose panic the world would tell.
        let Ok(opened) = catch_unwind(AssertUnwindSafe(open)) else {
            hold("INV-R21", false, || format!("node {id} panicked as its log opened"))?;
            return Ok(None);
        };
        match opened {
            Ok((wal, _recovery)) => {
                // What was damaged while a node ran is gone, or was written anew.
                hold("INV-R21", machine.had.is_none() || machine.has_run_damaged, || {
                    format!("the damaged log of node {id} opens as if its end were torn")
                })?;
                machine.had = None;
                return Ok(Some((process, wal)));
            }
            Err(error) if error.is_corruption() && machine.had.is_some() => {
                self.mend(id, process, error);
            }
            // A write to the other slot was torn.
            Err(error @ alluvium_wal::Error::CorruptWatermark) if machine.has_hidden_rot => {
                machine.had = Some(self.judge.on_disk(id));
                self.mend(id, process, error);
            }
            Err(error) => {
                hold("INV-R12", machine.may_fail(), || {
                    format!("the log of node {id} does not open: {}", chain(&error))
                })?;
                machine.lose_power();
                self.trace.count(self.world.now(), "ended while it opened", [id, 0, 0]);
                self.within(100_000, Event::Boot(id));
            }
        }
        Ok(None)
    }

    pub(super) fn life(&mut self, process: Process) -> Option<&mut Life> {
        let life = self.machines.get_mut(&machine_of(process))?.life.as_mut();
        life.filter(|life| life.process == process)
    }

    /// Runs a request in a process. The run does not end before it returns.
    pub(super) fn spawn_caller(&self, process: Process, request: impl Future + 'static) {
        let life = self.machines.get(&machine_of(process)).and_then(|it| it.life.as_ref());
        let caller = life.map(|life| Rc::clone(&life.callers));
        self.world.spawn(process, async move {
            // What fails is as good as never requested.
            drop(request.await);
            drop(caller);
        });
    }

    pub(super) fn started(&mut self, process: Process, started: Started) -> Result<(), Violation> {
        let notes = Rc::clone(&self.notes);
        if self.life(process).is_none() {
            return Ok(());
        }
        let node = match started {
            Ok(node) => node,
            Err(error) => return self.failed(process, &chain(&error)),
        };
        let machine = self.machines.get_mut(&machine_of(process)).expect("machines stay");
        // What rots while a node starts may have been read before.
        machine.has_bad_snapshot &= machine.bad_snapshot_life == machine.lives;
        machine.lacks_store = machine.is_store_damaged.load(Ordering::Relaxed);
        machine.life.as_mut().expect("it was there above").node = Some(node.clone());
        self.judge.started(machine_of(process));
        self.open_lake(process, &node);
        let is_first = process == Process(LIVES + 1);
        let watch = async move {
            if is_first {
                // It fails when the node ends before, which is told below.
                drop(node.initialize_single().await);
            }
            let damage = async {
                node.log_damage().await;
                notes.borrow_mut().push(Note::Damaged(process));
            };
            let tended = pin!(join(node.tend_snapshots(), damage));
            let Either::Left((fault, _)) = select(pin!(node.stopped()), tended).await;
            let fault = fault.map_or_else(|| "nothing".to_owned(), |fault| chain(&*fault));
            notes.borrow_mut().push(Note::Failed(process, fault));
        };
        self.world.spawn(process, watch);
        Ok(())
    }

    /// Starts anew what has ended by a fault of its disk; nothing else may end a node.
    pub(super) fn failed(&mut self, process: Process, fault: &str) -> Result<(), Violation> {
        let id = machine_of(process);
        if self.life(process).is_none() {
            return Ok(());
        }
        let machine = self.machines.get(&id).expect("machines stay");
        if machine.stopping == Some(process) && !machine.may_fail() {
            // It was told to, and says when it is done.
            return Ok(());
        }
        hold("INV-R11", machine.may_fail(), || format!("node {id} ended by itself: {fault}"))?;
        self.trace.count(self.world.now(), "ended by its disk", [id, 0, 0]);
        self.cut_power(id);
        Ok(())
    }

    /// Ends a machine's process and loses what was not synced; it comes back after a while.
    pub(super) fn cut_power(&mut self, id: u64) -> bool {
        self.end_process(id, Machine::lose_power)
    }

    /// Ends a machine's process alone: what its disk was told is there.
    pub(super) fn kill(&mut self, id: u64) -> bool {
        self.end_process(id, Machine::lose_process)
    }

    fn end_process(&mut self, id: u64, lose: fn(&mut Machine)) -> bool {
        let machine = self.machines.get_mut(&id).expect("machines stay");
        let life = machine.life.take();
        let Some(process) = machine.repairing.take().or(life.as_ref().map(|life| life.process))
        else {
            return false;
        };
        self.world.kill(process);
        drop(life);
        lose(machine);
        self.judge.ended(id);
        self.answers.ended(process);
        let most_us = if self.phase == Phase::Calm { 100_000 } else { 3_000_000 };
        self.within(most_us, Event::Boot(id));
        true
    }

    /// Looks at a node after a step of it: what its disk has to do, and whether all is as it must be.
    pub(super) fn look(&mut self, process: Process) -> Result<(), Violation> {
        let Some(machine) = self.machines.get(&machine_of(process)) else { return Ok(()) };
        let Some(life) = machine.life.as_ref().filter(|life| life.process == process) else {
            return Ok(());
        };
        let written = life.service.borrow_mut().take_written();
        let seen = || self.judge.look((machine.id, process), (&life.log, written), &machine.store);
        let moved = if machine.is_harmed { machine.disk.aside(seen)? } else { seen()? };
        if let Some(node) = life.node.as_ref().filter(|_| moved != Moved::default()) {
            self.judge.hear(&node.status(), moved.purged, &machine.snapshots)?;
        }
        let wanted = {
            let service = life.service.borrow();
            [service.wants_write(), service.wants_spare(), service.wants_watermark()]
        };
        let slowness = machine.slowness;
        let works = [DiskWork::Write, DiskWork::Prepare, DiskWork::Watermark];
        let mut due = Vec::new();
        for ((work, wanted), busy) in works.into_iter().zip(wanted).zip(&life.busy) {
            if wanted && !busy.replace(true) {
                due.push(work);
            }
        }
        for work in due {
            let idle_us = if work == DiskWork::Watermark { 10_000 } else { 0 };
            let took_us = idle_us + (20 + self.prng.below(1_000)) * slowness;
            self.after(Duration::from_micros(took_us), Event::Disk(process, work));
        }
        Ok(())
    }

    pub(super) fn work_disk(&mut self, process: Process, work: DiskWork) {
        let (notes, now) = (Rc::clone(&self.notes), self.world.now());
        let Some(life) = self.life(process) else { return };
        let (service, busy) = (Rc::clone(&life.service), Rc::clone(&life.busy[work as usize]));
        let log = life.log.clone();
        let task = async move {
            let mut service = service.borrow_mut();
            let done = match work {
                DiskWork::Write => service.write(),
                DiskWork::Prepare => {
                    service.prepare();
                    Ok(())
                }
                DiskWork::Watermark if service.wants_write() => Ok(()),
                DiskWork::Watermark => service.write_watermark(),
            };
            busy.set(false);
            if let Some(error) = done.err().or_else(|| log.failure()) {
                notes.borrow_mut().push(Note::Failed(process, chain(&error)));
            }
        };
        self.world.spawn(process, task);
        self.trace.note(now, "disk", [u64::from(process.0), work as u64, 0]);
    }
}

pub(super) fn address_of(id: u64) -> String {
    format!("node-{id}")
}

/// Returns an error's text with those of its causes.
pub(super) fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
