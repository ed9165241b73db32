//! A rolling upgrade from each release, under load. Both versions lead a mixed cluster.

use alluvium_types::codec::FORMAT_VERSION;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_client::{MemberChange, WriteOptions};
use serde_json::json;

use super::{CURRENT, Cluster, Load, SERVERS, WRITERS, whole};
use crate::support::{Ran, program};

/// The appends that run beside each seal or compaction while [`Release::starves_file_jobs`] applies.
const WRITES_PER_FILE_JOB: i64 = 20 * WRITERS;

/// A release that an upgrade starts from.
struct Release {
    commit: &'static str,
    /// The cluster format while a member runs this release.
    format: u64,
    /// Whether it writes data files at nice 19 (ADR 0046). Writers that never pause keep every CPU
    /// of a small machine busy, and such a thread then gets about 1% of one. Each seal would also
    /// have to write all that was appended while the previous one waited, until one times out.
    starves_file_jobs: bool,
    /// Runs once, before the first member is upgraded.
    setup: Option<&'static str>,
    /// Uses the features of this release in each round, beyond those of the first release.
    use_features: fn(&Cluster, usize),
    /// A command that this release cannot apply, and the format that it needs.
    newer: (&'static [&'static str], u64),
}

impl Release {
    fn binary(&self) -> PathBuf {
        let kept = std::env::var_os("ALLUVIUM_RELEASED_BINARIES");
        let kept = kept.expect("run `cargo xtask nextest`");
        Path::new(&kept).join(format!("alluvium-{}-debug", self.commit))
    }
}

impl Cluster {
    fn run(&self, member: usize, args: &[&str]) -> Ran {
        let mut command = program(self.root.path());
        command.args(args).args(["-o", "json", "--connect", &self.members[member].url()]);
        Ran::of(tokio::task::block_in_place(|| command.output()).expect("it starts"))
    }

    /// Changes rows through each member, and makes every member write and compact files.
    async fn exercise(&self, from: &Release, load: &Load, round: usize) {
        load.more_writes().await;
        let statements = [
            format!("INSERT INTO accounts VALUES ({round}, 0.5, 'kept'), (-1, 1.5, 'deleted')"),
            format!("UPDATE accounts SET balance = balance + 1 WHERE id = {round}"),
            "DELETE FROM accounts WHERE id = -1".to_owned(),
        ];
        for (member, statement) in statements.iter().enumerate() {
            self.run(member, &["sql", statement]).ok();
        }
        (from.use_features)(self, round);
        let is_upgraded = self.members.iter().all(|member| member.binary == Path::new(CURRENT));
        let writes = (from.starves_file_jobs && !is_upgraded).then_some(WRITES_PER_FILE_JOB);
        for table in ["t", "accounts"] {
            let seal = self.operator.seal(table, WriteOptions::default());
            load.limit_during(writes, seal).await.expect("seals");
            let compact = self.operator.compact(table, WriteOptions::default());
            load.limit_during(writes, compact).await.expect("compacts");
        }
        // A majority has the files by now. The third member may still be writing them.
        load.limit_during(writes, whole(&self.operator)).await;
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

/// Uses schemas, enforced keys, defaults, JSON, vectors, renames, clones, `UNDROP`, views over
/// queries and branches. The member that takes each step changes with the round.
fn use_features_of_format_13(cluster: &Cluster, round: usize) {
    let (orders, copy) = (format!("sales.orders_{round}"), format!("copy_{round}"));
    let (view, branch) = (format!("joined_{round}"), format!("change_{round}"));
    let create = format!(
        r#"CREATE TABLE sales.staged (id INT PRIMARY KEY ENFORCED, doc JSONB,
            note TEXT DEFAULT 'none', e vector(2)) WITH (lance = 'on');
        INSERT INTO sales.staged (id, doc, e)
            VALUES (1, '{{"n": 1}}', '[1,0]'), (2, '{{"n": 2}}', '[0,1]');
        ALTER TABLE sales.staged RENAME TO orders_{round}"#
    );
    let clone = format!(
        "CREATE TABLE {copy} CLONE {orders}; DELETE FROM {orders} WHERE id = 1; DROP TABLE {copy}"
    );
    let undrop = format!(
        "UNDROP TABLE {copy}; CREATE VIEW {view} AS
        SELECT id, c.note, o.doc ->> 'n' AS n FROM {copy} c LEFT JOIN {orders} o USING (id)"
    );
    let update = format!("UPDATE {copy} SET note = 'merged' WHERE id = 2");
    let steps: [&[&str]; 6] = [
        &["sql", &create],
        &["sql", &clone],
        &["sql", &undrop],
        &["sql", &format!("CREATE BRANCH {branch}")],
        &["sql", &update, "--branch", &branch],
        &["sql", &format!("MERGE BRANCH {branch}")],
    ];
    for (step, args) in steps.into_iter().enumerate() {
        cluster.run((round + step) % SERVERS, args).ok();
    }
    load_with_rejects(cluster, round);
    let duplicate = format!("INSERT INTO {orders} (id) VALUES (2)");
    let query = format!("SELECT * FROM {view} ORDER BY id");
    let rows = json!([{"id": 1, "note": "none", "n": null}, {"id": 2, "note": "merged", "n": "2"}]);
    for member in 0..SERVERS {
        assert_eq!(cluster.run(member, &["sql", &duplicate]).error(1)["kind"], "CONFLICT");
        assert_eq!(cluster.run(member, &["sql", &query]).json()["rows"], rows, "member {member}");
    }
}

/// Also uses constraints, sequences and changes of a type and a key.
fn use_features_of_format_14(cluster: &Cluster, round: usize) {
    use_features_of_format_13(cluster, round);
    let table = format!("sales.lines_{round}");
    let steps = [
        format!("CREATE TABLE {table} (id SERIAL, n INT CHECK (0 < n), code TEXT UNIQUE)"),
        format!("INSERT INTO {table} (n, code) VALUES (1, 'a'), (2, 'b')"),
        format!("ALTER TABLE {table} ADD PRIMARY KEY (id)"),
        format!("ALTER TABLE {table} ALTER n TYPE BIGINT USING n * 10"),
        format!("DELETE FROM {table} WHERE id = 1"),
    ];
    for (step, statement) in steps.iter().enumerate() {
        cluster.run((round + step) % SERVERS, &["sql", statement]).ok();
    }
    let query = format!("SELECT * FROM {table}");
    for member in 0..SERVERS {
        for (values, word) in [("(0, 'c')", "check"), ("(1, 'b')", "unique")] {
            let insert = format!("INSERT INTO {table} (n, code) VALUES {values}");
            let refused = cluster.run(member, &["sql", &insert]);
            assert!(refused.code != Some(0) && refused.err.contains(word), "{}", refused.err);
        }
        let rows = cluster.run(member, &["sql", &query]).json()["rows"].clone();
        assert_eq!(rows, json!([{"id": 2, "n": 20, "code": "b"}]), "member {member}");
    }
}

/// The member is first an older one, then a newer one in an older cluster.
fn load_with_rejects(cluster: &Cluster, round: usize) {
    let (file, table) = (cluster.root.path().join("rows.csv"), format!("loaded_{round}"));
    File::create(&file).and_then(|mut it| it.write_all(b"id\n1\n300\n")).expect("writes");
    let load =
        ["load", &table, file.to_str().expect("UTF-8"), "--column", "id:int8", "--rejects", "bad"];
    let loaded = cluster.run(1, &load).json();
    assert_eq!([&loaded["rows"], &loaded["rejected"]], [1, 1]);
    let rejected = cluster.run(1, &["sql", "SELECT count(*) AS n FROM bad"]).json();
    assert_eq!(rejected["rows"], json!([{"n": round}]));
}

async fn check_upgrade(from: &Release) {
    let mut cluster = Cluster::start(&from.binary()).await;
    let create = "CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance DOUBLE, note TEXT)";
    cluster.run(0, &["sql", create]).ok();
    if let Some(setup) = from.setup {
        cluster.run(0, &["sql", setup]).ok();
    }
    let upgrade = async |cluster: &mut Cluster, load: &Load| {
        cluster.exercise(from, load, 1).await;
        cluster.restart(1).await;
        cluster.exercise(from, load, 2).await;
        cluster.lead_by(1).await;
        cluster.exercise(from, load, 3).await;
        cluster.restart(0).await;
        // An upgraded member leads, and only the last one holds the format back.
        let (newer, format) = from.newer;
        let refused = cluster.run(1, newer).error(1)["message"].to_string();
        assert!(refused.contains(&format!("needs cluster format {format}")), "{refused}");
        while !cluster.run(1, &["status"]).ok().contains("format_mismatch") {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.lead_by(2).await;
        cluster.exercise(from, load, 4).await;
        assert_eq!(cluster.run(0, &["status"]).json()["cluster_format"], from.format);
        cluster.restart(2).await;
        while cluster.run(0, &["status"]).json()["cluster_format"] != FORMAT_VERSION {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.run(0, newer).ok();
        cluster.exercise(from, load, 5).await;
    };
    cluster.under_load(upgrade).await;
    cluster.check_statuses().await;
    for member in 0..cluster.members.len() {
        assert_eq!(cluster.run(member, &["verify"]).json()["damage"], json!([]));
        assert!(cluster.run(member, &["status"]).json()["quarantine"].is_null());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_from_the_first_release_under_load_fails_no_call() {
    check_upgrade(&Release {
        commit: "63615a1",
        format: 7,
        starves_file_jobs: true,
        setup: None,
        use_features: |_, _| {},
        newer: (&["sql", "ALTER TABLE accounts SET (retention = '1 day')"], 8),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_from_the_second_release_under_load_fails_no_call() {
    check_upgrade(&Release {
        commit: "356b83f5",
        format: 13,
        starves_file_jobs: false,
        setup: Some("CREATE SCHEMA sales; CREATE BRANCH draft"),
        use_features: use_features_of_format_13,
        newer: (&["sql", "CREATE SCHEMA on_branch", "--branch", "draft"], 14),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_from_the_third_release_under_load_fails_no_call() {
    check_upgrade(&Release {
        commit: "9db9ac46",
        format: 14,
        starves_file_jobs: false,
        setup: Some(
            "CREATE SCHEMA sales; CREATE TABLE sales.items (id INT); \
             CREATE INDEX ids ON accounts (id); CREATE INDEX items ON sales.items (id)",
        ),
        use_features: use_features_of_format_14,
        newer: (&["sql", "CREATE INDEX ids ON sales.items (id)"], 15),
    })
    .await;
}
