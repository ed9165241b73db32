//! The interface through which peer requests reach the layer above Raft.
//!
//! It hides how the node serves them. No method changes the replicated state.

use std::collections::BTreeMap;

use alluvium_raft::AppliedState;
use alluvium_types::{Entry, LogIndex};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::BoxStream;

/// Why a forwarded command is not proposed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotAdmitted {
    /// The disk is full, with a description.
    Full(String),
    /// The node is overloaded. The same command can be retried shortly.
    Busy,
    /// The node cannot accept it now, with the reason. The same command can be retried later.
    NotNow(String),
    /// The bytes are not a command that this version knows.
    NotACommand,
}

/// The chunks of an object, in order. Each is read on demand, so the whole file is never in memory.
pub type FileParts = BoxStream<'static, Result<Bytes, String>>;

/// The layer above Raft, as peers see it.
pub trait Host: Send + Sync + 'static {
    /// Accepts a forwarded command and stamps it with this node's clock, or rejects one that this
    /// node could not complete.
    ///
    /// # Errors
    /// The reason for the rejection.
    fn admit(&self, entry: Entry) -> Result<Entry, NotAdmitted>;

    /// Returns the entry format that a node must support to join.
    fn required_format(&self) -> u16 {
        alluvium_types::codec::BASE_FORMAT
    }

    /// Returns whether this node rejects writes for a reason that needs an operator.
    fn refuses_writes(&self) -> bool {
        false
    }

    /// Returns this node's health report, which the transport does not interpret.
    fn health(&self) -> Bytes {
        Bytes::new()
    }

    /// Returns what the clock of this node's machine shows, for other members to compare.
    fn wall_ms(&self) -> Option<u64> {
        None
    }

    /// Records that a node has deleted the objects that the state released at or below an index.
    fn reported(&self, node: u64, swept: LogIndex);

    /// Records a node's state digest at a checkpoint.
    fn compared(&self, node: u64, checkpoint: AppliedState);

    /// Records a node's client URL, if it has one. Returns the known client URLs of the members.
    fn client_doors(&self, node: u64, url: Option<String>) -> BTreeMap<u64, String>;

    /// Opens an object in this node's bucket, to be read in chunks of at most `part` bytes. Returns
    /// `None` if it does not exist.
    fn open_file<'a>(
        &'a self,
        bucket: &'a str,
        key: &'a str,
        part: u64,
    ) -> BoxFuture<'a, Result<Option<FileParts>, String>>;
}

/// The host of a node that runs only Raft.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoHost;

impl Host for NoHost {
    fn admit(&self, entry: Entry) -> Result<Entry, NotAdmitted> {
        Ok(entry)
    }

    fn reported(&self, _node: u64, _swept: LogIndex) {}

    fn compared(&self, _node: u64, _checkpoint: AppliedState) {}

    fn client_doors(&self, _node: u64, _url: Option<String>) -> BTreeMap<u64, String> {
        BTreeMap::new()
    }

    fn open_file<'a>(
        &'a self,
        _bucket: &'a str,
        _key: &'a str,
        _part: u64,
    ) -> BoxFuture<'a, Result<Option<FileParts>, String>> {
        async { Ok(None) }.boxed()
    }
}
