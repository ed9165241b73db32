//! The replay of a recorded response to a request that is retried under its sequence number.
//!
//! The log itself replays a command that is proposed again. An operation that builds its command
//! from the current state would build another one, so it calls [`Proposer::replay`] first. Only
//! this module interprets a recorded response.

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ResultRecord;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{LogIndex, Outcome, Rejection, Response, SessionRef};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::proposer::Proposer;

/// The high 32 bits of every [`RequestHash`], which distinguish it from the hash of an entry.
const MARK: u128 = 0x7265_7175;
const MARK_SHIFT: u32 = 96;

/// What a session records of a request whose attempts have different entries, because the server
/// chooses or computes values. It tells a retry from the reuse of a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestHash(pub(crate) u128);

impl RequestHash {
    pub(crate) fn new(hash: u128) -> Self {
        Self((MARK << MARK_SHIFT) | (hash >> (u128::BITS - MARK_SHIFT)))
    }
}

/// What a request does, which determines the outcomes that its first attempt can have had.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Operation {
    /// An append or an upsert.
    AddRows,
    ChangeAccess,
    ChangeBuckets,
    /// A clone or an undrop, with or without a condition.
    CloneOrUndrop,
    /// A transaction that reports no row count.
    Commit,
    Compact,
    CreateIndex,
    /// A `DELETE` statement, with the hash of its predicate.
    DeleteStatement(u128),
    /// A delete by a predicate, with its hash.
    DeleteWhere(u128),
    /// A drop or a purge of a table.
    Drop,
    Erase,
    Evolve,
    Expire,
    Load,
    /// A change of an index or of a profile.
    Maintain,
    Pin,
    PutView,
    /// A transaction that reports a row count.
    Write,
}

impl Operation {
    /// Returns whether a result can be of this operation.
    fn yields(self, result: &ResultRecord) -> bool {
        let outcome = &result.response.outcome;
        let is_commit = matches!(outcome, Outcome::Committed { .. });
        let is_write = matches!(outcome, Outcome::Upserted { .. });
        let is_tombstone = matches!(outcome, Outcome::Tombstoned { .. });
        match self {
            Self::AddRows => is_write || matches!(outcome, Outcome::Appended { .. }),
            Self::ChangeAccess => matches!(outcome, Outcome::AccessChanged),
            Self::ChangeBuckets => matches!(outcome, Outcome::BucketsChanged),
            Self::CloneOrUndrop => is_commit || matches!(outcome, Outcome::Registered { .. }),
            Self::Commit => is_commit,
            Self::Compact => matches!(outcome, Outcome::CompactionPlanned { .. }),
            Self::CreateIndex => is_commit || matches!(outcome, Outcome::Maintained),
            Self::DeleteStatement(hash) => is_write || Self::DeleteWhere(hash).yields(result),
            Self::DeleteWhere(hash) => is_tombstone && result.payload_hash == hash,
            Self::Drop => matches!(outcome, Outcome::Dropped),
            Self::Erase => is_tombstone,
            Self::Evolve => matches!(outcome, Outcome::Evolved { .. }),
            Self::Expire => matches!(outcome, Outcome::Expired { .. }),
            Self::Load => is_commit || is_write,
            Self::Maintain => matches!(outcome, Outcome::Maintained),
            Self::Pin => matches!(outcome, Outcome::Kept),
            Self::PutView => matches!(outcome, Outcome::ViewPut { .. }),
            Self::Write => is_write,
        }
    }
}

impl Proposer {
    /// Returns the result of the first attempt, if one has used the caller's sequence number. Its
    /// count is that of rows or keys, or else one.
    ///
    /// A recorded rejection is an error again, and the result of another operation is a conflict.
    pub(crate) async fn replay(
        &self,
        caller: &Caller,
        operation: Operation,
    ) -> Result<Option<Written>, Error> {
        Ok(self.replay_response(caller, operation).await?.map(written))
    }

    /// As [`Self::replay`], for a caller that has waited for a linearizable index.
    pub(crate) fn replay_local(
        &self,
        caller: &Caller,
        operation: Operation,
    ) -> Result<Option<Written>, Error> {
        let first = self.recorded_local(caller)?;
        first.map(|first| self.accept(caller, operation, first).map(written)).transpose()
    }

    /// As [`Self::replay`], for an operation that continues where its first attempt has stopped.
    pub(crate) async fn replay_response(
        &self,
        caller: &Caller,
        operation: Operation,
    ) -> Result<Option<Response>, Error> {
        self.recorded(caller).await?.map(|first| self.accept(caller, operation, first)).transpose()
    }

    /// Returns the recorded response, of any operation.
    pub(crate) async fn answer_to(&self, caller: &Caller) -> Result<Option<Response>, Error> {
        Ok(self.recorded(caller).await?.map(|record| record.response))
    }

    /// Returns whether the caller's sequence number has a result at a linearizable index.
    pub(crate) async fn is_retry(&self, caller: &Caller) -> Result<bool, Error> {
        Ok(self.recorded(caller).await?.is_some())
    }

    /// Returns whether the caller's sequence number has a result in what this node has applied. That
    /// result is final, even if it is a rejection.
    pub(crate) fn is_recorded(&self, caller: &Caller) -> Result<bool, Error> {
        Ok(self.recorded_local(caller)?.is_some())
    }

    /// Returns whether that result is of a request with a [`RequestHash`].
    pub(crate) fn has_recorded_request(&self, caller: &Caller) -> Result<bool, Error> {
        Ok(self.recorded_local(caller)?.is_some_and(|it| it.payload_hash >> MARK_SHIFT == MARK))
    }

    /// Returns whether that result is of an entry or a request with a hash.
    pub(crate) fn has_recorded(&self, caller: &Caller, hash: u128) -> Result<bool, Error> {
        Ok(self.recorded_local(caller)?.is_some_and(|it| it.payload_hash == hash))
    }

    /// Returns that result if it is of a request, and no rejection.
    pub(crate) fn recorded_request(
        &self,
        caller: &Caller,
        request: RequestHash,
    ) -> Result<Option<Written>, Error> {
        let first = self.recorded_local(caller)?.filter(|it| it.payload_hash == request.0);
        Ok(first.filter(|it| Operation::AddRows.yields(it)).map(|it| written(it.response)))
    }

    /// Returns whether a write can have its session record a [`RequestHash`].
    pub(crate) fn can_record_request(&self, caller: &Caller) -> Result<bool, Error> {
        Ok(caller.session.is_some() && DEPENDENCY_FORMAT <= self.cluster_format()?)
    }

    /// Fails if that result is of another request. One from before format 15 cannot be compared.
    pub(crate) fn check_request(&self, caller: &Caller, own: RequestHash) -> Result<(), Error> {
        let Some(first) = self.recorded_local(caller)? else { return Ok(()) };
        let is_earlier = first.response.index <= catalog::requests_since(self.cx.view())?;
        match is_earlier || first.payload_hash == own.0 {
            true => Ok(()),
            false => Err(sequence_conflict(caller)),
        }
    }

    /// As [`Self::replay`], for a request that has a hash if its attempts differ.
    pub(crate) async fn replay_request(
        &self,
        caller: &Caller,
        operation: Operation,
        request: Option<RequestHash>,
    ) -> Result<Option<Written>, Error> {
        let Some(first) = self.recorded(caller).await? else { return Ok(None) };
        request.into_iter().try_for_each(|it| self.check_request(caller, it))?;
        Ok(Some(written(self.accept(caller, operation, first)?)))
    }

    /// Returns the index of that result.
    pub(crate) fn recorded_index(&self, caller: &Caller) -> Result<Option<LogIndex>, Error> {
        Ok(self.recorded_local(caller)?.map(|first| first.response.index))
    }

    fn accept(
        &self,
        caller: &Caller,
        operation: Operation,
        first: ResultRecord,
    ) -> Result<Response, Error> {
        if let Outcome::Rejected(rejection) = first.response.outcome {
            return Err(self.name_dropped(Error::Rejected(rejection)));
        }
        match operation.yields(&first) {
            true => Ok(first.response),
            false => Err(sequence_conflict(caller)),
        }
    }

    async fn recorded(&self, caller: &Caller) -> Result<Option<ResultRecord>, Error> {
        match caller.session {
            Some(_) => self.linearizable().await?,
            None => return Ok(None),
        };
        self.recorded_local(caller)
    }

    fn recorded_local(&self, caller: &Caller) -> Result<Option<ResultRecord>, Error> {
        let Some((session, sequence)) = caller.session else { return Ok(None) };
        if !catalog::is_session_of(self.cx.view(), session, &self.actor(caller))? {
            return Ok(None);
        }
        Ok(catalog::session_result(self.cx.view(), SessionRef { id: session, sequence })?)
    }
}

/// Returns the error for a sequence number that another request has used.
pub(crate) fn sequence_conflict(caller: &Caller) -> Error {
    let (session, sequence) = caller.session.expect("a result is recorded for it");
    Error::Rejected(Rejection::SequenceConflict { session, sequence })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others change one object")]
fn written(response: Response) -> Written {
    let count = match response.outcome {
        Outcome::Appended { rows } | Outcome::Upserted { rows } => rows,
        Outcome::Tombstoned { keys } => keys,
        _ => 1,
    };
    Written { index: response.index, count }
}
