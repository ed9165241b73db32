//! The alarms that a node derives from its own tasks, disk, jobs and corruption findings.
//!
//! Table names, paths and error texts are shown only to a user who may read every table.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::{CommandKind, DatasetKey, ErrorKind, LogIndex, Role};

use crate::error::{Error, error_chain};
use crate::files::jobs::Failure;
use crate::health::HealthChecker;
use crate::health::alarm::{Alarm, AlarmKind, Notice, mebibytes};
use crate::integrity::findings::Corrupt;
use crate::job_runner::Job;
use crate::log::backpressure::snapshot_reserve;
use crate::maintenance::compaction::large_history;

/// Consecutive failures of a periodic job that raise an alarm.
const JOB_FAILURES_MIN: u64 = 3;
/// The least warning that `low_disk` gives before writes are refused.
const DISK_HEADROOM_BYTES: u64 = 1024 * 1024 * 1024;
/// How long the alarm for a panic in a request lasts.
const PANIC_ALARM_FOR: Duration = Duration::from_secs(15 * 60);

pub(super) const LIST_JOBS: &str = "alluvium sql \"SELECT * FROM system.jobs\"";
pub(super) const LIST_BUCKETS: &str = "alluvium bucket list";
const VERIFY: &str = "alluvium verify";

impl HealthChecker {
    pub(super) fn may_see_details(&self) -> bool {
        self.proposer.who.rights.everywhere(Role::Reader)
    }

    /// Appends a text that may name tables or paths, if the user may see it.
    pub(super) fn detailed(&self, summary: &str, detail: &str) -> String {
        match self.may_see_details() {
            true => format!("{summary}: {detail}"),
            false => summary.to_owned(),
        }
    }

    pub(super) fn table_object(&self, dataset: DatasetKey) -> String {
        match catalog::dataset(self.cx.view(), dataset, LogIndex::MAX) {
            Ok(Some(record)) if self.may_see_details() => format!("table {}", record.name),
            Ok(_) | Err(_) => "a table".to_owned(),
        }
    }

    pub(super) fn node_object(&self) -> String {
        format!("node {}", self.cx.node_id())
    }

    /// Returns the data directory as a shell word.
    fn directory_argument(&self) -> String {
        if !self.may_see_details() {
            return "DIR".to_owned();
        }
        let path = self.cx.config.data_dir.display().to_string();
        match path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
            true => path,
            false => format!("'{}'", path.replace('\'', "'\\''")),
        }
    }

    pub(super) fn disk_command(&self) -> String {
        format!("df -h {}", self.directory_argument())
    }

    pub(super) fn task_alarms(&self) -> Vec<Alarm> {
        let failed = |object: String, message: String| {
            let restart = format!("alluvium serve --data-dir {}", self.directory_argument());
            Alarm::new(AlarmKind::TaskFailed, object, message, restart).blocking()
        };
        let mut alarms = Vec::new();
        if let Some(task) = self.cx.lifecycle.failed_task() {
            let message = format!("task {task} failed and the node must be restarted");
            alarms.push(failed(format!("task {task}"), message));
        }
        // Raft learns of a failed log only with the next append.
        let log_fault = self.cx.raft.log_bounds().err().filter(|_| !self.cx.is_stopping());
        let fault = self.cx.raft.status().fault.map(|fault| error_chain(fault.as_ref()));
        if let Some(fault) = fault.or_else(|| log_fault.map(|error| error_chain(&error))) {
            let summary = "replication has stopped and the node must be restarted";
            alarms.push(failed("task raft".to_owned(), self.detailed(summary, &fault)));
        }
        for origin in self.request_panics.within(PANIC_ALARM_FOR) {
            let message = "a request panicked, which is a bug; report it with the server's log";
            let object = format!("{origin} request");
            alarms.push(Alarm::new(
                AlarmKind::RequestPanicked,
                object,
                message,
                "alluvium version",
            ));
        }
        alarms
    }

    pub(super) fn write_alarm(&self) -> Option<Alarm> {
        let writable = self.proposer.check_writable(CommandKind::Append);
        let is_forwarding = writable.is_ok();
        let writable = writable.and(self.proposer.backpressure().check(CommandKind::Append));
        // It stays in service for reads as long as it has its directory and applies the log.
        let blocks_readiness = matches!(writable, Err(Error::Unmeasured { .. }))
            || self.cx.raft.waits_for_room().is_some();
        let (message, command, cause) = match writable {
            // Reported as `task_failed`.
            Err(_) if self.cx.lifecycle.failed_task().is_some() => return None,
            Err(error) => {
                let is_full = error.kind() == ErrorKind::StorageFull;
                let summary = match is_full {
                    true if is_forwarding => "it cannot lead because the disk is full",
                    true => "writes are refused because the disk is full",
                    false => "writes are refused",
                };
                let cause = self.disk_cause().filter(|_| is_full);
                (self.detailed(summary, &error_chain(&error)), self.disk_command(), cause)
            }
            Ok(())
                if self
                    .proposer
                    .backpressure()
                    .is_backlog_stuck(|| self.inventory.jobs.has_failures()) =>
            {
                let log = mebibytes(self.proposer.backpressure().log_bytes());
                let message = format!("writes are refused because the log ({log}) does not shrink");
                let failures = self.inventory.jobs.failures();
                let cause = failures.iter().find_map(|(_, it)| self.bucket_behind(&it.reason));
                (message, LIST_JOBS.to_owned(), cause)
            }
            Ok(()) => return None,
        };
        let alarm = Alarm::new(AlarmKind::WritesRefused, self.node_object(), message, command);
        Some(Alarm { blocks_readiness, ..alarm.caused_by(cause) })
    }

    /// Warns when the log could not grow to its limit, or little space is left above the reserve.
    pub(super) fn disk_alarm(&self) -> Option<Alarm> {
        let log_growth = self
            .proposer
            .backpressure()
            .log_limit()
            .saturating_sub(self.proposer.backpressure().log_bytes());
        let reserve = snapshot_reserve(&self.cx.config).saturating_mul(2);
        let wanted = log_growth.max(DISK_HEADROOM_BYTES).saturating_add(reserve);
        let free = self.proposer.backpressure().disk_free();
        (free < wanted).then(|| {
            let (free, wanted) = (mebibytes(free), mebibytes(wanted));
            let message = format!("the data directory has {free} free and should have {wanted}");
            Alarm::new(AlarmKind::LowDisk, self.node_object(), message, self.disk_command())
        })
    }

    pub(super) fn job_alarms(&self) -> Vec<Alarm> {
        let failing = |object: String, summary: &str, detail: &str, command: String| {
            let disk = || self.disk_cause().filter(|_| command == self.disk_command());
            let cause = self.bucket_behind(detail).or_else(disk);
            Alarm::new(AlarmKind::JobFailing, object, self.detailed(summary, detail), command)
                .caused_by(cause)
        };
        let mut alarms = Vec::new();
        for job in self.runner.reports() {
            // A data file that fails has an alarm below, which names its table.
            let has_own_alarm = job.name == Job::Files.name()
                && (!self.inventory.jobs.failures().is_empty()
                    || self.inventory.jobs.sweep_failure().is_some());
            if JOB_FAILURES_MIN <= job.failures_in_a_row && !has_own_alarm {
                let summary = format!("the last {} runs failed", job.failures_in_a_row);
                let error = job.last_error.as_deref().unwrap_or("no error was recorded");
                alarms.push(failing(
                    format!("job {}", job.name),
                    &summary,
                    error,
                    LIST_JOBS.into(),
                ));
            }
        }
        let mut tables: BTreeMap<DatasetKey, (u64, Failure)> = BTreeMap::new();
        for ((dataset, _), failure) in self.inventory.jobs.failures() {
            tables.entry(dataset).or_insert((0, failure)).0 += 1;
        }
        for (dataset, (files, first)) in tables {
            let noun = if files == 1 { "data file" } else { "data files" };
            let summary = format!("{files} {noun} cannot be written or fetched");
            let command = self.storage_command(first.kind);
            alarms.push(failing(self.table_object(dataset), &summary, &first.reason, command));
        }
        if let Some(Failure { reason, kind, .. }) = self.inventory.jobs.sweep_failure() {
            let (summary, command) = ("unused files cannot be deleted", self.storage_command(kind));
            alarms.push(failing("garbage collection".to_owned(), summary, &reason, command));
        }
        if let Some(reason) = self.proposer.backpressure().snapshot_failure() {
            let summary = "no snapshot can be written, so the log grows";
            alarms.push(failing("snapshots".to_owned(), summary, &reason, self.disk_command()));
        }
        alarms
    }

    pub(super) fn connector_alarms(&self) -> Vec<Alarm> {
        let (view, mut alarms, mut is_any_running) = (self.cx.view(), Vec::new(), false);
        let shown = |name: String| if self.may_see_details() { name } else { "NAME".to_owned() };
        let paused = |reason: &String| self.detailed("its connector is paused", reason);
        // Metadata that cannot be read has an alarm of its own.
        for (dataset, record) in catalog::connectors(view).into_iter().flatten() {
            is_any_running |= record.pause.is_none();
            let differs =
                catalog::followed(view, dataset).is_ok_and(|it| it.is_streamed() && it.differs());
            let (message, verb) = match &record.pause {
                Some(reason) => (paused(reason), "resume"),
                None if differs => {
                    ("it differs from the table that it follows".to_owned(), "verify --repair")
                }
                None => continue,
            };
            let command = format!("alluvium connector {verb} {}", shown(self.cx.name_of(dataset)));
            alarms.push(Alarm::new(
                AlarmKind::JobFailing,
                self.table_object(dataset),
                message,
                command,
            ));
        }
        for schema in catalog::schema_connectors(view).into_iter().flatten() {
            let (Some(reason), name) = (&schema.pause, shown(schema.name.to_string())) else {
                continue;
            };
            let command = format!("alluvium connector resume '{name}.*'");
            alarms.push(Alarm::new(
                AlarmKind::JobFailing,
                format!("schema {name}"),
                paused(reason),
                command,
            ));
        }
        if is_any_running && catalog::is_paused(view, Job::Import.name()).unwrap_or(false) {
            let message = "it is paused, so followed tables fall behind and PostgreSQL sources keep their WAL";
            alarms.push(Alarm::new(
                AlarmKind::JobFailing,
                "job import",
                message,
                "alluvium sql 'ALTER SYSTEM RESUME JOB import'",
            ));
        }
        alarms
    }

    /// Returns the command that diagnoses a failed file operation.
    fn storage_command(&self, kind: ErrorKind) -> String {
        if kind == ErrorKind::StorageFull {
            return self.disk_command();
        }
        if kind == ErrorKind::Corrupt { VERIFY } else { LIST_BUCKETS }.to_owned()
    }

    pub(super) fn notices(&self) -> Vec<Notice> {
        if !self.may_see_details() {
            return Vec::new();
        }
        let notice = |(table, replaced, live): (String, u64, u64)| Notice {
            object: format!("table {table}"),
            message: format!(
                "history takes {} beside {} of live data, and no retention is set",
                mebibytes(replaced),
                mebibytes(live)
            ),
            command: format!("ALTER TABLE {} SET (retention = '7 days')", identifier(&table)),
        };
        large_history(self.cx.view()).into_iter().map(notice).collect()
    }

    /// Returns one alarm for each table or part of the node that has findings.
    pub(super) fn corruption_alarms(&self) -> Vec<Alarm> {
        let mut groups: BTreeMap<Corrupt, (usize, String)> = BTreeMap::new();
        for (object, detail) in self.integrity.findings.list() {
            let group = object.dataset().map_or(object, Corrupt::Table);
            groups.entry(group).or_insert((0, detail)).0 += 1;
        }
        let alarm = |(group, (count, first)): (Corrupt, (usize, String))| {
            let object = match group {
                Corrupt::Log => "log".to_owned(),
                Corrupt::Snapshots => "snapshots".to_owned(),
                Corrupt::Metadata => "metadata".to_owned(),
                Corrupt::DeltaLog => "Delta log".to_owned(),
                Corrupt::LanceTable(dataset) => {
                    format!("Lance table of {}", self.table_object(dataset))
                }
                Corrupt::File(dataset, _) | Corrupt::Table(dataset) => self.table_object(dataset),
            };
            let summary = match count {
                1 => "corrupt data was found".to_owned(),
                _ => format!("corrupt data was found in {count} places"),
            };
            let message = self.detailed(&summary, &first);
            let alarm = Alarm::new(AlarmKind::Corruption, object, message, self.next_verify(group));
            // Every request reads the metadata.
            if group == Corrupt::Metadata { alarm.blocking() } else { alarm }
        };
        let mut alarms: Vec<Alarm> = groups.into_iter().map(alarm).collect();
        // If the metadata cannot be read, it has an alarm of its own.
        if let Some(first) = self.integrity.lost_rows().unwrap_or_default().first() {
            let message = self.detailed("rows are lost and must be loaded again", first);
            alarms.push(Alarm::new(AlarmKind::Corruption, "log", message, VERIFY));
        }
        alarms
    }

    /// Returns the `verify` command for the node that can repair the object.
    fn next_verify(&self, object: Corrupt) -> String {
        let is_shared =
            object.dataset().is_some_and(|table| self.cx.is_shared(table).unwrap_or(false));
        match self.cx.raft.status().leader {
            Some(leader) if is_shared && !self.cx.leads() => self.command_at(leader, VERIFY),
            Some(_) | None => VERIFY.to_owned(),
        }
    }
}

/// Quotes a table name for SQL if it needs it. A table name never contains a quote.
fn identifier(name: &str) -> String {
    let is_plain = !name.starts_with(|c: char| c.is_ascii_digit())
        && name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_'));
    if is_plain { name.to_owned() } else { format!("\"{name}\"") }
}
