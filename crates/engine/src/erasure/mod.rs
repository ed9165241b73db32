//! Erasure: removes the rows of some keys from every file of every member, with a receipt
//! (ADR 0060).
//!
//! The state has the stage of each erasure. The `erase` job of each member does what that stage
//! needs and confirms it in the log, so any node may stop at any point.

mod check;
mod hidden;
mod holders;
pub(crate) mod job;
mod leftovers;
mod listing;
mod objects;
mod purge;
mod receipt;
mod rewrite;

use std::sync::Arc;

use alluvium_query::QueryEngine;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog::{self, ErasureScope};
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::limits::ERASURE_KEYS_MAX;
use alluvium_types::{Command, ErasureChange, LogIndex, Outcome, Rejection, Role};

use crate::api::Caller;
use crate::authentication::secrets::random_bytes;
use crate::context::Context;
use crate::error::Error;
use crate::export::delta_lake::DeltaExporter;
use crate::export::lance::exporter::LanceExporter;
use crate::export::lance::indexer::Indexer;
use crate::files::garbage_collector::GarbageCollector;
use crate::files::inventory::FileInventory;
use crate::job_runner::JobRunner;
use crate::log::proposer::Proposer;
use crate::maintenance::log_truncation::LogTruncator;
use crate::sql::held::HeldResults;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;

pub use receipt::{Erasure, ReplacedFile};

/// Begins erasures for a client, and does the work of the `erase` job.
#[derive(Debug)]
pub(crate) struct Eraser {
    pub(crate) query: Arc<QueryEngine>,
    pub(crate) held: Arc<HeldResults>,
    pub(crate) delta: Arc<DeltaExporter>,
    pub(crate) lance: Arc<LanceExporter>,
    pub(crate) indexer: Arc<Indexer>,
    pub(crate) collector: Arc<GarbageCollector>,
    pub(crate) truncator: Arc<LogTruncator>,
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
        let is_erasure = |outcome: &Outcome| matches!(outcome, Outcome::Tombstoned { .. });
        if let Some(first) = self.proposer.first_response(caller, is_erasure).await? {
            return self.receipt(first.index).await;
        }
        let table = self.proposer.target(name).await?;
        if table.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let command = Command::Erasure(self.first_step(&table.record).await?);
        let refused = |reason: &str| {
            Error::Rejected(Rejection::Illegal {
                command: command.kind(),
                reason: reason.to_owned(),
            })
        };
        let encoder = KeyEncoder::new(&table.schema)?;
        let blocks = match keys {
            TombstoneKeys::Batches(batches) => {
                keys::blocks_of(keys::of_batches(&encoder, &batches)?)?
            }
            TombstoneKeys::Texts(texts) => keys::blocks_of(keys::of_texts(&encoder, &texts)?)?,
            TombstoneKeys::Predicate(_) => {
                return Err(refused("an erasure takes keys, not a predicate"));
            }
        };
        let body = match blocks.as_slice() {
            [] => return Err(refused("it names no key")),
            [block] if block.len() <= ERASURE_KEYS_MAX => block.as_bytes(),
            _ => return Err(refused("an erasure can have at most 4,096 keys")),
        };
        let id = self.proposer.propose(caller, command, body).await?.index;
        self.receipt(id).await.map_err(Error::after_an_entry)
    }

    /// Returns the command that begins an erasure in a table.
    async fn first_step(&self, table: &DatasetRecord) -> Result<ErasureChange, Error> {
        let is_current = self.proposer.can_erase_across_renames().await?;
        let (view, dataset, salt) = (self.cx.view(), table.dataset, random_bytes());
        let roots = catalog::erasure_roots(view, table, ErasureScope::AcrossRenames)?;
        for covered in catalog::families(view, &roots)? {
            // Lost rows could never be sealed, and so never be rewritten.
            self.proposer.check_none_lost(covered.dataset)?;
        }
        // During an upgrade the older command will do if it covers the same tables. Otherwise the
        // newer one is refused, with the members that cannot read it.
        if !is_current && roots == catalog::erasure_roots(view, table, ErasureScope::PresentName)? {
            return Ok(ErasureChange::Begin { dataset, salt });
        }
        Ok(ErasureChange::BeginAcrossRenames { dataset, salt })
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
