//! The directories that the first release wrote open, answer as they did, and move to the new
//! format only when every member can.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use alluvium_proto::peer::v1::JoinRequest;
use alluvium_proto::peer::v1::door_client::DoorClient;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Ran, parse, program};

const LOG: [&str; 4] = ["--segment-bytes", "64KiB", "--log-bytes", "512KiB"];
const SET_POLICY: &str = "ALTER TABLE types SET (auto_compact = false)";

fn sample(name: &str) -> PathBuf {
    // Read at run time: two checkouts that share a target directory share this program.
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo says where the crate is");
    Path::new(&own).join("../../tests/testdata/released").join(name)
}

fn expected(name: &str) -> Value {
    parse(&std::fs::read_to_string(sample(name)).expect("it is in the repository"))
}

/// Unpacks an archive, and checks that each of its directories verifies as it did.
fn unpack(archive: &str, verified: &str) -> TempDir {
    let root = tempfile::tempdir().expect("temporary directory");
    let mut tar = Command::new("tar");
    let unpacked = tar.arg("-xzf").arg(sample(archive)).current_dir(root.path()).status();
    assert!(unpacked.expect("tar runs").success());
    for (directory, report) in expected(verified).as_object().expect("by directory") {
        let verify =
            program(root.path()).args(["verify", "-o", "json", "--data-dir", directory]).output();
        let verified = Ran::of(verify.expect("it starts")).json();
        for (field, value) in report.as_object().expect("a report") {
            assert_eq!(&verified[field], value, "{field} of {directory}");
        }
    }
    root
}

struct Server<'a> {
    root: &'a Path,
    child: Child,
    url: String,
}

impl<'a> Server<'a> {
    fn start(root: &'a Path, directory: &str, flags: &[&str]) -> Self {
        let mut command = program(root);
        command.args(["serve", "--data-dir", directory, "--listen", "127.0.0.1:0"]);
        let child = command.args(LOG).args(flags).stdout(Stdio::piped()).spawn();
        let mut server = Self { root, child: child.expect("it starts"), url: String::new() };
        let (out, mut line) = (server.child.stdout.as_mut().expect("piped"), String::new());
        BufReader::new(out).read_line(&mut line).expect("it prints where it listens");
        parse(&line)["listening"].as_str().expect("an address").clone_into(&mut server.url);
        server
    }

    fn run(&self, args: &[&str]) -> Ran {
        let mut command = program(self.root);
        Ran::of(command.args(args).args(["--connect", &self.url]).output().expect("it starts"))
    }

    fn sql(&self, text: &str) -> Ran {
        self.run(&["sql", text, "-o", "json"])
    }

    fn check_results(&self, name: &str) {
        for case in expected(name).as_array().expect("a list") {
            let sql = case["sql"].as_str().expect("a query");
            assert_eq!(self.run(&["sql", sql, "-o", "csv"]).ok(), case["csv"], "{sql}");
        }
    }
}

impl Drop for Server<'_> {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

#[test]
fn a_single_node_of_the_first_release_opens_and_answers_before_and_after_its_format_is_raised() {
    let root = unpack("single.tar.gz", "verify.json");
    let server = Server::start(root.path(), "single", &[]);
    server.check_results("expected.json");
    server.sql(SET_POLICY).ok();
    drop(server);
    let server = Server::start(root.path(), "single", &[]);
    server.check_results("expected.json");
    assert_eq!(server.run(&["verify", "-o", "json"]).json()["damage"], json!([]));
}

#[test]
fn a_cluster_of_the_first_release_takes_newer_commands_once_every_member_has_reported() {
    let root = unpack("cluster.tar.gz", "verify-cluster.json");
    // The membership in the sample has these addresses.
    let peer = |node: u8| format!("127.0.0.1:2590{node}");
    let start = |node| Server::start(root.path(), &format!("node{node}"), &["--peer", &peer(node)]);
    let mut servers = vec![start(1), start(2)];
    servers[0].sql("CREATE TABLE during_upgrade (n DOUBLE)").ok();
    for server in &servers {
        let refused = server.sql(SET_POLICY).error(1)["message"].to_string();
        assert!(
            refused.contains("needs cluster format 8") && refused.contains("nodes: 3)"),
            "{refused}"
        );
    }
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
    servers.push(start(3));
    let raised = "SELECT count(*) AS n FROM system.jobs WHERE progress = 'cluster format 14'";
    while servers[0].sql(raised).json()["rows"] != json!([{"n": 1}]) {}
    servers[2].sql(SET_POLICY).ok();
    servers[2].check_results("expected-cluster.json");
    let older =
        JoinRequest { protocol: 1, address: "127.0.0.1:1".to_owned(), ..JoinRequest::default() };
    let refused = tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", peer(1)));
        let mut door = DoorClient::new(channel.expect("an address").connect_lazy());
        door.join(older).await.expect_err("it reports no format")
    });
    assert!(refused.message().contains("upgrade its binary"), "{refused}");
}
