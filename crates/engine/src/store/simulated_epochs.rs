//! The epochs of a simulated node, which has no directory that could be copied.

use std::future::{Ready, ready};
use std::sync::Arc;

use alluvium_storage::Bucket;

use crate::config::Config;
use crate::error::Error;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::DataDir;

#[derive(Debug)]
pub(super) struct Epochs;

impl Epochs {
    pub(super) fn open(_config: &Config, _dir: &DataDir) -> Arc<Self> {
        Arc::new(Self)
    }

    pub(super) fn guard(&self, bucket: Bucket) -> Bucket {
        bucket
    }
}

impl BucketRegistry {
    pub(super) fn check_epoch(&self, _name: &str, _writes: bool) -> Ready<Result<(), Error>> {
        ready(Ok(()))
    }
}
