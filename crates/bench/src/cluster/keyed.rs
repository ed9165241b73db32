//! A table of 1,000 keys, and clients that upsert, delete and read one key at a time.

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use anyhow::{Context as _, Result};
use futures::stream;
use tonic::transport::Channel;

use crate::closed_loop::AsyncWork;
use crate::cluster::alluvium::{Level, ask, caller};
use crate::cluster::rows;

const NAME: &str = "accounts";
const KEYS: i64 = 1_000;

pub(crate) async fn create(mut lake: LakeClient<Channel>) -> Result<()> {
    let sql = format!("CREATE TABLE {NAME} (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL)");
    let created = lake.execute(v1::ExecuteRequest { caller: Some(caller(None)), sql }).await;
    created.context("create the table of keys").map(drop)
}

/// Returns a client that upserts one row per call, going through all keys from `first` on.
pub(crate) fn upserts(lake: LakeClient<Channel>, first: i64) -> AsyncWork {
    use v1::append_request::Part;
    let mut count = first;
    Box::new(move || {
        count += 1;
        let (mut lake, row) = (lake.clone(), rows::account(count % KEYS, count));
        let target =
            v1::AppendTarget { caller: Some(caller(None)), name: NAME.to_owned(), upsert: true };
        Box::pin(async move {
            let parts = [Part::Target(target), Part::ArrowStream(row?)];
            let messages = parts.map(|part| v1::AppendRequest { part: Some(part) });
            Ok(lake.append(stream::iter(messages)).await.map(drop)?)
        })
    })
}

/// Returns a client that deletes one key per call.
pub(crate) fn deletes(lake: LakeClient<Channel>) -> AsyncWork {
    use v1::tombstone_request::Part;
    let mut key = 0;
    Box::new(move || {
        key = (key + 7) % KEYS;
        let (caller, name) = (Some(caller(None)), NAME.to_owned());
        let target = v1::TombstoneTarget { caller, name, ..v1::TombstoneTarget::default() };
        let keys = v1::TextKeys { keys: vec![v1::TextKey { values: vec![key.to_string()] }] };
        let parts = [Part::Target(target), Part::Texts(keys)];
        let messages = parts.map(|part| v1::TombstoneRequest { part: Some(part) });
        let mut lake = lake.clone();
        Box::pin(async move { Ok(lake.tombstone(stream::iter(messages)).await.map(drop)?) })
    })
}

/// Returns a client that reads another key with each call, so that no result comes from a cache.
pub(crate) fn reads(lake: LakeClient<Channel>) -> AsyncWork {
    let mut key = 0;
    Box::new(move || {
        key = (key + 1) % KEYS;
        let sql = format!("SELECT balance FROM {NAME} WHERE id = {key}");
        ask(lake.clone(), &sql, Level::Linearizable)()
    })
}
