//! A pipelined stream of appends to a follower and of its responses, in place of the gRPC stream.
//!
//! Nothing is retried: responses come in the order of the requests, or the stream ends with an
//! error.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use alluvium_simulated_raft::{RaftNode, Runtime, TypeConfig, check_append};
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{FutureExt as _, Stream, StreamExt as _, future, stream};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use openraft::{AsyncRuntime, RPCTypes};

use crate::link::{Link, unreachable};
use crate::wire::{Packet, Payload, Wire};

/// Appends that are not answered yet.
const UNDER_WAY_MAX: u64 = 16;
/// How long an answer is waited for.
pub(crate) const REPLY_MAX: Duration = Duration::from_secs(2);

type Request = AppendEntriesRequest<TypeConfig>;
type Answer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The leader's end.
pub(crate) struct Appends<S> {
    requests: Option<S>,
    up: UnboundedSender<Request>,
    answers: UnboundedReceiver<Answer>,
    under_way: u64,
    reply_max: Duration,
    late: Option<Pin<Box<<Runtime as AsyncRuntime>::Sleep>>>,
    is_over: bool,
    link: (u64, u64, u64),
    wire: Wire,
    failure: RPCError<TypeConfig>,
}

impl<S: Stream<Item = Request> + Send + Unpin + 'static> Appends<S> {
    pub(crate) fn open(link: &Link, requests: S, reply_max: Duration) -> Self {
        let (up, asked) = unbounded::<Request>();
        let (down, answers) = unbounded::<Answer>();
        let number = link.wire.connect();
        let (from, to, wire) = (link.from, link.to, link.wire.clone());
        let back = link.wire.clone();
        let serve = move |node: RaftNode| {
            let port = back.clone();
            let requests = asked.take_while(move |request| {
                future::ready(port.reads(to, &request.entries) && check_append(request).is_ok())
            });
            let answers = node.append_stream(requests);
            let answer = answers.for_each(move |answer| {
                let answer = answer.map(|result| result.map_err(Into::into));
                let answer = answer.map_err(|error| unreachable(&error.to_string()));
                let down = down.clone();
                // The leader may have given up.
                let hand_over = move || drop(down.unbounded_send(answer));
                let payload = Payload::Delivery(Box::new(hand_over));
                let lane = Some((number, false));
                let what = "append-answer";
                back.send(Packet { from: to, to: from, what, lane, payload, twin: None });
                future::ready(())
            });
            answer.boxed()
        };
        let payload = Payload::Request(Box::new(serve));
        let lane = Some((number, true));
        wire.send(Packet { from, to, what: "open", lane, payload, twin: None });
        let failure = link.late(RPCTypes::AppendEntries, reply_max);
        Self {
            requests: Some(requests),
            up,
            answers,
            under_way: 0,
            reply_max,
            late: None,
            is_over: false,
            link: (from, to, number),
            wire,
            failure,
        }
    }

    fn send(&mut self, request: Request) {
        let (from, to, number) = self.link;
        let (again, port) = (request.clone(), self.wire.clone());
        // An append that comes once more, late and on its own.
        let twin = move |node: RaftNode| {
            let again = port.reads(to, &again.entries).then_some(again);
            let answers = node.append_stream(stream::iter(again));
            let unheard = |answer| {
                drop(answer);
                future::ready(())
            };
            answers.for_each(unheard).boxed()
        };
        let up = self.up.clone();
        // The follower may be gone.
        let hand_over = move || drop(up.unbounded_send(request));
        let payload = Payload::Delivery(Box::new(hand_over));
        let twin = Some(Payload::Request(Box::new(twin)));
        let lane = Some((number, true));
        self.wire.send(Packet { from, to, what: "append", lane, payload, twin });
        self.under_way += 1;
        if self.late.is_none() {
            self.late = Some(Box::pin(Runtime::sleep(self.reply_max)));
        }
    }

    fn answered(&mut self, answer: &Answer) {
        self.under_way = self.under_way.saturating_sub(1);
        let is_waiting = 0 < self.under_way;
        self.late = is_waiting.then(|| Box::pin(Runtime::sleep(self.reply_max)));
        self.is_over = !matches!(answer, Ok(Ok(_)));
    }
}

impl<S: Stream<Item = Request> + Send + Unpin + 'static> Stream for Appends<S> {
    type Item = Answer;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Answer>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        while self.under_way < UNDER_WAY_MAX {
            let Some(requests) = &mut self.requests else { break };
            match requests.poll_next_unpin(context) {
                Poll::Ready(Some(request)) => self.send(request),
                Poll::Ready(None) => self.requests = None,
                Poll::Pending => break,
            }
        }
        match self.answers.poll_next_unpin(context) {
            Poll::Ready(Some(answer)) => {
                self.answered(&answer);
                return Poll::Ready(Some(answer));
            }
            Poll::Ready(None) => {
                self.is_over = true;
                return Poll::Ready(Some(Err(unreachable("the connection was reset"))));
            }
            Poll::Pending => {}
        }
        if self.requests.is_none() && self.under_way == 0 {
            self.is_over = true;
            return Poll::Ready(None);
        }
        match self.late.as_mut().map(|late| late.poll_unpin(context)) {
            Some(Poll::Ready(())) => {
                self.is_over = true;
                Poll::Ready(Some(Err(self.failure.clone())))
            }
            Some(Poll::Pending) | None => Poll::Pending,
        }
    }
}
