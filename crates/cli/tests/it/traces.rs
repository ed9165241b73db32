//! Traces of requests as a collector gets them, and servers whose collector is away.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use alluvium_stdx::loopback::free_address;
use alluvium_stdx::{Clock as _, SystemClock, spawn};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use tonic::{Request, Response, Status};

use crate::cluster::Dev;
use crate::support::{Lake, REGISTER, cities};

/// The trace of a client, and its span that calls.
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CALLER: &str = "00f067aa0ba902b7";
/// What stands in a statement and in a row.
const SECRET: &str = "hunter2";

/// A collector that keeps what it gets.
#[derive(Debug, Clone, Default)]
struct Collector {
    spans: Arc<Mutex<Vec<ResourceSpans>>>,
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let sent = request.into_inner().resource_spans;
        self.spans.lock().expect("nobody panics while holding it").extend(sent);
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Starts one, and returns it with its address. It ends with the test's process.
    fn start() -> (Self, String) {
        let (collector, address) = (Self::default(), free_address());
        let service = TraceServiceServer::new(collector.clone());
        let serve = move || {
            let runtime = tokio::runtime::Runtime::new().expect("a runtime");
            let server = tonic::transport::Server::builder().add_service(service);
            runtime.block_on(server.serve(address)).expect("serves");
        };
        drop(spawn::thread("collector", serve).expect("a thread"));
        (collector, format!("http://{address}"))
    }

    /// Returns everything that came, each span with the node that it is of.
    fn seen(&self) -> Vec<(i64, Span)> {
        let sent = self.spans.lock().expect("nobody panics while holding it").clone();
        let of_node = |sent: ResourceSpans| {
            let node = node_of(&sent);
            let spans = sent.scope_spans.into_iter().flat_map(|scope| scope.spans);
            spans.map(move |span| (node, span)).collect::<Vec<_>>()
        };
        sent.into_iter().flat_map(of_node).collect()
    }
}

/// Returns the node that spans are of, which must say what it runs.
fn node_of(sent: &ResourceSpans) -> i64 {
    let resource = sent.resource.as_ref().expect("each says whose it is");
    let value = |key: &str| {
        let found = resource.attributes.iter().find(|attribute| attribute.key == key);
        found.and_then(|attribute| attribute.value.as_ref()?.value.clone())
    };
    assert_eq!(value("service.name"), Some(Value::StringValue("lake".to_owned())));
    let version = env!("CARGO_PKG_VERSION").to_owned();
    assert_eq!(value("service.version"), Some(Value::StringValue(version)));
    match value("alluvium.node.id") {
        Some(Value::IntValue(node)) => node,
        other => panic!("a node has a number: {other:?}"),
    }
}

fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the id of the span that a node has below another one in a trace.
#[track_caller]
fn below(spans: &[(i64, Span)], parent: &str, node: usize, name: &str) -> String {
    let node = i64::try_from(node).expect("small");
    let found = spans
        .iter()
        .find(|(of, span)| *of == node && span.name == name && hex(&span.parent_span_id) == parent);
    let told = || -> Vec<_> {
        let told = |(node, span): &(i64, Span)| {
            (*node, span.name.clone(), hex(&span.span_id), hex(&span.parent_span_id))
        };
        spans.iter().map(told).collect()
    };
    let Some((_, span)) = found else {
        panic!("node {node} has no {name:?} below {parent:?}: {:#?}", told())
    };
    hex(&span.span_id)
}

#[expect(clippy::disallowed_methods, reason = "clients are no peers")]
fn connect(url: &str) -> TcpStream {
    let (_, address) = url.split_once("://").expect("a URL");
    TcpStream::connect(address).expect("it listens")
}

/// Sends a statement over HTTP, as a part of [`TRACE`].
fn post(url: &str, path: &str, sql: &str) {
    let body = serde_json::json!({ "sql": sql }).to_string();
    let mut stream = connect(url);
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\n\
         traceparent: 00-{TRACE}-{CALLER}-01\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(format!("{head}{body}").as_bytes()).expect("sends");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("answers");
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
}

/// Sends a statement as psql does, and returns the answer's bytes as text.
fn ask_postgres(url: &str, sql: &str) -> String {
    let message = |kind: &[u8], content: &[u8]| {
        let length = i32::try_from(content.len() + 4).expect("short").to_be_bytes();
        [kind, &length, content].concat()
    };
    // The version of the protocol, and who asks.
    let startup = [&196_608_i32.to_be_bytes()[..], b"user\0ada\0\0"].concat();
    let text = [sql.as_bytes(), b"\0"].concat();
    let said = [message(b"", &startup), message(b"Q", &text), message(b"X", b"")].concat();
    let mut stream = connect(url);
    stream.write_all(&said).expect("sends");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("answers");
    String::from_utf8_lossy(&answer).into_owned()
}

#[test]
fn a_request_to_a_follower_is_one_trace_with_the_leaders_part_in_it_and_no_secret() {
    let (collector, endpoint) = Collector::start();
    let dev = Dev::start_with(|command| {
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint).env("OTEL_SERVICE_NAME", "lake");
    });
    let leader = dev.leader(0);
    let follower = (leader + 1) % 3;
    dev.run_on(follower, &REGISTER).json();
    let insert = format!("INSERT INTO cities (id, name) VALUES (7, '{SECRET}')");
    let select = format!("SELECT name FROM cities WHERE name = '{SECRET}'");
    post(&dev.url(follower, "listening"), "/query/execute", &insert);
    post(&dev.url(follower, "listening"), "/query/sql", &select);
    let answer = ask_postgres(&dev.url(follower, "postgres"), &select);
    assert!(answer.contains(SECRET), "{answer:?}");
    // What was not sent until now is sent when they end.
    assert_eq!(dev.end().0, Some(0));

    let all = collector.seen();
    let (leader, follower) = (leader + 1, follower + 1);
    let of_client: Vec<_> =
        all.iter().filter(|(_, span)| hex(&span.trace_id) == TRACE).cloned().collect();
    let written = below(&of_client, CALLER, follower, "POST /query/execute");
    let proposed = below(&of_client, &written, follower, "propose");
    let forwarded = below(&of_client, &proposed, follower, "forward");
    let taken = below(&of_client, &forwarded, leader, "propose for a peer");
    below(&of_client, &taken, leader, "commit");
    below(&of_client, &taken, leader, "apply");
    let read = below(&of_client, CALLER, follower, "POST /query/sql");
    below(&of_client, &read, follower, "plan");
    below(&of_client, &read, follower, "execute");
    let asked = below(&of_client, &read, follower, "ask for an index");
    below(&of_client, &asked, leader, "find an index");
    // Whoever names no trace begins one.
    let registered = below(&all, "", follower, "alluvium.v1.Lake/Register");
    let proposed = below(&all, &registered, follower, "propose");
    let forwarded = below(&all, &proposed, follower, "forward");
    below(&all, &forwarded, leader, "propose for a peer");
    let session = below(&all, "", follower, "postgres");
    below(&all, &session, follower, "plan");

    let told = format!("{all:?}");
    for text in [SECRET, "INSERT", "SELECT", "VALUES"] {
        assert!(!told.contains(text), "{text} is in a span");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a collector that never answers")]
fn a_collector_that_is_away_or_says_nothing_changes_no_answer_and_delays_no_end() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let silent = (silent.local_addr().expect("it has one"), silent);
    let cases =
        [(free_address(), "trace export failed"), (silent.0, "could not export the last traces")];
    for (address, expected) in cases {
        let endpoint = format!("http://{address}");
        let mut lake = Lake::embedded();
        lake.start_server_under(&[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", Path::new(&endpoint)),
            ("OTEL_BSP_SCHEDULE_DELAY", Path::new("50")),
        ]);
        let (mut lake, _index) = lake.with_cities();
        assert_eq!(lake.cities(), cities());
        let clock = SystemClock::new();
        let (code, log) = lake.server().terminate();
        let took = Duration::from_nanos(clock.monotonic_ns());
        assert_eq!(code, Some(0), "{log}");
        assert_eq!(log.matches(expected).count(), 1, "{log}");
        // An export may take ten; the rest is the machine's.
        assert!(took < Duration::from_secs(8), "it took {took:?} to end");
    }
}

#[test]
fn an_address_that_cannot_be_is_refused_before_the_server_starts() {
    let lake = Lake::embedded();
    let ran = lake.run(&[
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--otlp-endpoint",
        "http://a b",
        "-o",
        "json",
    ]);
    let error = ran.error(2);
    assert!(error["hint"].as_str().is_some_and(|hint| hint.contains("4317")), "{error}");
}
