//! Names, OIDs and types in `pg_catalog`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};

use alluvium_query::internals::{
    PgType, any_type, named, numbered, oid_of, pg_type, quoted_if_needed,
};
use alluvium_query::vector;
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
