//! The disk, memory and CPU that a node uses.

use std::sync::PoisonError;

use alluvium_stdx::durable;
use serde::{Deserialize, Serialize};
use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

use super::HealthChecker;

/// The shortest interval over which CPU use is measured.
const INTERVAL_MS: u64 = 2_000;

/// What a member's process uses, and what it has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Resources {
    /// The free space on the disk of the data directory.
    pub disk_free_bytes: u64,
    /// The size of that disk.
    pub disk_bytes: u64,
    /// Resident memory.
    pub memory_bytes: u64,
    /// The memory budget, or else the machine's memory.
    pub memory_limit_bytes: u64,
    /// CPU use since the previous measurement; 100 is one core.
    pub cpu_percent: u64,
    /// The cores that it may use.
    pub cpus: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Measurement {
    at_ms: u64,
    cpu_ms: u64,
    resources: Resources,
}

impl HealthChecker {
    pub(super) fn resources(&self) -> Option<Resources> {
        let mut last = self.probes.resources.lock().unwrap_or_else(PoisonError::into_inner);
        let at_ms = self.cx.clock.monotonic_ns() / 1_000_000;
        if let Some(fresh) = last.filter(|it| at_ms < it.at_ms + INTERVAL_MS) {
            return Some(fresh.resources);
        }
        let (id, mut system) = (sysinfo::get_current_pid().ok()?, System::new().ok()?);
        let wanted = ProcessRefreshKind::nothing().without_tasks().with_cpu().with_memory();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), false, wanted);
        system.refresh_memory();
        let process = system.process(id)?;
        let cpu_ms = process.accumulated_cpu_time();
        let resources = Resources {
            disk_free_bytes: self.proposer.backpressure().disk_free(),
            disk_bytes: durable::disk_bytes(&self.cx.config.data_dir).ok()?,
            memory_bytes: process.memory(),
            memory_limit_bytes: alluvium_stdx::memory::budget()
                .map_or(system.total_memory(), |it| it as u64),
            cpu_percent: last
                .map_or(0, |it| cpu_ms.saturating_sub(it.cpu_ms) * 100 / (at_ms - it.at_ms)),
            cpus: std::thread::available_parallelism().map_or(1, |it| it.get() as u64),
        };
        Some(last.insert(Measurement { at_ms, cpu_ms, resources }).resources)
    }
}
