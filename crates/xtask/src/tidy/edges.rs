//! The allowed crate graph, and the crates that may use each heavy dependency.
//!
//! `EDGES` is in layer order: a crate depends only on crates listed before it.

use super::Violation;
use crate::tree::Tree;

const PREFIX: &str = "alluvium-";

/// Each crate and the crates of ours that it may name, lower layers first.
const EDGES: &[(&str, &[&str])] = &[
    ("xtask", &[]),
    ("stdx", &[]),
    ("trace", &[]),
    ("types", &["stdx"]),
    ("wal", &["stdx"]),
    ("checker", &["stdx"]),
    ("world", &["stdx"]),
    ("state-machine", &["stdx", "types"]),
    ("metastore", &["stdx", "types", "state-machine"]),
    ("storage", &["stdx"]),
    ("raft", &["stdx", "trace", "types", "state-machine", "wal"]),
    ("simulated-runtime", &["stdx"]),
    // The sources of raft, and the simulator's runtime.
    ("simulated-raft", &["simulated-runtime", "stdx", "trace", "types", "state-machine", "wal"]),
    ("simulated-network", &["simulated-raft", "stdx", "state-machine", "types", "wal"]),
    // The sources of storage, materialize and of the engine's jobs, on rows without Arrow.
    ("simulated-rows", &["types"]),
    ("simulated-storage", &["simulated-runtime", "stdx"]),
    (
        "simulated-materialize",
        &["simulated-rows", "simulated-storage", "state-machine", "stdx", "types"],
    ),
    (
        "simulated-services",
        &["simulated-network", "simulated-raft", "simulated-storage", "state-machine", "types"],
    ),
    (
        "simulated-engine",
        &[
            "simulated-materialize",
            "simulated-raft",
            "simulated-rows",
            "simulated-runtime",
            "simulated-services",
            "simulated-storage",
            "state-machine",
            "stdx",
            "trace",
            "types",
            "wal",
        ],
    ),
    (
        "simulation",
        &[
            "simulated-engine",
            "simulated-materialize",
            "simulated-services",
            "simulated-runtime",
            "simulated-raft",
            "simulated-rows",
            "simulated-storage",
            "simulated-network",
            "stdx",
            "types",
            "state-machine",
            "wal",
        ],
    ),
    ("codegen", &[]),
    ("proto", &[]),
    ("messages", &["types", "proto"]),
    ("listen", &["stdx"]),
    ("peer", &["stdx", "trace", "types", "state-machine", "wal", "raft", "proto", "listen"]),
    // The sources of raft, listen and peer, on turmoil.
    ("turmoil-tokio", &["stdx"]),
    ("turmoil-tonic", &[]),
    ("turmoil-raft", &["turmoil-tokio", "stdx", "trace", "types", "state-machine", "wal"]),
    ("turmoil-listen", &["turmoil-tokio", "turmoil-tonic", "stdx"]),
    (
        "turmoil-peer",
        &[
            "turmoil-listen",
            "turmoil-raft",
            "turmoil-tokio",
            "turmoil-tonic",
            "stdx",
            "trace",
            "types",
            "state-machine",
            "proto",
        ],
    ),
    (
        "transport-simulation",
        &["turmoil-peer", "turmoil-raft", "turmoil-tokio", "stdx", "types", "state-machine", "wal"],
    ),
    ("rows", &["stdx", "types"]),
    ("text-search", &[]),
    ("functions", &["stdx", "types", "rows", "text-search"]),
    ("sql", &["types", "rows", "functions"]),
    ("parquet", &["stdx"]),
    ("materialize", &["stdx", "types", "state-machine", "storage", "rows", "parquet"]),
    ("lance", &["stdx", "types", "storage", "rows", "materialize", "text-search"]),
    ("export", &["stdx", "rows", "parquet", "lance"]),
    ("semantics", &["stdx", "types", "functions", "sql", "rows", "state-machine", "materialize"]),
    (
        "scan",
        &[
            "stdx",
            "text-search",
            "types",
            "sql",
            "parquet",
            "rows",
            "state-machine",
            "storage",
            "materialize",
            "semantics",
        ],
    ),
    (
        "relations",
        &[
            "types",
            "functions",
            "sql",
            "parquet",
            "rows",
            "state-machine",
            "storage",
            "materialize",
            "semantics",
            "scan",
        ],
    ),
    (
        "system-tables",
        &[
            "types",
            "sql",
            "rows",
            "state-machine",
            "storage",
            "materialize",
            "semantics",
            "scan",
            "relations",
        ],
    ),
    (
        "query",
        &[
            "stdx",
            "text-search",
            "types",
            "functions",
            "sql",
            "rows",
            "state-machine",
            "storage",
            "materialize",
            "semantics",
            "scan",
            "relations",
            "system-tables",
        ],
    ),
    ("ingest", &["stdx", "types", "rows"]),
    ("import", &["types", "rows", "ingest"]),
    ("client", &["stdx", "types", "rows", "proto", "messages"]),
    (
        "engine",
        &[
            "stdx",
            "trace",
            "types",
            "state-machine",
            "metastore",
            "storage",
            "rows",
            "parquet",
            "materialize",
            "query",
            "text-search",
            "import",
            "raft",
            "peer",
            "wal",
        ],
    ),
    (
        "server",
        &[
            "stdx", "trace", "types", "rows", "parquet", "ingest", "engine", "proto", "messages",
            "listen",
        ],
    ),
    ("postgres", &["stdx", "trace", "types", "listen", "engine", "server"]),
    (
        "cli",
        &[
            "stdx", "trace", "types", "rows", "engine", "proto", "peer", "server", "postgres",
            "ingest", "client", "export", "lance",
        ],
    ),
    (
        "integration",
        &[
            "client",
            "stdx",
            "types",
            "state-machine",
            "metastore",
            "storage",
            "raft",
            "ingest",
            "engine",
            "proto",
            "server",
            "peer",
            "postgres",
        ],
    ),
    ("fault", &["stdx", "types", "wal", "state-machine", "engine"]),
    (
        "bench",
        &["stdx", "types", "wal", "ingest", "engine", "proto", "client", "server", "postgres"],
    ),
    ("jepsen", &["stdx", "proto", "checker", "world"]),
    ("fuzz", &["types", "state-machine", "wal"]),
    ("fuzz-heavy", &["raft", "storage", "rows", "query", "peer", "server", "postgres"]),
];

/// Heavy dependencies and the only crates that may name them.
const OWNERS: &[(&str, &[&str])] = &[
    ("rocksdb", &["metastore"]),
    ("librocksdb", &["metastore"]),
    ("lance", &["lance"]),
    // The benchmarks measure it alone, as the limit of a query.
    ("datafusion", &["query", "system-tables", "relations", "scan", "semantics", "bench"]),
    (
        "tonic",
        &[
            "codegen",
            "proto",
            "listen",
            "peer",
            "client",
            "server",
            "cli",
            "integration",
            "jepsen",
            "bench",
            "turmoil-tonic",
            // The protocol of datafusion-distributed.
            "query",
        ],
    ),
    (
        "openraft",
        &[
            "raft",
            "peer",
            "simulated-runtime",
            "simulated-raft",
            "simulated-network",
            "turmoil-tokio",
            "turmoil-raft",
            "turmoil-peer",
        ],
    ),
    // What is measured is `trace`'s to say; only the program sends it somewhere.
    ("opentelemetry", &["trace", "cli"]),
    ("opentelemetry_sdk", &["cli"]),
    ("tracing-opentelemetry", &["trace", "cli"]),
    ("fuser", &["world"]),
    ("parquet", &["parquet", "ingest", "cli"]),
    // The state machine derives the encoding of its records; only `types::codec` frames and decodes.
    ("bincode", &["types", "state-machine", "sql", "scan", "query"]),
];

/// Crates that never see a column: they move bytes, or decide. Nor do those that the simulator is made of.
const WITHOUT_ARROW: [&str; 8] =
    ["stdx", "types", "state-machine", "wal", "raft", "metastore", "trace", "simulation"];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for member in tree.members() {
        let package = member.package().unwrap_or_default();
        let from = package.strip_prefix(PREFIX).unwrap_or(package);
        let Some((_, allowed)) = EDGES.iter().find(|(name, _)| *name == from) else {
            let message =
                format!("crate `{package}` has no row in tidy/edges.rs: add it to `EDGES`");
            found.push(Violation::new(&member.path, 0, message));
            continue;
        };
        for dependency in &member.dependencies {
            let refusal = match dependency.name.strip_prefix(PREFIX) {
                Some(to) if allowed.contains(&to) => None,
                Some(to) => Some(format!("edge {from} -> {to} is not in tidy/edges.rs")),
                None => foreign(from, &dependency.name),
            };
            found.extend(refusal.map(|why| Violation::new(&member.path, dependency.line, why)));
        }
    }
    found
}

/// Returns why crate `from` may not name the foreign crate `to`.
fn foreign(from: &str, to: &str) -> Option<String> {
    let is_arrow = to == "arrow" || to.starts_with("arrow-");
    if is_arrow && (WITHOUT_ARROW.contains(&from) || from.starts_with("simulated-")) {
        return Some(format!("`{from}` must stay free of Arrow, but depends on `{to}`"));
    }
    let is_family = |owned: &str| {
        to == owned || to.strip_prefix(owned).is_some_and(|rest| rest.starts_with('-'))
    };
    let (owned, owners) = OWNERS.iter().find(|(owned, _)| is_family(owned))?;
    let message = format!("`{to}`: `{owned}` belongs to {}, not to `{from}`", owners.join(", "));
    (!owners.contains(&from)).then_some(message)
}

#[cfg(test)]
mod tests {
    use super::{EDGES, check};
    use crate::tidy::assert_caught;

    fn caught(package: &str, dependency: &str, expected: &[&str]) {
        let manifest = format!(
            "[package]\nname = \"{package}\"\n[dev-dependencies]\n{dependency}.workspace = true\n"
        );
        assert_caught(check, &[("crates/a/Cargo.toml", &manifest)], expected);
    }

    #[test]
    fn an_edge_that_points_up_is_caught() {
        caught("alluvium-types", "alluvium-engine", &["edge types -> engine is not in"]);
        caught("alluvium-types", "alluvium-stdx", &[]);
    }

    #[test]
    fn a_crate_without_a_layer_is_caught() {
        caught("alluvium-common", "bytes", &["has no row in tidy/edges.rs"]);
    }

    #[test]
    fn a_heavy_dependency_outside_its_owner_is_caught() {
        caught("alluvium-engine", "rocksdb", &["`rocksdb` belongs to metastore"]);
        caught("alluvium-engine", "datafusion", &["belongs to query"]);
        caught("alluvium-sql", "datafusion-sql", &["belongs to query"]);
        caught("alluvium-query", "datafusion-common", &[]);
        caught(
            "alluvium-engine",
            "tonic-health",
            &["`tonic` belongs to codegen, proto, listen, peer, client, server, cli"],
        );
        caught("alluvium-wal", "openraft", &["belongs to raft, peer"]);
        caught("alluvium-raft", "openraft", &[]);
    }

    #[test]
    fn arrow_in_a_byte_moving_crate_is_caught() {
        for package in ["stdx", "types", "state-machine", "wal", "raft", "metastore"] {
            let message = format!("`{package}` must stay free of Arrow");
            caught(&format!("alluvium-{package}"), "arrow-array", &[&message]);
        }
        caught("alluvium-query", "arrow", &[]);
    }

    #[test]
    fn every_edge_points_down() {
        for (position, (from, targets)) in EDGES.iter().enumerate() {
            for to in *targets {
                let below = EDGES.iter().take(position).any(|(name, _)| name == to);
                assert!(below, "{from} -> {to}: the target must stand above its user in the list");
            }
        }
    }
}
