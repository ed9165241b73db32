//! The registry of this node's running queries, and `cancel_query`.
//!
//! A query is registered from before it waits for admission until its stream ends or is dropped,
//! and beyond that if its work does not stop.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use alluvium_semantics::error::Error;
use alluvium_stdx::Clock;
use alluvium_types::{LogIndex, Rights, Role, UserName};

use crate::activity::statistics::Statistics;
use crate::metrics::{DONE, LEFT, Seconds, Timings, seconds};
use crate::request::CancelToken;
use crate::stats::QueryStats;

/// Characters of a statement that are shown.
const TEXT_CHARS_MAX: usize = 4_096;

/// The time that an abandoned query has to stop before it is listed again.
const STOPPING_NS: u64 = 1_000_000_000;

/// A query that has not ended.
#[derive(Debug, Clone)]
pub struct RunningQuery {
    /// Who asks, if they are known.
    pub user: Option<UserName>,
    /// The statement, or its beginning.
    pub sql: String,
    /// The index that it reads at.
    pub at: LogIndex,
    /// When it came, by the wall clock.
    pub begun_at_ms: u64,
    /// The same by the clock that never goes back.
    pub begun_at_ns: u64,
    /// Whether it had its memory and its plan, and rows can come.
    pub has_begun: Arc<AtomicBool>,
    /// Whether it stands for a large write, whose queries have their own entries.
    pub is_write: bool,
    pub cancel: CancelToken,
    /// Alive while its planner or any of its operators is.
    pub holders: Weak<AtomicBool>,
    pub stats: Arc<QueryStats>,
}

/// All of them, by number.
#[derive(Debug)]
pub struct RunningQueries {
    // The last number, and the queries; held for a map operation only.
    all: Mutex<(u64, BTreeMap<u64, RunningQuery>)>,
    clock: Arc<dyn Clock>,
    /// How long those took that have ended.
    seconds: Seconds,
    timings: Mutex<Timings>,
    pub statistics: Arc<Statistics>,
    /// Queries whose work outlasted their stream, each with the time at which that ended.
    abandoned: Mutex<Vec<(u64, RunningQuery, u64)>>,
}

/// A query's place in the list, until it is dropped.
#[derive(Debug)]
pub struct Registration {
    queries: Arc<RunningQueries>,
    number: u64,
    has_begun: Arc<AtomicBool>,
    ended: &'static str,
}

impl RunningQueries {
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let seconds = seconds();
        // So that there is one before the first query.
        drop(seconds.get_or_create(&[("outcome", DONE)]));
        Self {
            all: Mutex::default(),
            clock,
            seconds,
            timings: Mutex::default(),
            statistics: Arc::default(),
            abandoned: Mutex::default(),
        }
    }

    /// Returns how long queries took, by how they ended.
    pub fn seconds(&self) -> &Seconds {
        &self.seconds
    }

    pub fn timings(&self) -> Timings {
        *self.timings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn list(self: &Arc<Self>, query: RunningQuery) -> Registration {
        let has_begun = Arc::clone(&query.has_begun);
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let (last, queries) = &mut *all;
        *last += 1;
        queries.insert(*last, query);
        Registration { queries: Arc::clone(self), number: *last, has_begun, ended: LEFT }
    }

    pub fn all(&self) -> Vec<(u64, RunningQuery)> {
        let all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let (abandoned, now_ns) = (self.abandoned(), self.clock.monotonic_ns());
        let overdue = abandoned.iter().filter(|(.., ended_ns)| ended_ns + STOPPING_NS < now_ns);
        overdue
            .map(|(number, query, _)| (number, query))
            .chain(&all.1)
            .map(|(number, query)| (*number, query.clone()))
            .collect()
    }

    fn abandoned(&self) -> MutexGuard<'_, Vec<(u64, RunningQuery, u64)>> {
        let mut abandoned = self.abandoned.lock().unwrap_or_else(PoisonError::into_inner);
        abandoned.retain(|(_, query, _)| 0 < query.holders.strong_count());
        abandoned
    }

    /// Ends a query; says whether there was one.
    fn cancel(&self, number: u64, requester: &Requester) -> Result<bool, Error> {
        let all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(query) = all.1.get(&number) else { return Ok(false) };
        let is_own = requester.user.is_some() && requester.user == query.user;
        if !is_own && !requester.rights.everywhere(Role::Admin) {
            let action = "cancelling another user's query".to_owned();
            return Err(Error::RoleRequired { action, role: Role::Admin });
        }
        query.cancel.cancel();
        Ok(true)
    }
}

impl Registration {
    /// Notes that rows can come now.
    pub fn begin(&self) {
        self.has_begun.store(true, Ordering::Relaxed);
    }

    /// Says how it ended, before it is dropped.
    pub fn end(&mut self, how: &'static str) {
        self.ended = how;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let ended = {
            let mut all = self.queries.all.lock().unwrap_or_else(PoisonError::into_inner);
            all.1.remove(&self.number).expect("it is listed until now")
        };
        let took_ns = self.queries.clock.monotonic_ns().saturating_sub(ended.begun_at_ns);
        let took = Duration::from_nanos(took_ns);
        self.queries.seconds.get_or_create(&[("outcome", self.ended)]).observe(took.as_secs_f64());
        self.queries.timings.lock().unwrap_or_else(PoisonError::into_inner).add(took);
        if self.ended != DONE {
            // Not the request's token, which may be in use for further queries.
            let ended = RunningQuery { cancel: CancelToken::default(), ..ended };
            ended.cancel.cancel();
            self.queries.abandoned().push((self.number, ended, self.queries.clock.monotonic_ns()));
        }
    }
}

/// Returns a statement as it is shown: its beginning, if it is long. One with a password is refused only when it has had its turn.
pub fn shown(sql: &str) -> String {
    let shown: String = sql.chars().take(TEXT_CHARS_MAX).collect();
    match alluvium_sql::parser::may_contain_password(&shown) {
        true => "(a statement that may have a password)".to_owned(),
        false => shown,
    }
}

/// Who wants a query to end.
#[derive(Debug, Clone)]
pub struct Requester {
    pub user: Option<UserName>,
    pub rights: Rights,
}

/// `cancel_query(number)`: true when there was such a query. Programs of Postgres call it `pg_cancel_backend`.
#[derive(Debug)]
struct Cancel {
    queries: Arc<RunningQueries>,
    requester: Requester,
    signature: Signature,
    aliases: Vec<String>,
}

/// Returns the function by which somebody ends queries.
pub fn cancel_function(queries: &Arc<RunningQueries>, requester: Requester) -> ScalarUDF {
    let signature = Signature::exact(vec![DataType::Int64], Volatility::Volatile);
    let aliases = vec!["pg_cancel_backend".to_owned()];
    ScalarUDF::from(Cancel { queries: Arc::clone(queries), requester, signature, aliases })
}

impl PartialEq for Cancel {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.queries, &other.queries) && self.requester.user == other.requester.user
    }
}

impl Eq for Cancel {}

impl Hash for Cancel {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl ScalarUDFImpl for Cancel {
    fn name(&self) -> &str {
        "cancel_query"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let numbers = arguments.args[0].to_array(arguments.number_rows)?;
        let one = |number: Option<i64>| -> Result<Option<bool>, DataFusionError> {
            let Some(number) = number else { return Ok(None) };
            let Ok(number) = u64::try_from(number) else { return Ok(Some(false)) };
            Ok(Some(self.queries.cancel(number, &self.requester)?))
        };
        let ended = numbers.as_primitive::<Int64Type>().iter().map(one);
        let ended: ArrayRef = Arc::new(ended.collect::<Result<BooleanArray, _>>()?);
        Ok(ColumnarValue::Array(ended))
    }
}
