//! Client sessions: opening one, and finding the recorded response to a retried command.

use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ResultRecord;
use alluvium_types::{
    Command, OpenSession, OpenSessionOf, Outcome, Rejection, Response, SessionId, SessionRef,
    limits,
};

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

    /// Returns what a session's number was answered with before, if it was: for calls that read the state to
    /// make their command, and would make another one now.
    ///
    /// A first answer of a rejection is an error again; one to another kind of call is a conflict.
    pub(crate) async fn first_response(
        &self,
        caller: &Caller,
        is_this_kind: impl Fn(&Outcome) -> bool,
    ) -> Result<Option<Response>, Error> {
        let Some(first) = self.recorded(caller).await? else { return Ok(None) };
        let response = first.response;
        if let Outcome::Rejected(rejection) = response.outcome {
            return Err(self.name_dropped(Error::Rejected(rejection)));
        }
        match is_this_kind(&response.outcome) {
            true => Ok(Some(response)),
            false => Err(sequence_conflict(caller)),
        }
    }

    pub(crate) async fn answer_to(&self, caller: &Caller) -> Result<Option<Response>, Error> {
        Ok(self.recorded(caller).await?.map(|record| record.response))
    }

    /// Returns what is remembered of a session's number at a linearizable index.
    pub(crate) async fn recorded(&self, caller: &Caller) -> Result<Option<ResultRecord>, Error> {
        match caller.session {
            Some(_) => self.linearizable().await?,
            None => return Ok(None),
        };
        self.recorded_here(caller)
    }

    /// Returns what is remembered of a session's number in what is applied here: after a linearizable index was asked for.
    pub(crate) fn recorded_here(&self, caller: &Caller) -> Result<Option<ResultRecord>, Error> {
        let Some((session, sequence)) = caller.session else { return Ok(None) };
        if !catalog::is_session_of(self.cx.view(), session, &self.actor(caller))? {
            return Ok(None);
        }
        Ok(catalog::session_result(self.cx.view(), SessionRef { id: session, sequence })?)
    }
}

/// Makes the error for a session's number that another command has used.
pub(crate) fn sequence_conflict(caller: &Caller) -> Error {
    let (session, sequence) = caller.session.expect("a result was remembered for it");
    Error::Rejected(Rejection::SequenceConflict { session, sequence })
}
