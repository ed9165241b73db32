//! Converts the engine's results to messages.
//!
//! Every field is set, because a client cannot tell an omitted field from zero.

use alluvium_engine::health::{Alarm, Health, Incident, Notice};
use alluvium_engine::{
    BucketInfo, CompactReport, Copies, DatasetInfo, Executed, LogRecord, Member, Registered,
    SealReport, Status, UserInfo, VerifyReport, Written,
};
use alluvium_proto::v1;
use alluvium_types::{Field, FieldId, Role};

use crate::access::needs_of;
use crate::convert::{field_to, place_to, role_to};
use crate::returned;

/// Makes the message: the answer to a register.
#[must_use]
pub fn registered(answer: &Registered) -> v1::RegisterResponse {
    v1::RegisterResponse {
        dataset_id: answer.dataset.id.to_string(),
        incarnation: answer.dataset.incarnation.0,
        schema_version: answer.schema_version.0,
        existing: answer.existing,
        index: answer.index.0,
    }
}

/// Makes the message: the answer to a write.
#[must_use]
pub fn written(answer: &Written) -> v1::WriteResponse {
    v1::WriteResponse { index: answer.index.0, count: answer.count }
}

/// Makes the message: the answer to a seal.
#[must_use]
pub fn sealed(answer: &SealReport) -> v1::SealResponse {
    v1::SealResponse {
        index: answer.index.0,
        files: answer.files.iter().map(|file| file.0).collect(),
        rows: answer.rows,
    }
}

/// Makes the message: the answer to a compaction.
#[must_use]
pub fn compacted(answer: &CompactReport) -> v1::CompactResponse {
    v1::CompactResponse {
        index: answer.index.0,
        files_in: answer.files_in,
        files_out: answer.files_out,
        rows_in: answer.rows_in,
        rows_hidden: answer.rows_hidden,
        rows_out: answer.rows_out,
        bytes_in: answer.bytes_in,
        bytes_out: answer.bytes_out,
    }
}

/// Makes the message: a dataset as the catalog shows it, without its Lance table.
///
/// # Errors
/// When a column has a type that the protocol does not know.
pub fn dataset(answer: &DatasetInfo) -> Result<v1::Dataset, alluvium_rows::Error> {
    let columns = fields_of(answer)?;
    Ok(v1::Dataset {
        name: answer.name.as_str().to_owned(),
        dataset_id: answer.dataset.id.to_string(),
        incarnation: answer.dataset.incarnation.0,
        schema_version: answer.schema_version.0,
        columns: columns.iter().map(field_to).collect(),
        key_columns: answer.key_columns.clone(),
        bucket: answer.bucket.clone(),
        changed_at: answer.changed_at.0,
        floor: answer.floor.0,
        files: answer.files,
        file_bytes: answer.file_bytes,
        file_rows: answer.file_rows,
        deltas: answer.deltas,
        delta_rows: answer.delta_rows,
        tombstones: answer.tombstones,
        index: answer.index.0,
        lance: false,
        lance_location: None,
        lance_index: None,
        defaulted_columns: Vec::new(),
        checks_rows: false,
        column_formats: Vec::new(),
    })
}

/// Returns a dataset's columns with the identities that its Arrow schema carries.
pub fn fields_of(answer: &DatasetInfo) -> Result<Vec<Field>, alluvium_rows::Error> {
    let mut schema = alluvium_rows::from_arrow(&answer.schema, &answer.key_columns)?;
    for (field, arrow) in schema.fields.iter_mut().zip(answer.schema.fields()) {
        let id = arrow.metadata().get(alluvium_rows::schema::FIELD_ID_KEY);
        if let Some(id) = id.and_then(|id| id.parse().ok()) {
            field.id = FieldId(id);
        }
    }
    Ok(schema.fields)
}

/// Makes the message: an entry of the log in words.
#[must_use]
pub fn log_record(answer: LogRecord) -> v1::LogRecord {
    v1::LogRecord {
        index: answer.index.0,
        kind: answer.kind,
        dataset: answer.dataset,
        actor: answer.actor,
        session: answer.session.map(|(id, sequence)| v1::Session { id, sequence }),
        proposed_at_ms: answer.proposed_at_ms,
        rows: answer.rows,
        bytes: answer.bytes,
        detail: answer.detail,
        table: None,
    }
}

/// Makes the status message without its `health` field; see [`status_with_health`].
#[must_use]
pub fn status(answer: Status) -> v1::StatusResponse {
    v1::StatusResponse {
        members: members(&answer.members),
        version: answer.version,
        cluster_id: answer.cluster_id,
        node_id: answer.node_id,
        leader: answer.leader,
        term: answer.term,
        log_first: answer.log.0.0,
        log_last: answer.log.1.0,
        log_bytes: answer.log_bytes,
        committed: answer.committed.0,
        applied: answer.applied.0,
        durable: answer.durable.0,
        snapshot: answer.snapshot.map(|index| index.0),
        digest: answer.digest,
        datasets: answer.datasets,
        jobs: answer.jobs,
        job_errors: answer.job_errors,
        scrubs: answer.scrubs,
        damage: answer.damage,
        agreed_at: answer.agreed_at.map(|index| index.0),
        quarantine: answer.quarantine,
        files_missing: answer.files_missing,
        health: None,
    }
}

fn alarm(Alarm { kind, object, message, command, blocks_readiness, .. }: Alarm) -> v1::Alarm {
    v1::Alarm { kind: kind.name().to_owned(), object, message, command, blocks_readiness }
}

pub(crate) fn incident(incident: Incident) -> v1::Incident {
    let Incident { kind, summary, members, age, started_at_ms, command, alarms, .. } = incident;
    v1::Incident {
        kind: kind.name().to_owned(),
        summary,
        members,
        age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
        started_at_ms,
        command,
        alarms: alarms.into_iter().map(alarm).collect(),
    }
}

/// Makes the complete status message.
#[must_use]
pub fn status_with_health(answer: Status, health: Health) -> v1::StatusResponse {
    let notice = |Notice { object, message, command, .. }| v1::Notice { object, message, command };
    let health = v1::Health {
        verdict: health.verdict,
        alarms: health.alarms.into_iter().map(alarm).collect(),
        notices: health.notices.into_iter().map(notice).collect(),
        cluster_format: health.cluster_format.map(u32::from),
    };
    v1::StatusResponse { health: Some(health), ..status(answer) }
}

/// Makes the message: what a statement did.
#[must_use]
pub fn executed(answer: &Executed) -> v1::ExecuteResponse {
    let Executed { statement, index, count, rows } = answer;
    // So that a new kind of statement fails the first test that has one done, until somebody says who may.
    debug_assert!(needs_of(statement).is_some(), "{statement} has no line in the table of calls");
    let arrow_stream = rows.as_ref().map(returned::to_stream).unwrap_or_default();
    let statement = (*statement).to_owned();
    v1::ExecuteResponse { statement, count: *count, index: index.0, arrow_stream }
}

/// Makes the message: a user.
#[must_use]
pub fn user(answer: &UserInfo) -> v1::User {
    let UserInfo { name, role, secrets, expiries, grants, changed_at } = answer;
    let grant = |(on, role): &(String, Role)| {
        let on = on.clone();
        v1::Grant { on, role: role_to(Some(*role)).into() }
    };
    v1::User {
        name: name.to_string(),
        role: role_to(*role).into(),
        secrets: secrets.iter().map(ToString::to_string).collect(),
        expiries: expiries
            .iter()
            .map(|(name, at)| v1::SecretExpiry { name: name.to_string(), expires_at_ms: *at })
            .collect(),
        grants: grants.iter().map(grant).collect(),
        changed_at: changed_at.0,
    }
}

/// Makes the message: how far copies are.
#[must_use]
pub fn copies(answer: Copies) -> v1::Copies {
    let Copies { bucket, objects, bytes, missing, missing_bytes, behind_ms, problem } = answer;
    v1::Copies { bucket, objects, bytes, missing, missing_bytes, behind_ms, problem }
}

/// Makes the message: a bucket.
#[must_use]
pub fn bucket(answer: BucketInfo) -> v1::Bucket {
    let BucketInfo { name, place, datasets, changed_at, problem } = answer;
    let place = place.map(place_to);
    v1::Bucket { name, place, datasets, changed_at: changed_at.0, problem }
}

/// Makes the message: the members of a cluster.
#[must_use]
pub fn members(members: &[Member]) -> Vec<v1::Member> {
    let member = |member: &Member| v1::Member {
        node: member.node,
        address: member.address.clone(),
        votes: member.votes,
        leads: member.leads,
        behind: member.behind,
        silent_ms: member
            .silent_for
            .map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
        client_url: member.client_url.clone(),
    };
    members.iter().map(member).collect()
}

/// Makes the message: what a verification found.
#[must_use]
pub fn verified(answer: VerifyReport) -> v1::VerifyResponse {
    v1::VerifyResponse {
        index: answer.index.0,
        digest_kept: answer.digest_kept,
        digest_recomputed: answer.digest_recomputed,
        entries: answer.entries,
        files: answer.files,
        rows: answer.rows,
        damage: answer.damage,
        lance_tables: 0,
    }
}

/// As [`verified`], with the number of Lance tables.
#[must_use]
pub fn verified_in_detail(answer: alluvium_engine::DetailedVerifyReport) -> v1::VerifyResponse {
    v1::VerifyResponse { lance_tables: answer.lance_tables, ..verified(answer.report) }
}
