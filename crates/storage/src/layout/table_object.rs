//! The inverse of the layout: the table that a listed object belongs to, and what kind it is.

use object_store::path::Path;
use uuid::Uuid;

use super::lance::ROOT_DIR;
use super::outside::DeltaLakeName;
use super::{CANDIDATES_DIR, DAMAGED_DIR, DATA_DIR, DataFileName, LOCATIONS_DIR, location_of};
use crate::rescue::COPIES_DIR;

/// An object in one of the directories of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableObject {
    /// The table's id.
    pub dataset: Uuid,
    /// The table's incarnation.
    pub incarnation: u64,
    /// The directory below `moved/` that has it, if any.
    pub location: Option<String>,
    /// Its key within that directory, or within the bucket.
    pub key: Path,
    /// What it is.
    pub kind: ObjectKind,
}

/// What a [`TableObject`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A data file, its rescue copy, a candidate for it, or its corrupt bytes.
    DataFile(DataFileName),
    /// A part of the Delta log. It has names, sizes and row counts, but no values.
    DeltaLake,
    /// A part of a Lance table, under any name.
    Lance,
    /// Something that another program has put among the data files.
    Foreign,
}

/// Returns the directory of the data files and Delta logs of a bucket.
#[must_use]
pub fn data_root() -> Path {
    Path::from(DATA_DIR)
}

/// Returns the directories of a bucket that can have a [`TableObject`].
#[must_use]
pub fn table_roots() -> [Path; 6] {
    [DATA_DIR, ROOT_DIR, DAMAGED_DIR, CANDIDATES_DIR, COPIES_DIR, LOCATIONS_DIR].map(Path::from)
}

impl TableObject {
    /// Returns what a key of a bucket names, unless it is outside the directories of tables.
    #[must_use]
    pub fn parse(key: &Path) -> Option<Self> {
        let location = location_of(key);
        let key: Path = key.parts().skip(if location.is_some() { 2 } else { 0 }).collect();
        let parts: Vec<&str> = key.as_ref().split('/').collect();
        let (root, rest) = match parts.as_slice() {
            [root @ (CANDIDATES_DIR | COPIES_DIR), DATA_DIR, rest @ ..]
            | [root @ (DATA_DIR | DAMAGED_DIR | ROOT_DIR), rest @ ..] => (*root, rest),
            _ => return None,
        };
        let [dataset, incarnation, _, ..] = rest else { return None };
        let (dataset, incarnation) = (Uuid::try_parse(dataset).ok()?, incarnation.parse().ok()?);
        let file = format!("{DATA_DIR}/{}", rest.join("/"));
        // The name of a candidate ends in a hash.
        let file =
            file.rsplit_once('.').filter(|_| root == CANDIDATES_DIR).map_or(&*file, |it| it.0);
        let delta = DeltaLakeName { dataset, incarnation };
        let is_delta = || {
            delta.version(&key).is_some()
                || delta.vector_id(&key).is_some()
                || *delta.last_checkpoint().path() == key
        };
        let kind = match DataFileName::parse(&Path::from(file)) {
            _ if root == ROOT_DIR => ObjectKind::Lance,
            Ok(name) => ObjectKind::DataFile(name),
            Err(_) if is_delta() => ObjectKind::DeltaLake,
            Err(_) => ObjectKind::Foreign,
        };
        Some(Self { dataset, incarnation, location, key, kind })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_copy_of_a_file_is_traced_to_its_table() {
        let name = DataFileName {
            dataset: Uuid::from_u128(0xabc),
            incarnation: 2,
            file: 31,
            generation: 3,
        };
        let table = format!("{}/2", name.dataset);
        let (file, data) = (name.key(), Some(ObjectKind::DataFile(name)));
        for (key, expected) in [
            (file.to_string(), data),
            (format!("rescue/{file}"), data),
            (format!("moved/0000000000000abc/{file}"), data),
            (format!("candidates/{file}.0f"), data),
            (format!("damaged/{table}/3-000000000000001f.parquet"), data),
            (format!("data/{table}/_delta_log/{:020}.json", 7), Some(ObjectKind::DeltaLake)),
            (format!("data/{table}/part-0.parquet"), Some(ObjectKind::Foreign)),
            (format!("lance/{table}/old.lance/data/x.lance"), Some(ObjectKind::Lance)),
            ("rescue/objects/00000000000000000000000000000abc".to_owned(), None),
            ("data/other/2/x".to_owned(), None),
        ] {
            let found = TableObject::parse(&Path::from(key.as_str()));
            let found = found.map(|it| (it.dataset, it.incarnation, it.kind));
            assert_eq!(found, expected.map(|kind| (name.dataset, 2, kind)), "{key}");
        }
    }
}
