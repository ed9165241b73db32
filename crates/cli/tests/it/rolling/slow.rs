//! A rolling upgrade from the first release, under load. Both versions lead a mixed cluster.

use std::path::PathBuf;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use alluvium_client::{MemberChange, WriteOptions};
use serde_json::json;

use super::{Cluster, more_writes};
use crate::support::{Ran, program};

const SET_POLICY: &str = "ALTER TABLE accounts SET (retention = '1 day')";

impl Cluster {
    fn run(&self, member: usize, args: &[&str]) -> Ran {
        let mut command = program(self.root.path());
        command.args(args).args(["-o", "json", "--connect", &self.members[member].url()]);
        Ran::of(tokio::task::block_in_place(|| command.output()).expect("it starts"))
    }

    /// Changes rows through each member, and makes every member write and compact files.
    async fn exercise(&self, written: &AtomicI64, round: usize) {
        more_writes(written).await;
        let statements = [
            format!("INSERT INTO accounts VALUES ({round}, 0.5, 'kept'), (-1, 1.5, 'deleted')"),
            format!("UPDATE accounts SET balance = balance + 1 WHERE id = {round}"),
            "DELETE FROM accounts WHERE id = -1".to_owned(),
        ];
        for (member, statement) in statements.iter().enumerate() {
            self.run(member, &["sql", statement]).ok();
        }
        for table in ["t", "accounts"] {
            self.operator.seal(table, WriteOptions::default()).await.expect("seals");
            self.operator.compact(table, WriteOptions::default()).await.expect("compacts");
        }
        let query = "SELECT count(*) AS n, min(balance) AS low, max(balance) AS high FROM accounts";
        for member in 0..self.members.len() {
            let found = self.run(member, &["sql", query]).json()["rows"].clone();
            assert_eq!(found, json!([{"n": round, "low": 1.5, "high": 1.5}]), "member {member}");
        }
    }

    async fn lead_by(&self, member: u64) {
        let transfer = MemberChange::TransferLeader(member + 1);
        self.operator.change_members(transfer, None).await.expect("transfers the leadership");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_from_the_first_release_under_load_fails_no_call() {
    let released = std::env::var_os("ALLUVIUM_RELEASED_BINARY").expect("run `cargo xtask nextest`");
    let mut cluster = Cluster::start(&PathBuf::from(released)).await;
    let create = "CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance DOUBLE, note TEXT)";
    cluster.run(0, &["sql", create]).ok();
    let upgrade = async |cluster: &mut Cluster, written: &AtomicI64| {
        cluster.exercise(written, 1).await;
        cluster.restart(1).await;
        cluster.exercise(written, 2).await;
        cluster.lead_by(1).await;
        cluster.exercise(written, 3).await;
        cluster.restart(0).await;
        let refused = cluster.run(1, &["sql", SET_POLICY]).error(1)["message"].to_string();
        assert!(refused.contains("needs cluster format 8"), "{refused}");
        while !cluster.run(1, &["status"]).ok().contains("format_mismatch") {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.lead_by(2).await;
        cluster.exercise(written, 4).await;
        cluster.restart(2).await;
        while cluster.run(0, &["status"]).json()["cluster_format"] != 14 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.run(0, &["sql", SET_POLICY]).ok();
        cluster.exercise(written, 5).await;
    };
    cluster.under_load(upgrade).await;
    cluster.check_statuses().await;
    for member in 0..cluster.members.len() {
        assert_eq!(cluster.run(member, &["verify"]).json()["damage"], json!([]));
        assert!(cluster.run(member, &["status"]).json()["quarantine"].is_null());
    }
}
