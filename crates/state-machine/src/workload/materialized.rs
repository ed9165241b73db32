//! Random changes of a materialized view.

use alluvium_types::{
    Command, DatasetId, DatasetKey, Drop, Incarnation, LogIndex, MaterializedViewChange, QueryView,
    Register, Schema, Step, Transaction, ViewRefresh, ViewSource,
};

use super::Workload;
use crate::record::{DatasetRecord, Rebuild};
use crate::{View, ViewError, catalog};

impl Workload {
    pub(super) fn view_change(
        &mut self,
        view: &dyn View,
        source: &DatasetRecord,
        index: LogIndex,
    ) -> Result<Command, ViewError> {
        let Some(stored) = catalog::materialized_views(view)?.pop() else {
            return Ok(Command::Transaction(Transaction { steps: creation(self.table(), source) }));
        };
        let (dataset, read_at) = (stored.key(), LogIndex(index.0 - 1 - self.prng.below(2)));
        let change = |change| Step::MaterializedView(dataset, change);
        let error = "division by zero".to_owned();
        let steps = match (self.prng.below(8), stored.progress.rebuild) {
            (0 | 1, _) => vec![Step::Drop(Drop { dataset })],
            (_, Some(Rebuild::History(_))) => vec![change(MaterializedViewChange::DiscardHistory)],
            (2, None) => vec![change(MaterializedViewChange::SetRefresh(Some(1_000)))],
            (3, None) => vec![change(MaterializedViewChange::Fail { read_at, error })],
            (4, _) => {
                let clear = MaterializedViewChange::Clear { read_at, error: None };
                vec![change(clear), Step::Truncate(dataset)]
            }
            (..) => {
                let mut refresh = ViewRefresh::default();
                (refresh.read_at, refresh.reached, refresh.replaces_all) = (read_at, read_at, true);
                vec![change(MaterializedViewChange::Refresh(refresh)), Step::Truncate(dataset)]
            }
        };
        Ok(Command::Transaction(Transaction { steps }))
    }
}

/// Returns the steps that create the view `totals`, with the first column of a table.
pub(crate) fn creation(mut table: Register, source: &DatasetRecord) -> Vec<Step> {
    let columns = table.schema.fields[..1].to_vec();
    table.name = "totals".parse().expect("a legal name");
    table.schema = Schema::of_materialized_view(columns.clone());
    let (written, names) = (source.name.to_string(), vec![columns[0].name.clone()]);
    let query = format!("SELECT id FROM \"{written}\"");
    let source =
        ViewSource { written, name: source.name.clone(), columns: names.clone(), used: names };
    let view = QueryView { query, columns, sources: vec![source], owner: None };
    let key = DatasetKey { id: DatasetId::of(&table.name), incarnation: Incarnation::UNMADE };
    let create = MaterializedViewChange::Create { view, refresh_ms: None };
    vec![Step::Create(table), Step::MaterializedView(key, create)]
}
