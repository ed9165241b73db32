//! CSV fields as values of a column, in the spelling of their file.
//!
//! An empty field is NULL. In a text or binary column it is the empty value if it is quoted, or if
//! the column is not nullable. Lists and structs are JSON.

use std::collections::BTreeSet;
use std::io::BufRead;
use std::sync::{Mutex, PoisonError};

use alluvium_types::{DataType, Field};

use crate::align::Alignment;
use crate::builder::Builder;
use crate::csv_records::{Cell, Records};
use crate::dialect::Dialect;
use crate::json::parse_value;
use crate::limits::BATCH_ROWS;
use crate::spelling::{
    Evidence, NULL_WORDS, Spelling, bare_number, iso_date, null_marker, plain_number, serial_date,
};
use crate::text::Fault;
use crate::workbook::DateSystem;
use crate::{DateOrder, DecimalMark, Options};

/// How the fields of a file are spelled.
pub(crate) struct Spellings {
    /// By position in the file.
    pub(crate) columns: Vec<Spelling>,
    /// The NULL markers that the user has listed, or else those found in columns other than text.
    pub(crate) nulls: Vec<String>,
    are_nulls_given: bool,
    /// The markers that were read as NULL although the sample has none of them.
    late_nulls: Mutex<BTreeSet<&'static str>>,
    /// Whether all text is in quotes, as R writes it, so that an unquoted word is not text.
    is_text_quoted: bool,
    has_serials: bool,
    sheet: Option<DateSystem>,
    /// Whether no more evidence is to be had.
    pub(crate) is_final: bool,
}

#[derive(PartialEq)]
enum Kind {
    Number,
    Date,
    Text,
    Other,
}

fn kind_of(data_type: &DataType) -> Kind {
    use DataType as T;
    match data_type {
        T::Int8 | T::Int16 | T::Int32 | T::Int64 => Kind::Number,
        T::UInt8 | T::UInt16 | T::UInt32 | T::UInt64 => Kind::Number,
        T::Float32 | T::Float64 | T::Decimal128(..) => Kind::Number,
        T::Date32 | T::Timestamp(..) => Kind::Date,
        T::Utf8 | T::Formatted(_) | T::Binary => Kind::Text,
        T::Boolean | T::Time64Microsecond | T::Duration(_) | T::FixedSizeBinary(_) => Kind::Other,
        T::List(_) | T::Struct(_) | T::Vector(_) => Kind::Other,
    }
}

impl Spellings {
    /// Gathers the evidence of the records, up to the first one that cannot be parsed.
    pub(crate) fn survey(
        mut records: Records<impl BufRead>,
        alignment: &Alignment,
        dialect: Dialect,
        options: &Options,
        is_final: bool,
    ) -> Self {
        let mut evidence = vec![Evidence::default(); records.header.len()];
        let mut found = Self {
            columns: Vec::new(),
            nulls: options.nulls.clone().unwrap_or_default(),
            are_nulls_given: options.nulls.is_some(),
            late_nulls: Mutex::default(),
            is_text_quoted: records.is_header_quoted,
            has_serials: false,
            sheet: dialect.sheet,
            is_final,
        };
        while let Ok(Some(block)) = records.next(BATCH_ROWS) {
            for (at, field) in alignment.present() {
                let kind = kind_of(&field.data_type);
                block.column(at).for_each(|(line, cell)| {
                    found.observe(line, cell, &kind, &mut evidence[at], options)
                });
            }
        }
        // Other columns decide only once no later value of the column itself can.
        let others = if is_final { evidence.iter().collect() } else { Vec::new() };
        found.columns =
            evidence.iter().map(|it| it.spelling(&others, dialect.separator, options)).collect();
        for (at, field) in alignment.present() {
            let Spelling { mark, doubts_point, .. } = &mut found.columns[at];
            *doubts_point &= !matches!(field.data_type, DataType::Decimal128(_, 3));
            *doubts_point |= mark.is_none() && !is_final;
        }
        found
    }

    fn observe(
        &mut self,
        line: u64,
        cell: Cell<'_>,
        kind: &Kind,
        evidence: &mut Evidence,
        options: &Options,
    ) {
        let text = cell.text.trim();
        match (null_marker(text, options), kind) {
            _ if text.is_empty() || self.nulls.iter().any(|null| null == text) => {}
            (marker, Kind::Text) => self.is_text_quoted &= cell.is_quoted || marker.is_some(),
            (Some(null), _) => self.nulls.push(null.into()),
            (None, Kind::Number) if !self.is_typed(cell) => {
                evidence.observe_number(line, &bare_number(text))
            }
            (None, Kind::Date) => {
                self.has_serials |= serial_date(text, DateSystem::default()).is_some();
                evidence.observe_date(line, text);
            }
            (None, Kind::Number | Kind::Other) => {}
        }
    }

    /// Returns whether it is a cell of a sheet other than text, which has no local spelling.
    fn is_typed(&self, cell: Cell<'_>) -> bool {
        self.sheet.is_some() && !cell.is_quoted
    }

    /// Returns whether a field of a text column is NULL.
    #[inline]
    pub(crate) fn is_null_text(&self, Cell { text, is_quoted }: Cell<'_>, field: &Field) -> bool {
        if text.is_empty() {
            return field.nullable && !is_quoted;
        }
        // A detected marker may be a value, and in a column without NULLs it must be one.
        self.nulls.iter().any(|null| null == text)
            && match self.are_nulls_given {
                true => !is_quoted || self.sheet.is_some(),
                false => !is_quoted && field.nullable && self.applies_to_text(text),
            }
    }

    fn applies_to_text(&self, marker: &str) -> bool {
        self.are_nulls_given || self.is_text_quoted || !NULL_WORDS.contains(&marker)
    }

    /// Takes the evidence of the whole file for what the sample has left open.
    pub(crate) fn revise(&mut self, whole: Self) {
        for (known, new) in self.columns.iter_mut().zip(whole.columns) {
            *known =
                Spelling { mark: known.mark.or(new.mark), order: known.order.or(new.order), ..new };
        }
        self.is_final = true;
    }

    /// Describes what differs from plain CSV.
    pub(crate) fn notes(&self, alignment: &Alignment) -> Vec<String> {
        let except_text = |marker: &str| format!("{marker:?} is NULL except as text (see --null)");
        let null = |marker: &String| match self.are_nulls_given
            || (self.sheet.is_none() && self.applies_to_text(marker))
        {
            true => format!("{marker:?} is NULL"),
            false => except_text(marker),
        };
        let mut notes: Vec<String> = self.nulls.iter().map(null).collect();
        let late = self.late_nulls.lock().unwrap_or_else(PoisonError::into_inner).clone();
        notes.extend(late.into_iter().map(except_text));
        notes.extend(self.has_serials.then(|| "spreadsheet date serials".to_owned()));
        for (at, field) in alignment.present() {
            let Spelling { mark, order, .. } = self.columns[at];
            notes.extend(match (kind_of(&field.data_type), mark, order) {
                (Kind::Number, Some(DecimalMark::Comma), _) => Some("decimal commas".into()),
                (Kind::Date, _, Some(DateOrder::DayFirst)) => Some("day before month".into()),
                (Kind::Date, _, Some(DateOrder::MonthFirst)) => Some("month before day".into()),
                _ => None,
            });
        }
        notes
    }

    /// Adds the field at a position of the file.
    pub(crate) fn push(
        &self,
        builder: &mut Builder,
        at: usize,
        field: &Field,
        cell: Cell<'_>,
        options: &Options,
    ) -> Result<(), Fault> {
        let kind = kind_of(&field.data_type);
        if kind == Kind::Text {
            return match self.is_null_text(cell, field) {
                true => builder.push_null(field),
                false => builder.push_text(cell.text),
            };
        }
        let text = cell.text.trim_ascii();
        if text.is_empty() || self.nulls.iter().any(|null| null == text || null == cell.text) {
            return builder.push_null(field);
        }
        let pushed = match kind {
            Kind::Number if self.is_typed(cell) => builder.push_text(text),
            Kind::Number => push_number(builder, &bare_number(text), self.columns[at]),
            Kind::Date => match serial_date(text, self.sheet.unwrap_or_default()) {
                Some(iso) => builder.push_text(&iso),
                None => push_date(builder, text, self.columns[at].order, options.date_order),
            },
            Kind::Other if field.data_type.children().is_empty() => builder.push_text(text),
            Kind::Text | Kind::Other => {
                parse_value(text).map_or(Err(Fault::Invalid), |it| builder.push_json(&it, field))
            }
        };
        pushed.or_else(|fault| {
            let marker = null_marker(text, options).ok_or(fault)?;
            self.late_nulls.lock().unwrap_or_else(PoisonError::into_inner).insert(marker);
            builder.push_null(field)
        })
    }
}

fn push_number(builder: &mut Builder, text: &str, spelling: Spelling) -> Result<(), Fault> {
    let Spelling { mark, doubts_point, .. } = spelling;
    if doubts_point && text.contains('.') && plain_number(text, DecimalMark::Comma).is_some() {
        return Err(Fault::AmbiguousNumber);
    }
    if mark != Some(DecimalMark::Comma) || !text.contains([',', '.']) {
        match builder.push_text(text) {
            Err(Fault::Invalid) => {}
            pushed => return pushed,
        }
    }
    let readings = [DecimalMark::Point, DecimalMark::Comma].map(|mark| plain_number(text, mark));
    let plain = match (mark, readings) {
        (Some(DecimalMark::Comma), [_, plain]) | (Some(DecimalMark::Point), [plain, _]) => plain,
        (None, [_, Some(_)]) if text.contains(',') => return Err(Fault::AmbiguousNumber),
        (None, [plain, _]) => plain,
    };
    // pandas writes the integers of a column with NULLs as `7.0`.
    let plain = plain.ok_or(Fault::Invalid)?;
    builder.push_text(plain.strip_suffix(".0").unwrap_or(&plain))
}

fn push_date(
    builder: &mut Builder,
    text: &str,
    order: Option<DateOrder>,
    given: Option<DateOrder>,
) -> Result<(), Fault> {
    match builder.push_text(text) {
        Err(Fault::Invalid) => {}
        pushed => return pushed,
    }
    let iso = iso_date(text, order.unwrap_or(DateOrder::DayFirst), given);
    if order.is_none() && iso != iso_date(text, DateOrder::MonthFirst, given) {
        return Err(Fault::AmbiguousDate);
    }
    builder.push_text(&iso.ok_or(Fault::Invalid)?)
}
