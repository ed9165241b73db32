//! Large writes, in the runs that have them: reserved tables, rewrites of files (ADR 0069), and
//! files by reference (ADR 0075).
//!
//! A fault can end one after any of its entries, which leaves its upload behind.

use std::time::Duration;

use alluvium_simulated_engine::{Caller, Error, SimulatedReplica};
use alluvium_simulated_runtime::time;
use alluvium_state_machine::catalog;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    Append, Command, DatasetKey, Definition, FieldId, HoldKind, LogIndex, Maintenance, Object,
    Outcome, PlanFile, Property, Register, Reservation, RowSource, SchemaVersion, Stage,
    StageContent, Step, Transaction, UploadId,
};

use super::clones::NO_FAULT;
use super::errands::{WRITER, compact, dataset_of, table};
use crate::cluster::Cluster;
use crate::invariants::model::part_of;

const TABLES: u64 = 4;
/// Parts of one row each. All but the last are sealed.
const PARTS: u32 = 4;
/// The first parts, which their writer puts into a file itself.
const BY_REFERENCE: u32 = 2;
/// A slice then has two rows, so that every sort writes several.
const SEAL_ROWS: u64 = 8;

struct Write {
    node: SimulatedReplica,
    /// That of its first row.
    number: u64,
    /// The time that its file has before the commit.
    pause: Duration,
    commits: bool,
}

impl Cluster {
    pub(super) fn write_large(&mut self) {
        let (Some(store), Some((process, node))) = (self.leading_store(), self.leading_node())
        else {
            return;
        };
        if catalog::format(store.as_ref()).expect(NO_FAULT) < IDENTITY_FORMAT {
            return self.raise_format(IDENTITY_FORMAT);
        }
        let Some(lake) = &mut self.lake else { return };
        let (pause, commits) = (Duration::from_millis(lake.prng.below(400)), !lake.prng.one_in(4));
        let write = Write { node, number: lake.written + 1, pause, commits };
        lake.written += u64::from(PARTS);
        if lake.prng.one_in(4) {
            let table = Register {
                bucket: alluvium_simulated_engine::DEFAULT_BUCKET.to_owned(),
                ..table("combined", &mut lake.prng)
            };
            let append = super::combined::append(write.node, table, write.number, pause, !commits);
            self.spawn_caller(process, Box::pin(append));
            return;
        }
        let name = format!("built{}", lake.prng.below(TABLES));
        let Some(dataset) = dataset_of(&store, &name).map(|it| it.dataset) else {
            let mut table = table(&name, &mut lake.prng);
            table.options.seal_rows = SEAL_ROWS;
            self.spawn_caller(process, async move { Box::pin(write.create(table)).await });
            return;
        };
        let mut files =
            catalog::current_files(store.as_ref(), dataset, LogIndex::MAX).expect(NO_FAULT);
        files.retain(|file| file.is_live() && lake.prng.one_in(3));
        let steps = vec![
            Step::CopyOnWrite(dataset),
            Step::RemoveFiles(dataset, files.iter().map(|it| it.file).collect()),
        ];
        let applied = store.applied().map_or(0, |applied| applied.index.0);
        if lake.prng.one_in(3)
            && let Some(sort) = compact(&store, dataset, LogIndex(applied), &mut lake.prng)
        {
            return self.have_done(sort, Vec::new());
        }
        let snapshot = LogIndex(applied.saturating_sub(lake.prng.below(64)));
        self.spawn_caller(process, async move {
            Box::pin(write.rewrite(dataset, snapshot, steps)).await
        });
    }
}

impl Write {
    fn upload(&self) -> UploadId {
        UploadId(u128::from(WRITER) << 64 | u128::from(self.number))
    }

    async fn maintain(&self, command: Maintenance) -> Result<Outcome, Error> {
        Ok(self
            .node
            .propose(&Caller::named("user"), Command::Maintenance(command), &[])
            .await?
            .outcome)
    }

    async fn create(self, table: Register) -> Result<(), Error> {
        let Register { name, mut schema, bucket, options } = table.clone();
        schema.fields[0].id = FieldId(1);
        let reserve = Maintenance::Reserve {
            upload: self.upload(),
            table: Reservation::New { name, bucket, options },
            schema,
        };
        let Outcome::Registered { dataset, schema_version, .. } = self.maintain(reserve).await?
        else {
            unreachable!("a reservation names its table")
        };
        let clustering = Definition::SetProperty(
            Object::Dataset(dataset),
            Property::ClusterBy(vec!["id".to_owned()]),
        );
        self.fill(dataset, schema_version, vec![Step::Create(table), Step::Define(clustering)])
            .await
    }

    async fn rewrite(
        self,
        dataset: DatasetKey,
        snapshot: LogIndex,
        steps: Vec<Step>,
    ) -> Result<(), Error> {
        let upload = UploadId(!self.upload().0);
        self.maintain(Maintenance::Hold { dataset, upload, kind: HoldKind::Rewrite(snapshot) })
            .await?;
        self.fill(dataset, SchemaVersion(1), steps).await?;
        self.maintain(Maintenance::AbortUpload { dataset, upload, begun_at: LogIndex::MAX })
            .await
            .map(drop)
    }

    /// Fails unless the table is in a shared bucket, and then leaves a planned file behind.
    async fn by_reference(&self, plan: PlanFile) -> Result<(), Error> {
        let (caller, rows) =
            (Caller::named("user"), (0..BY_REFERENCE).map(|part| part_of(plan.upload, part)));
        let stage = self.node.write_by_reference(&caller, plan, rows.collect()).await?;
        self.node.propose(&caller, stage, &[]).await.map(drop)
    }

    async fn fill(
        &self,
        dataset: DatasetKey,
        schema_version: SchemaVersion,
        mut steps: Vec<Step>,
    ) -> Result<(), Error> {
        let (caller, upload) = (Caller::named("user"), self.upload());
        let plan = PlanFile { dataset, upload, schema_version, first_part: 0, rows: 0 };
        // After a failure, whose outcome may be unknown, the same parts go through the log.
        let in_file =
            if Box::pin(self.by_reference(plan)).await.is_ok() { BY_REFERENCE } else { 0 };
        for part in in_file..PARTS {
            if part + 1 == PARTS {
                self.maintain(Maintenance::SealUpload { dataset, upload }).await?;
            }
            let stage = Stage {
                dataset,
                upload,
                part,
                content: StageContent::Rows { schema_version, rows: 1 },
            };
            self.node.propose(&caller, Command::Stage(stage), &part_of(upload, part)).await?;
        }
        time::sleep(self.pause).await;
        let source = RowSource::Staged { upload, parts: PARTS, content_hash: upload.0 };
        let append = Append { dataset, schema_version: SchemaVersion(1), source };
        steps.push(if schema_version.is_provisional() {
            Step::Adopt(append)
        } else {
            Step::Append(append)
        });
        steps.push(Step::Report(PARTS.into()));
        if !self.commits
            || self
                .node
                .propose(&caller, Command::Transaction(Transaction { steps }), &[])
                .await
                .is_err()
        {
            self.maintain(Maintenance::AbortUpload { dataset, upload, begun_at: LogIndex::MAX })
                .await?;
        }
        Ok(())
    }
}
