//! `alluvium export`: the rows of a table or a query, at one index, written to a path or URL.
//!
//! An export is an ordinary query, so the node checks privileges and applies tombstones as for any
//! other.

use std::path::Path;

use alluvium_engine::is_change;
use alluvium_export::{Destination, Existing, Export, Format};
use alluvium_rows::text::Formulas;
use alluvium_server::limits::DEADLINE_MAX;
use alluvium_types::POSITION_COLUMN;
use futures::StreamExt as _;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::rows::quoted;
use crate::args::{self, ExportFormat};
use crate::backend::{Backend, Missing, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{QueryResult, print_record};
use crate::remote::Remote;
use crate::scratch::Scratch;
use crate::terminal::{Exporting, counted, note, rate};

/// What an export wrote.
pub(super) struct Exported {
    pub(super) index: u64,
    pub(super) rows: u64,
    pub(super) bytes: u64,
}

pub(super) async fn run(arguments: &args::Export, settings: &Settings) -> Result<(), Failure> {
    let (query, path) = query_and_path(arguments)?;
    let remote = Remote::parse(path)?;
    let name = remote.as_ref().map_or_else(|| path.to_string_lossy().into_owned(), Remote::name);
    let format = format_of(arguments, Path::new(&name))?;
    let existing = if arguments.overwrite { Existing::Replace } else { Existing::Refuse };
    // The default time limit is for interactive statements.
    let statement_timeout = settings.statement_timeout.or(Some(DEADLINE_MAX));
    let settings = Settings { statement_timeout, ..settings.clone() };
    let backend = Backend::open(&settings, Missing::Refuse).await?;

    let at = ReadPoint { as_of: arguments.as_of.as_of, is_local: false };
    let progress = Exporting::start();
    let written = async {
        let query = match (&arguments.sql, &arguments.first) {
            (None, Some(table)) => in_order(query, &table.to_string_lossy(), &backend, at).await?,
            _ => query,
        };
        let mut staging = None;
        if let Some(remote) = &remote {
            remote.check(format, existing).await?;
            staging = Some(Scratch::new()?);
        }
        let path = staging.as_ref().map_or_else(|| path.to_owned(), |it| it.join("export"));
        let mut interrupted = std::pin::pin!(interruption()?);
        let (result, destination) =
            (backend.sql(&query, at), Destination::prepare(&path, format, existing)?);
        let exported =
            write(result, destination, settings.formulas, &progress, &mut interrupted).await?;
        let Some(remote) = &remote else { return Ok(exported) };
        tokio::select! {
            biased;
            failure = interrupted => Err(failure),
            uploaded = remote.upload(&path, existing) => uploaded.map(|()| exported),
        }
    };
    let written = Box::pin(written).await.map_err(|failure| explain_deadline(failure, &backend));
    let seconds = progress.finish();
    let printed = written.and_then(|Exported { index, rows, bytes }| {
        note(&format!("{} in {seconds:.2} s ({})", counted(rows, "row"), rate(rows, seconds)));
        let record = vec![
            ("index", json!(index)),
            ("rows", json!(rows)),
            ("bytes", json!(bytes)),
            ("path", json!(name)),
        ];
        print_record(settings.output, &record)
    });
    super::close(backend, printed).await
}

/// Sorts the rows of a table with positions by them, so that its events load back.
async fn in_order(
    query: String,
    table: &str,
    backend: &Backend,
    at: ReadPoint,
) -> Result<String, Failure> {
    let columns = match backend.dataset(table, at.as_of).await {
        Ok(found) => found.columns,
        Err(failure) if failure.kind == "UNAVAILABLE" => return Err(failure),
        // It may be a view or a system table. The query reports anything else.
        Err(_) => return Ok(query),
    };
    if columns.iter().all(|it| it.name != POSITION_COLUMN) {
        return Ok(query);
    }
    let listed = backend.sql(&format!("{query} LIMIT 0"), at).await?.schema;
    if listed.column_with_name(POSITION_COLUMN).is_some() {
        return Ok(query);
    }
    note("the rows are exported by position, but without their positions and their streams' heads");
    note("to include the positions: --sql 'SELECT *, _position FROM .. ORDER BY _position'");
    Ok(format!("{query} ORDER BY {POSITION_COLUMN}"))
}

/// Writes the result of a query to its end, or leaves nothing when it fails or is interrupted.
pub(super) async fn write(
    result: impl Future<Output = Result<QueryResult, Failure>>,
    destination: Destination,
    formulas: Formulas,
    progress: &Exporting,
    interrupted: impl Future<Output = Failure>,
) -> Result<Exported, Failure> {
    let mut interrupted = std::pin::pin!(interrupted);
    let mut result = tokio::select! {
        biased;
        failure = &mut interrupted => return Err(failure),
        result = Box::pin(result) => result?,
    };
    let mut export = Export::begin_with(destination, &result.schema, formulas)?;
    let mut rows = 0;
    let copy = async {
        while let Some(batch) = result.batches.next().await.transpose()? {
            export.write(&batch).await?;
            rows += batch.num_rows() as u64;
            progress.advance(rows);
            // A result that is always ready would keep the signals from being polled.
            tokio::task::yield_now().await;
        }
        Ok(())
    };
    let copied = tokio::select! {
        biased;
        failure = &mut interrupted => Err(failure),
        copied = copy => copied,
    };
    match copied {
        Ok(()) => Ok(Exported { index: result.index, rows, bytes: export.finish().await? }),
        Err(failure) => {
            export.abort().await;
            Err(failure)
        }
    }
}

fn explain_deadline(failure: Failure, backend: &Backend) -> Failure {
    match (failure.kind, backend) {
        ("DEADLINE", Backend::Remote(_)) => failure.with_hint(
            "the shorter --statement-timeout of this command and of `alluvium serve` applies: \
             raise it, or export in parts with --sql and --as-of",
        ),
        _ => failure,
    }
}

/// Catches the signals that would end the process before it has deleted its partial output.
fn interruption() -> Result<impl Future<Output = Failure>, Failure> {
    let catch = |kind| signal(kind).map_err(|error| Failure::io("catch signals", &error));
    let mut interrupt = catch(SignalKind::interrupt())?;
    let mut terminate = catch(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Failure::io("finish the export", &std::io::Error::other("interrupted by a signal"))
    })
}

fn query_and_path(arguments: &args::Export) -> Result<(String, &Path), Failure> {
    let (query, path) = match (&arguments.sql, &arguments.first, &arguments.second) {
        (None, Some(table), Some(path)) => (select_all(&table.to_string_lossy()), path),
        (Some(query), Some(path), None) => (query.clone(), path),
        (None | Some(_), _, _) => {
            return Err(Failure::usage("export needs a table or --sql, and a path")
                .with_hint("alluvium export TABLE PATH, or alluvium export --sql QUERY PATH"));
        }
    };
    if is_change(&query) {
        return Err(Failure::usage("--sql takes a query, not a statement that changes data"));
    }
    if path.as_os_str() == "-" {
        return Err(Failure::usage(format!("{} is not a local path", path.display()))
            .with_hint("for standard output, use `alluvium sql` with -o csv or -o jsonl"));
    }
    Ok((query, path))
}

/// Returns the query for all rows of a table. Any name but a system table's may contain dots.
pub(super) fn select_all(table: &str) -> String {
    match table.strip_prefix("system.") {
        Some(name) => format!("SELECT * FROM system.{}", quoted(name, '"')),
        None => format!("SELECT * FROM {}", quoted(table, '"')),
    }
}

fn format_of(arguments: &args::Export, path: &Path) -> Result<Format, Failure> {
    let named = arguments.format.map(|format| match format {
        ExportFormat::Parquet => Format::Parquet,
        ExportFormat::Lance => Format::Lance,
        ExportFormat::Csv => Format::Csv,
        ExportFormat::Jsonl => Format::Jsonl,
        ExportFormat::Arrow => Format::Arrow,
    });
    named.or_else(|| Format::of_path(path)).ok_or_else(|| {
        Failure::usage(format!("cannot infer the format from the extension of {}", path.display()))
            .with_hint("use --format parquet, lance, csv, jsonl or arrow")
    })
}
