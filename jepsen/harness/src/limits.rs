//! The fixed durations, counts and sizes of a run.
//!
//! They keep a history small enough for its checker.

use std::time::Duration;

/// How long a call of a workload may last.
pub(crate) const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// How long a final read or a resolution may last.
pub(crate) const PATIENT_DEADLINE: Duration = Duration::from_secs(20);
/// What is waited beyond a deadline for the server to say itself that it passed.
pub(crate) const GRACE: Duration = Duration::from_secs(1);
/// How long connecting may last.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// After which silence a connection is asked whether it is there, and how long it may take to say so.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// How long a client waits after a call that nobody took.
pub(crate) const AWAY_PAUSE: Duration = Duration::from_millis(150);
/// Bytes of one message of an answer.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Entries of the log that are asked for at once.
pub(crate) const LOG_RECORDS: u32 = 10_000;

/// The pause between two reads of a node's log. A log at its limit keeps only a few entries, so
/// this must be shorter than the flush and the snapshot that precede a purge.
pub(crate) const FOLLOW_PAUSE: Duration = Duration::from_millis(20);
/// The pause between two of the [`LAST_READS`].
pub(crate) const LAST_READ_PAUSE: Duration = Duration::from_millis(300);
/// How often the members are asked for the ends of their logs, after everything else.
pub(crate) const LAST_READS: u32 = 20;

/// Operations on one register, row space, bank or list dataset before the clients take another one.
pub(crate) const BOOK_OPERATIONS_MAX: u64 = 160;
/// Ambiguous outcomes in one such part: each one doubles what a search may have to try.
pub(crate) const BOOK_DOUBTS_MAX: u64 = 6;
/// Elements that one set gets.
pub(crate) const SET_ELEMENTS_MAX: u64 = 250;
/// Steps of clients on one stream table.
pub(crate) const STREAM_OPERATIONS_MAX: u64 = 200;
/// Stream tables in a run. Each has a consumer, and a cluster can have at most 1,024 of those.
pub(crate) const STREAM_BOOKS_MAX: u64 = 1_000;
/// Steps of a search for each subject.
pub(crate) const SEARCH_STEPS_MAX: u64 = 3_000_000;
/// How long the judges of a run may think.
pub(crate) const JUDGE_TIME: Duration = Duration::from_secs(120);
/// Rows after which a dataset's files are cut: small, so that files are cut and rewritten all the time.
pub(crate) const SEAL_ROWS: u64 = 64;
/// How often a final read is tried, and how long is waited between.
pub(crate) const SWEEP_TRIES: usize = 8;
/// See above.
pub(crate) const SWEEP_PAUSE: Duration = Duration::from_millis(700);
/// How long the cluster may take to come together after a fault, and at the end.
pub(crate) const CONVERGE_LIMIT: Duration = Duration::from_secs(90);
/// How often a fault that cannot be done now is tried again.
pub(crate) const NOT_NOW_TRIES: u32 = 4;
/// How long clients work before the first fault.
pub(crate) const QUIET: Duration = Duration::from_secs(2);
/// In which each workload must get a write through after the healing.
pub(crate) const PROOF_LIMIT: Duration = Duration::from_secs(30);
/// Calls of a workload that must succeed for its verdict to count.
pub(crate) const OK_MIN: usize = 20;
/// How long the replicas have to be at one index.
pub(crate) const DIGEST_LIMIT: Duration = Duration::from_secs(30);
/// How long the checks of progress and readiness must hold while a fault is in place.
pub(crate) const FAULT_WINDOW: Duration = Duration::from_secs(10);
/// The same after it was healed.
pub(crate) const RECOVERY_WINDOW: Duration = Duration::from_secs(5);
/// The pause between two polls of a member's `/readyz`.
pub(crate) const READINESS_PAUSE: Duration = Duration::from_millis(250);
/// The pause between two polls of its status.
pub(crate) const STATUS_PAUSE: Duration = Duration::from_secs(1);
/// The pause before each of the prober's requests of one kind to it.
pub(crate) const PROBE_PAUSE: Duration = Duration::from_secs(2);
/// How long a seal of the prober may last. It queues behind the file jobs of the workloads.
pub(crate) const SEAL_DEADLINE: Duration = Duration::from_secs(15);
/// Findings of one source that are shown; all are in the results.
pub(crate) const SHOWN_MAX: usize = 5;
