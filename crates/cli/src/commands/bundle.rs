//! `alluvium debug bundle`: one JSON file about a node, for a bug report.
//!
//! Every field is named here, so a field that is added to a message stays out of the bundle. The
//! text of queries and the `detail` of log entries are left out: they can hold values.

use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use alluvium_server::Calls;
use alluvium_stdx::durable;
use serde_json::{Map, Value, json};
use tonic::{Response, Status};

use super::status;
use crate::args::DebugCommand;
use crate::backend::Backend;
use crate::failure::Failure;
use crate::output::{Format, Record, print_record};

const LOG_ENTRIES: u32 = 1_000;

pub(super) async fn run(
    DebugCommand::Bundle { file, overwrite }: &DebugCommand,
    backend: &Backend,
    format: Format,
) -> Result<(), Failure> {
    if !overwrite && file.exists() {
        let message = format!("{} already exists", file.display());
        return Err(Failure::usage(message).with_hint("use --overwrite, or name another file"));
    }
    let parts =
        [live(backend).await, diagnostics(backend).await, Box::pin(log_entries(backend)).await];
    if let [Err(failure), Err(_), Err(_)] = parts {
        return Err(failure);
    }
    let (mut bundle, mut errors) = (Map::new(), Map::new());
    for (name, part) in ["status", "metrics and settings", "log"].into_iter().zip(parts) {
        match part {
            Ok(fields) => bundle.extend(object(fields)),
            Err(failure) => drop(errors.insert(name.to_owned(), json!(failure.message))),
        }
    }
    let error_count = errors.len();
    bundle.insert("errors".to_owned(), errors.into());
    let text = format!("{:#}\n", Value::from(bundle));
    durable::write_private(file, text.as_bytes())
        .map_err(|error| Failure::io(&format!("write {}", file.display()), &error))?;
    let path = json!(file.display().to_string());
    let record = vec![("path", path), ("bytes", json!(text.len())), ("errors", json!(error_count))];
    print_record(format, &record)
}

fn object(fields: Record) -> Map<String, Value> {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

async fn live(backend: &Backend) -> Result<Record, Failure> {
    let embedded = async |calls: &Calls, _| calls.live_status().await;
    let first_message = async |admin: &mut AdminClient<_>, request| {
        let first = admin.watch_status(request).await?.into_inner().message().await?;
        first.map(Response::new).ok_or_else(|| Status::unavailable("the server is shutting down"))
    };
    let live = backend.inspect(v1::WatchStatusRequest {}, embedded, first_message).await?;
    let node = live.status.unwrap_or_default();
    let health = node.health.clone().unwrap_or_default();
    let mut fields = status::fields(&node);
    fields.extend([
        ("cluster_format", json!(health.cluster_format)),
        ("has_quorum", json!(live.has_quorum)),
        ("verdict", json!(health.verdict)),
        ("alarms", health.alarms.iter().map(status::alarm_object).collect()),
        ("notices", health.notices.iter().map(status::notice_object).collect()),
    ]);
    Ok(vec![
        ("status", object(fields).into()),
        ("members", node.members.iter().map(|it| member(it, &live.reports)).collect()),
        ("jobs", live.jobs.iter().map(job).collect()),
        ("queries_running", json!(live.query_count)),
        ("samples", live.samples.iter().map(sample).collect()),
    ])
}

fn member(member: &v1::Member, reports: &[v1::MemberReport]) -> Value {
    let report = reports.iter().find(|report| report.node == member.node).map(|it| {
        json!({
            "quarantined": it.quarantined, "format": it.format,
            "digest_index": it.digest_index, "digest": it.digest,
        })
    });
    json!({
        "node": member.node, "address": member.address, "votes": member.votes,
        "leads": member.leads, "behind": member.behind, "silent_ms": member.silent_ms,
        "report": report,
    })
}

fn job(job: &v1::Job) -> Value {
    json!({
        "name": job.name, "state": job.state, "progress": job.progress, "runs": job.runs,
        "failures": job.failures, "last_success_ms": job.last_success_ms,
        "last_error": job.last_error,
    })
}

fn sample(sample: &v1::Sample) -> Value {
    json!({
        "at_ms": sample.at_ms, "entries_per_second": sample.entries_per_second,
        "queries_per_second": sample.queries_per_second, "command_ms": sample.command_ms,
        "query_ms": sample.query_ms, "log_bytes": sample.log_bytes,
    })
}

async fn diagnostics(backend: &Backend) -> Result<Record, Failure> {
    let embedded = async |calls: &Calls, _| calls.diagnostics().await;
    let request = v1::GetDiagnosticsRequest {};
    let found = backend.inspect(request, embedded, AdminClient::get_diagnostics).await?;
    let settings = found.settings.into_iter().map(|it| (it.name, json!(it.value)));
    Ok(vec![
        ("settings", settings.collect::<Map<_, _>>().into()),
        ("metrics", found.metrics.lines().collect()),
    ])
}

async fn log_entries(backend: &Backend) -> Result<Record, Failure> {
    let request = v1::ListLogRequest { limit: LOG_ENTRIES, ..v1::ListLogRequest::default() };
    let page = backend.inspect(request, Calls::list_log, AdminClient::list_log).await?;
    let entry = |record: &v1::LogRecord| {
        json!({
            "index": record.index, "kind": record.kind, "table": record.table,
            "actor": record.actor, "proposed_at_ms": record.proposed_at_ms, "rows": record.rows,
            "bytes": record.bytes,
        })
    };
    Ok(vec![("log", page.records.iter().rev().map(entry).collect())])
}
