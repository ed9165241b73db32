//! `alluvium file`: repairing and discarding lost data files.

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{caller_to, place_to};
use alluvium_types::ErrorKind;
use serde_json::{Value, json};

use super::backup::{place_of, without_timeout};
use super::{caller, close};
use crate::args::{Condition, File, FileScope, Location};
use crate::backend::{Backend, Missing};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Format, Record, print_record, print_records};
use crate::terminal::counted;

pub(super) async fn run(command: File, settings: &Settings) -> Result<(), Failure> {
    let settings = &without_timeout(settings);
    let backend = Backend::open(settings, Missing::Refuse).await?;
    let done = match command {
        File::Repair { location, scope } => repair(location, scope, &backend, settings).await,
        File::Discard { scope, confirm } => discard(scope, confirm, &backend, settings).await,
    };
    close(backend, done).await
}

async fn repair(
    location: Option<Location>,
    scope: FileScope,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let place = location.map(place_of).transpose()?.map(place_to);
    let request = v1::RepairFilesRequest { scope: Some(scope_to(scope)), place };
    let found = backend.read(request, Calls::repair_files, LakeClient::repair_files).await?;
    let lost = found.files.iter().filter(|it| it.source.is_none()).count();
    let record = vec![
        ("checked", json!(found.checked)),
        ("repaired", json!(found.files.len() - lost)),
        ("lost", json!(lost)),
    ];
    print(settings.output, record, &found.files)?;
    if lost == 0 {
        return Ok(());
    }
    let message = format!("found no intact copy of {}", counted(lost as u64, "data file"));
    Err(Failure::of_kind(ErrorKind::Corrupt, message, None).with_hint(
        "try every backup location; `alluvium file discard` shows what is lost without a copy",
    ))
}

async fn discard(
    scope: FileScope,
    confirmation: Option<String>,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let (caller, is_dry_run) =
        (Some(caller_to(&caller(settings, Condition::default()))), confirmation.is_none());
    let request = v1::DiscardFilesRequest { caller, scope: Some(scope_to(scope)), confirmation };
    let done = backend.write(request, Calls::discard_files, LakeClient::discard_files).await;
    let done = done.map_err(|failure| if is_dry_run { failure.of_read() } else { failure })?;
    let record = vec![
        ("discarded", json!(done.discarded)),
        ("notices", json!(done.notices)),
        ("obstacles", json!(done.obstacles)),
        ("confirmation", json!(done.confirmation)),
        ("index", json!(done.index)),
    ];
    print(settings.output, record, &done.files)
}

fn scope_to(FileScope { table, id }: FileScope) -> v1::FileScope {
    v1::FileScope { table, files: id }
}

/// Prints a result; in a table its files come before it.
fn print(format: Format, mut record: Record, files: &[v1::LostFile]) -> Result<(), Failure> {
    let files = Vec::from_iter(files.iter().map(|file| file_record(file, format)));
    if format != Format::Table {
        let object = |file: Record| Value::from_iter(file);
        record.push(("files", files.into_iter().map(object).collect()));
    } else if let Some(first) = files.first() {
        print_records(format, &Vec::from_iter(first.iter().map(|it| it.0)), &files)?;
    }
    print_record(format, &record)
}

fn file_record(file: &v1::LostFile, format: Format) -> Record {
    let user = |v1::FileUser { table, branch, dropped, current }: &v1::FileUser| {
        if format != Format::Table {
            return json!({ "table": table, "branch": branch, "dropped": dropped, "current": current });
        }
        let branch = branch.as_ref().map_or(String::new(), |it| format!(" on branch {it}"));
        let dropped = if *dropped { " (dropped)" } else { "" };
        json!(format!("{table}{branch}{dropped}{}", if *current { "" } else { " (history)" }))
    };
    vec![
        ("file", json!(file.file)),
        ("bucket", json!(file.bucket)),
        ("rows", json!(file.rows)),
        ("first_index", json!(file.first_index)),
        ("last_index", json!(file.last_index)),
        ("key_ranges", json!(file.key_ranges)),
        ("tables", file.tables.iter().map(user).collect()),
        ("source", json!(file.source)),
    ]
}
