//! `alluvium backup`.

use std::path::Path;
use std::time::Duration;

use alluvium_engine::DEFAULT_BUCKET;
use alluvium_engine::backup::{self, RestorePoint, Retention};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{place_from, place_to};
use alluvium_server::limits::DEADLINE_MAX;
use alluvium_types::{BucketPlace, ErrorKind, LogIndex};
use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use serde_json::json;

use super::close;
use super::observe::utc;
use super::restore_table::{self, NewTable};
use crate::args::{Backup, Destination, Location, Serve};
use crate::backend::{Backend, Missing, node_config};
use crate::config::{Place, Settings, parse_duration};
use crate::failure::Failure;
use crate::output::{Record, print_record, print_records};

const FIELDS: [&str; 7] =
    ["index", "time", "restorable_from", "tables", "files", "bytes", "digest"];

pub(super) async fn run(command: Backup, settings: &Settings) -> Result<(), Failure> {
    let done = match command {
        Backup::Create(location) => Box::pin(create(place_of(location)?, settings)).await,
        Backup::List(location) => Box::pin(list(&place_of(location)?, settings)).await,
        Backup::Verify(location) => verify(&place_of(location)?, settings).await,
        Backup::Prune { location, keep, dry_run } => {
            prune(&place_of(location)?, retention(&keep)?, dry_run, settings).await
        }
        Backup::Restore { location, to, table, new_name, destination } => {
            let to = to.as_deref().map_or(Ok(RestorePoint::Newest), restore_point)?;
            let place = place_of(location)?;
            if let Some(table) = &table {
                let new = NewTable {
                    name: new_name.as_deref().unwrap_or(table),
                    bucket: destination.files_in.as_deref().unwrap_or(DEFAULT_BUCKET),
                };
                return Box::pin(restore_table::run(&place, to, table, new, settings)).await;
            }
            restore(&place, to, new_bucket(*destination)?, settings).await
        }
    };
    // None of them changes the cluster.
    done.map_err(Failure::of_read)
}

/// Returns the location, the interval and the retention of a server's backups.
pub(super) fn schedule_of(
    serve: &Serve,
) -> Result<Option<(BucketPlace, Duration, Option<Retention>)>, Failure> {
    let Some(url) = serve.backup_to.clone() else { return Ok(None) };
    let every = parse_duration(serve.backup_every.as_deref().unwrap_or("1h"))?;
    let place = place_of(Location { url, ..Location::default() })?;
    Ok(Some((place, every, serve.backup_keep.as_deref().map(retention).transpose()?)))
}

fn retention(text: &str) -> Result<Retention, Failure> {
    let count = text.trim().parse().map(Retention::Count);
    count.or_else(|_| parse_duration(text).map(Retention::Period)).map_err(|_invalid| {
        Failure::usage(format!("invalid retention {text:?}"))
            .with_hint("use a number of backups, at least 1, or a time such as 14d")
    })
}

async fn prune(
    place: &BucketPlace,
    keep: Retention,
    is_dry_run: bool,
    settings: &Settings,
) -> Result<(), Failure> {
    let pruned = backup::prune(place, keep, is_dry_run).await?;
    print_record(
        settings.output,
        &vec![
            ("kept", json!(pruned.kept)),
            ("deleted", json!(pruned.deleted)),
            ("freed_bytes", json!(pruned.freed_bytes)),
        ],
    )
}

pub(super) fn place_of(location: Location) -> Result<BucketPlace, Failure> {
    let place = any_place_of(location)?;
    backup::check_place(&place)?;
    Ok(place)
}

/// Returns the name and the location of the bucket that a restore of a cluster adds, if it does.
fn new_bucket(to: Destination) -> Result<Option<(String, BucketPlace)>, Failure> {
    match (to.files_in, to.files_url) {
        (Some(name), Some(url)) => {
            let location = Location {
                url,
                endpoint: to.files_endpoint,
                region: to.files_region,
                allow_http: to.files_allow_http,
                key_file: to.files_key_file,
            };
            Ok(Some((name, any_place_of(location)?)))
        }
        (Some(name), None) if name != DEFAULT_BUCKET => Err(Failure::usage(format!(
            "no location specified for bucket {name:?}"
        ))
        .with_hint("use --files-url: a restored cluster has none of the original's buckets")),
        _ => Ok(None),
    }
}

fn any_place_of(location: Location) -> Result<BucketPlace, Failure> {
    let Location { mut url, endpoint, region, allow_http, key_file } = location;
    if !url.contains("://") {
        url = backup::directory_url(Path::new(&url))?;
    }
    let key_file = key_file.map(std::path::absolute).transpose();
    let key_file = key_file.map_err(|error| Failure::io("find the key file", &error))?;
    let key_file = key_file.map(|path| path.display().to_string());
    Ok(place_from(v1::BucketPlace { url, endpoint, region, allow_http, key_file }))
}

fn restore_point(text: &str) -> Result<RestorePoint, Failure> {
    if let Ok(index) = text.parse() {
        return Ok(RestorePoint::Index(LogIndex(index)));
    }
    let parse = |text: &str| u64::try_from(string_to_timestamp_nanos(text).ok()?).ok();
    // The seconds may be omitted.
    let nanos = parse(text).or_else(|| parse(&format!("{text}:00")));
    nanos.map(|nanos| RestorePoint::Time(nanos / 1_000_000)).ok_or_else(|| {
        Failure::usage(format!("invalid restore point {text:?}"))
            .with_hint("use a log index, or a timestamp such as 2026-03-01T14:04:00Z")
    })
}

/// Lets a call take as long as a server allows, unless the settings have a timeout.
pub(super) fn without_timeout(settings: &Settings) -> Settings {
    let is_remote = matches!(settings.place, Place::Server(_));
    let statement_timeout = settings.statement_timeout.or(is_remote.then_some(DEADLINE_MAX));
    Settings { statement_timeout, ..settings.clone() }
}

async fn create(place: BucketPlace, settings: &Settings) -> Result<(), Failure> {
    let settings = &without_timeout(settings);
    let backend = Backend::open(settings, Missing::Refuse).await?;
    let (location, request) =
        (json!(place.url), v1::CreateBackupRequest { place: Some(place_to(place)) });
    let created = backend.read(request, Calls::create_backup, LakeClient::create_backup).await;
    let printed = created.and_then(|it| {
        let mut record = record(
            [it.index, it.restorable_from, it.tables, it.files, it.bytes],
            it.time_ms,
            &it.digest,
        );
        record.push(("copied_bytes", json!(it.copied_bytes)));
        record.extend([("location", location), ("notices", json!(it.notices))]);
        print_record(settings.output, &record)
    });
    close(backend, printed).await
}

fn record([index, from, tables, files, bytes]: [u64; 5], time_ms: u64, digest: &str) -> Record {
    let [index, from, tables, files, bytes] =
        [index, from, tables, files, bytes].map(|it| json!(it));
    let values = [index, json!(utc(time_ms)), from, tables, files, bytes, json!(digest)];
    FIELDS.into_iter().zip(values).collect()
}

async fn list(place: &BucketPlace, settings: &Settings) -> Result<(), Failure> {
    let records = backup::list(place).await?.into_iter().map(|it| {
        let numbers = [it.index.0, it.restorable_from.0, it.tables, it.files, it.bytes];
        record(numbers, it.time_ms, &it.digest)
    });
    print_records(settings.output, &FIELDS, &records.collect::<Vec<_>>())
}

async fn verify(place: &BucketPlace, settings: &Settings) -> Result<(), Failure> {
    let verified = backup::verify(place).await?;
    let record = vec![
        ("backups", json!(verified.backups)),
        ("files", json!(verified.files)),
        ("problems", json!(verified.problems)),
    ];
    print_record(settings.output, &record)?;
    let Some(first) = verified.problems.into_iter().next() else { return Ok(()) };
    Err(Failure::of_kind(ErrorKind::Corrupt, first, None).with_hint(
        "delete each corrupt object and create a backup; then delete the manifests that still fail",
    ))
}

async fn restore(
    place: &BucketPlace,
    to: RestorePoint,
    bucket: Option<(String, BucketPlace)>,
    settings: &Settings,
) -> Result<(), Failure> {
    let directory = settings.data_dir.as_deref().ok_or_else(|| {
        Failure::usage("no data directory specified").with_hint("use --data-dir NEW_DIRECTORY")
    })?;
    let config = node_config(directory, settings)?;
    let restored = match &bucket {
        Some((name, into)) => backup::restore_into_bucket(&config, place, to, name, into).await?,
        None => backup::restore(&config, place, to).await?,
    };
    let record = vec![
        ("cluster_id", json!(restored.cluster_id)),
        ("index", json!(restored.index.0)),
        ("digest", json!(restored.digest)),
        ("tables", json!(restored.tables)),
        ("files", json!(restored.files)),
        ("notices", json!(restored.notices)),
    ];
    print_record(settings.output, &record)
}
