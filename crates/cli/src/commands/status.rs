//! `alluvium status`: the verdict, the alarms and the state of a node.

use std::io::{self, Write};

use alluvium_proto::v1;
use serde_json::{Value, json};

use crate::args::Status;
use crate::backend::Backend;
use crate::escape;
use crate::failure::Failure;
use crate::output::{Format, Record, print_record};

pub(super) async fn run(
    arguments: &Status,
    backend: &Backend,
    format: Format,
) -> Result<(), Failure> {
    let mut status = backend.status().await?;
    let health = status.health.take().unwrap_or_else(|| health_of_older_server(&status));
    let mut record = fields(&status);
    record.push(("cluster_format", json!(health.cluster_format)));
    match format {
        Format::Table => writeln!(io::stdout().lock(), "{}", summary(&health))
            .map_err(|error| Failure::io("write to standard output", &error))?,
        // After the other fields, so that the columns of CSV keep their positions.
        Format::Json | Format::Jsonl | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => {
            record.extend([
                ("verdict", json!(health.verdict)),
                ("alarms", health.alarms.iter().map(alarm_object).collect()),
                ("notices", health.notices.iter().map(notice_object).collect()),
            ])
        }
    }
    print_record(format, &record)?;
    match health.alarms.first() {
        Some(first) if arguments.check => {
            Err(Failure::check(health.verdict.as_str()).with_hint(first.command.as_str()))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the lines above the table: the verdict, then each alarm and notice with its command.
fn summary(health: &v1::Health) -> String {
    let mut lines = vec![health.verdict.clone()];
    for v1::Alarm { kind, object, message, command, .. } in &health.alarms {
        lines.extend([format!("alarm {kind}: {object}: {message}"), format!("  next: {command}")]);
    }
    for v1::Notice { object, message, command } in &health.notices {
        lines.extend([format!("notice: {object}: {message}"), format!("  next: {command}")]);
    }
    lines.iter().map(|line| escape::line(line)).collect::<Vec<_>>().join("\n")
}

pub(super) fn alarm_object(alarm: &v1::Alarm) -> Value {
    let v1::Alarm { kind, object, message, command, blocks_readiness } = alarm;
    json!({
        "kind": kind, "object": object, "message": message, "command": command,
        "blocks_readiness": blocks_readiness,
    })
}

pub(super) fn notice_object(notice: &v1::Notice) -> Value {
    let v1::Notice { object, message, command } = notice;
    json!({"object": object, "message": message, "command": command})
}

/// Derives what alarms it can for a server that reports none, so that `--check` works during an
/// upgrade.
fn health_of_older_server(status: &v1::StatusResponse) -> v1::Health {
    let no_leader = status.leader.is_none().then(|| "no leader is known".to_owned());
    let sources = [
        ("quarantine", status.quarantine.as_slice(), "alluvium cluster reinstall", true),
        ("no_quorum", no_leader.as_slice(), "alluvium cluster status", true),
        ("corruption", status.damage.as_slice(), "alluvium verify", false),
        ("job_failing", status.job_errors.as_slice(), "alluvium bucket list", false),
    ];
    let mut alarms = Vec::new();
    for (kind, messages, command, blocks_readiness) in sources {
        alarms.extend(messages.iter().map(|message| v1::Alarm {
            kind: kind.to_owned(),
            object: format!("node {}", status.node_id),
            message: message.clone(),
            command: command.to_owned(),
            blocks_readiness,
        }));
    }
    let state = if alarms.is_empty() { "healthy" } else { "unhealthy" };
    let verdict = format!("{state}: partial check, because the server is too old to report alarms");
    v1::Health { verdict, alarms, notices: Vec::new(), cluster_format: None }
}

pub(super) fn fields(status: &v1::StatusResponse) -> Record {
    vec![
        ("version", json!(status.version)),
        ("cluster_id", json!(status.cluster_id)),
        ("node_id", json!(status.node_id)),
        ("leader", json!(status.leader)),
        ("term", json!(status.term)),
        ("log_first", json!(status.log_first)),
        ("log_last", json!(status.log_last)),
        ("log_bytes", json!(status.log_bytes)),
        ("committed", json!(status.committed)),
        ("applied", json!(status.applied)),
        ("durable", json!(status.durable)),
        ("snapshot", json!(status.snapshot)),
        ("digest", json!(status.digest)),
        ("datasets", json!(status.datasets)),
        ("jobs", json!(status.jobs)),
        ("files_missing", json!(status.files_missing)),
        ("job_errors", json!(status.job_errors)),
        ("scrubs", json!(status.scrubs)),
        ("damage", json!(status.damage)),
        ("agreed_at", json!(status.agreed_at)),
        ("quarantine", json!(status.quarantine)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alarms_of_an_older_server_are_derived_from_its_status() {
        let kinds = |status: &v1::StatusResponse| {
            let health = health_of_older_server(status);
            assert_eq!(health.verdict.starts_with("healthy"), health.alarms.is_empty());
            health.alarms.into_iter().map(|alarm| alarm.kind).collect::<Vec<_>>()
        };
        assert_eq!(kinds(&v1::StatusResponse { leader: Some(1), ..Default::default() }), [""; 0]);
        let broken = v1::StatusResponse {
            quarantine: Some("digests differ".to_owned()),
            damage: vec!["t: data file 7".to_owned()],
            job_errors: vec!["file 9".to_owned()],
            ..Default::default()
        };
        assert_eq!(kinds(&broken), ["quarantine", "no_quorum", "corruption", "job_failing"]);
    }
}
