//! How a statement finds its kept plan.
//!
//! A shape is planned when it is seen for the second time. That shows which slots are *pinned*:
//! their values decide something about the plan, and so are part of a second key.

use std::sync::Arc;

use alluvium_scan::cache::statements::{Key, StatementCache};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::spill::is_forced;
use alluvium_scan::sql::Statement;
use alluvium_semantics::mode::Distribution;
use alluvium_sql::parser::{Slot, SlotValue};
use alluvium_types::LogIndex;

use super::statement::Kept;

/// What a plan is taken to need, besides what its key shows.
const PLAN_BYTES: usize = 32 * 1024;

/// What is known of a shape.
enum Known {
    Seen,
    /// With the numbers of those slots, ascending.
    Pinned(Vec<usize>),
    Never,
}

/// What is known of a shape with the values of its pinned slots.
enum Entry {
    Seen,
    Kept(Arc<Kept>),
    Never,
}

/// A statement with all that its plan depends on.
pub(crate) struct Shape {
    key: Key<Known>,
    pub(super) slots: Vec<Slot>,
    pub(super) defined_at: LogIndex,
    /// `None` until the shape has been planned.
    pub(super) pinned: Option<Vec<usize>>,
}

pub(crate) enum Found {
    Kept(Arc<Kept>, Vec<SlotValue>),
    /// It is worth a plan now.
    Due(Box<Shape>),
}

/// Returns the last change of a definition, if a statement sees the catalog as it has been since.
pub(super) fn defined_at(scope: &QueryScope) -> Option<LogIndex> {
    let is_plain = scope.names_at == scope.at
        && scope.pending.catalog.is_empty()
        && scope.pending.distribution != Some(Distribution::On)
        && scope.allows_indexes();
    scope.sources.view.defined_at().filter(|it| is_plain && *it <= scope.at)
}

impl Shape {
    pub(crate) fn of(sql: &Statement, scope: &QueryScope) -> Option<Self> {
        let (sql, defined_at) = (sql.whole().filter(|it| !it.is_definition())?, defined_at(scope)?);
        let session = (defined_at, scope.sources.view.branch(), &scope.mode, &scope.rights);
        let mut key = Key::default().and(&session);
        scope.pending.hash_names(&mut key);
        let slots = sql.shape(&mut key)?;
        Some(Self { key, slots, defined_at, pinned: None })
    }

    /// Returns the key of something that depends on the values of some slots.
    fn with_values<T: 'static>(&self, slots: &[usize]) -> Key<T> {
        slots.iter().fold(self.key.derived().and(&slots), |key, it| key.and(&self.slots[*it].value))
    }

    /// Returns the key of something that the binder decides, and so the same for all of one plan.
    pub(crate) fn bound_key<T: 'static>(&self, cache: &StatementCache) -> Key<T> {
        if let Some(Known::Pinned(pinned)) = cache.get(&self.key).as_deref()
            && let Some(Entry::Kept(_)) = cache.get(&self.with_values::<Entry>(pinned)).as_deref()
        {
            return self.with_values(pinned);
        }
        self.with_values(&Vec::from_iter(0..self.slots.len()))
    }

    pub(crate) fn values(self) -> Vec<SlotValue> {
        self.slots.into_iter().map(|it| it.value).collect()
    }

    /// Returns `None` if the statement is to be planned as usual.
    pub(crate) fn find(mut self, cache: &StatementCache) -> Option<Found> {
        let known = cache.get(&self.key);
        let pinned = match known.as_deref() {
            Some(Known::Pinned(pinned)) => pinned,
            Some(Known::Never) => return None,
            None if !is_forced() => {
                cache.put(self.key, Known::Seen, 0);
                return None;
            }
            Some(Known::Seen) | None => return Some(Found::Due(Box::new(self))),
        };
        let key = self.with_values(pinned);
        match cache.get(&key).as_deref() {
            Some(Entry::Kept(kept)) => Some(Found::Kept(Arc::clone(kept), self.values())),
            Some(Entry::Never) => None,
            None if !is_forced() => {
                cache.put(key, Entry::Seen, 0);
                None
            }
            Some(Entry::Seen) | None => {
                self.pinned = Some(pinned.clone());
                Some(Found::Due(Box::new(self)))
            }
        }
    }

    /// Records a plan with its pinned slots, or that there is none.
    pub(super) fn keep(&self, cache: &StatementCache, kept: Option<(Arc<Kept>, Vec<usize>)>) {
        match (kept, &self.pinned) {
            (Some((kept, pinned)), _) => {
                cache.put(self.with_values(&pinned), Entry::Kept(kept), PLAN_BYTES);
                cache.put(self.key.clone(), Known::Pinned(pinned), 0);
            }
            (None, Some(pinned)) => cache.put(self.with_values(pinned), Entry::Never, 0),
            (None, None) => cache.put(self.key.clone(), Known::Never, 0),
        }
    }
}
