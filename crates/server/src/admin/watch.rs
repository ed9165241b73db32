//! One client's stream of status messages.

use std::sync::Arc;
use std::time::Duration;

use alluvium_proto::v1;
use axum::http::HeaderMap;
use tokio::time::Instant;
use tonic::Status;

use super::samples::Samples;
use crate::access::{Gate, Needs};
use crate::calls::Calls;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The status reads the metadata of every table. With very many, the pause is this many times as
/// long as that took, which bounds a watcher's share of a CPU.
const PAUSE_FACTOR: u32 = 10;

#[derive(Debug)]
pub(super) struct Watch {
    gate: Gate,
    /// The request's headers, with its credentials.
    headers: HeaderMap,
    samples: Arc<Samples>,
    samples_seen: u64,
    pause: Duration,
}

impl Watch {
    pub(super) fn new(gate: Gate, headers: HeaderMap, samples: Arc<Samples>) -> Self {
        Self { gate, headers, samples, samples_seen: 0, pause: Duration::ZERO }
    }

    /// Authenticates again each time, so that a revoked token or role takes effect on the stream.
    pub(super) async fn next(&mut self) -> Result<v1::LiveStatus, Status> {
        tokio::time::sleep(self.pause).await;
        let calls = Calls::new(self.gate.admit(Needs::User, &self.headers).await?);
        let started = Instant::now();
        let status = calls.live_status().await?;
        self.pause = started.elapsed().saturating_mul(PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        Ok(v1::LiveStatus { samples: self.samples.after(&mut self.samples_seen), ..status })
    }
}
