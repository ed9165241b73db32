//! `alluvium backup restore --table`: opens a backup as a temporary node, and loads one of its
//! tables into a cluster as a new table. The node reads the data files in the backup.

use alluvium_engine::backup::{self, RestorePoint};
use alluvium_engine::{Config, DEFAULT_BUCKET, Node};
use alluvium_proto::v1;
use alluvium_server::convert::{caller_to, properties_to};
use alluvium_server::limits::DEADLINE_MAX;
use alluvium_server::replies;
use alluvium_types::{BucketPlace, ErrorKind};
use serde_json::json;

use super::{caller, close};
use crate::args::Condition;
use crate::backend::{Backend, Missing, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::print_record;
use crate::scratch::Scratch;

/// The table that the restore creates.
#[derive(Clone, Copy)]
pub(super) struct NewTable<'a> {
    pub(super) name: &'a str,
    pub(super) bucket: &'a str,
}

pub(super) async fn run(
    place: &BucketPlace,
    to: RestorePoint,
    table: &str,
    new: NewTable<'_>,
    settings: &Settings,
) -> Result<(), Failure> {
    let [table, name] = [table, new.name].map(|it| it.strip_prefix("public.").unwrap_or(it));
    let statement_timeout = settings.statement_timeout.or(Some(DEADLINE_MAX));
    let settings = &Settings { statement_timeout, ..settings.clone() };
    let target = Backend::open(settings, Missing::Refuse).await?;
    let done =
        Box::pin(restore(&target, place, to, table, NewTable { name, ..new }, settings)).await;
    close(target, done).await
}

async fn restore(
    target: &Backend,
    place: &BucketPlace,
    to: RestorePoint,
    table: &str,
    NewTable { name: new_name, bucket }: NewTable<'_>,
    settings: &Settings,
) -> Result<(), Failure> {
    // Before the download, which may take long.
    check_free(target, new_name).await?;
    let scratch = Scratch::new()?;
    let mut config = Config {
        statement_timeout: DEADLINE_MAX,
        segment_bytes: 16 << 20,
        ..Config::single(scratch.join("data"))
    };
    let (restored, mut properties) = backup::mount_table(&mut config, place, to, table)
        .await
        .map_err(|error| Failure::from(error).of_read())?;
    // The names of unique constraints are also those of indexes, which a dump must not repeat.
    let [old, new] = [table, new_name].map(|name| name.rsplit('.').next().unwrap_or(name));
    for constraint in properties.properties.constraints.iter_mut().filter(|_| old != new) {
        let own = constraint.name.strip_prefix(&format!("{old}_")).unwrap_or(&constraint.name);
        constraint.name = format!("{new}_{own}");
    }
    let node = Node::open(config).await?;
    let load = async {
        let source = Backend::Embedded(node.clone());
        let v1::Dataset { columns, key_columns, .. } = source.dataset(table, None).await?;
        // `*` would leave out the positions of events.
        let names = columns.iter().map(|it| format!("\"{}\"", it.name.replace('"', "\"\"")));
        let query = format!("SELECT {} FROM \"{table}\"", Vec::from_iter(names).join(", "));
        let rows = source.sql(&query, ReadPoint::default()).await?;
        let into = v1::LoadTarget {
            caller: Some(caller_to(&caller(settings, Condition::default()))),
            name: new_name.to_owned(),
            mode: v1::LoadMode::Append.into(),
            source: format!("backup {}, table {table} at index {}", place.url, restored.index),
        };
        let new = v1::LoadTable {
            target: Some(into),
            columns,
            key_columns,
            bucket: Some(bucket.to_owned()),
            restored: Some(properties_to(
                properties,
                &replies::fields_of(&node.dataset(table, None).await?)?,
            )),
        };
        target.load_tables(vec![(new, rows.batches)]).await
    };
    let loaded = Box::pin(load).await;
    // Its directory is deleted anyway.
    drop(node.shutdown().await);
    let v1::LoadResponse { rows, index, .. } = loaded?;
    check_bucket(target, new_name, bucket).await?;
    print_record(
        settings.output,
        &vec![
            ("table", json!(new_name)),
            ("rows", json!(rows)),
            ("backup_index", json!(restored.index.0)),
            ("index", json!(index)),
        ],
    )
}

async fn check_free(target: &Backend, name: &str) -> Result<(), Failure> {
    target.status().await?;
    if target.dataset(name, None).await.is_err() {
        return Ok(());
    }
    let exists =
        Failure::of_kind(ErrorKind::Conflict, format!("table {name:?} already exists"), None);
    Err(exists.with_hint("choose another name with --as"))
}

/// An older server ignores the bucket of a load.
async fn check_bucket(target: &Backend, name: &str, bucket: &str) -> Result<(), Failure> {
    if bucket == DEFAULT_BUCKET || target.dataset(name, None).await?.bucket == bucket {
        return Ok(());
    }
    let message = format!("table {name:?} was restored, but the server is too old for --files-in");
    let failure = Failure::of_kind(ErrorKind::Precondition, message, None);
    Err(failure.with_hint("move it with `alluvium bucket move`"))
}
