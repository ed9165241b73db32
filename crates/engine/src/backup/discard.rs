//! Discarding lost data files: their tables lose the rows, and the history that needs the files
//! (ADR 0107).
//!
//! Nothing is changed without the confirmation of a dry run that found the same files in the same
//! tables. Each step leaves a valid state, so an interrupted call is finished by another one.

use std::collections::BTreeMap;

use alluvium_state_machine::record::{DatasetRecord, FileState, StreamMode};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{
    Command, DatasetKey, ErrorKind, FileId, LogIndex, Role, Step, StreamChange, Transaction,
};

use super::fault_with_hint;
use super::lost_files::{FileRecovery, FileScope, LostFile, StoredFile};
use super::repair::Search;
use crate::api::Caller;
use crate::error::Error;

const DRY_RUN_HINT: &str = "`alluvium file discard` without --confirm shows what would be lost";

/// What a discard has done, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Discarded {
    /// Readers at this index or above no longer need the files, unless it was a dry run.
    pub index: LogIndex,
    /// The lost files.
    pub files: Vec<LostFile>,
    /// What each table loses, and what to check first or afterwards.
    pub notices: Vec<String>,
    /// What must be resolved before the files can be discarded.
    pub obstacles: Vec<String>,
    /// What confirms this dry run. `None` if there is an obstacle or nothing to discard.
    pub confirmation: Option<String>,
}

/// What one table loses.
struct Loss {
    table: DatasetRecord,
    /// The lost files with current rows, and the number of those.
    live: Vec<FileId>,
    rows: u64,
    /// The first index at which it needs none of the others.
    replaced_at: LogIndex,
    has_staged: bool,
}

impl FileRecovery<'_> {
    pub(crate) async fn discard(
        &self,
        caller: &Caller,
        scope: &FileScope,
        confirmation: Option<&str>,
    ) -> Result<Discarded, Error> {
        self.tables.proposer.who.check_role(Role::Admin)?;
        if caller.expected_index.is_some() {
            let message = "a discard takes a confirmation, not an expected index".to_owned();
            return Err(fault_with_hint(ErrorKind::InvalidArgument, message, DRY_RUN_HINT));
        }
        let index = self.tables.proposer.linearizable().await?;
        let lease = self.integrity.inventory.leases.take(index);
        let (_, lost) = self.find(scope).await?;
        let losses = losses(&lost);
        let mut report = Box::pin(self.dry_run(&lost, &losses, index)).await?;
        drop(lease);
        let Some(given) = confirmation else { return Ok(report) };
        if let Some(obstacle) = report.obstacles.first() {
            let message = format!("cannot discard the lost files: {obstacle}");
            return Err(fault_with_hint(ErrorKind::Precondition, message, DRY_RUN_HINT));
        }
        if report.confirmation.take().as_deref() != Some(given) {
            let message =
                format!("confirmation {given:?} is not that of the files that are lost now");
            return Err(fault_with_hint(ErrorKind::Conflict, message, DRY_RUN_HINT));
        }
        // One call makes several entries.
        let caller = Caller::named(&caller.actor);
        for (nth, loss) in losses.iter().enumerate() {
            let applied = Box::pin(self.apply(&caller, loss)).await;
            report.index =
                if nth == 0 { applied? } else { applied.map_err(Error::after_an_entry)? };
        }
        for file in &lost {
            tracing::warn!(rows = file.attested().rows, "discarded {}", file.label());
            self.end_alarms(file).await;
        }
        Ok(report)
    }

    async fn dry_run(
        &self,
        lost: &[StoredFile],
        losses: &[Loss],
        index: LogIndex,
    ) -> Result<Discarded, Error> {
        let cx = &self.integrity.cx;
        let (mut report, mut hash) =
            (Discarded { index, ..Discarded::default() }, blake3::Hasher::new());
        for file in lost {
            let (label, mut source) = (file.label(), None);
            match Box::pin(self.search(file)).await? {
                Search::Found(_, found) => {
                    source = Some(found);
                    report
                        .obstacles
                        .push(format!("{label} can be repaired; run `alluvium file repair`"));
                }
                Search::Unclear(place) => {
                    report.obstacles.push(format!("{label} may have a copy in {place}"));
                }
                Search::Nowhere => {}
            }
            if source.is_none() && 1 < cx.members().len() && cx.is_shared(file.table().dataset)? {
                report.notices.push(format!(
                    "{label} may be in the disk cache of another member; run `alluvium file repair` on each first"
                ));
            }
            report.files.push(file.describe(cx.view(), source)?);
            for (table, record) in &file.users {
                hash.update(
                    format!("{} {} {}\n", file.key, table.dataset, record.is_live()).as_bytes(),
                );
            }
        }
        for loss in losses {
            report.obstacles.extend(loss.obstacles(cx.view(), cx.clock.wall_ms())?);
            report.notices.extend(loss.notices(cx.view())?);
        }
        if lost.is_empty() {
            return Ok(report);
        }
        for (url, _) in catalog::backup_locations(cx.view())? {
            report.notices.push(format!("backups were not searched: `alluvium file repair {url}`"));
        }
        if report.obstacles.is_empty() {
            report.confirmation = Some(hash.finalize().to_hex()[..16].to_owned());
        }
        Ok(report)
    }

    /// Removes the current rows, and then the history that has them.
    async fn apply(&self, caller: &Caller, loss: &Loss) -> Result<LogIndex, Error> {
        let (view, dataset) = (self.integrity.cx.view(), loss.table.dataset);
        if loss.live.is_empty() {
            return Ok(self.tables.prune(caller, dataset, loss.replaced_at).await?.index);
        }
        let mut steps = Vec::new();
        if catalog::stream_table(view, dataset)?.is_some_and(|it| it.mode != StreamMode::Off) {
            steps.push(Step::Stream(dataset, StreamChange::Expire));
        }
        let schema = catalog::schema(view, dataset, loss.table.schema_version, LogIndex::MAX)?;
        if !schema.key_columns.is_empty() {
            steps.push(Step::CopyOnWrite(dataset));
        }
        steps.push(Step::RemoveFiles(dataset, loss.live.clone()));
        let command = Command::Transaction(Transaction { steps });
        let removed_at = self.tables.proposer.propose(caller, command, &[]).await?.index;
        let pruned = self.tables.prune(caller, dataset, removed_at).await;
        Ok(pruned.map_err(Error::after_an_entry)?.index)
    }
}

fn losses(lost: &[StoredFile]) -> Vec<Loss> {
    let mut losses = BTreeMap::<DatasetKey, Loss>::new();
    for (table, record) in lost.iter().flat_map(|file| &file.users) {
        let loss = losses.entry(table.dataset).or_insert_with(|| Loss {
            table: table.clone(),
            live: Vec::new(),
            rows: 0,
            replaced_at: table.floor,
            has_staged: false,
        });
        match &record.state {
            FileState::Live(attested) => {
                loss.live.push(record.file);
                loss.rows += attested.rows;
            }
            FileState::Replaced { since, .. } => loss.replaced_at = loss.replaced_at.max(*since),
            FileState::Staged(_) | FileState::Planned => loss.has_staged = true,
        }
    }
    losses.into_values().collect()
}

impl Loss {
    fn label(&self, view: &dyn View) -> Result<String, Error> {
        let branch = catalog::branch_of(view, self.table.dataset)?;
        let branch = branch.map_or(String::new(), |it| format!(" on branch \"{it}\""));
        Ok(format!("table \"{}\"{branch}", self.table.name))
    }

    /// Returns what needs the history that would go, as an expiry would find it.
    fn obstacles(&self, view: &dyn View, now_ms: u64) -> Result<Vec<String>, Error> {
        let (table, label) = (&self.table, self.label(view)?);
        if self.has_staged {
            return Ok(vec![format!(
                "{label} has an unfinished write of a lost file; wait for its end"
            )]);
        }
        if table.dropped {
            return Ok(vec![format!(
                "dropped {label} uses a lost file; run UNDROP TABLE or PURGE TABLE"
            )]);
        }
        let floor = if self.live.is_empty() { self.replaced_at } else { LogIndex::MAX };
        let mut found = Vec::new();
        if let Some((tag, _)) = catalog::holding_tag(view, table)?.filter(|it| it.1 < floor) {
            found.push(format!("tag \"{tag}\" needs the history of {label}; drop the tag"));
        }
        let consumer = catalog::holding_consumer(view, table, now_ms)?;
        if let Some((name, _)) = consumer.filter(|it| it.1 < floor) {
            found.push(format!(
                "consumer \"{name}\" needs the history of {label}; drop the consumer"
            ));
        }
        if let Some((name, _)) =
            catalog::holding_view(view, table, now_ms)?.filter(|it| it.1 < floor)
        {
            found.push(format!(
                "materialized view \"{name}\" needs the history of {label}; refresh it WITH NO DATA"
            ));
        }
        if let Some(name) = catalog::branch_of(view, table.dataset)?
            && catalog::branch(view, &name)?
                .is_some_and(|it| it.index.0 == table.dataset.incarnation.0)
        {
            found.push(format!("a merge needs the history of {label}; merge or drop the branch"));
        }
        Ok(found)
    }

    fn notices(&self, view: &dyn View) -> Result<Vec<String>, Error> {
        let (table, label) = (&self.table, self.label(view)?);
        if self.live.is_empty() {
            let index = self.replaced_at;
            let notice =
                format!("{label} keeps its rows, and loses its history before index {index}");
            return Ok(Vec::from_iter((table.floor < index).then_some(notice)));
        }
        let mut notices =
            vec![format!("{label} loses up to {} rows, and all of its history", self.rows)];
        if catalog::lance(view, table.dataset)?.is_some() {
            notices.push(format!(
                "the Lance table of {label} may have the last copy of these rows; read it first"
            ));
        }
        for (child, key) in catalog::references_to(view, &table.name)? {
            let (child, key) = (child.name, key.name);
            notices
                .push(format!("rows of table \"{child}\" may then violate foreign key \"{key}\""));
        }
        if catalog::connector(view, table.dataset)?.is_some() {
            notices.push(format!("{label} then differs from the source of its connector"));
        }
        Ok(notices)
    }
}
