//! Log entries decoded for display.

use alluvium_raft::Frame;
use alluvium_types::{
    AccessChange, AttestIn, AttestOutcome, BlobChange, BucketChange, CatalogChange, Checkpoint,
    Command, ConnectorName, DatasetKey, Definition, DropView, Entry, EntryKind, Envelope,
    ErasureChange, FollowChange, IndexChange, KeepChange, LogIndex, Maintenance, NamespaceChange,
    NewIndex, Object, OpenSession, OpenSessionOf, PolicySetting, ProfileChange, PutView,
    PutViewOver, RegisterWith, Role, RowSource, Step, TombstoneSource, TuningChange,
};
use bytes::Bytes;

use crate::api::LogRecord;
use crate::error::Error;

mod connectors;
mod definitions;

/// Returns the name under which a table is shown.
type TableNames<'a> = &'a dyn Fn(DatasetKey) -> String;

/// Decodes an entry for display, showing tables by id.
pub(crate) fn decode(index: LogIndex, entry: &Entry) -> Result<LogRecord, Error> {
    decode_with_names(index, entry, &|dataset| dataset.to_string())
}

/// Decodes an entry for display, showing tables in the detail as `name_of` names them.
pub(crate) fn decode_with_names(
    index: LogIndex,
    entry: &Entry,
    name_of: TableNames<'_>,
) -> Result<LogRecord, Error> {
    let bytes = entry.as_bytes().len() as u64;
    let (kind, detail) = match entry.kind() {
        EntryKind::Command => {
            return Ok(describe(index, bytes, &entry.envelope()?, entry, name_of));
        }
        EntryKind::Blank => ("blank", String::new()),
        EntryKind::Membership => ("membership", members(index, entry)?),
    };
    Ok(LogRecord {
        index,
        kind: kind.to_owned(),
        dataset: None,
        actor: None,
        session: None,
        proposed_at_ms: None,
        rows: None,
        bytes,
        detail,
    })
}

fn members(index: LogIndex, entry: &Entry) -> Result<String, Error> {
    let frame = Frame::parse(Bytes::copy_from_slice(entry.as_bytes()))
        .map_err(|source| alluvium_raft::Error::ReadEntry { index, source })?;
    Ok(frame.members_in_words().unwrap_or_default())
}

fn describe(
    index: LogIndex,
    bytes: u64,
    envelope: &Envelope,
    entry: &Entry,
    name_of: TableNames<'_>,
) -> LogRecord {
    let command = &envelope.command;
    LogRecord {
        index,
        kind: command.kind().name().to_owned(),
        dataset: command.dataset().map(|dataset| dataset.to_string()),
        actor: Some(envelope.actor.clone()),
        session: envelope.session.map(|session| (session.id.0, session.sequence.0)),
        proposed_at_ms: Some(envelope.proposed_at_ms),
        rows: command.inline_rows().or_else(|| command.inline_keys(&entry.body())).map(u64::from),
        bytes,
        detail: detail(command, name_of),
    }
}

/// Returns the names of the tables that a command changes, as far as they are still known.
pub(crate) fn table_names(command: &Command, name_of: TableNames<'_>) -> Vec<String> {
    let command = command.unfenced();
    // `name_of` falls back to the id.
    let known =
        |dataset: DatasetKey| Some(name_of(dataset)).filter(|name| *name != dataset.to_string());
    let of_step = |step: &Step| match step {
        Step::Define(
            Definition::Rename(Object::Dataset(dataset), _)
            | Definition::SetProperty(Object::Dataset(dataset), _),
        ) => known(*dataset),
        Step::Follow(
            FollowChange::AddTable { dataset, .. }
            | FollowChange::Verified { dataset, .. }
            | FollowChange::Verify { connector: ConnectorName::Table(dataset), .. }
            | FollowChange::Schedule(ConnectorName::Table(dataset), _),
        ) => known(*dataset),
        Step::Follow(FollowChange::Progress(tables)) if tables.len() == 1 => known(tables[0].0),
        Step::Follow(_)
        | Step::Unchanged { .. }
        | Step::AllUnchanged(_)
        | Step::Define(_)
        | Step::Consumer(..)
        | Step::Request(_)
        | Step::Report(_) => None,
        Step::Create(register) | Step::CreateWith(RegisterWith { register, .. }) => {
            Some(register.name.to_string())
        }
        Step::Tombstone(tombstone) => known(tombstone.dataset),
        Step::NotErased { dataset, .. } | Step::MaterializedView(dataset, _) => known(*dataset),
        Step::Append(append) | Step::Fill(append) | Step::Adopt(append) => known(append.dataset),
        Step::Evolve(evolve) => known(evolve.dataset),
        Step::Reshape(reshape) => known(reshape.dataset),
        Step::LockRows(locks) => known(locks.keys.dataset),
        Step::Catalog(change) => {
            change.new_table().map(ToString::to_string).or_else(|| known(change.dataset()?))
        }
        Step::Drop(drop) => known(drop.dataset),
        Step::Upsert(upsert) => known(upsert.dataset),
        Step::CreateIndex(dataset, _)
        | Step::Stream(dataset, _)
        | Step::Truncate(dataset)
        | Step::CopyOnWrite(dataset)
        | Step::RemoveFiles(dataset, _)
        | Step::Lineage(dataset, _)
        | Step::Connector(dataset, _) => known(*dataset),
    };
    if let Command::Register(register) | Command::RegisterWith(RegisterWith { register, .. }) =
        command
    {
        return vec![register.name.to_string()];
    }
    if let Command::Catalog(change) = command {
        return of_step(&Step::Catalog(change.clone())).into_iter().collect();
    }
    if let Command::Keyed(keyed) = command {
        return table_names(&keyed.write.command(), name_of);
    }
    if let Command::Transaction(transaction) = command {
        return transaction.steps.iter().filter_map(of_step).collect();
    }
    command.dataset().and_then(known).into_iter().collect()
}

/// Returns the name of the table that an entry changes, if there is exactly one.
pub(crate) fn table_name(entry: &Entry, name_of: TableNames<'_>) -> Option<String> {
    let mut names = table_names(&entry.envelope().ok()?.command, name_of);
    names.dedup();
    names.pop().filter(|_| names.is_empty())
}

fn detail(command: &Command, name_of: TableNames<'_>) -> String {
    match command {
        Command::OpenSession(OpenSession { ttl_ms })
        | Command::OpenSessionOf(OpenSessionOf { ttl_ms, .. }) => format!("ttl {ttl_ms} ms"),
        Command::Register(register) => format!("{} in bucket {}", register.name, register.bucket),
        Command::RegisterWith(RegisterWith { register, settings }) => {
            format!("{} in bucket {} with {}", register.name, register.bucket, listed(settings))
        }
        Command::Evolve(evolve) => counted(evolve.changes.len() as u64, "change"),
        Command::Stage(stage) => format!("part {} of upload {}", stage.part, stage.upload),
        Command::Keyed(keyed) => {
            let write = detail(&keyed.write.command(), name_of);
            match keyed.shares.len() as u64 {
                0 => write,
                shares => format!("{write}; combines {} of sessions", counted(shares, "write")),
            }
        }
        Command::Append(append) => source_detail(append.source),
        Command::Upsert(upsert) => source_detail(upsert.source),
        Command::Tombstone(tombstone) => match (&tombstone.predicate, tombstone.source) {
            (Some(predicate), _) => format!("where {predicate}"),
            (None, TombstoneSource::Staged { upload, parts, .. }) => {
                format!("{} of upload {upload}", counted(parts.into(), "part"))
            }
            (None, TombstoneSource::Inline) => String::new(),
        },
        Command::Seal(_) | Command::Drop(_) => String::new(),
        Command::Compact(compact) => {
            let inputs = counted(compact.inputs.len() as u64, "file");
            format!("{inputs}, tombstones up to {}", compact.cutoff)
        }
        Command::Attest(attest) | Command::AttestIn(AttestIn { attest, .. }) => {
            format!("file {}: {}", attest.file, attested(&attest.outcome))
        }
        Command::Expire(expire) => format!("floor {}", expire.floor),
        Command::Swept(swept) => counted(swept.files.len() as u64, "file"),
        Command::Transaction(transaction) => steps(&transaction.steps, name_of),
        Command::PutView(put) | Command::PutViewOver(PutViewOver { put, .. }) => {
            let PutView { name, definition, .. } = put;
            format!("{name} over {}", definition.base)
        }
        Command::DropView(DropView { name }) => name.to_string(),
        Command::Access(change) => access(change, name_of),
        Command::Bucket(BucketChange::Put { name, place, .. }) => {
            format!("{name} at {}", place.url)
        }
        Command::Bucket(BucketChange::Drop { name }) => format!("drop bucket {name}"),
        Command::Bucket(BucketChange::Rescue { name: Some(name) }) => {
            format!("set rescue bucket {name}")
        }
        Command::Bucket(BucketChange::Rescue { name: None }) => "unset rescue bucket".to_owned(),
        Command::Catalog(change) => catalog_change(change, name_of),
        Command::Erasure(change) => erasure_change(change),
        Command::Keep(keep) => placement(&keep.change),
        Command::Maintenance(command) => maintenance(command, name_of),
        Command::Blob(BlobChange { bucket, name, blob }) => match blob {
            Some(blob) => {
                format!("{name:?} in bucket {bucket}: {}", counted(blob.len_bytes, "byte"))
            }
            None => format!("delete {name:?} in bucket {bucket}"),
        },
        Command::Checkpoint(command) => checkpoint(*command),
    }
}

fn checkpoint(command: Checkpoint) -> String {
    match command {
        Checkpoint::Point => "point".to_owned(),
        Checkpoint::Agreed { point, digest } => {
            format!("digest at index {point} is {}", hex(&digest))
        }
        Checkpoint::Disputed { point } => {
            format!("no majority agrees on the digest at index {point}")
        }
    }
}

fn attested(outcome: &AttestOutcome) -> String {
    match outcome {
        AttestOutcome::Written(written) => {
            let (bytes, hash) = (written.digest.len_bytes, hex(&written.digest.blake3));
            format!("{}, {bytes} bytes, blake3 {hash}", counted(written.rows, "row"))
        }
        AttestOutcome::Empty { rows_hidden } => {
            format!("empty, {} deleted", counted(*rows_hidden, "row"))
        }
        AttestOutcome::Abandoned { reason } => format!("aborted: {reason}"),
    }
}

fn listed(settings: &[PolicySetting]) -> String {
    let switch = |is_on: bool| if is_on { "on" } else { "off" };
    let duration = |ms: Option<u64>| ms.map_or_else(|| "off".to_owned(), |ms| format!("{ms} ms"));
    let text = |setting: &PolicySetting| match *setting {
        PolicySetting::SealAfter(ms) => format!("seal_after = {}", duration(ms)),
        PolicySetting::AutoCompact(is_on) => format!("auto_compact = {}", switch(is_on)),
        PolicySetting::Retention(ms) => format!("retention = {}", duration(ms)),
        PolicySetting::Lance(is_on) => format!("lance = {}", switch(is_on)),
    };
    settings.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn maintenance(command: &Maintenance, name_of: TableNames<'_>) -> String {
    match command {
        Maintenance::RaiseFormat { format } => format!("cluster format {format}"),
        Maintenance::SealUpload { upload, .. } => format!("seal upload {upload}"),
        Maintenance::AbortUpload { upload, .. } => format!("abort upload {upload}"),
        Maintenance::Reserve { upload, .. } => format!("reserve a table for upload {upload}"),
        Maintenance::PlanFile(plan) => {
            format!("plan a file of {} rows for upload {}", plan.rows, plan.upload)
        }
        Maintenance::StageFile { written, .. } => {
            format!("stage file {} by reference", written.attest.file)
        }
        Maintenance::Allocate(asked) => {
            format!("allocate {} of sequence {}", counted(asked.count, "value"), asked.sequence.0)
        }
        Maintenance::SweepHeads => "delete heads of former stream tables".to_owned(),
        Maintenance::Lock(held) => {
            format!("hold {}", counted(held.locks.len() as u64, "advisory lock"))
        }
        Maintenance::Hold { upload, .. } => format!("hold for upload {upload}"),
        Maintenance::SetPolicy { settings, .. } => format!("set {}", listed(settings)),
        Maintenance::Fenced(fenced) => detail(&fenced.command, name_of),
        Maintenance::ExpireLeases(all) => format!("expire {}", counted(all.len() as u64, "lease")),
        Maintenance::RewindClock(it) => {
            format!("rewind log time by {} ms", it.from_ms.saturating_sub(it.to_ms))
        }
        Maintenance::BeginSetback(it) => {
            format!("begin a clock setback of {} ms", it.former_ms.saturating_sub(it.clock_ms))
        }
        Maintenance::EndSetback { began, .. } => format!("end the clock setback of entry {began}"),
        Maintenance::EnforceRetention { .. } | Maintenance::EnforceRetentionAt { .. } => {
            "enforce retention".to_owned()
        }
        Maintenance::PauseJob { job, is_paused: true } => format!("pause job {job}"),
        Maintenance::PauseJob { job, is_paused: false } => format!("resume job {job}"),
        Maintenance::CreateTag { name, .. } => format!("create tag {name}"),
        Maintenance::DropTag { name } => format!("drop tag {name}"),
        Maintenance::CreateIndex { index, .. } => index_creation(index),
        Maintenance::AlterIndex { name, change, .. } => index_change(name, change),
        Maintenance::Profile(change) => match change {
            ProfileChange::Put { name, .. } | ProfileChange::PutWith { name, .. } => {
                format!("put profile {name}")
            }
            ProfileChange::Drop { name } => format!("drop profile {name}"),
            ProfileChange::Activate { name } => format!("activate profile {name}"),
            ProfileChange::Deactivate { name } => format!("deactivate profile {name}"),
        },
    }
}

fn index_creation(NewIndex { name, columns, options, .. }: &NewIndex) -> String {
    let name = name.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
    format!("create index{name} using {} ({})", options.params.method.name(), columns.join(", "))
}

fn index_change(name: &str, change: &IndexChange) -> String {
    match change {
        IndexChange::Drop => format!("drop index {name}"),
        IndexChange::Set(settings) => {
            let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
            format!("index {name}: set {}", settings.join(", "))
        }
        IndexChange::Measured(measured) => format!("index {name}: recall {}", measured.recall),
        IndexChange::Trial(trial) => format!("index {name}: trial {}", trial.number),
        IndexChange::Promote { trial, .. } => format!("index {name}: promote trial {trial}"),
        IndexChange::Rollback => format!("index {name}: roll back"),
        IndexChange::Tuning(change) => match change {
            TuningChange::Enqueue(trials) => {
                format!("index {name}: enqueue {} trials", trials.len())
            }
            TuningChange::Dequeue(_) => format!("index {name}: dequeue a trial"),
            TuningChange::Cancel => format!("index {name}: cancel trials"),
            TuningChange::Evaluation(_) => format!("index {name}: change the evaluation set"),
        },
    }
}

fn placement(change: &KeepChange) -> String {
    match change {
        KeepChange::Move { bucket, .. } => format!("move to bucket {bucket}"),
        KeepChange::Left => "files deleted from the previous bucket".to_owned(),
        KeepChange::Detach => "restored to bucket local".to_owned(),
        KeepChange::Pin { is_pinned: true } => "pinned".to_owned(),
        KeepChange::Pin { is_pinned: false } => "unpinned".to_owned(),
    }
}

/// Nothing that is kept of a secret is shown: it could be tried out against words.
fn access(change: &AccessChange, name_of: TableNames<'_>) -> String {
    let role_text =
        |role: &Option<Role>| role.map_or("no role".to_owned(), |role| format!("role {role}"));
    match change {
        AccessChange::CreateUser { name, role, .. }
        | AccessChange::CreateExpiring { name, role, .. } => {
            format!("create user {name} with {}", role_text(role))
        }
        AccessChange::DropUser { name } => format!("drop user {name}"),
        AccessChange::SetRole { user, role } => format!("user {user} has {}", role_text(role)),
        AccessChange::PutSecret { user, secret }
        | AccessChange::PutExpiring { user, secret, .. } => {
            format!("user {user}: set secret {}", secret.name)
        }
        AccessChange::GrantSchema { user, schema, role } => {
            format!("user {user}: {} on schema {schema}", role.map_or("no role", Role::name))
        }
        AccessChange::DropSecret { user, name } => format!("user {user}: drop secret {name}"),
        AccessChange::Grant { user, object, role } => {
            let object = match object {
                Object::Dataset(dataset) => name_of(*dataset),
                Object::View(name) => name.to_string(),
            };
            format!("user {user} has {} on {object}", role_text(role))
        }
    }
}

fn steps(steps: &[Step], name_of: TableNames<'_>) -> String {
    let step = |step: &Step| match step {
        Step::Unchanged { dataset, changed_at } => {
            format!("require {} unchanged since index {changed_at}", name_of(*dataset))
        }
        Step::Reshape(step) => definitions::reshape(step, name_of),
        Step::Stream(dataset, change) => definitions::stream(&name_of(*dataset), change),
        Step::Consumer(name, change) => definitions::consumer(name, change),
        Step::MaterializedView(dataset, change) => {
            definitions::materialized_view(&name_of(*dataset), change)
        }
        Step::LockRows(locks) => format!("lock rows of {}", name_of(locks.keys.dataset)),
        Step::AllUnchanged(tables) => format!("require {} tables unchanged", tables.len()),
        Step::Create(register) => format!("register {}", register.name),
        Step::CreateWith(RegisterWith { register, settings }) => {
            format!("register {} with ({})", register.name, listed(settings))
        }
        Step::Tombstone(tombstone) => format!("tombstone of {}", name_of(tombstone.dataset)),
        Step::NotErased { dataset, since } => {
            format!("no erasure in {} since {since}", name_of(*dataset))
        }
        Step::Append(append) | Step::Fill(append) | Step::Adopt(append) => {
            format!("append to {}", name_of(append.dataset))
        }
        Step::Evolve(evolve) => format!("alter {}", name_of(evolve.dataset)),
        Step::Catalog(change) => catalog_change(change, name_of),
        Step::CreateIndex(_, index) => index_creation(index),
        Step::Drop(drop) => format!("drop {}", name_of(drop.dataset)),
        Step::Truncate(dataset) => format!("truncate {}", name_of(*dataset)),
        Step::Upsert(upsert) => format!("upsert into {}", name_of(upsert.dataset)),
        Step::Lineage(_, origin) => format!("{} from {}", origin.kind.name(), origin.source),
        Step::Connector(_, change) => connectors::of_table(change),
        Step::Follow(change) => connectors::of_stream(change, name_of),
        Step::Define(change) => definitions::definition(change, name_of),
        Step::RemoveFiles(dataset, files) => {
            format!("remove {} files of {}", files.len(), name_of(*dataset))
        }
        Step::CopyOnWrite(dataset) => format!("copy on write in {}", name_of(*dataset)),
        Step::Request(_) => "record the hash of the request".to_owned(),
        Step::Report(rows) => format!("report {rows} rows"),
    };
    steps.iter().map(step).collect::<Vec<_>>().join(", ")
}

fn erasure_change(change: &ErasureChange) -> String {
    match change {
        ErasureChange::Begin { .. }
        | ErasureChange::BeginAcrossRenames { .. }
        | ErasureChange::BeginWithTargets { .. } => "erase keys".to_owned(),
        ErasureChange::Rewrite { erasure, file, .. } => {
            format!("erasure {erasure}: rewrite file {file}")
        }
        ErasureChange::Confirm { erasure, node, .. } => {
            format!("erasure {erasure}: node {node} confirms")
        }
        ErasureChange::Advance { erasure, .. } => format!("erasure {erasure}: next step"),
        ErasureChange::Check { erasure } => format!("erasure {erasure}: check"),
        ErasureChange::NoteUnreached { erasure, places } => {
            format!("erasure {erasure}: not reached: {}", places.join("; "))
        }
        ErasureChange::NoteBackups { location } => format!("backups go to {location}"),
    }
}

fn catalog_change(change: &CatalogChange, name_of: TableNames<'_>) -> String {
    match change {
        CatalogChange::Trash { dataset, grace_ms } => {
            format!("drop {}, keep it for {} s", name_of(*dataset), grace_ms / 1_000)
        }
        CatalogChange::Undrop { dataset } => format!("undrop {}", name_of(*dataset)),
        CatalogChange::Purge { dataset, .. } => format!("purge {}", name_of(*dataset)),
        CatalogChange::Clone { source, at, name, branch } => {
            let at = at.map(|at| format!(" as of {at}")).unwrap_or_default();
            let on =
                branch.as_ref().map(|branch| format!(" on branch {branch}")).unwrap_or_default();
            format!("clone {}{at} to {name}{on}", name_of(*source))
        }
        CatalogChange::Materialize { dataset } => format!("materialize {}", name_of(*dataset)),
        CatalogChange::CreateBranch { name } | CatalogChange::StartBranch { name } => {
            format!("create branch {name}")
        }
        CatalogChange::NamespaceOn { branch, name, change } => {
            let verb = match change {
                NamespaceChange::Create => "create",
                NamespaceChange::Drop => "drop",
                NamespaceChange::Expect => "require",
                NamespaceChange::Comment(_) => "comment on",
            };
            format!("{verb} schema {name} on branch {branch}")
        }
        CatalogChange::ExpectDefinitions { branch, .. } => {
            format!("definitions for the merge of {branch} unchanged")
        }
        CatalogChange::Configure { dataset, .. } => {
            format!("change the settings of {}", name_of(*dataset))
        }
        CatalogChange::DropBranch { name, .. } => format!("drop branch {name}"),
        CatalogChange::RegisterOn { branch, table } => {
            format!("register {} on branch {branch}", table.register.name)
        }
    }
}

fn source_detail(source: RowSource) -> String {
    match source {
        RowSource::Inline { .. } => String::new(),
        RowSource::Staged { upload, parts, .. } => {
            format!("{} of upload {upload}", counted(parts.into(), "part"))
        }
    }
}

fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
