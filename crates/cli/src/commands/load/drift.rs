//! The command that would evolve a table to take a file whose columns have changed.

use alluvium_ingest::{DataFile, Error, Input};
use alluvium_types::Field;

use super::files::Files;

/// Returns the hint for an error that adding or widening columns would remove.
pub(super) fn hint(files: &Files, file: &DataFile, error: &Error) -> Option<String> {
    let is_drift = matches!(
        error,
        Error::Unknown { .. }
            | Error::UnknownAt { .. }
            | Error::Value { .. }
            | Error::Inexact { .. }
            | Error::Rows { .. }
    );
    if !is_drift || !matches!(&file.source.input, Input::Path(path) if path.is_file()) {
        return None;
    }
    let inferred =
        alluvium_ingest::infer_table(std::slice::from_ref(file), &[], &[], &files.options);
    let change = |found: &Field| {
        let is_same = |own: &&Field| own.name.trim().to_lowercase() == found.name.to_lowercase();
        let (flag, name) = match files.schema.fields.iter().find(is_same) {
            None => ("--add", &found.name),
            // Text has only 64-bit integers, so a narrower column is left alone unless it failed.
            Some(own) if has_failed(error, own) && own.data_type.widens_to(&found.data_type) => {
                ("--widen", &own.name)
            }
            Some(_) => return None,
        };
        Some(format!(" {flag} {}", shell_word(&format!("{name}:{}", found.data_type))))
    };
    let changes: String = inferred.ok()?.schema.fields.iter().filter_map(change).collect();
    let table = shell_word(&files.table);
    (!changes.is_empty())
        .then(|| format!("to change the table, run: alluvium dataset evolve {table}{changes}"))
}

fn has_failed(error: &Error, column: &Field) -> bool {
    if let Error::Rows { source: alluvium_rows::Error::Inexact { column: failed, .. }, .. } = error
    {
        return *failed == column.name;
    }
    error.place().1 == Some(&column.name)
}

fn shell_word(text: &str) -> String {
    match text.chars().all(|it| it.is_ascii_alphanumeric() || "_-.:".contains(it)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
