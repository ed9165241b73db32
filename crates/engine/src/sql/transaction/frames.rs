//! A client's rows as temporary tables, for a statement to read (ADR 0110).

use alluvium_rows::slice_bytes;
use alluvium_types::{Step, TEMPORARY_SCHEMA};
use arrow::array::RecordBatch;

use super::{Isolation, Transaction, check_bytes};
use crate::api::{Caller, RegisterOptions};
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::session::Temporary;

/// Tables that exist only on this node. They need no privilege, so their size is limited.
#[derive(Debug)]
pub struct Frames {
    transaction: Transaction,
    bytes: u64,
}

impl SqlExecutor {
    /// The executor must have a session of its own.
    pub(crate) async fn frames(&self) -> Result<Frames, Error> {
        let begun = self.begin_at(Caller::system(), Isolation::Snapshot, self.cx.applied());
        Ok(Frames { transaction: begun.await?, bytes: 0 })
    }
}

fn full_name(name: &str) -> String {
    format!("{TEMPORARY_SCHEMA}.{name}")
}

impl Frames {
    /// Adds an empty table, which hides a stored one of that name.
    ///
    /// # Errors
    /// If the name is invalid or taken, or a column cannot be stored.
    pub fn create(&mut self, name: &str, schema: &alluvium_types::Schema) -> Result<(), Error> {
        let (tables, columns) =
            (&self.transaction.executor.tables, alluvium_rows::to_arrow(schema));
        let table = tables.register_of(&full_name(name), &columns, RegisterOptions::keyed(&[]))?;
        self.transaction.push(Step::Create(table))
    }

    /// Adds rows to a table.
    ///
    /// # Errors
    /// If they do not have its columns, or all tables together exceed 256 MiB.
    pub fn push(&mut self, name: &str, rows: &RecordBatch) -> Result<(), Error> {
        self.bytes =
            check_bytes("frames of a statement (in bytes)", self.bytes + slice_bytes(rows))?;
        self.transaction.append(&full_name(name), rows)
    }

    pub(crate) fn into_temporary(self) -> Result<Temporary, Error> {
        self.transaction.keep_temporary()?;
        let session = self.transaction.executor.session.as_ref().expect("it has its own");
        Ok(Temporary { are_frames: true, ..session.temporary() })
    }
}

impl Transaction {
    /// Refuses the change of a frame, which nothing would ever see.
    pub(super) fn check_not_frame(&self, name: &str) -> Result<(), Error> {
        let has_frames = || self.executor.session.as_ref().is_some_and(|it| it.has_frames());
        match name.split_once('.').filter(|(schema, _)| *schema == TEMPORARY_SCHEMA && has_frames())
        {
            Some((_, name)) => {
                let message =
                    format!("cannot change frame {name:?}; name a stored table with its schema");
                Err(alluvium_query::Error::refused("42809", message).into())
            }
            None => Ok(()),
        }
    }
}
