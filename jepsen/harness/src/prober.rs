//! The prober of progress and readiness under a half-broken fault.
//!
//! It polls `/readyz` and the status of every member, and sends each of them writes, seals and
//! queries, until the checker accepts a whole window or the settling time has passed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use alluvium_checker::NodeId;
use alluvium_checker::liveness::{
    self, Ability, Expectation, Probes, Readiness, Request, RequestKind, Status, Violation,
};
use alluvium_stdx::{Clock as _, SystemClock};
use alluvium_world::{Impact, World};
use anyhow::{Context as _, bail};
use futures::future::{Either, join_all, join3, select};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::client::{Address, Lake, Reading, Write};
use crate::limits::{
    CALL_DEADLINE, FAULT_WINDOW, PATIENT_DEADLINE, PROBE_PAUSE, READINESS_PAUSE, RECOVERY_WINDOW,
    SEAL_DEADLINE, SEAL_ROWS, STATUS_PAUSE,
};
use crate::outcome::Fault;
use crate::troupe::nanos;

/// The actor of the prober's writes in the log.
const ACTOR: &str = "prober";
const COLUMNS: [&str; 1] = ["n"];

/// When the first window without a violation began, or the violations of the last window.
pub(crate) type Settled = Result<Duration, Vec<Violation>>;

/// The members, and the table that their probes use during one fault.
pub(crate) struct Prober<'a> {
    clock: &'a SystemClock,
    addresses: Vec<Address>,
    table: String,
}

impl<'a> Prober<'a> {
    /// Creates the table of fault `number` on a healthy cluster, in the shared bucket if any.
    pub(crate) fn new(
        world: &World,
        clock: &'a SystemClock,
        number: usize,
    ) -> anyhow::Result<Self> {
        let addresses = world.node_ids().into_iter().map(|it| Address::of(world, it)).collect();
        let prober = Self { clock, addresses, table: format!("probes_{number}") };
        let write = Write { bucket: world.shared_bucket(), ..prober.write() };
        runtime()?.block_on(async {
            let mut errors = Vec::new();
            for address in &prober.addresses {
                let lake = Lake::new(address, PATIENT_DEADLINE)?;
                match lake.register(&write, &COLUMNS, &[], SEAL_ROWS).await {
                    Ok(_) => return Ok(()),
                    Err(fault) => errors.push(fault.message),
                }
            }
            bail!("could not create table {}: {}", prober.table, errors.join("; "))
        })?;
        Ok(prober)
    }

    /// Probes while the fault is in place.
    pub(crate) fn under(&self, impact: &Impact) -> anyhow::Result<Settled> {
        let has = |nodes: &[alluvium_world::NodeId], node: NodeId| {
            nodes.iter().any(|it| u64::from(it.0) == node.0)
        };
        let members = self.members(|node| match has(&impact.able, node) {
            true => Ability::Able,
            false if has(&impact.unable, node) => Ability::Unable,
            false => Ability::Undetermined,
        });
        let outlier = impact.outlier.map(|it| NodeId(u64::from(it.0)));
        self.settle(&Expectation { members, outlier }, impact.settling, FAULT_WINDOW)
    }

    /// Probes after the fault was healed: every member must serve again.
    pub(crate) fn after(&self, impact: &Impact) -> anyhow::Result<Settled> {
        let expectation = Expectation { members: self.members(|_| Ability::Able), outlier: None };
        self.settle(&expectation, impact.settling, RECOVERY_WINDOW)
    }

    fn members(&self, ability: impl Fn(NodeId) -> Ability) -> BTreeMap<NodeId, Ability> {
        self.addresses.iter().map(|it| (it.node, ability(it.node))).collect()
    }

    fn write(&self) -> Write<'_> {
        Write { name: &self.table, tag: ACTOR.to_owned(), ..Write::default() }
    }

    fn settle(
        &self,
        expectation: &Expectation,
        limit: Duration,
        window: Duration,
    ) -> anyhow::Result<Settled> {
        let probes = RefCell::<BTreeMap<NodeId, Probes>>::default();
        let begun_ns = self.clock.monotonic_ns();
        let verdict = async {
            tokio::time::sleep(window).await;
            loop {
                let end_ns = self.clock.monotonic_ns();
                let start_ns = end_ns.saturating_sub(nanos(window));
                let waited = Duration::from_nanos(start_ns.saturating_sub(begun_ns));
                let found = liveness::check(expectation, &probes.borrow(), &(start_ns..=end_ns));
                if found.is_empty() {
                    return Ok(waited);
                }
                if limit <= waited {
                    return Err(found);
                }
                tokio::time::sleep(READINESS_PAUSE).await;
            }
        };
        runtime()?.block_on(async {
            let mut members = Vec::new();
            for address in &self.addresses {
                let lake = Lake::new(address, CALL_DEADLINE)?;
                let member = Member { prober: self, address, lake, probes: &probes };
                members.push(Box::pin(member.probe()));
            }
            match select(pin!(verdict), join_all(members)).await {
                Either::Left((settled, _)) => Ok(settled),
                Either::Right(_) => bail!("there is no member to probe"),
            }
        })
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// The probes of one member. They run independently, so that a request that hangs delays no poll.
struct Member<'a> {
    prober: &'a Prober<'a>,
    address: &'a Address,
    lake: Lake,
    probes: &'a RefCell<BTreeMap<NodeId, Probes>>,
}

impl Member<'_> {
    /// Probes for as long as it is awaited.
    async fn probe(self) {
        let requests = join_all(RequestKind::ALL.map(|kind| self.send_requests(kind)));
        join3(self.poll_readiness(), self.poll_status(), requests).await;
    }

    fn record<T>(&self, add: impl FnOnce(&mut Probes, u64) -> T) {
        let mut probes = self.probes.borrow_mut();
        add(probes.entry(self.address.node).or_default(), self.prober.clock.monotonic_ns());
    }

    async fn poll_readiness(&self) {
        loop {
            let readiness = match get(&self.address.url, "/readyz").await {
                Ok((200, _)) => Readiness::Ready,
                Ok((503, reasons)) => Readiness::Unready { reasons },
                Ok((code, body)) => Readiness::Failed { error: format!("status {code}: {body}") },
                Err(error) => Readiness::Failed { error: format!("{error:#}") },
            };
            self.record(|probes, at_ns| probes.readiness.insert(at_ns, readiness));
            tokio::time::sleep(READINESS_PAUSE).await;
        }
    }

    async fn poll_status(&self) {
        loop {
            let response = get(&self.address.url, "/cluster/status").await;
            if let Some(status) = response.ok().and_then(|(_, body)| parse_status(&body)) {
                self.record(|probes, at_ns| probes.statuses.insert(at_ns, status));
            }
            tokio::time::sleep(STATUS_PAUSE).await;
        }
    }

    async fn send_requests(&self, kind: RequestKind) {
        for row in 0..i64::MAX {
            // First, so that a poll of the readiness precedes every request.
            tokio::time::sleep(PROBE_PAUSE).await;
            let begin_ns = self.prober.clock.monotonic_ns();
            let error = self.send(kind, row).await.err().map(|fault| fault.message);
            self.record(|probes, end_ns| {
                probes.requests.push(Request { kind, span_ns: begin_ns..=end_ns, error });
            });
        }
    }

    async fn send(&self, kind: RequestKind, row: i64) -> Result<(), Fault> {
        let table = &self.prober.table;
        match kind {
            RequestKind::Write => {
                self.lake.append(&self.prober.write(), &COLUMNS, &[vec![row]], false).await?;
            }
            RequestKind::Seal => {
                self.lake.within(SEAL_DEADLINE).seal(table).await?;
            }
            RequestKind::Read => {
                // The statistics of a file cannot decide this filter.
                let sql = format!("SELECT count(*) FROM {table} WHERE n % 2 = {}", row % 2);
                self.lake.query(&sql, Reading::default()).await?;
            }
        }
        Ok(())
    }
}

fn parse_status(body: &str) -> Option<Status> {
    let status: Value = serde_json::from_str(body).ok()?;
    let kinds = status["alarms"].as_array()?.iter().filter_map(|alarm| alarm["kind"].as_str());
    let leads = status["leader"].as_u64() == Some(status["node_id"].as_u64()?);
    Some(Status { leads, alarms: kinds.map(str::to_owned).collect() })
}

/// Returns the status code and the body of a response. HTTP/1.0 has no chunked encoding.
#[expect(clippy::disallowed_methods, reason = "a client of the harness")]
async fn get(url: &str, path: &str) -> anyhow::Result<(u16, String)> {
    let host = url.trim_start_matches("http://");
    let exchange = async {
        let mut stream = tokio::net::TcpStream::connect(host).await?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.map(|_| response)
    };
    let response = tokio::time::timeout(CALL_DEADLINE, exchange).await??;
    let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
    let code = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Ok((code.context("the response has no status code")?, body.trim().to_owned()))
}
