//! Sessions: a retry returns the first result, whoever leads and whatever was restored.
//!
//! Time here is log time, so that every replica closes the same sessions at the same entry.
//! Invariant: a session's results are those of the last `SESSION_WINDOW` numbers up to its highest.

use alluvium_stdx::plant::{self, is_awake};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    LogIndex, Outcome, Rejection, Response, Sequence, SessionId, SessionRef, Share, UserName,
    limits,
};

use crate::record::{PAGE_RESULTS, ResultPage, ResultRecord, SessionRecord};
use crate::view::{ScanRange, ViewError};
use crate::{Key, Table, catalog};

use super::EntryRef;
use super::draft::{Draft, Stop};

/// Up to this many results, deleting each one costs less than a scan.
const POINT_DELETES_MAX: u64 = 16;

/// What becomes of a command, by its session.
pub(super) enum Admission {
    /// It runs; its result is remembered in the session, if it has one.
    Execute(Option<SessionRecord>),
    /// It ran before: this was its answer.
    Replay(Response),
    /// It cannot be told whether it ran.
    Refuse(Rejection),
}

pub(super) fn admit(draft: &Draft<'_>, entry: &EntryRef<'_>) -> Result<Admission, ViewError> {
    match entry.envelope.session {
        Some(session) => admit_number(draft, session, &entry.envelope.actor, entry.payload_hash),
        None => Ok(Admission::Execute(None)),
    }
}

/// Records the responses of a combined write. Apply cannot take a share's rows out of the body, so
/// one that must not run rejects the whole write.
pub(super) fn answer_shares(
    draft: &mut Draft<'_>,
    shares: &[Share],
    actor: &str,
    outcome: fn(u64) -> Outcome,
) -> Result<(), Stop> {
    let page = |it: &Share| (it.session.id, it.session.sequence.0 / PAGE_RESULTS);
    // In an ascending run, no result changes whether a later share is admitted.
    for run in shares.chunk_by(|a, b| page(a) == page(b) && a.session.sequence < b.session.sequence)
    {
        let record = admit_share(draft, &run[0], actor)?;
        for share in run[1..].iter().filter(|it| it.session.sequence <= record.sequence_max) {
            admit_share(draft, share, actor)?;
        }
        let results = Vec::from_iter(run.iter().map(|&Share { session, payload_hash, rows }| {
            let response = Response { index: draft.index, outcome: outcome(rows.into()) };
            (session.sequence, ResultRecord { payload_hash, response })
        }));
        store_results(draft, run[0].session.id, record, results)?;
    }
    Ok(())
}

fn admit_share(draft: &Draft<'_>, share: &Share, actor: &str) -> Result<SessionRecord, Stop> {
    match admit_number(draft, share.session, actor, share.payload_hash)? {
        Admission::Execute(Some(record)) => Ok(record),
        Admission::Refuse(rejection) => Err(rejection.into()),
        Admission::Replay(_) | Admission::Execute(None) => {
            let SessionRef { id, sequence } = share.session;
            Err(Rejection::SequenceConflict { session: id, sequence }.into())
        }
    }
}

fn admit_number(
    draft: &Draft<'_>,
    SessionRef { id, sequence }: SessionRef,
    actor: &str,
    payload_hash: u128,
) -> Result<Admission, ViewError> {
    let record: Option<SessionRecord> = draft.record(Table::Session, &Key::session(id))?;
    let is_local = is_awake("session-expiry-by-local-clock");
    let now_ms = if is_local { plant::wall_ms() } else { draft.now_ms };
    let Some(record) = record.filter(|record| record.is_open(now_ms)) else {
        return Ok(Admission::Refuse(Rejection::SessionExpired { session: id }));
    };
    if !catalog::is_session_of(draft.view(), id, actor)? {
        return Ok(Admission::Refuse(Rejection::SessionExpired { session: id }));
    }
    let window = limits::SESSION_WINDOW;
    if sequence.0.saturating_add(window) <= record.sequence_max.0 {
        let rejection = Rejection::SequenceTooOld { session: id, sequence, window };
        return Ok(Admission::Refuse(rejection));
    }
    // No number above the highest was ever answered.
    if record.sequence_max < sequence {
        return Ok(Admission::Execute(Some(record)));
    }
    Ok(match catalog::session_result(draft.view(), SessionRef { id, sequence })? {
        Some(first)
            if first.payload_hash == payload_hash || is_awake("dedup-accepts-other-payload") =>
        {
            Admission::Replay(first.response)
        }
        Some(_) => Admission::Refuse(Rejection::SequenceConflict { session: id, sequence }),
        None => Admission::Execute(Some(record)),
    })
}

/// Remembers what a command of a session answered.
pub(super) fn remember(
    draft: &mut Draft<'_>,
    entry: &EntryRef<'_>,
    record: SessionRecord,
    response: &Response,
) -> Result<(), ViewError> {
    let Some(session) = entry.envelope.session else { return Ok(()) };
    // The command may have closed the session that sent it, by opening one too many.
    if draft.record::<SessionRecord>(Table::Session, &Key::session(session.id))?.is_none() {
        return Ok(());
    }
    let result = ResultRecord { payload_hash: entry.payload_hash, response: response.clone() };
    store_results(draft, session.id, record, vec![(session.sequence, result)])
}

/// Stores ascending results of one page.
fn store_results(
    draft: &mut Draft<'_>,
    id: SessionId,
    mut record: SessionRecord,
    results: ResultPage,
) -> Result<(), ViewError> {
    let Some(&(sequence, _)) = results.last() else { return Ok(()) };
    if IDENTITY_FORMAT <= catalog::format(draft.view())? {
        add_to_page(draft, SessionRef { id, sequence }, record.sequence_max, results)?;
        record.sequence_max = record.sequence_max.max(sequence);
    } else {
        for (sequence, result) in results {
            draft.put_small(Table::SessionResult, Key::session_result(id, sequence), &result);
            if sequence > record.sequence_max {
                forget_results(draft, id, record.sequence_max, sequence)?;
                record.sequence_max = sequence;
            }
        }
    }
    // Most commands of a busy session leave its place among the others as it is.
    let (before, after) = (activity(record.active_at_ms, id), activity(draft.now_ms, id));
    if before != after {
        draft.delete(Table::SessionByActivity, before);
        draft.put_small(Table::SessionByActivity, after, &());
    }
    record.active_at_ms = draft.now_ms;
    draft.put_small(Table::Session, Key::session(id), &record);
    Ok(())
}

/// Stores results, and removes the pages that leave the window. So the appends of a session in one
/// entry write one record for each page, and few of them delete one. Results of an earlier format
/// stay until the session ends.
fn add_to_page(
    draft: &mut Draft<'_>,
    SessionRef { id, sequence }: SessionRef,
    highest: Sequence,
    results: ResultPage,
) -> Result<(), ViewError> {
    let key = Key::result_page(id, sequence.0 / PAGE_RESULTS);
    let mut page: ResultPage = draft.record(Table::ResultPage, &key)?.unwrap_or_default();
    page.extend(results);
    draft.put_small(Table::ResultPage, key, &page);
    let oldest = |end: Sequence| end.0.saturating_sub(limits::SESSION_WINDOW - 1) / PAGE_RESULTS;
    for page in oldest(highest)..oldest(sequence).min(highest.0 / PAGE_RESULTS + 1) {
        draft.delete(Table::ResultPage, Key::result_page(id, page));
    }
    Ok(())
}

/// Returns where a session stands among those that may be closed: by the second of its last command.
fn activity(active_at_ms: u64, id: SessionId) -> Key {
    Key::session_activity(active_at_ms - active_at_ms % limits::SESSION_ACTIVITY_STEP_MS, id)
}

/// Removes the results that leave the window when its end moves, before format 14.
fn forget_results(
    draft: &mut Draft<'_>,
    id: SessionId,
    before: Sequence,
    after: Sequence,
) -> Result<(), ViewError> {
    let Some(last) = after.0.checked_sub(limits::SESSION_WINDOW) else { return Ok(()) };
    // Lower numbers have left before: a store may have to step over what is left of each of them.
    let first = Sequence(before.0.saturating_add(1).saturating_sub(limits::SESSION_WINDOW));
    if after.0 - before.0 <= POINT_DELETES_MAX {
        // Deleting a missing key changes nothing, and the commit reads each key anyway.
        for number in first.0..=last {
            draft.delete(Table::SessionResult, Key::session_result(id, Sequence(number)));
        }
        return Ok(());
    }
    let most = (after.0 - before.0).min(limits::SESSION_WINDOW);
    let prefix = Key::session(id);
    let limit = usize::try_from(most).expect("at most the window").saturating_add(1);
    let from = Key::session_result(id, first);
    let from = Some(&from);
    let range = ScanRange { table: Table::SessionResult, prefix: &prefix, from, limit };
    for (key, _) in draft.view().scan_at(&range, LogIndex::MAX)? {
        if key.last_number().is_none_or(|number| number > last) {
            break;
        }
        draft.delete(Table::SessionResult, key);
    }
    Ok(())
}

/// Opens a session whose id is the entry's index. A time to live of zero is the default one.
pub(super) fn open(
    draft: &mut Draft<'_>,
    ttl_ms: u64,
    owner: Option<&UserName>,
) -> Result<Outcome, Stop> {
    let closed = close_idle(draft)?;
    let count: u64 = draft.record(Table::SessionCount, &Key::empty())?.unwrap_or(0);
    assert!(closed <= count, "{closed} sessions closed of {count}");
    let id = SessionId(draft.index.0);
    let ttl_ms = match ttl_ms {
        0 => limits::SESSION_TTL_MS_DEFAULT,
        asked => asked.min(limits::SESSION_TTL_MS_MAX),
    };
    let record = SessionRecord { ttl_ms, active_at_ms: draft.now_ms, sequence_max: Sequence(0) };
    draft.put_small(Table::Session, Key::session(id), &record);
    draft.put_small(Table::SessionByActivity, activity(draft.now_ms, id), &());
    if let Some(owner) = owner {
        draft.put_small(Table::SessionOwner, Key::session(id), owner);
    }
    let count = count - closed + 1;
    assert!(count <= limits::SESSIONS_MAX, "{count} sessions are open");
    draft.put_small(Table::SessionCount, Key::empty(), &count);
    Ok(Outcome::SessionOpened { session: id })
}

/// Closes the longest idle sessions, as far as seconds tell: those that expired, and one more if there is no room for
/// another. Returns how many.
fn close_idle(draft: &mut Draft<'_>) -> Result<u64, ViewError> {
    let count: u64 = draft.record(Table::SessionCount, &Key::empty())?.unwrap_or(0);
    let prefix = Key::empty();
    let limit = limits::SESSIONS_EXPIRED_PER_ENTRY_MAX;
    let range = ScanRange { table: Table::SessionByActivity, prefix: &prefix, from: None, limit };
    let (mut closed, mut longest_idle) = (0, None);
    for (key, _) in draft.view().scan_at(&range, LogIndex::MAX)? {
        let table = Table::SessionByActivity;
        let id = SessionId(key.last_number().ok_or(ViewError::Dangling { table })?);
        let record: Option<SessionRecord> = draft.record(Table::Session, &Key::session(id))?;
        let record = record.ok_or(ViewError::Dangling { table })?;
        if record.is_open(draft.now_ms) {
            longest_idle = longest_idle.or(Some((id, record)));
        } else {
            close(draft, id, &record)?;
            closed += 1;
        }
    }
    if let Some((id, record)) = longest_idle
        && count - closed >= limits::SESSIONS_MAX
    {
        close(draft, id, &record)?;
        closed += 1;
    }
    Ok(closed)
}

/// Closes the sessions of a user.
pub(super) fn close_owned(draft: &mut Draft<'_>, owner: &UserName) -> Result<(), ViewError> {
    let table = Table::SessionOwner;
    for key in catalog::keys(draft.view(), table, &Key::empty())? {
        let id = SessionId(key.last_number().ok_or(ViewError::Dangling { table })?);
        if catalog::session_owner(draft.view(), id)?.as_ref() == Some(owner) {
            let record: Option<SessionRecord> = draft.record(Table::Session, &key)?;
            close(draft, id, &record.ok_or(ViewError::Dangling { table })?)?;
            let count: u64 = draft.record(Table::SessionCount, &Key::empty())?.unwrap_or(0);
            assert!(0 < count, "session {} was open and not counted", id.0);
            draft.put_small(Table::SessionCount, Key::empty(), &(count - 1));
        }
    }
    Ok(())
}

fn close(draft: &mut Draft<'_>, id: SessionId, record: &SessionRecord) -> Result<(), ViewError> {
    for table in [Table::SessionResult, Table::ResultPage] {
        for key in catalog::keys(draft.view(), table, &Key::session(id))? {
            draft.delete(table, key);
        }
    }
    draft.delete(Table::SessionByActivity, activity(record.active_at_ms, id));
    draft.delete(Table::Session, Key::session(id));
    if catalog::session_owner(draft.view(), id)?.is_some() {
        draft.delete(Table::SessionOwner, Key::session(id));
    }
    Ok(())
}

impl SessionRecord {
    /// Says whether its time to live has not passed. A session is open through the last millisecond
    /// of it.
    #[must_use]
    pub fn is_open(&self, now_ms: u64) -> bool {
        now_ms <= self.active_at_ms.saturating_add(self.ttl_ms)
    }
}
