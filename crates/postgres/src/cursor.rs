//! Cursors: `DECLARE`, `FETCH`, `MOVE` and `CLOSE`.
//!
//! A cursor reads its query as rows are fetched. One `WITH HOLD` is materialized by its `DECLARE`,
//! so it needs no snapshot, query slot or timeout afterwards. An erasure in one of its tables
//! deletes those rows.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_engine::{CursorInfo, Error, Hold, Statement};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use pgwire::api::portal::Format;

use crate::extended::{NAMES_MAX, Portal, no_portal};
use crate::failure::{Failure, Stop, state};
use crate::rows::{Batches, Rows, check_hold, fields};
use crate::session::{Block, Session};
use crate::statement::{Outcome, Started, done, no_transaction};

/// The maximum number of `WITH HOLD` cursors in a session. Each keeps about 8 MiB in memory.
const HOLDABLE_MAX: usize = 64;

/// The open cursors of a session, by name.
#[derive(Default)]
pub(crate) struct Cursors(BTreeMap<String, Cursor>);

/// A cursor that `DECLARE` has opened.
pub(crate) struct Cursor {
    info: CursorInfo,
    hold: Hold,
    pub(crate) schema: SchemaRef,
    /// The number of savepoints when it was declared, or `None` once that has committed.
    savepoints: Option<usize>,
    /// A fetch takes the source, and puts it back with its last row. One that fails does not, so no
    /// later fetch can skip the rows that were lost.
    source: Arc<Mutex<Option<Source>>>,
}

/// The rows that have not been fetched.
struct Source {
    /// The remainder of the batch in which the last fetch ended.
    rest: Option<RecordBatch>,
    batches: stream::Fuse<Batches>,
}

impl Source {
    /// Returns up to `count` rows, or `None` at the end.
    async fn next(&mut self, count: u64) -> Result<Option<RecordBatch>, Error> {
        let batch = match self.rest.take() {
            Some(rest) => Some(rest),
            None => self.batches.try_next().await?,
        };
        Ok(batch.map(|batch| {
            let taken = batch.num_rows().min(usize::try_from(count).unwrap_or(usize::MAX));
            let left = batch.num_rows() - taken;
            self.rest = (0 < left).then(|| batch.slice(taken, left));
            batch.slice(0, taken)
        }))
    }
}

impl Cursor {
    /// Returns the format of its rows, unless a `Bind` specifies one.
    pub(crate) fn format(&self) -> Format {
        if self.info.is_binary { Format::UnifiedBinary } else { Format::UnifiedText }
    }

    /// Returns the next `count` rows, which are read as they are sent.
    fn take(&self, name: &str, count: u64) -> Result<Batches, Failure> {
        check_hold(&self.hold, name)?;
        if count == 0 {
            return Ok(stream::empty().boxed());
        }
        let source = self.source.lock().unwrap_or_else(PoisonError::into_inner).take();
        let source = source.ok_or_else(|| {
            let message = format!("cursor {name:?} cannot be read: a FETCH of it did not complete");
            Failure::new(state::WRONG_STATE, message).with_hint("close it and declare it again")
        })?;
        let start = Some((source, count, Arc::clone(&self.source)));
        let batches = stream::try_unfold(start, |fetching| async move {
            let Some((mut source, count, slot)) = fetching else { return Ok::<_, Error>(None) };
            let batch = source.next(count).await?;
            let left = batch.as_ref().map_or(0, |batch| count - batch.num_rows() as u64);
            if left == 0 {
                *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(source);
                return Ok(batch.map(|batch| (batch, None)));
            }
            Ok(batch.map(|batch| (batch, Some((source, left, slot)))))
        });
        Ok(batches.fuse().boxed())
    }
}

impl Cursors {
    pub(crate) fn get(&self, name: &str) -> Option<&Cursor> {
        self.0.get(name)
    }

    pub(crate) fn close(&mut self, name: &str) {
        self.0.remove(name);
    }

    pub(crate) fn close_all(&mut self) {
        self.0.clear();
    }

    /// Keeps the holdable cursors of a transaction that has committed, and closes its others.
    pub(crate) fn commit(&mut self) {
        self.0.retain(|_, cursor| {
            cursor.savepoints = None;
            cursor.info.is_holdable
        });
    }

    /// Closes the cursors that were declared while the transaction had at least so many savepoints.
    pub(crate) fn roll_back(&mut self, savepoints: usize) {
        self.0.retain(|_, cursor| cursor.savepoints.is_none_or(|own| own < savepoints));
    }

    /// Moves the cursors of released savepoints to the last of those that remain.
    pub(crate) fn release(&mut self, remaining: usize) {
        for cursor in self.0.values_mut() {
            cursor.savepoints = cursor.savepoints.map(|own| own.min(remaining));
        }
    }

    /// Returns the total size of their SQL text.
    pub(crate) fn text_bytes(&self) -> usize {
        self.0.values().map(|cursor| cursor.info.statement.len()).sum()
    }

    /// Adds the rows of `pg_cursors` to the settings of a query.
    pub(crate) fn add_to(&self, settings: &mut BTreeMap<String, String>) {
        self.0.iter().for_each(|(name, cursor)| cursor.info.add_to(name, settings));
    }

    fn check_limits(&self, is_holdable: bool) -> Result<(), Failure> {
        let held = || self.0.values().filter(|cursor| cursor.info.is_holdable).count();
        let message = if NAMES_MAX <= self.0.len() {
            format!("too many cursors in this session (limit {NAMES_MAX})")
        } else if is_holdable && HOLDABLE_MAX <= held() {
            format!("too many WITH HOLD cursors in this session (limit {HOLDABLE_MAX})")
        } else {
            return Ok(());
        };
        Err(Failure::new("53000", message).with_hint("close unused ones"))
    }
}

pub(crate) fn duplicate_cursor(name: &str) -> Failure {
    Failure::new(state::DUPLICATE_CURSOR, format!("cursor {name:?} already exists"))
}

impl Session {
    /// Runs a `DECLARE`, of which `query` is a part.
    pub(crate) async fn declare(
        &mut self,
        (sql, query): (&Statement, &str),
        name: &str,
        (is_binary, is_holdable): (bool, bool),
    ) -> Result<Outcome, Stop> {
        let savepoints = match &self.block {
            Block::Open(open) => Some(open.savepoints.len()),
            Block::None if is_holdable => None,
            Block::None | Block::Failed(_) => return Err(no_transaction().into()),
        };
        if self.cursors.get(name).is_some() || self.portals.contains_key(name) {
            return Err(duplicate_cursor(name).into());
        }
        self.cursors.check_limits(is_holdable)?;
        self.check_room(sql.text().len())?;
        let (statement, created_ms) = (sql.text().to_owned(), self.node.wall_ms());
        let Started { schema, batches, hold, .. } =
            self.start_query(&sql.with_text(query), is_holdable).await?;
        // Rejects a column that has no PostgreSQL type.
        fields(&schema, &Format::UnifiedText)?;
        let source = Arc::new(Mutex::new(Some(Source { rest: None, batches: batches.fuse() })));
        let info = CursorInfo { statement, is_holdable, is_binary, created_ms };
        self.cursors.0.insert(name.to_owned(), Cursor { info, hold, schema, savepoints, source });
        done("DECLARE CURSOR")
    }

    /// Returns the next `count` rows of a cursor or a running portal, or all that remain.
    pub(crate) async fn fetch(
        &mut self,
        name: &str,
        count: Option<u64>,
        format: Option<&Format>,
    ) -> Result<Rows, Failure> {
        let count = count.unwrap_or(u64::MAX);
        let Some(cursor) = self.cursors.get(name) else {
            let rows = self.portals.get_mut(name).and_then(Portal::rows);
            let rows = rows.ok_or_else(|| no_portal(name))?;
            rows.check_held(name)?;
            return rows.part(count).await;
        };
        let fields = fields(&cursor.schema, format.unwrap_or(&cursor.format()))?;
        let (columns, mode) = ((Arc::clone(&cursor.schema), fields), self.mode()?);
        Ok(Rows::new(columns, cursor.take(name, count)?, self.cancel_key.statement()).in_mode(mode))
    }

    /// Runs `MOVE`.
    pub(crate) async fn skip(&mut self, name: &str, count: Option<u64>) -> Result<Outcome, Stop> {
        let skipped = self.fetch(name, count, None).await?.skip_all().await?;
        done(&format!("MOVE {skipped}"))
    }

    /// Runs `CLOSE`, of all cursors if there is no name.
    pub(crate) fn close_cursor(&mut self, name: Option<&str>) -> Result<Outcome, Stop> {
        let Some(name) = name else {
            self.cursors.close_all();
            self.portals.clear();
            return done("CLOSE CURSOR ALL");
        };
        self.cursors.close(name);
        self.portals.remove(name);
        done("CLOSE CURSOR")
    }
}
