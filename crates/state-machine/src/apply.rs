//! What one entry does: `apply(view, entry) -> { mutations, effects, response }`.
//!
//! A rejected command is a response, so that every replica takes the same branch; `Err` is only for
//! a fault of this node. Invariant: a rejected command changes nothing but the clock and its
//! session.

mod access;
mod append;
mod attest;
mod blobs;
mod branches;
mod buckets;
mod by_reference;
mod catalog_change;
mod clone;
mod compact;
mod connector;
mod constraints;
mod consumers;
mod define;
mod definition_change;
mod dependencies;
mod draft;
mod drop_dataset;
mod erasure;
mod evolve;
mod expire;
mod follow;
mod history;
mod indexes;
mod keep;
mod keyed;
mod lineage;
mod load;
mod locks;
mod maintenance;
mod materialized;
mod namespaces;
mod preview;
mod profiles;
mod properties;
mod query_views;
mod register;
mod rename;
mod reservation;
mod reshape;
mod rewind;
mod seal;
mod sequences;
mod session;
mod setback;
mod stage;
mod streams;
mod swept;
mod tombstone;
mod transaction;
mod trash;
mod truncate;
mod upload;
mod upsert;
mod views;

use alluvium_stdx::plant;
use alluvium_types::{
    AttestIn, CatalogChange, Command, CommandKind, DatasetKey, DefinitionFault, DropView, Envelope,
    ErasureChange, Error, Fenced, KeyedWrite, LogIndex, OpenSessionOf, Outcome, PutView,
    PutViewOver, RegisterWith, Rejection, Response, RowWrite, Tombstone, TombstoneSource, codec,
    limits,
};
use bytes::Bytes;

use crate::view::{Applied, View, ViewError};
use crate::{Key, Table, catalog};
use draft::{Draft, Stop};
pub use preview::{Preview, Previewed};
use session::Admission;

/// Bytes of an encoded response: sessions remember a thousand of them.
const RESPONSE_BYTES_MAX: usize = 4 * 1024;
/// Characters of a reason in a response that is too large.
const REASON_CHARS_MAX: usize = 512;

/// A command entry of the log.
#[derive(Debug, Clone, Copy)]
pub struct EntryRef<'a> {
    /// Its index.
    pub index: LogIndex,
    /// Its command, and who asked.
    pub envelope: &'a Envelope,
    /// Its rows or keys.
    pub body: &'a Bytes,
    /// [`payload_hash`] of command and body.
    pub payload_hash: u128,
}

/// Returns the hash that tells a retry from the reuse of a sequence number.
#[must_use]
pub fn payload_hash(command: &Command, body: &[u8]) -> u128 {
    let command = command.unfenced();
    if let Command::Keyed(KeyedWrite { write: RowWrite::Requested { hash, .. }, .. }) = command {
        return *hash;
    }
    if let Command::Keyed(keyed) = command {
        // A retry reads at another index, or reaches a node that does not declare keys yet.
        return payload_hash(&keyed.write.command(), body);
    }
    if let Command::Transaction(transaction) = command
        && let Some(hash) = transaction::request_hash(transaction)
    {
        return hash;
    }
    if let Command::Tombstone(Tombstone { dataset, predicate: Some(text), .. }) = command {
        return predicate_hash(*dataset, text);
    }
    if let Command::PutView(put) | Command::PutViewOver(PutViewOver { put, .. }) = command {
        // The key is drawn anew by each try, and what the view is over is looked at anew.
        let asked = Command::PutView(PutView { hash_key: [0; 32], ..put.clone() });
        return hash_of(&asked, body);
    }
    if let Command::Register(register) = command
        && codec::BASE_FORMAT < command.format()
    {
        // The node chooses the writer version, and may choose a newer one for a retry.
        let mut asked = register.clone();
        asked.options.recipe.writer_version = 1;
        return hash_of(&Command::Register(asked), body);
    }
    if let Command::RegisterWith(with) = command {
        let mut asked = with.clone();
        asked.register.options.recipe.writer_version = 1;
        return hash_of(&Command::RegisterWith(asked), body);
    }
    if let Command::Catalog(CatalogChange::RegisterOn { branch, table }) = command {
        let (branch, mut table) = (branch.clone(), table.clone());
        table.register.options.recipe.writer_version = 1;
        return hash_of(&Command::Catalog(CatalogChange::RegisterOn { branch, table }), body);
    }
    if let Command::Catalog(CatalogChange::StartBranch { name }) = command {
        // The cluster format decides between the two, and may be raised before a retry.
        return hash_of(
            &Command::Catalog(CatalogChange::CreateBranch { name: name.clone() }),
            body,
        );
    }
    if let Command::Erasure(
        ErasureChange::Begin { dataset, .. }
        | ErasureChange::BeginAcrossRenames { dataset, .. }
        | ErasureChange::BeginWithTargets { dataset, .. },
    ) = *command
    {
        return hash_of(&Command::Erasure(ErasureChange::Begin { dataset, salt: [0; 32] }), body);
    }
    hash_of(command, body)
}

fn hash_of(command: &Command, body: &[u8]) -> u128 {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    // A command that does not encode is larger than a header: it never becomes an entry.
    let encoded = codec::encode(command).unwrap_or_else(|_: Error| Vec::new());
    hasher.update(&(encoded.len() as u64).to_le_bytes());
    hasher.update(&encoded);
    hasher.update(body);
    hasher.digest128()
}

/// Hashes a predicate tombstone by what was asked for: a retry resolves the predicate again and finds other
/// keys, as its rows are hidden already, but it is the same command.
#[must_use]
pub fn predicate_hash(dataset: DatasetKey, predicate: &str) -> u128 {
    let (source, predicate) = (TombstoneSource::Inline, Some(predicate.to_owned()));
    let asked = Command::Tombstone(Tombstone { dataset, source, predicate });
    let encoded = codec::encode(&asked).unwrap_or_else(|_: Error| Vec::new());
    xxhash_rust::xxh3::xxh3_128(&encoded)
}

/// Applies an entry to the state that `view` shows.
///
/// # Errors
/// A fault of this node while reading its state; never anything that the entry says.
pub fn apply(view: &dyn View, entry: &EntryRef<'_>) -> Result<Applied, ViewError> {
    let clock_ms = catalog::clock(view)?;
    let mut now_ms = clock_ms.max(entry.envelope.proposed_at_ms);
    if plant::is_awake("wall-clock-in-apply") {
        now_ms = clock_ms.max(plant::wall_ms());
    }
    let mut draft = Draft::new(view, entry, now_ms);
    if now_ms > clock_ms {
        draft.put_small(Table::Clock, Key::empty(), &now_ms);
    }
    // Even if the command is rejected: a binary that cannot read the entry cannot replay the log.
    let format = entry.envelope.command.format();
    if codec::BASE_FORMAT < format && catalog::format(view)? < format {
        draft.put_small(Table::Format, Key::empty(), &format);
        if codec::DEPENDENCY_FORMAT <= format && catalog::recorded_since(view)? == LogIndex::MAX {
            // No earlier format has conversions.
            let has_unrecorded = catalog::format(view)? == codec::IDENTITY_FORMAT;
            let index = if has_unrecorded { draft.index } else { LogIndex(0) };
            draft.put_small(Table::RecordedSince, Key::empty(), &index);
            let index = draft.index;
            draft.put_small(Table::RecordedSince, Key::requests_since(), &index);
        }
    }
    let Some(Fenced { holder, command }) = entry.envelope.command.fence() else {
        return admit(draft, entry, None);
    };
    let (actor, command) = (entry.envelope.actor.clone(), Command::clone(command));
    let envelope = Envelope { actor, command, ..*entry.envelope };
    admit(draft, &EntryRef { envelope: &envelope, ..*entry }, Some(*holder))
}

/// Runs a command unless its session has a response to it, or `holder` has lost its locks.
fn admit(
    mut draft: Draft<'_>,
    entry: &EntryRef<'_>,
    holder: Option<u128>,
) -> Result<Applied, ViewError> {
    if let Err(rejection) = check_actor(entry.envelope) {
        return Ok(draft.finish(respond(entry, Outcome::Rejected(rejection))));
    }
    match session::admit(&draft, entry)? {
        Admission::Execute(record) => {
            let outcome = match locks::has_lost(&draft, holder)? {
                true => Outcome::Rejected(Rejection::Definition(DefinitionFault::LocksExpired)),
                false => execute(&mut draft, entry)?,
            };
            let response = respond(entry, outcome);
            if let Some(record) = record
                && !is_stale(entry, &response)
            {
                session::remember(&mut draft, entry, record, &response)?;
            }
            Ok(draft.finish(response))
        }
        Admission::Refuse(rejection) => {
            Ok(draft.finish(respond(entry, Outcome::Rejected(rejection))))
        }
        // Nothing at all changes: N retries leave the state of one try.
        Admission::Replay(response) => {
            Ok(Applied { mutations: Vec::new(), effects: Vec::new(), response })
        }
    }
}

fn check_actor(envelope: &Envelope) -> Result<(), Rejection> {
    let (length, limit) = (envelope.actor.len(), limits::ACTOR_BYTES_MAX);
    if length <= limit {
        return Ok(());
    }
    let error = Error::TooLarge { part: "actor", length: length as u64, limit: limit as u64 };
    Err(Rejection::illegal(envelope.command.kind(), &error))
}

/// Returns whether the proposer has resolved a predicate, checked a view or chosen versions in a state
/// that has changed since. It does so again under the same sequence number.
fn is_stale(entry: &EntryRef<'_>, response: &Response) -> bool {
    if let Outcome::Rejected(
        Rejection::BaseChanged { .. }
        | Rejection::Definition(DefinitionFault::HeadMoved { is_numbered: true, .. }),
    ) = &response.outcome
    {
        return true;
    }
    let is_predicate = matches!(
        &entry.envelope.command,
        Command::Tombstone(Tombstone { predicate: Some(_), .. })
            | Command::Keyed(KeyedWrite {
                write: RowWrite::Tombstone(Tombstone { predicate: Some(_), .. }),
                ..
            })
    );
    let is_refused =
        matches!(&response.outcome, Outcome::Rejected(Rejection::ExpectedIndex { .. }));
    is_refused && (is_predicate || transaction::is_statement(&entry.envelope.command))
}

/// Runs the command on a draft of its own, which is thrown away if it is rejected.
fn execute(draft: &mut Draft<'_>, entry: &EntryRef<'_>) -> Result<Outcome, ViewError> {
    let mut attempt = draft.attempt();
    let outcome = match run(&mut attempt, draft.view(), entry) {
        Ok(outcome) => outcome,
        Err(Stop::Rejected(rejection)) => return Ok(Outcome::Rejected(*rejection)),
        Err(Stop::Fault(fault)) => return Err(fault),
    };
    let done = attempt.into_done();
    draft.absorb(done);
    Ok(outcome)
}

fn run(draft: &mut Draft<'_>, before: &dyn View, entry: &EntryRef<'_>) -> Result<Outcome, Stop> {
    check_expected(draft, entry)?;
    let outcome = dispatch(draft, entry)?;
    streams::finish(draft)?;
    let Envelope { command, expected_index, .. } = entry.envelope;
    let is_conditional = expected_index.is_some() || !matches!(command, Command::Evolve(_));
    definition_change::finish(draft, before, is_conditional)?;
    Ok(outcome)
}

fn dispatch(draft: &mut Draft<'_>, entry: &EntryRef<'_>) -> Result<Outcome, Stop> {
    match &entry.envelope.command {
        Command::OpenSession(command) => session::open(draft, command.ttl_ms, None),
        Command::OpenSessionOf(OpenSessionOf { user, ttl_ms }) => {
            session::open(draft, *ttl_ms, Some(user))
        }
        Command::Register(command) => register::apply(draft, command, None),
        Command::RegisterWith(command) => register::apply_with(draft, command, None),
        Command::Evolve(command) => evolve::apply(draft, command),
        Command::Stage(command) => stage::apply(draft, command, entry),
        Command::Append(command) => append::apply(draft, command, entry.body),
        Command::Upsert(command) => upsert::apply(draft, command, entry.body),
        Command::Tombstone(command) => tombstone::apply(draft, command, entry.body),
        Command::Seal(command) => seal::apply(draft, command),
        Command::Compact(command) => compact::apply(draft, command),
        Command::Attest(command) => attest::apply(draft, command, None),
        Command::AttestIn(AttestIn { bucket, attest }) => {
            attest::apply(draft, attest, Some(bucket))
        }
        Command::Expire(command) => expire::apply(draft, command),
        Command::Swept(command) => swept::apply(draft, command),
        Command::Drop(command) => drop_dataset::apply(draft, command),
        // Digests are noted and compared where they are known: when the entry is committed to the store.
        Command::Checkpoint(_) => Ok(Outcome::Checked),
        Command::Transaction(command) => transaction::apply(draft, command),
        Command::PutView(command) => views::put(draft, command),
        Command::PutViewOver(command) => views::put_over(draft, command),
        Command::DropView(command) => views::end(draft, command),
        Command::Access(change) => access::apply(draft, change),
        Command::Bucket(change) => buckets::apply(draft, change),
        Command::Keep(command) => keep::apply(draft, command),
        Command::Blob(change) => blobs::apply(draft, change),
        Command::Maintenance(command) => maintenance::apply(draft, command),
        Command::Keyed(command) => keyed::apply(draft, command, entry),
        Command::Catalog(change) => catalog_change::apply(draft, change),
        Command::Erasure(change) => erasure::apply(draft, change, entry.body),
    }
}

/// Compares `expected_index` with the last change that users can see. Seals, compactions,
/// attestations and sweeps do not count: they change where rows are, not which there are.
fn check_expected(draft: &Draft<'_>, entry: &EntryRef<'_>) -> Result<(), Stop> {
    let Some(expected) = entry.envelope.expected_index else { return Ok(()) };
    let actual = match &entry.envelope.command {
        // A transaction has conditions of its own, one for each dataset.
        Command::OpenSession(_)
        | Command::OpenSessionOf(_)
        | Command::Checkpoint(_)
        | Command::Transaction(_)
        | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(_), .. }) => return Ok(()),
        Command::Register(command)
        | Command::RegisterWith(RegisterWith { register: command, .. }) => {
            draft.changed_at(None, &command.name)?
        }
        Command::Catalog(change) => catalog_change::changed_at(draft, change)?,
        Command::PutView(PutView { name, .. })
        | Command::PutViewOver(PutViewOver { put: PutView { name, .. }, .. })
        | Command::DropView(DropView { name }) => {
            catalog::view_changed_at(draft.view(), name)?.unwrap_or(LogIndex(0))
        }
        Command::Access(change) => {
            let found = catalog::user(draft.view(), change.user())?;
            found.map_or(LogIndex(0), |found| found.changed_at)
        }
        Command::Bucket(change) => {
            let Some(name) = change.name() else { return Ok(()) };
            let found = catalog::bucket(draft.view(), name.as_str())?;
            let there = found.filter(|found| found.place.is_some());
            there.map_or(LogIndex(0), |found| found.changed_at)
        }
        Command::Blob(change) => {
            let found = catalog::blob(draft.view(), change.bucket.as_str(), &change.name)?;
            found.map_or(LogIndex(0), |found| found.changed_at)
        }
        Command::Maintenance(command) if command.dataset().is_none() => return Ok(()),
        Command::Erasure(change) if change.dataset().is_none() => return Ok(()),
        Command::Evolve(_)
        | Command::Erasure(_)
        | Command::Maintenance(_)
        | Command::Keep(_)
        | Command::Stage(_)
        | Command::Append(_)
        | Command::Upsert(_)
        | Command::Tombstone(_)
        | Command::Seal(_)
        | Command::Compact(_)
        | Command::Attest(_)
        | Command::AttestIn(_)
        | Command::Expire(_)
        | Command::Swept(_)
        | Command::Keyed(_)
        | Command::Drop(_) => {
            let key = entry.envelope.command.dataset().expect("these name a dataset");
            draft.live_dataset(key)?;
            catalog::counters(draft.view(), key)?.changed_at
        }
    };
    match actual == expected {
        true => Ok(()),
        false => Err(Rejection::ExpectedIndex { expected, actual }.into()),
    }
}

/// Makes the response, and keeps it small: a rejection can quote types of any size.
fn respond(entry: &EntryRef<'_>, outcome: Outcome) -> Response {
    let response = Response { index: entry.index, outcome };
    let small = codec::encode(&response).is_ok_and(|bytes| bytes.len() <= RESPONSE_BYTES_MAX);
    match (small, &response.outcome) {
        (false, Outcome::Rejected(rejection)) => {
            let reason = rejection.stored_text().chars().take(REASON_CHARS_MAX).collect();
            let command: CommandKind = entry.envelope.command.kind();
            let outcome = Outcome::Rejected(Rejection::Illegal { command, reason });
            Response { index: entry.index, outcome }
        }
        (true | false, _) => response,
    }
}

#[cfg(test)]
mod tests;
