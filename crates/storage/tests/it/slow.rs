//! The conformance suite on a third-party S3 server, which is MinIO in `cargo xtask test --all`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use alluvium_storage::suite::{self, Rounds};
use alluvium_storage::{Bucket, BucketKind, Error, Put, s3};
use bytes::Bytes;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn museum_m19_a_third_party_s3_server_keeps_the_contract() {
    let python = std::env::var_os("ALLUVIUM_PYTHON").expect("`cargo xtask test` sets it");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/operations/s3_server.py");
    let mut command = Command::new(python);
    command.args(["-B", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut server = command.spawn().expect("it starts");
    let mut lines = BufReader::new(server.stdout.take().expect("piped")).lines();
    let mut line = || lines.next().expect("the server runs").expect("a line");
    let endpoint = format!("http://{}", line());
    writeln!(server.stdin.as_ref().expect("piped"), "PUT /lake").expect("it reads");
    let created = line();
    assert!(created.starts_with("200 "), "{created}");
    let open = |prefix: &str| {
        let variables = [
            ("AWS_ENDPOINT_URL", endpoint.as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", "somebody"),
            ("AWS_SECRET_ACCESS_KEY", "hush-hush"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        s3::open(&format!("s3://lake/{prefix}"), variables).expect("valid settings")
    };

    suite::run_shared(open("healthy"), 5, Rounds { races: 100, sequential: 100 }).await;
    suite::run_on_a_bad_day(open("faulty"), 9, 150).await;

    // An object of this size is a multipart upload, whose condition is on the last request.
    let bucket = Bucket::over("lake", open("large"), BucketKind::Shared);
    let (key, content) = ("key".into(), |byte: u8| Bytes::from(vec![byte; 17 << 20]));
    assert_eq!(bucket.put_new(&key, content(1)).await.expect("put"), Put::Created);
    assert_eq!(bucket.put_new(&key, content(1)).await.expect("retry"), Put::AlreadyIdentical);
    let other = bucket.put_new(&key, content(2)).await;
    assert!(matches!(other, Err(Error::Conflict { .. })), "{other:?}");
    assert!(bucket.get(&key).await.expect("get") == Some(content(1)), "the object changed");

    // This closes its input, which stops it.
    assert!(server.wait().expect("it ends").success());
}
