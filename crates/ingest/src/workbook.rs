//! Excel and OpenDocument workbooks. One sheet is converted to CSV in memory, so that titles and
//! empty rows are detected as in any other text. Exactly the text cells are quoted, which keeps the
//! type of each cell.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Cursor, Read as _};

use calamine::{CellErrorType, Data, ExcelDateTime, Reader as _, SheetType, SheetVisible, Sheets};
use chrono::{Datelike as _, Days, NaiveTime};

use crate::limits::{RECEIVED_SHEET_BYTES_MAX, RECEIVED_STYLES_BYTES_MAX, SHEET_BYTES_MAX};
use crate::stream::Stream;
use crate::{Error, Input, Source};

mod cover;

use cover::{Content, Outline};

/// The year from which a workbook counts days.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DateSystem {
    #[default]
    From1900,
    From1904,
}

/// A sheet as text.
pub(crate) struct Sheet {
    pub(crate) csv: Vec<u8>,
    pub(crate) dates: DateSystem,
    /// Names the sheet, if there are others.
    pub(crate) note: Option<String>,
}

/// Reads the sheet `wanted`, or else the first visible one that has a value and is no cover.
pub(crate) fn read(source: &Source, stream: Stream, wanted: Option<&str>) -> Result<Sheet, Error> {
    let (name, is_received) = (&source.name(), matches!(source.input, Input::Received(_)));
    let limit = if is_received { RECEIVED_SHEET_BYTES_MAX } else { SHEET_BYTES_MAX };
    let mut bytes = Vec::new();
    let read = stream.take(limit as u64).read_to_end(&mut bytes);
    read.map_err(|source| Error::Read { name: name.clone(), source })?;
    let failed = |reason: String| Error::Workbook { name: name.to_owned(), reason };
    // A parser of such a complex format must not end the process on a corrupt file.
    std::panic::catch_unwind(|| {
        let mut book = match is_received {
            true => open_received(&bytes).map_err(failed)?,
            false => calamine::open_workbook_auto_from_rs(Cursor::new(&bytes[..]))
                .map_err(|_unknown| Error::Archive { name: name.to_owned() })?,
        };
        let mut sheets = book.sheets_metadata().to_vec();
        sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
        let names = sheets.iter().map(|sheet| format!("{:?}", sheet.name));
        let (count, names) = (sheets.len(), names.collect::<Vec<_>>().join(", "));
        sheets.retain(|sheet| match wanted {
            Some(wanted) => sheet.name.trim().to_lowercase() == wanted.trim().to_lowercase(),
            None => sheet.visible == SheetVisible::Visible,
        });
        if let (Some(wanted), []) = (wanted, &sheets[..]) {
            return Err(failed(format!("it has no sheet {wanted:?}, only {names}")));
        }
        let mut chosen = None;
        for sheet in sheets {
            let (csv, content) = match csv_of(&mut book, &sheet.name, limit) {
                Err(reason) if chosen.is_some() => {
                    return Err(failed(format!(
                        "sheet {:?}: {reason}; --sheet selects one of {names}",
                        sheet.name
                    )));
                }
                read => read.map_err(failed)?,
            };
            if csv.is_empty() {
                continue;
            }
            // What looks like a cover is the data, unless a table follows.
            if content == Content::Table || chosen.is_none() {
                chosen = Some((sheet.name, csv));
            }
            if content != Content::Cover {
                break;
            }
        }
        let (sheet, csv) = chosen.ok_or_else(|| Error::Empty { name: name.to_owned() })?;
        let note = format!("sheet {sheet:?} (--sheet selects one of {names})");
        let note = (1 < count && wanted.is_none()).then_some(note);
        Ok(Sheet { csv, dates: date_system(&book), note })
    })
    .unwrap_or_else(|_panic| Err(failed("it is corrupt".to_owned())))
}

/// Opens a workbook with bounded memory. In the other formats, a few bytes can ask for any amount.
fn open_received(bytes: &[u8]) -> Result<Sheets<Cursor<&[u8]>>, String> {
    let other =
        || "a server reads only valid .xlsx files; use `alluvium load` for others".to_owned();
    let archive =
        zip::ZipArchive::new(Cursor::new(bytes)).ok().filter(|_| bytes.starts_with(b"PK"));
    let (mut archive, mut left) = (archive.ok_or_else(other)?, RECEIVED_SHEET_BYTES_MAX as u64);
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(|it| it.to_string())?;
        let is_styles = part.name_raw().to_ascii_lowercase().ends_with(b"styles.xml");
        let limit = if is_styles { left.min(RECEIVED_STYLES_BYTES_MAX) } else { left };
        // The sizes that an archive declares may be wrong.
        let size =
            io::copy(&mut part.take(limit + 1), &mut io::sink()).map_err(|it| it.to_string())?;
        if limit < size {
            return Err(format!(
                "it expands to over {RECEIVED_SHEET_BYTES_MAX} bytes, or its styles to over \
                 {RECEIVED_STYLES_BYTES_MAX}; use `alluvium load`"
            ));
        }
        left -= size;
    }
    calamine::Xlsx::new(Cursor::new(bytes)).map(Sheets::Xlsx).map_err(|_invalid| other())
}

fn date_system(book: &Sheets<Cursor<&[u8]>>) -> DateSystem {
    let is_1904 = match book {
        Sheets::Xlsx(book) => book.has_1904_epoch(),
        Sheets::Xlsb(book) => book.has_1904_epoch(),
        Sheets::Xls(book) => book.has_1904_epoch(),
        Sheets::Ods(_) => false,
    };
    if is_1904 { DateSystem::From1904 } else { DateSystem::From1900 }
}

fn csv_of(
    book: &mut Sheets<Cursor<&[u8]>>,
    sheet: &str,
    limit: usize,
) -> Result<(Vec<u8>, Content), String> {
    let mut grid = Grid { limit, ..Grid::default() };
    fill(&mut grid, book, sheet)?;
    if !grid.mixed.is_empty() {
        // A long time may precede the first short one.
        grid = Grid { limit, mixed: grid.mixed, ..Grid::default() };
        fill(&mut grid, book, sheet)?;
    }
    let content = grid.outline.content(sheet);
    Ok((grid.finish()?, content))
}

fn fill(grid: &mut Grid, book: &mut Sheets<Cursor<&[u8]>>, sheet: &str) -> Result<(), String> {
    if let Sheets::Xlsx(book) = book {
        // Cell by cell, because a range allocates every empty cell up to the last used one.
        let mut cells = book.worksheet_cells_reader(sheet).map_err(|it| it.to_string())?;
        while let Some(cell) =
            cells.next_cell_with_formula_metadata().map_err(|it| it.to_string())?
        {
            let (row, column) = (cell.pos.0 as usize, cell.pos.1 as usize);
            let value = Data::from(cell.value);
            // Libraries write formulas without computing them.
            if cell.formula.is_some() && value == Data::Empty {
                return Err(format!(
                    "the formula in row {}, column {} has no saved result; open and save the file in a spreadsheet program",
                    row + 1,
                    column + 1
                ));
            }
            grid.add(row, column, &value)?;
        }
    } else {
        let range = book.worksheet_range(sheet).map_err(|it| it.to_string())?;
        let top = range.start().map_or(0, |(row, _)| row as usize);
        for (row, column, value) in range.used_cells() {
            grid.add(top + row, column, value)?;
        }
    }
    Ok(())
}

/// Rows of CSV that are not padded to one width yet.
#[derive(Default)]
struct Grid {
    /// The number of each row that has a value, its text, and its last column.
    rows: Vec<(usize, String, usize)>,
    /// Whether the first cell of each column that is close to the epoch is a time of day.
    has_clock: BTreeMap<usize, bool>,
    /// The columns that have times both under and over a day.
    mixed: BTreeSet<usize>,
    outline: Outline,
    bytes: usize,
    limit: usize,
}

impl Grid {
    fn add(&mut self, row: usize, column: usize, value: &Data) -> Result<(), String> {
        let long = self.mixed.contains(&column).then(|| long_time(value)).flatten();
        let text = long.unwrap_or_else(|| text_of(value));
        if text.is_empty() {
            return Ok(());
        }
        self.outline.observe(row, value);
        if let Some(is_clock) = near_epoch(value)
            && *self.has_clock.entry(column).or_insert(is_clock) != is_clock
        {
            self.mixed.insert(column);
        }
        match self.rows.last() {
            Some((last, _, end)) if (row, column) <= (*last, *end) => {
                return Err("its cells are not in order".to_owned());
            }
            Some((last, ..)) if *last == row => {}
            _ => self.rows.push((row, String::new(), 0)),
        }
        let (_, line, end) = self.rows.last_mut().expect("it has a row now");
        self.bytes = checked(self.bytes + text.len() + column - *end, self.limit)?;
        line.extend(std::iter::repeat_n(',', column - *end));
        line.push_str(&text);
        *end = column;
        Ok(())
    }

    fn finish(self) -> Result<Vec<u8>, String> {
        let width = self.rows.iter().map(|(.., end)| *end).max().unwrap_or(0);
        let (mut csv, mut next) = (Vec::new(), 0);
        for (row, line, end) in self.rows {
            checked(csv.len() + row - next + width, self.limit)?;
            csv.extend(std::iter::repeat_n(b'\n', row - next));
            csv.extend(line.bytes().chain(std::iter::repeat_n(b',', width - end)).chain(*b"\n"));
            next = row + 1;
        }
        Ok(csv)
    }
}

fn checked(bytes: usize, limit: usize) -> Result<usize, String> {
    let too_large = || format!("the sheet has more than {limit} bytes as text");
    (bytes <= limit).then_some(bytes).ok_or_else(too_large)
}

fn text_of(value: &Data) -> String {
    match value {
        Data::String(text) | Data::Error(CellErrorType::Other(text)) if !text.is_empty() => {
            format!("\"{}\"", text.replace('"', "\"\""))
        }
        // Without an exponent it would be read as an integer that is too long for its type.
        Data::Float(number) if i64::MAX as f64 <= number.abs() => format!("{number:e}"),
        Data::DateTime(time) => time_text(time).unwrap_or_else(|| time.as_f64().to_string()),
        Data::String(_)
        | Data::Int(_)
        | Data::Float(_)
        | Data::Bool(_)
        | Data::DateTimeIso(_)
        | Data::DurationIso(_)
        | Data::Error(_)
        | Data::Empty => value.to_string(),
    }
}

/// For a time within a year of the epoch, returns whether it is under a day. The parser does not
/// tell `h:mm` from a date's format, so a longer one would become a date.
fn near_epoch(value: &Data) -> Option<bool> {
    let Data::DateTime(time) = value else { return None };
    let days = time.as_f64().abs();
    (!time.is_duration() && days < 366.0).then_some(days < 1.0)
}

/// Returns text such as `1 days 06:00:00`. No other unquoted cell has this form.
fn long_time(value: &Data) -> Option<String> {
    let (Data::DateTime(time), Some(false)) = (value, near_epoch(value)) else { return None };
    let (clock, seconds) = NaiveTime::MIN.overflowing_add_signed(time.as_duration()?);
    Some(format!("{} days {clock}", seconds / 86_400))
}

fn time_text(time: &ExcelDateTime) -> Option<String> {
    if time.is_duration() || time.as_f64().abs() < 1.0 {
        let ms = time.as_duration()?.num_milliseconds();
        let (sign, seconds, ms) =
            (if ms < 0 { "-" } else { "" }, ms.abs() / 1_000, ms.abs() % 1_000);
        let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
        let (hours, minutes) = (seconds / 3_600, seconds / 60 % 60);
        return Some(format!("{sign}{hours:02}:{minutes:02}:{:02}{fraction}", seconds % 60));
    }
    let time = time.as_datetime()?;
    // Excel has no earlier dates, and the programs that write them do not count its 1900-02-29.
    let time = time.checked_sub_days(Days::new((time.year() < 1900).into()))?;
    Some(if time.time() == NaiveTime::MIN { time.date().to_string() } else { time.to_string() })
}

#[cfg(test)]
mod tests {
    use super::{CellErrorType, Data, text_of};

    #[test]
    fn the_text_of_an_unknown_error_is_quoted() {
        let cell = Data::Error(CellErrorType::Other("a, \"b\"".to_owned()));
        assert_eq!(text_of(&cell), r#""a, ""b""""#);
    }
}
