//! Expands paths, glob patterns and folders into files, with their Hive partition values.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use crate::error::first_of;
use crate::file_kind::{
    FileKind, is_hidden, is_ignored_file, is_ignored_folder, is_named_as_data,
    kind_in_hidden_folder,
};
use crate::table_formats::{
    TableFormat, may_be_table_file, possible_tables, refuse_hudi, refuse_metadata, refuse_part,
    resolved,
};
use crate::{Error, Format, Input, Source};

/// What Hive writes for a NULL partition value.
const HIVE_NULL: &str = "__HIVE_DEFAULT_PARTITION__";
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

/// The files of a load, and those of its folders that it leaves out although they may have rows.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Selection {
    /// The files to load.
    pub files: Vec<DataFile>,
    /// The names of the files of [`FileKind::Unknown`].
    pub skipped: Vec<String>,
}

impl Selection {
    /// Returns the message for the user, if files were skipped.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let names = first_of(&self.skipped);
        (!names.is_empty())
            .then(|| format!("skipped files that are not recognized as data: {names}"))
    }

    /// Fails for a `path` that has no file to load.
    ///
    /// # Errors
    /// `NoFiles`, or `Unrecognized` if some were skipped.
    pub fn require_files(self, path: String) -> Result<Self, Error> {
        match (self.files.is_empty(), self.skipped.is_empty()) {
            (false, _) => Ok(self),
            (true, true) => Err(Error::NoFiles { name: path }),
            (true, false) => Err(Error::Unrecognized { names: self.skipped }),
        }
    }
}

/// An object that a key, folder or pattern stands for.
#[derive(Debug)]
#[non_exhaustive]
pub struct ListedObject<'a> {
    /// Its key.
    pub key: &'a str,
    /// Its file, whose source the caller replaces with a copy.
    pub file: DataFile,
    /// Its kind, if its key is enough to tell. Otherwise [`FileKind::of`] decides.
    pub kind: Option<FileKind>,
}

/// Returns the files that the paths stand for, each once. Those of a folder or pattern are sorted.
///
/// In a folder, names that start with `.` or `_` are not loaded, and [`FileKind::of`] decides about
/// files without the extension of a known format. `format` is the one that the user specified.
///
/// # Errors
/// If a path has no file, or a folder cannot be read or belongs to a table format.
pub fn select_files(paths: &[PathBuf], format: Option<Format>) -> Result<Selection, Error> {
    let (mut all, mut seen, mut skipped) = (Selection::default(), BTreeSet::new(), BTreeMap::new());
    for path in paths {
        let found = select_at(path, format)?.require_files(path.display().to_string())?;
        all.files.extend(found.files.into_iter().filter(|file| match &file.source.input {
            Input::Path(path) => seen.insert(resolved(path)),
            Input::Stdin | Input::Received(_) => seen.insert(path.clone()),
        }));
        skipped.extend(found.skipped.into_iter().map(|name| (resolved(Path::new(&name)), name)));
    }
    // Another path may have named it.
    skipped.retain(|path, _| !seen.contains(path));
    all.skipped = skipped.into_values().collect();
    Ok(all)
}

/// As [`select_files`], without the names of the skipped files.
///
/// # Errors
/// As [`select_files`].
pub fn find_files(paths: &[PathBuf]) -> Result<Vec<DataFile>, Error> {
    Ok(select_files(paths, None)?.files)
}

fn select_at(path: &Path, format: Option<Format>) -> Result<Selection, Error> {
    let (mut found, mut checked) = (Selection::default(), BTreeSet::new());
    for root in matches_of(path)? {
        let (is_folder, mut below) = (root.is_dir(), Vec::new());
        if is_folder || root != path {
            refuse_hudi(&root)?;
        }
        if is_folder {
            refuse_part(&root)?;
            walk(&root, 0, &mut below)?;
        } else {
            let folder = root.parent().filter(|_| root != path && may_be_table_file(&root));
            folder.filter(|it| checked.insert(it.to_path_buf())).map_or(Ok(()), refuse_part)?;
            below.push(root.clone());
        }
        for file in below {
            let is_named = !is_folder && (root == path || !is_hidden(&file));
            let mut folders = file.ancestors().skip(1).take_while(|it| it.starts_with(&root));
            let kind = if folders.any(|it| it != path && is_hidden(it)) {
                kind_in_hidden_folder(&file)
            } else if is_named || is_named_as_data(&file) {
                FileKind::Data
            } else {
                kind_by_content(&file, format)
            };
            match kind {
                FileKind::Data => {
                    let partitions = partitions_of(&file, root.components().count());
                    found.files.push(DataFile {
                        source: Source::at(file),
                        origin: None,
                        partitions,
                    });
                }
                FileKind::Unknown => found.skipped.push(file.display().to_string()),
                FileKind::Other => {}
            }
        }
    }
    Ok(found)
}

fn kind_by_content(path: &Path, format: Option<Format>) -> FileKind {
    let mut start = Vec::new();
    // Opening a pipe would wait for its writer.
    let is_read = path.is_file()
        && File::open(path)
            .and_then(|file| file.take(FileKind::START_BYTES).read_to_end(&mut start))
            .is_ok();
    if is_read { FileKind::of(path, &start, format) } else { FileKind::Unknown }
}

/// As [`select_files`], for a key, folder or pattern among the `keys` of the object store at `url`.
///
/// # Errors
/// If a folder belongs to a table format.
pub fn list_objects<'a>(
    url: &str,
    wanted: &str,
    keys: impl IntoIterator<Item = &'a str>,
) -> Result<Vec<ListedObject<'a>>, Error> {
    let (pattern, mut objects) = (glob::Pattern::new(wanted).ok(), Vec::new());
    let options =
        glob::MatchOptions { require_literal_separator: true, ..glob::MatchOptions::new() };
    let is_match =
        |path: &Path| pattern.as_ref().is_some_and(|it| it.matches_path_with(path, options));
    let is_named = |path: &&Path| Path::new(wanted).starts_with(path);
    let refusal =
        |format: TableFormat, table: &Path| format.refusal(format!("{url}/{}", table.display()));
    let mut tables = BTreeMap::new();
    for key in keys {
        let path = Path::new(key);
        let unnamed = || path.ancestors().take_while(|it| !is_named(it));
        let table = unnamed().find_map(TableFormat::of_metadata);
        tables.extend(table.map(|(format, folder)| (folder, format)));
        let roots = path.ancestors().filter(|it| *it == Path::new(wanted) || is_match(it));
        let Some(root) = roots.last() else { continue };
        if let Some((format, table)) = table {
            return Err(refusal(format, table));
        }
        let is_explicit = is_named(&path);
        if is_explicit || !(is_ignored_file(path) || unnamed().skip(1).any(is_ignored_folder)) {
            let (origin, partitions) =
                (Some(format!("{url}/{key}")), partitions_of(path, root.components().count()));
            let is_data =
                is_explicit || is_named_as_data(path) || (root == path && !is_hidden(path));
            let kind = match unnamed().skip(1).any(is_hidden) {
                true => Some(kind_in_hidden_folder(path)),
                false => is_data.then_some(FileKind::Data),
            };
            let file = DataFile { source: Source::at(path), origin, partitions };
            objects.push(ListedObject { key, file, kind });
        }
    }
    for path in objects.iter().map(|it| Path::new(it.key)).filter(|it| !is_named(it)) {
        let hudi = path.ancestors().filter(|it| tables.get(it) == Some(&TableFormat::Hudi));
        let folder = path.parent().filter(|_| may_be_table_file(path));
        let mut folders = hudi.chain(folder.into_iter().flat_map(possible_tables));
        if let Some((table, format)) = folders.find_map(|it| tables.get_key_value(it)) {
            return Err(refusal(*format, table));
        }
    }
    Ok(objects)
}

/// Returns those of [`list_objects`] whose names are enough to load them, each with its key.
///
/// # Errors
/// If there is no such file, or a folder belongs to a table format.
pub fn find_objects<'a>(
    url: &str,
    wanted: &str,
    keys: impl IntoIterator<Item = &'a str>,
) -> Result<Vec<(&'a str, DataFile)>, Error> {
    let objects =
        list_objects(url, wanted, keys)?.into_iter().filter(|it| it.kind == Some(FileKind::Data));
    let files: Vec<_> = objects.map(|it| (it.key, it.file)).collect();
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
    Ok(matches.into_iter().filter(|found| !is_ignored(found)).collect())
}

fn walk(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Error> {
    if DEPTH_MAX < depth {
        return Err(open_error(folder, io::Error::other("folders are nested too deeply")));
    }
    let entries = folder.read_dir().and_then(|entries| {
        entries.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()
    });
    for path in entries.map_err(|error| open_error(folder, error))? {
        refuse_metadata(&path)?;
        match path.is_dir() {
            _ if is_ignored(&path) => {}
            // Its files are only reported, so it need not be readable.
            true if is_hidden(&path) => drop(walk(&path, depth + 1, files)),
            true => walk(&path, depth + 1, files)?,
            false => files.push(path),
        }
    }
    Ok(())
}

fn is_ignored(path: &Path) -> bool {
    is_hidden(path) && if path.is_dir() { is_ignored_folder(path) } else { is_ignored_file(path) }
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
