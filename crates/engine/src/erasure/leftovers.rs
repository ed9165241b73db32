//! The part of a check that searches the buckets: it reads the objects that no record vouches for.
//!
//! Such objects are normal for a while after any compaction, rename or drop. So one counts only if
//! it has an erased key, or if that cannot be ruled out.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_materialize::lance::backend::Twin;
use alluvium_materialize::lance::count_twin_keys;
use alluvium_materialize::{has_key_before, object_key};
use alluvium_parquet::Projection;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ErasedFile;
use alluvium_storage::DataFileName;
use alluvium_storage::layout::lance::{LanceTableName, TwinName};
use alluvium_storage::layout::table_object::{ObjectKind, TableObject};
use alluvium_storage::s3::{HiddenKind, HiddenObject};
use alluvium_types::{DatasetKey, FileId, LogIndex, Schema, SchemaVersion};
use bytes::Bytes;
use uuid::Uuid;

use super::Eraser;
use super::check::{Matches, PROBLEMS_MAX};
use super::hidden::Hidden;
use super::job::Open;
use super::listing::Listed;
use crate::buckets::orphan_files::table_of;
use crate::error::{Error, error_chain};
use crate::store::bucket_registry::within;

/// How long an object that is being written or deleted may be unreadable.
const SETTLED_AFTER: Duration = Duration::from_secs(1);
/// The assumed size of a twin's rows, from which its reader derives the size of a batch.
const ROW_BYTES: u64 = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Clean,
    HasRows,
    /// It cannot be read, or is none of ours.
    Unknown,
}

/// The search of one check.
struct Search<'a> {
    eraser: &'a Eraser,
    open: &'a Open,
    matches: Matches<'a>,
    erased: Vec<ErasedFile>,
    /// The manifests of each Lance table, by its location and name.
    manifests: BTreeMap<(String, LanceTableName), Vec<Bytes>>,
}

impl Eraser {
    /// Returns a problem for each object with erased rows in the buckets that this node writes to.
    pub(super) async fn find_leftovers(
        &self,
        open: &Open,
        matches: Matches<'_>,
    ) -> Result<Vec<String>, Error> {
        let erased = catalog::erased_files(self.cx.view(), open.id)?;
        let mut search = Search { eraser: self, open, matches, erased, manifests: BTreeMap::new() };
        let mut problems = Vec::new();
        for bucket in self.inventory.buckets.names()?.iter().filter(|it| self.cx.writes_to(it)) {
            match search.bucket(bucket, &mut problems).await {
                // To try again would hold up every later erasure.
                Err(error @ (Error::Storage(_) | Error::BucketNotFound { .. })) => {
                    problems
                        .push(format!("cannot search bucket {bucket}: {}", error_chain(&error)));
                }
                searched => searched?,
            }
        }
        Ok(problems)
    }

    /// Returns a problem for each old version or incomplete upload of a file with erased rows.
    pub(super) async fn find_hidden(
        &self,
        open: &Open,
        matches: Matches<'_>,
    ) -> Result<Vec<String>, Error> {
        let erased = catalog::erased_files(self.cx.view(), open.id)?;
        let search = Search { eraser: self, open, matches, erased, manifests: BTreeMap::new() };
        let listed = match self.list_hidden(open).await {
            Err(error @ (Error::Storage(_) | Error::BucketNotFound { .. })) => {
                let error = error_chain(&error);
                return Ok(vec![format!("cannot search for old object versions: {error}")]);
            }
            listed => listed?,
        };
        let mut problems = Vec::new();
        for hidden in &listed {
            for object in &hidden.objects {
                let has = match search.hidden(hidden, object).await {
                    Verdict::Clean => continue,
                    Verdict::HasRows => "have",
                    Verdict::Unknown => "may have",
                };
                let (kind, key, bucket) = (hidden.kind.plural(), &object.0.key, &hidden.bucket);
                problems.push(format!("{kind} of {key} in bucket {bucket} {has} erased rows"));
                if PROBLEMS_MAX <= problems.len() {
                    return Ok(problems);
                }
            }
        }
        Ok(problems)
    }
}

impl Search<'_> {
    fn is_replaced(&self, name: DataFileName) -> bool {
        self.erased.iter().any(|it| object_key(it.owner, it.file, it.generation) == name.key())
    }

    /// Only data files are judged: an old Lance file has the rows of one in the same bucket.
    async fn hidden(&self, of: &Hidden, (hidden, object): &(HiddenObject, TableObject)) -> Verdict {
        let ObjectKind::DataFile(name) = object.kind else { return Verdict::Clean };
        if self.is_replaced(name) {
            return Verdict::HasRows;
        }
        let table = table_of(object);
        let purged_at = self.eraser.purged_at(table).ok().flatten();
        if self.open.id.0 < name.file || purged_at.is_some_and(|at| self.open.id < at) {
            return Verdict::Clean;
        }
        let bytes = match of.kind {
            HiddenKind::Upload => None,
            HiddenKind::Version => of.store.read(hidden).await.ok(),
        };
        let tables = match purged_at {
            Some(_) => self.open.tables.iter().map(|it| it.dataset).collect(),
            None => vec![table],
        };
        bytes.and_then(|bytes| self.rows_of(&bytes, &tables)).unwrap_or(Verdict::Unknown)
    }

    async fn bucket(&mut self, name: &str, problems: &mut Vec<String>) -> Result<(), Error> {
        for listed in self.eraser.list(self.open, name).await? {
            if PROBLEMS_MAX <= problems.len() {
                break;
            }
            let (key, mut verdict) = (&listed.meta.location, self.judge(&listed).await?);
            if verdict == Verdict::Unknown {
                tokio::time::sleep(SETTLED_AFTER).await;
                self.manifests.clear();
                // The key of a foreign object may be one that no other request accepts.
                let is_gone = listed.object.kind != ObjectKind::Foreign
                    && matches!(listed.bucket.head(key).await, Ok(None));
                verdict = if is_gone { Verdict::Clean } else { self.judge(&listed).await? };
            }
            match verdict {
                Verdict::Clean => {}
                Verdict::HasRows => {
                    problems.push(format!("{key} in bucket {name} has erased rows"))
                }
                Verdict::Unknown => {
                    problems.push(format!("{key} in bucket {name} may have erased rows"));
                }
            }
        }
        Ok(())
    }

    async fn judge(&mut self, listed: &Listed) -> Result<Verdict, Error> {
        let purged_at = self.eraser.purged_at(listed.table)?;
        Ok(match (listed.object.kind, purged_at) {
            (ObjectKind::DataFile(name), _) if self.is_replaced(name) => Verdict::HasRows,
            (ObjectKind::DataFile(_), None) => {
                self.data_file(listed, &[listed.table]).await?.unwrap_or(Verdict::Unknown)
            }
            (ObjectKind::DeltaLake, _) => Verdict::Clean,
            (_, Some(purged_at)) if self.open.id < purged_at => Verdict::Clean,
            // It has no schema any more. If no other one fits, it had another key.
            (ObjectKind::DataFile(_), Some(_)) => {
                let tables = Vec::from_iter(self.open.tables.iter().map(|table| table.dataset));
                self.data_file(listed, &tables).await?.unwrap_or(Verdict::Clean)
            }
            (ObjectKind::Lance, None) => self.lance_object(listed).await?,
            (ObjectKind::Lance, Some(_)) | (ObjectKind::Foreign, _) => Verdict::Unknown,
        })
    }

    fn schema(&self, table: DatasetKey, version: u32) -> Option<Schema> {
        catalog::schema(self.eraser.cx.view(), table, SchemaVersion(version), LogIndex::MAX).ok()
    }

    /// Reads a data file with every key that one of `tables` has had; `None` if none fits.
    async fn data_file(
        &self,
        listed: &Listed,
        tables: &[DatasetKey],
    ) -> Result<Option<Verdict>, Error> {
        let Some(bytes) = listed.bucket.get(&listed.meta.location).await? else {
            return Ok(Some(Verdict::Clean));
        };
        Ok(self.rows_of(&bytes, tables))
    }

    fn rows_of(&self, bytes: &Bytes, tables: &[DatasetKey]) -> Option<Verdict> {
        let (mut verdict, mut tried) = (None, Vec::new());
        for table in tables {
            for schema in (1..).map_while(|version| self.schema(*table, version)) {
                let Some(rows) = self.matches.select(*table, &schema) else {
                    // Nothing was erased from this version, so a file that has it is clean.
                    if has_columns(bytes, &schema) {
                        verdict = Some(Verdict::Clean);
                    }
                    continue;
                };
                let key = (*table, Vec::from_iter(rows.schema.key_fields().into_iter().cloned()));
                if tried.contains(&key) {
                    continue;
                }
                tried.push(key);
                match has_key_before(bytes.clone(), &rows.schema, self.open.id, &|key| {
                    rows.matches(key)
                }) {
                    Some(true) => return Some(Verdict::HasRows),
                    Some(false) => verdict = Some(Verdict::Clean),
                    None => {}
                }
            }
        }
        verdict
    }

    async fn lance_object(&mut self, listed: &Listed) -> Result<Verdict, Error> {
        let key = &listed.object.key;
        let Some(table) = LanceTableName::of(key) else { return Ok(Verdict::Unknown) };
        match (table.twin_of(key), table.segment_of(key)) {
            (Some(twin), _) => self.twin(listed, table, twin).await,
            (None, Some(segment)) => self.index_file(listed, table, segment).await,
            // Manifests, deleted positions and digests have no values.
            (None, None) => Ok(Verdict::Clean),
        }
    }

    /// Reads a twin if its data file had erased rows, or expired without being searched for them.
    async fn twin(
        &self,
        listed: &Listed,
        table: LanceTableName,
        name: TwinName,
    ) -> Result<Verdict, Error> {
        let file = FileId(name.file);
        let record = catalog::file(self.eraser.cx.view(), listed.table, file, LogIndex::MAX)?;
        let is_expired = record.is_none() && file.0 <= self.open.id.0;
        if !is_expired && self.erased.iter().all(|erased| erased.file != file) {
            return Ok(Verdict::Clean);
        }
        let bucket = within(listed.bucket.clone(), &listed.location())?;
        let reader = self.eraser.lance.directory.reader(bucket, table);
        let Some((reader, schema)) = reader.zip(self.schema(listed.table, name.schema_version))
        else {
            return Ok(Verdict::Unknown);
        };
        let (schema_version, bytes) = (SchemaVersion(name.schema_version), listed.meta.size);
        let twin = Twin { file, schema_version, nonce: name.nonce, rows: bytes / ROW_BYTES, bytes };
        let rows_now = record.and_then(|record| Some(record.attested()?.rows));
        let Some(erased) = self.matches.select(listed.table, &schema) else {
            return Ok(Verdict::Clean);
        };
        let matches = |key: &[u8]| erased.matches(key);
        Ok(match count_twin_keys(reader.as_ref(), &twin, &erased.schema, &matches).await {
            // A file that was planned after the request may have later rows with those keys.
            Ok((rows, matching)) if matching == 0 || Some(rows) == rows_now => Verdict::Clean,
            Ok(_) => Verdict::HasRows,
            Err(_) => Verdict::Unknown,
        })
    }

    /// A segment in a version is as clean as its twin. One that is in no version cannot be traced to
    /// its rows, and should have been deleted if it is older than the erasure.
    async fn index_file(
        &mut self,
        listed: &Listed,
        table: LanceTableName,
        segment: Uuid,
    ) -> Result<Verdict, Error> {
        let written_ms = u64::try_from(listed.meta.last_modified.timestamp_millis()).unwrap_or(0);
        if self.open.record.requested_at_ms < written_ms {
            return Ok(Verdict::Clean);
        }
        let place = (listed.location(), table);
        if !self.manifests.contains_key(&place) {
            let (bucket, mut manifests) = (within(listed.bucket.clone(), &place.0)?, Vec::new());
            for key in bucket.list_outside(&place.1.directory()).await? {
                if place.1.version_of(&key).is_some() {
                    manifests.extend(bucket.get(&key).await?);
                }
            }
            self.manifests.insert(place.clone(), manifests);
        }
        // A manifest has the bytes of the UUIDs of its segments.
        let names_it = |manifest: &Bytes| manifest.windows(16).any(|it| it == segment.as_bytes());
        Ok(if self.manifests[&place].iter().any(names_it) {
            Verdict::Clean
        } else {
            Verdict::Unknown
        })
    }
}

fn has_columns(file: &Bytes, schema: &Schema) -> bool {
    let names = schema.fields.iter().map(|field| field.name.clone()).collect();
    alluvium_parquet::open(file.clone(), &Projection::Columns(names)).is_ok()
}
