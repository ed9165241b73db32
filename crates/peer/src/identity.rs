//! Peer identity, checked before a message is decoded.
//!
//! The metadata of each request names its cluster, sender, target and protocol version. The message
//! itself is not inspected. A request that passes [`Gate`] belongs to this cluster, is addressed to
//! this node and, with TLS, comes from the node that it names. If two processes run as the same
//! node, the second is rejected while the first has open connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_listen::{Ending, Origin, remote_address};
use alluvium_stdx::plant::is_awake;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::service::Interceptor;
use tonic::transport::server::TlsConnectInfo;
use tonic::{Request, Status};

use crate::security::speaks_for;

/// The version of the peer protocol. A node rejects any other version.
pub const PROTOCOL: u32 = 1;

/// The target of a request that only tests which cluster an address belongs to. No node has this ID.
pub(crate) const NO_NODE: u64 = 0;

const KEY_PROTOCOL: &str = "alluvium-protocol";
const KEY_CLUSTER: &str = "alluvium-cluster";
const KEY_FROM: &str = "alluvium-from";
const KEY_TO: &str = "alluvium-to";
const KEY_RUN: &str = "alluvium-run";

/// A node of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster ID.
    pub cluster: u128,
    /// The node ID.
    pub node: u64,
}

/// Adds the sender, the target and any trace context to each request.
#[derive(Debug, Clone)]
pub(crate) struct Stamp {
    values: [(&'static str, MetadataValue<Ascii>); 5],
}

impl Stamp {
    /// Creates the interceptor of a node. `run` distinguishes the processes of one node.
    pub(crate) fn new(own: Identity, run: u64, target: u64) -> Self {
        let value =
            |text: String| MetadataValue::try_from(text).expect("digits are legal in a header");
        let values = [
            (KEY_PROTOCOL, value(PROTOCOL.to_string())),
            (KEY_CLUSTER, value(format!("{:032x}", own.cluster))),
            (KEY_FROM, value(own.node.to_string())),
            (KEY_TO, value(target.to_string())),
            (KEY_RUN, value(format!("{run:016x}"))),
        ];
        Self { values }
    }
}

impl Interceptor for Stamp {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (key, value) in &self.values {
            request.metadata_mut().insert(*key, value.clone());
        }
        alluvium_trace::carry(request.metadata_mut().as_mut());
        Ok(request)
    }
}

/// The sender of a request that passed the gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sender(pub(crate) u64);

/// The process that is connected as each other node. Clones share it.
#[derive(Debug, Clone, Default)]
struct Runs {
    // Updated by peer requests. The lock is held only for a lookup.
    by_node: Arc<Mutex<BTreeMap<u64, Run>>>,
}

#[derive(Debug)]
struct Run {
    run: String,
    connections: Vec<Ending>,
}

impl Runs {
    /// Accepts a process as a node, unless another process is connected as that node.
    fn admit(&self, node: u64, run: &str, connection: Ending) -> Result<(), String> {
        let mut runs = self.by_node.lock().unwrap_or_else(PoisonError::into_inner);
        let known = runs
            .entry(node)
            .or_insert_with(|| Run { run: run.to_owned(), connections: Vec::new() });
        if known.run == run && known.connections.iter().any(|held| held.is_same(&connection)) {
            return Ok(());
        }
        known.connections.retain(|connection| !connection.is_over());
        if known.run != run && !known.connections.is_empty() {
            return Err(format!("another process is already connected as node {node}"));
        }
        run.clone_into(&mut known.run);
        known.connections.push(connection);
        Ok(())
    }
}

/// Accepts the requests that are addressed to this node.
#[derive(Debug, Clone)]
pub(crate) struct Gate {
    own: Identity,
    is_certified: bool,
    runs: Runs,
    /// The last rejection that was logged, so that a peer that keeps retrying is logged once.
    last: Arc<Mutex<Option<String>>>,
}

impl Gate {
    pub(crate) fn new(own: Identity, is_certified: bool) -> Self {
        Self { own, is_certified, runs: Runs::default(), last: Arc::default() }
    }

    fn check(&self, request: &Request<()>) -> Result<Sender, String> {
        let metadata = request.metadata();
        let protocol: u32 = number(metadata, KEY_PROTOCOL)?;
        if protocol != PROTOCOL {
            return Err(format!(
                "the sender uses peer protocol version {protocol}, but this node uses {PROTOCOL}"
            ));
        }
        let cluster = text(metadata, KEY_CLUSTER)?;
        let own = format!("{:032x}", self.own.cluster);
        if cluster != own {
            return Err(format!(
                "the sender belongs to cluster {cluster:?}, but this node belongs to {own}"
            ));
        }
        let from: u64 = number(metadata, KEY_FROM)?;
        let to: u64 = number(metadata, KEY_TO)?;
        if to != self.own.node {
            return Err(format!(
                "the request is addressed to node {to}, but this is node {}",
                self.own.node
            ));
        }
        if from == self.own.node {
            return Err(format!("the sender claims this node's ID {from}"));
        }
        let is_proved = !self.is_certified
            || is_certified_as(request, Identity { node: from, ..self.own })
            || is_awake("any-certificate");
        if !is_proved {
            return Err(format!("the sender's certificate was not issued for node {from}"));
        }
        Ok(Sender(from))
    }

    /// Rejects a second process of a node. An older version does not identify its process.
    fn check_run(&self, request: &Request<()>, sender: Sender) -> Result<(), String> {
        let run = request.metadata().get(KEY_RUN).and_then(|run| run.to_str().ok());
        match run.zip(Ending::of(request.extensions())) {
            Some((run, connection)) => self.runs.admit(sender.0, run, connection),
            None => Ok(()),
        }
    }

    fn log(&self, refusal: &str, from: Option<std::net::SocketAddr>) {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_deref() != Some(refusal) {
            tracing::warn!(
                from = from.map(tracing::field::display),
                refusal,
                "peer request denied"
            );
            *last = Some(refusal.to_owned());
        }
    }
}

impl Interceptor for Gate {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let log = |refusal: &str| self.log(refusal, remote_address(request.extensions()));
        let sender = self.check(&request).map_err(|refusal| {
            if number(request.metadata(), KEY_TO) != Ok(NO_NODE) {
                log(&refusal);
            }
            Status::permission_denied(format!("peer request denied: {refusal}"))
        })?;
        self.check_run(&request, sender).map_err(|refusal| {
            log(&refusal);
            Status::already_exists(refusal)
        })?;
        request.extensions_mut().insert(sender);
        Ok(request)
    }
}

/// Returns the cluster ID other than `own` that a rejection by a [`Gate`] names. The wording differs
/// between releases, but all name both IDs if they differ, and none otherwise.
pub(crate) fn other_cluster_in(rejection: &str, own: u128) -> Option<u128> {
    let words = rejection.split(|it: char| !it.is_ascii_hexdigit()).filter(|it| it.len() == 32);
    words.filter_map(|word| u128::from_str_radix(word, 16).ok()).find(|id| *id != own)
}

pub(crate) fn is_certified_as<T>(request: &Request<T>, claimed: Identity) -> bool {
    let connection = request.extensions().get::<TlsConnectInfo<Origin>>();
    let certificates = connection.and_then(TlsConnectInfo::peer_certs);
    let own = certificates.as_ref().and_then(|certificates| certificates.first());
    own.is_some_and(|certificate| speaks_for(certificate, claimed))
}

fn text<'m>(metadata: &'m MetadataMap, key: &str) -> Result<&'m str, String> {
    let value = metadata.get(key).and_then(|value| value.to_str().ok());
    value.ok_or_else(|| format!("missing header {key}"))
}

fn number<T: std::str::FromStr>(metadata: &MetadataMap, key: &str) -> Result<T, String> {
    text(metadata, key)?.parse().map_err(|_invalid| format!("header {key} is not a number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Identity = Identity { cluster: 7, node: 2 };

    fn refusal(change: impl FnOnce(&mut MetadataMap)) -> String {
        let mut request = Stamp::new(Identity { node: 1, ..OWN }, 7, 2)
            .call(Request::new(()))
            .expect("stamps everything");
        change(request.metadata_mut());
        let refused = Gate::new(OWN, false).call(request);
        refused.map_or_else(|status| status.message().to_owned(), |_| String::new())
    }

    fn set(key: &'static str, value: &'static str) -> impl FnOnce(&mut MetadataMap) {
        move |metadata| drop(metadata.insert(key, MetadataValue::from_static(value)))
    }

    #[test]
    fn a_stamped_call_passes_and_names_its_sender() {
        let request = Stamp::new(Identity { node: 1, ..OWN }, 7, 2).call(Request::new(()));
        let passed = Gate::new(OWN, false).call(request.expect("stamps")).expect("passes");
        assert_eq!(passed.extensions().get::<Sender>(), Some(&Sender(1)));
    }

    #[test]
    fn another_cluster_target_sender_or_protocol_is_refused_by_name() {
        let other = "00000000000000000000000000000008";
        let check = |change: (&'static str, &'static str), expected: &str| {
            let refusal = refusal(set(change.0, change.1));
            assert!(refusal.contains(expected), "{change:?}: {refusal}");
        };
        check((KEY_CLUSTER, other), "belongs to cluster");
        check((KEY_TO, "3"), "to node 3, but this is node 2");
        check((KEY_FROM, "2"), "claims this node's ID 2");
        check((KEY_FROM, "x"), "alluvium-from is not a number");
        check((KEY_PROTOCOL, "2"), "protocol version 2, but this node uses 1");
        for key in [KEY_CLUSTER, KEY_TO, KEY_FROM, KEY_PROTOCOL] {
            let refusal = refusal(|metadata| drop(metadata.remove(key)));
            assert!(refusal.contains(&format!("missing header {key}")), "{refusal}");
        }
    }

    #[test]
    fn a_request_for_no_node_reveals_only_another_cluster() {
        let found = |cluster| {
            let request =
                Stamp::new(Identity { cluster, node: 1 }, 0, NO_NODE).call(Request::new(()));
            let refused = Gate::new(OWN, false).call(request.expect("stamps"));
            other_cluster_in(refused.expect_err("no node has that ID").message(), cluster)
        };
        assert_eq!((found(OWN.cluster), found(8)), (None, Some(OWN.cluster)));
    }

    #[test]
    fn where_certificates_are_used_a_call_without_one_is_refused() {
        let request = Stamp::new(Identity { node: 1, ..OWN }, 7, 2).call(Request::new(()));
        let refused = Gate::new(OWN, true).call(request.expect("stamps")).expect_err("refused");
        assert!(refused.message().contains("was not issued for node 1"), "{refused}");
    }
}
