//! Calls that create and list backups.

use std::time::Duration;

use alluvium_engine::backup::{self, Backup, Created, Retention, Schedule};
use alluvium_proto::v1;
use tonic::Status;

use super::Calls;
use crate::calls::invalid;
use crate::convert;
use crate::failures::chain;

impl Calls {
    /// Backs up the cluster from this node.
    pub async fn create_backup(
        &self,
        request: v1::CreateBackupRequest,
    ) -> Result<v1::CreateBackupResponse, Status> {
        let place = request.place.ok_or_else(|| invalid("a backup needs a location"))?;
        let created = self.node.back_up(&convert::place_from(place)).await;
        let Created { backup, copied_bytes, notices, .. } =
            created.map_err(|error| self.failed(&error))?;
        Ok(v1::CreateBackupResponse { copied_bytes, notices, ..backup_to(backup) })
    }

    pub(crate) async fn list_backups(
        &self,
        request: v1::ListBackupsRequest,
    ) -> Result<v1::ListBackupsResponse, Status> {
        let schedule = self.node.backup_schedule().map_err(|error| self.failed(&error))?;
        let place = request
            .place
            .map(convert::place_from)
            .or_else(|| Some(schedule.as_ref()?.place.clone()));
        let listed = match place {
            Some(place) => Box::pin(backup::list(&place)).await,
            None => Ok(Vec::new()),
        };
        Ok(v1::ListBackupsResponse {
            schedule: schedule.map(schedule_to),
            problem: listed.as_ref().err().map(|error| chain(error)),
            backups: listed.into_iter().flatten().rev().map(backup_to).collect(),
        })
    }
}

fn backup_to(backup: Backup) -> v1::CreateBackupResponse {
    let Backup { index, time_ms, restorable_from, digest, tables, files, bytes, .. } = backup;
    v1::CreateBackupResponse {
        index: index.0,
        time_ms,
        restorable_from: restorable_from.0,
        digest,
        tables,
        files,
        bytes,
        copied_bytes: 0,
        notices: Vec::new(),
    }
}

fn schedule_to(Schedule { place, every, keep, .. }: Schedule) -> v1::BackupSchedule {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    v1::BackupSchedule {
        place: Some(convert::place_to(place)),
        every_ms: ms(every),
        keep_count: if let Some(Retention::Count(count)) = keep {
            Some(count.get() as u64)
        } else {
            None
        },
        keep_ms: if let Some(Retention::Period(period)) = keep { Some(ms(period)) } else { None },
    }
}
