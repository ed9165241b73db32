//! The progress of a node that is still opening, for readiness probes and logs.

use tokio::sync::watch;

/// The startup progress of a node. Clones share it.
#[derive(Debug, Clone)]
pub struct Opening(watch::Sender<Stage>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Stage {
    text: String,
    /// Whether it lasts as long as others are away, or somebody has to act.
    waits: bool,
}

impl Default for Opening {
    fn default() -> Self {
        Self(watch::Sender::new(Stage { text: "not started".to_owned(), waits: false }))
    }
}

impl Opening {
    /// Says what the node does now, which ends by itself.
    pub(crate) fn begins(&self, text: &str) {
        self.0.send_replace(Stage { text: text.to_owned(), waits: false });
    }

    /// Says what the node waits for; returns whether that is news.
    pub(crate) fn waits(&self, text: String) -> bool {
        let new = Stage { text, waits: true };
        self.0.send_if_modified(|stage| {
            let is_new = *stage != new;
            *stage = new;
            is_new
        })
    }

    /// Returns a description of the current startup stage.
    #[must_use]
    pub fn stage(&self) -> String {
        self.0.borrow().text.clone()
    }

    /// Completes when startup is waiting for other members or for an operator.
    pub async fn waiting(&self) {
        let mut stage = self.0.subscribe();
        let waits = stage.wait_for(|stage| stage.waits).await;
        drop(waits.expect("the sender is borrowed here"));
    }
}
