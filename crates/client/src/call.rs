//! The retry loop: attempts a call on one node after another until it succeeds, is rejected or
//! times out. `verdict` and `retry` decide whether to retry.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_stdx::Prng;
use alluvium_types::{ErrorKind, LogIndex};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Request, Response, Status, TimeoutExpired};

use crate::Error;
use crate::error::Failure;
use crate::limits::{ASK_LEADER_MAX, FOREVER, GRACE};
use crate::nodes::{AttemptCounts, Nodes, Routing, SelectedNode};
use crate::options::{Options, Retry};
use crate::pipeline::Pipeline;
use crate::retry::{self, Next, Repeat, RetryState};
use crate::rows::BoxError;
use crate::session::Sessions;
use crate::verdict::{self, Again, Diagnosis, Effect, Speaker, Verdict};

/// The value of a header that says who calls.
pub(crate) type Bearer = MetadataValue<Ascii>;

/// What the clones of a client share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) nodes: Nodes,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) options: Options,
    /// What says who calls, on every request.
    pub(crate) bearer: Option<Bearer>,
    /// The highest index of any answer. Never falls.
    pub(crate) seen: AtomicU64,
    // Held for one draw.
    pub(crate) prng: Mutex<Prng>,
}

/// A call that is to be made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    /// Its name in the protocol.
    pub(crate) name: &'static str,
    pub(crate) routing: Routing,
    pub(crate) repeat: Repeat,
    /// When all tries are over.
    pub(crate) end: Instant,
    /// How long one node may take, if there are others.
    pub(crate) try_limit: Option<Duration>,
    /// An earlier call of the same command left it in doubt.
    pub(crate) in_doubt: bool,
}

/// One try of a call.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    /// The branch, unless it is the main one.
    pub(crate) branch: Option<tonic::metadata::AsciiMetadataValue>,
    pub(crate) lake: LakeClient<Channel>,
    pub(crate) pipeline: Arc<Pipeline>,
    pub(crate) url: String,
    /// When it is over.
    pub(crate) end: Instant,
    /// When the whole call is over.
    pub(crate) call_end: Instant,
    pub(crate) bearer: Option<Bearer>,
}

/// The failure of one attempt of a call.
#[derive(Debug)]
pub enum AttemptError {
    /// The server or the transport returned this status; [`verdict::diagnose`] classifies it.
    Status(Box<Status>),
    /// The rows or keys could not be read or encoded. The call was cancelled and had no effect.
    Rows(BoxError),
    /// The response violates the protocol.
    Malformed(&'static str),
}

impl From<Status> for AttemptError {
    fn from(status: Status) -> Self {
        Self::Status(Box::new(status))
    }
}

/// A call that has no answer.
#[derive(Debug)]
pub(crate) struct CallFailure {
    pub(crate) failure: Failure,
    pub(crate) verdict: Verdict,
    /// Some try may have taken effect.
    pub(crate) in_doubt: bool,
    pub(crate) tries: u32,
    /// What the source of the rows said, if that ended it.
    pub(crate) rows: Option<BoxError>,
}

impl CallFailure {
    /// Makes the error of a call that changes nothing, or whose every try left nothing.
    pub(crate) fn into_definite(self) -> Error {
        let Self { failure, verdict, tries, rows, .. } = self;
        let failure = Box::new(failure);
        match (rows, verdict.again) {
            (Some(source), _) => Error::Rows { source },
            (None, Again::No) => Error::Refused { failure },
            (None, Again::OtherNode | Again::Later) => Error::Unavailable { failure, tries },
        }
    }
}

/// Puts who calls, and the time that is left, on a request.
fn request_with<T>(message: T, end: Instant, bearer: Option<&Bearer>) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(end.saturating_duration_since(Instant::now()));
    if let Some(bearer) = bearer {
        request.metadata_mut().insert("authorization", bearer.clone());
    }
    request
}

/// Builds the `authorization` header for a token.
pub(crate) fn bearer(token: Option<&str>) -> Result<Option<Bearer>, Error> {
    let Some(token) = token else { return Ok(None) };
    let mut bearer: Bearer = format!("Bearer {token}").parse().map_err(|_invalid| Error::Token)?;
    // Keeps the token out of logged requests.
    bearer.set_sensitive(true);
    Ok(Some(bearer))
}

impl Attempt {
    /// Puts the time that is left on a request.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        self.on_branch(request_with(message, self.end, self.bearer.as_ref()))
    }

    /// As [`Attempt::request`], for an answer that may stream until the whole call is over.
    pub(crate) fn streaming_request<T>(&self, message: T) -> Request<T> {
        self.on_branch(request_with(message, self.call_end, self.bearer.as_ref()))
    }

    /// Waits for the answer, a little longer than the server may take.
    pub(crate) async fn answer<T>(
        &self,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, AttemptError> {
        Ok(until(self.end, answer).await?.into_inner())
    }

    fn on_branch<T>(&self, mut request: Request<T>) -> Request<T> {
        if let Some(branch) = &self.branch {
            request.metadata_mut().insert("alluvium-branch", branch.clone());
        }
        request
    }
}

/// Waits for a part of an answer, at most until `end` and the grace for it.
pub(crate) async fn until<T>(
    end: Instant,
    part: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    match timeout_at(end + GRACE, part).await {
        Ok(part) => part,
        Err(_elapsed) => Err(Status::from_error(Box::new(TimeoutExpired(())))),
    }
}

impl Shared {
    /// Returns when a call that begins now is over.
    pub(crate) fn end(&self, limit: Option<Duration>) -> Instant {
        let limit = limit.unwrap_or(self.options.limit).min(FOREVER);
        Instant::now() + limit
    }

    /// Remembers the index of an answer.
    pub(crate) fn saw(&self, index: u64) -> LogIndex {
        self.seen.fetch_max(index, Ordering::Relaxed);
        LogIndex(index)
    }

    /// Tries until there is an answer, or none to be had.
    pub(crate) async fn run<T, F>(
        &self,
        call: &Call,
        attempt: impl Fn(Attempt) -> F,
    ) -> Result<T, CallFailure>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let (mut attempts, mut tries, mut in_doubt) = (AttemptCounts::default(), 0, call.in_doubt);
        if call.routing == Routing::Leader && self.nodes.lacks_leader() {
            self.discover_leader(call.end, true).await;
        }
        loop {
            let selected = self.nodes.pick(call.routing, &attempts);
            let fault = match attempt(self.attempt_on(call, &selected)).await {
                Ok(answer) => {
                    self.nodes.answered(selected.at);
                    return Ok(answer);
                }
                Err(fault) => fault,
            };
            attempts.add(selected.at);
            tries += 1;
            let (diagnosis, rows) = self.note(&selected, fault);
            in_doubt = in_doubt_after(in_doubt, diagnosis.verdict.effect);
            let state = RetryState {
                tries,
                has_untried: self.nodes.has_untried(call.routing, &attempts),
                left: call.end.saturating_duration_since(Instant::now()),
                repeat: call.repeat,
            };
            let verdict = diagnosis.verdict;
            let random = self.prng.lock().unwrap_or_else(PoisonError::into_inner).next_u64();
            let next = retry::next(verdict, diagnosis.retry_after, state, random);
            let Diagnosis { kind, message, hint, .. } = diagnosis;
            let failure = Failure { kind, message, hint, url: selected.url };
            match next {
                Next::Stop => return Err(CallFailure { failure, verdict, in_doubt, tries, rows }),
                Next::Again { wait } => self.pause(call, tries, wait, &failure).await,
            }
        }
    }

    fn attempt_on(&self, call: &Call, selected: &SelectedNode) -> Attempt {
        let own = call.try_limit.map(|limit| Instant::now() + limit);
        let end = own.map_or(call.end, |own| own.min(call.end));
        let (lake, url) = (selected.lake.clone(), selected.url.clone());
        let pipeline = Arc::clone(&selected.pipeline);
        Attempt {
            branch: None,
            lake,
            pipeline,
            url,
            end,
            call_end: call.end,
            bearer: self.bearer.clone(),
        }
    }

    /// Reads a fault, and remembers what it says about the nodes.
    fn note(&self, selected: &SelectedNode, fault: AttemptError) -> (Diagnosis, Option<BoxError>) {
        let (diagnosis, rows) = match fault {
            AttemptError::Status(status) => (verdict::diagnose(&status), None),
            AttemptError::Rows(source) => {
                (local(ErrorKind::InvalidArgument, source.to_string()), Some(source))
            }
            AttemptError::Malformed(what) => (local(ErrorKind::Internal, what.to_owned()), None),
        };
        let is_broken =
            matches!(diagnosis.speaker, Speaker::Connection | Speaker::Nobody | Speaker::Time);
        if diagnosis.verdict.again != Again::No {
            self.nodes.failed(selected.at, is_broken);
        }
        self.nodes.hinted(diagnosis.leader, diagnosis.leader_url.as_deref());
        (diagnosis, rows)
    }

    async fn pause(&self, call: &Call, tries: u32, wait: Duration, failure: &Failure) {
        tracing::debug!(call = call.name, url = failure.url, tries, ?wait, %failure, "retrying");
        if let Some(tell) = &self.options.on_retry {
            tell(&Retry { call: call.name, tries, wait, failure });
        }
        tokio::time::sleep(wait).await;
        if call.routing == Routing::Leader && self.nodes.lacks_leader() {
            self.discover_leader(call.end, false).await;
        }
    }

    /// Asks the nodes who they are and who leads. The first answer that settles it is enough if `is_first`; later on
    /// all are waited for, because a leader that lost its followers may still take itself for one.
    async fn discover_leader(&self, end: Instant, is_first: bool) {
        let end = end.min(Instant::now() + ASK_LEADER_MAX);
        let ask = |selected: SelectedNode| async move {
            let mut lake = selected.lake.clone();
            let request = request_with(v1::StatusRequest {}, end, self.bearer.as_ref());
            let answer = timeout_at(end, lake.status(request)).await;
            (selected, answer)
        };
        let mut polls: FuturesUnordered<_> = self.nodes.all(true).into_iter().map(ask).collect();
        while let Some((selected, answer)) = polls.next().await {
            match answer {
                Ok(Ok(status)) => {
                    let v1::StatusResponse { node_id, leader, term, members, .. } =
                        status.into_inner();
                    self.nodes.note_status(selected.at, node_id, leader, term);
                    let client_urls = members
                        .into_iter()
                        .filter_map(|other| Some((other.node, other.client_url?)));
                    self.nodes.learned(client_urls);
                }
                Ok(Err(status)) => {
                    let diagnosis = verdict::diagnose(&status);
                    tracing::debug!(
                        url = selected.url,
                        message = diagnosis.message,
                        "leader discovery failed on this node"
                    );
                    self.nodes.failed(selected.at, diagnosis.speaker != Speaker::Server);
                }
                // Slow is not broken.
                Err(_elapsed) => {}
            }
            if is_first && !self.nodes.lacks_leader() {
                return;
            }
        }
    }
}

/// Returns whether a command is in doubt after a try, given that it was before.
pub(crate) fn in_doubt_after(before: bool, effect: Effect) -> bool {
    match effect {
        Effect::Unknown => true,
        // This try left nothing; of earlier ones it says nothing.
        Effect::None | Effect::SessionOver => before,
        Effect::Settled => false,
    }
}

/// What this program found by itself, with nothing left behind by the try.
fn local(kind: ErrorKind, message: String) -> Diagnosis {
    Diagnosis {
        kind,
        code: tonic::Code::Ok,
        speaker: Speaker::Server,
        verdict: Verdict { effect: Effect::None, again: Again::No },
        message,
        hint: None,
        cause: None,
        leader: None,
        leader_url: None,
        retry_after: None,
    }
}
