//! CSV output in which NULL and the empty string can differ, as in PostgreSQL's `COPY`.
//!
//! The CSV writers of Arrow and of the `csv` crate decide on quotes by a field's text alone, so
//! they write both the same.

use arrow::array::{Array as _, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};

/// The first characters of a formula, in ASCII and in full width.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// How CSV output writes an empty string in a row with other fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EmptyString {
    /// Like NULL, as an empty field. Programs rely on this in the results of queries.
    Bare,
    /// As `""`, so that it loads back as an empty string. For the same reason, text that reads as a
    /// number is quoted, and a row of NULLs has one `""` in a column without empty values.
    Quoted,
}

/// How CSV output writes text that a spreadsheet would run as a formula.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Formulas {
    /// Unchanged, so that the file loads back as the same values.
    #[default]
    Keep,
    /// After an apostrophe, so that a spreadsheet shows it as text.
    Escape,
}

/// Returns the line of column names.
pub fn csv_header<'a>(names: impl IntoIterator<Item = &'a str>, formulas: Formulas) -> String {
    let mut line = String::new();
    for (position, name) in names.into_iter().enumerate() {
        line.push_str(if position == 0 { "" } else { "," });
        push_csv_field(&mut line, name, formulas);
    }
    line + "\n"
}

/// Returns a line for each row of a batch without nested columns: see [`super::flatten`].
///
/// # Errors
/// When a value has no text form. The error comes with the position of its column.
pub fn csv_lines(
    batch: &RecordBatch,
    formulas: Formulas,
    empty: EmptyString,
) -> Result<String, (usize, ArrowError)> {
    let options = FormatOptions::new().with_display_error(false);
    let columns = batch.columns().iter().enumerate().map(|(position, column)| {
        let texts = ArrayFormatter::try_new(column, &options).map_err(|error| (position, error))?;
        // A negative number is not a formula.
        let is_text = value_type(column.data_type()).is_string();
        let formulas = if is_text { formulas } else { Formulas::Keep };
        Ok((texts, column.logical_nulls(), formulas, is_text && empty == EmptyString::Quoted))
    });
    let columns = columns.collect::<Result<Vec<_>, (usize, ArrowError)>>()?;
    // Most readers skip a blank line, and ours a row of only separators.
    let marks_nulls = columns.len() == 1 || empty == EmptyString::Quoted;
    let marked =
        batch.columns().iter().position(|it| marks_nulls && !has_empty_value(it.data_type()));
    let (mut out, mut text) = (String::new(), String::new());
    for row in 0..batch.num_rows() {
        let is_null = |nulls: &Option<NullBuffer>| nulls.as_ref().is_some_and(|it| it.is_null(row));
        let marked = marked.filter(|_| columns.iter().all(|(_, nulls, ..)| is_null(nulls)));
        for (position, (texts, nulls, formulas, quotes_text)) in columns.iter().enumerate() {
            out.push_str(if position == 0 { "" } else { "," });
            if is_null(nulls) {
                out.push_str(if marked == Some(position) { "\"\"" } else { "" });
                continue;
            }
            text.clear();
            texts.value(row).write(&mut text).map_err(|error| (position, error))?;
            if !text.is_empty() || empty == EmptyString::Quoted || columns.len() == 1 {
                push_field(&mut out, &text, *formulas, *quotes_text && needs_quotes_as_text(&text));
            }
        }
        out.push('\n');
    }
    Ok(out)
}

/// Appends a value that is not NULL, in quotes if it needs them.
pub fn push_csv_field(out: &mut String, text: &str, formulas: Formulas) {
    push_field(out, text, formulas, false);
}

/// Returns whether a reader could take a text for a number, or for nothing.
fn needs_quotes_as_text(text: &str) -> bool {
    let text = text.trim();
    text.chars().all(|it| it.is_ascii_digit() || ". '\u{a0}\u{202f}\u{2212}".contains(it))
        || text.parse::<f64>().is_ok()
}

fn push_field(out: &mut String, text: &str, formulas: Formulas, is_quoted: bool) {
    let escapes = formulas == Formulas::Escape;
    let is_formula = escapes
        && (text.starts_with(['\t', '\r', '\n']) || text.trim_start().starts_with(FORMULA_STARTS));
    // Some spreadsheets also start a new cell at a semicolon or a tab.
    let needs_quotes = is_quoted
        || text.is_empty()
        || text.contains([',', '"', '\n', '\r'])
        || (escapes && text.contains([';', '\t']));
    if !is_formula && !needs_quotes {
        return out.push_str(text);
    }
    out.push_str(if is_formula { "\"'" } else { "\"" });
    out.push_str(&text.replace('"', "\"\""));
    out.push('"');
}

fn has_empty_value(data_type: &DataType) -> bool {
    let values = value_type(data_type);
    values.is_string()
        || matches!(values, DataType::Binary | DataType::LargeBinary | DataType::BinaryView)
}

fn value_type(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::Dictionary(_, values) => value_type(values),
        DataType::RunEndEncoded(_, values) => value_type(values.data_type()),
        other => other,
    }
}
