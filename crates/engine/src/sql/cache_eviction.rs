//! The `caches` job: evicts what queries have cached once it is stale, unused or in the way.
//!
//! No result depends on it: a query checks by itself that what is cached is still current.

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::QueryEngine;
use alluvium_storage::DiskCache;

use crate::config::Config;
use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::job_runner::{Job, Periodic};
use crate::sql::change_feed::registry::Feeds;

const EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct EvictionJob(pub(crate) Arc<FileInventory>, pub(crate) Arc<Feeds>);

impl Periodic for EvictionJob {
    const JOB: Job = Job::Caches;
    type Component = QueryEngine;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, query: &QueryEngine) -> Result<(), Error> {
        self.1.evict_unused(self.0.cx.clock.monotonic_ns());
        query.release()?;
        self.0.on_cache(DiskCache::trim).await
    }
}
