//! Errors and log records name their table.

use alluvium_engine::{Caller, Error, Identity, Isolation};
use alluvium_types::{ErrorKind, Rights, Role, Sequence};

use crate::table::{Lake, caller, rows};

#[tokio::test(flavor = "multi_thread")]
async fn conflicts_denials_and_log_records_name_their_table() {
    let lake = Lake::open().await;
    lake.execute("CREATE TABLE u (id BIGINT PRIMARY KEY)").await;
    lake.execute("INSERT INTO u VALUES (1), (2), (3)").await;
    let commit_after = async |own: &str, concurrent: &str| {
        let begun = lake.node.begin(caller(), Isolation::Snapshot).await.expect("begins");
        let mut transaction = begun.naming_conflicts();
        transaction.execute("DELETE FROM t WHERE id = 1").await.expect("deletes");
        transaction.execute(own).await.expect(own);
        lake.execute(concurrent).await;
        transaction.commit().await.expect_err(concurrent)
    };
    let create = "CREATE TABLE v (id INT)";
    for (own, concurrent, name) in
        [("DELETE FROM u WHERE id = 1", "INSERT INTO u VALUES (1)", "u"), (create, create, "v")]
    {
        let error = commit_after(own, concurrent).await;
        assert!(matches!(&error, Error::WriteConflict { table, .. } if table == name), "{error}");
        assert_eq!(error.kind(), ErrorKind::Precondition);
    }
    let dropped = commit_after("DELETE FROM u WHERE id = 2", "DROP TABLE u").await;
    assert_eq!(dropped.to_string(), "table \"u\" does not exist");

    lake.execute("CREATE TABLE w (id BIGINT PRIMARY KEY)").await;
    let dropped = commit_after("INSERT INTO w VALUES (1)", "DROP TABLE w").await;
    assert_eq!(dropped.to_string(), "table \"w\" does not exist");

    let rights = Rights::of(Some(Role::Reader), Vec::new());
    let reader = lake.node.acting_for(Identity { user: None, rights });
    let denied = reader.append(&caller(), "t", vec![rows(0..1, 1)]).await.expect_err("a reader");
    assert_eq!(denied.to_string(), "permission denied: requires the writer role on table \"t\"");
    let denied = reader.set_lance(&caller(), "t", true).await.expect_err("a reader");
    assert_eq!(denied.kind(), ErrorKind::PermissionDenied);
    drop(reader);

    lake.execute("ALTER TABLE v ADD COLUMN \"a.b\" INT").await;
    let session = lake.node.open_session("test", None).await.expect("opens");
    let numbered = Caller { session: Some((session, Sequence(1))), ..caller() };
    let rejected = lake.node.set_lance(&numbered, "v", true).await.expect_err("it has a dot");
    let log = lake.node.log_with_tables(None, 16).await.expect("reads");
    let (record, table) = log.iter().find(|it| it.0.session.is_some()).expect("it was logged");
    assert_eq!(table.as_deref(), Some("v"));
    assert_eq!(record.detail, format!("set lance = on; rejected: {rejected}"));
    lake.close().await;
}
