//! Random clones, branches and drops that can be undone.

use alluvium_types::{
    CatalogChange, Command, DatasetKey, LogIndex, NamespaceChange, PolicySetting,
};

use super::{NAMES, Workload};
use crate::{View, ViewError, catalog};

impl Workload {
    pub(super) fn catalog_change(
        &mut self,
        view: &dyn View,
        dataset: DatasetKey,
    ) -> Result<Command, ViewError> {
        let name = NAMES[usize::from(self.prng.one_in(2)) * 2 + usize::from(self.prng.one_in(2))];
        let trashed = self.prng.pick(&catalog::trash(view)?).map(|(key, it)| (*key, it.dropped_at));
        let branch = "dev".to_owned();
        Ok(Command::Catalog(match (self.prng.below(10), trashed) {
            (0 | 1, Some((dataset, _))) => CatalogChange::Undrop { dataset },
            (2, Some((dataset, dropped_at))) => CatalogChange::Purge { dataset, dropped_at },
            (0..4, _) => CatalogChange::Trash { dataset, grace_ms: 1_000 },
            (4, _) => CatalogChange::Materialize { dataset },
            (5, _) => CatalogChange::CreateBranch { name: branch },
            (6, _) => CatalogChange::DropBranch { name: branch, unchanged_since: None },
            _ => {
                let earlier = LogIndex(dataset.incarnation.0 + self.prng.below(20));
                CatalogChange::Clone {
                    source: dataset,
                    at: self.prng.one_in(3).then_some(earlier),
                    name: name.parse().expect("a legal name"),
                    branch: self.prng.one_in(4).then_some(branch),
                }
            }
        }))
    }

    /// Returns one of the changes that format 14 has added for branches.
    pub(super) fn branch_change(
        &mut self,
        view: &dyn View,
        dataset: DatasetKey,
    ) -> Result<Command, ViewError> {
        let branch = "dev".to_owned();
        let on_branch = |change| CatalogChange::NamespaceOn {
            branch: branch.clone(),
            name: "staging".to_owned(),
            change,
        };
        Ok(Command::Catalog(match self.prng.below(7) {
            0 | 1 => CatalogChange::StartBranch { name: branch },
            2 => on_branch(NamespaceChange::Create),
            3 => on_branch(NamespaceChange::Comment(Some("for tests".to_owned()))),
            4 => on_branch(NamespaceChange::Drop),
            5 => {
                let hash = catalog::merge_state(view, &branch, LogIndex::MAX)?.hash(&[dataset]);
                let hash = hash ^ u128::from(self.prng.one_in(2));
                CatalogChange::ExpectDefinitions { branch, tables: vec![dataset], hash }
            }
            _ => {
                let settings = vec![PolicySetting::AutoCompact(self.prng.one_in(2))];
                CatalogChange::Configure { dataset, settings, pins: self.prng.one_in(2) }
            }
        }))
    }
}
