//! Refuses an erasure whose rows once had another value in the key columns, which it would miss or
//! mistake for another row's (ADR 0086). Such versions of a row are told by their other columns.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_materialize::row_indexes;
use alluvium_parquet::row_hashes;
use alluvium_rows::{Error as RowsError, adapt};
use alluvium_state_machine::catalog::{SchemaEntry, encode_alike, recorded_since};
use alluvium_types::{Field, LogIndex, Schema};
use arrow::array::RecordBatch;

use super::Eraser;
use super::request::Request;
use super::scope::{Covered, UsedKey, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// The rows besides the erased ones by which a conversion is checked. It bounds the memory.
pub(super) const SAMPLED_ROWS_MAX: usize = 256 * 1024;

/// A stored row.
pub(super) struct Row {
    /// The hash of the compared columns.
    pub(super) rest: u128,
    /// Its key in the requested types, if it has one.
    pub(super) key: Option<Vec<u8>>,
    pub(super) is_erased: bool,
    pub(super) index: u64,
}

/// The [`Row::rest`] and [`Row::key`] of some rows.
type Sample = BTreeSet<(u128, Option<Vec<u8>>)>;

/// Some rows of a table, and the columns by which they are compared.
pub(super) struct Side<'a> {
    table: &'a Covered,
    sources: Vec<(&'a Source, &'a Schema)>,
    /// The highest index of those rows.
    upto: LogIndex,
    compared: &'a Schema,
}

impl<'a> Side<'a> {
    pub(super) fn upto(
        table: &'a Covered,
        sources: Vec<(&'a Source, &'a Schema)>,
        upto: LogIndex,
        compared: &'a Schema,
    ) -> Self {
        Self { table, sources, upto, compared }
    }
}

/// An entry that may have given the request's columns other values in a table.
pub(super) struct Conversion<'a> {
    pub(super) table: &'a Covered,
    pub(super) before: &'a SchemaEntry,
    pub(super) after: &'a SchemaEntry,
    /// Whether the keys have kept their encoding: their types are the same, or wider.
    pub(super) is_alike: bool,
}

impl<'a> Conversion<'a> {
    pub(super) fn all(table: &'a Covered) -> Vec<Self> {
        let (history, mut changes) = (&table.history, BTreeMap::new());
        for step in Self::steps(table, UsedKey::REQUESTED) {
            *changes.entry(step.after.since).or_insert(true) &= step.is_alike;
        }
        let conversion = |(at, is_alike): (LogIndex, bool)| {
            let (before, after) = (history.at(LogIndex(at.0.saturating_sub(1)))?, history.at(at)?);
            Some(Self { table, before, after, is_alike })
        };
        changes.into_iter().filter_map(conversion).collect()
    }

    /// Returns one for each version that may have done so to a key, including those that a clone
    /// has inherited.
    pub(super) fn steps(table: &'a Covered, key: UsedKey<'_>) -> impl Iterator<Item = Self> {
        table.history.entries.windows(2).filter_map(move |pair| {
            let (before, after) = (&pair[0], &pair[1]);
            let (old, new) = (key.keyed(table, &before.schema)?, key.keyed(table, &after.schema)?);
            let (old, new) = (old.key_fields(), new.key_fields());
            // A `USING` that keeps the type leaves only an equal version, whichever column it is for.
            let is_suspect = before.schema == after.schema
                || old.iter().zip(&new).any(|(old, new)| old.data_type != new.data_type);
            is_suspect.then(|| Self { table, before, after, is_alike: encode_alike(old, new) })
        })
    }

    /// Returns its index, if it has changed the encoding and a source is from that time or later.
    pub(super) fn cast_at(&self, source: &Source) -> Option<LogIndex> {
        (!self.is_alike && self.after.version <= source.version()).then_some(self.after.since)
    }

    /// Returns the rows from before it that its table, or a relative, still has.
    pub(super) fn earlier_rows(&self, holder: &'a Covered) -> Vec<(&'a Source, &'a Schema)> {
        let mut rows = holder.rows();
        rows.retain(|(it, own)| {
            it.version() <= self.before.version
                && self.table.history.get(it.version()) == Some(*own)
                && self.before.schema.can_read(own)
        });
        rows
    }

    /// Returns whether it may have written rows. A widening without `USING` does not.
    fn may_rewrite(&self) -> bool {
        let at = self.after.since;
        !self.is_alike || self.table.sources.iter().any(|it| it.may_be_truncated_at(at))
    }

    pub(super) fn refusal(&self, holder: &Covered, keyed: &Schema) -> Error {
        let when = if self.is_inherited() { "before" } else { "at" };
        let change = format!(
            "may have been changed together with their type, {when} index {}",
            self.after.since
        );
        let branch = self.table.branch.as_ref().filter(|_| !self.is_inherited());
        match holder.record.dataset == self.table.record.dataset {
            true => holder.ambiguity(&format!("the values of {} {change}", listed(keyed))),
            false => holder.predates(self.table, branch, keyed, &change, true),
        }
    }
}

impl Eraser {
    /// Checks a table against its own history.
    pub(super) async fn check_key_values(
        &self,
        table: &Covered,
        request: &Request,
    ) -> Result<(), Error> {
        // An entry that records one computed column records all of them.
        let is_recorded =
            |it: &Conversion<'_>| table.computed.iter().any(|own| own.at == it.after.since);
        let since = recorded_since(self.cx.view())?;
        for conversion in Conversion::all(table).iter().filter(|it| !is_recorded(it)) {
            let check = Box::pin(self.check_conversion(conversion, request));
            match (conversion.may_rewrite(), conversion.after.since < since) {
                (true, true) => self.unless_assumed(check).await?,
                (true, false) => check.await?,
                (false, _) => {}
            }
        }
        Ok(())
    }

    /// Requires that a conversion has only cast the keys of the erased rows, and of those that look
    /// like them.
    async fn check_conversion(
        &self,
        conversion: &Conversion<'_>,
        request: &Request,
    ) -> Result<(), Error> {
        let &Conversion { table, before, after, is_alike } = conversion;
        let Some(keyed) = table.with_requested(&after.schema) else { return Ok(()) };
        let (compared, upto) = (&other_columns(&keyed, &before.schema), after.since);
        let (earlier, mut converted) = (conversion.earlier_rows(table), table.rows());
        converted.retain(|(it, _)| it.version() == after.version);
        if earlier.is_empty() || converted.is_empty() {
            return Ok(());
        }
        let earlier = Side::upto(table, earlier, upto, compared);
        let converted = Side::upto(table, converted, upto, compared);
        // Rows that resemble no earlier one are new, unless other columns were converted too.
        let is_one_column = is_alike && after.version.0 == before.version.0 + 1;
        let unexplained = self.unexplained(&earlier, &converted, request, is_one_column).await?;
        // Unrecorded, another column's `USING` rules out the key's only if there was just one.
        let is_recent = recorded_since(self.cx.view())? <= upto;
        let may_be_other = is_one_column || (is_alike && is_recent);
        if unexplained.is_empty()
            || (may_be_other && self.keeps_keys(&earlier, &converted, request, unexplained).await?)
        {
            return Ok(());
        }
        Err(conversion.refusal(table, &keyed))
    }

    /// Returns the converted rows that are erased or look like an erased one, and that the earlier
    /// side lacks.
    async fn unexplained(
        &self,
        earlier: &Side<'_>,
        converted: &Side<'_>,
        request: &Request,
        allows_new: bool,
    ) -> Result<Sample, Error> {
        let mut erased = self.erased_rows(earlier, request).await?;
        erased.extend(self.erased_rows(converted, request).await?);
        let (mut found, mut known) = (Sample::new(), BTreeSet::new());
        if erased.is_empty() {
            return Ok(found);
        }
        let mut add = |row: Row| {
            if row.is_erased || (found.len() < SAMPLED_ROWS_MAX && erased.contains(&row.rest)) {
                found.insert((row.rest, row.key));
            }
        };
        self.read_side(converted, request, &mut add).await?;
        let mut explain = |row: Row| {
            known.extend(erased.contains(&row.rest).then_some(row.rest));
            found.remove(&(row.rest, row.key));
        };
        self.read_side(earlier, request, &mut explain).await?;
        found.retain(|(rest, _)| !allows_new || known.contains(rest));
        Ok(found)
    }

    /// Returns whether a conversion was that of another column: among some of its rows, all keys
    /// are earlier ones, and not all other values are.
    async fn keeps_keys(
        &self,
        earlier: &Side<'_>,
        converted: &Side<'_>,
        request: &Request,
        mut sample: Sample,
    ) -> Result<bool, Error> {
        let mut add = |row: Row| {
            if sample.len() < SAMPLED_ROWS_MAX {
                sample.insert((row.rest, row.key));
            }
        };
        self.read_side(converted, request, &mut add).await?;
        let (mut rests, mut keys): (BTreeSet<_>, BTreeSet<_>) = sample.into_iter().unzip();
        let mut explain = |row: Row| {
            rests.remove(&row.rest);
            keys.remove(&row.key);
        };
        self.read_side(earlier, request, &mut explain).await?;
        Ok(keys.is_empty() && !rests.is_empty())
    }

    /// Requires that no erased row can have come from one with NULL in its place: none was written
    /// after such a row, until the table had a key.
    pub(super) async fn check_filled(
        &self,
        family: &[Covered],
        request: &Request,
    ) -> Result<(), Error> {
        let none = Schema { fields: Vec::new(), key_columns: Vec::new() };
        let mut first_null: Option<(u64, &Covered, Schema)> = None;
        for table in family {
            for (source, schema) in
                table.rows().into_iter().filter(|it| it.1.key_columns.is_empty())
            {
                let Some(keyed) =
                    table.with_requested(schema).filter(|it| source.may_have_null(it))
                else {
                    continue;
                };
                let mut find = |row: Row| {
                    if row.key.is_none() && first_null.as_ref().is_none_or(|it| row.index < it.0) {
                        first_null = Some((row.index, table, keyed.clone()));
                    }
                };
                let side = Side::upto(table, vec![(source, schema)], LogIndex::MAX, &none);
                self.read_side(&side, request, &mut find).await?;
            }
        }
        let Some((first_null, holder, keyed)) = first_null else { return Ok(()) };
        let upto = family.iter().filter_map(keyed_at).max().unwrap_or(LogIndex::MAX);
        let compared = common_columns(family, &keyed);
        // A rewrite repeats a row with a later index.
        let mut firsts = BTreeMap::new();
        for table in family {
            let mut note = |row: Row| {
                if row.is_erased {
                    let first = firsts.entry((row.rest, row.key)).or_insert(row.index);
                    *first = row.index.min(*first);
                }
            };
            let (keyless, others) =
                table.rows().into_iter().partition(|it| it.1.key_columns.is_empty());
            for (rows, upto) in [(keyless, LogIndex::MAX), (others, upto)] {
                self.read_side(&Side::upto(table, rows, upto, &compared), request, &mut note)
                    .await?;
            }
        }
        match firsts.values().any(|first| first_null < *first) {
            true => Err(holder.ambiguity(&format!(
                "before it had a primary key, an erased row may have had NULL in {}",
                listed(&keyed)
            ))),
            false => Ok(()),
        }
    }

    /// Returns the [`Row::rest`] of the erased rows.
    async fn erased_rows(
        &self,
        side: &Side<'_>,
        request: &Request,
    ) -> Result<BTreeSet<u128>, Error> {
        let mut found = BTreeSet::new();
        let mut add = |row: Row| found.extend(row.is_erased.then_some(row.rest));
        self.read_side(side, request, &mut add).await?;
        Ok(found)
    }

    pub(super) async fn read_side(
        &self,
        side: &Side<'_>,
        request: &Request,
        visit: &mut (dyn FnMut(Row) + Send),
    ) -> Result<(), Error> {
        for &(source, schema) in &side.sources {
            let keyed = side.table.with_requested(schema);
            let mut each = |batch: &RecordBatch| {
                let mut keys = vec![None; batch.num_rows()];
                if let Some(keyed) = &keyed {
                    request.encode(keyed, batch, &mut |row, key| keys[row] = Some(key.to_vec()))?;
                }
                let rows = hashes(batch, schema, side.compared)?.into_iter().zip(keys);
                for ((rest, key), index) in rows.zip(row_indexes(batch)?) {
                    let is_erased = key.as_ref().is_some_and(|key| request.keys.contains(key));
                    if *index <= side.upto.0 {
                        visit(Row { rest, key, is_erased, index: *index });
                    }
                }
                Ok(())
            };
            let columns = Vec::from_iter(schema.fields.iter().map(|it| it.name.clone()));
            self.read(side.table, source, schema, &columns, &mut each).await?;
        }
        Ok(())
    }
}

/// Returns the last index that gave a table without a key one, if its history has that.
fn keyed_at(table: &Covered) -> Option<LogIndex> {
    let adds_key = |pair: &&[SchemaEntry]| {
        pair[0].schema.key_columns.is_empty() && !pair[1].schema.key_columns.is_empty()
    };
    let since = table.history.entries.windows(2).rfind(adds_key)?[1].since;
    (table.record.floor < since).then_some(since)
}

/// Returns the columns outside the key of `keyed` that all rows of a family have in the same type.
pub(super) fn common_columns(family: &[Covered], keyed: &Schema) -> Schema {
    let schemas = family.iter().flat_map(Covered::rows).map(|(_, schema)| schema);
    schemas.fold(other_columns(keyed, keyed), |common, schema| other_columns(&common, schema))
}

/// Returns the columns outside the key of `keyed` that another version has in the same type.
fn other_columns(keyed: &Schema, other: &Schema) -> Schema {
    let is_common = |own: &&Field| {
        !keyed.key_columns.contains(&own.name)
            && other.fields.iter().any(|it| it.id == own.id && it.data_type == own.data_type)
    };
    let common = keyed.fields.iter().filter(is_common);
    let fields = common.map(|it| Field { nullable: true, ..it.clone() }).collect();
    Schema { fields, key_columns: Vec::new() }
}

fn hashes(batch: &RecordBatch, own: &Schema, compared: &Schema) -> Result<Vec<u128>, RowsError> {
    if compared.fields.is_empty() {
        return Ok(vec![0; batch.num_rows()]);
    }
    // Without the index column.
    let rows = adapt(batch, own, compared)?.project(&Vec::from_iter(0..compared.fields.len()))?;
    Ok(row_hashes(&rows).expect("a table has only types that can be hashed"))
}
