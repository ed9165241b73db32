//! The directories that each release wrote open, return the same results, and move to the new
//! format only when every member can. `tests/testdata/released` has a directory for each release.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use alluvium_proto::peer::v1::JoinRequest;
use alluvium_proto::peer::v1::door_client::DoorClient;
use alluvium_types::codec::FORMAT_VERSION;
use futures::future::join;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::lance::eventually;
use crate::support::{Ran, USER, parse, program};

const LOG: [&str; 4] = ["--segment-bytes", "64KiB", "--log-bytes", "512KiB"];

const FIRST: Release = Release {
    commit: "63615a1",
    newer: &["sql", "ALTER TABLE types SET (auto_compact = false)"],
    needed_format: 8,
    unreported: &[],
};
/// Its samples have a dropped table, whose grace period ends in December 2036.
const SECOND: Release = Release {
    commit: "356b83f5",
    newer: &["sql", "CREATE SCHEMA on_branch", "--branch", "draft"],
    needed_format: 14,
    unreported: &[("files", 1), ("rows", 1)],
};
/// Its reports have only the fields that describe the stored state. They are not its own output.
const THIRD: Release = Release {
    commit: "9db9ac46",
    newer: &["sql", "CREATE INDEX ids ON sales.orders (id); DROP INDEX sales.ids"],
    needed_format: 15,
    unreported: &[],
};

struct Release {
    commit: &'static str,
    /// A command that the release cannot apply. It changes none of the expected results.
    newer: &'static [&'static str],
    needed_format: u16,
    /// What its dropped table adds to the counts of its reports: it did not verify such tables.
    unreported: &'static [(&'static str, u64)],
}

impl Release {
    fn expected(&self, name: &str) -> Value {
        let path = samples().join(self.commit).join(name);
        parse(&std::fs::read_to_string(path).expect("it is in the repository"))
    }

    fn unpack(&self, archive: &str) -> TempDir {
        let root = tempfile::tempdir().expect("temporary directory");
        let (mut tar, archive) = (Command::new("tar"), samples().join(self.commit).join(archive));
        let unpacked = tar.arg("-xzf").arg(archive).current_dir(root.path()).status();
        assert!(unpacked.expect("tar runs").success());
        root
    }

    /// Unpacks an archive, and checks that each of its directories verifies as it did.
    fn unpack_and_verify(&self, archive: &str, reports: &str) -> TempDir {
        let root = self.unpack(archive);
        for (directory, report) in self.expected(reports).as_object().expect("by directory") {
            let verify = ["verify", "-o", "json", "--data-dir", directory];
            let verified = Ran::of(program(root.path()).args(verify).output().expect("it starts"));
            let verified = verified.json();
            for (field, value) in report.as_object().expect("a report") {
                let expected = match self.unreported.iter().find(|it| it.0 == field.as_str()) {
                    Some((_, more)) => json!(value.as_u64().expect("a count") + more),
                    None => value.clone(),
                };
                assert_eq!(verified[field], expected, "{field} of {directory}");
            }
        }
        root
    }

    /// Checks the single node before and after its format is raised.
    fn check_single(&self) {
        let root = self.unpack_and_verify("single.tar.gz", "verify.json");
        let expected = self.expected("expected.json");
        let server = Server::start(root.path(), "single", &[]);
        server.check_results(&expected);
        server.run(self.newer).ok();
        drop(server);
        let server = Server::start(root.path(), "single", &[]);
        server.check_results(&expected);
        server.check_integrity();
    }

    /// Restores the backup, and checks it and the results in the file of the release's dialect.
    async fn check_backup(&self, dialect: &str) {
        let root = self.unpack("backup.tar.gz");
        let restore = ["backup", "restore", "backup", "--data-dir", "restored"];
        Ran::of(program(root.path()).args(restore).output().expect("it starts")).ok();
        let server = Server::start(root.path(), "restored", &["--postgres", "127.0.0.1:0"]);
        server.check_results(&self.expected("expected.json"));
        server.check_integrity();
        let dialect = self.expected(dialect);
        server.check_results(&dialect);
        server.check_postgres_types(&dialect).await;
    }

    /// Starts two members and calls `without_third`, then starts the third and calls `with_all`.
    fn check_cluster(&self, without_third: fn(&[Server<'_>]), with_all: fn()) {
        let root = self.unpack_and_verify("cluster.tar.gz", "verify-cluster.json");
        // The samples of all releases have the same ports, so one cluster runs at a time.
        let ports = File::open(samples()).expect("it is in the repository");
        ports.lock().expect("locks");
        let start =
            |node| Server::start(root.path(), &format!("node{node}"), &["--peer", &peer(node)]);
        let mut servers = vec![start(1), start(2)];
        servers[0].sql("CREATE TABLE during_upgrade (n DOUBLE)").ok();
        let needs = format!("needs cluster format {}", self.needed_format);
        for server in &servers {
            let refused = server.run(&[self.newer, &["-o", "json"]].concat()).error(1);
            let refused = refused["message"].to_string();
            assert!(refused.contains(&needs) && refused.contains("nodes: 3)"), "{refused}");
        }
        without_third(&servers);
        servers.push(start(3));
        let raised = format!(
            "SELECT count(*) AS n FROM system.jobs WHERE progress = 'cluster format {FORMAT_VERSION}'"
        );
        while servers[0].sql(&raised).json()["rows"] != json!([{"n": 1}]) {}
        servers[2].run(self.newer).ok();
        servers[2].check_results(&self.expected("expected-cluster.json"));
        with_all();
    }
}

fn samples() -> PathBuf {
    // Read at run time: two checkouts that share a target directory share this program.
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo says where the crate is");
    Path::new(&own).join("../../tests/testdata/released")
}

/// Returns the address that a member has in the membership of the samples.
fn peer(node: u8) -> String {
    format!("127.0.0.1:2590{node}")
}

struct Server<'a> {
    root: &'a Path,
    child: Child,
    /// The line that it printed when it started.
    announced: Value,
}

impl<'a> Server<'a> {
    fn start(root: &'a Path, directory: &str, flags: &[&str]) -> Self {
        let mut command = program(root);
        command.args(["serve", "--data-dir", directory, "--listen", "127.0.0.1:0"]);
        let child = command.args(LOG).args(flags).stdout(Stdio::piped()).spawn();
        let mut server = Self { root, child: child.expect("it starts"), announced: Value::Null };
        let (out, mut line) = (server.child.stdout.as_mut().expect("piped"), String::new());
        BufReader::new(out).read_line(&mut line).expect("it prints where it listens");
        server.announced = parse(&line);
        server
    }

    fn run(&self, args: &[&str]) -> Ran {
        let mut command = program(self.root);
        let url = self.announced["listening"].as_str().expect("an address");
        Ran::of(command.args(args).args(["--connect", url]).output().expect("it starts"))
    }

    fn sql(&self, text: &str) -> Ran {
        self.run(&["sql", text, "-o", "json"])
    }

    /// Compares the CSV output of each case. Consecutive cases on one branch run as one script.
    fn check_results(&self, cases: &Value) {
        let cases = cases.as_array().expect("a list");
        for cases in cases.chunk_by(|one, next| one["branch"] == next["branch"]) {
            let queries: Vec<&str> = cases.iter().map(|case| text(&case["sql"])).collect();
            let branch = cases[0]["branch"].as_str().unwrap_or("main");
            let out =
                self.run(&["sql", &queries.join(";\n"), "-o", "csv", "--branch", branch]).ok();
            let mut rest = out.as_str();
            for (case, sql) in cases.iter().zip(queries) {
                let csv = text(&case["csv"]);
                let after = rest.strip_prefix(csv);
                rest = after.unwrap_or_else(|| panic!("{sql}\nexpected:\n{csv}found:\n{rest}"));
            }
            assert_eq!(rest, "", "after the last result");
        }
    }

    /// Compares the type OIDs of each case's columns over the PostgreSQL protocol.
    async fn check_postgres_types(&self, cases: &Value) {
        let url = format!("{}/alluvium?user={USER}", text(&self.announced["postgres"]));
        let connected = tokio_postgres::connect(&url, tokio_postgres::NoTls).await;
        let (client, connection) = connected.expect("connects");
        // The connection ends when this drops the client.
        let compare = async move {
            for case in cases.as_array().expect("a list") {
                let sql = text(&case["sql"]);
                let statement = client.prepare(sql).await.expect(sql);
                let types: Value = statement.columns().iter().map(|it| it.type_().oid()).collect();
                assert_eq!(types, case["postgres_types"], "{sql}");
            }
            drop(client);
        };
        join(compare, connection).await.1.expect("the connection closes");
    }

    fn check_integrity(&self) {
        assert_eq!(self.run(&["verify", "-o", "json"]).json()["damage"], json!([]));
    }
}

impl Drop for Server<'_> {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn check_format_9_is_refused(servers: &[Server<'_>]) {
    for newer in [
        "CREATE TABLE newer (e vector(3))",
        "CREATE TABLE newer (n DOUBLE) WITH (lance = 'on')",
        "ALTER TABLE during_upgrade ADD COLUMN e vector(3)",
        "ALTER TABLE during_upgrade SET (lance = 'on')",
    ] {
        let refused = servers[0].sql(newer).error(1)["message"].to_string();
        assert!(refused.contains("needs cluster format 9"), "{newer}: {refused}");
    }
    servers[1].sql("DROP TABLE during_upgrade").ok();
}

/// The private segment of the full-text index needs it, and the silent member may not read it.
fn check_lance_manifest_format_2_waits(servers: &[Server<'_>]) {
    let has_row = |query: &str| servers[0].sql(query).json()["rows"] != json!([]);
    eventually(|| {
        let is_idle = has_row(
            "SELECT 1 FROM system.jobs WHERE name = 'index' AND progress = '3 indexes' AND runs > 2",
        );
        is_idle.then_some(()).ok_or_else(|| "the index job has not run".to_owned())
    });
    assert!(has_row("SELECT 1 FROM system.indexes WHERE name = 'words' AND segments = 0"));
}

fn check_older_binary_cannot_join() {
    let older =
        JoinRequest { protocol: 1, address: "127.0.0.1:1".to_owned(), ..JoinRequest::default() };
    let refused = tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", peer(1)));
        let mut door = DoorClient::new(channel.expect("an address").connect_lazy());
        door.join(older).await.expect_err("it reports no format")
    });
    assert!(refused.message().contains("upgrade its binary"), "{refused}");
}

#[test]
fn a_single_node_of_the_first_release_opens_and_answers_before_and_after_its_format_is_raised() {
    FIRST.check_single();
}

#[test]
fn a_cluster_of_the_first_release_takes_newer_commands_once_every_member_has_reported() {
    FIRST.check_cluster(check_format_9_is_refused, check_older_binary_cannot_join);
}

#[test]
fn a_single_node_of_the_second_release_opens_and_answers_before_and_after_its_format_is_raised() {
    SECOND.check_single();
}

#[test]
fn a_cluster_of_the_second_release_takes_newer_commands_once_every_member_has_reported() {
    SECOND.check_cluster(check_lance_manifest_format_2_waits, || {});
}

#[test]
fn lance_readers_keep_the_full_text_segments_of_the_second_release() {
    let root = SECOND.unpack("single.tar.gz");
    let segments = || {
        let script = "import glob, lance; (path,) = glob.glob('**/docs.lance', recursive=True); \
            print([s['uuid'] for s in lance.dataset(path).list_indices() if s['name'][-4:] == '/fts'])";
        let mut python = Command::new(std::env::var("ALLUVIUM_PYTHON").expect("xtask sets it"));
        let output = python.env_clear().args(["-c", script]).current_dir(root.path()).output();
        Ran::of(output.expect("Python starts")).ok()
    };
    let released = segments();
    assert_ne!(released, "[]\n");
    let server = Server::start(root.path(), "single", &[]);
    eventually(|| {
        let built =
            server.sql("SELECT 1 FROM system.indexes WHERE name = 'words' AND segments > 0");
        (built.json()["rows"] != json!([])).then_some(()).ok_or_else(|| "not built".to_owned())
    });
    drop(server);
    assert_eq!(segments(), released);
}

#[tokio::test]
async fn a_backup_of_the_second_release_restores_and_its_dialect_is_unchanged() {
    SECOND.check_backup("dialect.json").await;
}

#[test]
fn a_single_node_of_the_third_release_opens_and_answers_before_and_after_its_format_is_raised() {
    THIRD.check_single();
}

#[test]
fn a_cluster_of_the_third_release_takes_newer_commands_once_every_member_has_reported() {
    THIRD.check_cluster(|_| {}, || {});
}

#[tokio::test]
async fn a_backup_of_the_third_release_restores_and_its_dialect_is_unchanged() {
    THIRD.check_backup("dialect-postgresql.json").await;
}
