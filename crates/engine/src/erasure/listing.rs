//! What the buckets hold of the tables of an erasure.
//!
//! Every bucket that exists now is listed. The state does not tell where a failed move, a former
//! rescue bucket or a former name has left copies, and a bucket that it names may be gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_storage::Bucket;
use alluvium_storage::layout::table_object::{ObjectKind, TableObject, table_roots};
use alluvium_types::{DatasetKey, LogIndex, bucket_of};
use futures::future::BoxFuture;
use object_store::ObjectMeta;

use super::Eraser;
use super::job::Open;
use super::progress::overlap;
use crate::buckets::orphan_files::{referenced, table_of};
use crate::error::{Error, error_chain};

/// How long a bucket that the erasure does not depend on may take to be listed.
const OTHER_BUCKET_MAX: Duration = Duration::from_secs(10);

/// An object that may have erased rows, judging by its key.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) bucket: Bucket,
    pub(super) meta: ObjectMeta,
    pub(super) object: TableObject,
    pub(super) table: DatasetKey,
}

impl Listed {
    /// Returns its bucket, and the directory of a move in it, as the state names them.
    pub(super) fn location(&self) -> String {
        let name = self.bucket.name();
        self.object
            .location
            .as_ref()
            .map_or_else(|| name.to_owned(), |location| format!("{name}/{location}"))
    }
}

impl Eraser {
    /// Returns when a table was purged, if it was.
    pub(super) fn purged_at(&self, table: DatasetKey) -> Result<Option<LogIndex>, Error> {
        let view = self.cx.view();
        let Some(table) = catalog::dataset(view, table, LogIndex::MAX)? else { return Ok(None) };
        Ok(catalog::is_purged(view, &table)?.then_some(table.floor))
    }

    /// Lists the objects in a bucket that belong to the tables of an erasure or to purged tables.
    /// It leaves out Delta logs, and the data files that the state refers to.
    pub(super) async fn list(&self, open: &Open, name: &str) -> Result<Vec<Listed>, Error> {
        let listed = self.search(open, name, Box::pin(self.list_bucket(open, name))).await?;
        Ok(listed.unwrap_or_default())
    }

    /// Returns whether a bucket must respond: those of the tables, and the rescue bucket.
    pub(super) fn is_needed(&self, open: &Open, name: &str) -> Result<bool, Error> {
        Ok(open.tables.iter().any(|table| bucket_of(&table.bucket) == name)
            || catalog::rescue(self.cx.view())?.is_some_and(|rescue| rescue.as_str() == name))
    }

    /// Runs the search of a bucket. If one that is not needed fails, the receipt names it instead.
    pub(super) async fn search<T: Send>(
        &self,
        open: &Open,
        name: &str,
        search: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        if self.is_needed(open, name)? {
            return search.await.map(Some);
        }
        let error = match tokio::time::timeout(OTHER_BUCKET_MAX, search).await {
            Ok(Ok(found)) => return Ok(Some(found)),
            Ok(Err(error @ (Error::Storage(_) | Error::BucketNotFound { .. }))) => {
                error_chain(&error)
            }
            Ok(Err(error)) => return Err(error),
            Err(elapsed) => elapsed.to_string(),
        };
        self.note_unreached(open, format!("bucket {name}: it could not be listed"), &error).await?;
        Ok(None)
    }

    async fn list_bucket(&self, open: &Open, name: &str) -> Result<Vec<Listed>, Error> {
        let Some(bucket) = self.inventory.buckets.bucket_to_empty(name).await? else {
            return Ok(Vec::new());
        };
        let covered = BTreeSet::from_iter(open.tables.iter().map(|table| table.dataset));
        let (mut found, mut purges) = (Vec::new(), BTreeMap::new());
        for root in table_roots() {
            for meta in bucket.list_objects(&root).await? {
                let Some(object) = TableObject::parse(&meta.location) else { continue };
                let table = table_of(&object);
                let purged_at = match purges.get(&table) {
                    Some(known) => *known,
                    None => *purges.entry(table).or_insert(self.purged_at(table)?),
                };
                let is_suspect = match object.kind {
                    ObjectKind::DeltaLake => false,
                    ObjectKind::Foreign => covered.contains(&table),
                    ObjectKind::DataFile(_) | ObjectKind::Lance => {
                        covered.contains(&table) || purged_at.is_some()
                    }
                };
                if is_suspect {
                    found.push(Listed { bucket: bucket.clone(), meta, object, table });
                }
            }
        }
        if !found.is_empty() {
            // The state must be at least as new as the listing.
            self.proposer.linearizable().await?;
            let referenced = referenced(self.cx.view())?;
            let rewritten = self.rewritten_by_others(open)?;
            found.retain(|it| {
                !matches!(it.object.kind, ObjectKind::DataFile(name)
                    if referenced.contains(&name.key()) || rewritten.contains(&(it.table, name.file)))
            });
        }
        Ok(found)
    }

    /// Returns the files that the open erasures of other tables replace, by owner. That may be a
    /// purged table, and those erasures decide which of the objects are still needed.
    fn rewritten_by_others(&self, open: &Open) -> Result<BTreeSet<(DatasetKey, u64)>, Error> {
        let (view, mut files) = (self.cx.view(), BTreeSet::new());
        for (id, other) in catalog::erasure_queue(view)? {
            if other.completion.is_none() && !overlap(&open.record, &other) {
                files.extend(
                    catalog::erased_files(view, id)?.iter().map(|it| (it.owner, it.file.0)),
                );
            }
        }
        Ok(files)
    }
}
