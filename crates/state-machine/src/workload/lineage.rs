//! Random truncations, lineage and changes of connectors.

use alluvium_types::{
    Command, Connector, ConnectorChange, DatasetKey, FieldId, LogIndex, Origin, OriginKind,
    PasswordRef, PersonalKind, Progress, SourceShape, Step, Transaction,
};

use super::Workload;
use crate::{View, ViewError, catalog};

impl Workload {
    pub(super) fn lineage(
        &mut self,
        view: &dyn View,
        dataset: DatasetKey,
    ) -> Result<Command, ViewError> {
        let position = self.prng.below(100).to_string();
        let origin = Origin {
            kind: OriginKind::Import,
            source: "db".to_owned(),
            position: Some(position.clone()),
            rows: 0,
            personal: vec![(FieldId(1), PersonalKind::Phone)],
        };
        let read_at = catalog::connector(view, dataset)?.map_or(LogIndex(0), |it| it.changed_at);
        let (url, table) = ("db".to_owned(), "t".to_owned());
        let shape = SourceShape { columns: Vec::new(), key: Vec::new() };
        let change = match self.prng.below(9) {
            0..3 => {
                let steps = vec![Step::Truncate(dataset), Step::Lineage(dataset, origin)];
                return Ok(Command::Transaction(Transaction { steps }));
            }
            3 => ConnectorChange::Create(Connector { url, password: PasswordRef::None, table }),
            4 => ConnectorChange::Progress(read_at, Progress::Copied { position, shape }),
            5 => ConnectorChange::Progress(read_at, Progress::Advanced { position, rows: 2 }),
            6 => ConnectorChange::Progress(read_at, Progress::Paused { reason: table }),
            7 => ConnectorChange::Resume,
            _ => ConnectorChange::Drop,
        };
        Ok(Command::Transaction(Transaction { steps: vec![Step::Connector(dataset, change)] }))
    }
}
