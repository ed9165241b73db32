//! The filter that leaves out the rows which a transaction has deleted.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Schema as ArrowSchema, SchemaRef};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_plan::PhysicalExpr;
use xxhash_rust::xxh3::xxh3_128;

use alluvium_rows::KeyEncoder;
use alluvium_semantics::error::Error;

use super::DatasetAt;
use super::uncommitted::without;
use crate::spill::hash_join::HashJoin;
use crate::spill::hashes::Hashes;

/// True for rows whose key a transaction did not hide.
pub(crate) struct NotHidden {
    encoder: KeyEncoder,
    hidden: Arc<BTreeSet<Vec<u8>>>,
    /// The key columns, as expressions: whoever moves columns changes them.
    columns: Vec<Arc<dyn PhysicalExpr>>,
    schema: SchemaRef,
    /// Rules out most other keys faster than `hidden` can. It is built once that has paid off.
    filter: OnceLock<HashJoin>,
    rows_seen: AtomicUsize,
}

impl NotHidden {
    /// Returns the condition over a dataset's key columns, which stand at `columns`.
    pub(crate) fn new(
        dataset: &DatasetAt,
        hidden: &Arc<BTreeSet<Vec<u8>>>,
        columns: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Self, Error> {
        let encoder = KeyEncoder::new(&dataset.schema);
        let encoder = encoder.map_err(Error::rows)?;
        let field = |field: &alluvium_types::Field| {
            let found = dataset.arrow.field_with_name(&field.name);
            found.expect("a key column is a column").clone()
        };
        let schema = ArrowSchema::new(encoder.columns().iter().map(field).collect::<Vec<_>>());
        Ok(Self {
            encoder,
            hidden: Arc::clone(hidden),
            columns,
            schema: Arc::new(schema),
            filter: OnceLock::new(),
            rows_seen: 0.into(),
        })
    }
}

impl fmt::Debug for NotHidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NotHidden")
    }
}

impl fmt::Display for NotHidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key not among {} deleted by this transaction", self.hidden.len())
    }
}

impl PartialEq for NotHidden {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.hidden, &other.hidden) && self.columns == other.columns
    }
}

impl Eq for NotHidden {}

impl std::hash::Hash for NotHidden {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.columns.hash(state);
    }
}

impl PhysicalExpr for NotHidden {
    fn data_type(&self, _input: &ArrowSchema) -> PlanResult<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, _input: &ArrowSchema) -> PlanResult<bool> {
        Ok(false)
    }

    fn evaluate(&self, batch: &RecordBatch) -> PlanResult<ColumnarValue> {
        let values = self.columns.iter().map(|column| {
            column.evaluate(batch).and_then(|value| value.into_array(batch.num_rows()))
        });
        let values = values.collect::<PlanResult<Vec<ArrayRef>>>()?;
        let keys = RecordBatch::try_new(Arc::clone(&self.schema), values)?;
        let is_long =
            self.hidden.len() < self.rows_seen.fetch_add(keys.num_rows(), Ordering::Relaxed);
        let filter = is_long.then(|| {
            self.filter.get_or_init(|| {
                let mut hashes = Hashes::default();
                hashes.extend(self.hidden.iter().map(|key| xxh3_128(key)));
                HashJoin::new(hashes)
            })
        });
        let left = without(&self.encoder, &keys, |key| {
            filter.is_none_or(|it| it.may_want(xxh3_128(key))) && self.hidden.contains(key)
        });
        let left = left.map_err(Error::rows)?;
        Ok(ColumnarValue::Array(Arc::new(left)))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        self.columns.iter().collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        columns: Vec<Arc<dyn PhysicalExpr>>,
    ) -> PlanResult<Arc<dyn PhysicalExpr>> {
        let (encoder, hidden) = (self.encoder.clone(), Arc::clone(&self.hidden));
        Ok(Arc::new(Self {
            encoder,
            hidden,
            columns,
            schema: Arc::clone(&self.schema),
            filter: OnceLock::new(),
            rows_seen: 0.into(),
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
