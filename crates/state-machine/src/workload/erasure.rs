//! Random steps of erasures. The rows that they name are made up, which apply cannot tell.

use alluvium_types::codec::{DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use alluvium_types::{Command, DatasetKey, ErasureChange, ErasureTarget, LogIndex, NodeId};
use bytes::Bytes;

use super::Workload;
use crate::record::ErasureStage;
use crate::{View, ViewError, catalog};

impl Workload {
    pub(super) fn erasure(
        &mut self,
        view: &dyn View,
        dataset: DatasetKey,
        index: LogIndex,
    ) -> Result<(Command, Bytes), ViewError> {
        let Some((erasure, record)) = catalog::erasure_queue(view)?.into_iter().next() else {
            if DEPENDENCY_FORMAT <= self.format
                && self.prng.one_in(2)
                && let Some(table) = catalog::dataset(view, dataset, LogIndex::MAX)?
                && !table.dropped
            {
                let schema = catalog::schema(view, dataset, table.schema_version, LogIndex::MAX)?;
                let columns = schema.key_fields().into_iter().cloned().collect();
                let targets = vec![ErasureTarget::new(catalog::root_of(view, dataset)?, columns)];
                let (salt, seen) = ([7; 32], LogIndex(index.0 - 1));
                let unreached = vec![format!("table {}", table.name)];
                let begin =
                    ErasureChange::BeginWithTargets { dataset, salt, seen, targets, unreached };
                return Ok((Command::Erasure(begin), self.keys()));
            }
            let begin = match IDENTITY_FORMAT <= self.format && !self.prng.one_in(4) {
                true => ErasureChange::BeginAcrossRenames { dataset, salt: [7; 32] },
                false => ErasureChange::Begin { dataset, salt: [7; 32] },
            };
            return Ok((Command::Erasure(begin), self.keys()));
        };
        let (stage, dataset) = (record.stage_since, record.roots[0]);
        let files = catalog::files(view, dataset, LogIndex::MAX)?;
        let file = self.prng.pick(&files).filter(|_| record.stage == ErasureStage::Rewriting);
        let change = match (file.and_then(|it| Some((it, it.attested()?))), self.prng.below(8)) {
            (Some((input, attested)), 0..6) => {
                let (file, generation) = (input.file, input.generation);
                let rows = vec![(attested.first_index, 1)];
                ErasureChange::Rewrite { erasure, dataset, file, generation, rows }
            }
            (_, 6) => {
                ErasureChange::Confirm { erasure, stage, node: NodeId(1), problems: Vec::new() }
            }
            _ => ErasureChange::Advance { erasure, stage, seen: LogIndex(index.0 - 1) },
        };
        Ok((Command::Erasure(change), Bytes::new()))
    }
}
