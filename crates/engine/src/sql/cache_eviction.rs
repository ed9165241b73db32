//! The `caches` job: evicts what queries keep in memory once it is stale or unused.
//!
//! No result depends on it: a query checks by itself that what is cached is still current.

use std::time::Duration;

use alluvium_query::QueryEngine;

use crate::config::Config;
use crate::error::Error;
use crate::job_runner::{Job, Periodic};

const EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct EvictionJob;

impl Periodic for EvictionJob {
    const JOB: Job = Job::Caches;
    type Component = QueryEngine;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, query: &QueryEngine) -> Result<(), Error> {
        Ok(query.release()?)
    }
}
