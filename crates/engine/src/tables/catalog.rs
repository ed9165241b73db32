//! Listing and describing tables.

use std::sync::Arc;

use alluvium_query::QueryEngine;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{DatasetName, LogIndex, Role, bucket_of};

use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::types::DatasetInfo;

impl Tables {
    pub(crate) async fn datasets(
        &self,
        as_of: Option<LogIndex>,
    ) -> Result<(LogIndex, Vec<DatasetInfo>), Error> {
        let newest = self.proposer.linearizable().await?;
        let at = self.readable(as_of, newest)?;
        let mut found = Vec::new();
        for record in catalog::list(self.proposer.names(), at)? {
            if !self.proposer.who.rights.on_dataset(record.dataset, Role::Reader) {
                continue;
            }
            match self.describe(&record, at) {
                // Expired since the list was read: it is not to be seen at this index any more.
                Err(Error::IndexOutOfRange { .. }) => {}
                described => found.push(described?),
            }
        }
        Ok((at, found))
    }

    pub(crate) async fn dataset(
        &self,
        name: &str,
        as_of: Option<LogIndex>,
    ) -> Result<DatasetInfo, Error> {
        let parsed: DatasetName = name.parse()?;
        let newest = self.proposer.linearizable().await?;
        let at = self.readable(as_of, newest)?;
        match self.proposer.find_as_of(&parsed, at, newest)? {
            Some(record) if as_of.is_none() => self.describe_newest(record, at),
            Some(record) => self.describe(&record, at),
            None => Err(self.proposer.not_found(name, at)?),
        }
    }

    /// Describes a dataset at `at` or, when it changes meanwhile, at a later index: an answer must not name a change that is
    /// above its own index.
    pub(super) fn describe_newest(
        &self,
        mut record: DatasetRecord,
        mut at: LogIndex,
    ) -> Result<DatasetInfo, Error> {
        loop {
            let before = catalog::counters(self.cx.view(), record.dataset)?.changed_at;
            let described = self.describe(&record, at)?;
            let after = catalog::counters(self.cx.view(), record.dataset)?.changed_at;
            if before == after && after <= at {
                return Ok(described);
            }
            at = self.cx.applied();
            let Some(newer) = catalog::find(self.proposer.names(), &record.name, at)? else {
                return Err(self.proposer.not_found(record.name.as_str(), at)?);
            };
            record = newer;
        }
    }

    pub(super) fn describe(
        &self,
        record: &DatasetRecord,
        at: LogIndex,
    ) -> Result<DatasetInfo, Error> {
        let (view, dataset) = (self.cx.view(), record.dataset);
        let schema = catalog::schema(view, dataset, record.schema_version, at)?.shown();
        let files = catalog::current_files(view, dataset, at)?;
        let live: Vec<_> = files.iter().filter(|file| file.is_live()).collect();
        let attested = || live.iter().filter_map(|file| file.attested());
        let deltas = catalog::deltas_beside(view, dataset, &files, at)?;
        let changed_at = catalog::counters(view, dataset)?.changed_at;
        let tombstones = catalog::tombstone_sizes(view, dataset, LogIndex(0), at)?.len() as u64;
        // Read last: what an expire prunes between two reads above is then an error, not a smaller dataset.
        let newest = catalog::dataset(view, dataset, LogIndex::MAX)?;
        let floor = newest.map_or(LogIndex::MAX, |newest| newest.floor);
        if at < floor {
            let high = self.cx.applied();
            return Err(Error::IndexOutOfRange { index: at, low: floor, high });
        }
        Ok(DatasetInfo {
            name: record.name.clone(),
            dataset,
            schema_version: record.schema_version,
            schema: alluvium_rows::to_arrow(&schema),
            key_columns: schema.key_columns,
            bucket: bucket_of(&record.bucket).to_owned(),
            // Its last change may be above the index of the answer; nobody may expect that one who saw only this.
            changed_at: changed_at.min(at),
            floor: record.floor,
            files: live.len() as u64,
            file_bytes: attested().map(|file| file.digest.len_bytes).sum(),
            file_rows: attested().map(|file| file.rows).sum(),
            deltas: deltas.len() as u64,
            delta_rows: deltas.iter().map(|(_, delta)| delta.rows).sum(),
            tombstones,
            index: at,
        })
    }

    /// Returns the query engine for a request. One that reads the past uses the names of `newest`.
    pub(crate) fn engine_as_of(
        &self,
        as_of: Option<LogIndex>,
        newest: LogIndex,
    ) -> Arc<QueryEngine> {
        match as_of {
            Some(_) => Arc::new(self.query.with_names_at(newest)),
            None => Arc::clone(&self.query),
        }
    }

    pub(crate) fn readable(
        &self,
        as_of: Option<LogIndex>,
        newest: LogIndex,
    ) -> Result<LogIndex, Error> {
        match as_of {
            Some(index) if index > newest || index.0 == 0 => {
                Err(Error::IndexOutOfRange { index, low: LogIndex(1), high: newest })
            }
            Some(index) => Ok(index),
            None => Ok(newest),
        }
    }
}
