//! Maintenance commands: table settings, retention and paused jobs.

use alluvium_types::{
    DatasetKey, LogIndex, Maintenance, Outcome, PolicySetting, TablePolicy, limits,
};

use crate::record::{DatasetRecord, KeepRecord, LanceRecord, PolicyRecord};
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::{by_reference, expire, history, indexes, load, profiles, reservation};

/// Marks of one table. Only a retention that is raised again and again reaches the limit.
const MARKS_MAX: usize = 64;

pub(super) fn apply(draft: &mut Draft<'_>, command: &Maintenance) -> Result<Outcome, Stop> {
    match command {
        // Every entry raises the cluster format to its own before its command runs.
        Maintenance::RaiseFormat { .. } => Ok(Outcome::Maintained),
        Maintenance::SealUpload { dataset, upload } => load::seal(draft, *dataset, *upload),
        Maintenance::AbortUpload { dataset, upload, begun_at } => {
            load::abort(draft, *dataset, *upload, *begun_at)
        }
        Maintenance::Reserve { upload, table, schema } => {
            reservation::reserve(draft, *upload, table, schema)
        }
        Maintenance::Hold { dataset, upload, kind } => {
            reservation::hold(draft, *dataset, *upload, *kind)
        }
        Maintenance::PlanFile(plan) => by_reference::plan(draft, *plan),
        Maintenance::StageFile { written, parts } => by_reference::stage(draft, written, parts),
        Maintenance::Allocate(asked) => super::sequences::allocate(draft, asked),
        Maintenance::SweepHeads => super::streams::sweep(draft),
        Maintenance::Lock(locks) => super::locks::advisory(draft, locks),
        Maintenance::Fenced(_) => Err(draft.illegal("a fenced command is fenced again")),
        Maintenance::ExpireLeases(leases) => super::locks::expire(draft, leases),
        Maintenance::RewindClock(command) => super::rewind::apply(draft, *command),
        Maintenance::BeginSetback(setback) => Ok(super::setback::begin(draft, *setback)),
        Maintenance::EndSetback { began, has_skipped } => {
            super::setback::end(draft, *began, *has_skipped)
        }
        Maintenance::SetPolicy { dataset, settings } => set_policy(draft, *dataset, settings),
        Maintenance::EnforceRetention { dataset } => enforce_retention(draft, *dataset, u64::MAX),
        Maintenance::EnforceRetentionAt { dataset, trusted_ms } => {
            enforce_retention(draft, *dataset, *trusted_ms)
        }
        Maintenance::PauseJob { job, is_paused } => pause(draft, job, *is_paused),
        Maintenance::CreateIndex { dataset, index } => indexes::create(draft, *dataset, index),
        Maintenance::AlterIndex { dataset, name, change } => {
            indexes::alter(draft, *dataset, name, change)
        }
        Maintenance::Profile(change) => profiles::apply(draft, change),
        Maintenance::CreateTag { name, index } => history::create_tag(draft, name, *index),
        Maintenance::DropTag { name } => history::drop_tag(draft, name),
    }
}

pub(super) fn set_policy(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    settings: &[PolicySetting],
) -> Result<Outcome, Stop> {
    let table = draft.live_dataset(dataset)?;
    if let Some(is_on) = lance_setting(settings) {
        set_lance(draft, &table, is_on)?;
    }
    let mut record = catalog::policy(draft.view(), dataset)?;
    settings.iter().for_each(|setting| record.policy.set(*setting));
    let TablePolicy { seal_after_ms, retention_ms, .. } = record.policy;
    if seal_after_ms.into_iter().chain(retention_ms).any(|ms| ms < TablePolicy::DURATION_MS_MIN) {
        return Err(draft.illegal("seal_after and retention must be at least 1 second"));
    }
    if retention_ms.is_none() {
        record.marks.clear();
    }
    mark(draft, &mut record);
    draft.put(Table::Policy, Key::dataset(dataset), &record)?;
    Ok(Outcome::Maintained)
}

pub(super) fn configure(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    settings: &[PolicySetting],
    pins: bool,
) -> Result<Outcome, Stop> {
    let outcome = set_policy(draft, dataset, settings)?;
    if pins {
        let kept = KeepRecord { is_pinned: true, ..catalog::kept(draft.view(), dataset)? };
        draft.put(Table::Keep, Key::dataset(dataset), &kept)?;
    }
    Ok(outcome)
}

/// Returns whether the settings would change nothing of a dataset.
pub(super) fn has_settings(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    settings: &[PolicySetting],
) -> Result<bool, Stop> {
    let current = catalog::policy(draft.view(), dataset)?.policy;
    let mut wanted = current;
    settings.iter().for_each(|setting| wanted.set(*setting));
    let has_lance = catalog::lance(draft.view(), dataset)?.is_some();
    Ok(wanted == current && lance_setting(settings).is_none_or(|is_on| is_on == has_lance))
}

/// Returns the last value that the settings give to `lance`.
fn lance_setting(settings: &[PolicySetting]) -> Option<bool> {
    settings.iter().rev().find_map(|setting| match setting {
        PolicySetting::Lance(is_on) => Some(*is_on),
        PolicySetting::SealAfter(_)
        | PolicySetting::AutoCompact(_)
        | PolicySetting::Retention(_) => None,
    })
}

pub(super) fn set_lance(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    is_on: bool,
) -> Result<(), Stop> {
    let (dataset, since) = (table.dataset, draft.index);
    match (catalog::lance(draft.view(), dataset)?, is_on) {
        (None, true) => {
            catalog::schema(draft.view(), dataset, table.schema_version, LogIndex::MAX)?
                .check_lance()?;
            draft.put_small(Table::Lance, Key::dataset(dataset), &LanceRecord { since });
        }
        (Some(_), false) => {
            indexes::check_none_stored(draft, table)?;
            draft.delete(Table::Lance, Key::dataset(dataset));
        }
        (Some(_), true) | (None, false) => {}
    }
    Ok(())
}

fn enforce_retention(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    trusted_ms: u64,
) -> Result<Outcome, Stop> {
    let now_ms = draft.now_ms.min(trusted_ms);
    let table = draft.live_dataset(dataset)?;
    let mut record = catalog::policy(draft.view(), dataset)?;
    if record.policy.retention_ms.is_none() {
        return Ok(Outcome::Maintained);
    }
    let mut outcome = Outcome::Maintained;
    if let Some(due) = record.due_floor(now_ms) {
        let held = catalog::holding_tag(draft.view(), &table)?.map_or(due, |(_, index)| index);
        let base = expire::merge_base(draft, dataset)?.map_or(due, |(_, index)| index);
        let followed = catalog::holding_consumer(draft.view(), &table, now_ms)?;
        let read = catalog::holding_view(draft.view(), &table, now_ms)?.map_or(due, |it| it.1);
        let floor = due.min(held).min(base).min(followed.map_or(due, |it| it.1)).min(read);
        let floor = floor.max(table.floor);
        super::materialized::catch_up(draft, dataset)?;
        let (versions_pruned, more) = expire::move_floor(draft, table, floor)?;
        // A mark stays due until all below it is pruned.
        record.marks.retain(|(_, index)| due < *index || (more && due == *index));
        outcome = Outcome::Expired { floor, versions_pruned, more };
    }
    mark(draft, &mut record);
    draft.put(Table::Policy, Key::dataset(dataset), &record)?;
    Ok(outcome)
}

fn mark(draft: &Draft<'_>, record: &mut PolicyRecord) {
    if record.needs_mark(draft.now_ms) {
        if record.marks.len() == MARKS_MAX {
            // Without a mark history is only kept longer.
            record.marks.remove(0);
        }
        // A preview has the index zero.
        record.marks.push((draft.now_ms, LogIndex(draft.index.0.saturating_sub(1))));
    }
}

fn pause(draft: &mut Draft<'_>, job: &str, is_paused: bool) -> Result<Outcome, Stop> {
    if job.is_empty() || limits::WORD_BYTES_MAX < job.len() {
        return Err(draft.illegal("the name of a job has 1 to 63 bytes"));
    }
    match is_paused {
        true => draft.put_bytes(Table::PausedJob, Key::job(job), Vec::new()),
        false => draft.delete(Table::PausedJob, Key::job(job)),
    }
    Ok(Outcome::Maintained)
}
