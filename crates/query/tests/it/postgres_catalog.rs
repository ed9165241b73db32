//! Names, OIDs and types in `pg_catalog`, and the recognition of catalog queries.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};

use alluvium_query::internals::{
    PgType, any_type, named, numbered, oid_of, pg_type, quoted_if_needed,
};
use alluvium_query::{reads_only_catalog, vector};
use alluvium_types::{Incarnation, LogIndex};

#[test]
fn a_name_is_read_again_as_it_was_written() {
    for (name, expect) in [
        ("people", "people"),
        ("_2", "_2"),
        ("2a", "\"2a\""),
        ("People", "\"People\""),
        ("order", "\"order\""),
        ("xmltable", "\"xmltable\""),
        ("a b", "\"a b\""),
        ("a\"b", "\"a\"\"b\""),
    ] {
        assert_eq!(quoted_if_needed(name), expect);
        let read = named(&format!("public.{expect}")).expect(name);
        assert_eq!((read.schema(), read.name().name.as_str()), (Some("public"), name));
    }
    for wrong in ["", "a b", "a.", "'a'", "a, b"] {
        assert!(named(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_query_that_may_read_or_write_user_data_is_no_catalog_query() {
    for sql in [
        "SELECT a, b FROM pg_class c, pg_catalog.pg_type t WHERE a IS DISTINCT FROM b ORDER BY a, b;",
        "SELECT 'FROM t' FROM unnest('{1}'::oid[]) s (n) JOIN (SELECT a, b FROM pg_am) m ON f(a, b)",
        "WITH RECURSIVE w AS (SELECT oid FROM pg_depend UNION SELECT oid FROM w) SELECT * FROM w",
        "SELECT (WITH RECURSIVE w (n) AS (SELECT 1 FROM w) SELECT n FROM w) FROM pg_type",
    ] {
        assert!(reads_only_catalog(sql), "{sql}");
    }
    for sql in [
        "SELECT * FROM pg_mine",
        "SELECT * FROM public.pg_class",
        "SELECT * FROM pg_class JOIN pg_am ON f(1, 2), t",
        "SELECT * FROM (t JOIN pg_class ON true)",
        "SELECT (SELECT 1 FROM t) FROM pg_class",
        "SELECT * FROM pg_class, changes('t', 0)",
        "SELECT 1 FROM pg_class; SELECT 2",
        "WITH pg_class AS (SELECT 1) SELECT * FROM pg_class",
        "WITH RECURSIVE w AS (SELECT 1) UPDATE t SET a = 1",
        "SELECT (WITH RECURSIVE t AS (SELECT 1) SELECT 1) FROM t",
        "INSERT INTO t SELECT oid FROM pg_class",
    ] {
        assert!(!reads_only_catalog(sql), "{sql}");
    }
}

#[test]
fn a_dataset_has_a_number_of_its_own_for_good() {
    assert_eq!(oid_of(Incarnation(1)), 16_386);
    assert_eq!(oid_of(Incarnation(2)), 16_388);
    assert!(0 < oid_of(Incarnation(LogIndex::MAX.0)));
}

#[test]
fn types_are_called_as_postgres_calls_them() {
    let of = |element| DataType::List(Arc::new(Field::new_list_field(element, true)));
    let cases = [
        (DataType::Int64, (20, "int8", "bigint")),
        (DataType::Utf8, (25, "text", "text")),
        (DataType::Decimal128(10, 2), (1_700, "numeric", "numeric")),
        (
            DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into())),
            (1_184, "timestamptz", "timestamp with time zone"),
        ),
        (of(DataType::Int32), (1_007, "_int4", "integer[]")),
        (of(of(DataType::Int32)), (1_007, "_int4", "integer[]")),
        (DataType::Decimal256(50, 2), (1_700, "numeric", "numeric")),
        (alluvium_rows::vector::data_type(3), (vector::OID.cast_signed(), "vector", "vector")),
        (of(any_type()), (vector::ARRAY_OID.cast_signed(), "_vector", "vector[]")),
    ];
    for (data_type, expect) in cases {
        let PgType { oid, short, name, .. } = pg_type(&data_type);
        assert_eq!((oid, short.as_str(), name.as_str()), expect, "{data_type}");
    }
    let numbers = ["pg_catalog.int4", "Double Precision", "decimal", "hstore"].map(numbered);
    assert_eq!(numbers, [Some(23), Some(701), Some(1_700), None]);
}
