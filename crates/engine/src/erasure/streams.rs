//! The keys of whole streams, so that one request erases all their events.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_materialize::KeyBounds;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog;
use alluvium_types::Schema;
use alluvium_types::limits::TARGETED_ERASURE_KEYS_MAX;
use arrow::array::{AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;

use super::request::too_many_keys;
use super::stored_rows::Source;
use super::{Eraser, scope, until_stable};
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;

impl Eraser {
    /// Returns the full keys of an erasure. In a stream table, a key without its version stands for
    /// all versions that the stream has ever had, and all that are stored under its name.
    pub(super) async fn with_streams(
        &self,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<TombstoneKeys, Error> {
        let TombstoneKeys::Texts(texts) = &keys else { return Ok(keys) };
        // The plan finds a dropped table, and reports a missing one.
        let Ok(table) = self.proposer.target(name).await else { return Ok(keys) };
        let mut prefix = table.schema.clone();
        prefix.key_columns.pop();
        let is_stream =
            |key: &Vec<String>| !key.is_empty() && key.len() == prefix.key_columns.len();
        let rules = catalog::stream_rules(self.cx.view(), table.record.dataset, &table.schema)?;
        let Some(rules) = rules.filter(|_| texts.iter().any(is_stream)) else {
            return Ok(keys);
        };
        let (streams, mut all): (Vec<_>, Vec<_>) = texts.iter().cloned().partition(is_stream);
        let stored = Box::pin(until_stable(|| self.stored_versions(&table, &streams))).await?;
        let encoded = keys::of_texts(&KeyEncoder::new(&prefix)?, &streams)?;
        for ((stream, encoded), mut versions) in streams.into_iter().zip(encoded).zip(stored) {
            let head = catalog::stream_head(self.cx.view(), &rules, rules.stream(&encoded))?;
            // As with any key that no row has, the erasure is recorded.
            let (first, last) = head.map_or((1, 1), |it| (it.first, it.last));
            versions.retain(|it| !it.parse().is_ok_and(|it| (first..=last).contains(&it)));
            let others = (all.len() + versions.len() + 1) as u64;
            if u64::from(TARGETED_ERASURE_KEYS_MAX) < others.saturating_add(last.abs_diff(first)) {
                return Err(too_many_keys());
            }
            let versions = (first..=last).map(|it| it.to_string()).chain(versions);
            all.extend(versions.map(|it| [&stream[..], &[it]].concat()));
        }
        Ok(TombstoneKeys::Texts(all))
    }

    /// Returns the versions of each stream in all rows that an erasure covers. A head does not know
    /// those from before a conversion, nor those of a clone.
    async fn stored_versions(
        &self,
        named: &Target,
        streams: &[Vec<String>],
    ) -> Result<Vec<BTreeSet<String>>, Error> {
        let _lease = self.inventory.leases.take(self.cx.applied());
        let families = scope::families(self.cx.view(), &named.record, &named.schema)?;
        self.inventory.await_all_files(self.cx.applied(), false).await?;
        let mut found = vec![BTreeSet::new(); streams.len()];
        for table in families.iter().flatten() {
            for (source, schema) in table.rows() {
                let Some(mut prefix) = table.with_requested(schema) else { continue };
                let columns = prefix.key_columns.clone();
                let Some(version) = prefix.key_columns.pop() else { continue };
                let encoder = KeyEncoder::new(&prefix)?;
                // A name that an earlier type cannot hold is not in its rows.
                let names = streams.iter().enumerate().filter_map(|(nth, stream)| {
                    let texts = Vec::from_iter(stream.iter().map(String::as_str));
                    Some((encoder.parse_texts(&texts).ok()?, nth))
                });
                let names = BTreeMap::from_iter(names);
                if !may_have_any(source, &prefix, &names) {
                    continue;
                }
                let mut add = |batch: &RecordBatch| {
                    let Some(versions) = batch.column_by_name(&version) else { return Ok(()) };
                    let versions = cast(versions, &DataType::Utf8)?;
                    let versions = Vec::from_iter(versions.as_string::<i32>());
                    encoder.encode_present_rows(batch, |row, key| {
                        if let Some((nth, version)) = names.get(key).zip(versions[row]) {
                            found[*nth].insert(version.to_owned());
                        }
                    })
                };
                self.read(table, source, schema, &columns, &mut add).await?;
            }
        }
        Ok(found)
    }
}

fn may_have_any(source: &Source, prefix: &Schema, names: &BTreeMap<Vec<u8>, usize>) -> bool {
    let Source::File(file) = source else { return true };
    let first = file.attested().zip(prefix.key_ids().first().copied());
    let bounds = first.and_then(|(attested, field)| KeyBounds::of(attested, field));
    bounds.is_none_or(|bounds| names.keys().any(|name| bounds.may_have(name)))
}
