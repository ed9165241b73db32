//! Random command sequences for tests of stores and clusters, which mostly name objects that exist.
//!
//! The same seed and the same states give the same commands.

use alluvium_stdx::Prng;
use alluvium_types::{
    AccessChange, Append, Attest, AttestIn, AttestOutcome, Blob, BlobChange, BucketChange,
    BucketName, BucketPlace, Checkpoint, Command, Compact, Credentials, DataType, DatasetKey,
    DatasetName, DatasetOptions, Drop, DropView, Envelope, Evolve, Expire, Field, FieldId, FileId,
    FilePart, Keep, KeepChange, KeyBlockBuilder, KeyValue, LogIndex, Maintenance, Object,
    OpenSession, OpenSessionOf, Outcome, PutView, Redaction, Register, Response, Role, RowFilter,
    RowSource, Schema, SchemaChange, Seal, Secret, SecretName, SessionRef, Stage, StageContent,
    Step, Tombstone, TombstoneSource, Transaction, UploadId, Upsert, UserName, ViewColumn,
    ViewDefinition, codec::ALIGNMENT, codec::FORMAT_VERSION, encode_key,
};
use alluvium_types::{SchemaVersion, Sequence, SessionId};
use bytes::Bytes;

use crate::catalog;
use crate::record::{DatasetRecord, FileContent};
use crate::view::{View, ViewError};

mod attested;
mod clones;
mod constraints;
mod erasure;
mod keyed;
mod lance;
mod lineage;
mod maintenance;
pub(crate) mod materialized;
mod search;
mod streams;
mod time;

pub use attested::written;

/// Names that datasets get: few, so that they meet.
const NAMES: [&str; 4] = ["alder", "birch", "cedar", "data.x"];
/// The entry format with which transactions came.
const TRANSACTIONS: u16 = 3;
/// And views.
const VIEWS: u16 = 4;
/// And users.
const USERS: u16 = 5;
/// And buckets.
const BUCKETS: u16 = 6;
/// And datasets that move, objects of users, and a bucket that rescues the others.
const KEPT: u16 = 7;
/// And maintenance commands.
const MAINTENANCE: u16 = 8;
/// And vectors, the Lance setting, indexes and profiles.
const LANCE: u16 = 9;
/// Commands kept to be sent again.
const SENT_MAX: usize = 64;

/// A source of commands.
#[derive(Debug)]
pub struct Workload {
    prng: Prng,
    now_ms: u64,
    sessions: Vec<(SessionId, u64)>,
    sent: Vec<(Envelope, Bytes)>,
    upload: (u128, u32),
    /// The newest entry format whose commands it sends.
    format: u16,
}

impl Workload {
    /// Returns the workload of a seed.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        let prng = Prng::from_seed(seed);
        let (sessions, sent) = (Vec::new(), Vec::new());
        Self { prng, now_ms: 1_000, sessions, sent, upload: (1, 0), format: FORMAT_VERSION }
    }

    /// Returns the workload of a seed as it was when an entry format was the newest one: what it came to then is known.
    #[must_use]
    pub fn of_format(seed: u64, format: u16) -> Self {
        Self { format, ..Self::from_seed(seed) }
    }

    /// Returns the next command, for the state that `view` shows and the entry at `index`.
    ///
    /// # Errors
    /// The view's.
    pub fn next(
        &mut self,
        view: &dyn View,
        index: LogIndex,
    ) -> Result<(Envelope, Bytes), ViewError> {
        self.now_ms += self.prng.below(200);
        if self.prng.one_in(8)
            && let Some(again) = self.prng.pick(&self.sent)
        {
            return Ok(again.clone());
        }
        let (command, body) = match self.of_time(view)? {
            Some(command) => (command, Bytes::new()),
            None => self.command(view, index)?,
        };
        let command = self.keyed(command, index);
        let command = self.fenced(command);
        let sent = (self.envelope(command), body);
        if sent.0.session.is_some() {
            if self.sent.len() == SENT_MAX {
                self.sent.remove(0);
            }
            self.sent.push(sent.clone());
        }
        Ok(sent)
    }

    /// Learns from an answer which sessions are open.
    pub fn answered(&mut self, response: &Response) {
        if let Outcome::SessionOpened { session } = response.outcome {
            self.sessions.push((session, 0));
        }
    }

    fn envelope(&mut self, command: Command) -> Envelope {
        let place = self.prng.below(4);
        let place = usize::try_from(place).expect("below four");
        let session = self.sessions.get_mut(place).map(|(id, sequence)| {
            *sequence += 1;
            SessionRef { id: *id, sequence: Sequence(*sequence) }
        });
        let proposed_at_ms = self.now_ms;
        Envelope {
            session,
            actor: "workload".to_owned(),
            proposed_at_ms,
            expected_index: None,
            command,
        }
    }

    fn command(&mut self, view: &dyn View, index: LogIndex) -> Result<(Command, Bytes), ViewError> {
        let datasets = catalog::list(view, LogIndex::MAX)?;
        let Some(record) = self.prng.pick(&datasets).cloned() else {
            return Ok((self.register(), Bytes::new()));
        };
        let dataset = record.dataset;
        if MAINTENANCE <= self.format && self.prng.one_in(10) {
            return Ok((self.maintenance(dataset), Bytes::new()));
        }
        if alluvium_types::codec::LINEAGE_FORMAT <= self.format && self.prng.one_in(16) {
            return Ok((self.lineage(view, dataset)?, Bytes::new()));
        }
        if alluvium_types::codec::CLONE_FORMAT <= self.format && self.prng.one_in(14) {
            return Ok((self.catalog_change(view, dataset)?, Bytes::new()));
        }
        if alluvium_types::codec::CLONE_FORMAT <= self.format && self.prng.one_in(9) {
            return self.erasure(view, dataset, index);
        }
        if alluvium_types::codec::IDENTITY_FORMAT <= self.format && self.prng.one_in(24) {
            return Ok((self.branch_change(view, dataset)?, Bytes::new()));
        }
        if alluvium_types::codec::IDENTITY_FORMAT <= self.format && self.prng.one_in(20) {
            return Ok((self.constraint_change(view, dataset, index)?, Bytes::new()));
        }
        if alluvium_types::codec::DEPENDENCY_FORMAT <= self.format && self.prng.one_in(24) {
            return self.stream_change(view, &record, index);
        }
        if alluvium_types::codec::DEPENDENCY_FORMAT <= self.format && self.prng.one_in(30) {
            return Ok((self.view_change(view, &record, index)?, Bytes::new()));
        }
        if LANCE <= self.format && self.prng.one_in(12) {
            return Ok((self.lance(dataset), Bytes::new()));
        }
        if LANCE <= self.format && self.prng.one_in(8) {
            return Ok((self.search(view, dataset)?, Bytes::new()));
        }
        Ok(match self.prng.below(40) {
            0 if USERS <= self.format && self.prng.one_in(2) => {
                (self.access(dataset), Bytes::new())
            }
            0 => (Command::OpenSession(OpenSession { ttl_ms: 20_000 }), Bytes::new()),
            2 if BUCKETS <= self.format && self.prng.one_in(2) => (self.bucket(), Bytes::new()),
            1 if KEPT <= self.format && !self.prng.one_in(4) => {
                (self.keep(view, dataset)?, Bytes::new())
            }
            1 | 2 => (self.register(), Bytes::new()),
            3 if VIEWS <= self.format && self.prng.one_in(2) => (self.view(), Bytes::new()),
            3 => (self.evolve(&record), Bytes::new()),
            7 if TRANSACTIONS <= self.format => (self.transaction(view, &record)?, Bytes::new()),
            4..=7 => self.stage(&record),
            8..=15 => self.append(&record),
            16..=23 => self.upsert(&record),
            24..=27 => (self.tombstone(dataset), self.keys()),
            28 => (Command::Seal(Seal { dataset }), Bytes::new()),
            29..=31 => (self.compact(view, &record, index)?, Bytes::new()),
            32..=36 => (self.attest(view, dataset)?, Bytes::new()),
            37 => (self.expire(&record, index), Bytes::new()),
            38 => (maintenance::swept(view, dataset)?, Bytes::new()),
            _ if self.prng.one_in(4) => (Command::Drop(Drop { dataset }), Bytes::new()),
            _ => (Command::Checkpoint(Checkpoint::Point), Bytes::new()),
        })
    }

    fn register(&mut self) -> Command {
        Command::Register(self.table())
    }

    fn table(&mut self) -> Register {
        let name = self.prng.pick(&NAMES).expect("there are names");
        let name: DatasetName = name.parse().expect("the names are legal");
        let mut options = DatasetOptions::standard();
        options.seal_rows = 12;
        if self.prng.one_in(8) {
            options.seal_rows = 20;
        }
        let field = |name: &str, data_type, nullable| Field {
            id: FieldId(0),
            name: name.to_owned(),
            data_type,
            nullable,
        };
        let fields = vec![field("id", DataType::Int64, false), field("text", DataType::Utf8, true)];
        let schema = Schema { fields, key_columns: vec!["id".to_owned()] };
        let is_cold = BUCKETS <= self.format && self.prng.one_in(4);
        let bucket = if is_cold { "cold" } else { "main" }.to_owned();
        Register { name, schema, bucket, options }
    }

    /// One of two places for a bucket that some datasets are in, or none.
    fn bucket(&mut self) -> Command {
        let name: BucketName = "cold".parse().expect("a legal name");
        if KEPT <= self.format && self.prng.one_in(4) {
            let name = self.prng.one_in(4).then_some(name);
            return Command::Bucket(BucketChange::Rescue { name });
        }
        if self.prng.one_in(2) {
            return Command::Bucket(BucketChange::Drop { name });
        }
        let url = (*self.prng.pick(&["s3://one", "s3://two/x"]).expect("two")).to_owned();
        let (endpoint, region, credentials) = (None, None, Credentials::Environment);
        let place = BucketPlace { url, endpoint, region, allow_http: false, credentials };
        Command::Bucket(BucketChange::Put { name, place, replaces: self.prng.one_in(2) })
    }

    /// Moves a dataset, says that it has moved, pins it; or changes an object that a user keeps.
    fn keep(&mut self, view: &dyn View, dataset: DatasetKey) -> Result<Command, ViewError> {
        let buckets = ["cold", "main", "local"];
        let bucket = (*self.prng.pick(&buckets).expect("three")).to_owned();
        let change = match self.prng.below(8) {
            0 => {
                let blob = Blob { id: 1, len_bytes: self.prng.below(9), blake3: [6; 32] };
                let blob = self.prng.one_in(2).then_some(blob);
                let (bucket, name) = ("cold".parse().expect("a legal name"), "a/b".to_owned());
                return Ok(Command::Blob(BlobChange { bucket, name, blob }));
            }
            1 => KeepChange::Pin { is_pinned: self.prng.one_in(2) },
            2 | 3 => KeepChange::Left,
            _ => KeepChange::Move { bucket, files: catalog::files_hash(view, dataset)? },
        };
        Ok(Command::Keep(Keep { dataset, change }))
    }

    fn evolve(&mut self, record: &DatasetRecord) -> Command {
        let name = format!("c{}", self.prng.below(6));
        let add = Field { id: FieldId(0), name, data_type: DataType::Int32, nullable: true };
        let column = format!("c{}", self.prng.below(6));
        let change = match self.prng.below(3) {
            0 => SchemaChange::Widen { column, to: DataType::Int64 },
            1 => SchemaChange::Drop { column },
            _ => SchemaChange::Add(add),
        };
        Command::Evolve(Evolve { dataset: record.dataset, changes: vec![change] })
    }

    /// A view over anything, itself included, which mostly cannot be.
    fn view(&mut self) -> Command {
        let mut name = || -> DatasetName {
            let names = [NAMES[0], NAMES[1], "willow", "yew"];
            self.prng.pick(&names).expect("there are names").parse().expect("the names are legal")
        };
        let (name, base) = (name(), name());
        if self.prng.one_in(if BUCKETS <= self.format { 2 } else { 4 }) {
            return Command::DropView(DropView { name });
        }
        let redactions =
            [None, Some(Redaction::Null), Some(Redaction::Mask { prefix: 1, suffix: 1 })];
        let redaction = *self.prng.pick(&redactions).expect("there are some");
        let column = |name: &str, redaction| ViewColumn {
            name: name.to_owned(),
            source: name.to_owned(),
            redaction,
        };
        let mut columns = vec![column("id", None), column("text", redaction)];
        if self.prng.one_in(2) {
            columns.push(column("c1", Some(Redaction::Hash)));
        }
        let (predicate, filtered) = ("id > 3".to_owned(), vec!["id".to_owned()]);
        let filter = self.prng.one_in(2).then_some(RowFilter { predicate, columns: filtered });
        let definition = ViewDefinition { base, columns, filter };
        let replaces = self.prng.one_in(2);
        Command::PutView(PutView { name, definition, hash_key: [7; 32], replaces })
    }

    /// Something about one of two users, who mostly are there.
    fn access(&mut self, dataset: DatasetKey) -> Command {
        let user: UserName =
            self.prng.pick(&["ada", "bob"]).expect("two").parse().expect("a legal name");
        let name: SecretName = self.prng.pick(&["a", "b"]).expect("two").parse().expect("legal");
        let secret = Secret { name: name.clone(), stored_key: [3; 32], server_key: [4; 32] };
        let role = *self.prng.pick(&[None, Some(Role::Reader), Some(Role::Admin)]).expect("three");
        if self.prng.one_in(8) {
            return Command::OpenSessionOf(OpenSessionOf { user, ttl_ms: 20_000 });
        }
        Command::Access(match self.prng.below(8) {
            0 => AccessChange::DropUser { name: user },
            1 => AccessChange::SetRole { user, role },
            2 => AccessChange::PutSecret { user, secret },
            3 => AccessChange::DropSecret { user, name },
            4 | 5 => {
                let object = Object::Dataset(dataset);
                AccessChange::Grant { user, object, role: Some(Role::Writer) }
            }
            _ => {
                let (salt, iterations) = ([5; 16], 4_096);
                AccessChange::CreateUser { name: user, role, salt, iterations, secret }
            }
        })
    }

    fn stage(&mut self, record: &DatasetRecord) -> (Command, Bytes) {
        let (upload, part) = self.upload;
        let (dataset, schema_version) = (record.dataset, record.schema_version);
        if part > 0 && self.prng.one_in(3) {
            self.upload = (upload + 1, 0);
            let source =
                RowSource::Staged { upload: UploadId(upload), parts: part, content_hash: 0 };
            return (Command::Append(Append { dataset, schema_version, source }), Bytes::new());
        }
        self.upload.1 += 1;
        let rows = self.count();
        let content = StageContent::Rows { schema_version, rows };
        let stage = Stage { dataset, upload: UploadId(upload), part, content };
        (Command::Stage(stage), self.rows())
    }

    /// A transaction that takes the open upload, makes a dataset, or does neither, on a condition that mostly holds.
    fn transaction(
        &mut self,
        view: &dyn View,
        record: &DatasetRecord,
    ) -> Result<Command, ViewError> {
        let (dataset, schema_version) = (record.dataset, record.schema_version);
        let mut changed_at = catalog::counters(view, dataset)?.changed_at;
        if self.prng.one_in(8) {
            changed_at = changed_at.next();
        }
        let mut steps = vec![Step::Unchanged { dataset, changed_at }];
        let (upload, parts) = self.upload;
        if parts > 0 {
            self.upload = (upload + 1, 0);
            let source = RowSource::Staged { upload: UploadId(upload), parts, content_hash: 0 };
            steps.push(Step::Append(Append { dataset, schema_version, source }));
        }
        if let Command::Register(register) = self.register()
            && self.prng.one_in(2)
        {
            steps.push(Step::Create(register));
        }
        if self.prng.one_in(8) {
            steps.push(Step::Drop(Drop { dataset }));
        }
        Ok(Command::Transaction(Transaction { steps }))
    }

    fn append(&mut self, record: &DatasetRecord) -> (Command, Bytes) {
        let body = self.rows();
        let rows_bytes = u32::try_from(body.len()).expect("a short body");
        let source = RowSource::Inline { rows: self.count(), rows_bytes };
        let (dataset, mut schema_version) = (record.dataset, record.schema_version);
        if self.prng.one_in(16) {
            schema_version = SchemaVersion(schema_version.0 + 1);
        }
        (Command::Append(Append { dataset, schema_version, source }), body)
    }

    fn upsert(&mut self, record: &DatasetRecord) -> (Command, Bytes) {
        let rows = self.rows();
        let rows_bytes = u32::try_from(rows.len()).expect("a short body");
        let keys = self.keys();
        let count = u32::from_le_bytes(keys[..4].try_into().expect("a block has a count"));
        let mut body = rows.to_vec();
        body.resize(body.len().next_multiple_of(ALIGNMENT), 0);
        body.extend_from_slice(&keys);
        let source = RowSource::Inline { rows: count, rows_bytes };
        let (dataset, schema_version) = (record.dataset, record.schema_version);
        (Command::Upsert(Upsert { dataset, schema_version, source }), body.into())
    }

    fn tombstone(&mut self, dataset: DatasetKey) -> Command {
        let predicate = self.prng.one_in(2).then(|| "id < 7".to_owned());
        Command::Tombstone(Tombstone { dataset, source: TombstoneSource::Inline, predicate })
    }

    fn compact(
        &mut self,
        view: &dyn View,
        record: &DatasetRecord,
        index: LogIndex,
    ) -> Result<Command, ViewError> {
        if let Some(command) = self.clustering(view, record)? {
            return Ok(command);
        }
        let files = catalog::files(view, record.dataset, LogIndex::MAX)?;
        let mut inputs: Vec<FileId> = Vec::new();
        for file in files {
            let free = file.is_live() && file.reserved_by.is_none();
            if free && !self.prng.one_in(4) || self.prng.one_in(32) {
                inputs.push(file.file);
            }
        }
        let cutoff = LogIndex(index.0 - 1 - self.prng.below(3).min(index.0 - 1));
        Ok(Command::Compact(Compact { dataset: record.dataset, inputs, cutoff }))
    }

    fn attest(&mut self, view: &dyn View, dataset: DatasetKey) -> Result<Command, ViewError> {
        let files = catalog::files(view, dataset, LogIndex::MAX)?;
        // A file by reference may never be staged, and must not hold up the others.
        let waiting =
            files.iter().filter(|it| it.attested().is_none()).min_by_key(|it| it.is_by_reference());
        let Some(file) = waiting.or_else(|| files.last()) else {
            return Ok(Command::Seal(Seal { dataset }));
        };
        let rows_hidden = match file.content {
            FileContent::Seal { .. } | FileContent::Load { .. } | FileContent::Shared { .. } => 0,
            FileContent::Slice(_) if file.first_output() != file.file => 0,
            FileContent::Compaction { .. } | FileContent::Slice(_) => {
                self.prng.below(file.rows_planned + 1)
            }
            FileContent::Erasure { .. } => 1,
        };
        let outcome = match (&file.content, self.prng.below(8)) {
            (_, 0) => AttestOutcome::Abandoned { reason: "test".to_owned() },
            (FileContent::Erasure { .. }, _) if file.rows_planned == 1 => {
                AttestOutcome::Empty { rows_hidden }
            }
            (FileContent::Compaction { .. } | FileContent::Slice(_), 1) => {
                AttestOutcome::Empty { rows_hidden: file.rows_planned }
            }
            _ => AttestOutcome::Written(Box::new(written(view, dataset, file, rows_hidden)?)),
        };
        let attest = Attest { dataset, file: file.file, outcome };
        let record = catalog::dataset(view, dataset, LogIndex::MAX)?;
        let bucket = record.map_or_else(String::new, |record| record.bucket);
        if file.is_by_reference() {
            let parts = vec![FilePart { rows: 1, payload_hash: 0 }];
            return Ok(Command::Maintenance(Maintenance::StageFile {
                written: AttestIn { bucket, attest },
                parts,
            }));
        }
        if KEPT <= self.format && catalog::kept(view, dataset)?.bucket.is_some() {
            return Ok(Command::AttestIn(AttestIn { bucket, attest }));
        }
        Ok(Command::Attest(attest))
    }

    fn expire(&mut self, record: &DatasetRecord, index: LogIndex) -> Command {
        let room = (index.0 - 1).saturating_sub(record.floor.0);
        let floor = LogIndex(record.floor.0 + self.prng.below(room + 1));
        Command::Expire(Expire { dataset: record.dataset, floor })
    }

    fn count(&mut self) -> u32 {
        u32::try_from(1 + self.prng.below(5)).expect("a small number")
    }

    /// Bytes that stand for Arrow: apply does not look into them.
    fn rows(&mut self) -> Bytes {
        let length = 1 + self.prng.below(100);
        let mut bytes = vec![0; usize::try_from(length).expect("a small number")];
        self.prng.fill(&mut bytes);
        bytes.into()
    }

    fn keys(&mut self) -> Bytes {
        let mut builder = KeyBlockBuilder::default();
        for row in 0..=self.prng.below(4) {
            let number = i64::try_from(self.prng.below(10)).expect("a small number");
            let mut key = Vec::new();
            encode_key([KeyValue::Int(number)], &mut key);
            builder.push(key, row).expect("a short key");
        }
        builder.build_set().expect("few keys").as_bytes().clone()
    }
}
