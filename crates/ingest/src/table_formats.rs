//! Recognizes the folders of table formats. They keep the files of deleted and replaced rows beside
//! the current ones, and only their metadata tells these apart.

use std::path::{Path, PathBuf};

use crate::Error;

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

/// Fails if a local folder is a partition of a table, or its `data` folder.
pub(crate) fn refuse_partition(folder: &Path) -> Result<(), Error> {
    let folder = resolved(folder);
    let is_inner = |it: &&Path| {
        it.file_name().is_some_and(|name| name == "data" || name.to_string_lossy().contains('='))
    };
    for parent in folder.ancestors().take_while(is_inner).filter_map(Path::parent) {
        let folders = [parent.to_owned(), parent.join("metadata"), parent.join("snapshot")];
        // A folder above the one to load need not be readable.
        let entries = folders.into_iter().filter_map(|it| it.read_dir().ok()).flatten().flatten();
        for entry in entries {
            refuse_metadata(&entry.path())?;
        }
    }
    Ok(())
}

/// Fails if a local path is anywhere in a Hudi table. Its partitions can have any names, and each
/// update leaves a full copy of a file, so a pattern is no way to read it either.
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
