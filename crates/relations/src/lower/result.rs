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

use alluvium_rows::formatted::{FORMAT_KEY, marked};
use alluvium_sql::{CatalogType, DECLARED_TYPE, SqlType, UNSIZED_NUMERIC};
use alluvium_types::{Dialect, TextFormat};

use super::Lowered;

/// Begins the suffix.
pub(super) const MARK: char = '\u{2}';

/// The metadata of a result column that has a type of `pg_catalog`.
const TYPE_OID: &str = "alluvium.pg_type";
const TYPE_KEYS: [&str; 2] = [TYPE_OID, DECLARED_TYPE];
/// The metadata of a result column whose type has a size: PostgreSQL's type modifier.
const TYPE_MODIFIER: &str = "alluvium.pg_typmod";
/// The metadata of a result column that is a column of a table: the OID and the number.
const SOURCE: &str = "alluvium.pg_source";
/// The modifier of a text or decimal type includes the size of PostgreSQL's length header.
pub const TYPMOD_OFFSET: i32 = 4;

/// What the binder knows of a column of a result.
pub struct ResultColumn {
    pub sql_type: SqlType,
    /// The type that a table would declare for it, if that is more than its size.
    pub declared_type: Option<String>,
    /// Whether the size of its type was declared, and not computed.
    pub(super) has_size: bool,
    /// The OID of the table that it is a column of, and its number there.
    pub(super) source: Option<(i32, i16)>,
}

/// Returns the type modifier of a text of some length, a decimal or a vector.
pub fn modifier(data_type: &DataType, length: Option<i32>) -> Option<i32> {
    match (data_type, length) {
        (_, Some(length)) => Some(length.saturating_add(TYPMOD_OFFSET)),
        (DataType::Decimal128(precision, scale), _) => {
            Some(((i32::from(*precision) << 16) | i32::from(*scale)) + TYPMOD_OFFSET)
        }
        _ => alluvium_semantics::vector::dimensions(data_type).map(i32::from),
    }
}

/// Returns the OID of the arrays of a format.
pub fn array_oid(element: TextFormat) -> i32 {
    match element {
        TextFormat::Uuid => 2951,
        TextFormat::Json => 199,
        TextFormat::Jsonb => 3807,
    }
}

impl ResultColumn {
    fn describe(&self, mut field: Field, dialect: Dialect) -> Field {
        let (is_postgresql, is_text) =
            (dialect == Dialect::Postgresql, field.data_type().is_string());
        let (mut marks, mut length) = (Vec::new(), None);
        match self.sql_type {
            SqlType::Formatted(format) if is_text => field = marked(field, format),
            SqlType::Implied(format) if is_text && is_postgresql => field = marked(field, format),
            SqlType::Character { is_fixed, length: declared } if is_text => {
                length = declared.and_then(|it| it.try_into().ok());
                marks.push((TYPE_OID, if is_fixed { "1042" } else { "1043" }.to_owned()));
            }
            _ if self.sql_type.is_unsized() => {
                marks.push((DECLARED_TYPE, UNSIZED_NUMERIC.to_owned()))
            }
            SqlType::Array(_) if !field.metadata().contains_key(TYPE_OID) => {
                let declared = self.sql_type.declared_name().map(|it| (DECLARED_TYPE, it));
                let oid = match self.sql_type.innermost() {
                    SqlType::Character { is_fixed: false, .. } => Some(1015),
                    element => element.format().map(array_oid),
                };
                marks.extend(declared.into_iter().chain(oid.map(|it| (TYPE_OID, it.to_string()))));
            }
            _ => {}
        }
        let has_size = self.has_size && !self.sql_type.is_unsized();
        let size = modifier(field.data_type(), length).filter(|_| has_size);
        marks.extend(size.map(|it| (TYPE_MODIFIER, it.to_string())));
        marks.extend(self.source.map(|(table, number)| (SOURCE, format!("{table} {number}"))));
        for (key, value) in marks.into_iter().filter(|_| is_postgresql) {
            field.metadata_mut().insert(key.to_owned(), value);
        }
        field
    }
}

impl Lowered {
    /// Marks the columns of its plan with what Arrow's types do not tell.
    pub fn described(&self, columns: &SchemaRef, dialect: Dialect) -> SchemaRef {
        let fields = columns.fields().iter().enumerate().map(|(nth, field)| {
            let field = restore_type(field.as_ref().clone(), self.plan.schema().field(nth));
            self.result.get(nth).into_iter().fold(field, |field, it| it.describe(field, dialect))
        });
        Arc::new(Schema::new_with_metadata(Vec::from_iter(fields), columns.metadata().clone()))
    }
}

/// Returns the type modifier of a result column, if the size of its type was declared.
pub fn type_modifier(column: &Field) -> Option<i32> {
    column.metadata().get(TYPE_MODIFIER)?.parse().ok()
}

/// Returns the OID of the table that a result column comes from, and its number there.
pub fn source(column: &Field) -> Option<(i32, i16)> {
    let (table, number) = column.metadata().get(SOURCE)?.split_once(' ')?;
    table.parse().ok().zip(number.parse().ok())
}

/// Returns the declared types that columns are marked with.
pub fn declared_types(result: &Schema) -> BTreeMap<String, String> {
    result
        .fields()
        .iter()
        .filter_map(|it| Some((it.name().clone(), it.metadata().get(DECLARED_TYPE)?.clone())))
        .collect()
}

/// Returns the OID of a result column's type, if its Arrow type stands for another.
pub fn type_oid(column: &Field) -> Option<u32> {
    column.metadata().get(TYPE_OID)?.parse().ok()
}

/// Returns whether a parameter of this type is an `oid[]`.
pub fn is_oid_array(parameter: &DataType) -> bool {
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

/// Gives a column the type that it was described with, unless the plan has widened it.
fn restore_type(mut column: Field, planned: &Field) -> Field {
    let fits = SqlType::of(column.data_type()) == SqlType::of(planned.data_type())
        || (column.data_type().is_string() && planned.data_type().is_string());
    for key in TYPE_KEYS {
        match planned.metadata().get(key).filter(|_| fits) {
            Some(value) => column.metadata_mut().insert(key.to_owned(), value.clone()),
            None => column.metadata_mut().remove(key),
        };
    }
    column
}

/// Returns the columns of an answer as they are called.
pub fn with_output_names(schema: &SchemaRef) -> SchemaRef {
    if !schema.fields().iter().any(|field| field.name().contains(MARK)) {
        return Arc::clone(schema);
    }
    let fields = schema.fields().iter().map(|field| {
        let name = field.name().split(MARK).next().unwrap_or_default();
        field.as_ref().clone().with_name(name)
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Gives the columns of a result their names in the statement, and the marks of [`Lowered::described`].
pub fn restored_schema(computed: &SchemaRef, planned: &Schema) -> SchemaRef {
    const COPIED: [&str; 3] = [FORMAT_KEY, TYPE_MODIFIER, SOURCE];
    let mut schema = with_output_names(computed);
    let is_marked =
        |it: &Field| TYPE_KEYS.iter().chain(&COPIED).any(|key| it.metadata().contains_key(*key));
    if planned.fields().iter().any(|field| is_marked(field)) {
        let fields = schema.fields().iter().zip(planned.fields()).map(|(field, planned)| {
            let mut field = restore_type(field.as_ref().clone(), planned);
            for (key, value) in COPIED.iter().filter_map(|it| planned.metadata().get_key_value(*it))
            {
                field.metadata_mut().insert(key.clone(), value.clone());
            }
            field
        });
        schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    }
    schema
}

/// Gives a result the columns of [`restored_schema`].
pub fn restore_columns(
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
