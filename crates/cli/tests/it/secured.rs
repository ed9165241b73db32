//! A server that asks who calls, and encrypts: reached by programs that are ours and by those that are not.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use alluvium_client::{Client, Options, QueryOptions};

use crate::support::{Lake, Ran, program};

/// A lake behind a server with a certificate of its own authority, and its first administrator's token.
fn secured() -> (Lake, String) {
    let mut lake = Lake::embedded();
    let mut certs = program(lake.root());
    certs.args(["certs", "certs", "--server", "localhost,127.0.0.1"]);
    Ran::of(certs.output().expect("it starts")).ok();
    let [certificate, key] =
        ["server.crt", "server.key"].map(|name| lake.root().join("certs").join(name));
    let (certificate, key) = (certificate.display().to_string(), key.display().to_string());
    let postgres = ["--postgres", "127.0.0.1:0"];
    let flags = ["--auth", "--tls-cert", &certificate, "--tls-key", &key];
    lake.start_server_with(&[&flags[..], &postgres].concat());
    let file = std::path::Path::new(&lake.dir()).join("admin-token");
    // As the documentation says to wait for it, but not for ever.
    let mut wait = Command::new("timeout");
    let wait = wait.args(["30", "sh", "-c", r#"until [ -e "$0" ]; do sleep 0.1; done"#]).arg(&file);
    Ran::of(wait.output().expect("it starts")).ok();
    let token = std::fs::read_to_string(file).expect("reads");
    (lake, token.trim().to_owned())
}

fn run(lake: &Lake, token: &str, args: &[&str]) -> Ran {
    let mut command = lake.command(args);
    command.env("ALLUVIUM_CA", lake.root().join("certs/ca.crt")).env("ALLUVIUM_TOKEN", token);
    Ran::of(command.args(["-o", "json"]).output().expect("it starts"))
}

#[test]
fn an_administrator_lets_others_in_and_each_does_what_they_may() {
    let (lake, admin) = secured();
    assert!(lake.server.as_ref().is_some_and(|server| server.url.starts_with("https://")));
    let unknown = lake.run(&["status", "-o", "json"]).error(2);
    assert!(unknown["hint"].as_str().is_some_and(|hint| hint.contains("ALLUVIUM_CA")), "{unknown}");
    assert_eq!(run(&lake, "nobody.x", &["status"]).error(1)["kind"], "UNAUTHENTICATED");
    run(&lake, &admin, &["sql", "CREATE TABLE t (id bigint PRIMARY KEY)"]).ok();
    run(&lake, &admin, &["sql", "INSERT INTO t VALUES (7)"]).ok();
    let ada = run(&lake, &admin, &["user", "add", "ada"]).json();
    let ada = ada["token"].as_str().expect("a token").to_owned();
    let denied = run(&lake, &ada, &["sql", "SELECT id FROM t"]).error(1);
    assert_eq!(denied["kind"], "PERMISSION_DENIED");
    let export = ["export", "t", "t.csv"];
    assert_eq!(run(&lake, &ada, &export).error(1)["kind"], "PERMISSION_DENIED");
    assert!(!lake.root().join("t.csv").exists());
    run(&lake, &admin, &["user", "grant", "ada", "reader", "t"]).ok();
    assert_eq!(run(&lake, &ada, &export).json()["rows"], 1);
    let rows = run(&lake, &ada, &["sql", "SELECT id FROM t"]).json();
    assert_eq!(rows["rows"], serde_json::json!([{ "id": 7 }]));
    assert_eq!(
        run(&lake, &ada, &["user", "role", "ada", "admin"]).error(1)["kind"],
        "PERMISSION_DENIED"
    );
    let newer = run(&lake, &admin, &["user", "new-token", "ada", "laptop"]).json();
    run(&lake, &admin, &["user", "end-token", "ada", "first"]).ok();
    assert_eq!(run(&lake, &ada, &["status"]).error(1)["kind"], "UNAUTHENTICATED");
    run(&lake, newer["token"].as_str().expect("a token"), &["status"]).ok();
    let last = run(&lake, &admin, &["user", "remove", "admin"]).error(1);
    assert!(last["message"].as_str().is_some_and(|text| text.contains("last administrator")));
}

#[test]
fn psql_python_and_the_rust_client_know_the_server_by_its_authority() {
    let (lake, admin) = secured();
    let server = lake.server.as_ref().expect("it runs");
    let authority = lake.root().join("certs/ca.crt").display().to_string();
    let (user, secret) = admin.split_once('.').expect("a token");
    let postgres = server.announced["postgres"].as_str().expect("a URL");
    let port = postgres.rsplit(':').next().expect("a port");
    let psql = |how: &str| {
        let to = format!(
            "host=localhost port={port} dbname=alluvium user={user} password={secret} {how}"
        );
        Ran::of(Command::new("psql").args([&to, "-XAtc", "SELECT 1"]).output().expect("it starts"))
    };
    assert_eq!(psql(&format!("sslmode=verify-full sslrootcert={authority}")).ok(), "1\n");
    let open = psql("sslmode=disable");
    assert!(open.err.contains("requires TLS"), "{}", open.err);

    // Newer versions of Python are as strict without being asked. Who only shakes hands loses the place again.
    let script = "import json, socket, ssl, sys, urllib.request as web\n\
        strict = ssl.create_default_context(cafile=sys.argv[2])\n\
        strict.verify_flags |= ssl.VERIFY_X509_STRICT\n\
        host, port = sys.argv[1].removeprefix('https://').split(':')\n\
        silent = strict.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host)\n\
        silent.settimeout(20)\n\
        try: assert silent.recv(1) == b'', 'somebody spoke'\n\
        except ConnectionResetError: pass\n\
        request = web.Request(sys.argv[1] + '/access/users', headers={'Authorization': 'Bearer ' + sys.argv[3]})\n\
        answer = web.urlopen(request, context=strict)\n\
        print(json.load(answer)['users'][0]['name'])";
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let said = Command::new(python).args(["-c", script, &server.url, &authority, &admin]).output();
    assert_eq!(Ran::of(said.expect("it starts")).ok(), "admin\n");

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let authority = Some(std::fs::read(&authority).expect("reads"));
        let options = Options { token: Some(admin.clone()), authority, ..Options::named("test") };
        let client = Client::connect([server.url.clone()], options).expect("a client");
        let answer = client.query("SELECT 1 AS one", QueryOptions::default()).await;
        answer.expect("it is let in");
    });
}

#[test]
fn each_read_of_a_user_is_a_line_with_the_view_and_the_index_that_it_was_read_at() {
    let (mut lake, admin) = secured();
    for text in ["CREATE TABLE t (id bigint PRIMARY KEY)", "CREATE VIEW v AS SELECT id FROM t"] {
        run(&lake, &admin, &["sql", text]).ok();
    }
    let past = run(&lake, &admin, &["sql", "INSERT INTO t VALUES (7)"]).json()["index"].clone();
    let ada = run(&lake, &admin, &["user", "add", "ada"]).json();
    run(&lake, &admin, &["user", "grant", "ada", "reader", "v"]).ok();
    let read = |text: &str| {
        let token = ada["token"].as_str().expect("a token");
        run(&lake, token, &["sql", text]).json()["index"].clone()
    };
    let expected = [
        format!("user=ada index={} names=v, t", read("SELECT id FROM v")),
        format!("user=ada index={} names=v, t", read("SELECT id FROM v")),
        format!(
            "user=ada index={} names=v AS OF {past}, t AS OF {past}",
            read(&format!("SELECT id FROM v AS OF {past}"))
        ),
    ];
    let (_, log) = lake.server().terminate();
    let lines = log.lines().filter(|line| line.contains("alluvium::audit"));
    let of_ada: Vec<&str> =
        lines.filter_map(|line| Some(&line[line.find("user=ada")?..])).collect();
    assert_eq!(of_ada, expected, "{log}");
}

#[test]
fn a_certificate_is_replaced_while_the_server_runs_and_no_write_fails() {
    let (lake, admin) = secured();
    let mut certs = program(lake.root());
    certs.args(["certs", "next", "--server", "localhost,127.0.0.1"]);
    Ran::of(certs.output().expect("it starts")).ok();
    let server = lake.server.as_ref().expect("it runs");
    let (user, secret) = admin.split_once('.').expect("a token");
    let port = server.announced["postgres"].as_str().and_then(|url| url.rsplit(':').next());
    let (port, root) = (port.expect("a port"), lake.root());
    // Says whether each port is believed by who knows this authority alone.
    let is_shown = |name: &str| {
        let authority = root.join(name).join("ca.crt");
        let mut status = lake.command(&["status"]);
        status.env("ALLUVIUM_CA", &authority).env("ALLUVIUM_TOKEN", &admin);
        let to = format!(
            "host=localhost port={port} user={user} password={secret} sslmode=verify-full sslrootcert={}",
            authority.display()
        );
        let psql = Command::new("psql").args([&to, "-XAtc", "SELECT 1"]).output();
        [status.output(), psql].map(|ran| ran.expect("it starts").status.success())
    };
    let replace = |name: &str| {
        let bytes = std::fs::read(root.join("next").join(name)).expect("it was made");
        alluvium_stdx::durable::write(&root.join("certs").join(name), &bytes).expect("writes");
    };
    run(&lake, &admin, &["sql", "CREATE TABLE t (id bigint PRIMARY KEY)"]).ok();
    let to = format!("host=localhost port={port} user={user} password={secret} sslmode=require");
    let mut session = Command::new("psql");
    session
        .args([&to, "-XAtq", "-v", "ON_ERROR_STOP=1"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut session = session.spawn().expect("it starts");
    let (mut asks, answers) = (session.stdin.take().expect("piped"), session.stdout.take());
    let mut answers = BufReader::new(answers.expect("piped")).lines();
    let mut write = |id: u32| {
        writeln!(asks, "INSERT INTO t VALUES ({id}); SELECT count(*) FROM t;").expect("it listens");
        assert_eq!(answers.next().expect("it goes on").expect("text"), id.to_string());
    };
    write(1);
    replace("server.crt");
    assert_eq!(is_shown("certs"), [true; 2], "a certificate without its key is not shown");
    write(2);
    replace("server.key");
    assert_eq!([is_shown("next"), is_shown("certs")], [[true; 2], [false; 2]]);
    write(3);
    drop(asks);
    assert!(session.wait().expect("it ends").success());
}

#[test]
fn the_row_limit_of_a_server_holds_for_every_protocol() {
    let mut lake = Lake::embedded();
    lake.start_server_with(&["--row-limit", "3", "--postgres", "127.0.0.1:0"]);
    let server = lake.server.as_ref().expect("it runs");
    let postgres = server.announced["postgres"].as_str().expect("a URL");
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let flight = "import sys, adbc_driver_flightsql.dbapi as flight\n\
        with flight.connect(sys.argv[1].replace('http', 'grpc'), autocommit=True) as to, to.cursor() as asked:\n\
        \tasked.execute(sys.argv[2])\n\
        \tasked.fetch_arrow_table()";
    for (rows, is_refused) in [(3, false), (4, true)] {
        let text = format!("SELECT * FROM generate_series(1, {rows})");
        let asked = [
            lake.command(&["sql", &text]).output(),
            Command::new("psql").args([postgres, "-XAtc", &text]).output(),
            Command::new(&python).args(["-c", flight, &server.url, &text]).output(),
        ];
        for ran in asked.map(|ran| Ran::of(ran.expect("it starts"))) {
            let is_told = ran.err.contains("exceeds the limit of 3 rows");
            assert_eq!((ran.code != Some(0), is_told), (is_refused, is_refused), "{}", ran.err);
        }
    }
    lake.run(&["sql", "CREATE TABLE t (id bigint PRIMARY KEY)"]).ok();
    lake.run(&["sql", "INSERT INTO t SELECT * FROM generate_series(1, 4)"]).ok();
    let delete = [postgres, "-XAtc", "DELETE FROM t WHERE id > 0 RETURNING id"];
    let ran = Ran::of(Command::new("psql").args(delete).output().expect("it starts"));
    assert!(ran.err.contains("exceeds the limit of 3 rows"), "{}", ran.err);
    assert_eq!(lake.rows("SELECT count(*) AS n FROM t"), serde_json::json!([{ "n": 4 }]));
}
