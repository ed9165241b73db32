//! One run: a cluster is bootstrapped, suffers faults, and must converge once they end.
//!
//! Synced data is never lost. The same seed gives the same events.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use alluvium_state_machine::MetaStore as _;
use alluvium_stdx::Prng;
use alluvium_wal::sim::SimDisk;
use turmoil::Sim;

use crate::judge::{Event, Judge, Verdict, hold};
use crate::machine::{Machine, Order, host};

/// How long the making of a cluster, and its coming together, may take.
const PATIENCE: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(2);

struct Cluster {
    sim: Sim<'static>,
    prng: Prng,
    machines: Vec<Rc<Machine>>,
    judge: Rc<RefCell<Judge>>,
    /// Nodes that have a part of a snapshot.
    receiving: BTreeSet<u64>,
}

/// Runs a seed; returns everything that happened.
pub(crate) fn run(seed: u64) -> (Vec<Event>, Verdict) {
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_none| tempfile::tempdir());
    let (dir, judge) = (dir.expect("a directory for snapshots"), Rc::default());
    let verdict = catch_unwind(AssertUnwindSafe(|| Cluster::new(seed, dir.path(), &judge).run()));
    (judge.take().events, verdict.unwrap_or_else(|_| Err("INV-R11: a task panicked".to_owned())))
}

impl Cluster {
    fn new(seed: u64, dir: &Path, judge: &Rc<RefCell<Judge>>) -> Self {
        let mut prng = Prng::from_seed(seed);
        alluvium_turmoil_tokio::seed(prng.next_u64());
        let mut sim = turmoil::Builder::new()
            .rng_seed(prng.next_u64())
            .enable_random_order()
            .tick_duration(TICK)
            .max_message_latency(Duration::from_millis(2 + prng.below(30)))
            .tcp_capacity(1_024)
            .build();
        let nodes = if prng.one_in(4) { 5 } else { 3 };
        let mut machines = Vec::new();
        for id in 1..=nodes {
            let machine = Rc::new(Machine {
                id,
                disk: SimDisk::new(prng.next_u64()),
                store: Arc::default(),
                snapshots: dir.join(host(id)),
                absence: Cell::default(),
                order: Cell::new((id == 1).then_some(Order::Found(nodes))),
                standing: Cell::default(),
                prng: RefCell::new(Prng::from_seed(prng.next_u64())),
                judge: Rc::clone(judge),
            });
            machines.push(Rc::clone(&machine));
            sim.host(host(id), move || Rc::clone(&machine).live());
        }
        Self { sim, prng, machines, judge: Rc::clone(judge), receiving: BTreeSet::new() }
    }

    fn run(mut self) -> Verdict {
        self.until("the cluster is not made", |own| {
            own.machines[0].standing.get().1 == own.machines.len()
        })?;
        for _ in 0..4 + self.prng.below(12) {
            let next = self.sim.elapsed() + Duration::from_millis(self.prng.below(1_500));
            while self.sim.elapsed() < next {
                self.step()?;
                self.break_snapshots();
            }
            self.do_mischief();
        }
        self.heal();
        self.judge.borrow_mut().served = Some(BTreeSet::new());
        self.until("the cluster does not come together", Self::is_together)?;
        self.judge.borrow().end(&self.machines[0].store)
    }

    fn is_together(&self) -> bool {
        let served = self.judge.borrow().served.as_ref().map_or(0, BTreeSet::len);
        let applied: BTreeSet<_> =
            self.machines.iter().map(|machine| machine.store.applied()).collect();
        served == self.machines.len() && applied.len() == 1
    }

    fn until(&mut self, or_else: &str, is_so: impl Fn(&Self) -> bool) -> Verdict {
        let end = self.sim.elapsed() + PATIENCE;
        while !is_so(self) {
            hold(self.sim.elapsed() < end, || format!("INV-R10: {or_else}"))?;
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Verdict {
        self.sim.step().map_err(|wrong| wrong.to_string())?;
        let mut judge = self.judge.borrow_mut();
        judge.now = self.sim.elapsed();
        for machine in &self.machines {
            if let Some(applied) = machine.store.applied() {
                judge.applied(machine.id, applied.index, machine.store.digest())?;
            }
        }
        Ok(())
    }

    fn do_mischief(&mut self) {
        let mut any = || Rc::clone(self.prng.pick(&self.machines).expect("there are some"));
        let (one, other) = (any(), any().id);
        let leader = self.machines.iter().find(|machine| machine.standing.get().0).cloned();
        let one = leader.filter(|_| self.prng.one_in(2)).unwrap_or(one);
        let others = (1..=self.machines.len() as u64).filter(|id| *id != one.id).map(host);
        let what = match self.prng.below(12) {
            0 | 1 => {
                self.restart(&one, SimDisk::kill);
                "kill"
            }
            2 => {
                // Nobody is told that its connections have ended.
                others.for_each(|other| self.sim.partition(host(one.id), other));
                self.restart(&one, SimDisk::crash);
                "power cut"
            }
            3 => {
                others.for_each(|other| self.sim.partition(host(one.id), other));
                "partition"
            }
            4 => {
                others.for_each(|other| self.sim.hold(host(one.id), other));
                "packets held"
            }
            5 if one.id != other => {
                self.sim.partition_oneway(host(one.id), host(other));
                "one way"
            }
            6 => {
                one.order.set(Some(Order::HandOver(other)));
                "hand over"
            }
            7 | 8 => {
                self.machines.iter().for_each(|machine| machine.order.set(Some(Order::Purge)));
                "purge"
            }
            _ => {
                self.heal();
                "heal"
            }
        };
        self.judge.borrow_mut().note(what, [one.id, other]);
    }

    /// Ends processes in the middle of a snapshot, which chance alone would hardly ever hit.
    fn break_snapshots(&mut self) {
        for machine in self.machines.clone() {
            let mut files = std::fs::read_dir(&machine.snapshots).into_iter().flatten().flatten();
            if !files.any(|file| file.path().extension().is_some_and(|kind| kind == "part")) {
                self.receiving.remove(&machine.id);
            } else if self.receiving.insert(machine.id) && self.prng.one_in(2) {
                self.restart(&machine, SimDisk::kill);
                self.judge.borrow_mut().note("kill amid a snapshot", [machine.id, 0]);
            }
        }
    }

    fn restart(&mut self, machine: &Machine, lose: fn(&SimDisk)) {
        self.sim.crash(host(machine.id));
        lose(&machine.disk);
        machine.store.lose_unflushed();
        machine.absence.set(Duration::from_millis(self.prng.below(2_000)));
        self.sim.bounce(host(machine.id));
    }

    fn heal(&self) {
        for one in 1..=self.machines.len() as u64 {
            for other in 1..one {
                self.sim.release(host(one), host(other));
                self.sim.repair(host(one), host(other));
            }
        }
    }
}
