//! Verification of the Lance tables that this node writes.
//!
//! It only reads, and leaves the repair to the job. A table that is dropped, moved, renamed, turned
//! off or taken over by another leader during the check causes no finding.

use alluvium_materialize::lance::{LanceReport, verify_lance};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{DatasetKey, LogIndex};

use crate::error::Error;
use crate::export::lance::exporter::LanceExporter;

impl LanceExporter {
    /// Checks a table's newest Lance version against the Raft state, and has the job repair it if
    /// there are findings. Returns `None` unless this node writes the table.
    pub(crate) async fn verify<F: Future<Output = ()> + Send>(
        &self,
        key: DatasetKey,
        throttle: &mut (impl FnMut(u64) -> F + Send),
    ) -> Result<Option<LanceReport>, Error> {
        let Some((dataset, since)) = self.written_here(key)? else { return Ok(None) };
        let handle = self.directory.handle(&dataset)?;
        let checked = async {
            let context = self.inventory.file_context(key)?;
            let (published, applied) = (self.directory.index(&dataset), || self.cx.applied());
            let checked = verify_lance(&context, handle.as_ref(), published, &applied, throttle);
            Ok::<_, Error>(checked.await?)
        };
        let checked = Box::pin(checked).await;
        let now = self.written_here(key)?;
        if now.is_none_or(|now| now.0.bucket != dataset.bucket || now.1 != since)
            || !self.directory.is_open(key, &handle)
        {
            return Ok(None);
        }
        let report = checked?;
        if !report.findings.is_empty() {
            self.requests().repairs.insert(key, report.clone());
            self.wanted.notify_one();
        }
        Ok(Some(report))
    }

    fn written_here(&self, key: DatasetKey) -> Result<Option<(DatasetRecord, LogIndex)>, Error> {
        let lance = catalog::lance(self.cx.view(), key)?;
        let dataset = catalog::dataset(self.cx.view(), key, LogIndex::MAX)?;
        let can_check = self.directory.has_backend() && self.cx.lifecycle.has_caught_up();
        let dataset = dataset.filter(|dataset| can_check && self.cx.writes_to(&dataset.bucket));
        Ok(dataset.zip(lance.map(|lance| lance.since)))
    }
}
