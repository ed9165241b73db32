//! The alarms about what a node depends on: shared buckets, backups and certificates.
//!
//! These fail while no request uses them, so a background task probes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use alluvium_peer::Security;
use alluvium_storage::patience::with_deadline;
use futures::future::join_all;
use tokio::sync::watch;
use x509_parser::pem::Pem;

use super::incidents::{Starts, bucket_cause};
use super::report::Reachability;
use super::{Alarm, AlarmKind, HealthChecker};
use crate::backup::{self, Schedule};
use crate::error::error_chain;
use crate::health::checks::{LIST_BUCKETS, LIST_JOBS};
use crate::health::resources::Measurement;

const PROBE_EVERY: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
/// A bucket is unreachable if a second probe fails too, after this pause.
const CONFIRM_AFTER: Duration = Duration::from_secs(2);
/// A backup is overdue after two intervals and this much.
const BACKUP_GRACE: Duration = Duration::from_secs(15);
const DAY_SECONDS: i64 = 24 * 60 * 60;
const CERTIFICATE_WARNING_SECONDS: i64 = 14 * DAY_SECONDS;

/// Returns the certificate chain in use, in PEM.
pub(crate) type CertificateSource = Box<dyn Fn() -> Vec<u8> + Send + Sync>;

#[derive(Default)]
pub(crate) struct Probes {
    pub(crate) schedule: OnceLock<Schedule>,
    pub(crate) certificate: OnceLock<CertificateSource>,
    /// Why the disk cache could not be set up.
    pub(crate) cache_failure: watch::Sender<Option<String>>,
    pub(super) resources: Mutex<Option<Measurement>>,
    pub(super) starts: Starts,
    found: watch::Sender<Found>,
}

#[derive(Default)]
struct Found {
    /// Each unreachable bucket, with the error.
    buckets: BTreeMap<String, String>,
    reached: BTreeSet<String>,
    /// The buckets that failed in two rounds, although another voter reaches them, each with
    /// whether that blocks readiness. After one round, others may not have noticed an outage yet.
    isolated_from: BTreeMap<String, bool>,
    /// The time without a backup, if that is too long.
    overdue: Option<Duration>,
}

impl Probes {
    pub(super) fn is_unreachable(&self, bucket: &str) -> bool {
        self.found.borrow().buckets.contains_key(bucket)
    }

    pub(super) fn is_isolated(&self) -> bool {
        !self.found.borrow().isolated_from.is_empty()
    }

    pub(super) fn reachability(&self) -> Reachability {
        let found = self.found.borrow();
        let unreachable = found.buckets.keys().cloned().collect();
        Reachability { reached: found.reached.clone(), unreachable }
    }
}

impl fmt::Debug for Probes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Probes")
    }
}

impl HealthChecker {
    /// Probes for as long as it is awaited.
    pub(crate) async fn probe(&self) {
        let (mut newest_ms, mut leads_since_ns) = (None, self.cx.clock.monotonic_ns());
        loop {
            tokio::time::sleep(PROBE_EVERY).await;
            self.probe_buckets().await;
            if !self.cx.leads() {
                (newest_ms, leads_since_ns) = (None, self.cx.clock.monotonic_ns());
            }
            let overdue = self.probe_backups(&mut newest_ms, leads_since_ns).await;
            self.probes.found.send_modify(|found| found.overdue = overdue);
        }
    }

    async fn probe_buckets(&self) {
        // Also read before, because a shared outage may end while the probes hang.
        let before = self.reached_elsewhere();
        let mut reached = self.inventory.buckets.names().unwrap_or_default();
        let failed = join_all(reached.iter().map(|it| self.probe_bucket(it.clone()))).await;
        let buckets = BTreeMap::from_iter(failed.into_iter().flatten());
        reached.retain(|name| !buckets.contains_key(name));
        let mut isolated_from = BTreeMap::new();
        for (name, after) in self.reached_elsewhere() {
            let has_failed_twice = buckets.contains_key(&name) && self.probes.is_unreachable(&name);
            if let Some(before) = before.get(&name).filter(|_| has_failed_twice) {
                let blocks_readiness = self.blocks_readiness(&name, after.min(*before));
                isolated_from.insert(name, blocks_readiness);
            }
        }
        self.probes.found.send_modify(|found| {
            *found = Found { buckets, reached: reached.clone(), isolated_from, ..*found };
        });
        if self.probes.is_isolated() {
            self.step_down_for_buckets(&reached).await;
        }
    }

    async fn probe_bucket(&self, name: String) -> Option<(String, String)> {
        let probe = || with_deadline(PROBE_TIMEOUT, self.inventory.buckets.probe(&name));
        probe().await.err()?;
        tokio::time::sleep(CONFIRM_AFTER).await;
        let error = probe().await.err()?;
        Some((name, error_chain(&error)))
    }

    /// Reads the location itself, so that a job that is paused or hangs raises the alarm too.
    async fn probe_backups(
        &self,
        newest_ms: &mut Option<u64>,
        leads_since_ns: u64,
    ) -> Option<Duration> {
        let Schedule { place, every, .. } =
            self.probes.schedule.get().filter(|_| self.cx.leads())?;
        let is_overdue =
            |age: &Duration| every.saturating_mul(2).saturating_add(BACKUP_GRACE) < *age;
        let age_of = |time_ms: Option<u64>| self.cx.clock.age_of(time_ms?);
        if age_of(*newest_ms).is_none_or(|age| is_overdue(&age)) {
            let newest = backup::newest_time_ms(&self.cx, place);
            if let Ok(Ok(found)) = tokio::time::timeout(PROBE_TIMEOUT, newest).await {
                *newest_ms = found;
            }
        }
        let leads_for = Duration::from_nanos(self.cx.clock.monotonic_ns() - leads_since_ns);
        Some(age_of(*newest_ms).unwrap_or(leads_for)).filter(is_overdue)
    }

    /// Returns the Unix time at which each certificate expires.
    pub(crate) fn certificate_expiries(&self) -> Vec<(&'static str, i64)> {
        let mut all = vec![(
            "server",
            self.probes.certificate.get().and_then(|chain| expiries(&chain()).min()),
        )];
        if let Some(Security::Mutual { authority, certificate, .. }) =
            self.cx.config.peer.as_ref().map(|it| &it.security)
        {
            // During a rotation, the old authority is trusted beside the new one.
            all.extend([
                ("peer", expiries(certificate).min()),
                ("peer-ca", expiries(authority).max()),
            ]);
        }
        all.into_iter().filter_map(|(name, expiry)| Some((name, expiry?))).collect()
    }

    pub(super) fn probe_alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        for (name, expiry) in self.certificate_expiries() {
            let message = match expiry.saturating_sub_unsigned(self.cx.clock.wall_ms() / 1_000) {
                ..=0 => "it has expired".to_owned(),
                left @ 1..CERTIFICATE_WARNING_SECONDS => {
                    format!("it expires in {}", roughly(left.unsigned_abs()))
                }
                _ => continue,
            };
            alarms.push(Alarm::new(
                AlarmKind::CertificateExpiring,
                format!("{name} certificate"),
                message,
                "alluvium certs --help",
            ));
        }
        if let Some(error) = self.probes.cache_failure.borrow().as_deref() {
            let message = self.detailed("it cannot be used", error);
            alarms.push(Alarm::new(
                AlarmKind::JobFailing,
                "disk cache",
                message,
                self.disk_command(),
            ));
        }
        let found = self.probes.found.borrow();
        for (name, error) in &found.buckets {
            let object = if self.may_see_details() {
                format!("bucket {name}")
            } else {
                "a bucket".to_owned()
            };
            let message = self.detailed("it cannot be reached", error);
            let alarm = Alarm::new(AlarmKind::BucketUnreachable, object, message, LIST_BUCKETS);
            let blocks_readiness = found.isolated_from.get(name) == Some(&true);
            alarms.push(Alarm { blocks_readiness, cause: bucket_cause(name), ..alarm });
        }
        if let Some(age) = found.overdue {
            let message = format!("no backup has been made for {}", roughly(age.as_secs()));
            alarms.push(Alarm::new(AlarmKind::BackupOverdue, "backups", message, LIST_JOBS));
        }
        alarms
    }
}

fn expiries(pem: &[u8]) -> impl Iterator<Item = i64> {
    Pem::iter_from_buffer(pem)
        .map_while(Result::ok)
        .filter_map(|it| Some(it.parse_x509().ok()?.validity().not_after.timestamp()))
}

pub(super) fn roughly(seconds: u64) -> String {
    let units = [(DAY_SECONDS.unsigned_abs(), "days"), (3_600, "hours"), (60, "minutes")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| 2 * length <= seconds).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds / length)
}
