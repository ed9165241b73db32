//! Opening a client session.

use std::time::Duration;

use alluvium_types::{Command, OpenSession, OpenSessionOf, Outcome, SessionId, limits};

use crate::api::Caller;
use crate::error::Error;
use crate::log::proposer::Proposer;

impl Proposer {
    pub(crate) async fn open_session(
        &self,
        actor: &str,
        ttl: Option<Duration>,
    ) -> Result<SessionId, Error> {
        let ttl_ms = ttl.map_or(limits::SESSION_TTL_MS_DEFAULT, |ttl| {
            u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX)
        });
        let command = match self.who.user.clone() {
            Some(user) => Command::OpenSessionOf(OpenSessionOf { user, ttl_ms }),
            None => Command::OpenSession(OpenSession { ttl_ms }),
        };
        let response = self.propose(&Caller::named(actor), command, &[]).await?;
        let Outcome::SessionOpened { session } = response.outcome else {
            unreachable!("open_session returned {:?}", response.outcome)
        };
        Ok(session)
    }
}
