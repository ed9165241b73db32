//! What a long write keeps up while it runs: its entry in `system.queries`, and its holds.

use std::collections::BTreeMap;

use alluvium_query::{Statement, WriteProgress};
use alluvium_types::DatasetKey;

use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::upload::Upload;

/// A write is listed once it has processed so many rows, or has spilled.
const LISTED_ROWS_MIN: usize = 50_000;

/// The progress of a transaction's current statement, and the tables that the transaction holds.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    statement: Statement,
    /// Is listed instead of the statement.
    name: Option<&'static str>,
    /// The rows so far, until it is listed.
    rows: usize,
    listed: Option<WriteProgress>,
    /// Each with whether it has abandoned the running compactions.
    pub(crate) holds: BTreeMap<DatasetKey, (Upload, bool)>,
}

impl Activity {
    /// For a write that is not a statement.
    pub(crate) fn named(name: &'static str) -> Self {
        Self { name: Some(name), ..Self::default() }
    }

    /// Ends the entry of the previous statement.
    pub(crate) fn start(&mut self, statement: Statement) {
        (self.statement, self.rows, self.listed) = (statement, 0, None);
    }

    /// Counts processed rows. Fails if the statement was cancelled.
    pub(crate) async fn advance(
        &mut self,
        tables: &Tables,
        rows: usize,
        has_spilled: bool,
    ) -> Result<(), Error> {
        self.rows += rows;
        if self.listed.is_none() && (has_spilled || LISTED_ROWS_MIN <= self.rows) {
            let user = tables.proposer.who.user.clone();
            self.listed = Some(tables.query.list_write(
                self.name.unwrap_or(self.statement.text()),
                tables.cx.applied(),
                user,
            ));
        }
        if let Some(listed) = &self.listed {
            listed.advance(std::mem::take(&mut self.rows))?;
        }
        for (hold, _) in self.holds.values_mut() {
            hold.keep_alive().await?;
        }
        Ok(())
    }
}
