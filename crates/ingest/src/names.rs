//! The names of a file's columns, and how they match a table's.

use alluvium_types::Schema;

/// Returns the column names for a CSV header: tidy, filled in, and with `_2` after a repeated one.
pub(crate) fn of_header(header: &[String]) -> Vec<String> {
    let mut taken = std::collections::BTreeSet::new();
    let name = |(position, written): (usize, &String)| {
        let base = or_numbered(&tidy(written), position);
        let numbered = (2..).map(|number| format!("{base}_{number}"));
        let mut names = std::iter::once(base.clone()).chain(numbered);
        names.find(|name| taken.insert(fold(name))).unwrap_or_default()
    };
    header.iter().enumerate().map(name).collect()
}

/// Returns the name, or `column_N` if it is empty.
pub(crate) fn or_numbered(name: &str, position: usize) -> String {
    if name.is_empty() { format!("column_{}", position + 1) } else { name.to_owned() }
}

/// Trims a name, and replaces the line breaks of a wrapped spreadsheet cell.
pub(crate) fn tidy(name: &str) -> String {
    let parts = name.split(['\n', '\r', '\t']).map(str::trim).filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join(" ").replace('\u{a0}', " ")
}

/// Returns the form in which names are compared.
pub(crate) fn fold(name: &str) -> String {
    tidy(name).to_lowercase()
}

/// Finds a table's columns by name: exactly, or else ignoring case and surrounding spaces.
#[derive(Debug)]
pub(crate) struct Positions {
    exact: std::collections::BTreeMap<String, usize>,
    folded: std::collections::BTreeMap<String, usize>,
}

impl Positions {
    pub(crate) fn of(schema: &Schema) -> Self {
        let names = || schema.fields.iter().map(|field| &field.name).zip(0..);
        Self {
            exact: names().map(|(name, position)| (name.clone(), position)).collect(),
            folded: names().map(|(name, position)| (fold(name), position)).collect(),
        }
    }

    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        self.exact.get(name).or_else(|| self.folded.get(&fold(name))).copied()
    }
}
