//! Table references, and views that an earlier version stored without their sources.

use bytes::Bytes;

use alluvium_query::{Error, QueryRequest, table_reference};
use alluvium_types::{
    Command, DatasetKey, Definition, Object, Outcome, QueryView, Rights, Step, Transaction,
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
async fn a_reference_reads_its_table_under_any_name_and_only_with_the_privilege() {
    let (mut lake, t) = small().await;
    rename(&mut lake, t, "other");
    let text = format!("SELECT count(*) FROM \"{}\" AS OF 5", table_reference(t));
    assert_eq!(lake.sql(&text).await, ["4"]);
    let request = QueryRequest { rights: Rights::none(), ..QueryRequest::at(lake.at) };
    let refused = lake.engine.run(&text, request).await.map(drop).expect_err("it has no privilege");
    assert!(matches!(refused, Error::NotPermitted { .. }), "{refused:?}");
}
