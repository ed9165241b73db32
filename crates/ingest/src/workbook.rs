//! Excel and OpenDocument workbooks. One sheet is converted to CSV in memory, so that titles, empty
//! rows and types are detected as in any other text.

use std::io::Cursor;

use calamine::{Data, ExcelDateTime, Reader as _, SheetType, SheetVisible, Sheets};
use chrono::NaiveTime;

use crate::Error;
use crate::limits::SHEET_BYTES_MAX;

/// A sheet as text.
pub(crate) struct Sheet {
    pub(crate) csv: Vec<u8>,
    /// Names the sheet, if there are others.
    pub(crate) note: Option<String>,
}

/// Reads the sheet `wanted`, or else the first visible one that has a value.
pub(crate) fn read(name: &str, bytes: &[u8], wanted: Option<&str>) -> Result<Sheet, Error> {
    let failed = |reason: String| Error::Workbook { name: name.to_owned(), reason };
    // A parser of such a complex format must not end the process on a corrupt file.
    std::panic::catch_unwind(|| {
        let opened = calamine::open_workbook_auto_from_rs(Cursor::new(bytes));
        let mut book = opened.map_err(|_unknown| Error::Archive { name: name.to_owned() })?;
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
        for sheet in sheets {
            let csv = csv_of(&mut book, &sheet.name).map_err(failed)?;
            let note = format!("sheet {:?} (--sheet selects one of {names})", sheet.name);
            if !csv.is_empty() {
                return Ok(Sheet { csv, note: (1 < count && wanted.is_none()).then_some(note) });
            }
        }
        Err(Error::Empty { name: name.to_owned() })
    })
    .unwrap_or_else(|_panic| Err(failed("it is corrupt".to_owned())))
}

fn csv_of(book: &mut Sheets<Cursor<&[u8]>>, sheet: &str) -> Result<Vec<u8>, String> {
    let mut grid = Grid::default();
    if let Sheets::Xlsx(book) = book {
        // Cell by cell, because a range allocates every empty cell up to the last used one.
        let mut cells = book.worksheet_cells_reader(sheet).map_err(|it| it.to_string())?;
        while let Some(cell) = cells.next_cell().map_err(|it| it.to_string())? {
            let (row, column) = cell.get_position();
            grid.add((row as usize, column as usize), &cell.get_value().clone().into())?;
        }
    } else {
        let range = book.worksheet_range(sheet).map_err(|it| it.to_string())?;
        let top = range.start().map_or(0, |(row, _)| row as usize);
        for (row, column, value) in range.used_cells() {
            grid.add((top + row, column), value)?;
        }
    }
    grid.finish()
}

/// Rows of CSV that are not padded to one width yet.
#[derive(Default)]
struct Grid {
    /// The number of each row that has a value, its text, and its last column.
    rows: Vec<(usize, String, usize)>,
    bytes: usize,
}

impl Grid {
    fn add(&mut self, (row, column): (usize, usize), value: &Data) -> Result<(), String> {
        let text = text_of(value);
        if text.is_empty() {
            return Ok(());
        }
        match self.rows.last() {
            Some((last, _, end)) if (row, column) <= (*last, *end) => {
                return Err("its cells are not in order".to_owned());
            }
            Some((last, ..)) if *last == row => {}
            _ => self.rows.push((row, String::new(), 0)),
        }
        let (_, line, end) = self.rows.last_mut().expect("it has a row now");
        self.bytes = checked(self.bytes + text.len() + column - *end)?;
        line.extend(std::iter::repeat_n(',', column - *end));
        line.push_str(&text);
        *end = column;
        Ok(())
    }

    fn finish(self) -> Result<Vec<u8>, String> {
        let width = self.rows.iter().map(|(.., end)| *end).max().unwrap_or(0);
        let (mut csv, mut next) = (Vec::new(), 0);
        for (row, line, end) in self.rows {
            checked(csv.len() + row - next + width)?;
            csv.extend(std::iter::repeat_n(b'\n', row - next));
            csv.extend(line.bytes().chain(std::iter::repeat_n(b',', width - end)).chain([b'\n']));
            next = row + 1;
        }
        Ok(csv)
    }
}

fn checked(bytes: usize) -> Result<usize, String> {
    let too_large = || format!("the sheet has more than {SHEET_BYTES_MAX} bytes as text");
    (bytes <= SHEET_BYTES_MAX).then_some(bytes).ok_or_else(too_large)
}

fn text_of(value: &Data) -> String {
    match value {
        Data::String(text) if text.contains([',', ';', '\t', '|', '"', '\r', '\n']) => {
            format!("\"{}\"", text.replace('"', "\"\""))
        }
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

fn time_text(time: &ExcelDateTime) -> Option<String> {
    if time.is_duration() || time.as_f64() < 1.0 {
        let ms = time.as_duration()?.num_milliseconds();
        let (sign, seconds, ms) =
            (if ms < 0 { "-" } else { "" }, ms.abs() / 1_000, ms.abs() % 1_000);
        let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
        let (hours, minutes) = (seconds / 3_600, seconds / 60 % 60);
        return Some(format!("{sign}{hours:02}:{minutes:02}:{:02}{fraction}", seconds % 60));
    }
    let time = time.as_datetime()?;
    Some(if time.time() == NaiveTime::MIN { time.date().to_string() } else { time.to_string() })
}
