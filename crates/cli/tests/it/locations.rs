//! `load` and `export` with `s3://` and HTTP locations.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;

use serde_json::json;

use crate::shared::{Moto, reach};
use crate::support::{Lake, Ran, cities};

#[test]
fn exports_to_s3_load_again_by_key_pattern_and_folder() {
    let (moto, (lake, _)) = (Moto::start(), Lake::served().with_cities());
    moto.ask("PUT", "/lake");
    let run = |args: &[&str]| {
        let mut command = lake.command(args);
        reach(command.args(["-o", "json"]), &moto.address);
        Ran::of(command.output().expect("it starts"))
    };
    let (first, second) = ("s3://lake/ü b/year=2020/a.parquet", "s3://lake/ü b/year=2021/b.csv");
    assert_eq!(run(&["export", "cities", first]).json()["path"], first);
    assert!(run(&["export", "cities", first]).error(1)["message"].to_string().contains("exists"));
    run(&["export", "cities", first, "--overwrite"]).ok();
    run(&["export", "cities", second]).ok();
    run(&["load", "one", first]).ok();
    assert_eq!(lake.rows("SELECT id, name, area FROM one ORDER BY id"), cities());
    assert_eq!(run(&["load", "some", "s3://lake/*/year=202?/*.csv"]).json()["files"], 1);
    run(&["load", "every", "s3://lake/ü b", first]).ok();
    let years = lake.rows("SELECT year, count(*) AS n FROM every GROUP BY 1 ORDER BY 1");
    assert_eq!(years, json!([{"year": 2020, "n": 3}, {"year": 2021, "n": 3}]));
    run(&["load", "none", "s3://lake/missing.csv"]).error(1);

    let in_parts = "SELECT repeat(CAST(id AS text), 3000000) AS v FROM cities";
    run(&["export", "--sql", in_parts, "s3://lake/large.arrow"]).ok();
    run(&["load", "large", "s3://lake/large.arrow"]).ok();
    let same = "SELECT count(*) AS n FROM large WHERE v = repeat(left(v, 1), 3000000)";
    assert_eq!(lake.rows(same), json!([{"n": 3}]));
    run(&["export", "cities", "s3://lake/c.lance"]).ok();
    assert!(moto.ask("GET", "/lake?list-type=2").contains("c.lance/_versions/"));
    run(&["export", "cities", "s3://lake/c.lance", "--overwrite"]).error(1);
}

/// Runs a command that ends with a URL, whose server sends one response. Also returns the request.
#[expect(clippy::disallowed_methods, reason = "a server of the test")]
fn exchange(lake: &Lake, args: &[&str], response: &'static str) -> (Ran, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("binds");
    let url = format!("http://me:hush@{}/a.csv?key=hush", listener.local_addr().expect("is bound"));
    let server = std::thread::spawn(move || {
        let (mut stream, mut request) =
            (BufReader::new(listener.accept().expect("accepts").0), String::new());
        while 2 < stream.read_line(&mut request).expect("reads") {}
        let length =
            request.lines().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
        stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).expect("reads");
        write!(stream.get_mut(), "HTTP/1.1 {response}").expect("writes");
        request
    });
    let ran = lake.run(&[args, &[&url, "-o", "json"]].concat());
    assert!(!ran.err.contains("hush") && !ran.out.contains("hush"), "{}", ran.err);
    (ran, server.join().expect("it has served"))
}

#[test]
fn a_url_is_read_whole_or_not_at_all_and_its_secrets_are_not_shown() {
    let lake = Lake::served();
    let (ran, request) = exchange(&lake, &["load", "t"], "200 OK\r\n\r\nid\n7\n");
    assert_eq!(ran.json()["rows"], 1);
    assert!(request.starts_with("GET /a.csv?key=hush "), "{request}");
    let source = lake.rows("SELECT source FROM system.lineage").to_string();
    assert!(source.contains("/a.csv") && !source.contains("hush"), "{source}");
    for response in [
        "404 Not Found\r\n\r\nid\n8\n",
        "200 OK\r\ncontent-length: 99\r\n\r\nid\n8\n",
        "200 OK\r\ncontent-type: text/html\r\n\r\nid\n8\n",
    ] {
        exchange(&lake, &["load", "t"], response).0.error(1);
    }

    let (ran, request) = exchange(&lake, &["export", "t"], "201 Created\r\n\r\n");
    ran.ok();
    assert!(request.starts_with("PUT ") && request.contains("if-none-match: *"), "{request}");
    assert!(request.ends_with("\r\n\r\nid\n7\n"), "{request}");
    for response in ["412 Precondition Failed\r\n\r\n", "303 See Other\r\nlocation: /\r\n\r\n"] {
        exchange(&lake, &["export", "t"], response).0.error(1);
    }
}
