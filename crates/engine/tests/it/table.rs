//! A node with one table `t (id BIGINT PRIMARY KEY, text TEXT)`, for tests of loads and maintenance.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Caller, Config, Node, SqlOptions};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, StringArray};
use arrow::datatypes::Int64Type;
use tempfile::TempDir;

pub(crate) const MIB: u64 = 1024 * 1024;

pub(crate) struct Lake {
    pub(crate) node: Node,
    pub(crate) root: TempDir,
}

impl Lake {
    pub(crate) fn config(root: &TempDir) -> Config {
        Config { segment_bytes: 8 * MIB, log_bytes_max: 32 * MIB, ..Config::single(root.path()) }
    }

    pub(crate) async fn open() -> Self {
        let root = tempfile::tempdir().expect("temporary directory");
        let lake = Self { node: Node::open(Self::config(&root)).await.expect("opens"), root };
        lake.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, text TEXT)").await;
        lake
    }

    pub(crate) async fn restart(self) -> Self {
        self.node.shutdown().await.expect("stops");
        Self { node: Node::open(Self::config(&self.root)).await.expect("opens"), root: self.root }
    }

    pub(crate) async fn close(self) {
        assert_eq!(self.node.verify().await.expect("verifies").damage, Vec::<String>::new());
        self.node.shutdown().await.expect("stops");
    }

    pub(crate) async fn execute(&self, text: &str) {
        self.node.execute(&caller(), text).await.expect(text);
    }

    pub(crate) async fn number(&self, text: &str) -> i64 {
        let answer = self.node.sql(text, SqlOptions::default()).await.expect(text);
        answer.collect().await.expect(text)[0].column(0).as_primitive::<Int64Type>().value(0)
    }

    /// Counts the rows of `system.files` that match.
    pub(crate) async fn files(&self, condition: &str) -> i64 {
        self.number(&format!("SELECT count(*) FROM system.files WHERE {condition}")).await
    }

    /// Waits until a query returns a number. The test runner's timeout ends a wait in vain.
    pub(crate) async fn until(&self, text: &str, expected: i64) {
        while self.number(text).await != expected {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

pub(crate) fn caller() -> Caller {
    Caller::named("test")
}

/// Returns rows of `t` whose texts have `text_bytes` each.
pub(crate) fn rows(ids: Range<i64>, text_bytes: usize) -> RecordBatch {
    let texts = ids.clone().map(|id| format!("{id:08}{}", "x".repeat(text_bytes)));
    let texts: ArrayRef = Arc::new(StringArray::from_iter_values(texts));
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(ids));
    RecordBatch::try_from_iter([("id", ids), ("text", texts)]).expect("two columns")
}
