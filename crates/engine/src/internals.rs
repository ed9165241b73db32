//! Private items, exported for this crate's tests; not part of the API.
//!
//! A private method of a public type is wrapped in a function here, so that the type's API does not
//! grow.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{Change, SystemSource as _};
use alluvium_types::{LogIndex, Schema, Secret, UserName};
use alluvium_wal::Reader;

use crate::api::{Caller, Written};
use crate::authentication::scram::Scram;
pub use crate::authentication::secrets::{
    REMEMBERED_MAX, Salt, SignInCache, WAITING_MAX, check, hex, keys_of, salt_of,
};
pub use crate::backup::manifest::{ManifestName, Object, decode_records, encode_records};
pub use crate::buckets::blob_chunks::{
    PIECE_BYTES, Part, hash_of_all, hash_of_piece, objects_of, pieces_in, pieces_of,
};
pub use crate::buckets::request_log::{Name, RequestLog, names};
pub use crate::cluster::digest_check::judge;
pub use crate::cluster::leader_transfer::Lag;
use crate::error::Error;
pub use crate::files::backfill::{AT_ONCE, AT_ONCE_BYTES};
pub use crate::files::candidates::Fingerprint;
pub use crate::files::jobs::FileJobs;
pub use crate::files::leases::{Lease, Leases};
pub use crate::files::local_files::LocalFiles;
pub use crate::files::missing::MissingFiles;
pub use crate::files::pending_moves::{Copied, PendingMoves, RESUMED_MS_MAX};
pub use crate::files::quorum_wait::Holders;
pub use crate::files::seal_queue::{Seal, SealQueue};
pub use crate::integrity::scrub::pauses;
use crate::log::reader::NodeLog;
pub use crate::maintenance::tiers::{Candidate, TIERS, Usage, bytes_of, groups, large_group};
use crate::node::Node;
pub use crate::replica::peer_host::parts_of;
pub use crate::runtime::machine::settings_of;
use crate::runtime::ollama::Ollama;
use crate::runtime::startup_progress::Opening;
pub use crate::sql::intake::{new_rows, placed};
pub use crate::sql::literal_insert::table_rows;
use crate::sql::sources::NodeFacts;
use crate::sql::transaction::autocommit::{Analyzed, Request};
pub use crate::store::data_dir::{
    Claim, DataDir, IDENTITY_FILE, NewIdentity, NodeIdentity, encode_identity,
};
pub use crate::store::metadata::is_metadata_damage;
pub use crate::tables::keys::{BLOCK_BYTES, blocks_of};
pub use crate::tables::personal::detect;

pub fn new_scram(user: UserName, salt: Salt, secrets: Vec<Secret>) -> Scram {
    Scram::new(user, salt, secrets)
}

pub fn begin_with_nonce(scram: &mut Scram, message: &[u8], nonce: &str) -> Option<String> {
    scram.begin_with(message, nonce)
}

pub fn after_an_entry(error: Error) -> Error {
    error.after_an_entry()
}

pub fn ollama_url(ollama: Ollama) -> String {
    ollama.url
}

pub fn begin_stage(opening: &Opening, text: &str) {
    opening.begins(text);
}

pub fn report_wait(opening: &Opening, text: String) -> bool {
    opening.waits(text)
}

pub async fn trigger_snapshot(node: &Node) -> Result<(), Error> {
    node.replica().cx.raft.trigger_snapshot().await?;
    Ok(())
}

pub fn log_reader(node: &Node) -> &Reader {
    &node.integrity().log_reader
}

pub async fn scrub<F: Future<Output = ()> + Send>(
    node: &Node,
    throttle: &mut (impl FnMut(u64) -> F + Send),
) -> Result<Vec<String>, Error> {
    crate::integrity::scrub::pass(node.integrity(), throttle).await
}

pub fn literal_insert(node: &Node, text: &str) -> Option<alluvium_query::LiteralInsert> {
    node.executor().tables.query.literal_insert(&text.into())
}

pub async fn plan_change(node: &Node, text: &str) -> Result<(LogIndex, Change), Error> {
    node.executor().plan_change(&text.into()).await
}

pub async fn create_view(
    node: &Node,
    caller: &Caller,
    text: &str,
    change: Change,
) -> Result<Written, Error> {
    let (executor, sql) = (node.executor(), text.into());
    let mut request = Request::new(&executor, caller, &sql, &|_rows| Ok(()));
    request.analyzed =
        Some(Box::new(Analyzed { at: executor.cx.applied(), change, schemas: BTreeSet::new() }));
    request.execute().await.map(|done| Written { index: done.index, count: done.count })
}

pub async fn target_schema(node: &Node, table: &str) -> Result<Schema, Error> {
    Ok(node.executor().proposer.target(table).await?.schema)
}

/// Reads an entry as `system.log` and `alluvium log` do after they have read the log's bounds.
/// Returns whether each finds it.
pub fn finds_entry(node: &Node, index: LogIndex) -> (bool, bool) {
    let (cx, board) = (&node.replica().cx, Arc::default());
    let lance = Arc::clone(&node.integrity().lance.directory);
    let facts = NodeFacts {
        raft: cx.raft.clone(),
        store: Arc::clone(&cx.store),
        board,
        lance,
        is_single_node: cx.is_single_node(),
        cluster_id: cx.cluster_id(),
    };
    let entries = NodeLog::new(cx.raft.clone()).entries(index.0..=index.0);
    (facts.term(index).expect("no error").is_some(), !entries.expect("no error").is_empty())
}
