//! The fence of a connection: while it has advisory locks, its commands are rejected once it has
//! lost them (ADR 0106).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{Command, Maintenance};

use crate::error::Error;
use crate::log::proposer::Proposer;

/// The holder of the connection's lease, while it has any lock.
#[derive(Debug, Default)]
pub(super) struct Fence(Mutex<Option<u128>>);

impl Fence {
    fn holder(&self) -> MutexGuard<'_, Option<u128>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Proposer {
    /// Returns a handle with a fence of its own, which its clones share.
    pub(crate) fn with_fence(&self) -> Self {
        let mut proposer = self.clone();
        proposer.fence = Some(Arc::default());
        proposer
    }

    pub(crate) fn set_fence(&self, holder: Option<u128>) {
        self.fence.iter().for_each(|fence| *fence.holder() = holder);
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.fence.as_ref().is_some_and(|fence| fence.holder().is_some())
    }

    pub(super) fn fenced(&self, command: Command) -> Result<Command, Error> {
        let Some(holder) = self.fence.as_ref().and_then(|fence| *fence.holder()) else {
            return Ok(command);
        };
        // These clean up after the connection, or serve all connections of the node.
        let is_exempt = matches!(
            command,
            Command::Maintenance(
                Maintenance::Lock(_)
                    | Maintenance::ExpireLeases(_)
                    | Maintenance::AbortUpload { .. }
                    | Maintenance::Allocate(_)
            )
        );
        Ok(match is_exempt || self.usable_format()? < DEPENDENCY_FORMAT {
            true => command,
            false => command.fenced_by(holder),
        })
    }
}
