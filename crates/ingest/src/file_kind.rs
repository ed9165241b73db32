//! Which files of a folder are data: by their names, and else by their first bytes.

use std::path::Path;

use crate::Format;
use crate::source::{by_extension, by_magic, extension_of};

/// The extensions of files whose content tells their format.
const BY_CONTENT: [&str; 8] = ["json", "jsonl", "ndjson", "xlsx", "xlsm", "xlsb", "xls", "ods"];
/// Other extensions that Parquet and Arrow files get. Those with a digit, as in `.c000`, count too.
const COLUMNAR: [&str; 6] = ["parq", "pqt", "snappy", "lz4", "bin", "dat"];
/// The extensions and names of the files that accompany data.
const OTHER_EXTENSIONS: [&str; 22] = [
    "crc", "md5", "sha1", "sha256", "metadata", "md", "rst", "html", "pdf", "doc", "docx", "png",
    "jpg", "jpeg", "svg", "py", "ipynb", "sh", "sql", "yaml", "yml", "toml",
];
const OTHER_NAMES: [&str; 7] =
    ["readme", "license", "licence", "notice", "notes", "changelog", "thumbs"];

/// The starts of the names of the folders in which writers keep unfinished files and metadata.
const WORK_FOLDERS: [&str; 10] = [
    "_temp",
    "_tmp",
    "_spark_metadata",
    "_impala_insert_staging",
    "_logs",
    "_checkpoint",
    "_symlink_format_manifest",
    "_delta_log",
    "__macosx",
    "__pycache__",
];

/// What a file in a folder is to a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// It is loaded.
    Data,
    /// It is not loaded but may have rows, so the user must be told.
    Unknown,
    /// It has no rows.
    Other,
}

impl FileKind {
    /// The bytes that [`FileKind::of`] needs from the start of a file.
    pub const START_BYTES: u64 = 8;

    /// Returns the kind of a file whose name does not mark it as data. `format` is the one that the
    /// user specified.
    #[must_use]
    pub fn of(path: &Path, start: &[u8], format: Option<Format>) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let (mut parts, extension) = (name.split('.'), extension_of(path));
        let stem = parts.next().unwrap_or_default();
        // As `a.parquet.bak` or `_a.parquet`, which may repeat the rows of another file.
        let is_set_aside = is_hidden(path) || name.ends_with('~') || parts.any(is_data_extension);
        let is_plain = extension.is_empty() || extension.contains(|it: char| it.is_ascii_digit());
        let is_text = matches!(format, Some(Format::Csv | Format::Ndjson | Format::Json));
        let may_be_columnar = is_plain || COLUMNAR.contains(&&*extension);
        if by_magic(start).is_some() {
            if may_be_columnar && !is_set_aside { Self::Data } else { Self::Unknown }
        } else if start.is_empty()
            || OTHER_EXTENSIONS.contains(&&*extension)
            || (OTHER_NAMES.contains(&stem) && matches!(&*extension, "" | "txt" | "db"))
        {
            Self::Other
        } else if is_text && extension.is_empty() && !is_set_aside {
            Self::Data
        } else {
            Self::Unknown
        }
    }
}

fn is_data_extension(extension: &str) -> bool {
    BY_CONTENT.contains(&extension) || by_extension(extension).is_some()
}

/// Returns whether the name of a file is enough to load it.
pub(crate) fn is_named_as_data(path: &Path) -> bool {
    !is_hidden(path) && is_data_extension(&extension_of(path))
}

/// Returns whether a file is left out without a message. A name such as `_2025.csv` is not.
pub(crate) fn is_ignored_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    is_hidden(path) && !(name.starts_with('_') && by_extension(&extension_of(path)).is_some())
}

/// Returns whether a folder is left out without a message. A name such as `_2023` is not.
pub(crate) fn is_ignored_folder(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    is_hidden(path)
        && (!name.starts_with('_') || WORK_FOLDERS.iter().any(|it| name.starts_with(it)))
}

/// Returns the kind of a file in a folder such as `_2023`, which is never loaded.
pub(crate) fn kind_in_hidden_folder(path: &Path) -> FileKind {
    match FileKind::of(path, b"?", None) {
        FileKind::Data | FileKind::Unknown => FileKind::Unknown,
        FileKind::Other => FileKind::Other,
    }
}

/// Spark's `_SUCCESS` and `.crc` files are hidden, but not a partition such as `_day=1`.
pub(crate) fn is_hidden(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // Excel keeps the lock file `~$name` beside an open workbook.
    name.starts_with('.')
        || name.starts_with("~$")
        || (name.starts_with('_') && !name.contains('='))
}
