//! Resolution of the table that a command names, with the privileges of the client.
//!
//! A table that the client may not read is reported exactly like one that does not exist.

use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{ViewError, catalog};
use alluvium_types::{DatasetKey, DatasetName, LogIndex, Rejection, Role, Schema};

use crate::api::Caller;
use crate::error::Error;
use crate::log::proposer::Proposer;

/// A live dataset as a proposer sees it.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) record: DatasetRecord,
    pub(crate) schema: Schema,
}

impl Proposer {
    /// Finds a live dataset that is to be changed, and its current schema, at a linearizable index. Who may not change it is told so
    /// also where there would be nothing to change.
    pub(crate) async fn target(&self, name: &str) -> Result<Target, Error> {
        let newest = self.linearizable().await?;
        let target = self.current_target(name, None, newest)?;
        self.who.check_writer_of(&target.record)?;
        Ok(target)
    }

    /// Like [`Self::target_at`], but moves on to a later index if an expiry takes `newest`.
    pub(crate) fn current_target(
        &self,
        name: &str,
        at: Option<LogIndex>,
        mut newest: LogIndex,
    ) -> Result<Target, Error> {
        loop {
            match self.target_at(name, at, newest) {
                Err(Error::Overtaken { floor, .. }) => newest = floor.max(self.cx.applied()),
                found => return found,
            }
        }
    }

    /// Finds a dataset as it was at an index, if that is readable still, else as it is at `newest`, a linearizable index.
    pub(crate) fn target_at(
        &self,
        name: &str,
        at: Option<LogIndex>,
        newest: LogIndex,
    ) -> Result<Target, Error> {
        let name: DatasetName = name.parse()?;
        let view = self.cx.view();
        let at = match at {
            Some(at) if self.is_readable_at(&name, at)? => at,
            Some(_) | None => newest,
        };
        let Some(record) =
            self.find_readable(&name, at).map_err(|error| error.overtaken_at(newest))?
        else {
            return Err(self.not_found(name.as_str(), at)?);
        };
        let schema = catalog::schema(view, record.dataset, record.schema_version, at)?;
        Ok(Target { record, schema })
    }

    /// Finds a dataset that the one who calls may read. No other is there for them, not even as one that is too old to be read.
    pub(crate) fn find_readable(
        &self,
        name: &DatasetName,
        at: LogIndex,
    ) -> Result<Option<DatasetRecord>, Error> {
        self.find_as_of(name, at, at)
    }

    /// As [`Self::find_readable`], for a read of the past by the names of `newest`.
    pub(crate) fn find_as_of(
        &self,
        name: &DatasetName,
        at: LogIndex,
        newest: LogIndex,
    ) -> Result<Option<DatasetRecord>, Error> {
        match catalog::key_as_of(self.names(), name, at, newest)? {
            Some(key) if self.who.rights.on_dataset(key, Role::Reader) => {
                let record = catalog::table_at(self.names(), key, at)?;
                Ok(record.map(|record| DatasetRecord { name: name.clone(), ..record }))
            }
            Some(_) | None => Ok(None),
        }
    }

    fn is_readable_at(&self, name: &DatasetName, at: LogIndex) -> Result<bool, Error> {
        match catalog::find(self.names(), name, at) {
            Ok(Some(record)) => Ok(record.floor <= at),
            Ok(None) | Err(ViewError::BelowFloor { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Makes the error for a name that no dataset has, with a name that is like it.
    pub(crate) fn not_found(&self, name: &str, at: LogIndex) -> Result<Error, Error> {
        if !self.who.rights.everywhere(Role::Reader) {
            let what = format!("table {name:?}");
            return Err(alluvium_query::Error::NotPermitted { what }.into());
        }
        let folded = name.to_lowercase();
        let similar = catalog::list(self.names(), at)?
            .into_iter()
            .map(|record| record.name.as_str().to_owned())
            .find(|other| other.to_lowercase() == folded);
        Ok(Error::DatasetNotFound { name: name.to_owned(), similar })
    }

    /// Names the table of a write that lost a race with `DROP TABLE`: the client gets the error
    /// that it would have got a moment later.
    pub(crate) fn name_dropped(&self, error: Error) -> Error {
        let Error::Rejected(Rejection::DatasetNotFound { dataset }) = error else { return error };
        match catalog::dataset(self.cx.view(), dataset, LogIndex::MAX) {
            Ok(Some(table)) => {
                Error::DatasetNotFound { name: table.name.to_string(), similar: None }
            }
            Ok(None) | Err(_) => error,
        }
    }

    /// Refuses a condition that does not hold, for a command that has nothing to propose.
    pub(crate) fn check_unchanged(
        &self,
        caller: &Caller,
        dataset: DatasetKey,
    ) -> Result<(), Error> {
        let Some(expected) = caller.expected_index else { return Ok(()) };
        let actual = catalog::counters(self.cx.view(), dataset)?.changed_at;
        match expected == actual {
            true => Ok(()),
            false => Err(Error::Rejected(Rejection::ExpectedIndex { expected, actual })),
        }
    }
}
