//! `alluvium log`, `verify` and `version`.

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_types::ErrorKind;
use arrow::temporal_conversions::timestamp_ms_to_datetime;
use serde_json::json;

use crate::args::Log;
use crate::backend::{Backend, Missing, verify_directory};
use crate::config::{Place, Settings};
use crate::failure::Failure;
use crate::output::{Format, Record, print_record, print_records};

const LOG_FIELDS: [&str; 9] =
    ["index", "kind", "dataset", "actor", "session", "proposed_at_ms", "rows", "bytes", "detail"];

pub(super) async fn log(log: &Log, backend: &Backend, format: Format) -> Result<(), Failure> {
    let read =
        |from, limit| backend.read(v1::LogRequest { from, limit }, Calls::log, LakeClient::log);
    match log {
        Log::Tail { limit } => {
            let records = read(None, *limit).await?.records;
            let records: Vec<Record> = records.iter().map(|r| log_record(r, format)).collect();
            let mut fields = LOG_FIELDS.map(|field| shown_field(field, format)).to_vec();
            fields.extend((format != Format::Table).then_some("table"));
            print_records(format, &fields, &records)
        }
        Log::Follow { table, from, filter, no_wait } => {
            let start = (table.as_str(), *from, filter.as_deref());
            Box::pin(super::follow::run(start, *no_wait, backend, format)).await
        }
        Log::Show { index } => {
            let records = read(Some(*index), 1).await?.records;
            match records.iter().find(|record| record.index == *index) {
                Some(record) => print_record(format, &log_record(record, format)),
                None => {
                    let message = format!("the log has no entry at index {index}");
                    Err(Failure::of_kind(ErrorKind::NotFound, message, None))
                }
            }
        }
    }
}

/// The machine formats have the time as it is in the log, a table has it as people read it.
fn shown_field(field: &'static str, format: Format) -> &'static str {
    match (field, format) {
        ("proposed_at_ms", Format::Table) => "proposed_at",
        (field, _) => field,
    }
}

fn log_record(record: &v1::LogRecord, format: Format) -> Record {
    let session = record.session.as_ref().map(|s| format!("{}/{}", s.id, s.sequence));
    let proposed_at = match format {
        Format::Table => json!(record.proposed_at_ms.map(utc)),
        Format::Json | Format::Jsonl | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => {
            json!(record.proposed_at_ms)
        }
    };
    // A table shows the name in place of the ID; the machine formats have both.
    let name = record.table.as_ref().filter(|_| format == Format::Table);
    let mut fields = vec![
        ("index", json!(record.index)),
        ("kind", json!(record.kind)),
        ("dataset", json!(name.or(record.dataset.as_ref()))),
        ("actor", json!(record.actor)),
        ("session", json!(session)),
        (shown_field("proposed_at_ms", format), proposed_at),
        ("rows", json!(record.rows)),
        ("bytes", json!(record.bytes)),
        ("detail", json!(record.detail)),
    ];
    fields.extend((format != Format::Table).then(|| ("table", json!(record.table))));
    fields
}

/// Returns milliseconds since 1970 as RFC 3339 has them, or as they are when no calendar has that day.
pub(super) fn utc(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(timestamp_ms_to_datetime);
    time.map_or_else(
        || milliseconds.to_string(),
        |time| time.format("%Y-%m-%dT%H:%M:%S%.3fZ").to_string(),
    )
}

pub(super) async fn verify(settings: &Settings) -> Result<(), Failure> {
    match &settings.place {
        Place::Directory(directory) => {
            let (report, notices) = verify_directory(directory, settings).await?;
            print_verified(settings.output, &report, &notices)
        }
        Place::Server(_) | Place::Unknown => {
            let backend = Backend::open(settings, Missing::Refuse).await?;
            let report = backend.verify().await;
            let done = report.and_then(|report| print_verified(settings.output, &report, &[]));
            super::close(backend, done).await
        }
    }
}

fn print_verified(
    format: Format,
    report: &v1::VerifyResponse,
    notices: &[String],
) -> Result<(), Failure> {
    let record = vec![
        ("index", json!(report.index)),
        ("digest_kept", json!(report.digest_kept)),
        ("digest_recomputed", json!(report.digest_recomputed)),
        ("entries", json!(report.entries)),
        ("files", json!(report.files)),
        ("rows", json!(report.rows)),
        ("damage", json!(report.damage)),
        ("notices", json!(notices)),
        ("lance_tables", json!(report.lance_tables)),
    ];
    print_record(format, &record)?;
    let message = match report.damage.as_slice() {
        [] => return Ok(()),
        [only] => format!("verification found 1 problem: {only}"),
        [first, ..] => {
            format!("verification found {} problems; the first: {first}", report.damage.len())
        }
    };
    Err(Failure::of_kind(ErrorKind::Corrupt, message, None).of_read())
}

pub(super) fn version(format: Format) -> Result<(), Failure> {
    print_record(format, &vec![("version", json!(env!("CARGO_PKG_VERSION")))])
}

#[cfg(test)]
mod tests {
    use super::utc;

    #[test]
    fn a_time_is_shown_in_utc_to_the_millisecond() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(1_795_260_858_332), "2026-11-21T11:34:18.332Z");
        assert_eq!(utc(u64::MAX), u64::MAX.to_string());
    }
}
