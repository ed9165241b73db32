//! Open segments and readers between their uses.
//!
//! A handle has one user at a time, who returns it after a success. A failed or cancelled search
//! thus leaves no reads in the scheduler of a later one.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use lance::dataset::fragment::FragmentReader;
use lance_index::vector::VectorIndex;
use tokio::runtime::{Handle, Id};
use uuid::Uuid;

use super::rows::ReaderKey;
use crate::store::lock;

/// The most idle handles of one kind, for each version of a table.
const IDLE_MAX: usize = 64;

/// The pools of a version. Lance's own cache keeps scalar indexes open.
#[derive(Debug, Default)]
pub(crate) struct Pools {
    pub(super) readers: Pool<ReaderKey, Box<FragmentReader>>,
    pub(super) segments: Pool<Uuid, Arc<dyn VectorIndex>>,
}

/// Idle handles, oldest first. Each reads through a task of the runtime that opened it.
#[derive(Debug)]
pub(super) struct Pool<K, V>(Mutex<VecDeque<(Id, K, V)>>);

impl<K, V> Default for Pool<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: PartialEq, V> Pool<K, V> {
    pub(super) fn take(&self, key: &K) -> Option<V> {
        let (runtime, mut idle) = (Handle::current().id(), lock(&self.0));
        let position = idle.iter().rposition(|it| it.0 == runtime && it.1 == *key)?;
        idle.remove(position).map(|it| it.2)
    }

    pub(super) fn put(&self, key: K, handle: V) {
        let mut idle = lock(&self.0);
        if idle.len() == IDLE_MAX {
            idle.pop_front();
        }
        idle.push_back((Handle::current().id(), key, handle));
    }
}

#[cfg(test)]
mod tests {
    use super::{IDLE_MAX, Pool};

    #[tokio::test]
    async fn a_handle_has_one_user_and_the_oldest_is_closed() {
        let pool = Pool::default();
        (0..=IDLE_MAX).for_each(|key| pool.put(key, 10 * key));
        assert_eq!([0, 1, 1, 2].map(|key| pool.take(&key)), [None, Some(10), None, Some(20)]);
    }
}
