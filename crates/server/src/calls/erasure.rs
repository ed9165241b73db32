//! The calls of erasure.

use alluvium_engine::TombstoneKeys;
use alluvium_engine::erasure::{ErasedTable, Erasure, ReplacedFile};
use alluvium_proto::v1;
use alluvium_rows::{StreamLimits, decode_stream};
use alluvium_types::LogIndex;
use bytes::Bytes;
use tonic::Status;

use super::{Calls, invalid};
use crate::convert;

impl Calls {
    /// Begins an erasure.
    ///
    /// # Errors
    /// As [`alluvium_engine::Node::erase`].
    pub async fn erase(&self, request: v1::EraseRequest) -> Result<v1::Erasure, Status> {
        let v1::EraseRequest { caller, name, keys, arrow_stream } = request;
        let (caller, keys) = (convert::caller_from(caller), self.erased_keys(keys, &arrow_stream)?);
        let begun = self.node.erase(&caller, &name, keys).await;
        self.done(&caller, begun).await.map(message)
    }

    /// Lists what an erasure would remove.
    ///
    /// # Errors
    /// As [`alluvium_engine::Node::preview_erasure`].
    pub async fn preview_erasure(
        &self,
        request: v1::EraseRequest,
    ) -> Result<v1::ErasurePreview, Status> {
        let keys = self.erased_keys(request.keys, &request.arrow_stream)?;
        let found = self.node.preview_erasure(&request.name, keys).await;
        let table = |ErasedTable { table, branch, is_dropped, rows, versions, .. }| {
            v1::ErasedTable { table, branch, dropped: is_dropped, rows, versions }
        };
        let tables = found.map_err(|error| self.failed(&error))?;
        Ok(v1::ErasurePreview { tables: tables.into_iter().map(table).collect() })
    }

    fn erased_keys(
        &self,
        keys: Vec<v1::TextKey>,
        arrow_stream: &Bytes,
    ) -> Result<TombstoneKeys, Status> {
        Ok(match (keys.is_empty(), arrow_stream.is_empty()) {
            (_, true) => TombstoneKeys::Texts(keys.into_iter().map(|key| key.values).collect()),
            (true, false) => {
                let decoded = decode_stream(arrow_stream, StreamLimits::standard());
                TombstoneKeys::Batches(decoded.map_err(|error| self.failed(&error.into()))?.1)
            }
            (false, false) => {
                return Err(invalid("an erasure takes text keys or an Arrow stream, not both"));
            }
        })
    }

    /// Reports the progress or the receipt of an erasure.
    ///
    /// # Errors
    /// As [`alluvium_engine::Node::erasure`].
    pub async fn get_erasure(&self, request: v1::ErasureRequest) -> Result<v1::Erasure, Status> {
        let found = self.node.erasure(LogIndex(request.id)).await;
        found.map(message).map_err(|error| self.failed(&error))
    }

    /// Has every member check an erasure.
    ///
    /// # Errors
    /// As [`alluvium_engine::Node::verify_erasure`].
    pub async fn verify_erasure(&self, request: v1::ErasureRequest) -> Result<v1::Erasure, Status> {
        let caller = convert::caller_from(request.caller);
        let begun = self.node.verify_erasure(&caller, LogIndex(request.id)).await;
        self.done(&caller, begun).await.map(message)
    }
}

fn message(it: Erasure) -> v1::Erasure {
    let file =
        |ReplacedFile { object, blake3, rows, .. }| v1::ReplacedFile { object, blake3, rows };
    v1::Erasure {
        id: it.id.0,
        table: it.table,
        actor: it.actor,
        requested_at_ms: it.requested_at_ms,
        keys: it.keys,
        keys_hash: it.keys_hash,
        state: it.state.to_owned(),
        waiting_for: it.waiting_for,
        progress: it.progress,
        completed_at_ms: it.completed_at_ms,
        files: it.files.into_iter().map(file).collect(),
        views: it.views,
        members: it.members,
        backups: it.backups,
        backups_before: it.backups_before.map(|index| index.0),
        unreached: it.unreached,
        checked_by: it.checked_by,
        problems: it.problems,
    }
}
