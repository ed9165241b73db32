//! `FOR UPDATE` and `FOR SHARE` in a statement.

use std::ops::ControlFlow;

use sqlparser::ast::{LockType, Query, Visit, Visitor};

use alluvium_types::LockMode;

use super::walk::Walk as _;

/// Returns the mode of each such clause, at any depth.
pub fn modes(tree: &impl Visit) -> Vec<LockMode> {
    struct Modes(Vec<LockMode>);
    impl Visitor for Modes {
        type Break = ();

        fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
            self.0.extend(query.locks.iter().map(|lock| match lock.lock_type {
                LockType::Share => LockMode::Shared,
                LockType::Update => LockMode::Exclusive,
            }));
            ControlFlow::Continue(())
        }
    }
    let mut found = Modes(Vec::new());
    _ = tree.walk(&mut found);
    found.0
}
