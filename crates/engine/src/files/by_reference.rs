//! A data file that the node with the rows writes itself (ADR 0075).
//!
//! Its parts are the entries that would have gone to the log, and the same code seals them.

use std::sync::Arc;

use alluvium_materialize::{FileContext, LogError, LogSource};
use alluvium_state_machine::record::{DeltaEntry, FileContent};
use alluvium_state_machine::{catalog, payload_hash};
use alluvium_storage::BucketKind;
use alluvium_types::{
    Attest, AttestIn, Command, Entry, Envelope, FileFault, FileId, FilePart, LogIndex, Maintenance,
    PlanFile, Rejection, Stage, StageContent,
};
use bytes::Bytes;

use crate::error::Error;
use crate::files::inventory::FileInventory;

/// Consecutive parts of an upload that are not in the log.
#[derive(Debug, Clone)]
pub(crate) struct FileParts {
    pub(crate) plan: PlanFile,
    /// The row count and the body of each.
    parts: Vec<(u32, Bytes)>,
}

impl FileParts {
    pub(crate) fn new(plan: PlanFile) -> Self {
        Self { plan: PlanFile { rows: 0, ..plan }, parts: Vec::new() }
    }

    pub(crate) fn push(&mut self, rows: u32, body: Bytes) {
        self.plan.rows += u64::from(rows);
        self.parts.push((rows, body));
    }

    /// Returns the commands and bodies that send the parts through the log.
    pub(crate) fn stages(&self) -> impl Iterator<Item = (Stage, &Bytes)> {
        let PlanFile { dataset, upload, schema_version, first_part, .. } = self.plan;
        self.parts.iter().zip(first_part..).map(move |((rows, body), part)| {
            let content = StageContent::Rows { schema_version, rows: *rows };
            (Stage { dataset, upload, part, content }, body)
        })
    }

    /// Writes the planned file, reads it back, and returns the command that stages it.
    pub(crate) async fn write(
        self,
        inventory: &FileInventory,
        file: FileId,
    ) -> Result<Command, Error> {
        let (dataset, refuse) =
            (self.plan.dataset, |reason| Error::Rejected(Rejection::File { file, reason }));
        // Before the plan is read: after an abort, garbage collection and erasures wait for the put.
        let _lease = inventory.leases.take(LogIndex(file.0));
        let plan = catalog::file(inventory.cx.view(), dataset, file, LogIndex::MAX)?;
        let mut plan = plan.ok_or_else(|| refuse(FileFault::NotFound))?;
        let context = inventory.file_context(dataset)?;
        if context.bucket.kind() != BucketKind::Shared {
            return Err(refuse(FileFault::Elsewhere));
        }
        let bucket = context.dataset.bucket.clone();
        inventory.buckets.bucket_to_fill(&bucket).await?;
        let (mut entries, mut parts) = (Vec::new(), Vec::new());
        for ((stage, body), &(rows, _)) in self.stages().zip(&self.parts) {
            let rows_bytes = u32::try_from(body.len()).expect("a body fits an entry");
            entries.push(DeltaEntry { index: LogIndex(stage.part.into()), rows, rows_bytes });
            parts.push(FilePart { rows, payload_hash: payload_hash(&Command::Stage(stage), body) });
        }
        plan.content = FileContent::Load {
            upload: self.plan.upload,
            first_part: self.plan.first_part,
            entries,
        };
        let context = FileContext { log: Arc::new(self), ..context };
        let outcome =
            inventory.cx.unless_stopping(alluvium_materialize::seal(&context, &plan)).await?;
        let written = AttestIn { bucket, attest: Attest { dataset, file, outcome } };
        Ok(Command::Maintenance(Maintenance::StageFile { written, parts }))
    }
}

/// The index of an entry is the number of its part.
impl LogSource for FileParts {
    fn entry(&self, index: LogIndex) -> Result<Entry, LogError> {
        let found = self.stages().find(|(stage, _)| u64::from(stage.part) == index.0);
        let (stage, body) = found.expect("the plan names only these parts");
        let command = Command::Stage(stage);
        let envelope = Envelope {
            session: None,
            actor: String::new(),
            proposed_at_ms: 0,
            expected_index: None,
            command,
        };
        Ok(Entry::command(&envelope, body).expect("a part fits an entry"))
    }
}
