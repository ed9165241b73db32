//! The `Admin` service, gRPC-Web, and the origin checks of the gRPC methods.

use std::net::SocketAddr;

use alluvium_engine::{AccessRequest, NewSecret};
use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use futures::TryStreamExt as _;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::http_client::Http;
use crate::server::{connect, with_address, with_asking_address, with_channel};
use crate::support::{Lake, caller};

async fn run(admin: &AdminClient<Channel>, sql: &str) -> Result<Vec<v1::SqlResult>, Status> {
    let request = v1::RunSqlRequest { sql: sql.to_owned(), max_rows: 100, ..Default::default() };
    admin.clone().run_sql(request).await?.into_inner().try_collect().await
}

fn texts(result: &v1::SqlResult) -> Vec<Vec<Option<&str>>> {
    result.rows.iter().map(|row| row.values.iter().map(|it| it.text.as_deref()).collect()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_script_gives_one_bounded_result_per_statement() {
    let lake = Lake::keyed().await;
    with_channel(&lake, async |channel| {
        let admin = AdminClient::new(channel);
        let script = "INSERT INTO t VALUES ('a;', 1) RETURNING key; SELECT '', NULL, ARRAY[1, 2]";
        let results = run(&admin, script).await.expect("runs");
        assert_eq!((results[0].statement.as_deref(), results[0].count), (Some("INSERT"), 1));
        assert_eq!(texts(&results[0]), [[Some("a;")]]);
        assert_eq!(texts(&results[1]), [[Some(""), None, Some("[1,2]")]]);

        let long = "SELECT repeat('€', 30000) FROM generate_series(1, 100)";
        for (sql, rows, truncated) in [
            ("SELECT * FROM generate_series(1, 100)", 100, false),
            ("SELECT * FROM generate_series(1, 1000000000000)", 100, true),
            (long, 47, true),
        ] {
            let result = run(&admin, sql).await.expect(sql).remove(0);
            assert_eq!((result.rows.len(), result.truncated), (rows, truncated), "{sql}");
            assert_eq!(result.rows[0].values[0].truncated, sql == long);
        }
        for refused in ["", "-- nothing", "DELETE FROM t; BEGIN", "DELETE FROM t; SELECT 'a"] {
            let code = run(&admin, refused).await.map_err(|status| status.code());
            assert_eq!(code, Err(Code::InvalidArgument), "{refused}");
        }
        let left = run(&admin, "SELECT count(*) FROM t").await.expect("runs");
        assert_eq!(texts(&left[0]), [[Some("1")]]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_the_log_and_of_tables_have_each_match_once() {
    let lake = Lake::keyed().await;
    with_channel(&lake, async |channel| {
        let mut admin = AdminClient::new(channel);
        let created = run(&admin, "CREATE TABLE u (a int)").await.expect("runs")[0].index;
        let both = |key| format!("INSERT INTO t VALUES ('{key}', 1); INSERT INTO u VALUES (1);");
        let script = ["a", "b", "c"].map(both).concat()
            + "UPDATE t SET value = 2; CREATE VIEW v AS SELECT a FROM u";
        let done = run(&admin, &script).await.expect("runs");
        let (mut found, mut before) = (Vec::new(), None);
        loop {
            let table = Some("t".to_owned());
            let request = v1::ListLogRequest {
                before,
                after: created,
                limit: 2,
                table,
                ..Default::default()
            };
            let page = admin.list_log(request).await.expect("lists").into_inner();
            found.extend(page.records.iter().map(|record| record.index));
            before = page.next_before;
            if before.is_none() {
                break;
            }
        }
        assert_eq!(found, [6, 4, 2, 0].map(|statement| done[statement].index));

        let mut names = async |offset, as_of| {
            let request = v1::ListTablesRequest { offset, as_of, limit: 2, ..Default::default() };
            let page = admin.list_tables(request).await.expect("lists").into_inner();
            (page.tables.into_iter().map(|it| it.name).collect::<String>(), page.total)
        };
        assert_eq!(names(0, None).await, ("tu".to_owned(), 3));
        assert_eq!(names(2, None).await, ("v".to_owned(), 3));
        assert_eq!(names(0, Some(created - 1)).await, ("tv".to_owned(), 2));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_stream_needs_a_token_for_as_long_as_it_runs() {
    let lake = Lake::keyed().await;
    let secret = NewSecret { name: "first".to_owned(), text: "a-long-enough-secret".to_owned() };
    let create = AccessRequest::CreateUser { name: "guest".to_owned(), role: None, secret };
    lake.node.found_access().await.expect("an administrator");
    lake.node.change_access(&caller(), create).await.expect("a user");
    with_asking_address(&lake, async |address| {
        let mut admin = AdminClient::new(connect(address).await);
        let anonymous = admin.watch_status(v1::WatchStatusRequest {}).await;
        assert_eq!(anonymous.expect_err("no token").code(), Code::Unauthenticated);

        let mut request = Request::new(v1::WatchStatusRequest {});
        let bearer = "Bearer guest.a-long-enough-secret".parse().expect("a header");
        request.metadata_mut().insert("authorization", bearer);
        let mut stream = admin.watch_status(request).await.expect("a user").into_inner();
        let first = stream.message().await.expect("a message").expect("a status");
        assert_eq!((first.user.as_deref(), first.has_quorum), (Some("guest"), true));
        assert_eq!((first.role(), first.jobs.len()), (v1::Role::None, 0));

        let remove = AccessRequest::DropUser { name: "guest".to_owned() };
        lake.node.change_access(&caller(), remove).await.expect("removes");
        let ended = stream.try_collect::<Vec<_>>().await.expect_err("the user is gone");
        assert_eq!(ended.code(), Code::Unauthenticated);
    })
    .await;
}

/// Posts a request to drop table `t`, and returns the gRPC status of the response's headers.
async fn drop_table(address: SocketAddr, media_type: &str, origin: &str) -> Option<String> {
    // A gRPC frame with a `DatasetRequest` whose field 2 is the name.
    let frame = [0, 0, 0, 0, 3, 0x12, 1, b't'];
    let headers = [("content-type", media_type), ("origin", origin)];
    let reply = Http(address).send("POST", "/alluvium.v1.Lake/Drop", &headers, &frame).await;
    reply.header("grpc-status").map(str::to_owned)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_page_of_the_same_origin_can_call_a_grpc_method() {
    let lake = Lake::keyed().await;
    with_address(&lake, async |address| {
        for media_type in ["text/plain", "application/grpc", "application/grpc-web+proto"] {
            let status = drop_table(address, media_type, "http://example.com").await;
            assert_eq!(status.as_deref(), Some("7"), "{media_type}");
        }
        lake.node.dataset("t", None).await.expect("it was not dropped");
        drop_table(address, "application/grpc-web+proto", &format!("http://{address}")).await;
        lake.node.dataset("t", None).await.expect_err("it was dropped");
    })
    .await;
}
