//! Results on standard output as a table, JSON, JSON Lines, CSV or Arrow. Only a table omits data.

use std::io::{self, Write};
use std::sync::Arc;

use alluvium_rows::text::{EmptyString, Formulas, csv_header, csv_lines, push_csv_field};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::json::writer::{JsonArray, JsonFormat, LineDelimited, WriterBuilder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use comfy_table::{CellAlignment, Table, presets};
use futures::StreamExt;
use futures::stream::BoxStream;
use serde_json::{Map, Value};

use crate::escape;
use crate::failure::Failure;

mod ipc;
mod layout;
mod plan;
mod values;
mod vectors;

pub(crate) use ipc::check_output;
pub(crate) use layout::Layout;

/// How results are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    /// An aligned table
    Table,
    /// One JSON document
    Json,
    /// One JSON object per line
    Jsonl,
    /// Comma-separated values with a header
    Csv,
    /// An Arrow IPC stream
    Arrow,
    /// CSV with `--escape-formulas`.
    #[value(skip)]
    #[serde(skip)]
    SpreadsheetCsv,
}

impl Format {
    fn formulas(self) -> Formulas {
        if self == Self::SpreadsheetCsv { Formulas::Escape } else { Formulas::Keep }
    }
}

/// Rows of a table that are shown; the machine formats print all.
const TABLE_ROWS_MAX: usize = 1_000;

/// The streamed result of a query.
pub(crate) struct QueryResult {
    pub(crate) index: u64,
    pub(crate) schema: SchemaRef,
    pub(crate) batches: BoxStream<'static, Result<RecordBatch, Failure>>,
}

impl QueryResult {
    pub(crate) async fn collect(mut self) -> Result<Vec<RecordBatch>, Failure> {
        let mut batches = Vec::new();
        while let Some(batch) = self.batches.next().await {
            batches.push(batch?);
        }
        Ok(batches)
    }
}

/// A JSON object; its fields keep their order in tables.
pub(crate) type Record = Vec<(&'static str, Value)>;

/// Prints one record: in a table a field a line.
pub(crate) fn print_record(format: Format, record: &Record) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let printed = match format {
        Format::Table => {
            let mut table = new_table();
            for (name, value) in record {
                table.add_row([(*name).to_owned(), cell(&plain(value))]);
            }
            writeln!(out, "{table}")
        }
        Format::Arrow => return ipc::print_records(&[], std::slice::from_ref(record)),
        Format::Json | Format::Jsonl => writeln!(out, "{}", object(record)),
        Format::Csv | Format::SpreadsheetCsv => {
            write_csv(&mut out, std::slice::from_ref(record), format.formulas())
        }
    };
    printed.map_err(closed)
}

/// Prints records of one kind: in a table a record a line. `fields` are the header when there is none.
pub(crate) fn print_records(
    format: Format,
    fields: &[&'static str],
    records: &[Record],
) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let printed = match format {
        Format::Table => {
            let mut table = new_table();
            table.set_header(fields);
            for record in records {
                table.add_row(record.iter().map(|(_, value)| cell(&plain(value))));
            }
            writeln!(out, "{table}")
        }
        Format::Json => {
            let objects: Vec<Value> = records.iter().map(object).collect();
            writeln!(out, "{}", Value::Array(objects))
        }
        Format::Arrow => return ipc::print_records(fields, records),
        Format::Jsonl => records.iter().try_for_each(|r| writeln!(out, "{}", object(r))),
        Format::Csv | Format::SpreadsheetCsv if records.is_empty() => {
            writeln!(out, "{}", fields.join(","))
        }
        Format::Csv | Format::SpreadsheetCsv => write_csv(&mut out, records, format.formulas()),
    };
    printed.map_err(closed)
}

fn new_table() -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table
}

fn cell(text: &str) -> String {
    escape::line(text).into_owned()
}

fn object(record: &Record) -> Value {
    let pairs = record.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
    Value::Object(pairs.collect::<Map<_, _>>())
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(plain).collect::<Vec<_>>().join(", "),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

fn write_csv(out: &mut impl Write, records: &[Record], formulas: Formulas) -> io::Result<()> {
    let Some(first) = records.first() else { return Ok(()) };
    let mut lines = csv_header(first.iter().map(|(name, _)| *name), formulas);
    for record in records {
        for (position, (_, value)) in record.iter().enumerate() {
            lines.push_str(if position == 0 { "" } else { "," });
            let text = plain(value);
            if !text.is_empty() || record.len() == 1 {
                let formulas = if value.is_number() { Formulas::Keep } else { formulas };
                push_csv_field(&mut lines, &text, formulas);
            }
        }
        lines.push('\n');
    }
    out.write_all(lines.as_bytes())
}

/// The reader of standard output went away: nothing more can be said there.
fn closed(error: io::Error) -> Failure {
    Failure::io("write to standard output", &error)
}

/// Prints the answer of a query; returns its rows.
pub(crate) async fn print_result(format: Format, result: QueryResult) -> Result<u64, Failure> {
    print_laid_out(format, Layout::Columns, result).await
}

pub(crate) async fn print_laid_out(
    format: Format,
    layout: Layout,
    result: QueryResult,
) -> Result<u64, Failure> {
    match format {
        Format::Table if plan::is_plan(&result.schema) => print_plans(result).await,
        Format::Table => print_table(result, layout).await,
        Format::Arrow => ipc::print_result(result).await,
        Format::Json => print_json(&mut io::stdout(), result).await,
        Format::Jsonl => {
            let mut rows = objects::<LineDelimited>();
            write_batches(&mut io::stdout(), &mut Vec::new(), &mut rows, result).await
        }
        Format::Csv | Format::SpreadsheetCsv => print_csv(result, format.formulas()).await,
    }
}

async fn print_table(mut result: QueryResult, layout: Layout) -> Result<u64, Failure> {
    let mut table = new_table();
    let fields = result.schema.fields();
    table.set_header(fields.iter().map(|field| cell(field.name())));
    for (position, field) in fields.iter().enumerate() {
        if field.data_type().is_numeric()
            && let Some(column) = table.column_mut(position)
        {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    let (mut rows, mut is_abbreviated) = (0, false);
    let options = FormatOptions::default().with_null("NULL");
    while let Some(batch) = result.batches.next().await {
        let batch = batch?;
        let left = TABLE_ROWS_MAX.saturating_sub(rows);
        let shown = batch.slice(0, batch.num_rows().min(left));
        is_abbreviated |= shown.columns().iter().any(vectors::is_abbreviated);
        let columns = shown.columns().iter().map(vectors::for_table);
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let columns = columns.iter().map(|column| ArrayFormatter::try_new(column, &options));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        for row in 0..shown.num_rows() {
            table.add_row(columns.iter().map(|column| cell(&column.value(row).to_string())));
        }
        rows += batch.num_rows();
    }
    put(&mut io::stdout(), layout.render(&table).as_bytes())?;
    if TABLE_ROWS_MAX < rows {
        crate::terminal::note(&format!(
            "showing {TABLE_ROWS_MAX} of {rows} rows; use -o csv or -o jsonl to print all"
        ));
    } else if is_abbreviated {
        crate::terminal::note("long vectors are abbreviated; use -o csv or -o jsonl to print all");
    }
    Ok(rows as u64)
}

async fn print_plans(mut result: QueryResult) -> Result<u64, Failure> {
    let mut rows = 0;
    let options = FormatOptions::default();
    while let Some(batch) = result.batches.next().await {
        let batch = batch?;
        let names = ArrayFormatter::try_new(batch.column(0).as_ref(), &options)?;
        let plans = ArrayFormatter::try_new(batch.column(1).as_ref(), &options)?;
        for row in 0..batch.num_rows() {
            let (name, plan) = (names.value(row).to_string(), plans.value(row).to_string());
            put(&mut io::stdout(), plan::lines(&name, &plan).as_bytes())?;
        }
        rows += batch.num_rows() as u64;
    }
    Ok(rows)
}

/// Prints one document. An error before the first row leaves nothing; a later one ends the document, which says
/// then that rows are missing.
async fn print_json(out: &mut impl Write, result: QueryResult) -> Result<u64, Failure> {
    let names: Vec<&str> = result.schema.fields().iter().map(|f| f.name().as_str()).collect();
    let columns = serde_json::to_string(&names).map_err(|error| closed(error.into()))?;
    let head = format!("{{\"index\":{},\"columns\":{columns},\"rows\":", result.index);
    let mut head = head.into_bytes();
    let mut rows = objects::<JsonArray>();
    let printed = write_batches(out, &mut head, &mut rows, result).await;
    let tail: &[u8] = match &printed {
        Ok(_) => b"}\n",
        Err(_) if head.is_empty() => b",\"complete\":false}\n",
        Err(_) => return printed,
    };
    rows.finish()?;
    let ended = put(out, &[head.as_slice(), rows.get_ref(), tail].concat());
    // What failed first comes first.
    printed.and_then(|printed| ended.map(|()| printed))
}

/// Returns an encoder of rows as JSON objects, in the frame that `F` puts around them.
fn objects<F: JsonFormat>() -> arrow::json::Writer<Vec<u8>, F> {
    let builder = WriterBuilder::new().with_explicit_nulls(true);
    builder.with_encoder_factory(Arc::new(values::ExactValues)).build::<_, F>(Vec::new())
}

/// Prints the batches as they come, and before the first one the head, which is empty then.
async fn write_batches<F: JsonFormat>(
    out: &mut impl Write,
    head: &mut Vec<u8>,
    rows: &mut arrow::json::Writer<Vec<u8>, F>,
    mut result: QueryResult,
) -> Result<u64, Failure> {
    let mut count = 0;
    while let Some(batch) = result.batches.next().await {
        let batch = batch?;
        count += batch.num_rows() as u64;
        if let Err(error) = rows.write(&batch) {
            // Half a row is nothing to print.
            rows.get_mut().clear();
            return Err(error.into());
        }
        put(out, &std::mem::take(head))?;
        put(out, &std::mem::take(rows.get_mut()))?;
    }
    Ok(count)
}

async fn print_csv(mut result: QueryResult, formulas: Formulas) -> Result<u64, Failure> {
    let names = result.schema.fields().iter().map(|field| field.name().as_str());
    put(&mut io::stdout(), csv_header(names, formulas).as_bytes())?;
    let mut rows = 0;
    while let Some(batch) = result.batches.next().await {
        let batch = batch?;
        rows += batch.num_rows() as u64;
        put(&mut io::stdout(), csv_of(&batch, formulas)?.as_bytes())?;
    }
    Ok(rows)
}

fn csv_of(batch: &RecordBatch, formulas: Formulas) -> Result<String, Failure> {
    csv_lines(&values::for_csv(batch)?, formulas, EmptyString::Bare)
        .map_err(|(_, error)| error.into())
}

/// Writes encoded rows to standard output.
fn put(out: &mut impl Write, bytes: &[u8]) -> Result<(), Failure> {
    out.write_all(bytes).and_then(|()| out.flush()).map_err(closed)
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, ListArray};
    use arrow::datatypes::Int64Type;

    use super::*;

    /// Prints batches of these ids, then a failure if there is one; returns what was printed and the result.
    async fn print_ids(ids: &[&[i64]], failure: Option<Failure>) -> (String, Result<u64, Failure>) {
        let batch = |ids: &&[i64]| {
            let ids: ArrayRef = Arc::new(Int64Array::from(ids.to_vec()));
            RecordBatch::try_from_iter([("id", ids)]).expect("one column")
        };
        let schema = batch(&ids.first().copied().unwrap_or_default()).schema();
        let batches: Vec<_> = ids.iter().map(batch).map(Ok).chain(failure.map(Err)).collect();
        let result =
            QueryResult { index: 7, schema, batches: futures::stream::iter(batches).boxed() };
        let mut out = Vec::new();
        let printed = print_json(&mut out, result).await;
        (String::from_utf8(out).expect("text"), printed)
    }

    #[tokio::test]
    async fn an_answer_that_fails_is_nothing_or_one_document_that_says_so() {
        let whole = |rows: &str| format!("{{\"index\":7,\"columns\":[\"id\"],\"rows\":{rows}}}\n");
        let failure = Failure::check("it ends here");
        assert_eq!(print_ids(&[], None).await, (whole("[]"), Ok(0)));
        let all = print_ids(&[&[1, 2], &[], &[3]], None).await;
        assert_eq!(all, (whole("[{\"id\":1},{\"id\":2},{\"id\":3}]"), Ok(3)));
        let none = print_ids(&[], Some(failure.clone())).await;
        assert_eq!(none, (String::new(), Err(failure.clone())));
        for (ids, rows) in [(&[&[1_i64, 2][..]][..], "[{\"id\":1},{\"id\":2}]"), (&[&[]], "[]")] {
            let (out, printed) = print_ids(ids, Some(failure.clone())).await;
            let cut = whole(rows).replace("]}\n", "],\"complete\":false}\n");
            assert_eq!((out.as_str(), printed), (cut.as_str(), Err(failure.clone())));
            let document: Value = serde_json::from_str(&out).expect("one document");
            assert_eq!(document["complete"], Value::Bool(false));
        }
    }

    #[test]
    fn a_nested_value_is_json_in_csv_and_null_is_still_empty() {
        let lists = [Some(vec![Some(1), None]), None, Some(vec![])];
        let lists: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists));
        let ids: ArrayRef = Arc::new(Int64Array::from(vec![7, 8, 9]));
        let batch = RecordBatch::try_from_iter([("list", lists), ("id", ids)]).expect("columns");
        let text = csv_of(&batch, Formulas::Keep).expect("it has a form");
        assert_eq!(text, "\"[1,null]\",7\n,8\n[],9\n");
    }
}
