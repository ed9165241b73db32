//! Power cuts: a process is recorded on real files, and what a cut may have left of them at any moment is opened.
//!
//! The log is opened on each of ten thousand such directories, the whole node on up to a hundred. `alluvium_fault::crash` has the
//! model. Invariant: what was acknowledged is there, what nobody proposed is not, and it goes on without help.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_fault::crash::{self, Event, Moment, Names, Recording, State};
use alluvium_fault::log::{self, Held};
use alluvium_fault::model::{self, Model};
use alluvium_fault::worker::{append_short, open_short, register, say, visible};
use alluvium_stdx::{HashSet, Prng, spawn};
use alluvium_wal::Operation;
use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use tempfile::TempDir;

use crate::inside::runtime;

const WORKER: &str = env!("CARGO_BIN_EXE_alluvium-fault-worker");
/// Directories of one ordinary run; `ALLUVIUM_CRASH_STATES` asks for more.
const STATES: usize = 10_000;
/// Directories of a log for each one of a node, which takes half a second.
const LOGS_FOR_A_NODE: usize = 100;
/// Ways that are tried at each moment before the next moment has its turn: all, where there are few.
const WAYS_AT_ONCE: usize = crash::ALL_WAYS_MAX;
/// Ways after which a trace is too short for what is wanted of it.
const WAYS_MAX: usize = 2_000;
const APPENDS: usize = 900;
/// Operations of a node before its log is purged, and after.
const AROUND: usize = 24;

fn states_wanted() -> usize {
    let wanted = std::env::var("ALLUVIUM_CRASH_STATES").unwrap_or_else(|_unset| STATES.to_string());
    wanted.parse().expect("ALLUVIUM_CRASH_STATES is a number")
}

/// Makes a temporary directory, and returns its path as the system has it: the recorder compares paths.
fn temporary() -> (TempDir, PathBuf) {
    let root = tempfile::tempdir().expect("temporary directory");
    let path = root.path().canonicalize().expect("it is there");
    (root, path)
}

/// Makes a temporary directory in memory, if the machine has a place for that: nobody cuts its power, and syncs are free.
fn in_memory() -> TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_none| tempfile::tempdir())
        .expect("temporary directory")
}

/// Records a worker that nothing disturbs. Its trace must explain every byte that it left.
fn record(dir: &Path, (seed, count): (u64, usize), workload: &str) -> Recording {
    let (seed, count) = (seed.to_string(), count.to_string());
    let recording = crash::record(WORKER, dir, &[&seed, &count, workload]).expect("it starts");
    assert_eq!(recording.ended.errors, Vec::<String>::new());
    assert!(recording.ended.status.success(), "{:?}", recording.ended);
    let left = State::read(dir).expect("reads");
    let explained = crash::without_a_cut(&recording.events);
    assert_eq!(explained.difference(&left), None, "changed by a call that was not recorded");
    recording
}

/// Runs a check; a panic is told as an error, so that it is known where it came.
fn outcome(check: impl FnOnce() -> Result<()>) -> Result<()> {
    let checked = std::panic::catch_unwind(AssertUnwindSafe(check));
    checked.unwrap_or_else(|_told| Err(anyhow!("it panicked, as was told before")))
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A log that was recorded, and what it held after each append.
struct Log {
    recording: Recording,
    appends: Vec<Vec<Operation>>,
    held: Vec<Held>,
}

/// What was opened.
#[derive(Default)]
struct Tried {
    /// Digests of directories, each with how much was acknowledged: the same files must hold more when more was.
    seen: HashSet<(u64, usize)>,
    /// The moment and the way of one that was wrong, and why.
    wrong: Option<((usize, usize), anyhow::Error)>,
}

impl Log {
    fn record(root: &Path, seed: u64, count: usize) -> Self {
        let recording = record(&root.join("log"), (seed, count), "log");
        assert_eq!(recording.ended.acknowledged, count);
        let appends = log::appends(seed, count);
        let mut held = vec![Held::default()];
        for operations in &appends {
            let mut next = held.last().expect("it begins empty").clone();
            operations.iter().for_each(|operation| next.apply(operation));
            held.push(next);
        }
        Self { recording, appends, held }
    }

    /// Opens what a power cut may leave of a trace, moment by moment, until so many directories were opened.
    fn open_all(&self, events: &[Event], wanted: usize) -> Tried {
        let place = in_memory();
        let workers = spawn::workers();
        let tried = Mutex::new(Tried::default());
        for first in (0..WAYS_MAX).step_by(WAYS_AT_ONCE) {
            spawn::side_by_side("power-cuts", workers, (0..workers).collect(), |worker| {
                crash::visit(events, Names::Free, |moment| {
                    if moment.number % workers == worker {
                        self.open_some(moment, first..first + WAYS_AT_ONCE, place.path(), &tried);
                    }
                });
            });
            let tried = lock(&tried);
            if wanted <= tried.seen.len() || tried.wrong.is_some() {
                break;
            }
        }
        tried.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn open_some(
        &self,
        moment: &Moment<'_>,
        ways: Range<usize>,
        place: &Path,
        tried: &Mutex<Tried>,
    ) {
        for (way, state) in moment.states(ways) {
            let digest = state.digest();
            if !lock(tried).seen.insert((digest, moment.acknowledged)) {
                continue;
            }
            let dir = place.join(format!("{}-{way}", moment.number));
            state.write(&dir).expect("there is room");
            // Opening twice is opening once: a few are enough to say so.
            let twice = digest.is_multiple_of(8);
            let checked = outcome(|| self.check(&dir, moment.acknowledged, twice));
            if let Err(error) = checked {
                lock(tried).wrong.get_or_insert(((moment.number, way), error));
            }
            std::fs::remove_dir_all(&dir).expect("removes");
        }
    }

    /// Opens a log: it must hold what was acknowledged, and of what was under way a part from the front.
    fn check(&self, dir: &Path, acknowledged: usize, twice: bool) -> Result<()> {
        let mut wal = log::open(dir)?;
        let found = Held::of(&wal)?;
        let mut expected = self.held[acknowledged].clone();
        let mut under_way = self.appends[acknowledged..].iter().take(log::AT_ONCE).flatten();
        while found != expected {
            let next = under_way.next().with_context(|| {
                let least = &self.held[acknowledged];
                format!(
                    "{acknowledged} appends were acknowledged, which is {least}; it has {found}"
                )
            })?;
            expected.apply(next);
        }
        let next = expected.next_append(Bytes::from_static(b"next"));
        wal.commit(vec![next.clone()])?;
        expected.apply(&next);
        if twice {
            drop(wal);
            let found = Held::of(&log::open(dir)?)?;
            ensure!(found == expected, "after one more append it was {expected}; it has {found}");
        }
        Ok(())
    }
}

#[test]
fn a_log_opens_with_what_was_acknowledged_whatever_a_power_cut_leaves_of_it() {
    let (_root, path) = temporary();
    let log = Log::record(&path, 1, APPENDS);
    let wanted = states_wanted();
    let tried = log.open_all(&log.recording.events, wanted);
    if let Some((at, error)) = tried.wrong {
        let command = log.recording.command(Names::Free, at).expect("the trace is copied");
        panic!("{error:#}\nmade again by: {command}");
    }
    say(&format!("{} directories that a power cut may leave were opened", tried.seen.len()));
    assert!(wanted <= tried.seen.len(), "only {} of {wanted} states", tried.seen.len());
}

#[test]
fn a_log_that_acknowledges_before_it_syncs_files_or_names_is_found() {
    let (_root, path) = temporary();
    let log = Log::record(&path, 2, 30);
    let Some(Event::Created { inode: root, .. }) = log.recording.events.first() else {
        panic!("the worker makes the directory first");
    };
    for without_names in [false, true] {
        let mut events = log.recording.events.clone();
        events.retain(|event| {
            let is_of_names = matches!(event, Event::Synced { inode } if inode == root);
            !matches!(event, Event::Synced { .. }) || is_of_names != without_names
        });
        let tried = log.open_all(&events, 1);
        assert!(tried.wrong.is_some(), "names are left out: {without_names}");
    }
}

/// Opens a node: its rows must be those of the acknowledged operations, with the one under way or without it.
async fn check_node(
    dir: &Path,
    operations: &[model::Operation],
    acknowledged: usize,
) -> Result<()> {
    let node = open_short(dir).await?;
    register(&node).await?;
    let found = visible(&node).await?;
    let is_after = |count| found == Model::after(operations, count);
    ensure!(
        is_after(acknowledged) || is_after(acknowledged + 1),
        "{acknowledged} operations were acknowledged, and then came {:?}; it has {} and {} rows",
        operations.get(acknowledged),
        found.plain.len(),
        found.keyed.len()
    );
    append_short(&node, 100_000).await?;
    let report = node.verify().await?;
    ensure!(report.damage.is_empty(), "{:?}", report.damage);
    node.shutdown().await?;
    Ok(())
}

#[test]
fn a_node_opens_with_what_was_acknowledged_whatever_a_power_cut_leaves_of_it() {
    let (_root, path) = temporary();
    let seed = 5;
    let operations = model::purged(seed, AROUND);
    let recording = record(&path.join("node"), (seed, AROUND), "purge");
    assert_eq!(recording.ended.acknowledged, operations.len());
    let mut moments = Vec::new();
    crash::visit(&recording.events, Names::Free, |moment| moments.push(moment.number));
    // One moment from each of as many equal stretches, so that start, middle and end are all met.
    let wanted = states_wanted().div_ceil(LOGS_FOR_A_NODE);
    let (stretch, each) = (moments.len().div_ceil(wanted), wanted.div_ceil(moments.len()));
    let mut prng = Prng::from_seed(seed);
    let mut choose = |part: &[usize]| Some((*prng.pick(part)?, prng.next_u64()));
    let chosen: BTreeMap<usize, u64> = moments.chunks(stretch).filter_map(&mut choose).collect();
    let seen = Mutex::new(HashSet::default());
    let open = |moment: &Moment<'_>, way: usize| {
        let (_, state) = moment.states(way..way + 1).next().expect("there is such a way");
        if !lock(&seen).insert((state.digest(), moment.acknowledged)) {
            return;
        }
        let dir = path.join(format!("{}-{way}", moment.number));
        state.write(&dir).expect("there is room");
        let check = || runtime().block_on(check_node(&dir, &operations, moment.acknowledged));
        if let Err(error) = outcome(check) {
            let at = (moment.number, way);
            let command = recording.command(Names::Free, at).expect("the trace is copied");
            panic!("{error:#}\nmade again by: {command}");
        }
        std::fs::remove_dir_all(&dir).expect("removes");
    };
    let workers = spawn::workers();
    spawn::side_by_side("power-cuts", workers, (0..workers).collect(), |worker| {
        crash::visit(&recording.events, Names::Free, |moment| {
            let drawn = chosen.get(&moment.number).filter(|_| moment.number % workers == worker);
            let Some(drawn) = drawn else { return };
            let ways = moment.ways().min(WAYS_MAX);
            let first = usize::try_from(drawn % ways as u64).expect("small");
            (first..first + each.min(ways)).for_each(|way| open(moment, way % ways));
        });
    });
    let count = lock(&seen).len();
    say(&format!("{count} directories of a node were opened, of {} moments", moments.len()));
    // Some moments have few ways, and some ways are those of the moment before.
    assert!(chosen.len() / 2 <= count, "only {count} of {wanted} states");
}
