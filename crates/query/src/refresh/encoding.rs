//! The hashes that identify rows and groups, and the states that a view stores with them.
//!
//! Both come from Arrow's row format, which may change with its version: see `Rule::layout`.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::arrow::array::{
    ArrayRef, AsArray as _, BinaryArray, BooleanArray, Float64Array, RecordBatch,
};
use datafusion::arrow::compute::{SortOptions, cast};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type, Schema, SchemaRef};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::ScalarUDF;
use xxhash_rust::xxh3::xxh3_128;

use alluvium_semantics::functions::Plain;
use alluvium_sql::Expr;

const IS_AMONG: &str = "_alluvium_is_among";

pub(super) fn no_columns() -> SchemaRef {
    Arc::new(Schema::empty())
}

/// Returns columns as a batch whose fields have only their types.
pub(super) fn batch_of(columns: Vec<ArrayRef>) -> PlanResult<RecordBatch> {
    let named = columns.into_iter().enumerate().map(|(nth, it)| (format!("c{nth}"), it, true));
    Ok(RecordBatch::try_from_iter_with_nullable(named)?)
}

/// Returns whether two values of a type can be equal and differ in their bytes.
pub(super) fn is_ambiguous(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(it) | DataType::LargeList(it) | DataType::FixedSizeList(it, _) => {
            is_ambiguous(it.data_type())
        }
        DataType::Struct(fields) => fields.iter().any(|it| is_ambiguous(it.data_type())),
        // One day equals 24 hours.
        DataType::Interval(_) => true,
        other => other.is_floating() || other.is_nested(),
    }
}

fn converter(columns: &[ArrayRef], orders: &[SortOptions]) -> PlanResult<RowConverter> {
    let field = |(nth, column): (usize, &ArrayRef)| {
        let order = orders.get(nth).copied().unwrap_or_default();
        SortField::new_with_options(column.data_type().clone(), order)
    };
    Ok(RowConverter::new(columns.iter().enumerate().map(field).collect())?)
}

/// Returns a hash of each row. Only identical rows have the same.
pub(super) fn row_hashes(columns: &[ArrayRef], rows: usize) -> PlanResult<Vec<u128>> {
    if columns.is_empty() {
        return Ok(vec![0; rows]);
    }
    let encoded = converter(columns, &[])?.convert_columns(columns)?;
    Ok(encoded.iter().map(|row| xxh3_128(row.data())).collect())
}

/// Returns a hash of each row. Rows that SQL groups together have the same, and with ambiguous
/// types some others do too.
pub(super) fn group_hashes(columns: &[ArrayRef], rows: usize) -> PlanResult<Vec<u128>> {
    let mut comparable = Vec::new();
    for column in columns {
        if column.data_type().is_floating() {
            let doubles = cast(column, &DataType::Float64)?;
            // Adding zero removes the sign of a zero.
            let canonical = |it: f64| if it.is_nan() { f64::NAN } else { it + 0.0 };
            let doubles: Float64Array = doubles.as_primitive::<Float64Type>().unary(canonical);
            comparable.push(Arc::new(doubles) as ArrayRef);
        } else if !is_ambiguous(column.data_type()) {
            comparable.push(Arc::clone(column));
        }
    }
    row_hashes(&comparable, rows)
}

/// Returns hashes as a view stores them.
pub(super) fn stored_hashes(hashes: impl IntoIterator<Item = u128>) -> ArrayRef {
    Arc::new(BinaryArray::from_iter_values(hashes.into_iter().map(u128::to_be_bytes)))
}

/// The reverse of [`stored_hashes`].
pub(super) fn parsed_hashes(stored: &ArrayRef) -> Vec<u128> {
    let parsed = |bytes: &[u8]| bytes.try_into().map_or(0, u128::from_be_bytes);
    stored.as_binary::<i32>().iter().map(|it| it.map_or(0, parsed)).collect()
}

/// Returns the rows of at least one column as bytes that sort as the rows do in some orders.
pub(super) fn states(columns: &[ArrayRef], orders: &[SortOptions]) -> PlanResult<BinaryArray> {
    Ok(converter(columns, orders)?.convert_columns(columns)?.try_into_binary()?)
}

/// The reverse of [`states`] without orders, for columns of the same types as `like`.
pub(super) fn parsed_states(states: &BinaryArray, like: &[ArrayRef]) -> PlanResult<Vec<ArrayRef>> {
    let converter = converter(like, &[])?;
    let parser = converter.parser();
    Ok(converter.convert_rows(states.iter().map(|it| parser.parse(it.unwrap_or_default())))?)
}

/// The sets of groups that the plans of one refresh select.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupSets(
    // The function that the plans call is registered before the sets are known.
    Arc<Mutex<Vec<Arc<BTreeSet<u128>>>>>,
);

impl GroupSets {
    fn all(&self) -> MutexGuard<'_, Vec<Arc<BTreeSet<u128>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the condition that some keys have one of some [`group_hashes`].
    pub(super) fn condition(&self, keys: &[Expr], hashes: BTreeSet<u128>) -> Expr {
        let mut all = self.all();
        let number = Expr::integer(i64::try_from(all.len()).expect("sets are few"));
        all.push(Arc::new(hashes));
        Expr::call_of_catalog(IS_AMONG, [&[number], keys].concat())
    }

    /// Returns the function that [`Self::condition`] calls.
    pub(super) fn function(&self) -> ScalarUDF {
        let sets = self.clone();
        let call = move |arguments: &[ArrayRef], rows: usize| {
            let number = arguments[0].as_primitive_opt::<Int64Type>();
            let number = number.and_then(|it| usize::try_from(*it.values().first()?).ok());
            let set = number.and_then(|it| sets.all().get(it).cloned()).unwrap_or_default();
            let hashes = group_hashes(&arguments[1..], rows)?;
            let are_among = hashes.iter().map(|it| Some(set.contains(it)));
            Ok(Arc::new(are_among.collect::<BooleanArray>()) as ArrayRef)
        };
        Plain::new((IS_AMONG, 1..=usize::MAX), DataType::Boolean, call).into()
    }
}
