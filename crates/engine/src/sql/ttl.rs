//! The `ttl` job: deletes the expired rows of the main branch's tables with an ordinary `DELETE`.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_query::{Fragment, Statement, compose};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DataType, DatasetKey, ErrorKind, LogIndex, Ttl};
use arrow::temporal_conversions::timestamp_ms_to_datetime;

use crate::api::Caller;
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::job_runner::{Job, JobRunner, Periodic};
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::autocommit::Request;

const EVERY: Duration = Duration::from_secs(1);
/// Deletes in one period of the TTL. Each may rewrite the file in which the expired range ends.
const RUNS_PER_TTL: u64 = 16;
const REST_MS_MAX: u64 = 24 * 60 * 60 * 1_000;
/// The pause after a failure, in which other tables have their turn.
const RETRY_MS: u64 = 60_000;

#[derive(Debug)]
pub(crate) struct TtlJob {
    runner: JobRunner,
    runs: BTreeMap<DatasetKey, Run>,
}

/// The last delete in a table.
#[derive(Debug)]
struct Run {
    ttl: Ttl,
    /// The monotonic time of the next one.
    next_ms: u64,
    /// It is reported until the next one, so that it raises the job's alarm.
    failure: Option<(String, ErrorKind)>,
}

impl TtlJob {
    pub(crate) fn new(runner: JobRunner) -> Self {
        Self { runner, runs: BTreeMap::new() }
    }
}

impl Periodic for TtlJob {
    const JOB: Job = Job::Ttl;
    type Component = SqlExecutor;

    fn pause(&mut self, _config: &Config) -> Duration {
        EVERY
    }

    async fn run(&mut self, executor: &SqlExecutor) -> Result<(), Error> {
        let (cx, mut known, mut outcome) = (&executor.cx, std::mem::take(&mut self.runs), Ok(()));
        for (table, dataset) in catalog::names(cx.view(), cx.applied())? {
            let Some(ttl) = catalog::layout(cx.view(), dataset)?.ttl else { continue };
            // The delete of the previous table may have taken long.
            if !cx.leads() || catalog::is_paused(cx.view(), Job::Ttl.name())? {
                break;
            }
            let now_ms = cx.clock.monotonic_ns() / 1_000_000;
            let run = match known.remove(&dataset).filter(|it| it.ttl == ttl && now_ms < it.next_ms)
            {
                Some(recent) => recent,
                None => {
                    let deleted = cx.unless_stopping(delete_expired(executor, dataset)).await;
                    let Some(deleted) = deleted.transpose() else { continue };
                    if let Ok(rows @ 1..) = deleted {
                        self.runner.note_progress(
                            Job::Ttl,
                            format!("deleted {rows} rows of table {table}"),
                        );
                    }
                    let longest_ms = if deleted.is_ok() { REST_MS_MAX } else { RETRY_MS };
                    let failure = deleted.err().map(|error| (error_chain(&error), error.kind()));
                    Run {
                        next_ms: now_ms + longest_ms.min(ttl.age_ms / RUNS_PER_TTL),
                        ttl,
                        failure,
                    }
                }
            };
            if let Some((reason, kind)) = run.failure.clone() {
                let message =
                    format!("could not delete the expired rows of table {table:?}: {reason}");
                // The released enum is exhaustive, and this variant is only a message.
                outcome = Err(Error::Import { kind, message, hint: None });
            }
            self.runs.insert(dataset, run);
        }
        outcome
    }
}

/// Returns `None` if a concurrent change of the table may have made it do nothing.
async fn delete_expired(executor: &SqlExecutor, dataset: DatasetKey) -> Result<Option<u64>, Error> {
    let (cx, caller) = (&executor.cx, Caller::named(Job::Ttl.name()));
    let now_ms = cx.clock.trusted_ms();
    let Some(sql) = statement(cx.view(), dataset, cx.applied(), now_ms)? else { return Ok(None) };
    // After a rename, the statement could mean another table or column.
    let is_wanted = |at| Ok(statement(cx.view(), dataset, at, now_ms)?.as_ref() == Some(&sql));
    let mut request = Request::new(executor, &caller, &sql, &|_| Ok(()));
    request.is_wanted = Some(&is_wanted);
    request.is_expiry = true;
    let executed = request.execute().await?;
    Ok((0 < executed.count || is_wanted(executed.index)?).then_some(executed.count))
}

/// Returns the `DELETE` with the names that hold at an index, if the table has a TTL.
fn statement(
    view: &dyn View,
    dataset: DatasetKey,
    at: LogIndex,
    now_ms: u64,
) -> Result<Option<Statement>, Error> {
    let Some(Ttl { column, age_ms }) = catalog::layout(view, dataset)?.ttl else { return Ok(None) };
    // The TTL has the present name of its column.
    let version = catalog::dataset(view, dataset, LogIndex::MAX)?.map(|it| it.schema_version);
    let table = catalog::dataset(view, dataset, at)?;
    let Some(table) = table.filter(|it| !it.dropped && Some(it.schema_version) == version) else {
        return Ok(None);
    };
    let schema = catalog::schema(view, dataset, table.schema_version, at)?;
    let format = match schema.field(&column).map(|field| &field.data_type) {
        Some(DataType::Date32) => "%F",
        Some(DataType::Timestamp(_, None)) => "%F %T",
        _ => "%F %T+00:00",
    };
    let [table, column] = [table.name.as_str(), &column].map(Fragment::name);
    let oldest = now_ms.checked_signed_diff(age_ms).and_then(timestamp_ms_to_datetime);
    Ok(oldest.map(|it| {
        let oldest = Fragment::string(&it.format(format).to_string());
        compose("DELETE FROM public.{} WHERE {} < {}", [table, column, oldest]).into()
    }))
}
