//! The writes that run without a plan of their own: an `UPDATE` of one key, and an `INSERT` of
//! constants (ADR 0052).
//!
//! The tree of a template is matched once, and its pattern is cached (ADR 0096). Nothing here
//! reports an error: whatever does not match, or the binder might read differently, is left to the
//! planner.

#![expect(clippy::wildcard_enum_match_arm, reason = "everything else is left to the planner")]

use std::sync::Arc;

use datafusion::sql::sqlparser::ast;

use alluvium_scan::cache::statements::{Key, StatementCache};
use alluvium_scan::sql::Statement;
use alluvium_sql::parser::{self, Template};

mod filter;
mod insert;
mod names;
mod update;
mod values;

pub(crate) use filter::KeyFilter;
use insert::InsertPattern;
pub use insert::LiteralInsert;
pub use update::KeyUpdate;
use update::UpdatePattern;

/// A write that may need no plan.
#[derive(Debug, Clone)]
pub enum KeyWrite {
    /// An `INSERT` of constants.
    Insert(LiteralInsert),
    /// An `UPDATE` of one key.
    Update(KeyUpdate),
}

/// What the statements of one template do, in terms of its slots.
#[derive(Clone)]
enum Pattern {
    Insert(Arc<InsertPattern>),
    Update(Arc<UpdatePattern>),
}

impl Pattern {
    fn of(template: &Template<'_>, cache: &StatementCache) -> Option<Self> {
        let key = Key::<Option<Self>>::default().and(template);
        if let Some(cached) = cache.get(&key) {
            return Option::clone(&cached);
        }
        let pattern = template.parse(Self::of_tree).ok().flatten();
        cache.put(key, pattern.clone(), 0);
        pattern
    }

    fn of_tree(tree: parser::Statement) -> Option<Self> {
        match tree {
            parser::Statement::Write(write) => match *write {
                ast::Statement::Insert(it) => {
                    InsertPattern::of(&it).map(Arc::new).map(Self::Insert)
                }
                ast::Statement::Update(it) => UpdatePattern::of(it).map(Arc::new).map(Self::Update),
                _ => None,
            },
            _ => None,
        }
    }
}

impl KeyWrite {
    pub(crate) fn of(sql: &Statement, cache: &StatementCache) -> Option<Self> {
        let template = sql.written()?.template().filter(|it| !it.constants.is_empty())?;
        match Pattern::of(&template, cache)? {
            Pattern::Insert(it) => Some(Self::Insert(LiteralInsert::new(it, template.constants))),
            Pattern::Update(it) => KeyUpdate::new(it, template.constants).map(Self::Update),
        }
    }
}
