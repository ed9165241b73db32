//! Surveys the source's definitions, and keeps the tables and the publication in step with them.

use alluvium_import::{Description, Evolution, Layout, Survey, Verdict};
use alluvium_types::{
    DataType, ErrorKind, Evolve, LogIndex, Schema, SchemaChange, Step, TableProgress,
};

use super::{Failure, Follower, in_time};
use crate::error::Error;
use crate::import::snapshot::field_of;
use crate::import::sources::{FollowedTable, source_tables};
use crate::import::status::Subject;
use crate::tables::write::WriteSet;

/// The log that a source may keep for a stream before that is an alarm.
const RETAINED_BYTES_MAX: u64 = 8 << 30;

pub(super) fn progress_of(verdict: Verdict) -> Option<TableProgress> {
    match verdict {
        Verdict::Intact => None,
        Verdict::Suspect(reason) => Some(TableProgress::Suspect { reason: reason.to_owned() }),
        Verdict::Stale(reason) => Some(TableProgress::Stale { reason: reason.to_owned() }),
    }
}

/// Compares a source table with what its connector has recorded, if anything.
pub(super) fn evolution_of(
    table: &FollowedTable,
    source: &Description,
) -> Result<Evolution, alluvium_import::Error> {
    let shape = table.record.shape.as_ref();
    shape.map_or(Ok(Evolution::default()), |it| source.evolution(it, table.state.revision.as_ref()))
}

/// Returns the changes that give a table the new and the widened columns of its source.
fn changes_for(
    schema: &Schema,
    source: &Description,
    widened: Vec<(String, DataType)>,
) -> Vec<SchemaChange> {
    let widen = |(name, to): (String, DataType)| {
        // The user may have chosen another type.
        let field = Some(&schema.fields[Layout::position(schema, &name)?])
            .filter(|it| it.data_type.widens_to(&to))?;
        Some(SchemaChange::Widen { column: field.name.clone(), to })
    };
    let missing = source.columns.iter().filter(|it| Layout::position(schema, &it.name).is_none());
    widened
        .into_iter()
        .filter_map(widen)
        .chain(missing.map(field_of).map(SchemaChange::Add))
        .collect()
}

impl Follower {
    /// Describes the running tables, and records what has changed at the source. It then fails with
    /// [`Failure::Outdated`], so a survey that it returns matches `tables`.
    pub(super) async fn survey(
        &self,
        tables: &[FollowedTable],
        earlier: Option<&Survey>,
    ) -> Result<Survey, Failure> {
        let mut survey =
            match in_time(self.source.survey(&source_tables(tables), &self.owner, earlier)).await {
                Ok(survey) => survey,
                Err(failure) => {
                    let paused =
                        tables.iter().filter_map(|it| Some((it, vec![failure.pause_of(it)?])));
                    self.commit(WriteSet::default(), paused.collect()).await?;
                    return Err(failure);
                }
            };
        self.status.send_modify(|it| it.is_filtered = survey.is_filtered);
        let retained = Some(survey.retained_bytes).filter(|it| RETAINED_BYTES_MAX < *it);
        self.report(
            Subject::RetainedLog,
            retained.map(|bytes| format!("its replication slot keeps {} GiB of WAL", bytes >> 30)),
        );
        let mut has_changed = false;
        for table in tables {
            has_changed |= match survey.tables.get(table.source_table()) {
                Some(Ok(found)) => {
                    table.is_streamed() && self.follow_definition(table, &found.description).await?
                }
                Some(Err(error)) if !table.is_streamed() && !error.is_of_table() => false,
                Some(Err(_)) | None => {
                    let error = survey.tables.remove(table.source_table()).and_then(Result::err);
                    self.leave_stream(table, error.map_or(Failure::Outdated, Failure::Source))
                        .await?;
                    true
                }
            };
        }
        if has_changed { Err(Failure::Outdated) } else { Ok(survey) }
    }

    /// Lets the stream go on without a table, unless the failure will pass.
    async fn leave_stream(&self, table: &FollowedTable, failure: Failure) -> Result<(), Failure> {
        let progress = match (failure.pause_of(table), &failure) {
            (Some(pause), _) => pause,
            // Its copy then fails in the same way, with an alarm, until the cause is gone.
            (None, Failure::Source(error)) if error.kind() != ErrorKind::Unavailable => {
                TableProgress::Stale { reason: error.to_string() }
            }
            (None, Failure::Node(error)) if matches!(**error, Error::Rejected(_)) => {
                TableProgress::Stale { reason: error.to_string() }
            }
            (None, _) => return Err(failure),
        };
        Ok(self.mark(&[table], &progress).await?)
    }

    /// Returns whether the definition has changed.
    async fn follow_definition(
        &self,
        table: &FollowedTable,
        source: &Description,
    ) -> Result<bool, Failure> {
        let (shape, revision) = (source.shape(), source.revision());
        let recorded = async {
            let Evolution { widened, verdict } = evolution_of(table, source)?;
            let (mut write, mut progress) =
                (WriteSet::default(), Vec::from_iter(progress_of(verdict)));
            let is_same = table.record.shape.as_ref() == Some(&shape)
                && table.state.revision.as_ref() == Some(&revision);
            if !is_same && !matches!(verdict, Verdict::Stale(_)) {
                // A column that was dropped here would come back without its values.
                Layout::new(source, &self.target(table.dataset, LogIndex::MAX)?.schema)?;
                write.first_steps.extend(self.evolve_step(table, source, widened)?);
                progress.push(TableProgress::Defined(shape, revision));
            }
            if progress.is_empty() {
                return Ok(false);
            }
            self.commit(write, vec![(table, progress)]).await?;
            Ok::<_, Failure>(true)
        };
        match recorded.await {
            Err(failure) => self.leave_stream(table, failure).await.map(|()| true),
            has_changed => has_changed,
        }
    }

    pub(super) fn evolve_step(
        &self,
        table: &FollowedTable,
        source: &Description,
        widened: Vec<(String, DataType)>,
    ) -> Result<Option<Step>, Error> {
        let changes =
            changes_for(&self.target(table.dataset, LogIndex::MAX)?.schema, source, widened);
        Ok((!changes.is_empty())
            .then_some(Step::Evolve(Evolve { dataset: table.dataset, changes })))
    }

    /// Removes the paused and dropped tables from the publication, where they could make the source's
    /// updates fail. Without a running table it drops the slot, because resuming takes a snapshot.
    pub(super) async fn clean_publication(&self) {
        // A copy that holds it may be waiting for the source.
        let Ok(mut cleaned) = self.publication.try_lock() else { return };
        let done = async {
            // Another leader may have resumed a table.
            self.importer.executor.proposer.linearizable().await?;
            let (running, paused): (Vec<_>, Vec<_>) =
                self.tables(|_| true)?.into_iter().partition(FollowedTable::is_running);
            let copies = Some(running.iter().map(|it| (it.dataset, it.state.copied_at)).collect());
            if *cleaned != copies {
                in_time(self.importer.drop_own_slots(&self.source, &paused)).await?;
                in_time(self.source.retain(&source_tables(&running), &self.owner)).await?;
                *cleaned = copies;
            }
            Ok::<_, Failure>(())
        };
        let error = done.await.err().and_then(|it| it.message());
        self.report(
            Subject::Publication,
            error.map(|it| {
                format!("cannot clean up the slot and publication {}_*: {it}", self.owner)
            }),
        );
    }
}
