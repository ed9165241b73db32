//! A client that writes and reads at a node, and forwards to the leader as the engine does.
//!
//! It never retries an append, so that a transport which does is detected. Only an explicit refusal
//! counts as a failure.

use std::cell::RefCell;
use std::time::Duration;

use alluvium_peer::PeerCalls;
use alluvium_raft::{Error, RaftNode};
use alluvium_stdx::Prng;
use alluvium_types::{
    Append, Command, DataType, DatasetKey, DatasetOptions, Entry, Envelope, Field, FieldId,
    Outcome, Register, Response, RowSource, Schema, SchemaVersion,
};
use tokio::time::{sleep, timeout};

use crate::judge::{Judge, Verdict};

/// How long an answer is waited for.
const PATIENCE: Duration = Duration::from_secs(3);
/// Bytes of a large append. Snapshots carry them, and have several parts then.
const LARGE_BYTES: u64 = 200_000;

pub(crate) struct Client<'a> {
    pub(crate) id: u64,
    pub(crate) node: &'a RaftNode,
    pub(crate) calls: PeerCalls,
    pub(crate) judge: &'a RefCell<Judge>,
}

impl Client<'_> {
    /// Writes and reads until both were answered after the last fault.
    pub(crate) async fn work(&self, mut prng: Prng) -> Verdict {
        let dataset = loop {
            sleep(Duration::from_millis(100)).await;
            let answer = self.propose(register(), &[]).await.map(|response| response.outcome);
            if let Ok(Outcome::Registered { dataset, .. }) = answer {
                break dataset;
            }
        };
        loop {
            sleep(Duration::from_millis(prng.below(150))).await;
            let is_calm = self.judge.borrow().served.is_some();
            let most_bytes = if prng.one_in(4) { LARGE_BYTES } else { 100 };
            let is_written = self.append(dataset, 1 + prng.below(most_bytes)).await?;
            if self.read().await? && is_written && is_calm {
                self.judge.borrow_mut().served.get_or_insert_default().insert(self.id);
                return Ok(());
            }
        }
    }

    async fn append(&self, dataset: DatasetKey, bytes: u64) -> Result<bool, String> {
        self.judge.borrow_mut().appends += 1;
        let (append, floor) = (self.judge.borrow().appends, self.judge.borrow().newest);
        let (rows, rows_bytes) = (append.try_into().expect("few"), bytes.try_into().expect("few"));
        let source = RowSource::Inline { rows, rows_bytes };
        let command = Command::Append(Append { dataset, schema_version: SchemaVersion(1), source });
        let answer = self.propose(command, &vec![7; rows_bytes as usize]).await;
        let mut judge = self.judge.borrow_mut();
        match answer {
            Ok(Response { index, outcome: Outcome::Appended { .. } }) => {
                judge.acknowledged.insert(append, index);
                return judge.told("write", self.id, floor, index).map(|()| true);
            }
            Ok(other) => return Err(format!("INV-R13: an append was answered by {other:?}")),
            Err(Error::Ambiguous) => judge.note("write in doubt", [self.id, append]),
            Err(_refusal) => {
                judge.refused.insert(append);
                judge.note("write refused", [self.id, append]);
            }
        }
        Ok(false)
    }

    async fn read(&self) -> Result<bool, String> {
        let floor = self.judge.borrow().newest;
        let read = async {
            let index = match self.node.read_index().await {
                Err(Error::NotLeader { hint }) => self.calls.read_index(&hint).await?,
                index => index?,
            };
            self.node.wait_applied(index).await.map(|()| index)
        };
        let Ok(Ok(index)) = timeout(PATIENCE, read).await else { return Ok(false) };
        self.judge.borrow_mut().told("read", self.id, floor, index).map(|()| true)
    }

    async fn propose(&self, command: Command, body: &[u8]) -> Result<Response, Error> {
        let actor = "client".to_owned();
        let envelope =
            Envelope { session: None, actor, proposed_at_ms: 1, expected_index: None, command };
        let entry = Entry::command(&envelope, body).expect("it is small enough");
        let proposed = async {
            match self.node.propose(entry.clone()).await {
                Err(Error::NotLeader { hint }) => self.calls.propose(&hint, &entry).await,
                answer => answer,
            }
        };
        timeout(PATIENCE, proposed).await.unwrap_or(Err(Error::Ambiguous))
    }
}

fn register() -> Command {
    let id = Field {
        id: FieldId(0),
        name: "id".to_owned(),
        data_type: DataType::Int64,
        nullable: false,
    };
    Command::Register(Register {
        name: "river".parse().expect("a legal name"),
        schema: Schema { fields: vec![id], key_columns: Vec::new() },
        bucket: "local".to_owned(),
        options: DatasetOptions::standard(),
    })
}
