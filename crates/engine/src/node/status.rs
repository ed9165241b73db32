//! The facade's methods for health, status and verification.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use alluvium_types::Role;

use crate::api::{DetailedVerifyReport, Status, VerifyReport};
use crate::error::Error;
use crate::health::{Alarm, Health, HealthChecker, Incident};
use crate::node::Node;

impl Node {
    pub(super) fn health_checker(&self) -> HealthChecker {
        let ((proposer, inventory, cx), replica) = (self.handles(), self.replica());
        HealthChecker {
            probes: Arc::clone(&self.parts.probes),
            peer_status: Arc::clone(&self.parts.peer_status),
            request_panics: Arc::clone(self.parts.tasks.request_panics()),
            membership: Arc::clone(&replica.membership),
            digest_checker: Arc::clone(&replica.digest_checker),
            integrity: Arc::clone(&self.parts.integrity),
            proposer,
            runner: replica.runner.clone(),
            inventory,
            cx,
        }
    }

    /// Recomputes the state digest from every stored key and value, reads every log entry, and
    /// reads every data file in full, comparing hashes and row sums with the attestations.
    ///
    /// Corruption is repaired where an intact copy exists, and raises an alarm until then. The
    /// report lists it even if the repair has already finished.
    ///
    /// # Errors
    /// Only if the check could not run. Corruption is listed in the report.
    pub async fn verify(&self) -> Result<VerifyReport, Error> {
        Ok(self.verify_detailed().await?.report)
    }

    /// As [`Node::verify`], and also counts the Lance tables that were checked.
    ///
    /// # Errors
    /// As [`Node::verify`].
    pub async fn verify_detailed(&self) -> Result<DetailedVerifyReport, Error> {
        self.who().check_role(Role::Admin)?;
        self.parts.integrity.verify().await
    }

    /// Returns the active alarms of all members, the most severe first.
    ///
    /// Table names, paths and error texts are included only for a user who may read every table.
    #[must_use]
    pub fn alarms(&self) -> Vec<Alarm> {
        self.health_checker().alarms()
    }

    /// Returns the same alarms grouped by their cause, each with its members and its start.
    #[must_use]
    pub fn incidents(&self) -> Vec<Incident> {
        self.health_checker().incidents()
    }

    /// Returns the verdict with the alarms and notices behind it.
    #[must_use]
    pub fn health(&self) -> Health {
        self.health_checker().health()
    }

    /// Returns why the node is not ready for requests, one line per reason; empty if it is ready.
    #[must_use]
    pub fn unready(&self) -> Vec<String> {
        let mut reasons = self.health_checker().unready();
        if reasons.is_empty() && self.parts.awaits_admin.load(Ordering::SeqCst) {
            reasons.push("the first administrator is being created".to_owned());
        }
        if reasons.is_empty() && self.parts.awaits_dialect.load(Ordering::SeqCst) {
            reasons.push("the dialect is being set".to_owned());
        }
        reasons
    }

    /// Returns the node's status.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub async fn status(&self) -> Result<Status, Error> {
        self.health_checker().status().await
    }

    /// Records a panic that ended one request or connection, which raises
    /// [`AlarmKind::RequestPanicked`](crate::health::AlarmKind::RequestPanicked).
    /// `origin` names the protocol, such as `http`.
    pub fn report_panic(&self, origin: &'static str) {
        self.parts.tasks.request_panics().record(origin);
    }

    /// Raises an alarm before the certificate of the client port expires. `chain` returns the one
    /// in use, in PEM. Only the first call has an effect.
    pub fn watch_certificate(&self, chain: impl Fn() -> Vec<u8> + Send + Sync + 'static) {
        self.parts.probes.certificate.get_or_init(|| Box::new(chain));
    }
}
