//! What views need of their tables, by column identity and type (ADR 0090).
//!
//! Apply keeps the columns that a view uses, so the newest schema of its table on the main branch
//! has their ids and types, whichever version stored the view. Every read of another schema, in the
//! past or on a branch, is checked against that one here.

use std::collections::BTreeMap;

use alluvium_types::{
    DataType, DatasetKey, DatasetName, Dialect, FieldId, LogIndex, Schema, SchemaVersion,
    ViewDefinition,
};

use crate::catalog::{self, ComputedColumn, TableChange};
use crate::record::{DatasetRecord, QueryViewRecord, ViewRecord};
use crate::view::{View, ViewError};
use crate::{Key, OnBranch, Table};

/// How much of a column's type decides what a view shows. Apply uses it, so it is part of format 15.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reliance {
    /// The view only returns its values. Any wider type does too.
    Values,
    /// A filter compares it. A wider exact number compares alike, and a double does not.
    Order,
    /// The view computes with it.
    Type,
}

/// The columns that a view uses of a table or view, by their present names.
pub type ColumnUses = BTreeMap<String, Reliance>;

impl Reliance {
    /// Returns whether a view shows the same under both types.
    #[must_use]
    pub fn allows(self, one: &DataType, other: &DataType) -> bool {
        let is_widened = one.widens_to(other) || other.widens_to(one);
        is_same_type(one, other)
            || match self {
                Self::Values => is_widened,
                Self::Order => is_widened && ![one, other].contains(&&DataType::Float64),
                Self::Type => false,
            }
    }
}

/// Ignores the ids of nested fields.
fn is_same_type(one: &DataType, other: &DataType) -> bool {
    one == other || one.to_string() == other.to_string()
}

fn add_use(uses: &mut ColumnUses, column: &str, reliance: Reliance) {
    let known = uses.entry(column.to_owned()).or_insert(reliance);
    *known = reliance.max(*known);
}

/// Returns what a simple view uses of its base. `above` is what other views use of it.
#[must_use]
pub fn view_uses(definition: &ViewDefinition, above: &ColumnUses) -> ColumnUses {
    let mut uses = ColumnUses::new();
    for column in &definition.columns {
        let reliance = above.get(&column.name).copied().unwrap_or(Reliance::Values);
        add_use(&mut uses, &column.source, reliance);
    }
    if let Some(filter) = &definition.filter {
        let reliance =
            if only_compares(&filter.predicate) { Reliance::Order } else { Reliance::Type };
        filter.columns.iter().for_each(|column| add_use(&mut uses, column, reliance));
    }
    uses
}

/// Returns whether a filter has nothing but names, literals, comparisons and logical operators. It
/// reads only characters, and any doubt counts as no.
fn only_compares(predicate: &str) -> bool {
    let (mut quote, mut bare) = (None, String::new());
    for character in Dialect::of_stored(predicate).1.chars() {
        match (quote, character) {
            (_, '\\') => return false,
            (None, '\'' | '"') => {
                quote = Some(character);
                bare.push('_');
            }
            (None, _) => bare.push(character.to_ascii_lowercase()),
            (Some(open), _) => quote = quote.filter(|_| character != open),
        }
    }
    let is_word = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let is_call = |before: &str| {
        let word = before.trim_end().rsplit(|it| !is_word(it)).next().unwrap_or("");
        !["", "and", "or", "not", "in"].contains(&word)
    };
    let is_allowed = |(at, character): (usize, char)| match character {
        '(' => !is_call(&bare[..at]),
        '-' => bare[at + 1..].starts_with(|it: char| it.is_ascii_digit()),
        _ => is_word(character) || character.is_ascii_whitespace() || "=<>!),.".contains(character),
    };
    bare.char_indices().all(is_allowed) && !bare.contains("<<") && !bare.contains(">>")
}

/// Returns the views that read a table or view directly, each with what it and the views over it use.
pub(crate) fn dependent_uses(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Vec<(DatasetName, ColumnUses)>, ViewError> {
    Ok(uses_among(name, (&catalog::views(view)?, &catalog::stored_queries(view)?)))
}

type AllViews<'a> = (&'a [(DatasetName, ViewRecord)], &'a [(DatasetName, QueryViewRecord)]);

/// Recurses at most as deep as views may be stacked.
fn uses_among(name: &DatasetName, all: AllViews<'_>) -> Vec<(DatasetName, ColumnUses)> {
    let mut found = Vec::new();
    for (simple, record) in all.0.iter().filter(|(_, it)| it.definition.base == *name) {
        let mut above = ColumnUses::new();
        for (column, reliance) in uses_among(simple, all).into_iter().flat_map(|it| it.1) {
            add_use(&mut above, &column, reliance);
        }
        found.push((simple.clone(), view_uses(&record.definition, &above)));
    }
    for (other, record) in all.1 {
        for source in record.view.sources.iter().filter(|it| it.name == *name) {
            let uses = source.used.iter().map(|column| (column.clone(), Reliance::Type));
            found.push((other.clone(), uses.collect()));
        }
    }
    found
}

/// One version of the columns of a table.
#[derive(Debug, Clone, Copy)]
pub struct TableColumns<'a> {
    /// The table.
    pub table: DatasetKey,
    /// The version.
    pub version: SchemaVersion,
    /// The columns.
    pub schema: &'a Schema,
}

/// How a column is found in another version.
#[derive(Clone, Copy)]
enum Matching {
    Id,
    /// It must also have the same id, unless both ids are at least this one: two branches give out
    /// those independently.
    Name {
        unshared: u32,
    },
}

impl TableColumns<'_> {
    /// Returns the first used column that is missing here, or is not the one that a view was defined
    /// over. That is the column of the same table at `defined_at` and, on a branch, the column of
    /// the table that has the name `on_main`.
    ///
    /// # Errors
    /// A local fault.
    pub fn unmet_use(
        self,
        view: &dyn View,
        uses: &ColumnUses,
        (on_main, defined_at): (Option<&DatasetName>, LogIndex),
    ) -> Result<Option<String>, ViewError> {
        let record = catalog::table_at(view, self.table, defined_at)?;
        let version = record.map_or(self.version, |it| it.schema_version);
        let stored = match version == self.version {
            true => None,
            false => stored_schema(view, self.table, version)?,
        };
        let defined =
            stored.as_ref().map_or(self, |schema| TableColumns { version, schema, ..self });
        let by_name = (Matching::Name { unshared: u32::MAX }, version.min(self.version));
        if let Some(column) = defined.first_unmet(view, uses, self, by_name)? {
            return Ok(Some(column));
        }
        match on_main.filter(|_| view.branch().is_some()) {
            Some(name) => defined.unmet_on_main(view, uses, name),
            None => Ok(None),
        }
    }

    fn unmet_on_main(
        self,
        view: &dyn View,
        uses: &ColumnUses,
        name: &DatasetName,
    ) -> Result<Option<String>, ViewError> {
        let Some(main) = catalog::find(&OnBranch::new(view, None), name, LogIndex::MAX)? else {
            return Ok(None);
        };
        let (table, version) = (main.dataset, main.schema_version);
        let schema = &catalog::schema(view, table, version, LogIndex::MAX)?;
        let is_clone = catalog::clone_of(view, self.table)?.is_some_and(|it| it.source == table);
        let start = catalog::dataset(view, self.table, LogIndex(self.table.incarnation.0))?;
        let matching = match start.filter(|_| is_clone) {
            Some(start) => (Matching::Name { unshared: start.next_field }, start.schema_version),
            None => (Matching::Name { unshared: 0 }, SchemaVersion(1)),
        };
        TableColumns { table, version, schema }.first_unmet(view, uses, self, matching)
    }

    /// Returns the first used column that was missing or different at any time from index `after` to
    /// this version. It may have had another name.
    ///
    /// # Errors
    /// A local fault.
    pub fn unmet_since(
        self,
        view: &dyn View,
        uses: &ColumnUses,
        after: LogIndex,
    ) -> Result<Option<String>, ViewError> {
        let first = after.max(catalog::created_at(view, self.table)?);
        let first = catalog::table_at(view, self.table, first)?.map_or(1, |it| it.schema_version.0);
        for version in first..self.version.0 {
            // The comparison with the first version covers all conversions.
            let common = if version == first { SchemaVersion(first) } else { self.version };
            let version = SchemaVersion(version);
            let schema = &catalog::schema(view, self.table, version, LogIndex::MAX)?;
            let then = TableColumns { table: self.table, version, schema };
            if let Some(column) = self.first_unmet(view, uses, then, (Matching::Id, common))? {
                return Ok(Some(column));
            }
        }
        Ok(None)
    }

    /// `common` is the last version that both have had.
    fn first_unmet(
        self,
        view: &dyn View,
        uses: &ColumnUses,
        other: TableColumns<'_>,
        (matching, common): (Matching, SchemaVersion),
    ) -> Result<Option<String>, ViewError> {
        for (name, reliance) in uses {
            let both = self.schema.field(name).and_then(|own| {
                let found = match matching {
                    Matching::Id => other.schema.fields.iter().find(|it| it.id == own.id),
                    Matching::Name { unshared } => other
                        .schema
                        .field(name)
                        .filter(|it| it.id == own.id || unshared <= it.id.min(own.id).0),
                };
                Some((own, found?))
            });
            let Some((own, found)) = both else { return Ok(Some(name.clone())) };
            let is_same = is_same_type(&own.data_type, &found.data_type);
            // Within one table, equal types can also be the ends of a round trip.
            let may_be_converted = !is_same || self.table == other.table;
            if !(is_same || reliance.allows(&own.data_type, &found.data_type))
                || self.is_computed(view, own.id, common)?
                || (may_be_converted
                    && (self.is_converted(view, own.id, common)?
                        || other.is_converted(view, found.id, common)?))
            {
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    }

    /// Returns whether a conversion since a version is recorded to have computed a column.
    fn is_computed(
        self,
        view: &dyn View,
        column: FieldId,
        since: SchemaVersion,
    ) -> Result<bool, ViewError> {
        let is_between = |it: &ComputedColumn| since < it.version && it.version <= self.version;
        Ok(since < self.version
            && catalog::computed_columns(view, self.table)?
                .iter()
                .any(|it| it.column == column && is_between(it)))
    }

    /// Returns whether an entry since a version has both retyped a column and replaced the rows, as
    /// `USING` does. The values before may be what it was meant to remove.
    fn is_converted(
        self,
        view: &dyn View,
        column: FieldId,
        since: SchemaVersion,
    ) -> Result<bool, ViewError> {
        let type_in = |version: u32| -> Result<_, ViewError> {
            let schema = catalog::schema(view, self.table, SchemaVersion(version), LogIndex::MAX)?;
            Ok(schema.fields.into_iter().find(|it| it.id == column).map(|it| it.data_type))
        };
        let floor = catalog::dataset(view, self.table, LogIndex::MAX)?.map(|it| it.floor);
        for version in since.0..self.version.0 {
            if type_in(version)?.zip(type_in(version + 1)?).is_none_or(|(old, new)| old == new) {
                continue;
            }
            let key = Key::schema(self.table, SchemaVersion(version + 1));
            // An uncommitted version has no index.
            let Some(index) = view.versions(Table::Schema, &key)?.first().map(|it| it.index) else {
                continue;
            };
            let replaces = |(_, change): &(LogIndex, TableChange)| {
                matches!(change, TableChange::Truncate | TableChange::Rewrite { .. })
            };
            let before = LogIndex(index.0 - 1);
            if Some(index) <= floor
                || catalog::changes(view, self.table, before, index)?.iter().any(replaces)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns a version of a table's schema, unless the table is purged.
fn stored_schema(
    view: &dyn View,
    table: DatasetKey,
    version: SchemaVersion,
) -> Result<Option<Schema>, ViewError> {
    crate::view::record_at(view, Table::Schema, &Key::schema(table, version), LogIndex::MAX)
}

/// Returns the columns that a table had at an index, or its newest if that past is expired. A purged
/// table has none.
///
/// # Errors
/// A local fault.
pub fn columns_at(
    view: &dyn View,
    table: DatasetKey,
    at: LogIndex,
) -> Result<Option<Schema>, ViewError> {
    let record: Option<DatasetRecord> = match catalog::dataset(view, table, at)? {
        Some(record) => Some(record),
        None => catalog::dataset(view, table, LogIndex::MAX)?,
    };
    record.map_or(Ok(None), |it| stored_schema(view, table, it.schema_version))
}

/// Returns whether a name in a profile means a table of the view's branch. Profiles have the names
/// of the main branch.
///
/// # Errors
/// A local fault.
pub fn is_in_profile(
    view: &dyn View,
    listed: &DatasetName,
    table: DatasetKey,
) -> Result<bool, ViewError> {
    let on_main = catalog::key_of(&OnBranch::new(view, None), listed, LogIndex::MAX)?;
    if let Some((name, on_main)) = view.branch().zip(on_main)
        && let Some(branch) = catalog::branch(view, name)?
        && catalog::created_at(view, on_main)? < branch.index
    {
        return Ok(catalog::counterpart(view, on_main)? == Some(table));
    }
    Ok(catalog::view_source(view, listed)? == Some(table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_comparisons_are_recognized() {
        let cases = [
            ("a > 5 AND (b IN (1, -2) OR NOT (\"c(\" <> 'f(x) + 1'))", true),
            ("/* postgresql */ a BETWEEN 1.5 AND 2 AND b IS NOT NULL AND c = 'it''s'", true),
            ("a << 24 = 0", false),
            ("a / 2 = 1", false),
            ("a - b > 0", false),
            ("a::TEXT = '1'", false),
            ("CAST(a AS TEXT) = '1'", false),
            ("to_hex (a) = 'ff'", false),
            ("\"to_hex\"(a) = 'ff'", false),
            ("b = E'\\'' AND to_hex(a) = ''''", false),
        ];
        for (predicate, expected) in cases {
            assert_eq!(only_compares(predicate), expected, "{predicate}");
        }
    }

    #[test]
    fn a_filter_tolerates_only_exact_widenings() {
        use DataType::{Float32, Float64, Int32, Int64, Utf8};
        let cases = [
            (Int32, Int32, [true, true, true]),
            (Int32, Int64, [true, true, false]),
            (Int32, Float64, [true, false, false]),
            (Float32, Float64, [true, false, false]),
            (Utf8, Int32, [false, false, false]),
        ];
        for (old, new, expected) in cases {
            let all = [Reliance::Values, Reliance::Order, Reliance::Type];
            assert_eq!(all.map(|it| it.allows(&old, &new)), expected, "{old} to {new}");
        }
    }
}
