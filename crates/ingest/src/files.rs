//! Expands paths, glob patterns and folders into files, with their Hive partition values.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use crate::source::{by_extension, extension_of};
use crate::{Error, Source};

/// What Hive writes for a NULL partition value.
const HIVE_NULL: &str = "__HIVE_DEFAULT_PARTITION__";
/// The extensions of files whose content tells their format.
const BY_CONTENT: [&str; 8] = ["json", "jsonl", "ndjson", "xlsx", "xlsm", "xlsb", "xls", "ods"];
/// The deepest folder that is searched, which also ends a cycle of links.
const DEPTH_MAX: usize = 32;

/// A file to load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataFile {
    /// The file.
    pub source: Source,
    /// The name of the pipe or URL that `source` is a temporary copy of.
    pub origin: Option<String>,
    pub(crate) partitions: Vec<Partition>,
}

/// A folder named `column=value`, which gives that value to the rows below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) column: String,
    pub(crate) value: Option<String>,
    /// Whether the table must have the column: the folder is inside one that is loaded.
    pub(crate) is_required: bool,
}

impl DataFile {
    /// Returns the name by which the user knows it.
    #[must_use]
    pub fn name(&self) -> String {
        self.origin.clone().unwrap_or_else(|| self.source.name())
    }
}

impl From<Source> for DataFile {
    fn from(source: Source) -> Self {
        Self { source, origin: None, partitions: Vec::new() }
    }
}

/// Returns the files that the paths stand for, each once. Those of a folder or pattern are sorted.
///
/// In a folder, names that start with `.` or `_` are ignored, and so are files without the
/// extension of a known format.
///
/// # Errors
/// If a path has no file, or a folder cannot be read or is a Delta Lake table.
pub fn find_files(paths: &[PathBuf]) -> Result<Vec<DataFile>, Error> {
    let (mut files, mut seen) = (Vec::new(), BTreeSet::new());
    for path in paths {
        let mut found = Vec::new();
        for root in matches_of(path)? {
            let mut below = Vec::new();
            match root.is_dir() {
                true => walk(&root, 0, &mut below)?,
                false => below.push(root.clone()),
            }
            found.extend(below.into_iter().map(|file| (root.components().count(), file)));
        }
        if found.is_empty() {
            return Err(Error::NoFiles { name: path.display().to_string() });
        }
        for (root_depth, file) in found {
            if seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())) {
                let partitions = partitions_of(&file, root_depth);
                files.push(DataFile { source: Source::at(file), origin: None, partitions });
            }
        }
    }
    Ok(files)
}

/// As [`find_files`], for a key, folder or pattern among the `keys` of the object store at `url`.
/// Returns each key with its file, whose source the caller replaces with a copy.
///
/// # Errors
/// If there is no such file, or a folder is a Delta Lake table.
pub fn find_objects<'a>(
    url: &str,
    wanted: &str,
    keys: impl IntoIterator<Item = &'a str>,
) -> Result<Vec<(&'a str, DataFile)>, Error> {
    let (pattern, mut files) = (glob::Pattern::new(wanted).ok(), Vec::new());
    let options =
        glob::MatchOptions { require_literal_separator: true, ..glob::MatchOptions::new() };
    let is_match =
        |path: &Path| pattern.as_ref().is_some_and(|it| it.matches_path_with(path, options));
    let is_named = |path: &&Path| Path::new(wanted).starts_with(path);
    for key in keys {
        let path = Path::new(key);
        let roots = path.ancestors().filter(|it| *it == Path::new(wanted) || is_match(it));
        let Some(root) = roots.last() else { continue };
        let mut unnamed = path.ancestors().take_while(|it| !is_named(it));
        if let Some(table) =
            unnamed.clone().find(|it| it.ends_with("_delta_log")).and_then(Path::parent)
        {
            return Err(Error::DeltaTable { name: format!("{url}/{}", table.display()) });
        }
        if !unnamed.any(is_hidden) && (root == path || is_data(path)) {
            let (origin, partitions) =
                (Some(format!("{url}/{key}")), partitions_of(path, root.components().count()));
            files.push((key, DataFile { source: Source::at(path), origin, partitions }));
        }
    }
    match files.is_empty() {
        true => Err(Error::NoFiles { name: format!("{url}/{wanted}") }),
        false => Ok(files),
    }
}

fn matches_of(path: &Path) -> Result<Vec<PathBuf>, Error> {
    let pattern = path.to_str().filter(|text| text.contains(['*', '?', '[']) && !path.exists());
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..Default::default() };
    let options = glob::MatchOptions { case_sensitive: true, ..options };
    let Some(Ok(matches)) = pattern.map(|pattern| glob::glob_with(pattern, options)) else {
        return Ok(vec![path.to_owned()]);
    };
    let failed = |error: glob::GlobError| {
        let name = error.path().display().to_string();
        Error::Open { name, source: error.into() }
    };
    let matches = matches.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    Ok(matches.into_iter().filter(|found| !is_hidden(found)).collect())
}

fn walk(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Error> {
    // Its folder also has the files of deleted and replaced rows.
    if folder.join("_delta_log").is_dir() {
        return Err(Error::DeltaTable { name: folder.display().to_string() });
    }
    if DEPTH_MAX < depth {
        return Err(open_error(folder, io::Error::other("folders are nested too deeply")));
    }
    let entries = folder.read_dir().and_then(|entries| {
        entries.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()
    });
    for path in entries.map_err(|error| open_error(folder, error))? {
        match path.is_dir() {
            _ if is_hidden(&path) => {}
            true => walk(&path, depth + 1, files)?,
            false => files.extend(is_data(&path).then_some(path)),
        }
    }
    Ok(())
}

fn is_data(path: &Path) -> bool {
    let extension = extension_of(path);
    BY_CONTENT.contains(&&*extension) || by_extension(&extension).is_some()
}

/// Spark's `_SUCCESS` and `.crc` files are hidden, but not a partition such as `_day=1`.
fn is_hidden(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // Excel keeps the lock file `~$name` beside an open workbook.
    name.starts_with('.')
        || name.starts_with("~$")
        || (name.starts_with('_') && !name.contains('='))
}

fn partitions_of(file: &Path, root_depth: usize) -> Vec<Partition> {
    let decode =
        |text| percent_encoding::percent_decode_str(text).decode_utf8().ok().map(String::from);
    let folders = file.parent().into_iter().flat_map(Path::components).enumerate();
    let partitions = folders.filter_map(|(depth, folder)| {
        let (column, value) = folder.as_os_str().to_str()?.split_once('=')?;
        let (column, value) = (decode(column).filter(|it| !it.is_empty())?, decode(value)?);
        let value = Some(value).filter(|value| !value.is_empty() && value != HIVE_NULL);
        Some(Partition { column, value, is_required: root_depth <= depth })
    });
    partitions.collect()
}

fn open_error(path: &Path, source: io::Error) -> Error {
    Error::Open { name: path.display().to_string(), source }
}
