//! Lets the next entries carry the commit index to a follower (ADR 0103).
//!
//! openraft sends an empty AppendEntries whenever the commit index advances, which doubles the
//! messages of a single writer. Such a request is delayed, and dropped if another follows. A follower
//! that forwards writes or reads waits for the commit index, and gets it at once.

use std::collections::BTreeMap;
use std::pin::pin;

use futures::{Stream, StreamExt as _, stream};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{COMMIT_DELAY_MAX, FORWARDING_LASTS};

/// When each member last forwarded a request to this node. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Forwarders(watch::Sender<BTreeMap<u64, Instant>>);

fn is_recent(at: &Instant) -> bool {
    at.elapsed() < FORWARDING_LASTS
}

impl Forwarders {
    pub(crate) fn note(&self, node: u64) {
        self.0.send_if_modified(|all| {
            !all.insert(node, Instant::now()).is_some_and(|it| is_recent(&it))
        });
    }

    async fn wait_for(&self, node: u64) {
        let mut all = self.0.subscribe();
        let forwarded = all.wait_for(|all| all.get(&node).is_some_and(is_recent));
        drop(forwarded.await.expect("self holds the sender"));
    }

    /// Returns the requests to a follower, without the empty ones that another replaces in time.
    pub(crate) fn delay<S>(
        &self,
        node: u64,
        requests: S,
        is_empty: fn(&S::Item) -> bool,
    ) -> impl Stream<Item = S::Item> + Send + Unpin + use<S>
    where
        S: Stream<Item: Send> + Send + Unpin + 'static,
    {
        let state = (self.clone(), requests.fuse());
        Box::pin(stream::unfold(state, move |(forwarders, mut requests)| async move {
            let mut request = requests.next().await?;
            if is_empty(&request) {
                let mut due =
                    pin!(tokio::time::timeout(COMMIT_DELAY_MAX, forwarders.wait_for(node)));
                while is_empty(&request) {
                    tokio::select! {
                        biased;
                        _ = &mut due => break,
                        next = requests.next() => match next {
                            Some(next) => request = next,
                            None => break,
                        },
                    }
                }
            }
            Some((request, (forwarders, requests)))
        }))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::channel::mpsc;

    use super::*;

    #[tokio::test]
    async fn an_empty_request_waits_for_entries_a_timeout_or_a_forwarded_request() {
        let (forwarders, (sender, requests)) = (Forwarders::default(), mpsc::unbounded());
        let mut sent = forwarders.delay(2, requests, |it: &&str| it.starts_with("commit"));
        let send = |request| sender.unbounded_send(request).expect("it is open");
        ["commit 1", "entries"].into_iter().for_each(send);
        assert_eq!(sent.next().now_or_never(), Some(Some("entries")));

        let begun = Instant::now();
        send("commit 2");
        assert_eq!(sent.next().await, Some("commit 2"));
        assert!(COMMIT_DELAY_MAX <= begun.elapsed());

        // No timer fires while the test does not yield.
        send("commit 3");
        forwarders.note(3);
        assert_eq!(sent.next().now_or_never(), None, "another follower waits");
        forwarders.note(2);
        assert_eq!(sent.next().now_or_never(), Some(Some("commit 3")));

        tokio::time::sleep(FORWARDING_LASTS).await;
        send("commit 4");
        assert_eq!(sent.next().now_or_never(), None);
        sender.close_channel();
        assert_eq!(sent.collect::<Vec<_>>().await, ["commit 4"], "the last one is not lost");
    }
}
