//! Opening the log at startup. A member first repairs a corrupt log from its peers; the log opens
//! whole or not at all.

use std::fmt::Display;
use std::sync::Arc;

use alluvium_metastore::{OpenOptions, RocksStore};
use alluvium_raft::{DamagedLog, DirectoryPlaces, Fault, Repair, RepairStep, Repaired, members_of};
use alluvium_state_machine::MetaStore;
use alluvium_wal::Error as Wal;

use crate::cluster::peer_port::{Port, peer_identity};
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::log::lost_entries::rows_in_gaps;
use crate::store::data_dir::DataDir;
use crate::store::wal::{OpenLog, log_options};

/// Writes that are named in the line which says what a repair waits for.
const WRITES_NAMED_MAX: usize = 8;

/// Opens the log; waits for the other members as long as its repair needs them.
pub(crate) async fn open_log(
    config: &Config,
    dir: &DataDir,
    port: Option<&mut Port>,
) -> Result<OpenLog, Error> {
    config.opening.begins("reading the log");
    let path = dir.wal();
    let places = DirectoryPlaces::settle(&path);
    let places = places.map_err(|source| Error::DirectoryUnusable { path, source })?;
    let (damage, port) = match (OpenLog::open(config, dir), port) {
        (Err(Error::Wal(damage)), Some(port)) if is_repaired(&damage) => (damage, port),
        (opened, _) => return opened,
    };
    tracing::error!(%damage, "the log is corrupt");
    match Box::pin(repair(config, dir, port, &damage, &places)).await {
        Ok(repaired) => {
            tracing::warn!(
                damage = repaired.damage.join("; "),
                fetched = repaired.fetched,
                kept = repaired.kept,
                end = repaired.end.map(|end| end.0),
                is_vote_new = repaired.is_vote_new,
                "repaired the corrupt log from the other members"
            );
            for (first, last) in repaired.given_up {
                tracing::error!(%first, %last,
                    "no member had an intact copy of these entries; a snapshot replaces them");
            }
            config.opening.begins("reading the repaired log");
            OpenLog::open(config, dir)
        }
        Err(Fault::Irreparable { why }) => {
            tracing::error!(%why, "could not repair the corrupt log; it is left unchanged");
            Err(damage.into())
        }
        Err(fault) => Err(alluvium_raft::Error::Poisoned { fault: Arc::new(fault) }.into()),
    }
}

/// Repairs the log, and gives others that do the same what is intact here. Whoever asks what the node does hears whom it waits for.
async fn repair(
    config: &Config,
    dir: &DataDir,
    port: &mut Port,
    damage: &Wal,
    places: &DirectoryPlaces,
) -> Result<Repaired, Fault> {
    let say = |what: &dyn Display| {
        let text = format!("the log is corrupt: {what}; cause: {damage}");
        if config.opening.waits(text.clone()) {
            tracing::warn!("{text}");
        }
    };
    say(&"inspecting the intact entries");
    // Where it cannot be read, log and snapshot name some members, and nothing names rows.
    let state = RocksStore::open(&dir.metadata(), OpenOptions::standard()).ok().map(Arc::new);
    let members = state.as_ref().and_then(|state| members_of(&state.raft()).ok());
    let is_trusted = !dir.is_suspect() && dir.quarantined().is_ok_and(|why| why.is_none());
    let log = DamagedLog {
        damage: damage.clone(),
        options: log_options(dir.identity(), config.segment_bytes),
        snapshots_dir: dir.snapshots(),
        members: members.unwrap_or_default(),
        state: state.clone().filter(|_| is_trusted).map(|state| state as Arc<dyn MetaStore>),
    };
    let repair = Repair::begin(log, places).await?;
    let (own, remains) = (peer_identity(dir.identity()), repair.remains());
    let peers = port.peers(dir.identity());
    let tell = |step: RepairStep| say(&with_rows(&step, state.as_deref()));
    Box::pin(port.server.give_until(own, remains, repair.run(places, &peers, &tell))).await
}

/// Says whether a log that does not open is one that other members can complete.
#[expect(clippy::wildcard_enum_match_arm, reason = "few of many errors tell of damage")]
fn is_repaired(error: &Wal) -> bool {
    match error {
        Wal::Corrupt { .. } | Wal::CorruptWatermark | Wal::MissingSegment { .. } => true,
        // A file of another node is a wrong disk.
        _ => false,
    }
}

/// Says what a repair does, and which rows go with the entries that it finds nowhere.
fn with_rows(step: &RepairStep, state: Option<&RocksStore>) -> String {
    let lost = step.lost();
    let Some(state) = state.filter(|_| !lost.is_empty()) else { return step.to_string() };
    let mut rows = rows_in_gaps(state, &lost).unwrap_or_else(|error| vec![error_chain(&error)]);
    if let Some(more) = rows.len().checked_sub(WRITES_NAMED_MAX).filter(|more| 0 < *more) {
        rows.truncate(WRITES_NAMED_MAX);
        rows.push(format!("{more} more, listed by `alluvium verify --data-dir`"));
    }
    match rows.is_empty() {
        true => format!("{step} (no rows existed only in those entries)"),
        false => format!("{step} ({})", rows.join("; ")),
    }
}
