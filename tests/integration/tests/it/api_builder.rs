//! `Config::builder` and the constructors of `PeerConfig`.

use std::net::SocketAddr;
use std::time::Duration;

use alluvium_engine::{Config, ConfigBuilder, DeltaLake, Node, PeerConfig};

fn address(text: &str) -> SocketAddr {
    text.parse().expect("a socket address")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_joins_a_bootstrapped_cluster() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let open = |name: &str, peer| {
        let config = Config::builder(directory.path().join(name)).peer(peer).build();
        Node::open(config.expect("valid settings"))
    };
    let listen = address("127.0.0.1:0");
    let first = open("first", PeerConfig::bootstrap(listen)).await.expect("it bootstraps");
    first.open_session("first", None).await.expect("it leads");
    let peer = PeerConfig::learner(listen, first.peer_address());
    let replica = open("replica", peer).await.expect("it joins");
    replica.open_session("replica", None).await.expect("it forwards a write");

    let members = first.members();
    let roles: Vec<_> = members.iter().map(|member| (member.node, member.votes)).collect();
    assert_eq!(roles, [(first.node_id(), true), (replica.node_id(), false)]);
    replica.shutdown().await.expect("the replica stops");
    first.shutdown().await.expect("the first member stops");
}

#[test]
fn settings_reach_the_configuration() {
    let peer = PeerConfig::join(address("0.0.0.0:7182"), ["a:7172", "[::1]:7172"]);
    let builder = Config::builder("lake").peer(peer.with_advertise("b:7182").allow_insecure());
    let builder = builder.node_id(7).row_limit(10).delta_lake(DeltaLake::Vectors);
    let config = builder.build().expect("valid settings");
    assert_eq!((config.node_id, config.row_limit), (Some(7), Some(10)));
    assert_eq!(config.delta_lake, DeltaLake::Vectors);
    assert_eq!(config.heartbeat, Config::single("lake").heartbeat);
    let peer = config.peer.expect("a member");
    assert_eq!(peer.join, ["a:7172", "[::1]:7172"]);
    assert_eq!(peer.advertise.as_deref(), Some("b:7182"));
    assert_eq!((peer.found, peer.learner, peer.insecure), (false, false, true));
}

#[test]
fn an_invalid_setting_is_named_with_its_value_and_limit() {
    let check = |builder: ConfigBuilder, setting: &str, value: &str, advice: &str| {
        let error = builder.build().expect_err("an invalid setting");
        assert_eq!(error.setting(), setting);
        let text = error.to_string();
        assert!(text.starts_with(&format!("invalid value {value} for {setting}: ")), "{text}");
        assert!(text.contains(advice), "{text}");
    };
    let single = || Config::builder("lake");
    check(Config::builder(""), "data_dir", "\"\"", "empty");
    check(single().concurrent_queries(0), "concurrent_queries", "0", "at least 1");
    check(single().heartbeat(Duration::ZERO), "heartbeat", "0ns", "at least 1ms");
    check(single().segment_bytes(100_000), "segment_bytes", "100000", "multiple of 4 KiB");

    let listen = address("127.0.0.1:7182");
    let member = |peer| single().peer(peer);
    let first = |text| member(PeerConfig::bootstrap(address(text)));
    check(first("127.0.0.1:0").segment_bytes(65_536), "segment_bytes", "65536", "16 MiB");
    check(member(PeerConfig::join(listen, None::<String>)), "peer.join", "[]", "bootstrap");
    check(member(PeerConfig::join(listen, ["a"])), "peer.join", "\"a\"", "HOST:PORT");
    let url = PeerConfig::bootstrap(listen).with_advertise("http://a:1");
    check(member(url), "peer.advertise", "\"http://a:1\"", "HOST:PORT");
    check(first("0.0.0.0:7182"), "peer.listen", "0.0.0.0:7182", "with_advertise");
    check(first("192.0.2.1:7182"), "peer.listen", "192.0.2.1:7182", "with_security");
}
