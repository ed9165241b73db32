//! An object, folder or pattern in S3, configured by the AWS environment variables.

use std::collections::BTreeMap;
use std::fs::File;
use std::future::ready;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alluvium_export::Existing;
use alluvium_ingest::{FileKind, Format, Selection};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path as Key;
use object_store::{Error, GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode};

use super::{Cause, exists, failed};
use crate::failure::Failure;

/// Bytes of one request, which has a time limit.
const PART_BYTES: u64 = 8 * 1024 * 1024;
/// The most parts that S3 takes for one object.
const PARTS_MAX: u64 = 10_000;
const PARTS_IN_FLIGHT: usize = 2;
/// The most keys that are read to tell whether a folder has the metadata of a table.
const METADATA_KEYS_MAX: usize = 10_000;
const WILDCARDS: [char; 3] = ['*', '?', '['];

pub(crate) struct Objects {
    store: Arc<dyn ObjectStore>,
    /// `s3://BUCKET`
    bucket: String,
    key: Key,
    is_folder: bool,
}

impl Objects {
    /// Parses `BUCKET/KEY`.
    pub(super) fn new(location: &str) -> Result<Self, Failure> {
        let (bucket, key) = location.split_once('/').unwrap_or((location, ""));
        // Other programs take keys before the bucket or in a query. A lone `?` is a wildcard.
        let has_query =
            key.split('?').skip(1).any(|it| it.split('/').take(1).any(|it| it.contains('=')));
        if bucket.contains([':', '@']) || has_query {
            return Err(Failure::usage(
                "an s3:// URL must not have credentials, a port or a query",
            )
            .with_hint("set the AWS environment variables"));
        }
        let (bucket, is_folder) = (format!("s3://{bucket}"), key.is_empty() || key.ends_with('/'));
        let store = alluvium_engine::open_s3(&bucket, alluvium_engine::variables());
        let store = store.map_err(|error| Failure::usage(error.to_string()))?;
        let key = Key::parse(key).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(Self { store, bucket, key, is_folder })
    }

    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.bucket, self.key)
    }

    /// Returns the files to load, sorted by key, and the object of each.
    pub(crate) async fn find(
        &self,
        format: Option<Format>,
    ) -> Result<(Selection, Vec<ObjectMeta>), Failure> {
        let listed = alluvium_engine::with_complete_listings(self.list()).await;
        let listed = listed.map_err(|error| failed("read", &self.name(), error))?;
        let by_key: BTreeMap<&str, _> =
            listed.iter().map(|it| (it.location.as_ref(), it)).collect();
        // Consoles create an empty object for each folder.
        let is_parent = |key: &str| {
            by_key.keys().any(|it| it.strip_prefix(key).is_some_and(|rest| rest.starts_with('/')))
        };
        let is_marker = |key: &&str| {
            by_key[key].size == 0 && (Path::new(key).extension().is_none() || is_parent(key))
        };
        let keys = by_key.keys().copied().filter(|key| !is_marker(key));
        let found = alluvium_ingest::list_objects(&self.bucket, self.key.as_ref(), keys)?;
        let (mut selection, mut objects) = (Selection::default(), Vec::new());
        for listed in found {
            let object = by_key[listed.key];
            let kind = match listed.kind {
                Some(kind) => kind,
                None => self.kind_of(object, format).await?,
            };
            match kind {
                FileKind::Data => {
                    selection.files.push(listed.file);
                    objects.push(object.clone());
                }
                FileKind::Unknown => selection.skipped.push(listed.file.name()),
                FileKind::Other => {}
            }
        }
        Ok((selection.require_files(self.name())?, objects))
    }

    async fn kind_of(
        &self,
        object: &ObjectMeta,
        format: Option<Format>,
    ) -> Result<FileKind, Failure> {
        if object.size == 0 {
            return Ok(FileKind::Other);
        }
        let range = 0..object.size.min(FileKind::START_BYTES);
        let name = format!("{}/{}", self.bucket, object.location);
        let start = self.store.get_range(&object.location, range).await;
        let start = start.map_err(|error| failed("read", &name, error))?;
        Ok(FileKind::of(Path::new(&name), &start, format))
    }

    /// A single object needs no permission to list.
    async fn list(&self) -> Result<Vec<ObjectMeta>, Error> {
        if !self.is_folder {
            match self.store.head(&self.key).await {
                Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => {}
                found => return found.map(|object| vec![object]),
            }
        }
        let prefix: Key =
            self.key.parts().take_while(|it| !it.as_ref().contains(WILDCARDS)).collect();
        let mut listed: Vec<_> = self.store.list(Some(&prefix)).try_collect().await?;
        for folder in alluvium_ingest::metadata_folders_above(prefix.as_ref()) {
            let Ok(folder) = Key::parse(folder) else { continue };
            // The credentials need not permit a listing outside the prefix.
            let keys = self.store.list(Some(&folder)).take_while(|it| ready(it.is_ok()));
            listed.extend(keys.take(METADATA_KEYS_MAX).try_collect::<Vec<_>>().await?);
        }
        Ok(listed)
    }

    /// Copies an object, and fails if it has changed since it was found.
    pub(crate) async fn download(
        &self,
        object: &ObjectMeta,
        mut copy: File,
    ) -> Result<(), Failure> {
        let part = |number: u64| async move {
            let range = number * PART_BYTES..object.size.min((number + 1) * PART_BYTES);
            let options = GetOptions {
                if_match: object.e_tag.clone(),
                range: Some(range.into()),
                ..GetOptions::default()
            };
            self.store.get_opts(&object.location, options).await?.bytes().await
        };
        let name = format!("{}/{}", self.bucket, object.location);
        let mut parts =
            stream::iter(0..object.size.div_ceil(PART_BYTES)).map(part).buffered(PARTS_IN_FLIGHT);
        while let Some(bytes) =
            parts.try_next().await.map_err(|it| failed("download", &name, it))?
        {
            copy.write_all(&bytes).map_err(|error| failed("download", &name, error))?;
        }
        Ok(())
    }

    pub(super) async fn check_file(&self, existing: Existing) -> Result<(), Failure> {
        if self.is_folder {
            return Err(Failure::usage(format!("{} is a folder; add a file name", self.name())));
        }
        self.check_key(&self.key, existing).await
    }

    async fn check_key(&self, key: &Key, existing: Existing) -> Result<(), Failure> {
        if existing == Existing::Replace {
            return Ok(());
        }
        match self.store.head(key).await {
            Ok(_) => Err(exists(&self.name())),
            Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed("check for", &self.name(), error)),
        }
    }

    /// S3 cannot replace several objects atomically, so a Lance dataset needs an empty folder.
    pub(super) async fn check_folder(&self) -> Result<(), Failure> {
        let first = self.store.list(Some(&self.key)).try_next().await;
        match first.map_err(|error| failed("list", &self.name(), error))? {
            Some(_) => {
                Err(exists(&self.name()).with_hint("a Lance dataset on S3 needs a new folder"))
            }
            None => Ok(()),
        }
    }

    pub(super) async fn upload(&self, path: &Path, existing: Existing) -> Result<(), Failure> {
        let uploaded = async {
            if !path.is_dir() {
                return self.put(path, &self.key, existing).await;
            }
            // The manifest makes the dataset visible, so it comes last.
            let mut files = files_below(path)?;
            files.sort_by_key(|file| file.starts_with(path.join("_versions")));
            for file in files {
                let key =
                    Key::parse(format!("{}/{}", self.key, file.strip_prefix(path)?.display()))?;
                self.put(&file, &key, Existing::Refuse).await?;
            }
            Ok(())
        };
        uploaded.await.map_err(|cause| failed("upload", &self.name(), cause))
    }

    /// A put that is repeated after a lost response finds its own object.
    async fn has_content(&self, key: &Key, bytes: &[u8]) -> bool {
        let Ok(found) = self.store.get(key).await else { return false };
        found.meta.size == bytes.len() as u64 && found.bytes().await.is_ok_and(|it| it == bytes)
    }

    async fn put(&self, path: &Path, key: &Key, existing: Existing) -> Result<(), Cause> {
        let (file, size) = (File::open(path)?, path.metadata()?.len());
        let part_bytes = PART_BYTES.max(size.div_ceil(PARTS_MAX));
        let read_part = || {
            let mut bytes = Vec::new();
            (&file).take(part_bytes).read_to_end(&mut bytes).map(|_| bytes)
        };
        if size <= part_bytes {
            let mode =
                if existing == Existing::Refuse { PutMode::Create } else { PutMode::Overwrite };
            let bytes = read_part()?;
            return match self.store.put_opts(key, bytes.clone().into(), mode.into()).await {
                Err(Error::AlreadyExists { .. }) if self.has_content(key, &bytes).await => Ok(()),
                put => Ok(put.map(drop)?),
            };
        }
        let mut upload = self.store.put_multipart(key).await?;
        let sent = async {
            for _ in 0..size.div_ceil(part_bytes) {
                upload.put_part(read_part()?.into()).await?;
            }
            self.check_key(key, existing).await?;
            Ok(upload.complete().await.map(drop)?)
        };
        let sent: Result<(), Cause> = sent.await;
        if sent.is_err() {
            // Stores charge for the parts. The caller needs the first error.
            drop(upload.abort().await);
        }
        sent
    }
}

fn files_below(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = path.read_dir()?.map(|entry| files_below(&entry?.path()));
    Ok(entries.collect::<io::Result<Vec<_>>>()?.concat())
}
