//! Views by the calls of gRPC.

use alluvium_engine::token_of;
use alluvium_proto::v1::{self, RedactionKind};
use tonic::{Code, Request};

use crate::server::{query_text, with_server};
use crate::support::{Lake, caller};

fn definition(filter: &str) -> v1::ViewDefinition {
    let column = |name: &str, source: &str, kind: RedactionKind, ends| v1::ViewColumn {
        name: name.to_owned(),
        source: Some(source.to_owned()),
        redaction: Some(v1::Redaction { kind: kind.into(), prefix: ends, suffix: 2 * ends }),
    };
    let columns = vec![
        column("Who", "key", RedactionKind::Mask, 1),
        column("hashed", "key", RedactionKind::Hash, 0),
        column("order", "value", RedactionKind::Null, 0),
    ];
    v1::ViewDefinition { base: "t".to_owned(), columns, filter: Some(filter.to_owned()) }
}

fn put(name: &str, definition: v1::ViewDefinition) -> v1::PutViewRequest {
    let (name, definition) = (name.to_owned(), Some(definition));
    v1::PutViewRequest { caller: None, name, definition, replaces: false }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_is_defined_listed_and_dropped_and_its_reader_learns_nothing_of_its_base() {
    let lake = Lake::keyed().await;
    lake.append(&[("Lovelace", 1), ("Hamilton", 2)]).await;
    with_server(&lake, async |mut client| {
        let view = put("v", definition("value < 2 -- what follows still holds"));
        client.put_view(view.clone()).await.expect("defines it");
        let shown = query_text(&lake.node, r#"SELECT "Who", length(hashed), "order" FROM v"#).await;
        assert_eq!(shown.expect("answers"), "L***ce,32,\n");
        let taken = client.put_view(view.clone()).await.expect_err("it is there");
        assert_eq!(taken.code(), Code::FailedPrecondition, "{taken}");
        let again = client.put_view(v1::PutViewRequest { replaces: true, ..view }).await;
        let index = again.expect("replaces it").into_inner().index;
        let secret = "a-long-enough-secret";
        let user = format!("CREATE USER bob PASSWORD '{secret}'");
        for text in ["CREATE VIEW w AS SELECT hashed FROM v", &user, "GRANT SELECT ON v TO bob"] {
            lake.node.execute(&caller(), text).await.expect(text);
        }
        let all = client.list_views(v1::ListViewsRequest {}).await.expect("lists").into_inner();
        assert_eq!((all.views.len(), all.views[0].changed_at), (2, index));
        assert_eq!(all.views[0].definition, Some(definition("value < 2")));
        let mut of_bob = Request::new(v1::ListViewsRequest {});
        let bearer = format!("Bearer {}", token_of("bob", secret)).parse().expect("ASCII");
        of_bob.metadata_mut().insert("authorization", bearer);
        let seen = client.list_views(of_bob).await.expect("lists").into_inner().views;
        assert_eq!(seen, [v1::View { definition: None, ..all.views[0].clone() }]);
        for (name, code) in [
            ("v", Code::FailedPrecondition),
            ("w", Code::Ok),
            ("v", Code::Ok),
            ("v", Code::NotFound),
            ("t", Code::NotFound),
        ] {
            let end = v1::DropViewRequest { caller: None, name: name.to_owned() };
            let ended = client.drop_view(end).await;
            assert_eq!(ended.map_or_else(|status| status.code(), |_| Code::Ok), code, "{name}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_statement_may_not_define_no_call_does_and_no_part_is_more_than_it_is() {
    let lake = Lake::keyed().await;
    let filters = [
        "",
        "nothing = 1",
        "random() < 0.5",
        "value IN (SELECT value FROM t)",
        "true /*",
        "key = '",
        "true; DROP TABLE t",
        "true UNION SELECT key, key, value FROM t",
        "true WITH REDACTION (hashed NULL)",
        "true LIMIT 1",
    ];
    let changes: [fn(&mut v1::ViewDefinition); 7] = [
        |view| view.columns.clear(),
        |view| view.base = "t\" --".to_owned(),
        |view| view.columns[0].name = "a\" FROM t --".to_owned(),
        |view| view.columns[0].source = None,
        |view| view.columns[0].redaction = Some(v1::Redaction { kind: 9, prefix: 0, suffix: 0 }),
        |view| view.columns[0].redaction = Some(v1::Redaction { kind: 3, prefix: 256, suffix: 0 }),
        |view| view.columns[1].name = "Who".to_owned(),
    ];
    let changed = changes.map(|change| {
        let mut view = definition("true");
        change(&mut view);
        view
    });
    with_server(&lake, async |mut client| {
        for view in filters.map(definition).into_iter().chain(changed) {
            let refused = client.put_view(put("v", view.clone())).await.err();
            let code = refused.as_ref().map(tonic::Status::code);
            let is_wrong = matches!(code, Some(Code::InvalidArgument | Code::NotFound));
            assert!(is_wrong, "{view:?}: {refused:?}");
        }
    })
    .await;
    assert_eq!(lake.node.views().await.expect("lists").1, []);
}
