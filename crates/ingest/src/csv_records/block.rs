//! A block of CSV records that are split into fields. Any thread can convert it to a batch.

use crate::{Error, Location, Rejected, RowOrigin};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    None,
    Plain,
    /// The field has doubled quotes.
    Escaped,
}

/// Where a field is in its block, without its quotes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    start: u32,
    end: u32,
    quoting: Quoting,
}

impl Span {
    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "the limits keep a block far below 4 GiB")]
    pub(super) fn new(start: usize, end: usize, quoting: Quoting) -> Self {
        Self { start: start as u32, end: end as u32, quoting }
    }

    #[inline]
    fn range(self) -> std::ops::Range<usize> {
        self.start as usize..self.end as usize
    }
}

/// A record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    pub(crate) line: u64,
    /// Its bytes, without the line end.
    pub(super) start: usize,
    pub(super) end: usize,
    /// Its first span, and how many it has.
    pub(super) first: usize,
    pub(crate) width: usize,
}

impl Row {
    /// Returns whether it is a line without any character.
    pub(crate) fn is_blank(&self) -> bool {
        self.start == self.end
    }
}

/// A field. In a sheet, the text cells are the quoted ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cell<'a> {
    pub(crate) text: &'a str,
    pub(crate) is_quoted: bool,
}

pub(crate) struct Block {
    /// The records as they are written, followed by the unescaped fields.
    text: String,
    spans: Vec<Span>,
    pub(crate) rows: Vec<Row>,
    /// The bad rows, by line. Those that [`Block::reject`] has seen are not among `rows`.
    pub(crate) rejected: Vec<Rejected>,
}

impl Block {
    pub(super) fn new(
        bytes: Vec<u8>,
        mut spans: Vec<Span>,
        rows: Vec<Row>,
        header: &[String],
    ) -> Self {
        let mut rejected = Vec::new();
        let mut text = String::from_utf8(bytes).unwrap_or_else(|invalid| {
            let bytes = invalid.as_bytes();
            rejected.extend(rows.iter().filter_map(|row| {
                let mut fields = spans[row.first..][..row.width].iter();
                let column = fields.position(|it| str::from_utf8(&bytes[it.range()]).is_err())?;
                let (at, column) = (Location::Line(row.line), super::column_name(header, column));
                let text = Some(String::from_utf8_lossy(&bytes[row.start..row.end]).into());
                Some(Rejected { at, reason: Error::NotUtf8 { at, column }, text })
            }));
            // The spans stay valid, because the replacement has the same length.
            bytes
                .utf8_chunks()
                .map(|it| it.valid().to_owned() + &"?".repeat(it.invalid().len()))
                .collect()
        });
        for span in spans.iter_mut().filter(|span| span.quoting == Quoting::Escaped) {
            let field = text[span.range()].replace("\"\"", "\"");
            *span = Span::new(text.len(), text.len() + field.len(), Quoting::Plain);
            text.push_str(&field);
        }
        Self { text, spans, rows, rejected }
    }

    #[inline]
    pub(crate) fn cell(&self, row: &Row, column: usize) -> Cell<'_> {
        let span = self.spans[row.first + column];
        Cell { text: &self.text[span.range()], is_quoted: span.quoting != Quoting::None }
    }

    pub(crate) fn cells(&self, row: &Row) -> impl Iterator<Item = Cell<'_>> {
        (0..row.width).map(|column| self.cell(row, column))
    }

    /// Returns the fields of a column, each with its line.
    #[inline]
    pub(crate) fn column(&self, column: usize) -> impl Iterator<Item = (u64, Cell<'_>)> {
        self.rows.iter().map(move |row| (row.line, self.cell(row, column)))
    }

    /// Returns whether a row has only separators and spaces.
    #[inline]
    pub(super) fn is_empty(&self, row: &Row) -> bool {
        self.cells(row).all(|cell| !cell.is_quoted && cell.text.trim_ascii().is_empty())
    }

    pub(crate) fn origins(&self) -> Vec<RowOrigin> {
        let text = |row: &Row| self.text[row.start..row.end].to_owned();
        self.rows.iter().map(|row| (Location::Line(row.line), Some(text(row)))).collect()
    }

    /// Moves the rows on these lines to `rejected`. The first error of a row counts.
    pub(crate) fn reject(&mut self, errors: impl IntoIterator<Item = (u64, Error)>) {
        let Self { text, rows, rejected, .. } = self;
        for (line, reason) in errors {
            let row = rows.binary_search_by_key(&line, |row| row.line).ok().map(|at| rows[at]);
            let text = row.map(|row| text[row.start..row.end].to_owned());
            rejected.push(Rejected { at: Location::Line(line), reason, text });
        }
        rejected.sort_by_key(|it| it.at.number());
        rejected.dedup_by_key(|it| it.at);
        rows.retain(|row| rejected.binary_search_by_key(&row.line, |it| it.at.number()).is_err());
    }
}
