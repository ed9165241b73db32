//! The interface through which peers call the engine. `alluvium-peer` documents it.

use std::collections::BTreeMap;

use alluvium_simulated_raft::AppliedState;
use alluvium_types::{Entry, LogIndex};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;

pub enum NotAdmitted {
    Full(String),
    Busy,
    NotNow(String),
    NotACommand,
}

pub type FileParts = BoxStream<'static, Result<Bytes, String>>;

pub trait Host: std::fmt::Debug + Send + Sync + 'static {
    fn admit(&self, entry: Entry) -> Result<Entry, NotAdmitted>;
    fn required_format(&self) -> u16;
    fn refuses_writes(&self) -> bool;
    fn health(&self) -> Bytes;
    fn wall_ms(&self) -> Option<u64>;
    fn reported(&self, node: u64, swept: LogIndex);
    fn compared(&self, node: u64, checkpoint: AppliedState);
    fn client_doors(&self, node: u64, url: Option<String>) -> BTreeMap<u64, String>;
    fn open_file<'a>(
        &'a self,
        bucket: &'a str,
        key: &'a str,
        part: u64,
    ) -> BoxFuture<'a, Result<Option<FileParts>, String>>;
}
