//! The types of CSV columns. A column is text unless another type keeps all its values.

use std::sync::Arc;

use alluvium_rows::cast::without_offset;
use arrow::array::timezone::Tz;
use arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};

use super::Wanted;
use super::identifiers::Identifiers;
use super::numeric::Numeric;
use crate::csv_records::{Block, Cell};
use crate::dialect::Dialect;
use crate::durations::parse_duration;
use crate::files::DataFile;
use crate::iso_time::IsoTime;
use crate::numbers::Numeral;
use crate::spelling::{Evidence, Spelling, iso_date, null_marker, plain_number};
use crate::text::excerpt;
use crate::times::{fraction, parse_instant, parse_time, utc};
use crate::{DateOrder, DecimalMark, Error, Location, Options, names};

/// The types that the fields seen so far allow.
#[derive(Clone)]
pub(crate) struct CsvTypes {
    columns: Vec<Column>,
    header: Vec<String>,
    dialect: Dialect,
    options: Options,
    utc: Tz,
}

#[derive(Clone, Default)]
struct Column {
    name: String,
    is_declared: bool,
    is_unnamed: bool,
    is_key: bool,
    guess: Guess,
    evidence: Evidence,
    identifiers: Identifiers,
}

#[derive(Debug, Clone, Copy, Default)]
enum Guess {
    /// Only NULLs.
    #[default]
    Unknown,
    /// Only NULLs, `""` and NULL markers, which are NULL too in any column but text.
    Empty,
    Boolean,
    /// The numbers as read with a decimal point and with a decimal comma, where all are valid.
    Number([Option<Numeric>; 2]),
    /// With whether all dates are valid with the day first, and with the month first.
    Time(Temporal, [bool; 2]),
    /// Cells of a sheet that are times of day, and ones of which some are longer.
    Clock,
    Duration,
    Text,
}

#[derive(Debug, Clone, Copy)]
struct Temporal {
    /// `None` for dates.
    unit: Option<TimeUnit>,
    has_offset: bool,
    /// Whether all values are between the years 1677 and 2262.
    fits_nanoseconds: bool,
}

impl CsvTypes {
    pub(super) fn new(header: &[String], dialect: Dialect, wanted: &Wanted<'_>) -> Self {
        let column = |(written, name): (&String, String)| Column {
            is_unnamed: written.trim().is_empty(),
            is_key: wanted.is_key(&name),
            is_declared: wanted.is_declared(&name),
            name,
            ..Column::default()
        };
        let columns = header.iter().zip(names::of_header(header)).map(column).collect();
        let mut options = wanted.options.clone();
        if dialect.sheet.is_some() {
            options.decimal = Some(DecimalMark::Point);
        }
        Self { columns, header: header.to_vec(), dialect, options, utc: utc() }
    }

    /// Returns the line and the undeclared column of a cell that may be a date or a duration.
    pub(super) fn long_time(&self, block: &Block) -> Option<(u64, &str)> {
        self.dialect.sheet?;
        self.columns.iter().enumerate().filter(|(_, it)| !it.is_declared).find_map(
            |(at, column)| {
                let found =
                    block.column(at).find(|(_, it)| !it.is_quoted && it.text.contains(" days "));
                found.map(|(line, _)| (line, column.name.as_str()))
            },
        )
    }

    /// Observes a block, and rejects its rows that repeat the header or lack a key.
    pub(super) fn observe(&mut self, block: &mut Block) {
        let mut errors = Vec::new();
        for row in &block.rows {
            let line = row.line;
            if block.cells(row).map(|cell| cell.text).eq(&self.header)
                && self.options.header_rows.is_none_or(|rows| 1 < rows)
                && self.columns.iter().any(Column::is_typed)
            {
                errors.push((line, Error::RepeatedHeader { line }));
                continue;
            }
            for (position, cell) in block.cells(row).enumerate() {
                let column = &self.columns[position];
                // An empty key of a text column is the empty string, and blank lines may end a file.
                if column.is_key && column.is_typed() && cell.text.is_empty() && !row.is_blank() {
                    let (at, column) = (Location::Line(line), column.name.clone());
                    errors.push((line, Error::NullKey { at, column }));
                    break;
                }
                self.observe_cell(position, line, cell);
            }
        }
        block.reject(errors);
    }

    #[inline]
    fn observe_cell(&mut self, position: usize, line: u64, cell: Cell<'_>) {
        let column = &mut self.columns[position];
        column.identifiers.observe_quotes(cell);
        if self.dialect.sheet.is_none() || !column.takes_type_of(cell, &self.options) {
            column.observe(cell.text, cell.is_quoted, line, &self.options, &self.utc);
        }
    }

    /// Checks that these columns of a later block would not change a type.
    pub(crate) fn confirm(
        &self,
        block: &Block,
        positions: &[usize],
        is_text: impl Fn(usize) -> bool,
    ) -> Result<(), Error> {
        let mut later = self.clone();
        for &position in positions {
            if !matches!(
                self.columns[position],
                Column { guess: Guess::Text, .. } | Column { is_declared: true, .. }
            ) {
                block
                    .column(position)
                    .for_each(|(line, cell)| later.observe_cell(position, line, cell));
            }
        }
        let is_changed = |(position, (old, new)): (usize, (Result<_, _>, Result<_, _>))| match (
            old.ok(),
            new.ok(),
        ) {
            // The table has text where no sample has a value.
            (Some(DataType::Null), Some(DataType::Utf8)) => !is_text(position),
            (old, new) => old != new,
        };
        match self.types().zip(later.types()).enumerate().position(is_changed) {
            Some(position) => Err(Error::Widened { column: self.columns[position].name.clone() }),
            None => Ok(()),
        }
    }

    /// Returns the columns, without those that have neither a name nor a value.
    pub(super) fn fields(&self) -> Result<Vec<FieldRef>, Error> {
        let columns = self.columns.iter().zip(self.types());
        let kept = columns.filter(|(it, _)| !(it.is_unnamed && matches!(it.guess, Guess::Unknown)));
        kept.map(|(it, data_type)| Ok(Arc::new(Field::new(&it.name, data_type?, true)))).collect()
    }

    fn types(&self) -> impl Iterator<Item = Result<DataType, Error>> {
        let typed = self.columns.iter().filter(|it| it.is_typed());
        let file: Vec<&Evidence> = typed.map(|column| &column.evidence).collect();
        let separator = self.dialect.separator;
        let is_number = |it: &Column| matches!(it.guess, Guess::Number(_));
        // Some programs quote every field.
        let quotes_text =
            self.columns.iter().any(|it| is_number(it) && it.identifiers.has_unquoted);
        self.columns.iter().map(move |column| match column.is_declared {
            true => Ok(DataType::Null),
            false if quotes_text && is_number(column) && column.identifiers.is_quoted() => {
                Ok(DataType::Utf8)
            }
            false => column
                .data_type(column.evidence.spelling(&file, separator, &self.options), separator),
        })
    }
}

/// Returns the partition columns of the files. Their values must be in the plain spelling.
pub(super) fn of_partitions(files: &[DataFile]) -> Vec<FieldRef> {
    let (mut columns, utc) = (Vec::<Column>::new(), utc());
    let options = Options { nulls: Some(Vec::new()), ..Options::default() };
    for partition in files.iter().flat_map(|file| &file.partitions) {
        let position = columns.iter().position(|it| super::is_same(&it.name, &partition.column));
        let position = position.unwrap_or_else(|| {
            columns.push(Column { name: partition.column.clone(), ..Column::default() });
            columns.len() - 1
        });
        let (column, text) = (&mut columns[position], partition.value.as_deref().unwrap_or(""));
        column.observe(text, false, 0, &options, &utc);
        let is_plain = match column.guess {
            Guess::Number(_) => Numeral::parse(text).is_some(),
            Guess::Time(..) => temporal(text, &utc).is_some(),
            Guess::Unknown | Guess::Empty | Guess::Boolean | Guess::Text => true,
            Guess::Clock | Guess::Duration => false,
        };
        if !is_plain && !text.is_empty() {
            column.guess = Guess::Text;
        }
    }
    let field = |column: &Column| {
        let data_type = column.data_type(Spelling::default(), b',').unwrap_or(DataType::Utf8);
        Arc::new(Field::new(&column.name, data_type, true))
    };
    columns.iter().map(field).collect()
}

impl Column {
    fn is_typed(&self) -> bool {
        !matches!(self.guess, Guess::Unknown | Guess::Empty | Guess::Text)
    }

    /// Observes a cell of a sheet whose type does not follow from its text in CSV. Returns false for
    /// any other cell.
    fn takes_type_of(&mut self, Cell { text, is_quoted }: Cell<'_>, options: &Options) -> bool {
        let is_listed = options.nulls.iter().flatten().any(|null| null == text);
        if is_listed || text.trim_ascii().is_empty() || null_marker(text, options).is_some() {
            return false;
        }
        let is_duration =
            || text.contains([':', 'P']) && parse_duration(text, TimeUnit::Microsecond).is_ok();
        self.guess = match self.guess {
            _ if is_quoted => Guess::Text,
            _ if !is_duration() => return false,
            Guess::Unknown | Guess::Empty | Guess::Clock if parse_time(text).is_ok() => {
                Guess::Clock
            }
            Guess::Unknown | Guess::Empty | Guess::Clock | Guess::Duration => Guess::Duration,
            Guess::Boolean | Guess::Number(_) | Guess::Time(..) | Guess::Text => Guess::Text,
        };
        true
    }

    #[inline]
    fn observe(&mut self, text: &str, is_quoted: bool, line: u64, options: &Options, utc: &Tz) {
        let is_listed = options.nulls.iter().flatten().any(|null| null == text);
        if is_listed || !self.confirms(text) {
            self.revise(text, is_quoted, line, options, utc);
        }
    }

    /// Takes a plainly spelled value of the type that is guessed already, as nearly all are.
    #[inline]
    fn confirms(&mut self, text: &str) -> bool {
        match &mut self.guess {
            Guess::Text => true,
            Guess::Number([Some(point), comma]) => match short_number(text) {
                Some((whole, [])) => {
                    point.observe_short(whole, &[]);
                    self.evidence.observe_integer(whole);
                    comma.iter_mut().for_each(|it| it.observe_short(whole, &[]));
                    true
                }
                // Three digits after a point may be thousands.
                Some((whole, fraction)) if fraction.len() != 3 => {
                    point.observe_short(whole, fraction);
                    *comma = None;
                    self.evidence.require_point();
                    true
                }
                Some(_) | None => false,
            },
            Guess::Time(seen, _) => {
                let merged = iso_temporal(text).and_then(|new| seen.merge(new));
                merged.map(|merged| *seen = merged).is_some()
            }
            Guess::Unknown | Guess::Empty | Guess::Boolean | Guess::Number(_) => false,
            Guess::Clock | Guess::Duration => false,
        }
    }

    fn revise(&mut self, text: &str, is_quoted: bool, line: u64, options: &Options, utc: &Tz) {
        if matches!(self.guess, Guess::Text) {
            return;
        }
        let is_listed = options.nulls.iter().flatten().any(|null| null == text);
        let text = text.trim_ascii();
        let new = match self.guess {
            Guess::Unknown if text.is_empty() && is_quoted => Some(Guess::Empty),
            same if text.is_empty() || is_listed => Some(same),
            Guess::Unknown | Guess::Empty => boolean(text)
                .or_else(|| number([Some(Numeric::default()); 2], text))
                .or_else(|| time(None, text, options, utc)),
            Guess::Boolean => boolean(text),
            Guess::Number(readings) => number(readings, text),
            Guess::Time(seen, orders) => time(Some((seen, orders)), text, options, utc),
            Guess::Clock | Guess::Duration | Guess::Text => None,
        };
        match new {
            Some(Guess::Number(_)) if !is_listed => {
                self.evidence.observe_number(line, text);
                if options.decimal.is_none() {
                    self.identifiers.observe_number(text);
                }
            }
            Some(Guess::Time(..)) if !is_listed => self.evidence.observe_date(line, text),
            _ => {}
        }
        self.guess = new.unwrap_or_else(|| match self.guess {
            _ if null_marker(text, options).is_none() => Guess::Text,
            Guess::Unknown => Guess::Empty,
            same @ (Guess::Empty
            | Guess::Clock
            | Guess::Duration
            | Guess::Boolean
            | Guess::Number(_)
            | Guess::Time(..)
            | Guess::Text) => same,
        });
    }

    fn data_type(&self, spelling: Spelling, separator: u8) -> Result<DataType, Error> {
        let located = |(line, text): &(u64, String)| {
            (Location::Line(*line), self.name.clone(), excerpt(text))
        };
        Ok(match self.guess {
            Guess::Unknown => DataType::Null,
            Guess::Boolean => DataType::Boolean,
            Guess::Clock => DataType::Time64(TimeUnit::Microsecond),
            Guess::Duration => DataType::Duration(TimeUnit::Microsecond),
            Guess::Number([point, comma]) => {
                let ambiguous = self
                    .evidence
                    .ambiguous_number()
                    .filter(|it| spelling.doubts_point || it.1.contains(','));
                let numeric = match (spelling.mark, ambiguous.map(located)) {
                    (Some(DecimalMark::Comma), _) => {
                        comma.filter(|_| !self.identifiers.has_collision)
                    }
                    (Some(DecimalMark::Point), _) | (None, None) => point,
                    // Between commas it may also be a list, so it stays as it is.
                    (None, Some((.., text))) if separator == b',' && text.contains(',') => None,
                    (None, Some((at, column, text))) => {
                        return Err(Error::AmbiguousNumber { at, column, text });
                    }
                };
                numeric.map_or(DataType::Utf8, Numeric::csv_type)
            }
            Guess::Time(temporal, [day_first, month_first]) => {
                let is_valid = match (spelling.order, self.evidence.ambiguous_date().map(located)) {
                    (Some(DateOrder::DayFirst), _) | (None, None) => day_first,
                    (Some(DateOrder::MonthFirst), _) => month_first,
                    (None, Some((at, column, text))) => {
                        return Err(Error::AmbiguousDate { at, column, text });
                    }
                };
                if is_valid { temporal.data_type() } else { DataType::Utf8 }
            }
            Guess::Empty | Guess::Text => DataType::Utf8,
        })
    }
}

impl Temporal {
    fn data_type(self) -> DataType {
        let zone = self.has_offset.then(|| "UTC".into());
        self.unit.map_or(DataType::Date32, |unit| DataType::Timestamp(unit, zone))
    }

    /// No type holds both instants and local times.
    fn merge(self, other: Self) -> Option<Self> {
        let unit = self.unit.max(other.unit);
        let fits_nanoseconds = self.fits_nanoseconds && other.fits_nanoseconds;
        let fits = fits_nanoseconds || unit != Some(TimeUnit::Nanosecond);
        (fits && self.has_offset == other.has_offset).then_some(Self {
            unit,
            fits_nanoseconds,
            ..self
        })
    }
}

fn boolean(text: &str) -> Option<Guess> {
    let is_boolean = text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false");
    is_boolean.then_some(Guess::Boolean)
}

/// Postal codes and telephone numbers start with a zero or a plus sign that a number would lose.
fn number(mut readings: [Option<Numeric>; 2], text: &str) -> Option<Guess> {
    if let Some((whole, [])) = short_number(text) {
        readings.iter_mut().flatten().for_each(|it| it.observe_short(whole, &[]));
        return Some(Guess::Number(readings));
    }
    if matches!(text, "NaN" | "nan" | "inf" | "-inf") {
        readings.iter_mut().flatten().for_each(Numeric::observe_non_finite);
        return Some(Guess::Number(readings));
    }
    for (reading, mark) in readings.iter_mut().zip([DecimalMark::Point, DecimalMark::Comma]) {
        *reading = reading.and_then(|mut numeric| {
            let plain = plain_number(text, mark).filter(|plain| !plain.starts_with('+'))?;
            numeric.observe(&plain, Numeral::parse(&plain).filter(|it| !it.has_leading_zero())?);
            Some(numeric)
        });
    }
    readings.iter().any(Option::is_some).then_some(Guess::Number(readings))
}

/// Returns the digits before and after the point of a number such as `-7` or `0.25`, if a double
/// holds it.
#[inline]
fn short_number(text: &str) -> Option<(&[u8], &[u8])> {
    let digits = text.strip_prefix('-').unwrap_or(text).as_bytes();
    let (whole, rest) = digits.split_at(digits.iter().take_while(|it| it.is_ascii_digit()).count());
    let fraction = match rest {
        [] => rest,
        [b'.', rest @ ..] if !rest.is_empty() && rest.iter().all(u8::is_ascii_digit) => rest,
        _ => return None,
    };
    let is_short = whole.len() + fraction.len() <= 15;
    (is_short && matches!(whole, [b'1'..=b'9', ..] | [b'0'])).then_some((whole, fraction))
}

fn time(
    seen: Option<(Temporal, [bool; 2])>,
    text: &str,
    options: &Options,
    utc: &Tz,
) -> Option<Guess> {
    let readings = match temporal(text, utc) {
        Some(iso) => [Some(iso); 2],
        None => [DateOrder::DayFirst, DateOrder::MonthFirst]
            .map(|order| temporal(&iso_date(text, order, options.date_order)?, utc)),
    };
    let new = readings[0].or(readings[1])?;
    let (seen, [day_first, month_first]) = seen.unwrap_or((new, [true; 2]));
    let orders = [day_first && readings[0].is_some(), month_first && readings[1].is_some()];
    orders.contains(&true).then_some(Guess::Time(seen.merge(new)?, orders))
}

#[inline]
fn iso_temporal(text: &str) -> Option<Temporal> {
    let time = IsoTime::parse(text)?;
    time.in_unit(TimeUnit::Nanosecond)?;
    Some(Temporal { unit: time.unit, has_offset: time.offset.is_some(), fits_nanoseconds: true })
}

/// Recognizes `2024-05-01`, and `2024-05-01T10:00:00` with an optional fraction and offset.
fn temporal(text: &str, utc: &Tz) -> Option<Temporal> {
    let unit = match (text.as_bytes().get(10..), fraction(text).len()) {
        (Some([]), _) => None,
        (Some([b'T' | b' ', _, _, b':', ..]), 0) => Some(TimeUnit::Second),
        (Some([b'T' | b' ', _, _, b':', ..]), 1..=3) => Some(TimeUnit::Millisecond),
        (Some([b'T' | b' ', _, _, b':', ..]), 4..=6) => Some(TimeUnit::Microsecond),
        (Some([b'T' | b' ', _, _, b':', ..]), 7..=9) => Some(TimeUnit::Nanosecond),
        _ => return None,
    };
    parse_instant(text, unit.unwrap_or(TimeUnit::Second), utc).ok()?;
    let fits_nanoseconds =
        ("1678".."2262").contains(&text) || parse_instant(text, TimeUnit::Nanosecond, utc).is_ok();
    Some(Temporal { unit, has_offset: without_offset(text) != text, fits_nanoseconds })
}
