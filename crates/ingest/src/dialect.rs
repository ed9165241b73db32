//! Detects the separator of a CSV file and the lines above its header.
//!
//! A row is skipped only on evidence that it is a title. Otherwise it is the header, and a file
//! that then makes no sense is refused.

use std::cmp::Reverse;

use alluvium_types::Schema;

use crate::csv_records::Records;
use crate::names::Positions;
use crate::{Error, Options};

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The rows that are examined.
const ROWS_MAX: usize = 100;
/// The most rows above a header.
const TITLE_ROWS_MAX: usize = 30;

/// How to split a CSV file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Dialect {
    pub(crate) separator: u8,
    /// The lines above the header.
    pub(crate) skip_lines: u64,
    /// Whether a space after the separator belongs to it, as in `id, name`.
    pub(crate) has_spaces: bool,
}

/// A record of the sample. One that cannot be parsed has a single field.
struct Row {
    line: u64,
    fields: Vec<String>,
}

/// The sample as one separator splits it.
struct Reading {
    separator: u8,
    rows: Vec<Row>,
}

/// Detects the dialect of a file from its start. A row that names only columns of `target` is the
/// header.
pub(crate) fn detect(
    name: &str,
    sample: &[u8],
    target: Option<&Schema>,
    options: &Options,
) -> Result<Dialect, Error> {
    let declared = declared_separator(sample);
    let skip_lines = options.skip_rows.unwrap_or(u64::from(declared.is_some()));
    let given = options.separator.map(|separator| separator.0).or(declared);
    let candidates = given.as_ref().map_or(&SEPARATORS[..], std::slice::from_ref);
    let title_rows = if options.skip_rows.is_some() { 0 } else { TITLE_ROWS_MAX };
    let columns = target.map(Positions::of);
    let mut readings = Vec::new();
    for &separator in candidates {
        let reading = Reading::of(sample, Dialect { separator, skip_lines, has_spaces: false });
        let named = columns.as_ref().and_then(|columns| reading.naming(columns, title_rows));
        if let Some(header) = named {
            // A table can have the spaces in its column names, and then has them in its values.
            let is_exact = |name: &String| target.is_some_and(|table| table.field(name).is_some());
            let dialect = reading.dialect(header);
            let has_spaces =
                dialect.has_spaces && !reading.rows[header].fields.iter().all(is_exact);
            return Ok(Dialect { has_spaces, ..dialect });
        }
        readings.push(reading);
    }
    let mut ranked: Vec<_> = readings.iter().filter_map(|it| it.rank(title_rows)).collect();
    ranked.sort_by_key(|(rank, _)| Reverse(*rank));
    match ranked[..] {
        [(best, first), (next, second), ..] if best == next && best.0 == 100 => {
            let separators = [first, second].map(|dialect| char::from(dialect.separator));
            Err(Error::AmbiguousSeparator { name: name.to_owned(), separators })
        }
        [(_, dialect), ..] => Ok(dialect),
        [] => Ok(Dialect { separator: candidates[0], skip_lines, has_spaces: false }),
    }
}

/// Reads the first line `sep=;`, which Excel honors.
fn declared_separator(sample: &[u8]) -> Option<u8> {
    match sample.strip_prefix(b"sep=")? {
        [separator, b'\r' | b'\n', ..] if separator.is_ascii() => Some(*separator),
        _ => None,
    }
}

impl Reading {
    fn of(sample: &[u8], dialect: Dialect) -> Self {
        let mut rows = Vec::new();
        if let Ok(mut records) = Records::without_header("", sample, dialect) {
            while rows.len() < ROWS_MAX
                && let Some((line, fields)) = records.next_leniently()
            {
                rows.push(Row { line, fields });
            }
        }
        Self { separator: dialect.separator, rows }
    }

    fn dialect(&self, header: usize) -> Dialect {
        let Row { line, fields } = &self.rows[header];
        let has_spaces = 1 < fields.len() && fields[1..].iter().all(|name| name.starts_with(' '));
        Dialect { separator: self.separator, skip_lines: line - 1, has_spaces }
    }

    /// Returns the row that names only columns of the table. Below other text it needs two names,
    /// because a single one may be a value.
    fn naming(&self, columns: &Positions, title_rows: usize) -> Option<usize> {
        let first = self.rows.iter().position(|row| 0 < row.filled())?;
        let is_header = |at: &usize| {
            let mut names = self.rows[*at].fields.iter().filter(|name| !name.trim().is_empty());
            (*at == first || 2 <= self.rows[*at].filled())
                && names.all(|name| columns.find(name).is_some())
        };
        (first..self.rows.len()).take(title_rows + 1).find(is_header)
    }

    /// Returns the percentage of rows that are as wide as the header, and that width, unless it is
    /// one.
    fn rank(&self, title_rows: usize) -> Option<((usize, usize), Dialect)> {
        let first = self.rows.iter().position(|row| 0 < row.filled())?;
        let header = self.below_titles(first).filter(|at| *at <= first + title_rows);
        let header = header.unwrap_or(first);
        let width = self.rows[header].fields.len();
        let widths = self.widths(header);
        let matching = widths.iter().filter(|other| **other == width).count();
        (1 < width).then(|| ((100 * matching / widths.len(), width), self.dialect(header)))
    }

    fn widths(&self, from: usize) -> Vec<usize> {
        let rows = self.rows[from..].iter().filter(|row| 0 < row.filled());
        rows.map(|row| row.fields.len()).collect()
    }

    /// Returns the header, if the rows from `first` up to it are titles.
    fn below_titles(&self, first: usize) -> Option<usize> {
        let widths = self.widths(first);
        let count = |width: &usize| widths.iter().filter(|other| *other == width).count();
        let width = widths.iter().copied().filter(|width| 1 < *width).max_by_key(count)?;
        let top = &self.rows[first];
        if top.fields.len() == width && 1 < top.filled() {
            return None;
        }
        let most = self.rows.iter().map(Row::filled).max()?;
        let is_full = |row: &Row| row.fields.len() == width && most < 2 * row.filled();
        let at = self.rows.iter().position(|row| is_full(row) && 1 < row.filled())?;
        let (titles, [header, body @ ..]) = self.rows.split_at(at) else { return None };
        let is_apart = titles.last()?.filled() == 0;
        let is_title = |row: &Row| match row.filled() {
            0 => true,
            // Not the header `,name` above an index column.
            1 => row.indent() <= header.indent(),
            filled if is_apart => filled < header.filled() || row.fields.len() != width,
            filled => 2 * filled <= header.filled() || row.fields[0].starts_with('#'),
        };
        let is_padded = 3 <= width && top.fields.len() == width;
        let has_names = !header.has_number() && (is_padded || body.iter().any(Row::has_number));
        (titles.iter().all(is_title) && (is_apart || has_names)).then_some(at)
    }
}

impl Row {
    fn filled(&self) -> usize {
        self.fields.iter().filter(|field| !field.trim().is_empty()).count()
    }

    fn indent(&self) -> usize {
        self.fields.iter().take_while(|field| field.trim().is_empty()).count()
    }

    /// Dates count as numbers.
    fn has_number(&self) -> bool {
        self.fields.iter().any(|field| {
            field.contains(|it: char| it.is_ascii_digit()) && !field.contains(char::is_alphabetic)
        })
    }
}
