//! `system.log`: the entries that the log still holds. Conditions on `index` limit what is read.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use alluvium_materialize::LogError;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, SharedError};
use alluvium_state_machine::catalog;
use alluvium_types::{Command, Entry, EntryKind, Envelope, LogIndex, Outcome, RegisterWith, Term};

use super::tables;

/// Entries that are read at once.
const CHUNK_ENTRIES: u64 = 512;

/// Which entries a statement can use: inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    low: u64,
    high: u64,
}

impl Bounds {
    /// Returns the bounds that conditions on `index` leave.
    pub(super) fn of(filters: &[Expr], at: LogIndex) -> Self {
        let mut bounds = Self { low: 0, high: at.0 };
        filters.iter().for_each(|filter| bounds.narrow(filter));
        bounds
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other conditions narrow nothing")]
    fn narrow(&mut self, filter: &Expr) {
        match filter {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                self.narrow(left);
                self.narrow(right);
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let swapped = op.swap();
                match (is_index(left), number(right), number(left), is_index(right), swapped) {
                    (true, Some(value), _, _, _) => self.apply(*op, value),
                    (_, _, Some(value), true, Some(op)) => self.apply(op, value),
                    _ => {}
                }
            }
            Expr::Between(between) if !between.negated && is_index(&between.expr) => {
                if let (Some(low), Some(high)) = (number(&between.low), number(&between.high)) {
                    self.apply(Operator::GtEq, low);
                    self.apply(Operator::LtEq, high);
                }
            }
            _ => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other operators narrow nothing")]
    fn apply(&mut self, op: Operator, value: u64) {
        match op {
            Operator::Eq => {
                self.low = self.low.max(value);
                self.high = self.high.min(value);
            }
            Operator::Gt => self.low = self.low.max(value.saturating_add(1)),
            Operator::GtEq => self.low = self.low.max(value),
            Operator::Lt => self.high = self.high.min(value.saturating_sub(1)),
            Operator::LtEq => self.high = self.high.min(value),
            _ => {}
        }
    }
}

fn is_index(expr: &Expr) -> bool {
    matches!(expr, Expr::Column(column) if column.name == "index")
}

fn number(expr: &Expr) -> Option<u64> {
    let Expr::Literal(value, _) = expr else { return None };
    let ScalarValue::UInt64(number) = value.cast_to(&DataType::UInt64).ok()? else { return None };
    number
}

pub(super) fn schema() -> SchemaRef {
    tables::schema(&[
        ("index", DataType::UInt64, false),
        ("term", DataType::UInt64, true),
        ("kind", DataType::Utf8, false),
        ("actor", DataType::Utf8, true),
        ("session", DataType::UInt64, true),
        ("sequence", DataType::UInt64, true),
        ("proposed_at_ms", DataType::UInt64, true),
        ("dataset", DataType::Utf8, true),
        ("rows", DataType::UInt64, true),
        ("bytes", DataType::UInt64, false),
        ("outcome", DataType::Utf8, true),
    ])
}

/// Returns the log's entries within `bounds`, read as the iterator is asked.
pub(super) fn chunks(
    scope: Arc<QueryScope>,
    bounds: Bounds,
) -> impl Iterator<Item = PlanResult<RecordBatch>> {
    let mut next = None;
    let mut ended = false;
    std::iter::from_fn(move || {
        if ended {
            return None;
        }
        let chunk = read_chunk(&scope, bounds, &mut next);
        ended = !matches!(chunk, Ok(Some(_)));
        chunk.map_err(DataFusionError::from).transpose()
    })
}

/// Reads the next chunk; `next` is where it begins, none before the first.
fn read_chunk(
    scope: &QueryScope,
    bounds: Bounds,
    next: &mut Option<u64>,
) -> Result<Option<RecordBatch>, Error> {
    let held = scope.sources.system.log_bounds();
    let held = held.map_err(|source| unreadable(LogIndex(bounds.low), source))?;
    let Some((first, last)) = held else { return Ok(None) };
    let begin = next.unwrap_or(bounds.low).max(first.0);
    let end = bounds.high.min(last.0).min(begin.saturating_add(CHUNK_ENTRIES - 1));
    if end < begin {
        return Ok(None);
    }
    let mut rows = Vec::with_capacity(usize::try_from(end - begin + 1).expect("a chunk is small"));
    for index in (begin..=end).map(LogIndex) {
        // The term first: if a purge takes it, it takes the entry too.
        let term = scope.sources.system.term(index).map_err(|source| unreadable(index, source))?;
        match scope.sources.log.entry(index) {
            Ok(entry) => rows.push(Row::of(scope, index, term, &entry)?),
            // Purged between the question for the bounds and this one.
            Err(LogError::Purged { .. }) => {}
            Err(source) => return Err(unreadable(index, Arc::new(source))),
        }
    }
    *next = Some(end + 1);
    batch(&rows).map(Some)
}

fn unreadable(index: LogIndex, source: SharedError) -> Error {
    Error::Delta { dataset: "system.log".to_owned(), index, source }
}

struct Row {
    index: u64,
    term: Option<u64>,
    kind: &'static str,
    envelope: Option<Envelope>,
    dataset: Option<String>,
    bytes: u64,
    outcome: Option<String>,
}

impl Row {
    fn of(
        scope: &QueryScope,
        index: LogIndex,
        term: Option<Term>,
        entry: &Entry,
    ) -> Result<Self, Error> {
        let envelope = match entry.kind() {
            EntryKind::Command => {
                Some(entry.envelope().map_err(|source| unreadable(index, Arc::new(source)))?)
            }
            EntryKind::Blank | EntryKind::Membership => None,
        };
        let kind = match (&envelope, entry.kind()) {
            (Some(envelope), _) => envelope.command.kind().name(),
            (None, EntryKind::Membership) => "membership",
            (None, EntryKind::Blank | EntryKind::Command) => "blank",
        };
        let dataset = envelope.as_ref().map(|e| dataset_of(scope, e)).transpose()?.flatten();
        let outcome = envelope.as_ref().map(|e| outcome_of(scope, index, e)).transpose()?.flatten();
        let bytes = entry.as_bytes().len() as u64;
        Ok(Self {
            index: index.0,
            term: term.map(|term| term.0),
            kind,
            envelope,
            dataset,
            bytes,
            outcome,
        })
    }

    fn rows(&self) -> Option<u64> {
        self.envelope.as_ref()?.command.inline_rows().map(u64::from)
    }
}

fn dataset_of(scope: &QueryScope, envelope: &Envelope) -> Result<Option<String>, Error> {
    if let Command::Register(register) | Command::RegisterWith(RegisterWith { register, .. }) =
        envelope.command.unfenced()
    {
        return Ok(Some(register.name.to_string()));
    }
    if let Command::Catalog(change) = envelope.command.unfenced()
        && let Some(name) = change.new_table()
    {
        return Ok(Some(name.to_string()));
    }
    let Some(key) = envelope.command.dataset() else { return Ok(None) };
    let record = catalog::dataset(scope.sources.view.as_ref(), key, LogIndex::MAX)?;
    Ok(Some(record.map_or_else(|| key.to_string(), |record| record.name.to_string())))
}

/// The session remembers its last answers; older ones are not known any more.
/// Says what became of a numbered command. An entry that repeats one took no effect: it must not look like a second one.
fn outcome_of(
    scope: &QueryScope,
    index: LogIndex,
    envelope: &Envelope,
) -> Result<Option<String>, Error> {
    let Some(session) = envelope.session else { return Ok(None) };
    let found = catalog::session_result(scope.sources.view.as_ref(), session)?;
    Ok(found.map(|record| match record.response.index {
        first if first == index => describe(&record.response.outcome),
        first => format!("repeats {first}"),
    }))
}

fn describe(outcome: &Outcome) -> String {
    match outcome {
        Outcome::SessionOpened { .. } => "session opened".to_owned(),
        Outcome::Registered { existing: true, .. } => "existing".to_owned(),
        Outcome::Registered { existing: false, .. } => "registered".to_owned(),
        Outcome::Evolved { schema_version } => format!("schema {}", schema_version.0),
        Outcome::Staged { part, .. } => format!("part {part}"),
        Outcome::Appended { rows } => counted(*rows, "row", "appended"),
        Outcome::Upserted { rows } => counted(*rows, "row", "upserted"),
        Outcome::Tombstoned { keys } => counted(*keys, "key", "hidden"),
        Outcome::Sealed { rows, .. } => counted(*rows, "row", "sealed"),
        Outcome::CompactionPlanned { file } => format!("file {file} planned"),
        Outcome::Attested { file } => format!("file {file} attested"),
        Outcome::Expired { floor, .. } => format!("floor {floor}"),
        Outcome::Swept { files } => counted(*files, "file", "swept"),
        Outcome::Dropped => "dropped".to_owned(),
        Outcome::Checked => "checked".to_owned(),
        Outcome::Committed { steps } => counted(u64::from(*steps), "step", "committed"),
        Outcome::ViewPut { replaced: false } => "defined".to_owned(),
        Outcome::ViewPut { replaced: true } => "defined anew".to_owned(),
        Outcome::ViewDropped => "dropped".to_owned(),
        Outcome::AccessChanged | Outcome::BucketsChanged | Outcome::Kept | Outcome::BlobChanged => {
            "changed".to_owned()
        }
        Outcome::Maintained => "done".to_owned(),
        Outcome::Rejected(rejection) => format!("rejected: {rejection}"),
    }
}

fn counted(count: u64, noun: &str, verb: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural} {verb}")
}

fn batch(rows: &[Row]) -> Result<RecordBatch, Error> {
    let number = |f: &dyn Fn(&Row) -> Option<u64>| -> ArrayRef {
        Arc::new(rows.iter().map(f).collect::<UInt64Array>())
    };
    let text = |f: &dyn Fn(&Row) -> Option<String>| -> ArrayRef {
        Arc::new(rows.iter().map(f).collect::<StringArray>())
    };
    let columns = vec![
        number(&|row| Some(row.index)),
        number(&|row| row.term),
        text(&|row| Some(row.kind.to_owned())),
        text(&|row| row.envelope.as_ref().map(|envelope| envelope.actor.clone())),
        number(&|row| row.envelope.as_ref()?.session.map(|session| session.id.0)),
        number(&|row| row.envelope.as_ref()?.session.map(|session| session.sequence.0)),
        number(&|row| row.envelope.as_ref().map(|envelope| envelope.proposed_at_ms)),
        text(&|row| row.dataset.clone()),
        number(&|row| row.rows()),
        number(&|row| Some(row.bytes)),
        text(&|row| row.outcome.clone()),
    ];
    tables::batch(schema(), columns)
}
