//! The `vector` extension in `pg_extension`, `pg_type` and `format_type`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion_pg_catalog::pg_catalog::format_type::create_format_type_udf;

use super::functions::OWNER_NUMBER;
use super::relations::MAIN_OID;
use super::tables::{Columns, fill, numbers, texts};
use super::types::{INTERVAL_ARRAY, VECTOR, VECTOR_ARRAY};

const EXTENSION_OID: i32 = 14_002;
/// The version of pgvector whose `vector` type this one follows.
const VERSION: &str = "0.8.0";

/// Returns one of PostgreSQL's own tables, with the rows of the extension added.
pub(super) async fn with_rows(
    name: &str,
    table: Arc<dyn TableProvider>,
) -> PlanResult<Arc<dyn TableProvider>> {
    let (columns, builtin) = match (name, table.downcast_ref::<MemTable>()) {
        ("pg_type", Some(builtin)) => (types()?, builtin),
        ("pg_extension", Some(builtin)) => (extension(), builtin),
        _ => return Ok(table),
    };
    let mut batches = Vec::new();
    for partition in &builtin.batches {
        batches.extend(partition.read().await.iter().cloned());
    }
    let added = fill(&table.schema(), columns)?;
    batches.push(RecordBatch::try_new(table.schema(), added.columns().to_vec())?);
    Ok(Arc::new(MemTable::try_new(table.schema(), vec![batches])?))
}

fn extension() -> Columns {
    vec![
        ("oid", numbers([EXTENSION_OID].into_iter())),
        ("extname", texts(["vector"].iter())),
        ("extowner", numbers([OWNER_NUMBER].into_iter())),
        ("extnamespace", numbers([MAIN_OID].into_iter())),
        ("extversion", texts([VERSION].iter())),
    ]
}

/// Returns the rows of `vector` and of its array type.
fn types() -> PlanResult<Columns> {
    let both = |value: ScalarValue| value.to_array_of_size(2);
    let each = |vector: &str, array: &str| texts([vector, array].iter());
    Ok(vec![
        ("oid", numbers([VECTOR, VECTOR_ARRAY].into_iter())),
        ("typname", each("vector", "_vector")),
        ("typnamespace", both(MAIN_OID.into())?),
        ("typowner", both(OWNER_NUMBER.into())?),
        ("typlen", both((-1_i16).into())?),
        ("typtype", both("b".into())?),
        ("typcategory", each("U", "A")),
        ("typisdefined", both(true.into())?),
        ("typdelim", both(",".into())?),
        ("typsubscript", each("-", "array_subscript_handler")),
        ("typelem", numbers([0, VECTOR].into_iter())),
        ("typarray", numbers([VECTOR_ARRAY, 0].into_iter())),
        ("typinput", each("vector_in", "array_in")),
        ("typoutput", each("vector_out", "array_out")),
        ("typreceive", each("vector_recv", "array_recv")),
        ("typsend", each("vector_send", "array_send")),
        ("typmodin", both("vector_typmod_in".into())?),
        ("typmodout", both("-".into())?),
        ("typanalyze", each("-", "array_typanalyze")),
        ("typalign", both("i".into())?),
        ("typstorage", each("e", "x")),
        ("typtypmod", both((-1_i32).into())?),
    ])
}

/// Returns `format_type(oid, typmod)`.
pub(super) fn format_type() -> ScalarUDF {
    ScalarUDF::from(FormatType { builtin: create_format_type_udf() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FormatType {
    builtin: ScalarUDF,
}

impl ScalarUDFImpl for FormatType {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn signature(&self) -> &Signature {
        self.builtin.signature()
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.builtin.return_type(types)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let (oids, typmods) =
            (cast(&arrays[0], &DataType::Int64)?, cast(&arrays[1], &DataType::Int64)?);
        let builtin = self.builtin.invoke_with_args(args)?.into_array(oids.len())?;
        let types =
            oids.as_primitive::<Int64Type>().iter().zip(typmods.as_primitive::<Int64Type>());
        let names = types.zip(builtin.as_string::<i32>()).map(|((oid, typmod), builtin)| {
            let brackets = match oid.and_then(|oid| i32::try_from(oid).ok()) {
                Some(VECTOR) => "",
                Some(VECTOR_ARRAY) => "[]",
                // The library has no name for it.
                Some(INTERVAL_ARRAY) => return Some("interval[]".to_owned()),
                _ => return builtin.map(str::to_owned),
            };
            Some(match typmod {
                Some(dimensions @ 0..) => format!("vector({dimensions}){brackets}"),
                _ => format!("vector{brackets}"),
            })
        });
        Ok(ColumnarValue::Array(Arc::new(names.collect::<StringArray>()) as ArrayRef))
    }
}
