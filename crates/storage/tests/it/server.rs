//! A minimal S3 server with one bucket. It records requests and injects faults by operation.
//!
//! It does not verify signatures; the server in `tests/integration` does.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use alluvium_storage::{Bucket, BucketKind, s3};
use bytes::Bytes;
use object_store::ObjectStore;
use object_store::path::Path;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use url::Url;

/// An operation of the S3 API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    Put,
    Get,
    List,
    Delete,
    BulkDelete,
    CreateUpload,
    UploadPart,
    CompleteUpload,
    AbortUpload,
}

/// What the server does wrong in an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Responds with this status and changes nothing.
    Status(u16),
    /// Never responds.
    Hang,
    /// Ignores `If-None-Match`.
    IgnoreCondition,
    /// Performs the next request and responds with 500.
    LoseOneResponse,
    /// Responds with 503 this many times.
    Throttle(u8),
    /// Closes the connection after this many bytes of a body.
    CutAfter(usize),
    /// Closes the connection instead of sending a body of more bytes than this.
    DropOver(usize),
    /// Refuses a request without a checksum, as a bucket with Object Lock does.
    DemandChecksum,
    /// Refuses a request with an error that repeats its session token.
    EchoToken,
}

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) operation: Operation,
    pub(crate) key: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Bytes,
    query: BTreeMap<String, String>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) objects: BTreeMap<String, Bytes>,
    /// The parts of each multipart upload that is neither completed nor aborted.
    pub(crate) uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    pub(crate) requests: Vec<Request>,
    pub(crate) faults: BTreeMap<Operation, Fault>,
}

/// A running server. It stops with the test's runtime.
pub(crate) struct Server {
    address: SocketAddr,
    pub(crate) state: watch::Sender<State>,
}

impl Server {
    #[expect(clippy::disallowed_methods, reason = "a test server")]
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let state = watch::Sender::new(State::default());
        let shared = state.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, shared.clone()));
            }
        });
        Self { address, state }
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Opens `url` on this server with dummy keys. `overrides` replace or add variables.
    pub(crate) fn open(
        &self,
        url: &str,
        overrides: &[(&str, &str)],
    ) -> Result<Arc<dyn ObjectStore>, Box<alluvium_storage::Error>> {
        let endpoint = self.endpoint();
        let defaults = [
            ("AWS_ENDPOINT_URL", endpoint.as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_REGION", "eu-central-1"),
            ("AWS_ACCESS_KEY_ID", "test-key"),
            ("AWS_SECRET_ACCESS_KEY", "hush-hush"),
        ];
        let all: BTreeMap<_, _> = defaults.iter().chain(overrides).copied().collect();
        let all = all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        Ok(s3::open(url, all)?)
    }

    pub(crate) fn bucket(&self, url: &str) -> Bucket {
        Bucket::over("lake", self.open(url, &[]).expect("valid settings"), BucketKind::Shared)
    }

    pub(crate) fn inject(&self, operation: Operation, fault: Fault) {
        self.state.send_modify(|state| state.faults.extend([(operation, fault)]));
    }

    pub(crate) fn clear_faults(&self) {
        self.state.send_modify(|state| state.faults.clear());
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        self.state.borrow().objects.keys().cloned().collect()
    }

    pub(crate) fn requests(&self, operation: Operation) -> Vec<Request> {
        let state = self.state.borrow();
        state.requests.iter().filter(|request| request.operation == operation).cloned().collect()
    }

    pub(crate) async fn wait_for(&self, condition: impl FnMut(&State) -> bool) {
        let mut state = self.state.subscribe();
        let waited = tokio::time::timeout(WAIT_MAX, state.wait_for(condition)).await;
        drop(waited.expect("the condition holds in time").expect("the server runs"));
    }
}

/// Runs a request to a store that stays down, with only the quick retries.
pub(crate) async fn briefly<T>(request: impl Future<Output = T>) -> T {
    alluvium_storage::patience::with_retry_time(std::time::Duration::ZERO, Box::pin(request)).await
}

const WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(30);

const CHECKSUM: &str = "x-amz-checksum-sha256";

type Response = (u16, Bytes);

async fn serve(stream: TcpStream, state: watch::Sender<State>) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let (method, request) = read_request(&mut stream).await?;
    let fault = state.borrow().faults.get(&request.operation).copied();
    let (range, mut response) = (request.headers.get("range").cloned(), None);
    state.send_modify(|state| response = state.respond(request));
    let Some((mut status, mut body)) = response else { return std::future::pending().await };
    let mut headers = format!("ETag: \"{}\"\r\n", body.first().unwrap_or(&0));
    if let Some(range) = range.filter(|_| status == 200) {
        let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
        let (first, last): (usize, usize) = (first.parse().ok()?, last.parse().ok()?);
        let last = last.min(body.len() - 1);
        headers += &format!("Content-Range: bytes {first}-{last}/{}\r\n", body.len());
        (status, body) = (206, body.slice(first..=last));
    }
    let head = format!(
        "HTTP/1.1 {status} Status\r\nContent-Length: {}\r\n{headers}Connection: close\r\n\r\n",
        body.len()
    );
    match fault {
        Some(Fault::CutAfter(bytes)) => body.truncate(bytes),
        Some(Fault::DropOver(bytes)) if bytes < body.len() => return None,
        _ => {}
    }
    stream.write_all(head.as_bytes()).await.ok()?;
    stream.write_all(if method == "HEAD" { &[] } else { &body }).await.ok()
}

async fn read_request(stream: &mut BufReader<TcpStream>) -> Option<(String, Request)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).await.ok().filter(|read| 0 < *read)?;
    }
    let mut words = head.split(' ');
    let (method, target) = (words.next()?, words.next()?);
    let headers = head.lines().skip(1).filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(Ok(0), |len| len.parse()).ok()?];
    stream.read_exact(&mut body).await.ok()?;
    let url = Url::parse(&format!("http://server{target}")).ok()?;
    let key = Path::from_url_path(url.path().strip_prefix("/lake")?).ok()?.to_string();
    let query: BTreeMap<_, _> = url.query_pairs().into_owned().collect();
    let operation = match (method, query.contains_key("uploadId")) {
        ("GET", _) if key.is_empty() => Operation::List,
        ("GET" | "HEAD", _) => Operation::Get,
        ("PUT", false) => Operation::Put,
        ("PUT", true) => Operation::UploadPart,
        ("DELETE", false) => Operation::Delete,
        ("DELETE", true) => Operation::AbortUpload,
        ("POST", false) if key.is_empty() => Operation::BulkDelete,
        ("POST", false) => Operation::CreateUpload,
        ("POST", true) => Operation::CompleteUpload,
        _ => return None,
    };
    Some((method.to_owned(), Request { operation, key, headers, body: body.into(), query }))
}

impl State {
    fn respond(&mut self, mut request: Request) -> Option<Response> {
        self.requests.push(request.clone());
        match self.faults.get(&request.operation) {
            None | Some(Fault::Throttle(0) | Fault::CutAfter(_) | Fault::DropOver(_)) => {}
            Some(&Fault::Throttle(times)) => {
                self.faults.insert(request.operation, Fault::Throttle(times - 1));
                return Some(empty(503));
            }
            Some(Fault::DemandChecksum) if request.headers.contains_key(CHECKSUM) => {}
            Some(Fault::DemandChecksum) => {
                return Some((400, xml("Error", "<Message>Content-MD5 is required</Message>").1));
            }
            Some(Fault::EchoToken) => {
                let token = &request.headers["x-amz-security-token"];
                let error = format!("<Code>ExpiredToken</Code><Token-0>{token}</Token-0>");
                return Some((400, xml("Error", &error).1));
            }
            Some(Fault::Status(status)) => return Some(empty(*status)),
            Some(Fault::Hang) => return None,
            Some(Fault::IgnoreCondition) => drop(request.headers.remove("if-none-match")),
            Some(Fault::LoseOneResponse) => {
                self.faults.remove(&request.operation);
                self.perform(request);
                return Some(empty(500));
            }
        }
        Some(self.perform(request).unwrap_or_else(|| empty(404)))
    }

    /// Returns `None` if the object or the upload does not exist.
    fn perform(&mut self, request: Request) -> Option<Response> {
        let Request { operation, key, headers, body, query } = request;
        let is_refused = headers.contains_key("if-none-match") && self.objects.contains_key(&key);
        match operation {
            Operation::Get => self.objects.get(&key).map(|bytes| (200, bytes.clone())),
            Operation::List => Some(self.list(query.get("prefix").map_or("", String::as_str))),
            Operation::Put if is_refused => Some(empty(412)),
            Operation::Put => {
                self.objects.insert(key, body);
                Some(empty(200))
            }
            Operation::Delete => self.objects.remove(&key).map(|_| empty(204)),
            Operation::BulkDelete => {
                let keys = str::from_utf8(&body).ok()?.split("<Key>").skip(1);
                for (key, _) in keys.filter_map(|rest| rest.split_once("</Key>")) {
                    self.objects.remove(key);
                }
                Some(xml("DeleteResult", "<Deleted><Key>any</Key></Deleted>"))
            }
            Operation::CreateUpload => {
                let id = self.requests.len().to_string();
                self.uploads.insert(id.clone(), BTreeMap::new());
                Some(xml("InitiateMultipartUploadResult", &format!("<UploadId>{id}</UploadId>")))
            }
            Operation::UploadPart => {
                let number = query["partNumber"].parse().ok()?;
                self.uploads.get_mut(&query["uploadId"])?.insert(number, body);
                Some(empty(200))
            }
            Operation::CompleteUpload if is_refused => {
                self.uploads.get(&query["uploadId"]).map(|_| empty(412))
            }
            Operation::CompleteUpload => {
                let parts = Vec::from_iter(self.uploads.remove(&query["uploadId"])?.into_values());
                self.objects.insert(key, parts.concat().into());
                Some(xml("CompleteMultipartUploadResult", "<ETag>\"1\"</ETag>"))
            }
            Operation::AbortUpload => self.uploads.remove(&query["uploadId"]).map(|_| empty(204)),
        }
    }

    fn list(&self, prefix: &str) -> Response {
        let mut contents = String::new();
        for (key, bytes) in self.objects.iter().filter(|(key, _)| key.starts_with(prefix)) {
            let modified = "<LastModified>2020-01-01T00:00:00Z</LastModified>";
            let size = bytes.len();
            contents +=
                &format!("<Contents><Key>{key}</Key><Size>{size}</Size>{modified}</Contents>");
        }
        xml("ListBucketResult", &contents)
    }
}

fn empty(status: u16) -> Response {
    (status, Bytes::new())
}

fn xml(root: &str, content: &str) -> Response {
    (200, format!("<{root}>{content}</{root}>").into())
}
