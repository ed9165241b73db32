//! What clients see of an erasure.

use alluvium_materialize::object_key;
use alluvium_state_machine::record::{ErasedFile, ErasureRecord};
use alluvium_state_machine::{RowValues, catalog};
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{CatalogFault, LogIndex, Rejection, Role, bucket_of};

use super::progress::overlap;
use super::{Eraser, older_receipts};
use crate::error::Error;
use crate::holders::Holder;

const UNRECORDED: &str =
    "any bucket that a member's log names with this erasure (not recorded below cluster format 15)";

/// The progress of an erasure and, once it is complete, its receipt. It has no erased key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Erasure {
    /// The log index of its request.
    pub id: LogIndex,
    /// The table that was named.
    pub table: String,
    /// Who requested it.
    pub actor: String,
    /// When, in milliseconds since 1970.
    pub requested_at_ms: u64,
    /// The number of keys.
    pub keys: u64,
    /// A keyed BLAKE3 hash of the keys, in hexadecimal.
    pub keys_hash: String,
    /// `rewriting`, `rebuilding`, `deleting`, `redacting`, `purging`, `complete` or `checking`.
    pub state: &'static str,
    /// The members that have not done their part of that state.
    pub waiting_for: Vec<u64>,
    /// What else it waits for, as far as this node knows.
    pub progress: Option<String>,
    /// When it was completed.
    pub completed_at_ms: Option<u64>,
    /// The objects that had its rows.
    pub files: Vec<ReplacedFile>,
    /// The materialized views that it has rebuilt.
    pub views: Vec<String>,
    /// The members that have confirmed that they no longer have the rows.
    pub members: Vec<u64>,
    /// The locations whose backups from before `backups_before` may still have the rows.
    pub backups: Vec<String>,
    /// That log index, once it is complete.
    pub backups_before: Option<LogIndex>,
    /// The other places that may still have the rows, because the erasure could not reach them.
    pub unreached: Vec<String>,
    /// The members that have done the last check.
    pub checked_by: Vec<u64>,
    /// What they have found.
    pub problems: Vec<String>,
}

/// An object that an erasure has replaced or deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplacedFile {
    /// Its key in the table's bucket.
    pub object: String,
    /// The BLAKE3 hash of its bytes, in hexadecimal.
    pub blake3: String,
    /// The erased rows in it.
    pub rows: u64,
}

fn hex(hash: [u8; 32]) -> String {
    blake3::Hash::from(hash).to_hex().to_string()
}

impl Eraser {
    pub(crate) async fn receipt(&self, id: LogIndex) -> Result<Erasure, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        self.proposer.linearizable().await?;
        let (view, missing) = (self.cx.view(), CatalogFault::ErasureNotFound(id.to_string()));
        let record =
            catalog::erasure(view, id)?.ok_or(Error::Rejected(Rejection::Catalog(missing)))?;
        let replaced = |ErasedFile { owner, file, generation, blake3, rows, .. }| ReplacedFile {
            object: object_key(owner, file, generation).to_string(),
            blake3: hex(blake3),
            rows,
        };
        let end = record.completion.as_ref();
        let backups_before = end.map(|end| end.redacted_at);
        let mut backups = catalog::backup_locations(view)?;
        backups.retain(|(_, since)| backups_before.is_none_or(|before| *since < before));
        let checks = || record.confirmed.iter().filter(|_| end.is_some());
        let problems = checks()
            .flat_map(|(node, found)| found.iter().map(move |it| format!("node {node}: {it}")));
        Ok(Erasure {
            id,
            table: record.table.to_string(),
            actor: record.actor.clone(),
            requested_at_ms: record.requested_at_ms,
            keys: record.keys.into(),
            keys_hash: hex(record.keys_hash),
            state: record.stage.name(),
            waiting_for: self.unconfirmed(&record),
            progress: self.progress_of(id)?,
            completed_at_ms: end.map(|end| end.at_ms),
            files: catalog::erased_files(view, id)?.into_iter().map(replaced).collect(),
            views: catalog::rebuilt_views(view, id)?.iter().map(|it| it.name.to_string()).collect(),
            members: end.iter().flat_map(|end| &end.members).map(|node| node.0).collect(),
            backups: backups.into_iter().map(|(location, _)| location).collect(),
            backups_before,
            unreached: self.unreached(id, &record)?,
            checked_by: checks().map(|(node, _)| node.0).collect(),
            problems: problems.collect(),
        })
    }

    /// Returns what the members have reported, and what no member can reach.
    fn unreached(&self, id: LogIndex, record: &ErasureRecord) -> Result<Vec<String>, Error> {
        use Holder as H;
        let view = self.cx.view();
        let (mut places, tables) =
            (catalog::unreached(view, id)?, catalog::families(view, &record.roots)?);
        for holder in Holder::all() {
            match holder {
                H::Sources => {
                    for table in &tables {
                        let connector = catalog::connector(view, table.dataset)?;
                        let earlier = connector.filter(|it| it.since < id);
                        places
                            .extend(earlier.map(|it| format!("source {}", it.connector.source())));
                    }
                }
                H::RemovedBuckets => {
                    let existing = self.inventory.buckets.names()?;
                    for table in &tables {
                        let past = catalog::kept(view, table.dataset)?.past;
                        let names = past.iter().map(|location| bucket_of(location));
                        let removed = names.filter(|name| !existing.contains(*name));
                        places.extend(removed.map(|name| format!("bucket {name}: it was removed")));
                    }
                }
                H::HiddenObjects => {
                    let config = &self.cx.config;
                    for name in tables.iter().map(|table| bucket_of(&table.bucket)) {
                        let url = config.machine.bucket_url(name);
                        let is_directory = url.is_some_and(|url| url.starts_with("file:"));
                        if config.shared_buckets.contains_key(name) && !is_directory {
                            places.insert(format!("bucket {name}: old object versions, if any"));
                        }
                    }
                }
                H::StrayObjects => {
                    if self.cx.is_clustered() && catalog::format(view)? < DEPENDENCY_FORMAT {
                        places.insert(UNRECORDED.to_owned());
                    }
                }
                H::Records(RowValues::ErasureKeys) => places.extend(self.overtaken(id, record)?),
                H::DataFiles => places.extend(older_receipts::unreached(view, id, record)?),
                // They have fields of their own.
                H::Backups => {}
                H::Log | H::Snapshots | H::SetAside | H::MetadataFiles | H::Records(_) => {}
                H::Readers | H::HeldResults | H::Caches | H::JobErrors | H::UserObjects => {}
                H::DeltaLogs | H::LanceTables | H::UnfinishedObjects => {}
            }
        }
        Ok(places.into_iter().collect())
    }

    /// Describes the earlier erasures that still have one of its keys in the metadata.
    fn overtaken(&self, id: LogIndex, record: &ErasureRecord) -> Result<Vec<String>, Error> {
        let (view, mut places) = (self.cx.view(), Vec::new());
        let mut earlier = catalog::erasure_queue(view)?;
        earlier.retain(|(other, it)| *other < id && overlap(record, it));
        for (other, _) in earlier {
            let Some(keys) = catalog::erasure_keys(view, other)? else { continue };
            let hashes = catalog::erasure_hashes(view, id)?;
            if keys.iter().any(|key| hashes.contains(&record.hash(key))) {
                places.push(format!("erasure {other}: it has the same key until it is complete"));
            }
        }
        Ok(places)
    }

    /// Returns the members that the stage of an erasure waits for.
    pub(super) fn unconfirmed(&self, record: &ErasureRecord) -> Vec<u64> {
        let members = self.cx.members().into_iter().map(|member| member.node);
        let is_due = |node: &u64| record.confirmed.iter().all(|(done, _)| done.0 != *node);
        members.filter(|node| record.stage.needs_members() && is_due(node)).collect()
    }

    fn progress_of(&self, id: LogIndex) -> Result<Option<String>, Error> {
        let queue = catalog::erasure_queue(self.cx.view())?;
        let Some((_, record)) = queue.iter().find(|(queued, _)| *queued == id) else {
            return Ok(None);
        };
        let report = self.progress.of(id);
        Ok(match self.progress.blocker(&queue, id, record) {
            Some(other) => Some(format!("waiting for erasure {other}")),
            None => report.failure.or(report.activity),
        })
    }
}
