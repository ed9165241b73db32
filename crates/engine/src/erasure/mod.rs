//! Erasure: removes the rows of some keys from every file of every member, with a receipt
//! (ADR 0060).
//!
//! The state has the stage of each erasure. The `erase` job of each member does what that stage
//! needs and confirms it in the log, so any node may stop at any point.

mod boundaries;
mod changed_values;
mod check;
mod computed_keys;
mod hidden;
mod holders;
mod job;
mod leftovers;
mod listing;
mod lossy_casts;
mod objects;
mod obstacles;
mod older_receipts;
mod plan;
pub(crate) mod progress;
mod purge;
pub(crate) mod queue;
mod receipt;
mod request;
mod restores;
mod rewrite;
mod scope;
mod stored_rows;
mod streams;
mod targets;
mod unrecorded;
mod unrecorded_merges;

use std::sync::Arc;

use alluvium_query::QueryEngine;
use alluvium_types::{Command, ErasureChange, LogIndex, Rejection, Role};

use crate::api::Caller;
use crate::context::Context;
use crate::error::Error;
use crate::export::delta_lake::DeltaExporter;
use crate::export::lance::exporter::LanceExporter;
use crate::files::garbage_collector::GarbageCollector;
use crate::files::inventory::FileInventory;
use crate::indexes::indexer::Indexer;
use crate::job_runner::JobRunner;
use crate::log::proposer::Proposer;
use crate::log::replay::Operation;
use crate::maintenance::log_truncation::LogTruncator;
use crate::sql::change_feed::registry::Feeds;
use crate::sql::held::HeldResults;
use crate::tables::types::TombstoneKeys;

use plan::Plan;
use progress::Progress;

pub use plan::ErasedTable;
pub use receipt::{Erasure, ReplacedFile};

/// How often an erasure is planned while its tables change.
const ATTEMPTS_MAX: usize = 4;

/// Begins erasures for a client, and does the work of the `erase` job.
#[derive(Debug)]
pub(crate) struct Eraser {
    pub(crate) query: Arc<QueryEngine>,
    pub(crate) held: Arc<HeldResults>,
    pub(crate) feeds: Arc<Feeds>,
    pub(crate) delta: Arc<DeltaExporter>,
    pub(crate) lance: Arc<LanceExporter>,
    pub(crate) indexer: Arc<Indexer>,
    pub(crate) collector: Arc<GarbageCollector>,
    pub(crate) truncator: Arc<LogTruncator>,
    pub(crate) progress: Arc<Progress>,
    /// See [`crate::Node::set_assume_stable_keys`].
    pub(crate) assumes_stable_keys: bool,
    pub(crate) runner: JobRunner,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Eraser {
    pub(crate) async fn begin(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Erasure, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        if let Some(first) = self.proposer.replay(caller, Operation::Erase).await? {
            return self.receipt(first.index).await;
        }
        let id = self.propose_begin(caller, name, &self.with_streams(name, keys).await?).await?;
        self.receipt(id).await.map_err(Error::after_an_entry)
    }

    async fn propose_begin(
        &self,
        caller: &Caller,
        name: &str,
        keys: &TombstoneKeys,
    ) -> Result<LogIndex, Error> {
        let mut attempts = 1;
        loop {
            let Plan { command, request, .. } = self.stable_plan(name, keys).await?;
            match self.proposer.propose(caller, command, request.keys.as_bytes()).await {
                // A session would repeat its first response, and a precondition is the caller's.
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if attempts < ATTEMPTS_MAX
                        && caller.session.is_none()
                        && caller.expected_index.is_none() =>
                {
                    attempts += 1;
                }
                proposed => return Ok(proposed?.index),
            }
        }
    }

    /// Returns the tables that an erasure would cover, by name.
    pub(crate) async fn preview(
        &self,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Vec<ErasedTable>, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        let keys = &self.with_streams(name, keys).await?;
        let count = || async {
            let _lease = self.inventory.leases.take(self.cx.applied());
            let (plan, mut found) = (Box::pin(self.plan(name, keys)).await?, Vec::new());
            self.inventory.await_all_files(self.cx.applied(), false).await?;
            for table in plan.tables.iter().filter(|it| !it.record.schema_version.is_provisional())
            {
                found.push(self.count(table, &plan.erased, plan.seen).await?);
            }
            found.sort_by_key(|it| (it.branch.clone(), it.table.clone(), it.is_dropped));
            Ok(found)
        };
        Box::pin(until_stable(count)).await
    }

    async fn stable_plan(&self, name: &str, keys: &TombstoneKeys) -> Result<Plan, Error> {
        Box::pin(until_stable(|| self.plan(name, keys))).await
    }

    /// Has every member check a completed erasure again.
    pub(crate) async fn request_check(
        &self,
        caller: &Caller,
        id: LogIndex,
    ) -> Result<Erasure, Error> {
        let command = Command::Erasure(ErasureChange::Check { erasure: id });
        self.proposer.propose(caller, command, &[]).await?;
        self.receipt(id).await
    }
}

/// Repeats a read of stored rows while a seal, an expiry or an erasure takes some of them away.
async fn until_stable<T, F: Future<Output = Result<T, Error>>>(
    read: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 1..ATTEMPTS_MAX {
        match read().await {
            Err(Error::Rejected(Rejection::ExpectedIndex { .. })) => {}
            done => return done,
        }
    }
    read().await
}
