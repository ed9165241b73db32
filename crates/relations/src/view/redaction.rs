//! Redaction of a view's columns, in an operator through which the optimizer moves nothing.
//!
//! A mask hides at least as many characters as it shows, and does not reveal how many.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions, StringArray,
    new_null_array,
};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, Partitioning,
    PlanProperties,
};
use futures::TryStreamExt as _;

use alluvium_semantics::error::{Error, find};
use alluvium_storage::Error as StorageError;
use alluvium_types::{DatasetName, Redaction, ViewColumn};

/// What stands for characters that are hidden, however many they are.
pub const STARS: &str = "***";
/// Bytes of a hash that are shown: enough that no two values meet.
const HASH_BYTES: usize = 16;

/// A column that a view shows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shown {
    /// Where it is in the rows below.
    pub(super) source: usize,
    pub(super) redaction: Option<Redaction>,
}

/// Makes the columns that a view shows from the rows below it.
#[derive(Clone)]
pub struct Redactor {
    pub(super) hash_key: [u8; 32],
    pub(super) shown: Vec<Shown>,
    pub(super) schema: SchemaRef,
}

impl Redactor {
    pub fn show(&self, batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let show = |it: &Shown| redacted(batch.column(it.source), it.redaction, &self.hash_key);
        let values = self.shown.iter().map(show).collect::<Result<_, _>>()?;
        let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), values, &rows)
    }
}

/// It omits the key.
impl fmt::Debug for Redactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shown.fmt(f)
    }
}

/// Shows rows as a view does.
pub(super) struct ViewExec {
    view: DatasetName,
    input: Arc<dyn ExecutionPlan>,
    redactor: Redactor,
    properties: Arc<PlanProperties>,
}

impl ViewExec {
    pub(super) fn new(
        view: DatasetName,
        input: Arc<dyn ExecutionPlan>,
        redactor: Redactor,
    ) -> Self {
        let parts = input.output_partitioning().partition_count();
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&redactor.schema)),
            Partitioning::UnknownPartitioning(parts),
            input.pipeline_behavior(),
            input.boundedness(),
        ));
        Self { view, input, redactor, properties }
    }
}

impl fmt::Debug for ViewExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The key is no one's to read.
        write!(f, "ViewExec({})", self.view)
    }
}

impl DisplayAs for ViewExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema();
        let columns = schema.fields().iter().zip(&self.redactor.shown);
        let redacted = columns.filter(|(_, shown)| shown.redaction.is_some());
        let redacted: Vec<&str> = redacted.map(|(field, _)| field.name().as_str()).collect();
        write!(f, "ViewExec: view={}, redacted=[{}]", self.view, redacted.join(", "))
    }
}

impl ExecutionPlan for ViewExec {
    fn name(&self) -> &'static str {
        "ViewExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let [input] = <[_; 1]>::try_from(children).expect("a view is over one plan");
        Ok(Arc::new(Self::new(self.view.clone(), input, self.redactor.clone())))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> PlanResult<SendableRecordBatchStream> {
        let view = self.view.to_string();
        let rows = self.input.execute(partition, context)?;
        let rows = rows.map_err(move |error| sanitized(&view, error));
        let redactor = self.redactor.clone();
        let shown = rows
            .and_then(move |batch| std::future::ready(redactor.show(&batch).map_err(Into::into)));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), shown)))
    }
}

/// Returns what may be told of a failure below a view. A filter fails on a value, which the message has and the view may not show; nor
/// is the name told of a view that this one is over.
pub(super) fn sanitized(view: &str, error: DataFusionError) -> DataFusionError {
    let is_of_filter = match find::<Error>(&error) {
        Some(own) => matches!(own, Error::ViewBroken { .. }),
        // Functions fail in every way, also with the error of a library of theirs: a pattern that is none is repeated. So what may
        // pass is named here, not what may not.
        None => {
            let is_of_machine = matches!(
                error.find_root(),
                DataFusionError::ResourcesExhausted(_)
                    | DataFusionError::IoError(_)
                    | DataFusionError::ObjectStore(_)
                    | DataFusionError::ParquetError(_)
            );
            !is_of_machine && StorageError::find_in(&error).is_none()
        }
    };
    match is_of_filter {
        true => {
            let (view, reason) =
                (view.to_owned(), "its WHERE condition failed on a row".to_owned());
            DataFusionError::External(Box::new(Error::ViewBroken { view, reason }))
        }
        false => error,
    }
}

fn redacted(
    values: &ArrayRef,
    redaction: Option<Redaction>,
    key: &[u8; 32],
) -> Result<ArrayRef, ArrowError> {
    match redaction {
        None => Ok(Arc::clone(values)),
        Some(Redaction::Null) => Ok(new_null_array(values.data_type(), values.len())),
        Some(Redaction::Hash) => hashed(values, key),
        Some(Redaction::Mask { prefix, suffix }) => {
            let texts = values.as_string::<i32>().iter();
            let masked = texts.map(|text| text.map(|text| masked(text, prefix, suffix)));
            Ok(Arc::new(masked.collect::<StringArray>()))
        }
    }
}

/// Returns BLAKE3 of each value's text, keyed, and cut to 128 bits.
pub fn hashed(values: &ArrayRef, key: &[u8; 32]) -> Result<ArrayRef, ArrowError> {
    let format = FormatOptions::default();
    let formatter = ArrayFormatter::try_new(values, &format)?;
    let hash = |row: usize| {
        // A time that no calendar has is written as the failure to write it, which would tell of the value if it were one of the query.
        let text = formatter.value(row).to_string();
        let hash = blake3::keyed_hash(key, text.as_bytes()).to_hex();
        hash.as_str()[..HASH_BYTES * 2].to_owned()
    };
    let hashes = (0..values.len()).map(|row| values.is_valid(row).then(|| hash(row)));
    Ok(Arc::new(hashes.collect::<StringArray>()))
}

/// Shows the ends of a text when at least as many characters stay hidden between them.
pub fn masked(text: &str, prefix: u8, suffix: u8) -> String {
    let (prefix, suffix) = (usize::from(prefix), usize::from(suffix));
    let letters: Vec<char> = text.chars().collect();
    if letters.len() < 2 * (prefix + suffix) {
        return STARS.to_owned();
    }
    let (start, end) = (&letters[..prefix], &letters[letters.len() - suffix..]);
    start.iter().copied().chain(STARS.chars()).chain(end.iter().copied()).collect()
}

/// Writes a redaction as a statement does.
pub fn redaction(column: &ViewColumn) -> Option<String> {
    let how = match column.redaction? {
        Redaction::Null => "NULL".to_owned(),
        Redaction::Hash => "HASH".to_owned(),
        Redaction::Mask { prefix, suffix } => format!("MASK({prefix}, {suffix})"),
    };
    Some(format!("{} {how}", column.name))
}

/// Writes the `WITH REDACTION` clause of a view, or nothing if no column is redacted.
pub fn redaction_clause(columns: &[ViewColumn], quoted: fn(&str) -> String) -> String {
    let each = |column: &ViewColumn| {
        redaction(&ViewColumn { name: quoted(&column.name), ..column.clone() })
    };
    let all = columns.iter().filter_map(each).collect::<Vec<_>>().join(", ");
    if all.is_empty() { all } else { format!(" WITH REDACTION ({all})") }
}
