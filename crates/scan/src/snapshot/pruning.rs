//! Prunes files and deltas by their column statistics. A column without any prunes nothing.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::{Column, ScalarValue};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_optimizer::pruning::PruningPredicate;

use alluvium_semantics::corrections::for_statistics;
use alluvium_types::{Attested, ColumnStats, Schema, StatValue};

use super::DatasetAt;

/// A file or a delta.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    pub rows: u64,
    pub stats: &'a [ColumnStats],
}

impl<'a> Part<'a> {
    pub(crate) fn of_file(attested: &'a Attested) -> Self {
        Self { rows: attested.rows, stats: &attested.stats }
    }
}

/// Parts of a dataset and what is known of their columns.
pub(crate) struct PartStatistics<'a> {
    parts: Vec<Part<'a>>,
    schema: &'a Schema,
    arrow: &'a SchemaRef,
}

impl<'a> PartStatistics<'a> {
    /// Returns the statistics of parts of a dataset, as its columns are at the query's index.
    pub(crate) fn new(parts: Vec<Part<'a>>, dataset: &'a DatasetAt) -> Self {
        Self { parts, schema: &dataset.schema, arrow: &dataset.arrow_with_index }
    }

    /// Returns for each part whether it may hold a row that matches.
    pub(crate) fn keep(&self, predicate: &Arc<dyn PhysicalExpr>) -> Vec<bool> {
        keep(self, self.arrow, predicate)
    }

    fn column(&self, part: &Part<'a>, column: &Column) -> Option<&'a ColumnStats> {
        let field = self.schema.field(column.name())?;
        part.stats.iter().find(|stats| stats.field == field.id)
    }

    fn bounds(
        &self,
        column: &Column,
        bound: impl Fn(&ColumnStats) -> Option<&StatValue>,
    ) -> Option<ArrayRef> {
        let field = self.arrow.field_with_name(column.name()).ok()?;
        let value = |part: &Part<'a>| {
            let known = self.column(part, column).and_then(&bound);
            let known = known.and_then(|value| scalar(value, field.data_type()));
            known.map_or_else(|| ScalarValue::try_from(field.data_type()).ok(), Some)
        };
        let values: Vec<ScalarValue> = self.parts.iter().map(value).collect::<Option<_>>()?;
        ScalarValue::iter_to_array(values).ok()
    }
}

/// Returns for each container whether it may hold a row that matches.
pub fn keep(
    statistics: &dyn PruningStatistics,
    schema: &SchemaRef,
    predicate: &Arc<dyn PhysicalExpr>,
) -> Vec<bool> {
    let pruning = for_statistics(predicate)
        .and_then(|predicate| PruningPredicate::try_new(predicate, Arc::clone(schema)));
    pruning.and_then(|pruning| pruning.prune(statistics)).unwrap_or_else(|error| {
        tracing::debug!(target: "alluvium_query", %error, "could not prune by statistics; scanning everything");
        vec![true; statistics.num_containers()]
    })
}

impl PruningStatistics for PartStatistics<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, |stats| stats.min.as_ref())
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, |stats| stats.max.as_ref())
    }

    fn num_containers(&self) -> usize {
        self.parts.len()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let nulls = |part: &Part<'_>| self.column(part, column).map(|stats| stats.null_count);
        Some(Arc::new(self.parts.iter().map(nulls).collect::<UInt64Array>()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let rows = self.parts.iter().map(|part| Some(part.rows));
        Some(Arc::new(rows.collect::<UInt64Array>()))
    }

    #[expect(clippy::disallowed_types, reason = "the signature is DataFusion's")]
    fn contained(
        &self,
        _column: &Column,
        _values: &std::collections::HashSet<ScalarValue>,
    ) -> Option<BooleanArray> {
        None
    }
}

/// Returns a bound as a value of the column's type today; nothing when it has no exact place in it.
fn scalar(value: &StatValue, data_type: &DataType) -> Option<ScalarValue> {
    match (value, data_type) {
        (StatValue::Bool(value), DataType::Boolean) => Some(ScalarValue::Boolean(Some(*value))),
        (StatValue::Int(value), DataType::Date32) => {
            Some(ScalarValue::Date32(Some(i32::try_from(*value).ok()?)))
        }
        (StatValue::Int(value), DataType::Time64(TimeUnit::Microsecond)) => {
            Some(ScalarValue::Time64Microsecond(Some(*value)))
        }
        (StatValue::Int(value), DataType::Timestamp(unit, zone)) => {
            let (value, zone) = (Some(*value), zone.clone());
            Some(match unit {
                TimeUnit::Second => ScalarValue::TimestampSecond(value, zone),
                TimeUnit::Millisecond => ScalarValue::TimestampMillisecond(value, zone),
                TimeUnit::Microsecond => ScalarValue::TimestampMicrosecond(value, zone),
                TimeUnit::Nanosecond => ScalarValue::TimestampNanosecond(value, zone),
            })
        }
        (StatValue::Int(value), DataType::Int64) => Some((*value).into()),
        (StatValue::Int(value), DataType::Int32) => i32::try_from(*value).ok().map(Into::into),
        (StatValue::Float(bits), DataType::Float64) => Some(f64::from_bits(*bits).into()),
        (StatValue::Int(value), _) => ScalarValue::Int64(Some(*value)).cast_to(data_type).ok(),
        (StatValue::UInt(value), _) => ScalarValue::UInt64(Some(*value)).cast_to(data_type).ok(),
        (StatValue::Float(bits), _) => {
            ScalarValue::Float64(Some(f64::from_bits(*bits))).cast_to(data_type).ok()
        }
        (StatValue::Utf8(text), DataType::Utf8) => Some(ScalarValue::Utf8(Some(text.clone()))),
        (StatValue::Binary(bytes), DataType::Binary) => {
            Some(ScalarValue::Binary(Some(bytes.clone())))
        }
        (StatValue::Decimal(value), DataType::Decimal128(precision, scale)) => {
            Some(ScalarValue::Decimal128(Some(*value), *precision, *scale))
        }
        _ => None,
    }
}
