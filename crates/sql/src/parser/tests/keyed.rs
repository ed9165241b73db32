//! The statements that run without a syntax tree.

use std::hash::{DefaultHasher, Hasher as _};

use arrow::datatypes::{DataType, Field, Schema};

use crate::parser::Sql;
use crate::parser::keyed::{InsertOfLiterals, KeyFilter, NamedKey, Omitted, UpdateOfKey};

fn schema() -> alluvium_types::Schema {
    let fields = ["id", "n"].map(|name| Field::new(name, DataType::Int64, false));
    alluvium_rows::from_arrow(&Schema::new(fields.to_vec()), &["id".to_owned()]).expect("valid")
}

fn key(sql: &Sql) -> Option<NamedKey> {
    KeyFilter::of_query(sql)?.key(&schema())
}

#[test]
fn queries_that_differ_only_in_their_key_have_one_shape() {
    let shape = |text| {
        let (sql, mut state) = (Sql::from(text), DefaultHasher::new());
        sql.hash_shape(Omitted::Conditions(&key(&sql).expect(text).conditions), &mut state);
        state.finish()
    };
    assert_eq!(shape("SELECT n FROM t WHERE id = 1"), shape("SELECT n FROM t WHERE id=-2;"));
    assert_ne!(shape("SELECT 1 FROM t WHERE id = 1"), shape("SELECT 2 FROM t WHERE id = 1"));
    let sql = Sql::from("SELECT n FROM t WHERE n > 0 AND id = 1");
    let rest = sql.without(&key(&sql).expect("it has one").conditions);
    assert_eq!(rest.parse(), Sql::from("SELECT n FROM t WHERE n > 0 AND TRUE").parse());
}

#[test]
fn all_other_statements_are_left_to_the_standard_grammar() {
    for text in [
        "SELECT n FROM t WHERE id = 1 OR n = 2",
        "SELECT n FROM t WHERE id = 1 LIMIT 1 FOR UPDATE",
        "SELECT n FROM t, u WHERE id = 1",
    ] {
        assert!(key(&text.into()).is_none(), "{text}");
    }
    let updates = |text| UpdateOfKey::read(&Sql::from(text)).and_then(|it| it.key(&schema()));
    assert!(updates("UPDATE t SET n = n + -5 WHERE id = 1").is_some());
    assert!(updates("UPDATE t SET n = 1 WHERE id = 1 AND n = 2").is_none());
    assert!(InsertOfLiterals::read(&"INSERT INTO t VALUES (1, DEFAULT)".into()).is_some());
    assert!(InsertOfLiterals::read(&"INSERT INTO t VALUES (1, 1 + 1)".into()).is_none());
}
