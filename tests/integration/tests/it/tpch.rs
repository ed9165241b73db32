//! TPC-H: each of its questions, asked of three nodes in turn, has the answer that DuckDB gives.

use crate::cluster::Three;
use crate::outsiders::{file, python, run};
use crate::server::with_ports;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_questions_of_tpch_are_answered_by_three_nodes_as_by_duckdb() {
    let three = start().await;
    compare(&three).await;
    three.stop().await;
}

mod slow {
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn tpch_gives_the_results_of_duckdb_with_distribution_forced() {
        let three = super::start().await;
        three.force_distribution();
        super::compare(&three).await;
        assert!(22 <= three.distributed("coordinated"));
        assert_eq!(three.distributed("retried"), 0);
        three.stop().await;
    }
}

async fn start() -> Three {
    Three::start_with(|mut config| {
        (config.segment_bytes, config.log_bytes_max) = (64 * 1024 * 1024, 1024 * 1024 * 1024);
        config
    })
    .await
}

async fn compare(three: &Three) {
    with_ports(&three.nodes, false, async |addresses| {
        let ports = addresses.iter().map(|address| address.port().to_string());
        let arguments: Vec<String> = [file("tpch.py")].into_iter().chain(ports).collect();
        let told = run(&python(), &arguments).await;
        assert!(told.ends_with("all is well\n"), "{told}");
    })
    .await;
}
