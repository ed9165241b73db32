//! The `vector` extension in `pg_extension`, `pg_proc` and `pg_type`.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;

use super::relations::{MAIN_OID, PG_CATALOG_OID};
use super::server::BUILT_IN_OWNER;
use super::tables::{Columns, fill, numbers, texts};
use super::types::{VECTOR, VECTOR_ARRAY};

pub(super) const EXTENSION_OID: i32 = 14_002;
/// The version of pgvector whose `vector` type this one follows.
const VERSION: &str = "0.8.0";

/// Returns one of PostgreSQL's own tables, with the rows of the extension added.
pub(super) fn with_rows(name: &str, rows: RecordBatch) -> PlanResult<RecordBatch> {
    let columns = match name {
        "pg_type" => types()?,
        "pg_proc" => functions(),
        "pg_extension" => extension(),
        _ => return Ok(rows),
    };
    Ok(concat_batches(rows.schema_ref(), [&rows, &fill(rows.schema_ref(), columns)?])?)
}

fn extension() -> Columns {
    vec![
        ("oid", numbers([EXTENSION_OID].into_iter())),
        ("extname", texts(["vector"].iter())),
        ("extowner", numbers([BUILT_IN_OWNER].into_iter())),
        ("extnamespace", numbers([MAIN_OID].into_iter())),
        ("extversion", texts([VERSION].iter())),
    ]
}

/// Returns the rows of the functions that `pg_type` refers to.
fn functions() -> Columns {
    let names = ["vector_in", "vector_out", "vector_recv", "vector_send", "vector_typmod_in"];
    let (cstring, bytea, integer) = (2_275, 17, 23);
    vec![
        ("oid", numbers((EXTENSION_OID + 1..).take(names.len()))),
        ("proname", texts(names.iter())),
        ("pronamespace", numbers(names.iter().map(|_| PG_CATALOG_OID))),
        ("proowner", numbers(names.iter().map(|_| BUILT_IN_OWNER))),
        ("prokind", texts(names.iter().map(|_| "f"))),
        ("prorettype", numbers([VECTOR, cstring, VECTOR, bytea, integer].into_iter())),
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
        ("typowner", both(BUILT_IN_OWNER.into())?),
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
