//! The names of manifests, and the deletion of manifests and Delta logs that no table has any more.
//!
//! A bucket is listed when this node begins to write to it, and after each change of its tables'
//! names. So nothing depends on which node saw a rename or a drop.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alluvium_materialize::{delete_delta_lake, is_manifest_of};
use alluvium_state_machine::record::DatasetRecord;
use alluvium_storage::Bucket;
use alluvium_storage::layout::outside::{
    OutsideKey, incarnation_manifest_key, listed_manifest, manifest_key, manifests,
};
use alluvium_storage::layout::table_object::{ObjectKind, TableObject, data_root};
use alluvium_types::{DatasetId, DatasetKey, ErrorKind};

use crate::api::DEFAULT_BUCKET;
use crate::buckets::orphan_files::table_of;
use crate::error::{Error, error_chain};
use crate::export::delta_lake::{DeltaExporter, is_without_tables};
use crate::export::pacing::nanos;
use crate::store::bucket_registry::is_shared;

/// The delay for an added bucket without tables: a short command sends no request to it.
const UNUSED_DELAY: Duration = Duration::from_secs(5);
/// The pause after a failure is this many times as long as the attempt, and at least `RETRY_MIN`.
const RETRY_FACTOR: u64 = 20;
const RETRY_MIN: Duration = Duration::from_secs(10);
/// How long one bucket may hold up the job.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(60);

/// The exported tables of each bucket, by the keys of their manifests.
#[derive(Debug, Default)]
pub(super) struct Manifests<'a>(BTreeMap<&'a str, BTreeMap<OutsideKey, &'a DatasetRecord>>);

/// Which table has each manifest of one bucket.
type Owners = BTreeMap<OutsideKey, DatasetKey>;

impl<'a> Manifests<'a> {
    pub(super) fn of(tables: &'a [DatasetRecord]) -> Self {
        let (mut all, mut tables) = (Self::default(), Vec::from_iter(tables));
        // Of the tables that have one id, the one that was never renamed gets the plain key.
        tables.sort_by_cached_key(|it| (it.dataset.id != DatasetId::of(&it.name), it.dataset));
        for table in tables {
            let (id, of_bucket) =
                (table.dataset.id.uuid(), all.0.entry(&table.bucket).or_default());
            let key = Some(manifest_key(table.name.as_str(), id));
            let key = key.filter(|key| !of_bucket.contains_key(key));
            let other = || incarnation_manifest_key(id, table.dataset.incarnation.0);
            of_bucket.insert(key.unwrap_or_else(other), table);
        }
        all
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = (&OutsideKey, &'a DatasetRecord)> {
        self.0.values().flatten().map(|(key, table)| (key, *table))
    }

    fn table(&self, bucket: &str, key: &OutsideKey) -> Option<&'a DatasetRecord> {
        self.0.get(bucket)?.get(key).copied()
    }

    fn owners(&self, bucket: &str) -> Owners {
        let tables = self.0.get(bucket).into_iter().flatten();
        tables.map(|(key, table)| (key.clone(), table.dataset)).collect()
    }
}

/// The buckets that this node writes to.
#[derive(Debug, Default)]
pub(super) struct Cleanup(BTreeMap<String, Progress>);

#[derive(Debug)]
struct Progress {
    /// What the bucket was last made to agree with.
    clean: Option<Owners>,
    /// When it may be listed, by the monotonic clock.
    due_ns: u64,
}

impl Cleanup {
    /// Cleans the buckets whose tables have changed. `wanted` is what the exporter has just written.
    pub(super) async fn run(
        &mut self,
        exporter: &DeltaExporter,
        wanted: &Manifests<'_>,
    ) -> Result<(), Error> {
        let (clock, locations) = (&exporter.cx.clock, exporter.inventory.buckets.locations()?);
        for name in &locations {
            let is_used = name == DEFAULT_BUCKET || wanted.0.contains_key(name.as_str());
            let delay = if is_used { Duration::ZERO } else { UNUSED_DELAY };
            let due_ns = clock.monotonic_ns().saturating_add(nanos(delay));
            self.0.entry(name.clone()).or_insert(Progress { clean: None, due_ns });
        }
        self.0.retain(|name, progress| {
            let is_empty = progress.clean.as_ref().is_some_and(BTreeMap::is_empty);
            exporter.holds.is_exported(name) && (locations.contains(name) || !is_empty)
        });
        for (name, progress) in &mut self.0 {
            let (owners, began_ns) = (wanted.owners(name), clock.monotonic_ns());
            if began_ns < progress.due_ns || progress.clean.as_ref() == Some(&owners) {
                continue;
            }
            let cleaning = exporter.clean(name, wanted, progress.clean.take());
            let cleaned =
                tokio::time::timeout(BUCKET_TIMEOUT, exporter.cx.unless_stopping(cleaning));
            match cleaned.await.unwrap_or_else(|_elapsed| Err(timed_out())) {
                Err(error) if !is_without_tables(&error) => {
                    let (bucket, error) = (name.as_str(), error_chain(&error));
                    tracing::info!(bucket, error, "could not delete old manifests");
                    let took_ns = clock.monotonic_ns().saturating_sub(began_ns);
                    let pause_ns = took_ns.saturating_mul(RETRY_FACTOR).max(nanos(RETRY_MIN));
                    progress.due_ns = began_ns.saturating_add(pause_ns);
                }
                Ok(()) | Err(_) => progress.clean = Some(owners),
            }
        }
        Ok(())
    }
}

fn timed_out() -> Error {
    let reason = format!("timed out after {} s", BUCKET_TIMEOUT.as_secs());
    Error::SweepFailed { reason, kind: ErrorKind::Unavailable }
}

impl DeltaExporter {
    /// Deletes the manifests that are not those of the tables which have their names. Unless the
    /// bucket was `clean` before, it also deletes the Delta logs of dropped tables.
    async fn clean(
        &self,
        name: &str,
        wanted: &Manifests<'_>,
        clean: Option<Owners>,
    ) -> Result<(), Error> {
        // By its marker: what another cluster has there is none of ours.
        let bucket = self.inventory.buckets.bucket_in_use(name).await?;
        let mut stale = Vec::new();
        for key in bucket.list_outside(&manifests()).await?.iter().filter_map(listed_manifest) {
            let owner = clean.as_ref().and_then(|clean| clean.get(&key));
            let is_right = match wanted.table(name, &key) {
                None => false,
                Some(table) if owner == Some(&table.dataset) => true,
                Some(table) => {
                    bucket.get(key.path()).await?.is_none_or(|it| is_manifest_of(it, table))
                }
            };
            stale.extend((!is_right).then_some(key));
        }
        let mut logs =
            if clean.is_none() { tables_with_logs(&bucket).await? } else { BTreeSet::new() };
        for (_, table) in wanted.tables() {
            logs.remove(&table.dataset);
        }
        if stale.is_empty() && logs.is_empty() {
            return Ok(());
        }
        if is_shared(self.cx.view(), name) {
            // A deposed leader must not delete what its successor has written.
            self.proposer.linearizable().await?;
            if !self.cx.writes_to(name) {
                return Ok(());
            }
        }
        for key in stale {
            bucket.delete(key.path()).await?;
        }
        for table in self.exported_tables()? {
            logs.remove(&table.dataset);
        }
        for table in logs {
            delete_delta_lake(&bucket, table).await?;
        }
        Ok(())
    }
}

async fn tables_with_logs(bucket: &Bucket) -> Result<BTreeSet<DatasetKey>, Error> {
    let listed = bucket.list_outside(&data_root()).await?;
    let objects = listed.iter().filter_map(TableObject::parse);
    Ok(objects.filter(|it| it.kind == ObjectKind::DeltaLake).map(|it| table_of(&it)).collect())
}
