//! Random maintenance commands.

use alluvium_types::codec::{HISTORY_FORMAT, IDENTITY_FORMAT};
use alluvium_types::{
    Command, DatasetKey, Definition, HoldKind, LogIndex, Maintenance, Object, PlanFile,
    PolicySetting, Property, SchemaVersion, Step, Swept, Transaction, UploadId,
};

use super::Workload;
use crate::record::DatasetRecord;
use crate::{View, ViewError, catalog};

impl Workload {
    /// Sometimes returns a command that clusters a table by its last column.
    pub(super) fn clustering(
        &mut self,
        view: &dyn View,
        table: &DatasetRecord,
    ) -> Result<Option<Command>, ViewError> {
        if self.format < IDENTITY_FORMAT || table.dropped || !self.prng.one_in(4) {
            return Ok(None);
        }
        let mut schema = catalog::schema(view, table.dataset, table.schema_version, LogIndex::MAX)?;
        let property = Property::ClusterBy(Vec::from_iter(schema.fields.pop().map(|it| it.name)));
        let set = Definition::SetProperty(Object::Dataset(table.dataset), property);
        Ok(Some(Command::Transaction(Transaction { steps: vec![Step::Define(set)] })))
    }

    /// Returns a command about the newest upload, the policy of a dataset, or the cluster.
    pub(super) fn maintenance(&mut self, dataset: DatasetKey) -> Command {
        let upload = UploadId(self.upload.0);
        if HISTORY_FORMAT <= self.format && self.prng.one_in(4) {
            let name = "v1".to_owned();
            return Command::Maintenance(match self.prng.one_in(3) {
                true => Maintenance::CreateTag { name, index: None },
                false => Maintenance::DropTag { name },
            });
        }
        if IDENTITY_FORMAT <= self.format && self.prng.one_in(4) {
            let kind = HoldKind::Rewrite(LogIndex(
                dataset.incarnation.0.saturating_add(self.prng.below(64)),
            ));
            return Command::Maintenance(Maintenance::Hold {
                dataset,
                upload: UploadId(!upload.0),
                kind,
            });
        }
        if IDENTITY_FORMAT <= self.format && self.prng.one_in(6) {
            let (first_part, schema_version) = (u32::from(self.prng.one_in(2)), SchemaVersion(1));
            return Command::Maintenance(Maintenance::PlanFile(PlanFile {
                dataset,
                upload,
                schema_version,
                first_part,
                rows: 1,
            }));
        }
        Command::Maintenance(match self.prng.below(12) {
            0 => Maintenance::RaiseFormat { format: self.format },
            1 => Maintenance::PauseJob { job: "seal".to_owned(), is_paused: self.prng.one_in(2) },
            2 => Maintenance::AbortUpload { dataset, upload, begun_at: LogIndex::MAX },
            3 | 4 => {
                let retention = PolicySetting::Retention(Some(self.prng.below(4_000)));
                Maintenance::SetPolicy { dataset, settings: vec![retention] }
            }
            5 | 6 => Maintenance::EnforceRetention { dataset },
            _ => Maintenance::SealUpload { dataset, upload },
        })
    }
}

pub(super) fn swept(view: &dyn View, dataset: DatasetKey) -> Result<Command, ViewError> {
    let waiting = catalog::sweepable(view)?;
    let (dataset, files) = match waiting.first() {
        Some((dataset, file, _)) => (*dataset, vec![*file]),
        None => (dataset, Vec::new()),
    };
    Ok(Command::Swept(Swept { dataset, files }))
}
