//! Recognizes the folders of table formats. They keep the files of deleted and replaced rows beside
//! the current ones, and only their metadata tells these apart.

use std::collections::BTreeSet;
use std::iter::once;
use std::path::{Path, PathBuf};

use crate::Error;
use crate::file_kind::is_named_as_data;
use crate::source::extension_of;

/// The folders of a table in which [`TableFormat::of_metadata`] finds something.
const METADATA_FOLDERS: [&str; 4] = ["_delta_log", ".hoodie", "metadata", "snapshot"];

/// A format whose folders are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableFormat {
    DeltaLake,
    Hudi,
    Iceberg,
    Paimon,
}

impl TableFormat {
    /// Returns the format and the folder of the table whose metadata has this path.
    pub(crate) fn of_metadata(path: &Path) -> Option<(Self, &Path)> {
        let (name, parent) = (path.file_name()?.to_str()?, path.parent()?);
        let is_snapshot =
            || name.strip_prefix("snapshot-").is_some_and(|it| it.parse::<u64>().is_ok());
        if name == "_delta_log" {
            Some((Self::DeltaLake, parent))
        } else if name == ".hoodie" || name.starts_with(".hoodie_partition_metadata") {
            Some((Self::Hudi, parent))
        } else if parent.ends_with("metadata") && name.contains(".metadata.json") {
            Some((Self::Iceberg, parent.parent()?))
        } else if parent.ends_with("snapshot") && is_snapshot() {
            Some((Self::Paimon, parent.parent()?))
        } else {
            None
        }
    }

    pub(crate) fn refusal(self, name: String) -> Error {
        let format = match self {
            Self::DeltaLake => return Error::DeltaTable { name },
            Self::Hudi => "Hudi",
            Self::Iceberg => "Iceberg",
            Self::Paimon => "Paimon",
        };
        Error::TableFolder { name, format }
    }
}

/// Fails if a local path is the metadata of a table.
pub(crate) fn refuse_metadata(path: &Path) -> Result<(), Error> {
    match TableFormat::of_metadata(path) {
        Some((format, table)) => Err(format.refusal(table.display().to_string())),
        None => Ok(()),
    }
}

/// Returns a folder and those above it that could be a table with data files in that folder.
pub(crate) fn possible_tables(folder: &Path) -> impl Iterator<Item = &Path> {
    let is_inner = |folder: &&Path| {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        // Delta Lake can use random prefixes of two characters instead of partition folders.
        let is_prefix = name.len() == 2 && name.chars().all(|it| it.is_ascii_alphanumeric());
        is_prefix || name.contains('=') || name.starts_with("bucket-") || name == "_change_data"
    };
    // Below its `data` folder, Iceberg can have any layout.
    let data = folder.ancestors().filter(|it| it.ends_with("data"));
    let inner = folder.ancestors().take_while(is_inner);
    once(folder).chain(inner.chain(data).filter_map(Path::parent))
}

/// Returns whether a file could be a data file of a table, unlike a CSV file that lies among those.
pub(crate) fn may_be_table_file(path: &Path) -> bool {
    !is_named_as_data(path) || extension_of(path) == "parquet"
}

/// Returns the folders outside a folder of an object store that [`list_objects`] also needs the keys
/// of: those with the metadata of a table that the folder may be a part of.
///
/// [`list_objects`]: crate::list_objects
#[must_use]
pub fn metadata_folders_above(folder: &str) -> BTreeSet<String> {
    let tables = possible_tables(Path::new(folder)).skip(1);
    let folders = tables.flat_map(|table| METADATA_FOLDERS.map(|name| table.join(name)));
    folders.map(|it| it.display().to_string()).collect()
}

/// Fails if a local folder is a table, or has data files of one.
pub(crate) fn refuse_part(folder: &Path) -> Result<(), Error> {
    for table in possible_tables(&resolved(&Path::new(".").join(folder))) {
        for folder in METADATA_FOLDERS.map(|it| table.join(it)).iter().filter(|it| it.is_dir()) {
            refuse_metadata(folder)?;
            // A folder above the one to load need not be readable.
            let mut entries = folder.read_dir().into_iter().flatten().flatten();
            entries.try_for_each(|entry| refuse_metadata(&entry.path()))?;
        }
    }
    Ok(())
}

/// Fails if a local path is anywhere in a Hudi table. Its partitions can have any names.
pub(crate) fn refuse_hudi(path: &Path) -> Result<(), Error> {
    let is_table = |folder: &&Path| {
        [".hoodie", ".hoodie_partition_metadata"].iter().any(|name| folder.join(name).exists())
    };
    match resolved(path).ancestors().filter(is_table).last() {
        Some(table) => Err(TableFormat::Hudi.refusal(table.display().to_string())),
        None => Ok(()),
    }
}

pub(crate) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}
