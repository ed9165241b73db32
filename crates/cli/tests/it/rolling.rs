//! Every server of a cluster is restarted in turn while programs write and read: none of their calls fails.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use alluvium_client::{Client, Options, QueryOptions, RegisterOptions, Rows, WriteOptions};
use alluvium_stdx::loopback::free_address;
use arrow::array::{AsArray as _, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Int64Type, Schema};
use futures::future::{join, join_all};
use tokio::sync::watch;

use crate::cluster::send;
use crate::support::{parse, program_at};

mod slow;

const CURRENT: &str = env!("CARGO_BIN_EXE_alluvium");
const SERVERS: usize = 3;
const WRITERS: i64 = 12;
/// Writes between two restarts.
const WRITES: i64 = 60;

/// A server that keeps its ports over restarts.
struct Member {
    listen: String,
    peer: String,
    binary: PathBuf,
    child: Option<Child>,
}

impl Member {
    fn new(binary: &Path) -> Self {
        let address = || free_address().to_string();
        Self { listen: address(), peer: address(), binary: binary.to_owned(), child: None }
    }

    fn start(&mut self, root: &Path, number: usize, join: Option<&str>) {
        let mut command = program_at(&self.binary, root);
        command.args(["serve", "--data-dir"]).arg(root.join(format!("node-{number}")));
        command.args(["--listen", &self.listen, "--peer", &self.peer]);
        if let Some(member) = join {
            command.args(["--join", member]);
        }
        let path = root.join(format!("node-{number}.log"));
        let log = std::fs::File::options().create(true).append(true).open(&path).expect("opens");
        let mut child = command.stdout(Stdio::piped()).stderr(log).spawn().expect("it starts");
        let mut line = String::new();
        let out = child.stdout.as_mut().expect("piped");
        BufReader::new(out).read_line(&mut line).expect("it prints where it listens");
        if line.is_empty() {
            let (ended, log) = (child.wait(), std::fs::read_to_string(&path).expect("kept"));
            panic!("it ended before it listened, {ended:?}:\n{log}");
        }
        assert_eq!(parse(&line)["listening"], self.url());
        self.child = Some(child);
    }

    fn url(&self) -> String {
        format!("http://{}", self.listen)
    }

    /// Asks it to end, as an operator would, and waits until it has.
    fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        send("-TERM", &child.id().to_string());
        let ended = child.wait().expect("it ends");
        assert!(ended.success(), "it ended with {ended}");
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            drop(child.kill());
            drop(child.wait());
        }
    }
}

fn rows(value: i64) -> RecordBatch {
    let schema = Schema::new(vec![Field::new("n", DataType::Int64, false)]);
    let values = Int64Array::from(vec![value]);
    RecordBatch::try_new(Arc::new(schema), vec![Arc::new(values)]).expect("fits")
}

async fn total(client: &Client) -> (i64, i64) {
    let text = "SELECT count(*), count(DISTINCT n) FROM t";
    let answer = client.query_all(text, QueryOptions::default()).await.expect("answered");
    let number =
        |column: usize| answer.batches[0].column(column).as_primitive::<Int64Type>().value(0);
    (number(0), number(1))
}

/// Waits until all are there, have a vote and have what the others have.
async fn whole(client: &Client) {
    loop {
        let statuses = client.statuses().await;
        let votes = client.members().await.unwrap_or_default();
        let is_whole = statuses.iter().all(|(_, status)| {
            status.as_ref().is_ok_and(|status| status.leader.is_some() && status.files_missing == 0)
        });
        if is_whole && votes.iter().filter(|member| member.votes).count() == SERVERS {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The progress of the writers, and the means to pause them and the reader.
struct Load {
    written: AtomicI64,
    /// No request starts while `written` is at or above it.
    limit: watch::Sender<i64>,
    is_done: AtomicBool,
}

impl Load {
    fn new() -> Self {
        let limit = watch::Sender::new(i64::MAX);
        Self { written: AtomicI64::new(0), limit, is_done: AtomicBool::new(false) }
    }

    fn written(&self) -> i64 {
        self.written.load(Ordering::SeqCst)
    }

    /// Waits until another request may start. Returns false when the script has ended.
    async fn admit(&self) -> bool {
        let mut limit = self.limit.subscribe();
        limit.wait_for(|limit| self.written() < *limit).await.expect("the sender is alive");
        !self.is_done.load(Ordering::SeqCst)
    }

    async fn more_writes(&self) {
        let after = self.written() + WRITES;
        while self.written() < after {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Runs `step` under full load. With `writes`, the load pauses after that many appends until
    /// the step has ended.
    async fn limit_during<T>(&self, writes: Option<i64>, step: impl Future<Output = T>) -> T {
        self.limit.send_replace(writes.map_or(i64::MAX, |writes| self.written() + writes));
        let output = step.await;
        self.limit.send_replace(i64::MAX);
        output
    }
}

/// Three servers with an empty table `t`.
struct Cluster {
    members: Vec<Member>,
    operator: Client,
    root: tempfile::TempDir,
}

impl Cluster {
    async fn start(binary: &Path) -> Self {
        let root = tempfile::tempdir().expect("temporary directory");
        let mut members: Vec<Member> = (0..SERVERS).map(|_| Member::new(binary)).collect();
        let first = members[0].peer.clone();
        for (number, member) in members.iter_mut().enumerate() {
            member.start(root.path(), number, (number > 0).then_some(first.as_str()));
        }
        let operator = connect(&members, "operator");
        whole(&operator).await;
        let schema = alluvium_client::from_arrow(rows(0).schema().as_ref(), &[]).expect("legal");
        let (kept, options) = (RegisterOptions::default(), WriteOptions::default());
        operator.register("t", &schema, kept, options).await.expect("registers");
        Self { members, operator, root }
    }

    /// Restarts a member with the current binary, and waits until it has caught up.
    async fn restart(&mut self, number: usize) {
        let member = &mut self.members[number];
        tokio::task::block_in_place(|| {
            member.stop();
            member.binary = CURRENT.into();
            member.start(self.root.path(), number, None);
        });
        whole(&self.operator).await;
    }

    /// Runs `script` while [`WRITERS`] writers append to `t`, and one client reads it. Then checks
    /// the rows. The writers share two clients, so that their appends are pipelined.
    async fn under_load(&mut self, script: impl AsyncFnOnce(&mut Self, &Load)) {
        let load = &Load::new();
        let clients = [(); 2].map(|()| connect(&self.members, "writer"));
        let writers =
            (1..=WRITERS).zip(clients.iter().cycle()).map(|(writer, client)| async move {
                let mut count = 0;
                while load.admit().await {
                    let kept = Rows::kept(&[rows(writer * 1_000_000 + count)]).expect("fits");
                    let appended = client.append("t", kept, WriteOptions::default()).await;
                    appended.expect("no call fails for good, and none is left in doubt");
                    count += 1;
                    load.written.fetch_add(1, Ordering::SeqCst);
                }
            });
        let (writers, client) = (join_all(writers), connect(&self.members, "reader"));
        let reader = async {
            let mut last = 0;
            while load.admit().await {
                let before = load.written();
                let (count, distinct) = total(&client).await;
                assert_eq!(count, distinct, "a row is there twice");
                assert!(before <= count && last <= count, "{count} rows after {before}, {last}");
                last = count;
            }
        };
        let scripted = async {
            script(self, load).await;
            load.is_done.store(true, Ordering::SeqCst);
        };
        join(join(writers, reader), scripted).await;
        let count = load.written();
        assert!(count >= WRITES * 3);
        assert_eq!(total(&self.operator).await, (count, count));
    }

    async fn check_statuses(&self) {
        let mut digests = Vec::new();
        for (url, status) in self.operator.statuses().await {
            let status = status.expect("it is there");
            digests.push((status.applied, status.digest));
            assert!(!url.is_empty() && status.job_errors.is_empty(), "{:?}", status.job_errors);
        }
        if digests.iter().all(|digest| digest.0 == digests[0].0) {
            assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
        }
    }
}

fn connect(members: &[Member], name: &str) -> Client {
    let urls: Vec<String> = members.iter().map(Member::url).collect();
    Client::connect(&urls, Options::named(name)).expect("addresses")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_under_load_fails_no_call_of_a_client() {
    let mut cluster = Cluster::start(Path::new(CURRENT)).await;
    let roll = async |cluster: &mut Cluster, load: &Load| {
        for number in 0..SERVERS {
            load.more_writes().await;
            cluster.restart(number).await;
        }
    };
    cluster.under_load(roll).await;
    cluster.check_statuses().await;
}
