//! CSV fields as values of a column, in the spelling of their file.
//!
//! An empty field is NULL. In a text or binary column it is the empty value if it is quoted, or if
//! the column is not nullable. Lists and structs are JSON.

use std::io::BufRead;

use alluvium_types::{DataType, Field};

use crate::align::Alignment;
use crate::builder::Builder;
use crate::csv_records::Records;
use crate::json::parse_value;
use crate::spelling::{Evidence, Spelling, iso_date, null_marker, plain_number};
use crate::text::Fault;
use crate::{DateOrder, DecimalMark, Error, Location, Options};

/// How the fields of a file are spelled.
pub(crate) struct Spellings {
    /// By position in the file.
    columns: Vec<Spelling>,
    /// The fields that are NULL in a text column too, because they are in others.
    nulls: Vec<String>,
    /// The first number that is an integer only because its file has decimal commas.
    regrouped: Option<Error>,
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
        (alignment, separator): (&Alignment, u8),
        options: &Options,
        is_final: bool,
    ) -> Self {
        let mut evidence = vec![Evidence::default(); records.header().len()];
        let mut nulls = options.nulls.clone().unwrap_or_default();
        let typed = alignment.present().map(|(at, field)| (at, kind_of(&field.data_type)));
        let typed: Vec<_> = typed.filter(|(_, kind)| *kind != Kind::Text).collect();
        while !typed.is_empty() {
            let line = match records.next() {
                Ok(Some(line)) => line,
                Err(Error::Ragged { .. }) => continue,
                Ok(None) | Err(_) => break,
            };
            for (at, kind) in &typed {
                let text = records.text(*at, line).unwrap_or_default().trim();
                match (null_marker(text, options), kind) {
                    (Some(null), _) if !nulls.iter().any(|it| it == null) => {
                        nulls.push(null.into())
                    }
                    (None, Kind::Number) => evidence[*at].observe_number(line, text),
                    (None, Kind::Date) => evidence[*at].observe_date(line, text),
                    _ => {}
                }
            }
        }
        let all: Vec<&Evidence> = typed.iter().map(|(at, _)| &evidence[*at]).collect();
        let columns: Vec<_> =
            evidence.iter().map(|it| it.spelling(&all, separator, options)).collect();
        let regrouped = alignment.present().filter_map(|(at, field)| {
            let (line, text) = evidence[at].ambiguous_number()?;
            let is_regrouped = columns[at].mark == Some(DecimalMark::Comma) && text.contains('.');
            is_regrouped.then(|| Fault::AmbiguousNumber.at(Location::Line(*line), field, text))
        });
        let regrouped = regrouped.min_by_key(|error| error.place().0.map(Location::number));
        Self { columns, nulls, regrouped, is_final }
    }

    /// Takes the evidence of the whole file, unless that changes a number before `line`.
    pub(crate) fn revise(&mut self, mut whole: Self, line: u64) -> Result<(), Error> {
        let is_before = |error: &mut Error| error.place().0.is_some_and(|at| at.number() < line);
        if let Some(error) = whole.regrouped.take_if(is_before).filter(|_| self.regrouped.is_none())
        {
            return Err(error);
        }
        for (known, new) in self.columns.iter_mut().zip(whole.columns) {
            *known = Spelling { mark: known.mark.or(new.mark), order: known.order.or(new.order) };
        }
        self.is_final = true;
        Ok(())
    }

    /// Describes what differs from plain CSV.
    pub(crate) fn notes(&self, alignment: &Alignment) -> Vec<String> {
        let mut notes: Vec<String> =
            self.nulls.iter().map(|it| format!("{it:?} is NULL")).collect();
        for (at, field) in alignment.present() {
            let Spelling { mark, order } = self.columns[at];
            notes.extend(match (kind_of(&field.data_type), mark, order) {
                (Kind::Number, Some(DecimalMark::Comma), _) => Some("decimal commas".into()),
                (Kind::Date, _, Some(DateOrder::DayFirst)) => Some("day before month".into()),
                (Kind::Date, _, Some(DateOrder::MonthFirst)) => Some("month before day".into()),
                _ => None,
            });
        }
        notes
    }

    /// Adds the field at a position of the file. After an ambiguity the builder is still usable.
    pub(crate) fn push(
        &self,
        builder: &mut Builder,
        (at, field): (usize, &Field),
        (text, is_quoted): (&str, bool),
        options: &Options,
    ) -> Result<(), Fault> {
        let kind = kind_of(&field.data_type);
        let is_listed = || self.nulls.iter().any(|null| null == text);
        if kind == Kind::Text {
            // A detected marker may be a value, and in a column without NULLs it must be one.
            let is_null = match text.is_empty() || options.nulls.is_none() {
                true => field.nullable && (text.is_empty() || is_listed()),
                false => is_listed(),
            };
            return if is_null && !is_quoted {
                builder.push_null(field)
            } else {
                builder.push_text(text)
            };
        }
        let text = text.trim_ascii();
        if text.is_empty() || is_listed() {
            return builder.push_null(field);
        }
        let pushed = match kind {
            Kind::Number => push_number(builder, text, self.columns[at].mark),
            Kind::Date => push_date(builder, text, self.columns[at].order),
            Kind::Other if field.data_type.children().is_empty() => builder.push_text(text),
            Kind::Text | Kind::Other => {
                parse_value(text).map_or(Err(Fault::Invalid), |it| builder.push_json(&it, field))
            }
        };
        match pushed {
            Err(_) if null_marker(text, options).is_some() => builder.push_null(field),
            pushed => pushed,
        }
    }
}

fn push_number(builder: &mut Builder, text: &str, mark: Option<DecimalMark>) -> Result<(), Fault> {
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

fn push_date(builder: &mut Builder, text: &str, order: Option<DateOrder>) -> Result<(), Fault> {
    match builder.push_text(text) {
        Err(Fault::Invalid) => {}
        pushed => return pushed,
    }
    let iso = iso_date(text, order.unwrap_or(DateOrder::DayFirst));
    if order.is_none() && iso != iso_date(text, DateOrder::MonthFirst) {
        return Err(Fault::AmbiguousDate);
    }
    builder.push_text(&iso.ok_or(Fault::Invalid)?)
}
