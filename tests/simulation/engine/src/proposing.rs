//! How a node has something done by the leader, itself or another one.
//!
//! It must not ask again: whoever calls does. Invariant: what a caller is told to be written is applied here.

use alluvium_simulated_raft::Error as RaftError;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{
    Command, DatasetName, Entry, Envelope, LogIndex, Outcome, Response, Role, Schema, SessionRef,
};

use crate::node::Node;
use crate::{Caller, Error};

/// A live dataset as a proposer sees it.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) record: DatasetRecord,
    pub(crate) schema: Schema,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are what was asked for")]
fn accepted(response: Response) -> Result<Response, Error> {
    match response.outcome {
        Outcome::Rejected(rejection) => Err(Error::Rejected(rejection)),
        _ => Ok(response),
    }
}

impl Node {
    fn entry_of(&self, caller: &Caller, command: Command, body: &[u8]) -> Result<Entry, Error> {
        let envelope = Envelope {
            session: caller.session.map(|(id, sequence)| SessionRef { id, sequence }),
            actor: caller.actor.clone(),
            proposed_at_ms: self.clock().wall_ms(),
            expected_index: caller.expected_index,
            command,
        };
        Ok(Entry::command(&envelope, body)?)
    }

    /// Proposes a command here or at the leader, and waits until it is applied here.
    ///
    /// # Errors
    /// When it is refused, or nobody leads.
    pub async fn propose(
        &self,
        caller: &Caller,
        command: Command,
        body: &[u8],
    ) -> Result<Response, Error> {
        let entry = self.entry_of(caller, command, body)?;
        let response = match (self.raft().propose(entry.clone()).await, self.cluster()) {
            (Err(RaftError::NotLeader { hint }), Some(cluster)) => {
                cluster.calls.propose(&hint, &entry).await?
            }
            (proposed, _) => proposed?,
        };
        self.raft().wait_applied(response.index).await?;
        accepted(response)
    }

    /// Proposes what only a leader decides; nothing when this node does not lead.
    pub(crate) async fn propose_leading(
        &self,
        caller: &Caller,
        command: Command,
    ) -> Result<Option<Response>, Error> {
        let entry = self.entry_of(caller, command, &[])?;
        match self.raft().propose(entry).await {
            Err(RaftError::NotLeader { .. }) => Ok(None),
            proposed => accepted(proposed?).map(Some),
        }
    }

    /// Returns an index at which a read sees every acknowledged write; its entries are applied here.
    ///
    /// # Errors
    /// When nobody leads.
    pub async fn linearizable(&self) -> Result<LogIndex, Error> {
        let index = match (self.raft().read_index().await, self.cluster()) {
            (Err(RaftError::NotLeader { hint }), Some(cluster)) => {
                cluster.calls.read_index(&hint).await?
            }
            (read, _) => read?,
        };
        // As in the product: a node that was removed meanwhile never applies it.
        let patience = std::time::Duration::from_secs(5);
        let applied = tokio::time::timeout(patience, self.raft().wait_applied(index)).await;
        applied.unwrap_or(Err(RaftError::Unavailable))?;
        Ok(index)
    }

    pub(crate) async fn target(&self, name: &str) -> Result<Target, Error> {
        let (at, name): (_, DatasetName) = (self.linearizable().await?, name.parse()?);
        let found = catalog::find(self.view(), &name, at)?;
        let record = found.ok_or_else(|| Error::DatasetNotFound { name: name.to_string() })?;
        let schema = catalog::schema(self.view(), record.dataset, record.schema_version, at)?;
        Ok(Target { record, schema })
    }

    /// The simulator's callers have no sessions here, so nothing was answered before.
    pub(crate) async fn first_answer(
        &self,
        caller: &Caller,
        _is_this_kind: impl Fn(&Outcome) -> bool,
    ) -> Result<Option<Response>, Error> {
        assert!(caller.session.is_none(), "no caller of the simulator has a session here");
        Ok(None)
    }

    /// Everybody may do everything here.
    pub(crate) fn check_role(&self, _role: Role) -> Result<(), Error> {
        Ok(())
    }
}
