//! Fetches a peer's snapshot for a node whose Raft is not running.
//!
//! The content is not trusted: the raft crate verifies the whole file before use. After a success,
//! the file holds every byte that the peer sent, and is synced.

use std::path::Path;

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::LeaderHint;
use alluvium_types::LogIndex;
use futures::StreamExt as _;
use tokio::fs::File;
use tonic::{Status, Streaming};

use crate::receive::write_part;
use crate::{Error, Peers, limits};

/// Fetches a new snapshot from a member into a file. Its last index is `at_least` or later.
///
/// # Errors
/// [`Error::Snapshot`] if the member cannot provide one, or the transfer is incomplete.
pub async fn read_snapshot(
    peers: &Peers,
    member: &LeaderHint,
    at_least: LogIndex,
    path: &Path,
) -> Result<(), Error> {
    let node = member.node;
    let failed = |reason: String| Error::Snapshot { node, reason };
    let mut wire = peers.connect(node, &member.address).map_err(failed)?;
    let asked = wire.read_snapshot(wire::ReadSnapshotRequest { at_least: at_least.0 });
    let asked = tokio::time::timeout(limits::INSTALL_MAX, asked).await;
    let parts = asked.map_err(|_elapsed| failed("request timed out".to_owned()))?;
    let parts = parts.map_err(|status| failed(status.message().to_owned()))?.into_inner();
    let written = write(parts, path).await;
    written.map_err(|status| failed(status.message().to_owned()))
}

async fn write(mut parts: Streaming<wire::SnapshotPart>, path: &Path) -> Result<(), Status> {
    let unwritable = |error: std::io::Error| {
        Status::unavailable(format!("could not write the snapshot: {error}"))
    };
    let mut file = File::create(path).await.map_err(unwritable)?;
    let (mut written, mut bytes) = (0, None);
    loop {
        let part = tokio::time::timeout(limits::PART_MAX, parts.next()).await;
        let part = part.map_err(|_elapsed| {
            Status::deadline_exceeded("timed out waiting for the next snapshot chunk")
        })?;
        let Some(part) = part.transpose()? else { break };
        let offered = part.offer.as_ref().map(|offer| offer.bytes);
        let end = bytes
            .or(offered)
            .ok_or_else(|| Status::aborted("the first snapshot chunk has no length"))?;
        if limits::SNAPSHOT_BYTES_MAX < end {
            return Err(Status::aborted("the snapshot exceeds the size limit"));
        }
        bytes = Some(end);
        write_part(&mut file, &part, &mut written, end).await?;
    }
    file.sync_all().await.map_err(unwritable)?;
    match Some(written) == bytes {
        true => Ok(()),
        false => Err(Status::aborted(format!("the snapshot stream ended after {written} bytes"))),
    }
}
