//! A bucket that all servers share, at a server of S3 that is not ours.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::json;

use crate::cluster::{Dev, send};
use crate::support::{CITIES, Lake, REGISTER, cities, program};

/// The server of `tests/operations/s3_server.py`: MinIO in `cargo xtask test --all`, else moto.
pub(crate) struct Moto {
    child: Child,
    responses: RefCell<Lines<BufReader<ChildStdout>>>,
    pub(crate) address: String,
}

impl Moto {
    pub(crate) fn start() -> Self {
        Self::start_with(|command| command)
    }

    /// Starts the mock, which accepts any credentials.
    fn start_mock() -> Self {
        Self::start_with(|command| command.env_remove("ALLUVIUM_TEST_MINIO"))
    }

    fn start_with(configure: impl FnOnce(&mut Command) -> &mut Command) -> Self {
        let interpreter = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
        let mut command = Command::new(interpreter);
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/operations/s3_server.py");
        command.args(["-B", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = configure(&mut command).spawn().expect("it starts");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let address = lines.next().expect("`cargo xtask test` installs it").expect("a line");
        Self { child, responses: RefCell::new(lines), address }
    }

    /// Sends a signed request, and returns the response.
    pub(crate) fn ask(&self, method: &str, path: &str) -> String {
        writeln!(self.child.stdin.as_ref().expect("piped"), "{method} {path}").expect("it reads");
        let response = self.responses.borrow_mut().next().expect("it runs").expect("a line");
        assert!(response.starts_with("200 "), "{response}");
        response
    }

    /// Returns the keys of the data files.
    fn data_files(&self) -> Vec<String> {
        let listed = self.ask("GET", "/lake?list-type=2");
        let keys = listed.split("<Key>").skip(1).filter_map(|rest| rest.split_once("</Key>"));
        let keys = keys.map(|(key, _)| key.to_owned());
        // What other programs read lies beside them, in directories that begin so.
        keys.filter(|key| key.ends_with(".parquet") && !key.contains("/_")).collect()
    }
}

impl Drop for Moto {
    fn drop(&mut self) {
        // This closes its input, which stops it.
        drop(self.child.wait());
    }
}

pub(crate) fn reach(command: &mut Command, address: &str) {
    command.env("AWS_ENDPOINT_URL", format!("http://{address}")).env("AWS_ALLOW_HTTP", "true");
    command.env("AWS_REGION", "us-east-1").env("AWS_ACCESS_KEY_ID", "somebody");
    command.env("AWS_SECRET_ACCESS_KEY", "hush-hush");
}

fn has_data_file(dir: &Path) -> bool {
    std::fs::read_dir(dir).expect("lists").any(|entry| {
        let path = entry.expect("lists").path();
        match path.is_dir() {
            true => has_data_file(&path),
            false => path.extension().is_some_and(|extension| extension == "parquet"),
        }
    })
}

#[test]
fn three_servers_keep_their_files_in_one_bucket_of_s3_and_a_killed_leader_changes_nothing() {
    let moto = Moto::start();
    moto.ask("PUT", "/lake");
    let dev = Dev::start_with(|command| {
        command.args(["--bucket", "lake=s3://lake/data"]);
        reach(command, &moto.address);
    });
    let register = ["dataset", "register", "cities", "--column", "id:int64", "--key", "id"];
    let columns = ["--column", "name:utf8", "--column", "area:float64", "--files-in", "lake"];
    dev.run_on(2, &[&register[..], &columns].concat()).json();
    let file = dev.root().join("cities.csv");
    std::fs::File::create(&file)
        .and_then(|mut file| file.write_all(CITIES.as_bytes()))
        .expect("writes");
    let file = file.display().to_string();
    dev.run_on(1, &["append", "cities", &file]).json();
    dev.run_on(0, &["seal", "cities"]).json();
    assert_eq!(moto.data_files().len(), 1);
    dev.run_on(2, &["upsert", "cities", &file]).json();
    let leader = dev.leader(1);
    send("-KILL", &dev.pid(leader));
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let report = dev.run_on(one, &["compact", "cities"]).json();
    assert_eq!((&report["rows_in"], &report["rows_out"]), (&json!(6), &json!(3)), "{report}");
    let all = ["sql", "SELECT id, name, area FROM cities ORDER BY id"];
    for server in [one, other] {
        assert_eq!(dev.run_on(server, &all).json()["rows"], cities(), "server {server}");
        let verified = dev.run_on(server, &["verify"]).json();
        assert_eq!(verified["damage"], json!([]), "{verified}");
    }
    let (_, root) = dev.end();
    assert!(!has_data_file(&root.path().join("lake")), "files lie on a server's own disk");
    // A directory by itself finds them, too, when it is told where they are.
    let directory = root.path().join(format!("lake/node-{}", one + 1));
    let verify = |bucket: bool| {
        let mut command = program(root.path());
        command.args(["verify", "-o", "json", "--data-dir"]).arg(&directory);
        if bucket {
            command.env("ALLUVIUM_BUCKETS", "lake=s3://lake/data");
            reach(&mut command, &moto.address);
        }
        crate::support::Ran::of(command.output().expect("it starts"))
    };
    let verified = verify(true).json();
    assert_eq!((&verified["damage"], &verified["files"]), (&json!([]), &json!(3)), "{verified}");
    let refused = verify(false).error(1);
    let hint = refused["hint"].as_str().expect("a hint");
    assert!(hint.contains("--bucket"), "{refused}");
}

#[test]
fn a_bucket_that_is_written_wrongly_is_refused_and_no_key_is_shown() {
    let root = tempfile::tempdir().expect("temporary directory");
    for (bucket, endpoint, code, says) in [
        ("lake", "http", 2, "invalid bucket setting"),
        ("s3://me:hush-hush@lake", "http", 2, "invalid bucket setting"),
        ("lake=http://lake", "https", 2, "must begin with s3://"),
        ("lake=s3://me:hush-hush@lake", "https", 2, "must not contain credentials"),
        ("lake=s3://lake/a?s3_secret_access_key=hush-hush", "https", 2, "must not have a query"),
        ("s3://lake/a?s3_secret_access_key=hush-hush", "https", 2, "invalid bucket setting"),
        ("lake=s3://lake", "http", 2, "AWS_ALLOW_HTTP"),
        ("local=s3://lake", "https", 1, "invalid bucket name"),
    ] {
        let mut command = program(root.path());
        reach(&mut command, "127.0.0.1:1");
        command.env_remove("AWS_ALLOW_HTTP");
        command.env("AWS_ENDPOINT_URL", format!("{endpoint}://127.0.0.1:1"));
        command.arg("status").args(["-o", "json", "--bucket", bucket]);
        let directory = root.path().join("node");
        std::fs::create_dir_all(&directory).expect("makes it");
        let ran = crate::support::Ran::of(
            command.arg("--data-dir").arg(&directory).output().expect("it starts"),
        );
        let message = ran.error(code)["message"].as_str().expect("a message").to_owned();
        assert!(message.contains(says), "{bucket}: {message}");
        assert!(!ran.err.contains("hush"), "{}", ran.err);
    }
}

#[test]
fn museum_m17_no_key_and_no_password_is_in_a_log_an_answer_or_the_data_directory() {
    let moto = Moto::start_mock();
    moto.ask("PUT", "/lake");
    let mut lake = Lake::embedded();
    lake.start_server_with(&["--log-level", "debug"]);
    let file = lake.root().join("keys");
    let write_keys = |secret: &str| {
        let text = format!(
            "AWS_ACCESS_KEY_ID=somebody\nAWS_SECRET_ACCESS_KEY={secret}\nAWS_SESSION_TOKEN=hush-token\n"
        );
        alluvium_stdx::durable::write_private(&file, text.as_bytes()).expect("writes");
    };
    write_keys("hush-hush");
    let (endpoint, keys) = (format!("http://{}", moto.address), file.display().to_string());
    let reached = ["--endpoint", &endpoint, "--region", "us-east-1", "--key-file", &keys];
    let add = [&["bucket", "add", "lake", "s3://lake/data", "--allow-http"][..], &reached].concat();
    let mut said = vec![lake.json(&add)];
    said.push(lake.json(&[&REGISTER[..], &["--files-in", "lake"]].concat()));
    let rows = lake.file("cities.csv", CITIES);
    said.push(lake.json(&["append", "cities", &rows]));
    said.push(lake.json(&["seal", "cities"]));
    let user = ["sql", "CREATE USER bob PASSWORD 'hush-hush-hush'"];
    said.push(lake.json(&user));
    said.push(lake.error(1, &user));
    said.push(lake.json(&["log", "tail"]));
    // Keys that nobody can send, so that there are failures to tell of.
    write_keys("hush hush");
    let listed = lake.json(&["bucket", "list"]);
    assert!(listed[0]["problem"].is_string(), "{listed}");
    said.push(listed);
    said.push(lake.rows("SELECT * FROM system.bucket_errors"));
    assert!(said.iter().all(|said| !said.to_string().contains("hush")), "{said:?}");
    let (_, log) = lake.server().terminate();
    assert!(log.contains("DEBUG"), "there is no such log");
    let told: Vec<&str> = log.lines().filter(|line| line.contains("hush")).collect();
    assert!(told.is_empty(), "{told:?}");
    let mut search = Command::new("grep");
    let found = search.args(["-rla", "hush"]).arg(lake.dir()).output().expect("it starts");
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
}

#[test]
fn a_bucket_is_added_to_running_servers_by_one_command_and_removed_by_another() {
    let moto = Moto::start();
    moto.ask("PUT", "/lake");
    let dev = Dev::start_with(|_| {});
    let keys = dev.root().join("keys").display().to_string();
    let text = b"AWS_ACCESS_KEY_ID=somebody\nAWS_SECRET_ACCESS_KEY=hush-hush\n";
    alluvium_stdx::durable::write_private(Path::new(&keys), text).expect("writes");
    let endpoint = format!("http://{}", moto.address);
    let reached = ["--endpoint", &endpoint, "--region", "us-east-1", "--key-file", &keys];
    let add = [&["bucket", "add", "lake", "s3://lake/data"][..], &reached].concat();
    let refused = dev.run_on(0, &add).error(1);
    assert!(refused["message"].as_str().is_some_and(|said| said.contains("not encrypted")));
    dev.run_on(0, &[&add[..], &["--allow-http"]].concat()).json();
    let register = ["dataset", "register", "cities", "--column", "id:int64", "--key", "id"];
    let columns = ["--column", "name:utf8", "--column", "area:float64", "--files-in", "lake"];
    dev.run_on(2, &[&register[..], &columns].concat()).json();
    let file = dev.root().join("cities.csv");
    std::fs::File::create(&file)
        .and_then(|mut file| file.write_all(CITIES.as_bytes()))
        .expect("writes");
    dev.run_on(1, &["append", "cities", &file.display().to_string()]).json();
    dev.run_on(1, &["seal", "cities"]).json();
    assert_eq!(moto.data_files().len(), 1);
    let all = ["sql", "SELECT id, name, area FROM cities ORDER BY id"];
    for server in 0..3 {
        assert_eq!(dev.run_on(server, &all).json()["rows"], cities(), "server {server}");
        let listed = dev.run_on(server, &["bucket", "list"]).json();
        let lake = &listed.as_array().expect("a list")[0];
        assert_eq!((&lake["name"], &lake["problem"]), (&json!("lake"), &json!(null)), "{listed}");
    }
    let used = dev.run_on(1, &["bucket", "remove", "lake"]).error(1);
    assert!(used["message"].as_str().is_some_and(|said| said.contains("in use by cities")));
    dev.run_on(2, &["bucket", "move", "cities", "local"]).json();
    assert_eq!(dev.run_on(0, &all).json()["rows"], cities());
}

#[test]
fn a_server_uses_the_s3_endpoint_variable_and_a_key_that_ends_in_a_newline() {
    let moto = Moto::start();
    moto.ask("PUT", "/lake");
    let endpoint = format!("http://{}", moto.address);
    let variables = [
        ("AWS_ENDPOINT_URL_S3", endpoint.as_str()),
        ("AWS_ENDPOINT_URL", "https://127.0.0.1:1"),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", "somebody\n"),
        ("AWS_SECRET_ACCESS_KEY", "hush-hush\n"),
    ];
    let mut lake = Lake::embedded();
    lake.start_server_under(&variables.map(|(name, value)| (name, Path::new(value))));
    lake.json(&["bucket", "add", "lake", "s3://lake/my données"]);
    lake.json(&[&REGISTER[..], &["--files-in", "lake"]].concat());
    lake.json(&["append", "cities", &lake.file("cities.csv", CITIES)]);
    lake.json(&["seal", "cities"]);
    let files = moto.data_files();
    assert!(files.len() == 1 && files[0].starts_with("my données/data/"), "{files:?}");
    assert_eq!(lake.rows("SELECT id, name, area FROM cities ORDER BY id"), cities());
}

#[test]
fn a_key_that_is_not_utf_8_is_refused_by_name() {
    let root = tempfile::tempdir().expect("temporary directory");
    let mut command = program(root.path());
    reach(&mut command, "127.0.0.1:1");
    command.env("AWS_SECRET_ACCESS_KEY", OsStr::from_bytes(b"hush\xff"));
    command.args(["status", "-o", "json", "--bucket", "lake=s3://lake", "--data-dir"]);
    let ran = crate::support::Ran::of(command.arg(root.path()).output().expect("it starts"));
    let message = ran.error(2)["message"].to_string();
    assert!(message.contains("AWS_SECRET_ACCESS_KEY is not valid UTF-8"), "{message}");
    assert!(!ran.err.contains("hush"), "{}", ran.err);
}
