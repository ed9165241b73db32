//! Table references, and views that an earlier version stored without their sources.

use bytes::Bytes;

use alluvium_query::{Error, QueryRequest, table_reference};
use alluvium_types::{
    Command, DatasetKey, Definition, Object, Outcome, QueryView, Rights, Step, Transaction,
    ViewSource,
};

use crate::lake::{Lake, field, keyed_schema, rows, small};

pub(crate) fn define(lake: &mut Lake, definition: Definition) {
    let command = Command::Transaction(Transaction { steps: vec![Step::Define(definition)] });
    let outcome = lake.propose(command, Bytes::new());
    assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
}

fn rename(lake: &mut Lake, table: DatasetKey, to: &str) {
    define(lake, Definition::Rename(Object::Dataset(table), to.parse().expect("a name")));
}

#[tokio::test]
async fn a_view_without_recorded_sources_reads_what_its_names_meant_at_its_definition() {
    let (mut lake, t) = small().await;
    let views = [
        ("feed", "SELECT max(id) FROM changes('t', 0)"),
        ("shadowed", "WITH t AS (SELECT id FROM t) SELECT max(id) FROM t"),
    ];
    for (name, query) in views {
        let columns = vec![field("id", alluvium_types::DataType::Int64, true)];
        let view = QueryView { query: query.to_owned(), columns, sources: Vec::new(), owner: None };
        let name = name.parse().expect("a name");
        define(&mut lake, Definition::PutQueryView { name, view, replaces: false });
    }
    rename(&mut lake, t, "old");
    let other = lake.register("t", keyed_schema());
    lake.append(other, &rows(&[(99, None, None)]));
    for (name, _) in views {
        assert_eq!(lake.sql(&format!("SELECT * FROM {name}")).await, ["4"], "{name}");
    }
}

#[tokio::test]
async fn a_released_view_over_a_using_join_with_an_alias_keeps_both_keys() {
    let mut lake = Lake::new();
    let mut sources = Vec::new();
    for (name, row) in [("a", (1, Some(10), Some("x"))), ("b", (2, Some(10), Some("y")))] {
        let table = lake.register(name, keyed_schema());
        lake.append(table, &rows(&[row]));
        let columns = Vec::from_iter(keyed_schema().fields.into_iter().map(|it| it.name));
        let (written, name) = (name.to_owned(), name.parse().expect("a name"));
        sources.push(ViewSource { written, name, used: columns.clone(), columns });
    }
    let mut columns = keyed_schema().fields;
    for first in keyed_schema().fields {
        columns.push(field(&format!("{}:1", first.name), first.data_type, true));
    }
    let query = "SELECT * FROM (public.a LEFT JOIN public.b USING (n)) j".to_owned();
    let view = QueryView { query, columns, sources, owner: None };
    let name = "both_keys".parse().expect("a name");
    define(&mut lake, Definition::PutQueryView { name, view, replaces: false });
    assert_eq!(lake.sql("SELECT * FROM both_keys").await, ["1|10|x|2|10|y"]);
    assert_eq!(lake.sql("SELECT \"id:1\" FROM both_keys WHERE \"n:1\" = 10").await, ["2"]);
}

#[tokio::test]
async fn a_reference_reads_its_table_under_any_name_and_only_with_the_privilege() {
    let (mut lake, t) = small().await;
    rename(&mut lake, t, "other");
    let text = format!("SELECT count(*) FROM \"{}\" AS OF 5", table_reference(t));
    assert_eq!(lake.sql(&text).await, ["4"]);
    let request = QueryRequest { rights: Rights::none(), ..QueryRequest::at(lake.at) };
    let refused = lake.engine.run(&text, request).await.map(drop).expect_err("it has no privilege");
    assert!(matches!(refused, Error::NotPermitted { .. }), "{refused:?}");
}
