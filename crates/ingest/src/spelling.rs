//! Local spellings of numbers, dates and NULL in CSV.
//!
//! `1,234` and `03/04/2025` each have two readings. The other values of the column decide, or else
//! those of the file. Nothing is guessed.

use crate::{DateOrder, DecimalMark, Options};

mod dates;
mod numbers;

pub(crate) use dates::iso_date;
pub(crate) use numbers::plain_number;

/// What programs write for NULL. They count only where they cannot be a value of the column.
const NULL_MARKERS: [&str; 12] =
    ["NA", "N/A", "n/a", "#N/A", "<NA>", "NaT", "NULL", "null", "Null", "None", "nil", "\\N"];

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
}

/// How the values of a column are spelled, as far as that is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Spelling {
    pub(crate) mark: Option<DecimalMark>,
    pub(crate) order: Option<DateOrder>,
}

impl Evidence {
    pub(crate) fn observe_number(&mut self, line: u64, text: &str) {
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
            (true, true) => self.marks.doubt(line, text),
            (true, false) => self.marks.require(DecimalMark::Point),
            // Without a comma it may as well be an address, such as 192.168.100.200.
            (false, true) if has_comma => self.marks.require(DecimalMark::Comma),
            (false, _) => {}
        }
    }

    /// Observes a number that is valid only with a decimal point.
    pub(crate) fn require_point(&mut self) {
        self.marks.require(DecimalMark::Point);
    }

    pub(crate) fn observe_date(&mut self, line: u64, text: &str) {
        if !dates::has_order(text) {
            return;
        }
        match [DateOrder::DayFirst, DateOrder::MonthFirst].map(|order| iso_date(text, order)) {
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
        Spelling { mark: options.decimal.or(mark), order: options.date_order.or(order) }
    }
}
