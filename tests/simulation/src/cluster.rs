//! One run: the event loop over processes, disks, the wire and clients.
//!
//! It observes logs and states rather than the internals of nodes. Time advances only when no task
//! is ready, or by the cost of a task, so that faults can come between any two steps.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use alluvium_simulated_network::{Lane, Packet, Payload, Wire};
use alluvium_simulated_runtime::{Process, World};
use alluvium_stdx::Prng;
use alluvium_types::DatasetKey;

use crate::invariants::{Acknowledged, Answers, Judge, Reads, Sights, Violation, hold};
use crate::lasting::Lasting;
use crate::plan::{Network, Plan};
use crate::trace::Trace;

mod clients;
mod clocks;
mod commands;
mod ending;
mod harm;
mod lake;
mod lasting_faults;
mod lives;
mod machine;
mod mischief;
mod operator;
mod programs;
mod rot;
mod store;
mod traffic;
mod varied;

use clients::{Client, Said, Wish};
use lake::{Errand, Lake, Told};
use machine::{DiskWork, Machine, Started};
use operator::Operated;
use rot::{Lie, Mended};

/// How long the making of a cluster, and its coming together, may take.
const PATIENCE: Duration = Duration::from_secs(60);
/// Steps of a run; one that needs more never ends.
const STEPS_MAX: u64 = 20_000_000;

/// The part of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The nodes become a cluster.
    Making,
    /// Faults.
    Chaos,
    /// No more faults: it must come together.
    Calm,
}

/// What happens at a time.
enum Event {
    Boot(u64),
    Disk(Process, DiskWork),
    Arrive(Packet),
    /// A packet that never arrives: whoever waits for its answer is told nothing meanwhile.
    Vanish(Payload),
    Resume(Process),
    Mischief,
    Heal(u64),
    Restore(u64),
    /// There is room on the disks of a machine again.
    Free(u64),
    /// The clock of a machine runs as it did at first.
    Steady(u64),
    /// A node that was away is about to come back: the others let go of what it lacks.
    Purge(u64),
    Return(u64),
    /// The power of a machine goes whose disk has lied.
    Expose(Box<Lie>),
    Operate,
    /// A client begins its next operation.
    Begin(usize),
    /// Its request reaches a node.
    Reach(usize, u64, u64),
    /// It hears an answer to an attempt.
    Hear(usize, u64, Box<Said>),
    /// It waits no longer for an attempt.
    GiveUp(usize, u64),
    /// It asks once more.
    Retry(usize, u64),
    /// Something is done about data files.
    Lake(Errand),
    /// The next step of a run with a lasting fault.
    Probe(Lasting),
}

/// What tasks have to say to the harness.
enum Note {
    Started(Process, Box<Started>),
    /// A node has ended by a fault.
    Failed(Process, String),
    Said(usize, u64, Said),
    /// A question was answered, whatever by.
    Answered(u64),
    Operated(Operated),
    Mended(Process, Box<Mended>),
    /// A node has ended because it was told to; says whether all was well.
    Stopped(Process, bool),
    /// A node that goes on has found its log damaged.
    Damaged(Process),
    Lake(Told),
}

type Notes = Rc<RefCell<Vec<Note>>>;

/// A run.
pub(crate) struct Cluster {
    world: World,
    prng: Prng,
    plan: Plan,
    phase: Phase,
    phase_began: Duration,
    events: BTreeMap<(Duration, u64), Event>,
    event_number: u64,
    machines: BTreeMap<u64, Machine>,
    wire: Wire,
    network: Network,
    /// When the last packet of a lane arrives.
    lanes: BTreeMap<Lane, Duration>,
    broken: BTreeSet<u64>,
    /// Ways that are cut, each by the number of its fault.
    cuts: BTreeMap<u64, BTreeSet<(u64, u64)>>,
    /// Ways on which no connection can be opened. Responses and open streams pass.
    firewall: BTreeSet<(u64, u64)>,
    faults: u64,
    clients: Vec<Client>,
    /// The one that all clients write to, once it is made.
    dataset: Option<DatasetKey>,
    /// All that there ever were.
    datasets: BTreeSet<DatasetKey>,
    /// What clients are to do that would append.
    wishes: Vec<Wish>,
    notes: Notes,
    /// Where the operator waits for a step, if it does.
    operating: Option<Process>,
    /// A leader that no other node reaches, but those who read.
    alone: Option<u64>,
    /// The nodes that are to have a vote.
    wanted: BTreeSet<u64>,
    /// Whether they have it, and nobody else.
    is_settled: bool,
    /// Whether an entry was proposed that the earlier program cannot read.
    is_later_command_used: bool,
    /// Entries that were damaged in every log.
    rotted_everywhere: BTreeSet<u64>,
    /// Where snapshots are kept.
    dir: PathBuf,
    judge: Judge,
    acknowledged: Acknowledged,
    answers: Answers,
    reads: Reads,
    /// When the last packet between two nodes arrives.
    arrivals: BTreeMap<(u64, u64), Duration>,
    trace: Trace,
    /// Nothing in runs without data files.
    lake: Option<Box<Lake>>,
}

impl Cluster {
    /// Sets the stage for a plan. Snapshots are kept below `dir`.
    pub(crate) fn new(plan: Plan, dir: &Path, has_text: bool) -> Self {
        let mut prng = Prng::from_seed(plan.seed);
        let world = World::from_seed(prng.next_u64());
        let machine = |id| (id, Machine::new(id, dir, &mut prng, &plan));
        let machines = (1..=plan.nodes).map(machine).collect();
        let clients = (0..plan.clients).map(Client::new).collect();
        let mut cluster = Self {
            world,
            prng,
            phase: Phase::Making,
            phase_began: Duration::ZERO,
            events: BTreeMap::new(),
            event_number: 0,
            machines,
            wire: Wire::default(),
            network: Network::CALM,
            lanes: BTreeMap::new(),
            broken: BTreeSet::new(),
            cuts: BTreeMap::new(),
            firewall: BTreeSet::new(),
            faults: 0,
            clients,
            dataset: None,
            datasets: BTreeSet::new(),
            wishes: Vec::new(),
            notes: Notes::default(),
            operating: None,
            alone: None,
            wanted: (1..=plan.nodes).collect(),
            is_settled: false,
            is_later_command_used: false,
            rotted_everywhere: BTreeSet::new(),
            dir: dir.to_path_buf(),
            judge: Judge::default(),
            acknowledged: Acknowledged::default(),
            answers: Answers::default(),
            reads: Reads::default(),
            arrivals: BTreeMap::new(),
            trace: Trace::new(has_text),
            lake: Lake::of_plan(&plan),
            plan,
        };
        for node in 1..=cluster.plan.nodes {
            cluster.within(20_000, Event::Boot(node));
        }
        cluster.within(1_000, Event::Operate);
        cluster
    }

    /// Runs to the end.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        for _ in 0..STEPS_MAX {
            if self.is_over()? {
                return self.judge_end();
            }
            self.step()?;
        }
        hold("INV-R10", false, || "the run never ends".to_owned())
    }

    /// Returns how much time has passed.
    pub(crate) fn lasted(&self) -> Duration {
        self.world.now()
    }

    /// Returns how many faults there were.
    pub(crate) fn faults(&self) -> u64 {
        self.faults
    }

    /// Ends the run; returns its trace.
    pub(crate) fn into_trace(mut self) -> Trace {
        let Sights { leaderships, cuts, purges, installs } = self.judge.sights;
        let seen = [
            ("seen: leaderships", leaderships),
            ("seen: entries taken back", cuts),
            ("seen: purges", purges),
            ("seen: installed snapshots", installs),
            ("seen: polls", self.world.polls()),
        ];
        self.trace.counts.extend(seen);
        self.count_lake();
        std::mem::take(&mut self.trace)
    }

    fn step(&mut self) -> Result<(), Violation> {
        let now = self.world.now();
        if let Some(first) = self.events.first_entry()
            && first.key().0 <= now
        {
            let event = first.remove();
            self.happen(event)?;
            return self.take_notes();
        }
        match self.world.step() {
            Ok(Some(process)) => {
                self.trace.note(now, "step", [u64::from(process.0), 0, 0]);
                self.look(process)?;
                self.look_at_files(process)?;
                self.take_packets();
                self.take_notes()?;
                self.count_step(process);
                Ok(())
            }
            Ok(None) => {
                let event = self.events.first_key_value().map(|((at, _), _)| *at);
                let next = event.into_iter().chain(self.world.next_timer()).min();
                self.world.jump_to(next.expect("something always comes"));
                Ok(())
            }
            Err(panic) => {
                let (process, message) = (panic.process.0, panic.message);
                hold("INV-R11", false, || {
                    format!("a task of process {process} panicked: {message}")
                })
            }
        }
    }

    fn happen(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Boot(node) => return self.boot(node),
            Event::Disk(process, work) => self.work_disk(process, work),
            Event::Arrive(packet) => self.arrive(packet),
            Event::Vanish(payload) => drop(payload),
            Event::Resume(process) => self.world.resume(process),
            Event::Mischief => self.do_mischief(),
            Event::Heal(number) => drop(self.cuts.remove(&number)),
            Event::Restore(node) => self.restore_disk(node),
            Event::Free(node) => self.free_disks(node),
            Event::Steady(node) => self.steady_clock(node),
            Event::Purge(node) => self.purge_before(node),
            Event::Return(node) => return self.come_back(node),
            Event::Expose(lie) => self.expose(&lie),
            Event::Operate => {
                self.check_bounds(false)?;
                self.operate();
            }
            Event::Begin(client) => self.begin(client),
            Event::Reach(client, attempt, node) => self.reach(client, attempt, node),
            Event::Hear(client, attempt, said) => return self.hear(client, attempt, *said),
            Event::GiveUp(client, attempt) => self.give_up(client, attempt),
            Event::Retry(client, attempt) => self.retry(client, attempt),
            Event::Lake(errand) => self.run_errand(errand),
            Event::Probe(fault) => return self.probe(fault),
        }
        Ok(())
    }

    fn take_notes(&mut self) -> Result<(), Violation> {
        let notes = std::mem::take(&mut *self.notes.borrow_mut());
        for note in notes {
            match note {
                Note::Started(process, started) => self.started(process, *started)?,
                Note::Failed(process, fault) => self.failed(process, &fault)?,
                Note::Said(client, attempt, said) => self.answer(client, attempt, said),
                Note::Answered(question) => self.answers.answered(question),
                Note::Operated(operated) => self.operated(operated),
                Note::Mended(process, mended) => self.mended(process, *mended)?,
                Note::Stopped(process, is_well) => self.stopped(process, is_well)?,
                Note::Damaged(process) => self.reopen(process)?,
                Note::Lake(told) => self.told_of_lake(told)?,
            }
        }
        Ok(())
    }

    /// Has something happen after a time.
    fn after(&mut self, time: Duration, event: Event) {
        self.event_number += 1;
        self.events.insert((self.world.now() + time, self.event_number), event);
    }

    /// Has something happen within some microseconds.
    fn within(&mut self, most_us: u64, event: Event) {
        let time = Duration::from_micros(self.prng.below(most_us));
        self.after(time, event);
    }

    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.phase_began = self.world.now();
        self.trace.note(self.phase_began, "phase", [phase as u64, 0, 0]);
    }
}
