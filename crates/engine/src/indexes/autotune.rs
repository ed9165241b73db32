//! The `autotune` job: the leader tries other parameters for a vector index, and promotes better ones.
//!
//! The log has every trial, and the next one follows from them. A new leader therefore continues
//! the search and keeps to the same rate limit.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_materialize::lance::index::Segment;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::TrialRecord;
use alluvium_stdx::Prng;
use alluvium_types::{
    Autotune, DataType, IndexChange, IndexOptions, IndexParams, IndexSetting, Measurement, Trial,
    TrialRequest, TuningChange,
};

use crate::error::{Error, error_chain};
use crate::export::pacing::nanos;
use crate::indexes::evaluation;
use crate::indexes::indexer::Indexer;
use crate::indexes::plan::{IndexedTable, StoredIndex};
use crate::job_runner::Job;

/// The trials that one change of a table starts, if its index meets the recall floor.
const ROUND_TRIALS: usize = 8;
/// One in this many proposals is random, to get out of a local optimum.
const EXPLORE_ONE_IN: u64 = 4;
/// A challenger must take at most this percentage of the champion's time: less may be noise.
const LATENCY_PERCENT_MAX: u64 = 90;
const HOUR_MS: u64 = 60 * 60 * 1_000;
/// The pause after a trial that failed, which doubles with each further failure. Such a trial leaves
/// no record, so the cool-down does not apply.
const RETRY: Duration = Duration::from_secs(5 * 60);

/// The trials of an index that failed in a row.
#[derive(Debug, Default)]
pub(super) struct Failures {
    count: u32,
    rests_until_ns: u64,
}

impl Indexer {
    /// Runs one trial for each index that is due for one. `failures` is by the index's name.
    pub(super) async fn autotune(
        &self,
        failures: &mut BTreeMap<String, Failures>,
    ) -> Result<(), String> {
        let (clock, mut before) = (&self.lance.cx.clock, std::mem::take(failures));
        let mut outcome = Ok(());
        for (record, _) in self.lance.directory.enabled().map_err(|error| error_chain(&error))? {
            let Some(table) = self.open(record).map_err(|error| error_chain(&error))? else {
                continue;
            };
            for index in table.indexes.iter().filter(|it| it.record.method().metric().is_some()) {
                let name = index.record.name.clone();
                let tuning = catalog::tuning(self.lance.cx.view(), table.record.dataset, &name);
                let request = tuning.map_err(|error| error_chain(&error))?.queue.into_iter().next();
                if request.is_none() && !index.record.options.autotune.is_on {
                    continue;
                }
                let mut failed = before.remove(&name).unwrap_or_default();
                if failed.rests_until_ns <= clock.monotonic_ns() {
                    let Err(error) = self.tune(&table, index, request).await else { continue };
                    outcome = Err(format!("index \"{name}\": {}", error_chain(&error)));
                    let rest_ns = nanos(RETRY * (1 << failed.count.min(8)));
                    failed = Failures {
                        count: failed.count + 1,
                        rests_until_ns: clock.monotonic_ns() + rest_ns,
                    };
                }
                failures.insert(name, failed);
            }
        }
        outcome
    }

    /// A requested trial runs whatever the rate limits are.
    async fn tune(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        request: Option<TrialRequest>,
    ) -> Result<(), Error> {
        let (cx, key, record) = (&self.lance.cx, table.record.dataset, &index.record);
        let (Some(current), Some(measured)) = (table.sample(index), &record.measured) else {
            return Ok(());
        };
        if !self.can_build(table, index, current.file) {
            return Ok(());
        }
        let history = catalog::trials(cx.view(), key, &record.name)?;
        let changed_at = catalog::counters(cx.view(), key)?.changed_at;
        let (policy, in_round) =
            (record.options.autotune, history.iter().filter(|it| changed_at < it.index).count());
        let is_wanted = in_round < ROUND_TRIALS || measured.recall < policy.recall_floor;
        let proposed = match request.as_deref() {
            None if !is_wanted || !is_within_limits(policy, &history, cx.clock.wall_ms()) => None,
            None | Some([]) => propose(index, measured, &history),
            Some(settings) => record.options.with(settings, &index.column).ok().map(|it| it.params),
        };
        let is_done = match proposed {
            Some(proposed) => self.run_trial(table, index, current, proposed).await?,
            None => true,
        };
        if let Some(request) = request.filter(|_| is_done) {
            self.propose(table, index, IndexChange::Tuning(TuningChange::Dequeue(request))).await?;
        }
        Ok(())
    }

    /// Returns `false` if the index or its file changed before the trial was recorded.
    async fn run_trial(
        &self,
        table: &IndexedTable,
        index: &StoredIndex,
        current: &Segment,
        proposed: IndexParams,
    ) -> Result<bool, Error> {
        let (cx, record) = (&self.lance.cx, &index.record);
        let number = record.trials + 1;
        let progress = format!("index {}: trial {number} with {proposed}", record.name);
        self.lance.runner.note_progress(Job::Autotune, progress);

        let new = index.new_segment(&proposed.method, current.file);
        if new.label != current.label {
            self.build(table, index, &new, &[]).await?;
        }
        let Some(version) = self.lance.directory.indexed_version(&table.record) else {
            return Ok(false);
        };
        let segments = version.segments();
        let is_built =
            |it: &&Segment| it.label == new.label && it.file == new.file && it.effort.is_some();
        let built = segments.iter().find(is_built).filter(|_| segments.contains(current));
        let Some(built) = built else { return Ok(false) };
        let queries =
            evaluation::queries(cx, &self.query, &table.record, index, version.as_ref(), new.file)
                .await?;
        let Some(queries) = queries else { return Ok(false) };
        let contenders = [(current, &record.options.params), (built, &proposed)];
        let [champion, challenger] =
            queries.measure(version.as_ref(), contenders, cx.clock.as_ref()).await?;
        let trial = Trial { number, challenger, champion };
        let wins = is_better(&trial, record.options.autotune);
        let is_recorded = self.change(table, index, IndexChange::Trial(Box::new(trial))).await?;
        if is_recorded && wins {
            let promote = IndexChange::Promote { trial: number, if_unchanged: true };
            self.change(table, index, promote).await?;
        }
        Ok(is_recorded)
    }
}

fn is_within_limits(policy: Autotune, history: &[TrialRecord], now_ms: u64) -> bool {
    let within = |ms: u64| history.iter().filter(|it| now_ms < it.at_ms.saturating_add(ms)).count();
    within(policy.cooldown_ms) == 0 && within(HOUR_MS) < policy.trials_per_hour as usize
}

fn is_better(Trial { challenger, champion, .. }: &Trial, policy: Autotune) -> bool {
    let is_faster = challenger.latency_us.saturating_mul(100)
        < champion.latency_us.saturating_mul(LATENCY_PERCENT_MAX);
    policy.recall_floor <= challenger.recall && (champion.recall < policy.recall_floor || is_faster)
}

/// Returns parameters that were not yet tried on the measured file. Below the floor they take more
/// effort than the best so far, and above it less than the champion.
fn propose(
    index: &StoredIndex,
    champion: &Measurement,
    history: &[TrialRecord],
) -> Option<IndexParams> {
    let measured = history.iter().flat_map(|it| [&it.trial.champion, &it.trial.challenger]);
    let tried: Vec<&Measurement> = measured.filter(|it| it.file == champion.file).collect();
    let floor = index.record.options.autotune.recall_floor;
    let improves = |best: &Measurement, it: &Measurement| best.recall < floor.min(it.recall);
    let base = tried.iter().fold(champion, |best, it| if improves(best, it) { it } else { best });
    let untried = |quarters: &[u32]| -> Vec<IndexParams> {
        let all = quarters.iter().flat_map(|quarters| scaled(index, &base.params, *quarters));
        all.filter(|it| *it != champion.params && tried.iter().all(|old| old.params != *it))
            .collect()
    };
    let mut prng =
        Prng::from_seed(index.record.created_at.0 ^ (u64::from(index.record.trials) << 32));
    let directed = untried(if base.recall < floor { &[8] } else { &[2, 3] }).into_iter().next();
    let random = prng.pick(&untried(&[2, 3, 6, 8])).cloned();
    if prng.one_in(EXPLORE_ONE_IN) { random } else { directed.or(random) }
}

/// Returns the valid results of multiplying parameters by `quarters / 4`: first those of the search
/// together, which needs no build, and then each parameter alone.
fn scaled(index: &StoredIndex, base: &IndexParams, quarters: u32) -> Vec<IndexParams> {
    use IndexSetting as S;
    let scale = |value: u32| (value.saturating_mul(quarters) / 4).max(1);
    let changed = |setting: S| match (setting, &index.column.data_type) {
        (S::SubVectors(0), DataType::Vector(dimensions)) => {
            Some(S::SubVectors(scale(u32::from(*dimensions) / 4)))
        }
        (S::M(it), _) => Some(S::M(scale(it))),
        (S::EfConstruction(it), _) => Some(S::EfConstruction(scale(it))),
        (S::Lists(it @ 1..), _) => Some(S::Lists(scale(it))),
        (S::SubVectors(it), _) => Some(S::SubVectors(scale(it))),
        (S::EfSearch(it), _) => Some(S::EfSearch(scale(it))),
        (S::Probes(it), _) => Some(S::Probes(scale(it))),
        (S::Refine(it), _) => Some(S::Refine(scale(it))),
        _ => None,
    };
    let settings: Vec<S> = base.settings().into_iter().rev().filter_map(changed).collect();
    let apply = |settings: &[S]| {
        let options = IndexOptions { params: base.clone(), ..index.record.options.clone() };
        Some(options.with(settings, &index.column).ok()?.params).filter(|params| params != base)
    };
    settings.get(..2).into_iter().chain(settings.chunks(1)).filter_map(apply).collect()
}
