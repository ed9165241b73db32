//! The tables that an erasure covers, and the columns of each that the requested keys are values of
//! (ADR 0086).

use std::collections::BTreeSet;

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, ComputedColumn, SchemaHistory, encode_alike};
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{CommandKind, ErasureTarget, Field, LogIndex, Rejection, Schema};

use super::stored_rows::Source;
use crate::error::Error;

/// A covered table.
#[derive(Debug)]
pub(super) struct Covered {
    pub(super) record: DatasetRecord,
    pub(super) branch: Option<String>,
    pub(super) history: SchemaHistory,
    pub(super) computed: Vec<ComputedColumn>,
    /// The identities of the request's columns in this table, which need not have them.
    pub(super) columns: Vec<Field>,
    pub(super) sources: Vec<Source>,
}

/// Covered tables with a common ancestor. There is at least one.
pub(super) type Family = Vec<Covered>;

/// Columns by whose values an erasure finds rows: the requested ones, or those of another key.
#[derive(Clone, Copy)]
pub(super) struct UsedKey<'a>(Option<&'a ErasureTarget>);

impl<'a> UsedKey<'a> {
    pub(super) const REQUESTED: Self = Self(None);

    pub(super) fn all(targets: &'a [ErasureTarget]) -> Vec<Self> {
        let has_values = |it: &ErasureTarget| it.keys.as_ref().is_some_and(|it| !it.is_empty());
        let others = targets.iter().filter(|it| !it.has_requested_columns && has_values(it));
        [None].into_iter().chain(others.map(Some)).map(Self).collect()
    }

    pub(super) fn is_requested(self) -> bool {
        self.0.is_none()
    }

    /// Returns a version with these columns as its key, if it has them.
    pub(super) fn keyed(self, table: &Covered, schema: &Schema) -> Option<Schema> {
        table.history.keyed_by(schema, self.0.map_or(&table.columns, |it| &it.columns))
    }

    /// Returns whether the rows of a version are found by these columns.
    pub(super) fn selects(self, table: &Covered, schema: &Schema) -> bool {
        self.keyed(table, schema).is_some()
            && self.0.is_none_or(|it| catalog::locate(it, &table.history, schema).is_some())
    }
}

impl Covered {
    /// Returns a version with the request's columns as its key, if it has them.
    pub(super) fn with_requested(&self, schema: &Schema) -> Option<Schema> {
        self.history.keyed_by(schema, &self.columns)
    }

    /// Returns the refusal of an erasure because of this table.
    pub(super) fn refusal(&self, reason: &str) -> Error {
        let place = match (&self.branch, self.record.dropped) {
            (Some(branch), _) => format!(" of branch \"{branch}\""),
            (None, true) => " (dropped)".to_owned(),
            (None, false) => String::new(),
        };
        refusal(&format!("cannot erase from table \"{}\"{place}: {reason}", self.record.name))
    }

    /// Returns how to get rid of its rows from before a conversion. Some of them may be live.
    pub(super) fn remedy(&self, are_live: bool) -> &'static str {
        match (&self.branch, are_live) {
            // Its history is kept for the merge.
            (Some(_), _) => "drop it on the branch, or drop the branch",
            (None, _) if self.record.dropped => "purge it",
            (None, true) => "delete its rows, compact it and expire its history, or purge it",
            (None, false) => "compact the table and expire its history, or purge it",
        }
    }

    /// Returns the refusal for its rows from before another table converted a key. `change` says
    /// when and how, and `branch` is the one on which that table did so.
    pub(super) fn predates(
        &self,
        table: &Self,
        branch: Option<&String>,
        key: &Schema,
        change: &str,
        are_live: bool,
    ) -> Error {
        let (place, remedy) = match branch.filter(|it| self.branch.as_ref() != Some(it)) {
            Some(branch) => (format!(" of branch \"{branch}\""), "merge or drop that branch"),
            None => (String::new(), self.remedy(are_live)),
        };
        self.refusal(&format!(
            "it has rows from before the values of {} in table \"{}\"{place} {change}; {remedy}",
            listed(key),
            table.record.name
        ))
    }

    /// As [`Self::refusal`], for an obstacle in its history.
    pub(super) fn ambiguity(&self, reason: &str) -> Error {
        let hint = match (&self.branch, self.record.dropped) {
            (Some(_), _) => "merge or drop the branch",
            (None, true) => "purge it",
            (None, false) => "expire its history from before its key was changed, or purge it",
        };
        self.refusal(&format!("{reason}; {hint}"))
    }
}

pub(super) fn refusal(reason: &str) -> Error {
    let (command, reason) = (CommandKind::Tombstone, reason.to_owned());
    Error::Rejected(Rejection::Illegal { command, reason })
}

/// Returns the names of a key for a message.
pub(super) fn listed(schema: &Schema) -> String {
    format!("({})", schema.key_columns.join(", "))
}

/// Returns the family of `named`, and those of the tables that had its name and, at some time, the
/// key that `schema` has.
pub(super) fn families(
    view: &dyn View,
    named: &DatasetRecord,
    schema: &Schema,
) -> Result<Vec<Family>, Error> {
    let own = SchemaHistory::of(view, named)?;
    let schemas = own.entries.iter().map(|it| &it.schema);
    let wanted = Vec::from_iter(schemas.filter(|it| it.key_ids() == schema.key_ids()));
    let is_wanted = |other: &Schema| {
        wanted.iter().any(|it| it.key_columns == other.key_columns)
            && wanted.iter().any(|it| encode_alike(it.key_fields(), other.key_fields()))
    };
    let (mut roots, mut found) = (BTreeSet::from([own.root]), vec![family(view, &own, schema)?]);
    for namesake in catalog::namesakes(view, &named.name)? {
        let history = SchemaHistory::of(view, &namesake)?;
        if let Some(keyed) = history.entries.iter().rfind(|it| is_wanted(&it.schema))
            && roots.insert(history.root)
        {
            found.push(family(view, &history, &keyed.schema)?);
        }
    }
    found.retain(|family| !family.is_empty());
    Ok(found)
}

/// Returns the relatives of a table, whose version `keyed` has the request's columns as its key.
pub(super) fn family(
    view: &dyn View,
    anchor: &SchemaHistory,
    keyed: &Schema,
) -> Result<Family, Error> {
    let mut tables = Vec::new();
    for listed in catalog::families(view, &[anchor.root])? {
        // The rows first, so that the history has the version of each.
        let sources = Source::all(view, listed.dataset)?;
        let record = catalog::dataset(view, listed.dataset, LogIndex::MAX)?.unwrap_or(listed);
        let history = SchemaHistory::of(view, &record)?;
        let columns = keyed.key_fields().into_iter().map(|it| counterpart(anchor, it, &history));
        let (columns, branch) = (columns.collect(), catalog::branch_of(view, record.dataset)?);
        let computed = catalog::computed_columns(view, record.dataset)?;
        tables.push(Covered { record, branch, history, computed, columns, sources });
    }
    Ok(tables)
}

/// Returns the identity that a column of `anchor` has in a relative. One that both have added since
/// they parted, as a branch and its merge do, is known by its name.
fn counterpart(anchor: &SchemaHistory, column: &Field, relative: &SchemaHistory) -> Field {
    let identity = anchor.identity(column);
    if relative.fields().any(|it| relative.is_column(it, &identity)) {
        return identity;
    }
    let is_namesake = |other: &&Field| {
        let other_identity = relative.identity(other);
        anchor.fields().any(|it| it.id == column.id && it.name == other.name)
            && !anchor.fields().any(|it| anchor.is_column(it, &other_identity))
    };
    relative.fields().rfind(is_namesake).map_or(identity, |it| relative.identity(it))
}
