//! Source transactions, and their combined effect: the last state of each key that they touch.

use std::collections::BTreeMap;

use alluvium_rows::KeyEncoder;
use alluvium_types::LogWitness;
use arrow::array::{Array, RecordBatch};
use arrow::compute::interleave;

use crate::layout::RowBuilder;
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::{Error, Layout, Position, Verdict};

/// What a cell takes in memory beside its text.
const CELL_BYTES: usize = 48;

/// The values of a primary key, as text.
pub(crate) type Key = Vec<String>;

type KeyedRow = (Key, Vec<Cell>);

/// A value of a changed row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cell {
    Null,
    Text(String),
    /// The value that the row with this key had before. PostgreSQL omits large unchanged values.
    Unchanged(Key),
}

/// What a change stream reports.
#[derive(Debug)]
pub enum Event {
    /// A transaction has ended, or the stream has advanced without one.
    Commit(Commit),
    /// The next transaction does not fit the descriptions, and is newer than they are. The stream
    /// must be opened again.
    Redefined,
    /// The source cannot send its log from here on.
    Lost,
}

/// One transaction of the source.
#[derive(Debug, Default)]
pub struct Commit {
    /// The position after it.
    pub position: Position,
    /// When it committed by the source's clock, in milliseconds since 1970; `None` if the stream is
    /// only idle.
    pub at_ms: Option<u64>,
    /// The new witness of all tables up to this position.
    pub witness: Option<LogWitness>,
    /// What it does to each table that lacks it, by the table's place in the stream's request.
    pub tables: BTreeMap<usize, TableCommit>,
    /// An estimate of the memory that it takes.
    pub bytes: usize,
}

impl Commit {
    pub(crate) fn table(&mut self, table: usize) -> &mut TableCommit {
        self.tables.entry(table).or_default()
    }

    /// Adds an insert, update or delete.
    pub(crate) fn add(
        &mut self,
        table: usize,
        key_positions: &[usize],
        before: Option<&[Cell]>,
        after: Option<Vec<Cell>>,
    ) {
        let own = self.tables.entry(table).or_default();
        if matches!(own.verdict, Verdict::Stale(_)) {
            return;
        }
        let bytes = own.bytes;
        if let Err(reason) = own.add(key_positions, before, after) {
            own.verdict = Verdict::Stale(reason);
        }
        self.bytes += own.bytes - bytes;
        if TRANSACTION_BYTES_MAX < self.bytes
            && let Some(largest) = self.tables.values_mut().max_by_key(|it| it.bytes)
        {
            self.bytes -= largest.bytes;
            *largest = TableCommit {
                verdict: Verdict::Stale("a transaction is too large"),
                ..TableCommit::default()
            };
        }
    }

    pub(crate) fn truncate(&mut self, table: usize) {
        let own = self.tables.entry(table).or_default();
        (own.truncates, own.rows) = (true, Vec::new());
        self.bytes -= std::mem::take(&mut own.bytes);
    }
}

/// One transaction of the source, as far as it concerns a table.
#[derive(Debug, Default)]
pub struct TableCommit {
    /// Whether its changes tell the table's rows.
    pub verdict: Verdict,
    /// The new witness of the table.
    pub witness: Option<LogWitness>,
    truncates: bool,
    /// The key before each change, and the key and row after it.
    rows: Vec<(Option<Key>, Option<KeyedRow>)>,
    bytes: usize,
}

impl TableCommit {
    /// Returns whether it has changed single rows.
    #[must_use]
    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty()
    }

    /// Fails with the reason for a new copy.
    fn add(
        &mut self,
        key_positions: &[usize],
        before: Option<&[Cell]>,
        after: Option<Vec<Cell>>,
    ) -> Result<(), &'static str> {
        let key_of = |row: &[Cell]| {
            let value = |at: &usize| match row.get(*at) {
                Some(Cell::Text(text)) => Ok(text.clone()),
                Some(Cell::Null | Cell::Unchanged(_)) | None => Err("a change lacks its key"),
            };
            key_positions.iter().map(value).collect::<Result<Key, _>>()
        };
        let before = before.map(key_of).transpose()?;
        let mut after = after.map(|row| key_of(&row).map(|key| (key, row))).transpose()?;
        if let Some((key, row)) = &mut after {
            for cell in row {
                self.bytes += CELL_BYTES;
                match cell {
                    Cell::Unchanged(origin) => origin.clone_from(before.as_ref().unwrap_or(key)),
                    Cell::Text(text) => self.bytes += text.len(),
                    Cell::Null => {}
                }
            }
        }
        let keys = before.iter().chain(after.as_ref().map(|(key, _)| key)).flatten();
        self.bytes += keys.map(|text| 2 * CELL_BYTES + text.len()).sum::<usize>();
        self.rows.push((before, after));
        Ok(())
    }
}

/// The combined effect of consecutive transactions.
#[derive(Debug, Default)]
pub struct Changes {
    /// Whether all earlier rows are removed.
    pub truncates: bool,
    /// The number of inserted, updated and deleted rows.
    pub count: u64,
    /// An estimate of the memory that they take.
    pub bytes: usize,
    /// `None` for a deleted row.
    rows: BTreeMap<Key, Option<Vec<Cell>>>,
}

impl Changes {
    /// Returns whether the table stays as it is.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.truncates && self.rows.is_empty()
    }

    /// Adds the next transaction.
    pub fn add(&mut self, commit: TableCommit) {
        if commit.truncates {
            (self.truncates, self.rows) = (true, BTreeMap::new());
        }
        self.count += commit.rows.len() as u64;
        self.bytes += commit.bytes;
        for (before, mut after) in commit.rows {
            for (at, cell) in after.iter_mut().flat_map(|(_, row)| row.iter_mut().enumerate()) {
                if let Cell::Unchanged(origin) = cell
                    && let Some(Some(earlier)) = self.rows.get(origin)
                {
                    *cell = earlier[at].clone();
                    self.bytes += if let Cell::Text(text) = cell { text.len() } else { 0 };
                }
            }
            self.rows.extend(before.map(|key| (key, None)));
            self.rows.extend(after.map(|(key, row)| (key, Some(row))));
        }
    }

    /// Returns the keys, as text, of the rows whose present values [`Changes::rows`] needs.
    #[must_use]
    pub fn needed_keys(&self) -> Vec<&Vec<String>> {
        let mut keys: Vec<_> = self.unchanged().map(|(_, _, key)| key).collect();
        keys.sort();
        keys.dedup();
        keys
    }

    /// Returns the encoded keys of all rows that are replaced or deleted.
    ///
    /// # Errors
    /// If a value does not fit its column.
    pub fn keys(&self, layout: &Layout) -> Result<Vec<Vec<u8>>, Error> {
        encoded(layout, self.rows.keys())
    }

    /// Returns the new rows. `present` has the table's rows with the [`Changes::needed_keys`];
    /// if one is missing, the result is `None`.
    ///
    /// # Errors
    /// If a value does not fit its column.
    pub fn rows(
        &self,
        layout: &Layout,
        present: &[RecordBatch],
    ) -> Result<Option<RecordBatch>, Error> {
        let mut builder = RowBuilder::new(&layout.schema, &layout.targets);
        for row in self.rows.values().flatten() {
            for (at, cell) in row.iter().enumerate() {
                builder.push(at, if let Cell::Text(text) = cell { Some(text) } else { None })?;
            }
            builder.end_row();
        }
        let batch = builder.take()?;
        let mut places = BTreeMap::new();
        for (number, rows) in present.iter().enumerate() {
            let keys = keys_of(layout, rows)?.into_iter().enumerate();
            places.extend(keys.map(|(row, key)| (key, (number + 1, row))));
        }
        // For each column with an omitted value, the batch and row that each value comes from.
        let mut picks: BTreeMap<usize, Vec<(usize, usize)>> = BTreeMap::new();
        let origins = encoded(layout, self.unchanged().map(|(_, _, key)| key))?;
        for ((row, column, _), origin) in self.unchanged().zip(origins) {
            let Some(place) = places.get(&origin) else { return Ok(None) };
            let own = || (0..batch.num_rows()).map(|row| (0, row)).collect();
            picks.entry(layout.targets[column]).or_insert_with(own)[row] = *place;
        }
        let mut columns = batch.columns().to_vec();
        for (at, picks) in picks {
            let all = std::iter::once(&batch).chain(present);
            let all: Vec<&dyn Array> = all.map(|rows| rows.column(at).as_ref()).collect();
            columns[at] = interleave(&all, &picks).map_err(alluvium_rows::Error::from)?;
        }
        Ok(Some(RecordBatch::try_new(batch.schema(), columns).map_err(alluvium_rows::Error::from)?))
    }

    /// Returns the row, the column and the origin of each omitted value.
    fn unchanged(&self) -> impl Iterator<Item = (usize, usize, &Key)> {
        self.rows.values().flatten().enumerate().flat_map(|(row, cells)| {
            cells.iter().enumerate().filter_map(move |(column, cell)| match cell {
                Cell::Unchanged(key) => Some((row, column, key)),
                Cell::Null | Cell::Text(_) => None,
            })
        })
    }
}

fn encoded<'a>(
    layout: &Layout,
    keys: impl Iterator<Item = &'a Key>,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut builder = RowBuilder::new(&layout.schema, &layout.key_targets);
    for key in keys {
        key.iter().enumerate().try_for_each(|(at, text)| builder.push(at, Some(text)))?;
        builder.end_row();
    }
    keys_of(layout, &builder.take()?)
}

pub(crate) fn keys_of(layout: &Layout, rows: &RecordBatch) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = Vec::new();
    KeyEncoder::new(&layout.schema)?.encode_rows(rows, |_, key| {
        keys.push(key.to_vec());
        Ok(())
    })?;
    Ok(keys)
}
