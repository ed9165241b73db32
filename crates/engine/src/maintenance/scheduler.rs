//! What the leader's periodic jobs work with.

use std::sync::Arc;

use alluvium_types::{Command, Outcome, Rejection};

use crate::context::Context;
use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::job_runner::JobRunner;
use crate::log::proposer::Proposer;

/// The dependencies of the jobs that propose maintenance commands.
#[derive(Debug)]
pub(crate) struct Scheduler {
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Scheduler {
    /// Proposes a command of a cluster job. Returns `None` if this node no longer leads, or if
    /// another command has made this one pointless.
    pub(super) async fn propose_job(&self, command: Command) -> Result<Option<Outcome>, Error> {
        match self.proposer.propose_leading(command).await {
            Ok(response) => Ok(response.map(|response| response.outcome)),
            Err(Error::Rejected(
                Rejection::DatasetNotFound { .. }
                | Rejection::Catalog(_)
                | Rejection::File { .. }
                | Rejection::Upload { .. }
                | Rejection::SchemaVersion { .. },
            )) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
