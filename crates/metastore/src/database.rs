//! A RocksDB that may be dropped while the process exits.
//!
//! An exit destroys RocksDB's static objects while other threads run, and closing a database then
//! aborts the process. That would affect any program that returns from `main` without a shutdown.
//! So no database begins to close once the exit has begun: the system closes its files, as after a
//! kill. The exit is delayed only briefly.

use std::ops::Deref;
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use rocksdb::DB;

/// How long an exit waits for databases that are being closed: their disks may never answer.
const CLOSING_MAX: Duration = Duration::from_secs(5);

static EXIT: Mutex<Exit> = Mutex::new(Exit { has_begun: false, closing: 0 });
static CLOSED: Condvar = Condvar::new();

struct Exit {
    has_begun: bool,
    closing: usize,
}

/// An open database.
pub(crate) struct Database(Option<DB>);

impl Database {
    pub(crate) fn new(db: DB) -> Self {
        // Behind the first opening, which makes those objects: what is registered later runs earlier.
        static HOOK: Once = Once::new();
        HOOK.call_once(|| alluvium_stdx::exit::at_exit(begin_exit));
        Self(Some(db))
    }
}

impl Deref for Database {
    type Target = DB;

    fn deref(&self) -> &DB {
        self.0.as_ref().expect("it is taken when it is dropped")
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let db = self.0.take();
        let mut state = exit();
        if state.has_begun {
            return std::mem::forget(db);
        }
        state.closing += 1;
        drop(state);
        drop(db);
        exit().closing -= 1;
        CLOSED.notify_all();
    }
}

fn exit() -> MutexGuard<'static, Exit> {
    EXIT.lock().unwrap_or_else(PoisonError::into_inner)
}

extern "C" fn begin_exit() {
    let mut state = exit();
    state.has_begun = true;
    drop(CLOSED.wait_timeout_while(state, CLOSING_MAX, |state| 0 < state.closing));
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::sync::Mutex;

    use crate::{OpenOptions, RocksStore};

    const INNER: &str = "ALLUVIUM_EXITING_STORE";
    static STORE: Mutex<Option<RocksStore>> = Mutex::new(None);

    extern "C" fn drop_store() {
        drop(STORE.lock().expect("nobody panicked").take());
    }

    #[test]
    fn a_store_that_is_dropped_while_the_process_exits_leaves_it_its_code() {
        if let Some(dir) = std::env::var_os(INNER) {
            // Registered first, so that it runs as late as a slow thread would.
            alluvium_stdx::exit::at_exit(drop_store);
            let store = RocksStore::open(dir.as_ref(), OpenOptions::standard()).expect("opens");
            *STORE.lock().expect("nobody panicked") = Some(store);
            std::process::exit(3);
        }
        let dir = tempfile::tempdir().expect("temporary directory");
        let mut inner = Command::new(std::env::current_exe().expect("this program"));
        let ended = inner.arg("database::tests").env(INNER, dir.path()).output().expect("starts");
        assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    }
}
