//! Enforced keys (ADR 0062). The proposer looks the new keys up at one index, and the log rejects
//! its write if one of them was written since.

use std::sync::Arc;

use alluvium_query::{Part, Pending, QueryRequest, Scan};
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{LogIndex, Object};
use futures::StreamExt as _;

use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::ddl::Tables;

impl Target {
    pub(crate) fn is_key_enforced(&self, view: &dyn View) -> Result<bool, Error> {
        Ok(!self.schema.key_columns.is_empty()
            && catalog::properties(view, &Object::Dataset(self.record.dataset))?.is_key_enforced)
    }

    /// Sorts encoded keys, and refuses one that occurs twice.
    pub(crate) fn sort_distinct(&self, keys: &mut [Vec<u8>]) -> Result<(), Error> {
        keys.sort_unstable();
        match keys.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => Err(self.duplicate(&pair[0])?),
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
    /// Refuses sorted keys if the table has one of them. The caller holds a lease on `at`.
    pub(crate) async fn check_absent(
        &self,
        target: &Target,
        keys: &[Vec<u8>],
        (at, pending): (LogIndex, &Pending),
    ) -> Result<(), Error> {
        let pending = Arc::new(pending.restricted(target.record.dataset, Part::keys(keys)));
        let request = QueryRequest { pending, ..QueryRequest::at(at) };
        let failed = |error| Error::from(error).overtaken_at(at);
        let query = Scan::of_table(target.record.name.as_str()).columns(&target.schema.key_columns);
        let mut rows = self.query.run(query, request).await.map_err(failed)?;
        let (encoder, mut found) = (KeyEncoder::new(&target.schema)?, None);
        while let (None, Some(batch)) = (found, rows.next().await) {
            encoder.encode_rows(&batch.map_err(failed)?, |_, key| {
                found = found.or(keys.binary_search_by(|it| it.as_slice().cmp(key)).ok());
                Ok(())
            })?;
        }
        found.map_or(Ok(()), |place| Err(target.duplicate(&keys[place])?))
    }
}
