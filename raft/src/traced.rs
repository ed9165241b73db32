//! Trace spans for the commit and the apply of a proposal.
//!
//! Tracing does not change how an entry is processed. An untraced request waits only for the
//! response.

use openraft::impls::ProgressResponder;
use openraft::type_config::alias::OneshotReceiverOf;
use tracing::Span;

use crate::type_config::{LogId, TypeConfig};

/// The pending response to a proposal.
pub(crate) struct PendingResponse<T: Send> {
    /// Set if the request is traced.
    committed: Option<OneshotReceiverOf<TypeConfig, LogId>>,
    answer: OneshotReceiverOf<TypeConfig, T>,
    committing: Span,
}

impl<T: Send + 'static> PendingResponse<T> {
    /// Returns the responder for openraft, and the pending response.
    pub(crate) fn new(leads: impl FnOnce() -> bool) -> (ProgressResponder<TypeConfig, T>, Self) {
        // A follower commits nothing: it redirects to the leader at once.
        let committing = match alluvium_trace::is_traced() && leads() {
            true => alluvium_trace::part("commit"),
            false => Span::none(),
        };
        if committing.is_disabled() {
            let (responder, answer) = ProgressResponder::complete_only();
            return (responder, Self { committed: None, answer, committing });
        }
        let (responder, committed, answer) = ProgressResponder::new();
        (responder, Self { committed: Some(committed), answer, committing })
    }

    /// Waits for the response. Returns `None` if there will be none.
    pub(crate) async fn answer(self) -> Option<T> {
        let Self { committed, answer, committing } = self;
        // An entry that does not commit also gets a response, and its commit sender is dropped.
        let is_committed = match committed {
            Some(committed) => committed.await.is_ok(),
            None => false,
        };
        drop(committing);
        let _applying = is_committed.then(|| alluvium_trace::part("apply"));
        answer.await.ok()
    }
}
