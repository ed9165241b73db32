//! What nothing names any more is deleted, but not before a day has passed: a node whose clocks the test puts ahead.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alluvium_engine::{Caller, Config, Error, Machine, Node, RealMachine, RegisterOptions};
use alluvium_stdx::{Clock, Prng, durable};
use alluvium_storage::Bucket;
use alluvium_types::{BucketPlace, Credentials, ErrorKind};
use alluvium_wal::Storage;

use crate::cluster::machines::{rows, schema, until};

/// The clocks of the machine, ahead by as much as a test says.
#[derive(Debug)]
struct Ahead {
    real: Arc<dyn Clock>,
    by_ms: AtomicU64,
}

impl Clock for Ahead {
    fn wall_ms(&self) -> u64 {
        self.real.wall_ms() + self.by_ms.load(Ordering::SeqCst)
    }

    fn monotonic_ns(&self) -> u64 {
        self.real.monotonic_ns() + self.by_ms.load(Ordering::SeqCst) * 1_000_000
    }
}

#[derive(Debug)]
struct Later {
    real: RealMachine,
    clock: Arc<Ahead>,
}

impl Machine for Later {
    fn clock(&self) -> Arc<dyn Clock> {
        Arc::<Ahead>::clone(&self.clock)
    }

    fn prng(&self) -> Prng {
        self.real.prng()
    }

    fn log_storage(&self, directory: &Path) -> std::io::Result<Arc<dyn Storage>> {
        self.real.log_storage(directory)
    }

    fn bucket(&self, name: &str, root: &Path) -> Result<Bucket, Error> {
        self.real.bucket(name, root)
    }
}

/// Where the node's own bucket is.
const OWN: &str = "node/buckets";

/// A node with two shared buckets, `cold` and `other`, which are directories.
struct Lake {
    node: Node,
    clock: Arc<Ahead>,
    dir: tempfile::TempDir,
}

impl Lake {
    async fn new() -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let real = RealMachine::default();
        let clock = Arc::new(Ahead { real: real.clock(), by_ms: AtomicU64::new(0) });
        let machine = Arc::new(Later { real, clock: Arc::clone(&clock) });
        let config = Config::single(dir.path().join("node"));
        let node = Node::open(Config { machine, ..config }).await.expect("opens");
        let lake = Self { node, clock, dir };
        for name in ["cold", "other"] {
            std::fs::create_dir(lake.place(name)).expect("mounted");
            let place = BucketPlace {
                url: format!("file://{}", lake.place(name).display()),
                endpoint: None,
                region: None,
                allow_http: false,
                credentials: Credentials::Environment,
            };
            lake.node.put_bucket(&caller(), name, place, false).await.expect("adds it");
        }
        lake
    }

    fn place(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Registers `t` and puts rows into two files of it.
    async fn fill(&self, bucket: &str) {
        let options =
            RegisterOptions { bucket: bucket.to_owned(), ..RegisterOptions::keyed(&["id"]) };
        self.node.register(&caller(), "t", schema(), options).await.expect("new");
        for from in [0, 10] {
            self.node.append(&caller(), "t", vec![rows(from..from + 10)]).await.expect("fits");
            self.node.seal(&caller(), "t").await.expect("seals");
        }
    }

    /// Half a day passes, and the node has something to do.
    async fn wait(&self) {
        self.clock.by_ms.fetch_add(13 * 60 * 60 * 1_000, Ordering::SeqCst);
        self.node.put_blob(&caller(), ("other", "x"), "x".into()).await.expect("puts");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

fn caller() -> Caller {
    Caller::named("test")
}

/// Returns the files below a directory whose path has a part of it, in order.
fn files(dir: &Path, part: &str) -> Vec<PathBuf> {
    let (mut found, mut dirs) = (Vec::new(), vec![dir.to_path_buf()]);
    while let Some(next) = dirs.pop() {
        // Deleted since it was listed, perhaps.
        let Ok(entries) = std::fs::read_dir(&next) else { continue };
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.is_dir() {
                dirs.push(path);
            } else if path.to_string_lossy().contains(part) {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Damages the second of two data files, so that a move copies the first one and fails.
async fn fail_to_move(lake: &Lake, from: &Path, to: &str) {
    let second = files(from, ".parquet").pop().expect("two files");
    let mut bytes = std::fs::read(&second).expect("reads");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    durable::write(&second, &bytes).expect("damaged");
    let failed = lake.node.move_dataset(&caller(), "t", to).await.expect_err("it is damaged");
    assert_eq!(failed.kind(), ErrorKind::Corrupt, "{failed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_a_move_that_failed_are_deleted_from_a_shared_bucket() {
    let lake = Lake::new().await;
    lake.fill("local").await;
    fail_to_move(&lake, &lake.place(OWN), "cold").await;
    let copied = || files(&lake.place("cold"), ".parquet").len();
    assert_eq!(copied(), 1);
    until("the copy is gone", async || {
        lake.wait().await;
        copied() == 0
    })
    .await;
    assert_eq!(files(&lake.place(OWN), ".parquet").len(), 2, "the dataset's own stay");
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_a_move_that_failed_are_deleted_from_the_nodes_own_bucket() {
    let lake = Lake::new().await;
    lake.fill("cold").await;
    fail_to_move(&lake, &lake.place("cold"), "local").await;
    let copied = || files(&lake.place(OWN), ".parquet").len();
    assert_eq!(copied(), 1);
    until("the copy is gone", async || {
        lake.wait().await;
        copied() == 0
    })
    .await;
    assert_eq!(files(&lake.place("cold"), ".parquet").len(), 2, "the dataset's own stay");
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bytes_of_the_last_object_of_a_bucket_are_deleted_too() {
    let lake = Lake::new().await;
    lake.node.put_blob(&caller(), ("cold", "a"), "bytes".into()).await.expect("puts");
    lake.node.drop_blob(&caller(), ("cold", "a")).await.expect("ends it");
    let kept = || files(&lake.place("cold"), "objects").len();
    assert_eq!(kept(), 1, "for a day");
    until("its bytes are gone", async || {
        lake.wait().await;
        kept() == 0
    })
    .await;
    lake.node.shutdown().await.expect("stops");
}
