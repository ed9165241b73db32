//! Concurrent small appends over `AppendPipelined`: they share log entries, but not their results.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_client::{Client, Error, Options, Rows, WriteOptions};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_proto::v1::pipelined_result::Result as Outcome;
use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::ipc::writer::StreamWriter;
use futures::channel::mpsc;
use futures::future::join_all;
use futures::{TryStreamExt as _, stream};
use serde_json::json;
use tonic::{Code, Request};

use crate::support::{Lake, Ran};

const CREATE: &str = "CREATE TABLE t (id bigint PRIMARY KEY)";

fn batch(column: &str, ids: impl IntoIterator<Item = i64>) -> RecordBatch {
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(ids));
    RecordBatch::try_from_iter([(column, ids)]).expect("one column")
}

fn message(id: u64, session: Option<v1::Session>, rows: &RecordBatch) -> v1::PipelinedAppend {
    let mut writer = StreamWriter::try_new(Vec::new(), &rows.schema()).expect("starts");
    writer.write(rows).expect("encodes");
    let caller = Some(v1::Caller { actor: "test".to_owned(), session, expected_index: None });
    let target = Some(v1::AppendTarget { caller, name: "t".to_owned(), upsert: false });
    let arrow_stream = writer.into_inner().expect("ends").into();
    v1::PipelinedAppend { id, target, arrow_stream, timeout_ms: None }
}

fn served() -> (Lake, String) {
    let lake = Lake::served();
    lake.json(&["sql", CREATE]);
    let url = lake.server.as_ref().expect("it runs").url.clone();
    (lake, url)
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_appends_share_entries_and_each_gets_its_own_result() {
    let (lake, url) = served();
    let client = &Client::connect([url], Options::named("test")).expect("a client");
    let append = |n: i64| async move {
        let rows = batch(if n == 30 { "other" } else { "id" }, 10 * n..=10 * n + n % 3);
        client.append("t", Rows::kept(&[rows])?, WriteOptions::default()).await
    };
    let mut indexes = BTreeSet::new();
    for (n, result) in (0..).zip(join_all((0..60).map(append)).await) {
        match result {
            Ok(written) if n != 30 => {
                assert_eq!(written.count, 1 + n % 3);
                indexes.insert(written.index);
            }
            other => assert!(n == 30 && matches!(other, Err(Error::Refused { .. })), "{other:?}"),
        }
    }
    assert!(indexes.len() < 59, "no entry was shared");
    assert_eq!(lake.rows("SELECT count(*) AS n FROM t"), json!([{"n": 119}]));

    // Upserts of one key cannot share an entry, and all succeed.
    let rows = Rows::kept(&[batch("id", [0])]).expect("encodes");
    let upserts = (0..20).map(|_| client.upsert("t", rows.clone(), WriteOptions::default()));
    assert!(join_all(upserts).await.into_iter().all(|it| it.expect("upserts").count == 1));
    assert_eq!(lake.rows("SELECT count(*) AS n FROM t"), json!([{"n": 119}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_gets_the_first_result_on_the_same_stream_on_another_and_through_append() {
    let (lake, url) = served();
    let mut rpc = LakeClient::connect(url).await.expect("connects");
    let open = v1::OpenSessionRequest { actor: "test".to_owned(), ttl_ms: None };
    let id = rpc.open_session(open).await.expect("opens").into_inner().session_id;
    let numbered = |sequence: u64, key| {
        message(sequence, Some(v1::Session { id, sequence }), &batch("id", [key]))
    };
    let once: Vec<_> = (1..=40).zip(1..).map(|(sequence, key)| numbered(sequence, key)).collect();
    let mut send = async |messages: Vec<v1::PipelinedAppend>| {
        let results = rpc.append_pipelined(stream::iter(messages)).await.expect("opens");
        let mut results: Vec<_> = results.into_inner().try_collect().await.expect("ends");
        results.sort_by_key(|result| result.id);
        results.dedup();
        results
    };
    let mut first = send(once[..20].to_vec()).await;
    first.extend(send(once[20..].iter().flat_map(|it| [it.clone(), it.clone()]).collect()).await);
    assert_eq!(first.len(), 40, "two attempts got different results");
    assert_eq!(send(once.clone()).await, first);

    let mut large = numbered(41, 41);
    large.arrow_stream = vec![0; 300_000].into();
    let aimless = v1::PipelinedAppend { target: None, ..numbered(42, 42) };
    let refused = send(vec![numbered(19, 99), large, aimless]).await;
    let code = |result: &v1::PipelinedResult| match &result.result {
        Some(Outcome::Error(error)) => Code::from(error.code),
        Some(Outcome::Written(_)) | None => Code::Ok,
    };
    let expected = [Code::InvalidArgument, Code::ResourceExhausted, Code::InvalidArgument];
    assert_eq!(refused.iter().map(code).collect::<Vec<_>>(), expected);

    let v1::PipelinedAppend { target, arrow_stream, .. } = once[18].clone();
    let target = v1::append_request::Part::Target(target.expect("it has one"));
    let parts = [target, v1::append_request::Part::ArrowStream(arrow_stream)];
    let alone = rpc.append(stream::iter(parts.map(|it| v1::AppendRequest { part: Some(it) })));
    let alone = alone.await.expect("is answered").into_inner();
    assert_eq!(Some(Outcome::Written(alone)), first[18].result);
    assert_eq!(lake.rows("SELECT count(*) AS n FROM t"), json!([{"n": 40}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_role_takes_effect_on_an_open_stream_which_does_not_delay_a_shutdown() {
    let (mut lake, _) = Lake::embedded().with_cities();
    lake.json(&["sql", CREATE]);
    let token = |name| lake.json(&["user", "add", name])["token"].as_str().map(str::to_owned);
    let (admin, ada) = (token("root").expect("a token"), token("ada").expect("a token"));
    lake.json(&["user", "role", "root", "admin"]);
    lake.json(&["user", "grant", "ada", "writer", "t"]);
    lake.start_server_with(&["--auth"]);
    let url = lake.server.as_ref().expect("it runs").url.clone();
    let (sender, messages) = mpsc::unbounded();
    let mut request = Request::new(messages);
    request.metadata_mut().insert("authorization", format!("Bearer {ada}").parse().expect("ASCII"));
    let mut rpc = LakeClient::connect(url).await.expect("connects");
    let mut results = rpc.append_pipelined(request).await.expect("opens").into_inner();
    let mut append = async || {
        sender.unbounded_send(message(1, None, &batch("id", [1]))).expect("it is open");
        results.message().await.expect("reads").and_then(|it| it.result)
    };
    assert!(matches!(append().await, Some(Outcome::Written(_))));
    let mut revoke = lake.command(&["user", "revoke", "ada", "t"]);
    Ran::of(revoke.env("ALLUVIUM_TOKEN", admin).output().expect("it starts")).ok();
    let Some(Outcome::Error(denied)) = append().await else { panic!("it was not denied") };
    assert!(
        matches!(Code::from(denied.code), Code::PermissionDenied | Code::NotFound),
        "{denied:?}"
    );
    let (code, log) = tokio::task::block_in_place(|| lake.server().terminate());
    assert!(code == Some(0) && !log.contains("grace period expired"), "{log}");
}
