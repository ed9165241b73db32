//! The manifest of one version: Lance's own encoding, behind a header with a checksum.
//!
//! Lance finds the parts of a manifest by their offsets, so its readers skip the header, and the
//! second index section that also lists the private segments (ADR 0085).

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;

use alluvium_materialize::lance::backend::{LanceError, Twin};
use alluvium_materialize::lance::index::is_private_label;
use alluvium_storage::layout::lance::{LanceTableName, TwinName};
use alluvium_types::{FileId, LogIndex, SchemaVersion};
use bytes::Bytes;
use lance_core::datatypes::Schema;
use lance_file::format::{MAGIC, MAJOR_VERSION, MINOR_VERSION};
use lance_io::object_store::ObjectStore;
use lance_io::traits::{WriteExt as _, Writer};
use lance_object_store::ObjectStoreExt as _;
use lance_table::feature_flags::apply_feature_flags;
use lance_table::format::{DataFile, DataStorageFormat, Fragment, IndexMetadata, Manifest, pb};
use lance_table::io::commit::{ManifestLocation, ManifestNamingScheme};
use lance_table::io::manifest::{read_manifest, read_manifest_indexes, write_manifest};
use object_store::path::Path;
use tokio::io::AsyncWriteExt as _;
use uuid::Uuid;

use crate::store::checksum::{HEADER_BYTES, with_header};
use crate::store::lance_path;
use crate::twin::name_of;
use crate::twin::recipe::FILE_VERSION;

/// The newest format of a manifest. Format 2 adds the second index section and the search efforts.
/// The engine builds segments that need it only from cluster format 14 on.
const FORMAT: u32 = 2;
/// Absent in format 1, and in the manifests of format 2 that release 9db9ac46 wrote.
const FORMAT_KEY: &str = "alluvium.manifest_format";
const LOG_INDEX_KEY: &str = "alluvium.log_index";
const SCHEMA_VERSION_KEY: &str = "alluvium.schema_version";
/// The offset of the index section with all segments, if some are private.
const INDEX_SECTION_KEY: &str = "alluvium.index_section";
/// Followed by the UUID of a segment.
const EFFORT_KEY: &str = "alluvium.effort.";
/// A writer feature that Lance does not know, so that it refuses to append to the table. The next
/// commit would discard such rows.
const READ_ONLY_FLAG: u64 = 1 << 62;

/// A version that is about to be committed.
pub(super) struct Draft {
    pub(super) log_index: LogIndex,
    pub(super) schema_version: SchemaVersion,
    pub(super) schema: Schema,
    /// In the order of their ids.
    pub(super) fragments: Vec<Fragment>,
    pub(super) max_fragment_id: Option<u32>,
    pub(super) indices: Vec<IndexMetadata>,
    /// The search effort of each measured segment.
    pub(super) efforts: BTreeMap<Uuid, u32>,
    pub(super) timestamp_ms: u64,
}

/// A manifest that matched its checksum.
#[derive(Debug)]
pub(super) struct StoredManifest {
    pub(super) manifest: Manifest,
    pub(super) location: ManifestLocation,
    /// It has the checksum, and so identifies the content.
    pub(super) header: Vec<u8>,
    pub(super) log_index: LogIndex,
    pub(super) schema_version: SchemaVersion,
    /// The twin of each fragment.
    twins: Vec<Twin>,
    pub(super) indices: Vec<IndexMetadata>,
    /// The search effort of each measured segment.
    pub(super) efforts: BTreeMap<Uuid, u32>,
}

/// An object that a version needs. Its digest file is implied.
pub(super) struct Needed {
    pub(super) key: Path,
    /// Its size, where the manifest records it.
    pub(super) bytes: Option<u64>,
    pub(super) file: Option<FileId>,
}

impl Draft {
    pub(super) async fn encode(self, version: u64, key: &Path) -> lance::Result<Bytes> {
        let (fragments, format) = (Arc::new(self.fragments), DataStorageFormat::new(FILE_VERSION));
        let mut manifest = Manifest::new(self.schema, fragments, format, Default::default());
        manifest.version = version;
        manifest.max_fragment_id = self.max_fragment_id;
        manifest.update_max_fragment_id();
        manifest.set_timestamp(u128::from(self.timestamp_ms) * 1_000_000);
        manifest.table_metadata.extend([
            (LOG_INDEX_KEY.to_owned(), self.log_index.0.to_string()),
            (SCHEMA_VERSION_KEY.to_owned(), self.schema_version.0.to_string()),
        ]);
        let has_private = self.indices.iter().any(|segment| is_private_label(&segment.name));
        if has_private || !self.efforts.is_empty() {
            manifest.table_metadata.insert(FORMAT_KEY.to_owned(), FORMAT.to_string());
        }
        for (id, effort) in self.efforts {
            manifest.table_metadata.insert(format!("{EFFORT_KEY}{id}"), effort.to_string());
        }
        let (has_stable_row_ids, has_no_transaction_file) = (false, true);
        apply_feature_flags(&mut manifest, has_stable_row_ids, has_no_transaction_file)?;
        manifest.writer_feature_flags |= READ_ONLY_FLAG;

        let (memory, key) = (ObjectStore::memory(), &lance_path(key));
        let mut writer = memory.create(key).await?;
        writer.write_all(&[0; HEADER_BYTES]).await?;
        let mut indices = self.indices;
        if has_private {
            let all = pb::IndexSection { indices: indices.iter().map(Into::into).collect() };
            let offset = writer.write_protobuf(&all).await?;
            manifest.table_metadata.insert(INDEX_SECTION_KEY.to_owned(), offset.to_string());
            indices.retain(|segment| !is_private_label(&segment.name));
        }
        let indices = (!indices.is_empty()).then_some(indices);
        let position = write_manifest(writer.as_mut(), &mut manifest, indices, None).await?;
        writer.write_magics(position, MAJOR_VERSION, MINOR_VERSION, MAGIC).await?;
        Writer::shutdown(writer.as_mut()).await?;
        Ok(with_header(memory.read_one_all(key).await?.to_vec()))
    }
}

impl StoredManifest {
    /// Decodes an object that matched its header; `None` if it is not what we write under `key`.
    pub(super) async fn decode(
        version: u64,
        key: &Path,
        object: Bytes,
    ) -> Result<Option<Self>, LanceError> {
        let Some(header) = object.get(..HEADER_BYTES).map(<[u8]>::to_vec) else { return Ok(None) };
        let key = &lance_path(key);
        let (path, size) = (key.clone(), Some(object.len() as u64));
        let naming_scheme = ManifestNamingScheme::V2;
        let location =
            ManifestLocation { version, path, size, naming_scheme, e_tag: None, identity: None };
        let memory = ObjectStore::memory();
        let read = async {
            memory.inner.put(key, object.into()).await.ok()?;
            read_manifest(&memory, key, size).await.ok()
        };
        let Some(manifest) = read.await else { return Ok(None) };
        match manifest.table_metadata.get(FORMAT_KEY).map_or(Ok(1), |it| it.parse::<u32>()) {
            Ok(1..=FORMAT) => Ok(Self::from_manifest(manifest, location, header, &memory).await),
            Ok(0) | Err(_) => Ok(None),
            Ok(found) => {
                Err(LanceError::NewerManifest { key: key.to_string(), found, supported: FORMAT })
            }
        }
    }

    /// `memory` has the object at `location`.
    async fn from_manifest(
        mut manifest: Manifest,
        location: ManifestLocation,
        header: Vec<u8>,
        memory: &ObjectStore,
    ) -> Option<Self> {
        if manifest.version != location.version {
            return None;
        }
        if let Some(offset) = manifest.table_metadata.get(INDEX_SECTION_KEY) {
            manifest.index_section = Some(offset.parse().ok()?);
        }
        let indices = read_manifest_indexes(memory, &location, &manifest).await.ok()?;
        let metadata = &manifest.table_metadata;
        let log_index = LogIndex(metadata.get(LOG_INDEX_KEY)?.parse().ok()?);
        let schema_version = SchemaVersion(metadata.get(SCHEMA_VERSION_KEY)?.parse().ok()?);
        let effort = |IndexMetadata { uuid, .. }: &IndexMetadata| {
            Some((*uuid, metadata.get(&format!("{EFFORT_KEY}{uuid}"))?.parse().ok()?))
        };
        let efforts = indices.iter().filter_map(effort).collect();
        let twins = manifest.fragments.iter().map(twin_of).collect::<Option<_>>()?;
        Some(Self {
            manifest,
            location,
            header,
            log_index,
            schema_version,
            twins,
            indices,
            efforts,
        })
    }

    pub(super) fn version(&self) -> u64 {
        self.manifest.version
    }

    pub(super) fn fragments(&self) -> impl Iterator<Item = (&Twin, &Fragment)> {
        self.twins.iter().zip(self.manifest.fragments.iter())
    }

    /// Returns the objects that this version needs, besides its manifest.
    pub(super) fn needed(&self, name: &LanceTableName) -> Vec<Needed> {
        let mut needed = Vec::new();
        for (twin, fragment) in self.fragments() {
            let file = Some(twin.file);
            needed.push(Needed { key: name.twin(name_of(twin)), bytes: Some(twin.bytes), file });
            needed.extend(deletion_key(name, fragment).map(|key| Needed {
                key,
                bytes: None,
                file,
            }));
        }
        needed.extend(self.indices.iter().flat_map(|segment| index_files(name, segment)));
        needed
    }
}

pub(super) fn deletion_key(name: &LanceTableName, fragment: &Fragment) -> Option<Path> {
    let file = fragment.deletion_file.as_ref()?;
    Some(name.deletion_file(fragment.id, file.read_version, file.id))
}

pub(super) fn index_files(name: &LanceTableName, segment: &IndexMetadata) -> Vec<Needed> {
    let files = segment.files.iter().flatten();
    let key = |path| name.index_file(segment.uuid, path);
    files.map(|it| Needed { key: key(&it.path), bytes: Some(it.size_bytes), file: None }).collect()
}

pub(super) fn new_fragment(id: u64, twin: &Twin, schema: &Schema) -> Fragment {
    let (fields, columns) = lance_file::versions::data_file_columns(FILE_VERSION, schema);
    let (path, bytes) = (name_of(twin).file_name(), NonZero::new(twin.bytes));
    let files = vec![DataFile::new(path, fields, columns, FILE_VERSION, bytes, None)];
    Fragment { files, physical_rows: usize::try_from(twin.rows).ok(), ..Fragment::new(id) }
}

fn twin_of(fragment: &Fragment) -> Option<Twin> {
    let [data_file] = fragment.files.as_slice() else { return None };
    let TwinName { file, schema_version, nonce } = TwinName::parse(&data_file.path)?;
    let (rows, bytes) = (fragment.physical_rows? as u64, data_file.file_size_bytes.get()?.get());
    Some(Twin {
        file: FileId(file),
        schema_version: SchemaVersion(schema_version),
        nonce,
        rows,
        bytes,
    })
}
