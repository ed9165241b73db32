//! Detects the separator of a CSV file, and which of its rows are data.
//!
//! A row is skipped only if it is certainly a title. If it may be data, the file is refused.

use std::cmp::Reverse;

use alluvium_types::Schema;

use crate::csv_records::Records;
use crate::names::{Positions, or_numbered};
use crate::source::Opened;
use crate::spelling::plain_number;
use crate::workbook::DateSystem;
use crate::{DecimalMark, Error, Options};

mod header;

use header::{Row, Verdict};

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The rows that are examined.
const ROWS_MAX: usize = 100;
/// The most rows above a header.
const TITLE_ROWS_MAX: usize = 30;

/// How to split a CSV file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Dialect {
    pub(crate) separator: u8,
    /// The lines above the header.
    pub(crate) skip_lines: u64,
    /// Whether a space after the separator belongs to it, as in `id, name`.
    pub(crate) has_spaces: bool,
    /// The rows of the header, of which the first has the names.
    pub(crate) header_rows: u16,
    /// The rows at the end that are not data. With `None`, a row of totals is a bad row.
    pub(crate) footer_rows: Option<u16>,
    pub(crate) keeps_empty_rows: bool,
    /// The date system, if the text is a sheet of a workbook.
    pub(crate) sheet: Option<DateSystem>,
}

impl Dialect {
    /// Returns the dialect for reading only a sample, whose last rows may not be those of the file.
    pub(crate) fn of_sample(self, is_whole: bool) -> Self {
        if is_whole { self } else { Self { footer_rows: Some(0), ..self } }
    }
}

/// The sample as one separator splits it.
struct Reading {
    dialect: Dialect,
    rows: Vec<Row>,
}

/// Detects the dialect of a file from its start. A row that names only columns of `target` is the
/// header.
pub(crate) fn detect(
    opened: &Opened,
    sample: &[u8],
    target: Option<&Schema>,
    options: &Options,
) -> Result<Dialect, Error> {
    let declared = declared_separator(sample);
    let given = opened.sheet.map(|_| b',').or(options.separator.map(|it| it.0)).or(declared);
    let candidates = given.as_ref().map_or(&SEPARATORS[..], std::slice::from_ref);
    let plain = Dialect {
        separator: candidates[0],
        skip_lines: options.skip_rows.unwrap_or(u64::from(declared.is_some())),
        has_spaces: false,
        header_rows: options.header_rows.unwrap_or(1),
        footer_rows: options.skip_footer,
        keeps_empty_rows: options.keep_empty_rows,
        sheet: opened.sheet,
    };
    let is_placed = options.skip_rows.is_some() || plain.header_rows == 0;
    let title_rows = if is_placed { 0 } else { TITLE_ROWS_MAX };
    let columns = target.filter(|_| 0 < plain.header_rows).map(Positions::of);
    let mut readings = Vec::new();
    for &separator in candidates {
        let reading = Reading::of(sample, Dialect { separator, ..plain });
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
    let mut ranked: Vec<_> =
        readings.iter().filter_map(|it| Some((it.rank(title_rows)?, it))).collect();
    ranked.sort_by_key(|(rank, _)| Reverse(*rank));
    let reading = match ranked[..] {
        [(best, first), (next, second), ..]
            if best.0 == next.0
                && ((best.0 == 100 && best == next) || first.splits_numbers_of(second)) =>
        {
            let separators = [first, second].map(|it| char::from(it.dialect.separator));
            return Err(Error::AmbiguousSeparator { name: opened.name.clone(), separators });
        }
        [(_, reading), ..] => reading,
        [] => &readings[0],
    };
    reading.settle(title_rows, columns.as_ref(), options)
}

/// Refuses rows of units or names below the header, which would make every column text.
pub(crate) fn check_first_row(
    sample: &[u8],
    dialect: Dialect,
    is_declared: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    let (rows, blank): (Vec<_>, Vec<_>) =
        Reading::of(sample, dialect).rows.into_iter().partition(|row| 0 < row.filled());
    let [names, row, body @ ..] = &rows[..] else { return Ok(()) };
    let further = header::further_headers(names, &rows[1..], &is_declared)
        .or_else(|| header::is_second_header(names, row, body, &is_declared).then_some(1));
    let Some(count) = further else { return Ok(()) };
    // --header-rows counts blank rows too.
    let gaps = blank.iter().filter(|it| (names.line..rows[count].line).contains(&it.line)).count();
    Err(Error::SecondHeader { line: row.line, rows: count + gaps })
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
        Self { dialect, rows }
    }

    fn dialect(&self, header: usize) -> Dialect {
        let Row { line, fields } = &self.rows[header];
        let has_spaces = self.dialect.sheet.is_none()
            && self.dialect.separator != b' '
            && 1 < fields.len()
            && fields[1..].iter().all(|name| name.starts_with(' '));
        let skip_lines =
            if self.dialect.header_rows == 0 { self.dialect.skip_lines } else { line - 1 };
        Dialect { skip_lines, has_spaces, ..self.dialect }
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
        let at = (first..self.rows.len()).take(title_rows + 1).find(is_header)?;
        header::has_only_titles(&self.rows[..at], &self.rows[at]).then_some(at)
    }

    /// Returns the percentage of rows that are as wide as the header, and that width, unless it is
    /// one.
    fn rank(&self, title_rows: usize) -> Option<(usize, usize)> {
        let widths = header::widths(&self.rows[self.top(title_rows)?.0..]);
        let matching = widths.iter().filter(|other| **other == widths[0]).count();
        (1 < widths[0]).then(|| (100 * matching / widths.len(), widths[0]))
    }

    /// Returns whether it separates at what are decimal commas in the other reading.
    fn splits_numbers_of(&self, other: &Self) -> bool {
        let fields = other.rows.iter().flat_map(|row| &row.fields);
        let mut fields = fields.map(|it| it.trim_matches([' ', '\u{a0}', '$', '€', '£', '%']));
        self.dialect.separator == b','
            && fields.any(|it| it.contains(',') && plain_number(it, DecimalMark::Comma).is_some())
    }

    /// Returns the first row of the table, and whether the rows above it are titles.
    fn top(&self, title_rows: usize) -> Option<(usize, Verdict)> {
        let first = self.rows.iter().position(|row| 0 < row.filled())?;
        let below = header::below_titles(&self.rows[first..]).filter(|(at, _)| *at <= title_rows);
        Some(below.map_or((first, Verdict::Certain), |(at, verdict)| (first + at, verdict)))
    }

    /// Decides where the data starts.
    fn settle(
        &self,
        title_rows: usize,
        columns: Option<&Positions>,
        options: &Options,
    ) -> Result<Dialect, Error> {
        let Some((at, verdict)) = self.top(title_rows) else { return Ok(self.dialect) };
        let (dialect, line) = (self.dialect(at), self.rows[at].line);
        if verdict == Verdict::Possible {
            return Err(Error::AmbiguousTitle { line });
        }
        if options.header_rows.is_some() || options.skip_rows.is_some() {
            return Ok(dialect);
        }
        // Only the user can say that a file has the columns of a table in their order.
        let is_numbered = columns.is_none_or(|it| it.find(&or_numbered("", 0)).is_some());
        let is_first = self.rows[..at].iter().all(|row| row.filled() == 0);
        match header::is_data(&self.rows[at], &self.rows[at + 1..]) {
            None => Ok(dialect),
            Some(Verdict::Certain) if is_numbered && is_first => {
                Ok(Dialect { header_rows: 0, ..dialect })
            }
            Some(_) => Err(Error::AmbiguousHeader { line }),
        }
    }
}
