//! `alluvium append`, `upsert` and `tombstone`. Each opens a session so that it can retry safely.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use alluvium_engine::{Caller, TombstoneKeys};
use alluvium_ingest::{Input, Source};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{caller_to, fields_from};
use alluvium_server::limits::DEADLINE_MAX;
use alluvium_types::{Rejection, Schema, Sequence, SessionId, limits};
use arrow::array::RecordBatch;
use futures::{StreamExt as _, stream};
use serde_json::json;

use super::load::files::{Files, Summary};
use super::{caller, embedding, preview};
use crate::args::{Condition, Load, LoadMode, Tombstone};
use crate::backend::{Backend, DEADLINE, ReadPoint};
use crate::config::{Place, Settings};
use crate::failure::Failure;
use crate::output::print_record;
use crate::retry::{Backoff, with_retries};
use crate::terminal::{Loading, counted, note, rate};

/// How long a session of this program is remembered after its opening, beyond what its one command may take. A
/// try that lasts as long as a call may and the waits before the next one fit in it; nobody comes back to a session
/// later, because its number is not told, so a longer memory would only fill the table of sessions.
const SESSION_TTL: Duration = Duration::from_secs(15 * 60);
const _: () = assert!(DEADLINE.as_secs() + 60 < SESSION_TTL.as_secs());
/// Bytes of a file that a node takes in a second, at the very least.
const LOAD_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// Extends the default time limit of a call to a server by the time that a large file may take.
pub(super) fn with_time_to_load(bytes: u64, settings: &Settings) -> Settings {
    let transfer = Duration::from_secs(bytes / LOAD_BYTES_PER_SECOND_MIN);
    let is_long = matches!(settings.place, Place::Server(_)) && transfer > DEADLINE / 10;
    let extended = is_long.then(|| (DEADLINE + transfer).min(DEADLINE_MAX));
    Settings { statement_timeout: settings.statement_timeout.or(extended), ..settings.clone() }
}

pub(super) async fn load(
    arguments: &Load,
    upsert: bool,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let source = Source { format: arguments.reading.format(), ..Source::at(&arguments.file) };
    let mut options = arguments.reading.options();
    let dataset = backend.dataset(&arguments.name, None).await?;
    let schema = schema_of(&dataset)?;
    options.defaulted.clone_from(&dataset.defaulted_columns);
    let spool = match embedding::requested(arguments) {
        Some(embed) => {
            // Fail before the slow part.
            preview::check_condition(arguments.condition, &dataset)?;
            if upsert && schema.key_columns.is_empty() {
                return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
            }
            Some(
                embedding::spool(&source, &options, &dataset.name, &schema, &embed, backend)
                    .await?,
            )
        }
        None => None,
    };
    let source = spool.as_ref().map_or(source, embedding::Spool::source);
    let (table, files) = (dataset.name.clone(), vec![source.into()]);
    let files = Files { table, schema, files, options, sends_origins: false };
    let how = (Write::Plain { upsert }, arguments.condition);
    let (written, _) = write(&files, how, &dataset, backend, settings).await?;
    let record = vec![("index", json!(written.index)), ("rows", json!(written.rows))];
    print_record(settings.output, &record)
}

/// How rows are written.
#[derive(Debug, Clone, Copy)]
pub(super) enum Write<'a> {
    /// In a format that every release reads.
    Plain { upsert: bool },
    /// With `source` in the table's lineage. A table that has never changed is created.
    Load {
        mode: LoadMode,
        source: &'a str,
        table: &'a v1::Dataset,
        rejects: Option<&'a v1::Dataset>,
    },
}

impl Write<'_> {
    async fn send(
        self,
        (caller, name): (Option<v1::Caller>, String),
        batches: impl Iterator<Item = Result<RecordBatch, Failure>> + Send + 'static,
        summary: Arc<OnceLock<Summary>>,
        backend: &Backend,
    ) -> Result<v1::LoadResponse, Failure> {
        match self {
            Self::Plain { upsert } => {
                let written =
                    backend.load(v1::AppendTarget { caller, name, upsert }, batches).await?;
                Ok(v1::LoadResponse {
                    index: written.index,
                    rows: written.count,
                    ..Default::default()
                })
            }
            Self::Load { mode, source, table, rejects } => {
                let load = |table: &v1::Dataset, caller, mode: LoadMode| {
                    let (name, source) = (table.name.clone(), source.to_owned());
                    let new =
                        Some(table).filter(|it| it.changed_at == 0).cloned().unwrap_or_default();
                    v1::LoadTable {
                        target: Some(v1::LoadTarget { caller, name, mode: mode.number(), source }),
                        columns: new.columns,
                        key_columns: new.key_columns,
                        restored: None,
                        bucket: None,
                    }
                };
                let mut tables = vec![(load(table, caller, mode), stream::iter(batches).boxed())];
                if let Some(rejects) = rejects {
                    let schema = schema_of(rejects)?;
                    let rows = stream::iter([summary]).flat_map(move |summary| {
                        summary.get().expect("the other rows have ended").rejects.read(&schema)
                    });
                    tables.push((load(rejects, None, LoadMode::Append), rows.boxed()));
                }
                backend.load_tables(tables).await
            }
        }
    }

    /// Returns whether it can change something without a row for its table.
    fn needs_no_rows(self) -> bool {
        let Self::Load { mode, table, rejects, .. } = self else { return false };
        mode == LoadMode::Replace || table.changed_at == 0 || rejects.is_some()
    }
}

/// Writes the rows of files atomically, and reports what was detected. If there is nothing to
/// write, the index is that of the table's last change.
pub(super) async fn write(
    files: &Files,
    (how, condition): (Write<'_>, Condition),
    dataset: &v1::Dataset,
    backend: &Backend,
    settings: &Settings,
) -> Result<(v1::LoadResponse, Arc<OnceLock<Summary>>), Failure> {
    let loading = Loading::start();
    let written = async {
        let (mut batches, mut summary) = files.read(&loading)?;
        // A file that is refused at its start asks nothing of the log, not even for a session.
        let first = batches.next().transpose()?;
        if first.is_none()
            && matches!(how, Write::Load { mode: LoadMode::Replace, .. })
            && summary.get().is_some_and(|it| 0 < it.rejects.count)
        {
            let message =
                format!("every row was rejected, so table {:?} was not replaced", files.table);
            let hint = "run it without --rejects to see the first error";
            return Err(Failure::file(message, Some(hint.to_owned())));
        }
        if first.is_none() && !how.needs_no_rows() {
            preview::check_condition(condition, dataset)?;
            return Ok((
                v1::LoadResponse { index: dataset.changed_at, ..Default::default() },
                summary,
            ));
        }
        // Several files may take as long as a pipe.
        let input = if let [file] = &files.files[..] { &file.source.input } else { &Input::Stdin };
        let caller = in_session(caller(settings, condition), backend, session_ttl(input, settings));
        let target = (Some(caller_to(&caller.await?)), files.table.clone());
        let can_repeat = files.files.iter().all(|file| file.source.input != Input::Stdin);
        let mut begun = Some((first, batches));
        let written = with_retries(Backoff::STANDARD, can_repeat, || {
            let batches = match begun.take() {
                Some((first, rest)) => Ok((first.map(Ok), rest)),
                None => files.read(&loading).map(|(all, next)| {
                    summary = next;
                    (None, all)
                }),
            };
            let (target, summary) = (target.clone(), Arc::clone(&summary));
            async move {
                let (first, rest) = batches?;
                Box::pin(how.send(target, first.into_iter().chain(rest), summary, backend)).await
            }
        });
        Ok::<_, Failure>((written.await?, summary))
    };
    let written = written.await;
    let seconds = loading.finish();
    let (written, summary) = written?;
    if let Some(summary) = summary.get().filter(|it| !it.notes.is_empty()) {
        note(&format!("read with: {}", summary.notes.join(", ")));
    }
    let speed = rate(written.rows, seconds);
    note(&format!("{} in {seconds:.2} s ({speed})", counted(written.rows, "row")));
    Ok((written, summary))
}

pub(super) fn schema_of(dataset: &v1::Dataset) -> Result<Schema, Failure> {
    let fields = fields_from(dataset.columns.clone())?;
    Ok(Schema { fields, key_columns: dataset.key_columns.clone() })
}

/// Gives a caller a new session, so that its one command takes effect once however often it is sent.
pub(super) async fn in_session(
    caller: Caller,
    backend: &Backend,
    ttl: Duration,
) -> Result<Caller, Failure> {
    let ttl_ms = Some(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
    let request = v1::OpenSessionRequest { actor: caller.actor.clone(), ttl_ms };
    // A session that was opened twice holds nothing: opening may be repeated freely.
    let session = with_retries(Backoff::STANDARD, true, || {
        backend.write(request.clone(), Calls::open_session, LakeClient::open_session)
    });
    let session = SessionId(session.await.map_err(Failure::of_read)?.session_id);
    Ok(Caller { session: Some((session, Sequence(1))), ..caller })
}

/// Returns how long a load's session is remembered: its command is numbered when its last row was sent.
fn session_ttl(input: &Input, settings: &Settings) -> Duration {
    let bytes = match input {
        Input::Path(path) => {
            std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file).map(|file| file.len())
        }
        Input::Received(bytes) => Some(bytes.len() as u64),
        Input::Stdin => None,
    };
    let ttl = match (&settings.place, bytes) {
        // A call that takes longer than its deadline has failed.
        (Place::Server(_), _) => command_ttl(settings),
        (Place::Directory(_) | Place::Unknown, Some(bytes)) => {
            command_ttl(settings) + Duration::from_secs(bytes / LOAD_BYTES_PER_SECOND_MIN)
        }
        // A pipe into a node of this process may last as long as it likes.
        (Place::Directory(_) | Place::Unknown, None) => {
            Duration::from_millis(limits::SESSION_TTL_MS_DEFAULT)
        }
    };
    ttl.min(Duration::from_millis(limits::SESSION_TTL_MS_MAX))
}

/// Returns how long the session of a command is remembered whose length the time limit bounds.
pub(super) fn command_ttl(settings: &Settings) -> Duration {
    let limit = settings.statement_timeout.unwrap_or_default();
    let most = Duration::from_millis(limits::SESSION_TTL_MS_MAX);
    SESSION_TTL.saturating_add(limit).min(most)
}

pub(super) async fn tombstone(
    arguments: &Tombstone,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let dataset = backend.dataset(&arguments.name, None).await?;
    if dataset.key_columns.is_empty() {
        return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
    }
    let keys = keys_of(arguments, &dataset)?;
    if arguments.dry_run {
        preview::check_condition(arguments.condition, &dataset)?;
        let rows = preview::count_hidden(&dataset, &keys, backend).await?;
        return print_record(settings.output, &vec![("rows_that_would_be_hidden", json!(rows))]);
    }
    let caller = caller(settings, arguments.condition);
    let caller = in_session(caller, backend, command_ttl(settings)).await?;
    let written = with_retries(Backoff::STANDARD, true, || {
        backend.tombstone(&caller, &arguments.name, keys.clone())
    });
    let written = written.await?;
    let record = vec![("index", json!(written.index)), ("keys", json!(written.count))];
    print_record(settings.output, &record)
}

fn keys_of(arguments: &Tombstone, dataset: &v1::Dataset) -> Result<TombstoneKeys, Failure> {
    if let Some(predicate) = &arguments.predicate {
        return Ok(TombstoneKeys::Predicate(predicate.clone()));
    }
    match &arguments.keys_from {
        Some(path) => keys_in_file(path, dataset).map(TombstoneKeys::Batches),
        None => typed_keys(&arguments.key, dataset, false).map(TombstoneKeys::Texts),
    }
}

pub(super) fn keys_in_file(
    path: &Path,
    dataset: &v1::Dataset,
) -> Result<Vec<RecordBatch>, Failure> {
    keys_in(&Source::at(path), &key_schema(dataset)?)
}

/// With `takes_streams`, the last column may be left out, which the server accepts of a stream table.
pub(super) fn typed_keys(
    texts: &[String],
    dataset: &v1::Dataset,
    takes_streams: bool,
) -> Result<Vec<Vec<String>>, Failure> {
    let columns = dataset.key_columns.len();
    texts.iter().map(|text| typed_key(text, columns, takes_streams)).collect()
}

fn key_schema(dataset: &v1::Dataset) -> Result<Schema, Failure> {
    let schema = schema_of(dataset)?;
    let fields = schema.key_fields().into_iter().cloned().collect();
    Ok(Schema { fields, key_columns: schema.key_columns })
}

/// Reads a file of keys. One without rows is one batch without rows: it names no key, but it names them.
fn keys_in(source: &Source, schema: &Schema) -> Result<Vec<RecordBatch>, Failure> {
    let batches = alluvium_ingest::open(source, Some(schema)).map_err(key_file_failure)?;
    let batches = batches.map(|batch| batch.map_err(key_file_failure));
    let mut batches = batches.collect::<Result<Vec<_>, _>>()?;
    if batches.is_empty() {
        batches.push(RecordBatch::new_empty(alluvium_rows::to_arrow(schema)));
    }
    Ok(batches)
}

const KEY_FILE_HINT: &str = "write the keys as CSV in UTF-8, under a header that names the key \
    columns, with ISO dates and a decimal point";

/// The dataset may well have the columns that a file of keys may not.
#[expect(clippy::wildcard_enum_match_arm, reason = "other errors are those of every file")]
fn key_file_failure(error: alluvium_ingest::Error) -> Failure {
    let (at, columns, known) = match &error {
        alluvium_ingest::Error::Unknown { columns, known } => (String::new(), columns, known),
        alluvium_ingest::Error::UnknownAt { at, columns, known } => {
            (format!("{at}: "), columns, known)
        }
        _ => {
            // The flags that other hints name are those of `load`.
            let failure = Failure::from(error);
            return match failure.hint.as_ref().is_some_and(|it| it.contains("--")) {
                true => failure.with_hint(KEY_FILE_HINT),
                false => failure,
            };
        }
    };
    let list = |names: &[String]| -> String {
        names.iter().map(|name| quoted(name, '"')).collect::<Vec<_>>().join(", ")
    };
    let message = format!("{at}columns that are not part of the key: {}", list(columns));
    Failure::file(message, Some(format!("a key file must have only the columns {}", list(known))))
}

/// Splits a key at its commas; a value that has one stands in quotes, as in CSV.
fn typed_key(text: &str, columns: usize, may_be_short: bool) -> Result<Vec<String>, Failure> {
    let mut reader =
        csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(text.as_bytes());
    let mut record = csv::StringRecord::new();
    let is_read = reader.read_record(&mut record).unwrap_or(false);
    let values: Vec<String> = match is_read {
        true => record.iter().map(str::to_owned).collect(),
        // An empty text is the key of one empty value.
        false => vec![String::new()],
    };
    if values.len() != columns && !(may_be_short && values.len() + 1 == columns) {
        let found = values.len();
        let message =
            format!("wrong number of values in key {text:?}: expected {columns}, found {found}");
        return Err(Failure::usage(message)
            .with_hint("put double quotes around a value that contains a comma"));
    }
    Ok(values)
}

/// Quotes a name or text for SQL.
pub(super) fn quoted(text: &str, quote: char) -> String {
    let doubled = text.replace(quote, &format!("{quote}{quote}"));
    format!("{quote}{doubled}{quote}")
}

/// Runs a query whose answer is one number.
pub(super) async fn count(backend: &Backend, query: &str) -> Result<u64, Failure> {
    let batches = backend.sql(query, ReadPoint::default()).await?.collect().await?;
    let column = batches.first().map(|batch| batch.column(0));
    let values = column.and_then(|column| {
        column.as_any().downcast_ref::<arrow::array::Int64Array>().filter(|v| v.len() == 1)
    });
    let value = values.map(|values| values.value(0)).and_then(|value| u64::try_from(value).ok());
    value.ok_or_else(|| Failure::check(format!("query {query:?} did not return a single number")))
}

#[cfg(test)]
mod tests {
    use crate::args::LogFormat;
    use crate::output::Format;

    use super::*;

    #[test]
    fn a_session_outlives_its_command_by_a_quarter_of_an_hour() {
        let file = tempfile::NamedTempFile::new().expect("temporary file");
        file.as_file().set_len(100 * LOAD_BYTES_PER_SECOND_MIN).expect("a hole");
        let large = Input::Path(file.path().to_owned());
        let settings = |place: Place, limit: Option<u64>| Settings {
            branch: None,
            buckets: std::collections::BTreeMap::new(),
            place,
            data_dir: None,
            listen: None,
            output: Format::Json,
            formulas: alluvium_rows::text::Formulas::Keep,
            memory: None,
            query_memory: None,
            pinned_memory: None,
            answer_cache: None,
            statement_timeout: limit.map(Duration::from_secs),
            segment_bytes: None,
            ollama: None,
            ollama_timeout: Duration::from_secs(1),
            log_level: None,
            log_format: LogFormat::Text,
            otlp_endpoint: None,
            actor: "tester".to_owned(),
            token: None,
            ca: None,
        };
        let served = |limit| settings(Place::Server("http://127.0.0.1:1".to_owned()), limit);
        let embedded = |limit| settings(Place::Directory("node".into()), limit);
        let seconds = |input: &Input, settings| session_ttl(input, &settings).as_secs();
        assert_eq!(seconds(&Input::Stdin, served(None)), 900);
        assert_eq!(seconds(&large, served(None)), 900);
        assert_eq!(seconds(&large, served(Some(3_600))), 900 + 3_600);
        assert_eq!(seconds(&large, embedded(None)), 900 + 100);
        assert_eq!(seconds(&Input::Stdin, embedded(None)), 24 * 60 * 60, "a pipe takes its time");
        let most = limits::SESSION_TTL_MS_MAX / 1_000;
        assert_eq!(seconds(&large, served(Some(u64::MAX))), most);

        let limit = |mib: u64, settings| with_time_to_load(mib << 20, &settings).statement_timeout;
        assert_eq!(limit(1, served(None)), None);
        assert_eq!(limit(10_000, served(None)), Some(Duration::from_secs(600 + 10_000)));
        assert_eq!(limit(10_000, served(Some(5))), Some(Duration::from_secs(5)));
    }

    #[test]
    fn a_typed_key_is_split_as_csv_and_must_have_a_value_a_column() {
        assert_eq!(typed_key("a,b", 2, false), Ok(vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!(typed_key("\"a,b\"", 1, false), Ok(vec!["a,b".to_owned()]));
        assert_eq!(typed_key("", 1, false), Ok(vec![String::new()]));
        let failure = typed_key("a,b", 1, false).expect_err("one column");
        assert_eq!(failure.message, "wrong number of values in key \"a,b\": expected 1, found 2");
    }

    #[test]
    fn quotes_within_names_and_texts_are_doubled() {
        assert_eq!(quoted("a\"b", '"'), "\"a\"\"b\"");
        assert_eq!(quoted("O'Hare", '\''), "'O''Hare'");
    }
}
