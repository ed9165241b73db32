//! Statement statistics: calls, rows and durations by normalized text, as in `system.statements`.
//!
//! They are in this node's memory only, and hold no constant of any statement.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::{ArrayRef, Float64Array, StringArray, UInt64Array};
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;

use alluvium_semantics::error::Error;
use alluvium_stdx::Clock;

use crate::sql::Statement;

/// Beyond this, the statement that has not run for longest is evicted.
const STATEMENTS_MAX: usize = 1_000;
/// The leading bits that are kept of a duration, which makes a percentile at most 1/16 too high.
const PRECISION_BITS: u32 = 5;

#[derive(Debug, Default)]
pub struct Statistics(Mutex<BTreeMap<String, Totals>>);

#[derive(Debug, Default)]
struct Totals {
    calls: u64,
    errors: u64,
    rows: u64,
    total_us: u64,
    max_us: u64,
    last_ns: u64,
    /// Calls by rounded duration in microseconds.
    durations: BTreeMap<u64, u64>,
}

/// One call of a statement, which is counted when this is dropped.
#[derive(Debug)]
pub struct StatementTimer {
    /// Rows returned or changed.
    pub rows: u64,
    /// Whether it ended with an error.
    pub has_failed: bool,
    sql: Statement,
    begun_ns: u64,
    clock: Arc<dyn Clock>,
    statistics: Arc<Statistics>,
}

impl Drop for StatementTimer {
    fn drop(&mut self) {
        let (now_ns, text) = (self.clock.monotonic_ns(), self.sql.sql().normalized());
        let mut all = self.statistics.lock();
        // It may have failed because it has a value in double quotes.
        let is_suspect = self.has_failed && !all.contains_key(text);
        let text = text.split_once('"').filter(|_| is_suspect).map_or(text, |(start, _)| start);
        if STATEMENTS_MAX <= all.len()
            && !all.contains_key(text)
            && let Some(oldest) =
                all.iter().min_by_key(|(_, it)| it.last_ns).map(|(text, _)| text.clone())
        {
            all.remove(&oldest);
        }
        let totals = match all.get_mut(text) {
            Some(totals) => totals,
            None => all.entry(text.to_owned()).or_default(),
        };
        let took_us = now_ns.saturating_sub(self.begun_ns) / 1_000;
        let dropped_bits = (u64::BITS - took_us.leading_zeros()).saturating_sub(PRECISION_BITS);
        *totals.durations.entry(took_us | ((1 << dropped_bits) - 1)).or_default() += 1;
        totals.calls += 1;
        totals.errors += u64::from(self.has_failed);
        totals.rows += self.rows;
        totals.total_us += took_us;
        (totals.max_us, totals.last_ns) = (totals.max_us.max(took_us), now_ns);
    }
}

impl Statistics {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Totals>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn start(self: &Arc<Self>, sql: &Statement, clock: &Arc<dyn Clock>) -> StatementTimer {
        StatementTimer {
            rows: 0,
            has_failed: true,
            sql: sql.clone(),
            begun_ns: clock.monotonic_ns(),
            clock: Arc::clone(clock),
            statistics: Arc::clone(self),
        }
    }

    pub fn clear(&self) {
        self.lock().clear();
    }
}

impl Totals {
    fn percentile_us(&self, percent: u64) -> u64 {
        let mut seen = 0;
        let found = self.durations.iter().find(|(_, calls)| {
            seen += **calls;
            self.calls * percent <= seen * 100
        });
        found.map_or(0, |(us, _)| self.max_us.min(*us))
    }
}

type Column = (&'static str, fn(&Totals) -> u64);
const COUNTS: [Column; 3] =
    [("calls", |it| it.calls), ("errors", |it| it.errors), ("rows", |it| it.rows)];
const DURATIONS: [Column; 6] = [
    ("total_ms", |it| it.total_us),
    ("mean_ms", |it| it.total_us / it.calls),
    ("p50_ms", |it| it.percentile_us(50)),
    ("p95_ms", |it| it.percentile_us(95)),
    ("p99_ms", |it| it.percentile_us(99)),
    ("max_ms", |it| it.max_us),
];

pub fn schema() -> SchemaRef {
    let mut fields = vec![Field::new("sql", DataType::Utf8, false)];
    fields.extend(COUNTS.map(|(name, _)| Field::new(name, DataType::UInt64, false)));
    fields.extend(DURATIONS.map(|(name, _)| Field::new(name, DataType::Float64, false)));
    Arc::new(Schema::new(fields))
}

pub fn rows(statistics: &Statistics) -> Result<RecordBatch, Error> {
    let all = statistics.lock();
    let mut columns: Vec<ArrayRef> = vec![Arc::new(StringArray::from_iter_values(all.keys()))];
    for (_, count) in COUNTS {
        columns.push(Arc::new(UInt64Array::from_iter_values(all.values().map(count))));
    }
    for (_, us) in DURATIONS {
        columns.push(Arc::new(Float64Array::from_iter_values(
            all.values().map(|it| us(it) as f64 / 1e3),
        )));
    }
    RecordBatch::try_new(schema(), columns).map_err(Error::rows)
}
