//! `PIN TABLE` and `UNPIN TABLE`, which choose the tables that every node keeps in memory.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use super::Change;
use crate::error::Error;
use crate::parse::cursor::{Cursor, words};
use crate::parse::is_pin;
use crate::plan::Planner;
use crate::scope::QueryScope;

/// A statement about a pin, before the catalog is asked what it names.
#[derive(Debug)]
pub struct ParsedPin {
    /// The parts of the table's name.
    pub name: Vec<Ident>,
    /// True for `PIN`, false for `UNPIN`.
    pub is_pinned: bool,
}

impl ParsedPin {
    /// Reads a statement if it is one of these.
    pub fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        if !is_pin(&tokens) {
            return Ok(None);
        }
        let mut words = Cursor::new(&tokens);
        let is_pinned = words.take("PIN");
        if !is_pinned {
            words.expect("UNPIN")?;
        }
        words.expect("TABLE")?;
        let name = words.name()?;
        words.end()?;
        Ok(Some(Self { name, is_pinned }))
    }
}

impl Planner {
    /// Finds out what a statement about a pin names.
    pub(crate) fn pin_change(
        &self,
        text: ParsedPin,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        let ParsedPin { name, is_pinned } = text;
        let name = self.dataset(&ObjectName::from(name), scope)?.name().to_owned();
        Ok(Change::Pin { name, is_pinned })
    }
}
