//! The product's health and clock checks on a simulated replica.
//!
//! The engine's `lib.rs` declares this as its top layer. The other files here stand in for what
//! `health/` reads from the layers that the simulator leaves out; they never raise an alarm.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::cluster::clock_check::ClockCheck;
use crate::health::HealthChecker;
use crate::integrity::findings::Integrity;
use crate::replica::simulation::SimulatedReplica;

/// Reports whether a replica is ready, and makes it step down when it is isolated or its clock is wrong.
#[derive(Debug, Clone)]
pub struct Monitor(HealthChecker);

impl Monitor {
    /// Returns the monitor of a replica.
    #[must_use]
    pub fn new(node: &SimulatedReplica) -> Self {
        let replica = &node.replica;
        Self(HealthChecker {
            probes: Arc::default(),
            peer_status: Arc::default(),
            request_panics: Arc::default(),
            membership: Arc::clone(&replica.membership),
            digest_checker: Arc::clone(&replica.digest_checker),
            integrity: Arc::new(Integrity::default()),
            proposer: replica.proposer.clone(),
            runner: replica.runner.clone(),
            inventory: Arc::clone(&replica.inventory),
            cx: Arc::clone(&replica.cx),
        })
    }

    /// Returns the tasks for the harness to spawn.
    #[must_use]
    pub fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        let [members, buckets, quorum] = [(); 3].map(|()| self.0.clone());
        vec![
            async move { members.poll_members().await }.boxed(),
            async move { buckets.probe().await }.boxed(),
            async move { quorum.membership.watch_quorum().await }.boxed(),
            ClockCheck::new(Arc::clone(&self.0.membership)).run().boxed(),
        ]
    }

    /// Returns why the node is not ready, as `/readyz` does.
    #[must_use]
    pub fn unready(&self) -> Vec<String> {
        self.0.unready()
    }
}
