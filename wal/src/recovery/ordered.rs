//! Parallel work whose results are consumed in order, by the threads that produced them.

use std::sync::{Condvar, Mutex, PoisonError};

use alluvium_stdx::spawn;

/// The consumer, and the position of the item that it takes next.
struct Turn<C, E> {
    consume: C,
    next: usize,
    outcome: Result<(), E>,
    is_abandoned: bool,
}

/// Wakes the other workers at the end of an item, also after a panic.
struct Waker<'a, C, E>(&'a Mutex<Turn<C, E>>, &'a Condvar);

impl<C, E> Drop for Waker<'_, C, E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).is_abandoned = true;
        }
        self.1.notify_all();
    }
}

/// Passes the result of `produce` for each item to `consume`, in order, until that fails. At most
/// `workers` results exist at a time.
pub(super) fn in_order<I: Send, T, E: Send>(
    workers: usize,
    items: Vec<I>,
    produce: impl Fn(I) -> T + Sync,
    consume: impl FnMut(T) -> Result<(), E> + Send,
) -> Result<(), E> {
    let turn = Mutex::new(Turn { consume, next: 0, outcome: Ok(()), is_abandoned: false });
    let (changed, items) = (Condvar::new(), Vec::from_iter(items.into_iter().enumerate()));
    let lock = || turn.lock().unwrap_or_else(PoisonError::into_inner);
    let is_running = |turn: &Turn<_, E>| turn.outcome.is_ok() && !turn.is_abandoned;
    // Items are handed out in order, so the worker whose turn it is never waits.
    spawn::side_by_side("wal-scan", workers, items, |(position, item)| {
        let _waker = Waker(&turn, &changed);
        let produced = produce(item);
        let waited = changed.wait_while(lock(), |turn| turn.next < position && is_running(turn));
        if let Some(mut turn) = waited.ok().filter(|turn| is_running(turn)) {
            turn.outcome = (turn.consume)(produced);
            turn.next = position.saturating_add(1);
        }
    });
    turn.into_inner().unwrap_or_else(PoisonError::into_inner).outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_consumed_in_order_up_to_the_first_error() {
        let mut seen = Vec::new();
        let consume = |item| {
            seen.push(item);
            if item == 80 { Err(item) } else { Ok(()) }
        };
        assert_eq!(in_order(4, Vec::from_iter(0..100), |item| item, consume), Err(80));
        assert_eq!(seen, Vec::from_iter(0..=80));
    }

    #[test]
    fn a_panic_leaves_no_worker_waiting() {
        let produce = |item| assert_ne!(item, 0, "the first item");
        let run = || in_order(4, Vec::from_iter(0..100), produce, Ok::<(), ()>);
        let panic = std::panic::catch_unwind(run).expect_err("it reaches the caller");
        assert!(panic.downcast_ref::<String>().is_some_and(|it| it.contains("the first item")));
    }
}
