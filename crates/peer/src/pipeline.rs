//! Flow control for the AppendEntries requests to one follower.
//!
//! Whenever it is polled, openraft builds a request from all unsent entries. Polled eagerly, it
//! sends one or two entries per request, and the overhead exceeds the payload. So entries
//! accumulate while a small request is in flight. Large requests are pipelined, because a distant
//! follower would otherwise be limited by latency. With nothing in flight there is no wait. At most
//! [`limits::APPENDS_UNDER_WAY_MAX`] requests are in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt, stream};
use tokio::sync::Notify;

use crate::limits;

/// The requests of one stream, numbered from one.
#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    asked: AtomicU64,
    answered: AtomicU64,
    /// The request during which entries accumulate: the next one waits for its response.
    gathering: AtomicU64,
    /// Notified on each response. It has one waiter.
    room: Notify,
}

impl Pipeline {
    /// Yields each request when it may be sent. `gathers` returns whether entries accumulate while
    /// a request is in flight.
    pub(crate) fn limit<S>(
        self: Arc<Self>,
        requests: S,
        gathers: fn(&S::Item) -> bool,
    ) -> impl Stream<Item = S::Item> + Send
    where
        S: Stream + Send + Unpin + 'static,
    {
        stream::unfold((self, requests), move |(pipeline, mut requests)| async move {
            while !pipeline.has_room() {
                pipeline.room.notified().await;
            }
            let request = requests.next().await?;
            let number = pipeline.asked.fetch_add(1, Ordering::SeqCst) + 1;
            if gathers(&request) {
                pipeline.gathering.store(number, Ordering::SeqCst);
            }
            Some((request, (pipeline, requests)))
        })
    }

    /// Records the response to the oldest request.
    pub(crate) fn answered(&self) {
        self.answered.fetch_add(1, Ordering::SeqCst);
        self.room.notify_one();
    }

    /// Returns whether no request is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.under_way() == 0
    }

    fn has_room(&self) -> bool {
        let answered = self.answered.load(Ordering::SeqCst);
        self.gathering.load(Ordering::SeqCst) <= answered
            && self.under_way() < limits::APPENDS_UNDER_WAY_MAX
    }

    fn under_way(&self) -> u64 {
        // A follower that sends surplus responses is detected by their content.
        self.asked.load(Ordering::SeqCst).saturating_sub(self.answered.load(Ordering::SeqCst))
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn entries_gather_while_a_small_append_is_on_its_way() {
        let pipeline = Arc::new(Pipeline::default());
        // Odd ones are small.
        let requests = stream::iter([2, 4, 1, 3]);
        let requests = Arc::clone(&pipeline).limit(requests, |number| number % 2 == 1);
        let mut requests = std::pin::pin!(requests);
        let mut context = Context::from_waker(Waker::noop());
        let mut next = || requests.as_mut().poll_next(&mut context);
        assert!(pipeline.is_idle());
        for number in [2, 4, 1] {
            assert_eq!(next(), Poll::Ready(Some(number)), "large ones hold nothing up");
        }
        for _ in 0..2 {
            assert!(next().is_pending(), "the small one was not answered");
            pipeline.answered();
        }
        assert!(next().is_pending(), "nor now");
        pipeline.answered();
        assert!(pipeline.is_idle());
        assert_eq!(next(), Poll::Ready(Some(3)));
    }

    #[test]
    fn a_follower_that_does_not_answer_is_not_sent_everything() {
        let pipeline = Arc::new(Pipeline::default());
        let requests = Arc::clone(&pipeline).limit(stream::repeat(0), |_| false);
        let mut requests = std::pin::pin!(requests);
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..limits::APPENDS_UNDER_WAY_MAX {
            assert!(requests.as_mut().poll_next(&mut context).is_ready());
        }
        assert!(requests.as_mut().poll_next(&mut context).is_pending());
        pipeline.answered();
        assert!(requests.as_mut().poll_next(&mut context).is_ready());
    }
}
