//! Duplicate column names, as in `SELECT 1, 1`. A result may have them, and a plan may not.
//!
//! Duplicates get a suffix for planning, which is removed from the result. The result also gets the
//! types that Arrow lacks, as metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt as _;

use alluvium_rows::formatted::{format_of, marked};
use alluvium_sql::{CatalogType, DECLARED_TYPE};

/// Begins the suffix.
pub(super) const MARK: char = '\u{2}';

/// The metadata of a result column that has a type of `pg_catalog`.
const TYPE_OID: &str = "alluvium.pg_type";
const TYPE_KEYS: [&str; 2] = [TYPE_OID, DECLARED_TYPE];

/// Returns the declared types that columns are marked with.
pub(crate) fn declared_types(result: &Schema) -> BTreeMap<String, String> {
    let columns = result.fields().iter();
    columns
        .filter_map(|it| Some((it.name().clone(), it.metadata().get(DECLARED_TYPE)?.clone())))
        .collect()
}

/// Returns the OID of a result column's type, if that is `"char"` or `oid[]`.
pub(crate) fn type_oid(column: &Field) -> Option<u32> {
    column.metadata().get(TYPE_OID)?.parse().ok()
}

/// Returns whether a parameter of this type is an `oid[]`.
pub(crate) fn is_oid_array(parameter: &DataType) -> bool {
    CatalogType::of_array(parameter) == Some(CatalogType::OidArray)
}

/// Records the catalog type of an item of the final projection.
pub(super) fn with_catalog_type(item: Expr, catalog_type: Option<CatalogType>) -> Expr {
    let (key, value) = match (catalog_type, catalog_type.and_then(CatalogType::declared_name)) {
        (_, Some(name)) => (DECLARED_TYPE, name),
        (Some(CatalogType::Char), _) => (TYPE_OID, "18"),
        (Some(CatalogType::OidArray), _) => (TYPE_OID, "1028"),
        _ => return item,
    };
    let (_, name) = item.qualified_name();
    let metadata = BTreeMap::from([(key.to_owned(), value.to_owned())]);
    item.unalias().alias_with_metadata(name, Some(metadata.into()))
}

/// Gives a column the catalog type that it had before typing, unless that has widened it.
pub(crate) fn restore_type(mut column: Field, planned: &Field) -> Field {
    let fits = match column.data_type() {
        DataType::List(element) => *element.data_type() == DataType::Int32,
        other => other.is_string(),
    };
    for key in TYPE_KEYS {
        match planned.metadata().get(key).filter(|_| fits) {
            Some(value) => column.metadata_mut().insert(key.to_owned(), value.clone()),
            None => column.metadata_mut().remove(key),
        };
    }
    column
}

/// Returns the columns of an answer as they are called.
pub(crate) fn with_output_names(schema: &SchemaRef) -> SchemaRef {
    if !schema.fields().iter().any(|field| field.name().contains(MARK)) {
        return Arc::clone(schema);
    }
    let fields = schema.fields().iter().map(|field| {
        let name = field.name().split(MARK).next().unwrap_or_default();
        field.as_ref().clone().with_name(name)
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Gives the columns of a result their names in the statement, and the text formats in `planned`.
pub(crate) fn restored_schema(computed: &SchemaRef, planned: &Schema) -> SchemaRef {
    let mut schema = with_output_names(computed);
    let has_type = |field: &Field| TYPE_KEYS.iter().any(|key| field.metadata().contains_key(*key));
    if planned.fields().iter().any(|field| format_of(field).is_some() || has_type(field)) {
        let fields = schema.fields().iter().zip(planned.fields()).map(|(field, planned)| {
            format_of(planned)
                .into_iter()
                .fold(restore_type(field.as_ref().clone(), planned), marked)
        });
        schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    }
    schema
}

/// Gives a result the columns of [`restored_schema`].
pub(crate) fn restore_columns(
    answer: SendableRecordBatchStream,
    planned: &Schema,
) -> SendableRecordBatchStream {
    let schema = restored_schema(&answer.schema(), planned);
    if schema == answer.schema() {
        return answer;
    }
    let called = Arc::clone(&schema);
    let batches = answer.map(move |batch| {
        let batch = batch?;
        let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let (called, columns) = (Arc::clone(&called), batch.columns().to_vec());
        RecordBatch::try_new_with_options(called, columns, &rows).map_err(DataFusionError::from)
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, batches))
}
