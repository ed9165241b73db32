//! Deletes the old object versions and incomplete uploads of an erasure's tables from S3 buckets.
//!
//! A store that refuses this does not hold up the erasure: the receipt names the bucket.

use alluvium_storage::layout::table_object::{ObjectKind, TableObject};
use alluvium_storage::s3::{HiddenKind, HiddenObject, HiddenObjects, open_hidden};

use super::Eraser;
use super::job::Open;
use crate::buckets::orphan_files::{referenced, table_of};
use crate::error::{Error, error_chain};
use crate::runtime::machine::{key_file, settings_of, variables};
use crate::store::bucket_registry::place_of;

/// The hidden objects of one kind and one bucket that may have erased rows.
pub(super) struct Hidden {
    pub(super) bucket: String,
    pub(super) kind: HiddenKind,
    pub(super) store: HiddenObjects,
    pub(super) objects: Vec<(HiddenObject, TableObject)>,
}

impl Eraser {
    pub(super) async fn delete_hidden(&self, open: &Open) -> Result<(), Error> {
        for Hidden { bucket, kind, store, objects } in self.list_hidden(open).await? {
            let mut refusal = None;
            for (object, _) in &objects {
                match store.delete(object).await {
                    Ok(()) => {}
                    Err(error) if !error.is_transient() => refusal = Some(error),
                    Err(error) if self.is_needed(open, &bucket)? => return Err(error.into()),
                    Err(error) => {
                        refusal = Some(error);
                        break;
                    }
                }
            }
            if let Some(error) = refusal.map(|error| error_chain(&error)) {
                let place = format!("bucket {bucket}: {} could not be deleted", kind.plural());
                self.note_unreached(open, place, &error).await?;
            }
        }
        Ok(())
    }

    /// Searches the S3 buckets that this node writes to.
    pub(super) async fn list_hidden(&self, open: &Open) -> Result<Vec<Hidden>, Error> {
        let mut found = Vec::new();
        for bucket in self.inventory.buckets.names()? {
            // The receipt names a bucket of the configuration, whose credentials are unknown.
            let is_given = self.inventory.buckets.given().any(|given| given == bucket);
            if is_given || !self.cx.writes_to(&bucket) {
                continue;
            }
            let (place, _) = place_of(self.cx.view(), &bucket)?;
            if !place.url.to_ascii_lowercase().starts_with("s3:") {
                continue;
            }
            for kind in HiddenKind::ALL {
                let search = Box::pin(async {
                    let settings = settings_of(&place, variables());
                    let store = open_hidden(&bucket, &place.url, settings, key_file(&place))?;
                    let listed = self.list_kind(open, &bucket, &store, kind).await?;
                    Ok::<_, Error>((store, listed))
                });
                let Some((store, listed)) = self.search(open, &bucket, search).await? else {
                    break;
                };
                let objects = self.suspects(open, &bucket, kind, listed).await?;
                found.push(Hidden { bucket: bucket.clone(), kind, store, objects });
            }
        }
        Ok(found)
    }

    async fn list_kind(
        &self,
        open: &Open,
        bucket: &str,
        store: &HiddenObjects,
        kind: HiddenKind,
    ) -> Result<Vec<HiddenObject>, Error> {
        if self.inventory.buckets.bucket_to_empty(bucket).await?.is_none() {
            return Ok(Vec::new());
        }
        match store.list(kind).await {
            Err(error) if !error.is_transient() => {
                let place = format!("bucket {bucket}: {} could not be listed", kind.plural());
                let error = error_chain(&error);
                self.note_unreached(open, place, &error).await?;
                Ok(Vec::new())
            }
            listed => Ok(listed?),
        }
    }

    async fn suspects(
        &self,
        open: &Open,
        bucket: &str,
        kind: HiddenKind,
        listed: Vec<HiddenObject>,
    ) -> Result<Vec<(HiddenObject, TableObject)>, Error> {
        if listed.is_empty() {
            return Ok(Vec::new());
        }
        // The state must be at least as new as the listing.
        self.proposer.linearizable().await?;
        let (referenced, mut suspects) = (referenced(self.cx.view())?, Vec::new());
        let mut has_purged = false;
        for hidden in listed {
            let Some(object) = TableObject::parse(&hidden.key) else { continue };
            let is_clean = match object.kind {
                // It may be the only copy of a file that was deleted by mistake.
                ObjectKind::DataFile(name) => referenced.contains(&name.key()),
                ObjectKind::DeltaLake => true,
                ObjectKind::Lance | ObjectKind::Foreign => false,
            };
            let table = table_of(&object);
            // A clone may have had the files of a table that is purged.
            let is_covered = open.tables.iter().any(|it| it.dataset == table)
                || open.record.roots.contains(&table);
            if is_covered && !is_clean {
                suspects.push((hidden, object));
            } else if !is_clean && !has_purged {
                has_purged = self.purged_at(table)?.is_some();
            }
        }
        if has_purged {
            // The state no longer tells whether they were relatives, so their versions stay.
            let place = format!("bucket {bucket}: {} of purged tables", kind.plural());
            self.note_unreached(open, place, "they may be unrelated").await?;
        }
        Ok(suspects)
    }
}
