//! What a change of a source table's definition means for the table that follows it.

use alluvium_types::{ColumnRevision, DataType, ListDigest, SourceRevision, SourceShape};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{Column, Description, Error};

/// The types that print a value as before when PostgreSQL converts to them without a rewrite.
const SAME_TEXT: [&str; 4] = ["text", "character varying", "numeric", "time"];

/// Whether the changes in a stream still yield the rows of a table, and if not, why.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// They do.
    #[default]
    Intact,
    /// They can be applied, but rows may have changed without them. The table must be verified.
    Suspect(&'static str),
    /// They cannot be applied. The table must be copied again.
    Stale(&'static str),
}

impl Verdict {
    /// Keeps the worse of two.
    pub fn raise(&mut self, other: Self) {
        *self = other.max(*self);
    }
}

/// A change of a definition that a connector can follow.
#[derive(Debug, Default)]
pub struct Evolution {
    /// The columns that have a wider type now.
    pub widened: Vec<(String, DataType)>,
    /// What has happened to the rows.
    pub verdict: Verdict,
}

fn digest<'a>(items: impl Iterator<Item = &'a String>) -> ListDigest {
    items.fold(ListDigest::default(), |ListDigest { count, hash }, item| ListDigest {
        count: count + 1,
        hash: xxh3_64_with_seed(item.as_bytes(), hash),
    })
}

/// Returns the partitions that were added to earlier ones; `None` after any other change.
fn appended(partitions: &[(String, bool)], earlier: ListDigest) -> Option<&[(String, bool)]> {
    let (old, new) = partitions.split_at_checked(usize::try_from(earlier.count).ok()?)?;
    (digest(old.iter().map(|it| &it.0)) == earlier).then_some(new)
}

impl Description {
    /// Returns what a connector records, to notice a later change.
    #[must_use]
    pub fn shape(&self) -> SourceShape {
        let columns = self.columns.iter().map(|it| (it.name.clone(), it.definition.clone()));
        SourceShape { columns: columns.collect(), key: self.key.clone() }
    }

    /// Returns the rest of what a connector records.
    #[must_use]
    pub fn revision(&self) -> SourceRevision {
        let column = |it: &Column| ColumnRevision {
            data_type: it.data_type.clone(),
            identity: it.identity.clone(),
            version: it.version.clone(),
            labels: digest(it.labels.iter()),
        };
        SourceRevision {
            identity: self.identity.clone(),
            storage: self.storage.clone(),
            partitions: digest(self.partitions.iter().map(|it| &it.0)),
            columns: self.columns.iter().map(column).collect(),
        }
    }

    /// Compares it with an earlier definition. Older versions have recorded no revision.
    ///
    /// # Errors
    /// [`Error::Columns`] if the table here would have to lose or convert a column.
    pub fn evolution(
        &self,
        shape: &SourceShape,
        revision: Option<&SourceRevision>,
    ) -> Result<Evolution, Error> {
        let changed = |reason| Err(Error::Columns { reason });
        let (mut widened, mut verdict) = (Vec::new(), self.table_verdict(shape, revision));
        let is_rewritten = revision.is_some_and(|it| it.storage != self.storage);
        for (at, (name, definition)) in shape.columns.iter().enumerate() {
            let Some(column) = self.columns.iter().find(|column| column.name == *name) else {
                return changed(format!("source column {name:?} was dropped or renamed"));
            };
            // Older versions have recorded a second line.
            let is_retyped = column.definition.lines().next() != definition.lines().next();
            let (earlier, now) = (revision.and_then(|it| it.columns.get(at)), &column.data_type);
            match earlier.map(|it| &it.data_type) {
                Some(old) if old.widens_to(now) => widened.push((name.clone(), now.clone())),
                Some(old) if old == now || now.widens_to(old) => {}
                None if !is_retyped => {}
                Some(_) | None => {
                    return changed(format!(
                        "source column {name:?} was redefined as {}",
                        column.source_type
                    ));
                }
            }
            let may_convert = is_rewritten
                || (is_retyped && !SAME_TEXT.iter().any(|it| column.source_type.starts_with(it)));
            verdict.raise(earlier.map_or(Verdict::Intact, |it| column.verdict(it, may_convert)));
        }
        match self.key == shape.key {
            true => Ok(Evolution { widened, verdict }),
            false => changed("the primary key of the source table has changed".to_owned()),
        }
    }

    fn table_verdict(&self, shape: &SourceShape, revision: Option<&SourceRevision>) -> Verdict {
        let Some(earlier) =
            revision.filter(|it| !it.identity.is_empty() && it.identity == self.identity)
        else {
            return Verdict::Stale("the table, its publication or the server was replaced");
        };
        if !self.columns.iter().map(|it| &it.name).eq(shape.columns.iter().map(|it| &it.0)) {
            return Verdict::Stale("a column was added or moved");
        }
        match appended(&self.partitions, earlier.partitions) {
            Some(new) if new.iter().all(|(_, is_streamed)| *is_streamed) => Verdict::Intact,
            Some(_) | None => Verdict::Suspect("a partition was attached, removed or rewritten"),
        }
    }
}

impl Column {
    fn verdict(&self, earlier: &ColumnRevision, may_convert: bool) -> Verdict {
        if self.identity != earlier.identity {
            Verdict::Stale("a column was replaced")
        } else if digest(self.labels.iter()) != earlier.labels {
            // Even a new label may have had another name while rows were written.
            Verdict::Suspect("the type of a column was altered")
        } else if may_convert && self.version != earlier.version {
            // The catalog does not tell a plain widening from one with `USING`.
            Verdict::Suspect("a column was converted")
        } else {
            Verdict::Intact
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(source_type: &str, data_type: DataType) -> Description {
        let mut column = Column::new("a".to_owned(), source_type.to_owned(), (data_type, None));
        (column.definition, column.version) = (format!("1 {source_type}"), source_type.to_owned());
        Description { columns: vec![column], identity: "1".to_owned(), ..Description::default() }
    }

    #[test]
    fn a_widening_is_followed_and_a_conversion_is_not() {
        let old = table("numeric(4,2)", DataType::Decimal128(4, 2));
        let from_old = |new: &Description| new.evolution(&old.shape(), Some(&old.revision()));
        let mut wider = table("numeric(9,2)", DataType::Decimal128(9, 2));
        let Evolution { widened, verdict } = from_old(&wider).expect("followed");
        assert_eq!(
            (widened, verdict),
            (vec![("a".to_owned(), DataType::Decimal128(9, 2))], Verdict::Intact)
        );
        wider.storage = "rewritten".to_owned();
        assert!(matches!(from_old(&wider).expect("followed").verdict, Verdict::Suspect(_)));
        from_old(&table("text", DataType::Utf8)).expect_err("another type");
    }

    #[test]
    fn a_shape_of_release_356b83f5_leads_to_a_copy_unless_a_type_has_changed() {
        let shape = SourceShape {
            columns: vec![("a".to_owned(), "1 integer\n731 ".to_owned())],
            key: Vec::new(),
        };
        let same = table("integer", DataType::Int32).evolution(&shape, None).expect("followed");
        assert!(matches!(same.verdict, Verdict::Stale(_)));
        table("text", DataType::Utf8).evolution(&shape, None).expect_err("another type");
    }
}
