//! Local spellings of numbers, dates and NULL in CSV.
//!
//! `1,234` and `03/04/2025` each have two readings. The other values of the column decide, or else
//! those of the file. Nothing is guessed.

use crate::{DateOrder, DecimalMark, Options};

mod dates;
mod numbers;
mod shape;

pub(crate) use dates::{iso_date, serial_date};
pub(crate) use numbers::{bare_number, plain_number};
pub(crate) use shape::Shape;

/// What programs write for NULL. They count only where they cannot be a value of the column.
const NULL_MARKERS: [&str; 12] =
    ["NA", "N/A", "n/a", "#N/A", "<NA>", "NaT", "NULL", "null", "Null", "None", "nil", "\\N"];

/// The markers that are also ordinary values: `NA` is Namibia.
pub(crate) const NULL_WORDS: [&str; 4] = ["NA", "None", "nil", "Null"];

/// Returns the marker that a field of a column other than text is, unless the user has listed them.
pub(crate) fn null_marker(text: &str, options: &Options) -> Option<&'static str> {
    NULL_MARKERS.into_iter().find(|marker| *marker == text).filter(|_| options.nulls.is_none())
}

/// What the values of one column show about a choice between two readings.
#[derive(Debug, Clone)]
struct Votes<T> {
    /// The readings that some value requires.
    required: Vec<T>,
    /// The first value with two different readings, and its line.
    ambiguous: Option<(u64, String)>,
}

impl<T> Default for Votes<T> {
    fn default() -> Self {
        Self { required: Vec::new(), ambiguous: None }
    }
}

impl<T: Copy + PartialEq> Votes<T> {
    fn require(&mut self, reading: T) {
        if !self.required.contains(&reading) {
            self.required.push(reading);
        }
    }

    fn doubt(&mut self, line: u64, text: &str) {
        self.ambiguous.get_or_insert_with(|| (line, text.to_owned()));
    }

    /// Returns the one reading that the column requires, or else the one that its file does.
    fn choose<'a>(&self, file: impl Iterator<Item = &'a Self>) -> Option<T>
    where
        T: 'a,
    {
        match self.required[..] {
            [only] => Some(only),
            [] => {
                let mut all = file.flat_map(|votes| &votes.required).copied();
                all.next().filter(|first| all.all(|other| other == *first))
            }
            _ => None,
        }
    }
}

/// What one column shows about the spelling of its values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Evidence {
    marks: Votes<DecimalMark>,
    orders: Votes<DateOrder>,
    /// Whether it has an integer such as `870`, and one such as `8700`.
    has_small_integer: bool,
    has_ungrouped_integer: bool,
    /// Whether a number with two readings ends with a zero, as `12.100` does.
    has_trailing_zero: bool,
}

/// How the values of a column are spelled, as far as that is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Spelling {
    pub(crate) mark: Option<DecimalMark>,
    pub(crate) order: Option<DateOrder>,
    /// Whether `12.100` is ambiguous. Otherwise it has a fraction, unless `mark` is a comma.
    pub(crate) doubts_point: bool,
}

impl Evidence {
    pub(crate) fn observe_number(&mut self, line: u64, text: &str) {
        let digits = text.strip_prefix('-').unwrap_or(text).as_bytes();
        if digits.iter().all(u8::is_ascii_digit) {
            return self.observe_integer(digits);
        }
        let has_comma = text.contains(',');
        // A point with other than three digits after it cannot group thousands.
        if !has_comma && text.rsplit_once('.').is_none_or(|(_, rest)| rest.len() != 3) {
            if text.contains('.') && crate::numbers::Numeral::parse(text).is_some() {
                self.marks.require(DecimalMark::Point);
            }
            return;
        }
        let is_valid = |mark| plain_number(text, mark).is_some();
        match (is_valid(DecimalMark::Point), is_valid(DecimalMark::Comma)) {
            (true, true) => {
                self.has_trailing_zero |= text.ends_with('0');
                self.marks.doubt(line, text);
            }
            (true, false) => self.marks.require(DecimalMark::Point),
            // Without a comma it may as well be an address, such as 192.168.100.200.
            (false, true) if has_comma => self.marks.require(DecimalMark::Comma),
            (false, _) => {}
        }
    }

    #[inline]
    pub(crate) fn observe_integer(&mut self, digits: &[u8]) {
        self.has_small_integer |= !matches!(digits, [] | [b'0']) && digits.len() <= 3;
        self.has_ungrouped_integer |= 3 < digits.len();
    }

    /// Observes a number that is valid only with a decimal point.
    pub(crate) fn require_point(&mut self) {
        self.marks.require(DecimalMark::Point);
    }

    pub(crate) fn observe_date(&mut self, line: u64, text: &str) {
        if !dates::has_order(text) {
            return;
        }
        match [DateOrder::DayFirst, DateOrder::MonthFirst].map(|order| iso_date(text, order, None))
        {
            [Some(one), Some(other)] if one != other => self.orders.doubt(line, text),
            [Some(_), None] => self.orders.require(DateOrder::DayFirst),
            [None, Some(_)] => self.orders.require(DateOrder::MonthFirst),
            _ => {}
        }
    }

    /// Returns the first number that has two readings, and its line.
    pub(crate) fn ambiguous_number(&self) -> Option<&(u64, String)> {
        self.marks.ambiguous.as_ref()
    }

    /// Returns the first date that has two readings, and its line.
    pub(crate) fn ambiguous_date(&self) -> Option<&(u64, String)> {
        self.orders.ambiguous.as_ref()
    }

    /// Returns the spelling of this column, given the evidence of all typed columns of its file.
    pub(crate) fn spelling(&self, file: &[&Self], separator: u8, options: &Options) -> Spelling {
        let mut mark = self.marks.choose(file.iter().map(|column| &column.marks));
        // Between commas, a decimal comma in another column is too weak to make 1.250 an integer.
        if separator == b',' && self.marks.required.is_empty() {
            mark = mark.filter(|mark| *mark == DecimalMark::Point);
        }
        let order = self.orders.choose(file.iter().map(|column| &column.orders));
        let (mark, order) = (options.decimal.or(mark), options.date_order.or(order));
        let may_be_grouped = match separator {
            // The separator of the locales that group with points.
            b';' => true,
            // A program that prints `870` for a float does not print `12.100`.
            b',' => self.has_small_integer && self.has_trailing_zero,
            _ => self.has_small_integer,
        };
        Spelling {
            mark,
            order,
            doubts_point: mark.is_none() && may_be_grouped && !self.has_ungrouped_integer,
        }
    }
}
