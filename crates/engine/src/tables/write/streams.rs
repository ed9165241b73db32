//! The versions that a write adds to the streams of a table (ADR 0101).
//!
//! They are read from the rows on their way to the log, which decodes none. It compares them with
//! the heads, so an append needs no lookup of its keys.

use std::collections::BTreeMap;

use alluvium_rows::KeyEncoder;
use alluvium_state_machine::record::{StreamMode, StreamRules};
use alluvium_state_machine::{View, catalog};
use alluvium_types::limits::STREAMS_PER_WRITE_MAX;
use alluvium_types::{DefinitionFault, Field, Rejection, Schema, VersionRun, WrongVersion};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};

use crate::error::Error;
use crate::log::targets::Target;

/// The first and the last version that a write has for each encoded key prefix.
pub(crate) type Runs = BTreeMap<Vec<u8>, (i64, i64)>;

/// A table that takes events.
#[derive(Debug, Clone)]
pub(crate) struct StreamTable {
    name: String,
    rules: StreamRules,
    /// The columns that name a stream, in the table's order. They are its key.
    pub(super) prefix: Schema,
    /// `None` if the table is a single stream.
    encoder: Option<KeyEncoder>,
    pub(super) version: Field,
}

impl Target {
    pub(crate) fn stream_mode(&self, view: &dyn View) -> Result<StreamMode, Error> {
        let found = catalog::position_column(view, self.record.dataset, &self.schema)?;
        Ok(found.map_or(StreamMode::Off, |it| it.1))
    }

    /// Refuses a write of a materialized view.
    pub(crate) fn check_is_table(&self) -> Result<(), Error> {
        if !self.schema.is_materialized_view() {
            return Ok(());
        }
        let (name, reason) =
            (self.record.name.to_string(), DefinitionFault::ONLY_REFRESHED.to_owned());
        Err(Error::Rejected(Rejection::Definition(DefinitionFault::MaterializedView(name, reason))))
    }

    /// Refuses that too, and a change of a stream table other than an append. The log does both, but
    /// only at the commit, and only if some row is affected.
    pub(crate) fn check_mutable(&self, view: &dyn View) -> Result<(), Error> {
        self.check_is_table()?;
        let fault = match self.stream_mode(view)? {
            StreamMode::Off => return Ok(()),
            StreamMode::On(_) => DefinitionFault::Immutable,
            StreamMode::Frozen => DefinitionFault::FrozenOnBranch,
        };
        Err(Error::Rejected(Rejection::Definition(fault(self.record.name.to_string()))))
    }

    /// Returns whether new keys must be looked up. The heads of a stream table keep its keys unique.
    pub(crate) fn looks_up_keys(&self, view: &dyn View) -> Result<bool, Error> {
        Ok(self.is_key_enforced(view)? && self.stream_mode(view)? == StreamMode::Off)
    }

    pub(crate) fn streams(&self, view: &dyn View) -> Result<Option<StreamTable>, Error> {
        let rules = catalog::stream_rules(view, self.record.dataset, &self.schema)?;
        let (Some(rules), Some((version, names))) = (rules, self.schema.key_columns.split_last())
        else {
            return Ok(None);
        };
        let fields = self.schema.fields.iter().filter(|it| names.contains(&it.name)).cloned();
        let prefix = Schema { fields: fields.collect(), key_columns: names.to_vec() };
        let encoder = (!names.is_empty()).then(|| KeyEncoder::new(&prefix)).transpose()?;
        let version = self.schema.field(version).expect("a schema has its key columns").clone();
        Ok(Some(StreamTable {
            name: self.record.name.to_string(),
            rules,
            prefix,
            encoder,
            version,
        }))
    }
}

/// Returns versions at their greatest width.
pub(super) fn widened(versions: &ArrayRef) -> Result<Int64Array, Error> {
    let wide = cast(versions, &DataType::Int64).map_err(alluvium_rows::Error::from)?;
    Ok(wide.as_primitive::<Int64Type>().clone())
}

impl StreamTable {
    /// Returns the encoded key prefix of each of some rows. `rows` needs only those columns.
    pub(super) fn prefixes(&self, rows: &RecordBatch, count: usize) -> Result<Vec<Vec<u8>>, Error> {
        let Some(encoder) = &self.encoder else { return Ok(vec![Vec::new(); count]) };
        let mut all = Vec::with_capacity(count);
        encoder.encode_rows(rows, |_, prefix| {
            all.push(prefix.to_vec());
            Ok(())
        })?;
        Ok(all)
    }

    /// Returns the hash that identifies the stream of a prefix.
    pub(super) fn hash(&self, prefix: &[u8]) -> u128 {
        self.rules.stream(prefix)
    }

    /// Returns the last version of a stream, as this node has applied it.
    pub(crate) fn head(&self, view: &dyn View, prefix: &[u8]) -> Result<Option<i64>, Error> {
        Ok(catalog::stream_head(view, &self.rules, self.rules.stream(prefix))?.map(|it| it.last))
    }

    /// Adds checked rows, which must continue their runs. With `heads`, a new run must also follow
    /// the head that it has there.
    pub(crate) fn extend(
        &self,
        runs: &mut Runs,
        rows: &RecordBatch,
        heads: Option<&dyn View>,
    ) -> Result<(), Error> {
        let versions = rows.column_by_name(&self.version.name).expect("the rows are checked");
        let prefixes = self.prefixes(rows, rows.num_rows())?;
        for (prefix, &version) in prefixes.into_iter().zip(widened(versions)?.values()) {
            match runs.get_mut(&prefix) {
                Some((_, last)) if self.rules.accepts(Some(*last), version) => *last = version,
                Some((_, last)) => return Err(self.wrong_version(&prefix, version, Some(*last))),
                None => {
                    heads.iter().try_for_each(|view| self.check_head(*view, &prefix, version))?;
                    runs.insert(prefix, (version, version));
                }
            }
        }
        let (value, limit) = (runs.len() as u64, STREAMS_PER_WRITE_MAX as u64);
        match value <= limit {
            true => Ok(()),
            false => Err(Error::TooLarge { what: "write (in streams)", value, limit }),
        }
    }

    /// Returns the runs of some checked rows.
    pub(crate) fn runs(&self, rows: &[RecordBatch]) -> Result<Runs, Error> {
        let mut runs = Runs::new();
        rows.iter().try_for_each(|rows| self.extend(&mut runs, rows, None))?;
        Ok(runs)
    }

    /// Returns whether checked rows follow the heads that this node has applied.
    pub(crate) fn follows_heads(&self, view: &dyn View, rows: &[RecordBatch]) -> bool {
        let mut runs = Runs::new();
        rows.iter().all(|rows| self.extend(&mut runs, rows, Some(view)).is_ok())
    }

    fn check_head(&self, view: &dyn View, prefix: &[u8], version: i64) -> Result<(), Error> {
        let head = self.head(view, prefix)?;
        match self.rules.accepts(head, version) {
            true => Ok(()),
            false => Err(self.wrong_version(prefix, version, head)),
        }
    }

    /// Returns runs as an entry has them.
    pub(super) fn hashed(&self, runs: &Runs) -> Vec<VersionRun> {
        let mut all = Vec::from_iter(runs.iter().map(|(prefix, &(first, last))| VersionRun {
            stream: self.rules.stream(prefix),
            first,
            last,
        }));
        all.sort_unstable();
        all
    }

    /// Returns the error for the run with a hash, if there is one, whose stream has another head.
    pub(super) fn explain(&self, runs: &Runs, stream: u128, head: Option<i64>) -> Option<Error> {
        let (prefix, (first, _)) = runs.iter().find(|it| self.rules.stream(it.0) == stream)?;
        Some(self.wrong_version(prefix, *first, head))
    }

    fn wrong_version(&self, prefix: &[u8], version: i64, head: Option<i64>) -> Error {
        let values = self.encoder.as_ref().and_then(|it| it.describe(prefix).ok());
        let [columns, values] =
            [self.prefix.key_columns.join(", "), values.unwrap_or_default().join(", ")];
        let (table, stream) = (self.name.clone(), format!("({columns})=({values})"));
        let fault = WrongVersion { table, stream, version, head };
        Error::Rejected(Rejection::Definition(DefinitionFault::WrongVersion(Box::new(fault))))
    }
}
