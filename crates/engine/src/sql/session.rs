//! What a SQL connection keeps between its transactions: its settings and its temporary tables.
//!
//! A temporary table is one that a transaction has created and that no commit ever proposes. It
//! stays on this node, in memory or spilled, and goes with the last handle of its session.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_query::{Distribution, Pending, SessionNames, TextStyle};
use alluvium_types::Step;

use crate::effects::{Connection, NOTICES_MAX};

#[derive(Debug, Default)]
pub(crate) struct SqlSession {
    state: Mutex<State>,
    pub(crate) connection: Arc<Connection>,
}

#[derive(Debug, Default)]
struct State {
    temporary: Temporary,
    names: Arc<SessionNames>,
    zone: Option<Arc<str>>,
    style: TextStyle,
    distribution: Option<Distribution>,
    lock_timeout: Option<Duration>,
    notices: Vec<String>,
}

/// The temporary tables of a session.
#[derive(Debug, Clone, Default)]
pub(crate) struct Temporary {
    /// The steps that define them.
    pub(crate) steps: Vec<Step>,
    /// Their definitions and rows.
    pub(crate) pending: Arc<Pending>,
    /// Whether they are frames, which end with their statement.
    pub(crate) are_frames: bool,
}

impl SqlSession {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn names(&self) -> Arc<SessionNames> {
        Arc::clone(&self.state().names)
    }

    pub(crate) fn change_names(&self, change: impl FnOnce(&mut SessionNames)) {
        change(Arc::make_mut(&mut self.state().names));
    }

    pub(crate) fn zone(&self) -> Option<Arc<str>> {
        self.state().zone.clone()
    }

    pub(crate) fn set_zone(&self, zone: Option<Arc<str>>) {
        self.state().zone = zone;
    }

    pub(crate) fn style(&self) -> TextStyle {
        self.state().style
    }

    pub(crate) fn set_style(&self, style: TextStyle) {
        self.state().style = style;
    }

    pub(crate) fn distribution(&self) -> Option<Distribution> {
        self.state().distribution
    }

    pub(crate) fn set_distribution(&self, setting: Option<Distribution>) {
        self.state().distribution = setting;
    }

    pub(crate) fn lock_timeout(&self) -> Option<Duration> {
        self.state().lock_timeout
    }

    pub(crate) fn set_lock_timeout(&self, timeout: Option<Duration>) {
        self.state().lock_timeout = timeout;
    }

    pub(crate) fn temporary(&self) -> Temporary {
        self.state().temporary.clone()
    }

    pub(crate) fn set_temporary(&self, temporary: Temporary) {
        self.state().temporary = temporary;
    }

    pub(crate) fn has_frames(&self) -> bool {
        self.state().temporary.are_frames
    }

    /// Returns whether no temporary table or search path changes what a name refers to.
    pub(crate) fn has_default_names(&self) -> bool {
        let state = self.state();
        state.temporary.steps.is_empty() && state.names.search_path.is_none()
    }

    pub(crate) fn notify(&self, notice: String) {
        let notices = &mut self.state().notices;
        notices.extend((notices.len() < NOTICES_MAX).then_some(notice));
    }

    pub(crate) fn take_notices(&self) -> Vec<String> {
        std::mem::take(&mut self.state().notices)
    }
}
