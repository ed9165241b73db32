//! A run with a lasting fault: every member gets requests, which are checked before it is healed.
//!
//! A request writes a row through the member's own proposer, and then reads the whole table, whose
//! files are in the shared bucket.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use alluvium_simulated_engine::Caller;
use alluvium_simulated_engine::monitor::Monitor;
use alluvium_simulated_runtime::time;
use alluvium_state_machine::catalog;
use alluvium_types::{Command, DatasetKey, Register, Seal};

use super::clones::NO_FAULT;
use super::errands::{NAME, dataset_of, table, upsert};
use super::reading::{Answer, read};
use super::{COMMON, Told};
use crate::cluster::machine::Machine;
use crate::cluster::{Cluster, Event, Note, PATIENCE};
use crate::invariants::log_time::Clocks;
use crate::invariants::progress::{Service, check_no_election, check_progress, healthy_majorities};
use crate::invariants::readiness::check_readiness;
use crate::invariants::{Violation, hold};
use crate::lasting::Lasting;

const TICK: Duration = Duration::from_millis(500);
/// Ticks between two requests to a member, and between two seals.
const REQUEST_TICKS: u64 = 4;
const SEAL_TICKS: u64 = 8;
/// Ticks before the fault, so that the members have compared their clocks.
const CALM_TICKS: u64 = 4;
/// The period whose requests are checked. It follows the grace period of the fault.
const OBSERVED: Duration = Duration::from_secs(8);
/// The timeout of a request's write, and of its read.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The state of such a run.
#[derive(Default)]
pub(super) struct Probing {
    ticks: u64,
    table: Option<DatasetKey>,
    /// When the fault began, and the term then.
    began: Option<(Duration, u64)>,
    /// The files that were attested before the observed period.
    attested_before: u64,
    services: BTreeMap<u64, Service>,
    monitors: BTreeMap<u64, Monitor>,
}

impl Probing {
    fn sample_readiness(&mut self) {
        for (id, monitor) in &self.monitors {
            let service = self.services.entry(*id).or_default();
            service.unready = monitor.unready();
            service.was_unready |= !service.unready.is_empty();
        }
    }
}

/// The outcome of a request in the observed period.
pub(in crate::cluster) struct Probed {
    node: u64,
    is_committed: bool,
    answer: Option<Answer>,
}

impl Cluster {
    /// Takes the next step: prepares the table, begins the fault, sends requests, or checks them.
    pub(in crate::cluster) fn probe(&mut self, fault: Lasting) -> Result<(), Violation> {
        for id in &self.wanted {
            self.clocks().check_not_ahead(*id, self.log_ms(*id))?;
        }
        let (now, attested, term) = (self.world.now(), self.attested(), self.newest_term());
        let Some(lake) = &mut self.lake else { return Ok(()) };
        let probing = &mut lake.probing;
        probing.ticks += 1;
        let (ticks, began) = (probing.ticks, probing.began);
        match began.map(|(at, term)| ((now - at).checked_sub(fault.grace()), term)) {
            None if 0 < attested && CALM_TICKS < ticks => {
                (probing.began, probing.attested_before) = (Some((now, term)), attested);
                self.begin_lasting(fault);
            }
            None => {
                let is_in_time = now - self.phase_began < PATIENCE;
                hold("INV-R37", is_in_time, || "no file is attested without a fault".to_owned())?;
                self.start_monitors();
                self.prepare_table();
            }
            Some((Some(observed), before)) if OBSERVED + 2 * TIMEOUT < observed => {
                self.judge_probes()?;
                if fault == Lasting::Stalls {
                    check_no_election(before, term)?;
                }
                if let Some(leader) = self.leader_id().filter(|_| fault == Lasting::ClockJump) {
                    self.clocks().check_leader(leader, self.log_ms(leader))?;
                }
                self.begin_calm();
                return Ok(());
            }
            Some((observed, _)) => {
                match observed {
                    Some(_) => probing.sample_readiness(),
                    None => probing.attested_before = attested,
                }
                if ticks.is_multiple_of(REQUEST_TICKS) {
                    self.repeat_lasting(fault);
                    self.request_everywhere(observed.is_some_and(|time| time < OBSERVED));
                }
                if ticks % SEAL_TICKS == 2 {
                    self.seal_table();
                }
            }
        }
        self.after(TICK, Event::Probe(fault));
        Ok(())
    }

    /// Takes the shared bucket away from a member.
    pub(in crate::cluster) fn deny_bucket(&self, node: Option<u64>) {
        self.lake.iter().for_each(|lake| lake.common.deny(node));
    }

    pub(in crate::cluster) fn has_bucket(&self, node: u64) -> bool {
        self.lake.as_ref().is_some_and(|lake| !lake.common.denies(node))
    }

    /// Starts the health checks of each member that has none yet. No process ends in such a run.
    fn start_monitors(&mut self) {
        let Some(lake) = &mut self.lake else { return };
        for (id, (process, node)) in &lake.open {
            lake.probing.monitors.entry(*id).or_insert_with(|| {
                let monitor = Monitor::new(node);
                monitor.tasks().into_iter().for_each(|task| self.world.spawn(*process, task));
                monitor
            });
        }
    }

    /// Returns the time of a member that compares its clock with the others.
    pub(in crate::cluster) fn checked_wall_ms(&self, id: u64) -> Option<u64> {
        let lake = self.lake.as_ref().filter(|lake| lake.probing.monitors.contains_key(&id))?;
        lake.open.get(&id).map(|(_, node)| node.stamp_ms())
    }

    fn clocks(&self) -> Clocks {
        Clocks(self.wanted.iter().map(|id| (*id, self.wall_ms(*id))).collect())
    }

    fn log_ms(&self, id: u64) -> u64 {
        catalog::clock(self.machines[&id].store.as_ref()).expect(NO_FAULT)
    }

    fn attested(&self) -> u64 {
        self.lake.as_ref().map_or(0, |lake| lake.judge.model.taken[1])
    }

    fn newest_term(&self) -> u64 {
        let nodes = self.machines.values().filter_map(Machine::running);
        nodes.map(|(_, node)| node.status().term.0).max().unwrap_or(0)
    }

    /// Creates the table, or gives it a file.
    fn prepare_table(&mut self) {
        let Some(store) = self.leading_store() else { return };
        let Some(lake) = &mut self.lake else { return };
        lake.probing.table = dataset_of(&store, NAME).map(|record| record.dataset);
        if lake.probing.table.is_none() {
            let register = Register { bucket: COMMON.to_owned(), ..table(NAME, &mut lake.prng) };
            return self.have_done(Command::Register(register), Vec::new());
        }
        self.seal_table();
        self.request_everywhere(false);
    }

    fn seal_table(&mut self) {
        if let Some(dataset) = self.lake.as_ref().and_then(|lake| lake.probing.table) {
            self.have_done(Command::Seal(Seal { dataset }), Vec::new());
        }
    }

    fn request_everywhere(&mut self, is_observed: bool) {
        let Some(lake) = &mut self.lake else { return };
        let Some(dataset) = lake.probing.table else { return };
        for (id, (process, node)) in lake.open.clone() {
            lake.written += 1;
            let (command, body) = upsert(dataset, lake.written, &mut lake.prng);
            lake.probing.services.entry(id).or_default().requests += u64::from(is_observed);
            let notes = Rc::clone(&self.notes);
            self.world.spawn(process, async move {
                let caller = Caller::named("user");
                let write = Box::pin(node.propose(&caller, command, &body));
                let is_committed = matches!(time::timeout(TIMEOUT, write).await, Ok(Ok(_)));
                if !is_observed {
                    return;
                }
                let query = Box::pin(async {
                    let at = node.read_index().await.ok()?;
                    Some(read(id, node.clone(), dataset, at).await)
                });
                let answer = time::timeout(TIMEOUT, query).await.ok().flatten();
                let probed = Probed { node: id, is_committed, answer };
                notes.borrow_mut().push(Note::Lake(Told::Probed(probed)));
            });
        }
    }

    pub(super) fn take_probed(&mut self, probed: Probed) -> Result<(), Violation> {
        let Probed { node, is_committed, answer } = probed;
        let Some(lake) = &mut self.lake else { return Ok(()) };
        let answer = answer.filter(|answer| answer.rows.is_ok());
        let service = lake.probing.services.entry(node).or_default();
        service.committed += u64::from(is_committed);
        service.served += u64::from(is_committed && answer.is_some());
        let numbers = [node, u64::from(is_committed), u64::from(answer.is_some())];
        self.trace.note(self.world.now(), "request", numbers);
        answer.map_or(Ok(()), |answer| answer.judge(&lake.judge.model))
    }

    fn judge_probes(&mut self) -> Result<(), Violation> {
        let majorities = healthy_majorities(&self.wanted, |a, b| self.works_with(a, b));
        let attested = self.attested();
        let Some(lake) = &self.lake else { return Ok(()) };
        let Probing { services, attested_before, .. } = &lake.probing;
        let total = |of: fn(&Service) -> u64| services.values().map(of).sum::<u64>();
        self.trace.counts.extend([
            ("lasting: healthy majorities", majorities.len() as u64),
            ("lasting: requests", total(|it| it.requests)),
            ("lasting: requests served", total(|it| it.served)),
            ("lasting: unready members", total(|it| u64::from(!it.unready.is_empty()))),
        ]);
        check_progress(&majorities, services, attested - attested_before)?;
        check_readiness(&majorities, services)
    }
}
