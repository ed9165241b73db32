//! INT96 timestamps, which Spark, Hive and Impala write to Parquet.
//!
//! INT96 has both nanoseconds and any year; no 64-bit unit has both. Arrow's reader wraps around or
//! truncates without an error, so the raw values are read beside it and checked against the unit.

use std::sync::Arc;

use alluvium_types as types;
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, TimeUnit};
use arrow::temporal_conversions::timestamp_s_to_datetime;
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::{ColumnReaderImpl, get_typed_column_reader};
use parquet::data_type::{Int96, Int96Type};
use parquet::errors::ParquetError;
use parquet::file::reader::FileReader;
use parquet::schema::types::SchemaDescriptor;

use crate::limits::BATCH_ROWS;
use crate::times::{NANOS_PER_DAY, NANOS_PER_SECOND, in_unit};
use crate::{Error, Location};

/// The Julian day of 1970-01-01.
const EPOCH_DAY: i128 = 2_440_588;

pub(crate) fn has_int96(schema: &SchemaDescriptor) -> bool {
    schema.columns().iter().any(|column| column.physical_type() == PhysicalType::INT96)
}

/// Chooses the unit of each INT96 column. Returns the schema to decode with, and the checks that
/// must accompany the decoder.
///
/// A column has the unit that `target` declares. Without a target it keeps the unit of `schema` if
/// all its values fit, and otherwise has microseconds.
pub(crate) fn choose_units(
    name: &str,
    file: Arc<dyn FileReader>,
    schema: &Schema,
    target: Option<&types::Schema>,
) -> Result<(Schema, Vec<Check>), Error> {
    let declared = target.map(alluvium_rows::to_arrow);
    let infers = target.is_none();
    let mut walk = Walk { name, file, infers, leaf: 0, checks: Vec::new() };
    let fields = walk.fields(schema.fields(), declared.as_deref().map(Schema::fields))?;
    Ok((Schema::new_with_metadata(fields, schema.metadata().clone()), walk.checks))
}

/// Visits the leaves of an Arrow schema, which are in the order of the Parquet columns.
struct Walk<'a> {
    name: &'a str,
    file: Arc<dyn FileReader>,
    infers: bool,
    leaf: usize,
    checks: Vec<Check>,
}

impl Walk<'_> {
    fn fields(&mut self, fields: &Fields, declared: Option<&Fields>) -> Result<Fields, Error> {
        let visit = |field: &FieldRef| {
            let declared = declared.and_then(|declared| declared.find(field.name()));
            self.field(field, declared.map(|(_, declared)| declared.data_type()))
        };
        fields.iter().map(visit).collect()
    }

    fn field(&mut self, field: &Field, declared: Option<&DataType>) -> Result<FieldRef, Error> {
        let data_type = self.data_type(field.data_type(), declared)?;
        Ok(Arc::new(field.clone().with_data_type(data_type)))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "all other types are leaves")]
    fn data_type(
        &mut self,
        own: &DataType,
        declared: Option<&DataType>,
    ) -> Result<DataType, Error> {
        let (declared_item, declared_fields) = match declared {
            Some(DataType::List(item)) => (Some(item.data_type()), None),
            Some(DataType::Struct(fields)) => (None, Some(fields)),
            _ => (None, None),
        };
        let mut item = |item: &Field| self.field(item, declared_item);
        Ok(match own {
            DataType::List(own) => DataType::List(item(own)?),
            DataType::LargeList(own) => DataType::LargeList(item(own)?),
            DataType::ListView(own) => DataType::ListView(item(own)?),
            DataType::LargeListView(own) => DataType::LargeListView(item(own)?),
            DataType::FixedSizeList(own, length) => DataType::FixedSizeList(item(own)?, *length),
            DataType::Map(own, is_sorted) => DataType::Map(item(own)?, *is_sorted),
            DataType::Struct(fields) => DataType::Struct(self.fields(fields, declared_fields)?),
            _ => {
                self.leaf += 1;
                self.leaf_type(self.leaf - 1, own, declared)?
            }
        })
    }

    fn leaf_type(
        &mut self,
        leaf: usize,
        own: &DataType,
        declared: Option<&DataType>,
    ) -> Result<DataType, Error> {
        let values = if let DataType::Dictionary(_, values) = own { values } else { own };
        let column = self.file.metadata().file_metadata().schema_descr().column(leaf);
        let (PhysicalType::INT96, DataType::Timestamp(own_unit, zone)) =
            (column.physical_type(), values)
        else {
            return Ok(own.clone());
        };
        let check = |unit| Check::new(self.name, Arc::clone(&self.file), leaf, unit);
        let unit = match declared {
            Some(DataType::Timestamp(unit, _)) => *unit,
            _ if self.infers && check(*own_unit).advance(usize::MAX).is_err() => {
                check(TimeUnit::Microsecond).advance(usize::MAX)?;
                TimeUnit::Microsecond
            }
            _ => *own_unit,
        };
        self.checks.push(check(unit));
        Ok(DataType::Timestamp(unit, zone.clone()))
    }
}

/// Reads one INT96 column, and refuses a value that its unit cannot hold.
pub(crate) struct Check {
    name: String,
    file: Arc<dyn FileReader>,
    leaf: usize,
    unit: TimeUnit,
    next_group: usize,
    reader: Option<ColumnReaderImpl<Int96Type>>,
    /// The row of the last value, counted from one.
    row: u64,
}

impl Check {
    fn new(name: &str, file: Arc<dyn FileReader>, leaf: usize, unit: TimeUnit) -> Self {
        Self { name: name.to_owned(), file, leaf, unit, next_group: 0, reader: None, row: 0 }
    }

    /// Checks the next `rows` rows, or as many as are left.
    pub(crate) fn advance(&mut self, rows: usize) -> Result<(), Error> {
        match self.first_misfit(rows) {
            Ok(None) => Ok(()),
            Ok(Some(nanos)) => Err(self.refuse(nanos)),
            Err(source) => Err(Error::Parquet { name: self.name.clone(), source }),
        }
    }

    fn first_misfit(&mut self, mut rows: usize) -> Result<Option<i128>, ParquetError> {
        let column = self.file.metadata().file_metadata().schema_descr().column(self.leaf);
        while 0 < rows {
            let Some(reader) = &mut self.reader else {
                if self.next_group == self.file.num_row_groups() {
                    break;
                }
                let group = self.file.get_row_group(self.next_group)?;
                self.reader = Some(get_typed_column_reader(group.get_column_reader(self.leaf)?));
                self.next_group += 1;
                continue;
            };
            let (mut definitions, mut repetitions, mut values) = (vec![], vec![], vec![]);
            let (records, _, levels) = reader.read_records(
                rows.min(BATCH_ROWS),
                Some(&mut definitions),
                Some(&mut repetitions),
                &mut values,
            )?;
            rows = rows.saturating_sub(records);
            if levels == 0 {
                self.reader = None;
            }
            // A column that is required or not repeated has no levels of that kind.
            let mut values = values.iter().map(nanos_of);
            for level in 0..levels {
                self.row += u64::from(repetitions.get(level).is_none_or(|depth| *depth == 0));
                if definitions.get(level).is_none_or(|depth| *depth == column.max_def_level())
                    && let Some(nanos) = values.next()
                    && in_unit(nanos, self.unit).is_none()
                {
                    return Ok(Some(nanos));
                }
            }
        }
        Ok(None)
    }

    fn refuse(&self, nanos: i128) -> Error {
        let schema = self.file.metadata().file_metadata().schema_descr();
        let column = schema.get_column_root(self.leaf).name().to_owned();
        let seconds = i64::try_from(nanos.div_euclid(NANOS_PER_SECOND)).ok();
        let text =
            match (seconds.and_then(timestamp_s_to_datetime), nanos.rem_euclid(NANOS_PER_SECOND)) {
                (Some(time), 0) => format!("{time:?}"),
                (Some(time), fraction) => format!("{time:?}.{fraction:09}"),
                (None, _) => format!("Julian day {}", nanos.div_euclid(NANOS_PER_DAY) + EPOCH_DAY),
            };
        let unit = match self.unit {
            TimeUnit::Second => types::TimeUnit::Second,
            TimeUnit::Millisecond => types::TimeUnit::Millisecond,
            TimeUnit::Microsecond => types::TimeUnit::Microsecond,
            TimeUnit::Nanosecond => types::TimeUnit::Nanosecond,
        };
        let expected = types::DataType::Timestamp(unit, None);
        Error::Inexact { at: Location::Row(self.row), column, text, expected }
    }
}

/// Returns nanoseconds since 1970. The value is 64 bits of nanoseconds and a Julian day.
fn nanos_of(value: &Int96) -> i128 {
    let words = value.data();
    let nanos = (i128::from(words[1].cast_signed()) << 32) + i128::from(words[0]);
    (i128::from(words[2].cast_signed()) - EPOCH_DAY) * NANOS_PER_DAY + nanos
}
