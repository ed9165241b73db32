//! The keys of whole streams, so that one request erases all their events.

use alluvium_state_machine::catalog;
use alluvium_types::limits::ERASURE_KEYS_MAX;

use super::Eraser;
use crate::error::Error;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;

/// The most events that one request erases. Each erasure takes 4,096 of them.
const EVENTS_MAX: u64 = 1 << 20;

impl Eraser {
    /// Returns the keys of one or more erasures. In a stream table, a key without its version
    /// stands for all versions that the stream has ever had.
    pub(super) async fn with_streams(
        &self,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Vec<TombstoneKeys>, Error> {
        let TombstoneKeys::Texts(texts) = &keys else { return Ok(vec![keys]) };
        // The plan finds a dropped table, and reports a missing one.
        let Ok(table) = self.proposer.target(name).await else { return Ok(vec![keys]) };
        let (view, mut prefix) = (self.cx.view(), table.schema.clone());
        prefix.key_columns.pop();
        let is_stream =
            |key: &Vec<String>| !key.is_empty() && key.len() == prefix.key_columns.len();
        let rules = catalog::stream_rules(view, table.record.dataset, &table.schema)?;
        let Some(rules) = rules.filter(|_| texts.iter().any(is_stream)) else {
            return Ok(vec![keys]);
        };
        let (streams, mut all): (Vec<_>, Vec<_>) = texts.iter().cloned().partition(is_stream);
        let encoded = keys::of_texts(&alluvium_rows::KeyEncoder::new(&prefix)?, &streams)?;
        for (stream, encoded) in streams.into_iter().zip(encoded) {
            let head = catalog::stream_head(view, &rules, rules.stream(&encoded))?;
            // As with any key that no row has, the erasure is recorded.
            let (first, last) = head.map_or((1, 1), |it| (it.first, it.last));
            let value = (all.len() as u64).saturating_add(last.abs_diff(first)).saturating_add(1);
            if EVENTS_MAX < value {
                return Err(Error::TooLarge {
                    what: "erasure (in events)",
                    value,
                    limit: EVENTS_MAX,
                });
            }
            all.extend((first..=last).map(|it| [&stream[..], &[it.to_string()]].concat()));
        }
        Ok(all
            .chunks(ERASURE_KEYS_MAX as usize)
            .map(|it| TombstoneKeys::Texts(it.to_vec()))
            .collect())
    }
}
