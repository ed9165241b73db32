//! The options of a query, and cancellation.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{Either, select};
use tokio::sync::{oneshot, watch};

use alluvium_types::{LogIndex, Rights, UserName};

use crate::snapshot::uncommitted::Pending;

/// The terms of one query.
#[derive(Debug, Clone)]
pub struct QueryRequest {
    /// The applied index to read at.
    pub at: LogIndex,
    /// How long it may take; the engine's default when absent.
    pub timeout: Option<Duration>,
    /// How much memory it may use; never more than the engine's limit.
    pub memory_bytes: Option<usize>,
    /// How many rows the answer may have; a longer one ends with [`alluvium_semantics::error::Error::TooManyRows`].
    pub row_limit: Option<u64>,
    /// The way to give up.
    pub cancel: CancelToken,
    /// What the transaction has changed that the query belongs to.
    pub pending: Arc<Pending>,
    /// What the one who asks may read.
    pub rights: Rights,
    /// Who asks, if they are known.
    pub user: Option<UserName>,
    /// The settings of their session, if they have one.
    pub settings: Option<Arc<BTreeMap<String, String>>>,
}

impl QueryRequest {
    /// Returns a request at `at` with the engine's own limits.
    #[must_use]
    pub fn at(at: LogIndex) -> Self {
        let cancel = CancelToken::default();
        let (pending, rights) = (Arc::default(), Rights::default());
        Self {
            at,
            timeout: None,
            memory_bytes: None,
            row_limit: None,
            cancel,
            pending,
            rights,
            user: None,
            settings: None,
        }
    }
}

/// Cancels a query. Clones share one state; once cancelled it stays so.
#[derive(Debug, Clone)]
pub struct CancelToken {
    sender: Arc<watch::Sender<bool>>,
}

impl Default for CancelToken {
    fn default() -> Self {
        Self { sender: Arc::new(watch::Sender::new(false)) }
    }
}

impl CancelToken {
    /// Cancels every query that carries a clone of this token.
    pub fn cancel(&self) {
        self.sender.send_replace(true);
    }

    /// Says whether it was cancelled.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        *self.sender.borrow()
    }

    /// Returns a future that is ready once it is cancelled.
    #[must_use]
    pub fn cancelled(&self) -> Cancelled {
        let mut receiver = self.sender.subscribe();
        let sender = Arc::clone(&self.sender);
        Cancelled(Box::pin(async move {
            // The sender lives in this future, so the channel cannot close before it changes.
            let seen = receiver.wait_for(|cancelled| *cancelled).await.is_ok();
            drop(sender);
            assert!(seen, "a cancel channel closed while its sender was held");
        }))
    }
}

/// Ready once a token is cancelled.
pub struct Cancelled(Pin<Box<dyn Future<Output = ()> + Send>>);

impl std::fmt::Debug for Cancelled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cancelled")
    }
}

impl Future for Cancelled {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

/// Works until it is done, or until nobody waits for it any more.
pub async fn unless_abandoned<T, R>(
    work: impl Future<Output = T>,
    reader: &mut oneshot::Sender<R>,
) -> Option<T> {
    let (work, gone) = (std::pin::pin!(work), std::pin::pin!(reader.closed()));
    match select(work, gone).await {
        Either::Left((done, _)) => Some(done),
        Either::Right(((), _)) => None,
    }
}
