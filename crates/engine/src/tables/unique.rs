//! Enforced keys (ADR 0062). The proposer looks the new keys up at one index, and the log rejects
//! its write if one of them was written since.

use std::sync::Arc;

use alluvium_query::{HashJoin, Pairing, Part, Pending, QueryRequest, Scan};
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, Definition, LogIndex, Object, Property, Step};
use futures::StreamExt as _;

use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::write::is_new;
use crate::tables::write::key_list::{KeyList, key_hashes};
use crate::tables::write::spilling::sized;

impl Target {
    /// Returns what identifies its schema, if that is committed.
    pub(crate) fn version(&self) -> (DatasetKey, u32) {
        (self.record.dataset, self.record.schema_version.0)
    }

    pub(crate) fn is_key_enforced(&self, view: &dyn View) -> Result<bool, Error> {
        Ok(!self.schema.key_columns.is_empty()
            && catalog::properties(view, &Object::Dataset(self.record.dataset))?.is_key_enforced)
    }

    /// Returns the step that keeps the key of a new table unenforced, if its rows are not checked.
    /// The default for new tables may change before the commit.
    pub(crate) fn keep_unenforced(&self, view: &dyn View) -> Result<Option<Step>, Error> {
        let (dataset, property) = (self.record.dataset, Property::EnforcedKey(false));
        let is_needed = is_new(dataset)
            && !self.schema.key_columns.is_empty()
            && !self.is_key_enforced(view)?;
        Ok(is_needed
            .then_some(Step::Define(Definition::SetProperty(Object::Dataset(dataset), property))))
    }

    /// Refuses a key that occurs twice.
    pub(crate) async fn check_distinct(&self, keys: &KeyList) -> Result<(), Error> {
        match keys.distinct().await?.1 {
            Some((repeat, _)) => Err(self.duplicate(&keys.get(repeat).await?)?),
            None => Ok(()),
        }
    }

    fn duplicate(&self, key: &[u8]) -> Result<Error, Error> {
        let values = KeyEncoder::new(&self.schema)?.describe(key)?;
        let key = format!("({})=({})", self.schema.key_columns.join(", "), values.join(", "));
        Ok(StatementFault::DuplicateKey { table: self.record.name.to_string(), key }.into())
    }
}

impl Tables {
    /// Refuses keys if the table has one of them. The caller holds a lease on `at`.
    pub(crate) async fn check_absent(
        &self,
        target: &Target,
        keys: &KeyList,
        at: LogIndex,
        pending: &Pending,
    ) -> Result<(), Error> {
        let (part, request) = (
            keys.part(),
            QueryRequest { pending: Arc::new(pending.clone()), ..QueryRequest::at(at) },
        );
        if let Part::Keys(Some(few)) = &part
            && let lookup = self.query.has_any_key(target.record.name.as_str(), few, &request)
            && tokio::time::timeout(self.cx.config.statement_timeout, lookup).await
                == Ok(Some(false))
        {
            return Ok(());
        }
        let pending = Arc::new(pending.restricted(target.record.dataset, part));
        let request = QueryRequest { pending, ..QueryRequest::at(at) };
        let failed = |error| Error::from(error).overtaken_at(at);
        let query = Scan::of_table(target.record.name.as_str()).columns(&target.schema.key_columns);
        let mut rows = self.query.run(query, request).await.map_err(failed)?;
        let mut join = HashJoin::new(keys.hashes.clone());
        while let Some(batch) = rows.next().await {
            join.probe(key_hashes(&target.schema, &batch.map_err(failed)?)?);
            self.spill(&mut join).await?;
        }
        let (found, _) = sized(join.size(), move || join.finish(Pairing::OneToAll)).await?;
        match found.set_indices().next() {
            Some(position) => Err(target.duplicate(&keys.get(position).await?)?),
            None => Ok(()),
        }
    }
}
