//! Completes new events: an omitted version gets the next one of its stream, and the positions are
//! left NULL, because only the log can assign them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_state_machine::record::StreamMode;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Field, POSITION_COLUMN, Schema};
use arrow::array::{Array as _, ArrayRef, Int64Array, RecordBatch, RecordBatchOptions};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::SchemaRef;

use super::streams::{Runs, StreamTable, widened};
use crate::context::Context;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::declared_types::fit;
use crate::tables::defaults::place_for;
use crate::tables::generated::inputs;

/// The versions that the rows of one write have reached. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Numbering {
    // Shared by the slices of the write, and never held across an await.
    last: Arc<Mutex<BTreeMap<Vec<u8>, i64>>>,
    /// Those of the transaction's earlier statements.
    earlier: Arc<Runs>,
    /// The numbers of its rows with a given version, and with an omitted one.
    counts: Arc<[AtomicUsize; 2]>,
    /// The streams whose first version it has chosen, by their hashes.
    chosen: Arc<Mutex<BTreeSet<u128>>>,
}

impl Numbering {
    /// Returns a numbering that continues some runs, and shares only what it has chosen.
    pub(crate) fn after(&self, earlier: Arc<Runs>) -> Self {
        Self { last: Arc::default(), earlier, ..self.clone() }
    }

    /// Returns whether it has chosen a version.
    pub(crate) fn is_used(&self) -> bool {
        0 < self.counts()[1]
    }

    /// Returns the numbers of rows so far whose version was given, and omitted.
    pub(crate) fn counts(&self) -> [usize; 2] {
        self.counts.each_ref().map(|it| it.load(Ordering::Relaxed))
    }

    /// Returns whether it has derived a stream's versions from its head.
    pub(crate) fn has_chosen(&self, stream: u128) -> bool {
        self.chosen.lock().unwrap_or_else(PoisonError::into_inner).contains(&stream)
    }

    /// Returns a hash of one of its streams.
    pub(crate) fn first_stream(&self) -> u32 {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let hash = xxhash_rust::xxh3::xxh3_64(last.keys().next().map_or(&[], Vec::as_slice));
        let [a, b, c, d, ..] = hash.to_le_bytes();
        u32::from_le_bytes([a, b, c, d])
    }
}

/// A table with positions.
#[derive(Debug)]
pub(super) struct Events {
    columns: SchemaRef,
    /// `None` unless it is a stream table.
    streams: Option<StreamTable>,
    cx: Arc<Context>,
}

impl Events {
    pub(super) fn of(
        cx: &Arc<Context>,
        view: &dyn View,
        table: &Target,
    ) -> Result<Option<Self>, Error> {
        match catalog::position_column(view, table.record.dataset, &table.schema)? {
            None => return Ok(None),
            Some((_, StreamMode::Frozen)) => table.check_mutable(view)?,
            Some((_, StreamMode::On(_) | StreamMode::Off)) => {}
        }
        let (columns, cx) = (alluvium_rows::to_arrow(&table.schema), Arc::clone(cx));
        Ok(Some(Self { columns, streams: table.streams(view)?, cx }))
    }

    /// Returns rows with their versions, and with the column of positions. Errors count rows from
    /// `first_row`.
    pub(super) fn complete(
        &self,
        numbering: &Numbering,
        declared_types: &BTreeMap<String, String>,
        mut rows: RecordBatch,
        first_row: usize,
    ) -> Result<RecordBatch, Error> {
        let count = rows.num_rows();
        let has_positions = has_values(&rows, POSITION_COLUMN);
        if !has_positions {
            rows = self.with_column(rows, POSITION_COLUMN, &Int64Array::new_null(count))?;
        }
        let Some(table) = &self.streams else { return Ok(rows) };
        if has_positions {
            let message = "the log assigns column \"_position\"; leave it out".to_owned();
            return Err(alluvium_query::Error::refused("428C9", message).into());
        }
        let stored = |columns: &Schema| inputs(&rows, columns).map_err(|it| it.moved_by(first_row));
        let prefixes = table.prefixes(&fit(declared_types, stored(&table.prefix)?)?, count)?;
        let given = match has_values(&rows, &table.version.name) {
            true => {
                let fields = vec![Field { nullable: true, ..table.version.clone() }];
                widened(stored(&Schema { fields, key_columns: Vec::new() })?.column(0))?
            }
            false => Int64Array::new_null(count),
        };
        numbering.counts[0].fetch_add(count - given.null_count(), Ordering::Relaxed);
        numbering.counts[1].fetch_add(given.null_count(), Ordering::Relaxed);
        let mut last = numbering.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut chosen = numbering.chosen.lock().unwrap_or_else(PoisonError::into_inner);
        let mut versions = Vec::with_capacity(count);
        for (prefix, given) in prefixes.into_iter().zip(&given) {
            let own =
                || last.get(&prefix).copied().or(numbering.earlier.get(&prefix).map(|it| it.1));
            let version = match given {
                Some(given) => given,
                None => {
                    let mut head = own();
                    if head.is_none() {
                        chosen.insert(table.hash(&prefix));
                        head = table.head(self.cx.view(), &prefix)?;
                    }
                    head.unwrap_or(0)
                        .checked_add(1)
                        .ok_or_else(|| exhausted(&table.version.name))?
                }
            };
            versions.push(version);
            last.insert(prefix, version);
        }
        self.with_column(rows, &table.version.name, &Int64Array::from(versions))
    }

    /// Adds or replaces a column of integers.
    fn with_column(
        &self,
        rows: RecordBatch,
        name: &str,
        values: &Int64Array,
    ) -> Result<RecordBatch, Error> {
        let (nth, field) = self.columns.column_with_name(name).expect("the table has it");
        let exact = CastOptions { safe: false, ..CastOptions::default() };
        let values: ArrayRef = cast_with_options(values, field.data_type(), &exact)
            .map_err(|_too_large| exhausted(name))?;
        let (schema, mut columns, count) = rows.into_parts();
        let mut fields = schema.fields().to_vec();
        let given = fields.iter().position(|it| it.name() == name);
        let start = given.unwrap_or_else(|| place_for(&fields, &self.columns, nth));
        let replaced = start..start + usize::from(given.is_some());
        fields.splice(replaced.clone(), [Arc::new(field.clone())]);
        columns.splice(replaced, [values]);
        let (schema, options) = (
            arrow::datatypes::Schema::new(fields),
            RecordBatchOptions::new().with_row_count(Some(count)),
        );
        let rows = RecordBatch::try_new_with_options(schema.into(), columns, &options);
        Ok(rows.map_err(alluvium_rows::Error::from)?)
    }
}

fn has_values(rows: &RecordBatch, column: &str) -> bool {
    rows.column_by_name(column).is_some_and(|it| it.logical_null_count() < it.len())
}

fn exhausted(column: &str) -> Error {
    let reason = "the stream has reached the greatest version of its type".to_owned();
    StatementFault::NotAValue { column: column.to_owned(), reason }.into()
}
