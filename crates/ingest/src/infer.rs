//! Infers the columns of a table from files.
//!
//! A file is read to its end, so that it fits the types. Only a pipe is judged by its start, and a
//! CSV file whose reader confirms the types (ADR 0072).

use std::io::BufRead;
use std::sync::Arc;

use alluvium_types::{Field, Schema};
use arrow::datatypes::{DataType, Field as ArrowField, FieldRef};

use crate::columnar::Decoder;
use crate::csv_records::Records;
use crate::dialect::Dialect;
use crate::files::DataFile;
use crate::json::parse_object;
use crate::limits::BATCH_ROWS;
use crate::objects::Objects;
use crate::rejected::is_of_one_row;
use crate::source::{Opened, Sample, Source};
use crate::storable::{storable_column, storable_field};
use crate::{Error, Format, Location, Options, dialect, names};

mod csv_types;
mod identifiers;
mod json_types;
mod merge;
mod numeric;

pub(crate) use csv_types::CsvTypes;
use json_types::JsonTypes;
use merge::Columns;

/// A malformed row among these fails inference. A later one is left for the load to report.
const STRICT_ROWS: u64 = 1_000;

/// The columns of a file as those of a dataset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inferred {
    /// The columns; those of the key are not nullable.
    pub schema: Schema,
    /// Key columns that the file lets be NULL. None of them is.
    pub tightened: Vec<String>,
}

/// Returns the schema of a table for the columns of `source`, with the given key.
///
/// Key columns become not nullable, and must have no NULL in the file.
///
/// # Errors
/// When it cannot be read, its columns have no place in a dataset, or a key column holds a NULL.
pub fn infer_schema(source: &Source, key_columns: &[String]) -> Result<Inferred, Error> {
    infer_schema_with(source, key_columns, &[])
}

/// As [`infer_schema`], but the columns in `declared` have the definitions given there.
///
/// # Errors
/// As [`infer_schema`], and when the file lacks a declared column.
pub fn infer_schema_with(
    source: &Source,
    key_columns: &[String],
    declared: &[Field],
) -> Result<Inferred, Error> {
    infer_table(&[source.clone().into()], key_columns, declared, &Options::default())
}

/// As [`infer_schema_with`], for the columns of all files together and those of their partitions.
///
/// # Errors
/// As [`infer_schema_with`], and when no type holds a column of two files. With several files, an
/// error in one of them is an [`Error::InFile`].
pub fn infer_table(
    files: &[DataFile],
    key_columns: &[String],
    declared: &[Field],
    options: &Options,
) -> Result<Inferred, Error> {
    let wanted = Wanted { key_columns, declared, options };
    let (mut columns, mut tightened) = (Columns::default(), Vec::new());
    for file in files {
        let mut add = || {
            let mut opened = file.source.open(options)?;
            let is_text = matches!(opened.format, Format::Csv | Format::Ndjson | Format::Json);
            let fields = match is_text {
                true => wanted.text_fields(&file.source, &mut opened)?,
                false => wanted.columnar_fields(&file.source, opened, &mut tightened)?,
            };
            columns.add(fields, is_text, |name| wanted.is_declared(name))
        };
        add().map_err(|error| error.in_file(&file.source, files.len()))?;
    }
    let mut fields = columns.fields();
    let is_new = |it: &FieldRef| fields.iter().all(|own| !is_same(own.name(), it.name()));
    let partitions: Vec<_> = csv_types::of_partitions(files).into_iter().filter(is_new).collect();
    fields.extend(partitions);
    let name = match files {
        [file] => file.source.name(),
        _ => "the files".to_owned(),
    };
    tightened.sort();
    tightened.dedup();
    Ok(Inferred { schema: wanted.schema(&name, &fields)?, tightened })
}

/// Returns a file's own columns, and leaves it at its start.
pub(crate) fn own_text_schema(source: &Source, opened: &mut Opened) -> Result<Schema, Error> {
    let wanted = Wanted { key_columns: &[], declared: &[], options: &Options::default() };
    let fields = wanted.text_fields(source, opened)?;
    wanted.schema(&opened.name, &fields)
}

/// Returns the types of a sample, if the options let them stand for those of its file.
pub(crate) fn sampled_types(
    name: &str,
    sample: &Sample,
    dialect: Dialect,
    options: &Options,
) -> Result<Option<CsvTypes>, Error> {
    // A row must not be rejected for a type that is provisional.
    let applies = !sample.is_whole && !options.rejects_rows && dialect.sheet.is_none();
    let Some(declared) = options.sample_types_except.as_ref().filter(|_| applies) else {
        return Ok(None);
    };
    Wanted { key_columns: &[], declared, options }
        .csv_types(name, (&sample.bytes[..], false), dialect)
        .map(Some)
}

/// Returns the columns in which a table stores those of a Parquet or Arrow file.
pub(crate) fn columnar_schema(
    name: &str,
    columns: &arrow::datatypes::Schema,
    key_columns: &[String],
) -> Result<Schema, Error> {
    Wanted { key_columns, declared: &[], options: &Options::default() }
        .schema(name, &named(columns))
}

fn named(columns: &arrow::datatypes::Schema) -> Vec<FieldRef> {
    let name = |(position, field): (usize, &FieldRef)| {
        // Another file may have the values of a column of NULLs.
        let is_null = field.data_type().is_null();
        let field = if is_null { Arc::clone(field) } else { storable_field(field, false) };
        Arc::new(ArrowField::clone(&field).with_name(names::or_numbered(field.name(), position)))
    };
    columns.fields().iter().enumerate().map(name).collect()
}

fn is_same(one: &str, other: &str) -> bool {
    one == other || names::fold(one) == names::fold(other)
}

/// What the user has specified about a table.
struct Wanted<'a> {
    key_columns: &'a [String],
    declared: &'a [Field],
    options: &'a Options,
}

impl Wanted<'_> {
    fn is_key(&self, name: &str) -> bool {
        self.key_columns.iter().any(|key| is_same(key, name))
    }

    fn is_declared(&self, name: &str) -> bool {
        self.declared.iter().any(|field| is_same(&field.name, name))
    }

    fn text_fields(&self, source: &Source, opened: &mut Opened) -> Result<Vec<FieldRef>, Error> {
        let (sample, options) = (opened.sample()?, self.options);
        let name = &opened.name;
        if opened.format == Format::Csv {
            let dialect = dialect::detect(opened, &sample.bytes, None, options)?;
            if options.header_rows.is_none() && 0 < dialect.header_rows {
                dialect::check_first_row(&sample.bytes, dialect, |name| self.is_declared(name))?;
            }
            return match sampled_types(name, &sample, dialect, options)? {
                Some(types) => types.fields(),
                None => self.csv_types(name, sample.or_whole(source, options)?, dialect)?.fields(),
            };
        }
        let (mut stream, is_whole) = sample.or_whole(source, options)?;
        let mut objects = Objects::of(opened.format, &sample.bytes);
        let (mut types, mut text, mut last) = (JsonTypes::default(), Vec::new(), 0);
        self.each_row(is_whole, || {
            let Some(at) = objects.next(name, &mut stream, &mut text, last)? else {
                return Ok(false);
            };
            last = at.number();
            types.observe_row(&parse_object(&text, at)?, at, self).map(|()| true)
        })?;
        Ok(types.fields().to_vec())
    }

    fn csv_types(
        &self,
        name: &str,
        (input, is_whole): (impl BufRead, bool),
        dialect: Dialect,
    ) -> Result<CsvTypes, Error> {
        let mut records = Records::open(name, input, dialect.of_sample(is_whole))?;
        let mut types = CsvTypes::new(&records.header, dialect, self);
        let judge = |error: Error| {
            let line = error.place().0.map_or(0, Location::number);
            self.judge(error, line.saturating_sub(dialect.skip_lines + 1), is_whole)
        };
        while let Some(mut block) =
            records.next(BATCH_ROWS).or_else(|error| judge(error).map(|_| None))?
        {
            types.observe(&mut block);
            if let Some((line, column)) = types.long_time(&block) {
                let reason = format!(
                    "row {line}, column {column:?} has times both under and over 24 hours; \
                     use --column '{column}:duration(ms)', or --skip-footer COUNT if it is a total"
                );
                return Err(Error::Workbook { name: name.to_owned(), reason });
            }
            block.rejected.into_iter().try_for_each(|row| judge(row.reason).map(drop))?;
        }
        Ok(types)
    }

    /// Calls `row` until it returns false.
    fn each_row(
        &self,
        is_whole: bool,
        mut row: impl FnMut() -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let mut number = 1;
        while row().or_else(|error| self.judge(error, number, is_whole))? {
            number += 1;
        }
        Ok(())
    }

    /// Returns whether inference goes on after an error in a row, unless it fails.
    fn judge(&self, error: Error, row: u64, is_whole: bool) -> Result<bool, Error> {
        let (is_late, rejects_rows) = (STRICT_ROWS < row, self.options.rejects_rows);
        let is_key = matches!(error, Error::NullKey { .. });
        if rejects_rows && (is_key || is_of_one_row(&error)) {
            return Ok(true);
        }
        // A sample may end within a record. The load reports any other cause.
        match is_key
            || matches!(error, Error::Read { .. } | Error::RepeatedHeader { .. })
            || (is_whole && !is_late)
        {
            true => Err(error),
            false => Ok(is_of_one_row(&error)),
        }
    }

    fn columnar_fields(
        &self,
        source: &Source,
        opened: Opened,
        tightened: &mut Vec<String>,
    ) -> Result<Vec<FieldRef>, Error> {
        let (name, format) = (opened.name.clone(), opened.format);
        let decoder = Decoder::open(source, opened, None)?;
        let mut fields = named(&decoder.schema());
        let names = |is_wanted: &dyn Fn(&FieldRef) -> bool| -> Vec<String> {
            fields.iter().filter(|it| is_wanted(it)).map(|it| it.name().clone()).collect()
        };
        let keys =
            names(&|it| it.is_nullable() && self.is_key(it.name()) && !self.options.rejects_rows);
        let vectors = names(&|it| {
            matches!(it.data_type(), DataType::FixedSizeList(..)) && !self.is_declared(it.name())
        });
        if !keys.is_empty() || !vectors.is_empty() {
            let decoder = decoder.narrowed(source, &[&keys[..], &vectors].concat())?;
            let lists = decoder.check(&name, format, &keys, &vectors)?;
            for field in fields.iter_mut().filter(|field| lists.contains(field.name())) {
                *field = storable_field(field, true);
            }
        }
        tightened.extend(keys);
        Ok(fields)
    }

    fn schema(&self, name: &str, fields: &[FieldRef]) -> Result<Schema, Error> {
        if fields.is_empty() {
            return Err(Error::NothingToInfer { name: name.to_owned() });
        }
        let mut fields: Vec<_> = fields.iter().map(|it| storable_column(it)).collect();
        let declared = Schema { fields: self.declared.to_vec(), key_columns: Vec::new() };
        for field in alluvium_rows::to_arrow(&declared).fields() {
            let Some(position) = fields.iter().position(|it| is_same(it.name(), field.name()))
            else {
                let found = fields.iter().map(|field| field.name().clone()).collect();
                let (name, column) = (name.to_owned(), field.name().clone());
                return Err(Error::NotInFile { name, column, found });
            };
            fields[position] = Arc::clone(field);
        }
        let as_in_file = |key: &String| {
            fields.iter().map(|it| it.name()).find(|it| is_same(it, key)).unwrap_or(key).clone()
        };
        let keys: Vec<String> = self.key_columns.iter().map(as_in_file).collect();
        alluvium_rows::from_arrow(&arrow::datatypes::Schema::new(fields), &keys)
            .map_err(|source| Error::Schema { name: name.to_owned(), source })
    }
}
