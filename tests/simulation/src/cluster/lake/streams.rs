//! Racing appends to a stream table (ADR 0101), and racing advances of its consumer (ADR 0102).
//!
//! A writer sends each command twice whatever the response, as if the first one were lost.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use alluvium_simulated_engine::{Caller, Error, SimulatedReplica};
use alluvium_simulated_rows::{EVENT_BYTES, Row};
use alluvium_simulated_runtime::time;
use alluvium_state_machine::record::{DatasetRecord, StreamMode};
use alluvium_state_machine::{MemoryStore, catalog, payload_hash};
use alluvium_stdx::Prng;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    Append, Command, ConsumerAction, ConsumerChange, DataType, DatasetId, DatasetKey, Drop, Evolve,
    Field, FieldId, Incarnation, KeyedWrite, LogIndex, Maintenance, OpenSession, Outcome,
    POSITION_COLUMN, RowSource, RowWrite, RunSource, SchemaChange, Sequence, SessionRef, Share,
    Stage, StageContent, Step, StreamChange, StreamHeads, Transaction, UploadId, VersionRun,
};

use super::clones::NO_FAULT;
use super::errands::{WRITER, dataset_of, table};
use crate::cluster::Cluster;

const TABLE: &str = "events";
const CONSUMER: &str = "mailer";
/// The harness uses a stream's number as its hash.
const STREAMS: u64 = 3;

/// How a writer commits its two events.
enum Mode {
    /// In an entry of their own.
    Alone,
    /// As two shares of one entry. The retry of one may come first.
    Combined { is_overtaken: bool },
    /// In a transaction, after these steps.
    Transaction(Vec<Step>),
}

struct Writer {
    node: SimulatedReplica,
    /// The state of that node, which may lag.
    store: Arc<MemoryStore>,
    table: DatasetRecord,
    mode: Mode,
    /// The row number of its first event.
    number: u64,
    /// The stream of each event.
    streams: [u64; 2],
    /// The heads that it expects. Without them it omits the versions, and each try chooses them.
    expected: Option<BTreeMap<u64, i64>>,
    pause: Duration,
}

impl Cluster {
    pub(super) fn write_events(&mut self) {
        let Some(store) = self.leading_store() else { return };
        if catalog::format(store.as_ref()).expect(NO_FAULT) < DEPENDENCY_FORMAT {
            return self.raise_format(DEPENDENCY_FORMAT);
        }
        let Some(lake) = &mut self.lake else { return };
        let sweep = Command::Maintenance(Maintenance::SweepHeads);
        let Some(table) = dataset_of(&store, TABLE) else {
            let command = create(&mut lake.prng);
            return self.have_done(command, Vec::new());
        };
        let step = |change| Step::Consumer(CONSUMER.to_owned(), change);
        let transaction = |change| Command::Transaction(Transaction { steps: vec![step(change)] });
        let consumer = catalog::consumer(store.as_ref(), CONSUMER).expect(NO_FAULT);
        let commands = match (lake.prng.below(16), consumer) {
            (0, consumer) => {
                let change = |at| transaction(ConsumerChange::Alter(at, ConsumerAction::Drop));
                let first = consumer.map(|it| change(it.created_at));
                first.into_iter().chain([Command::Drop(Drop { dataset: table.dataset })]).collect()
            }
            (1 | 2, _) => vec![sweep],
            (3..=10, None) => {
                let (tables, needs_snapshot) = (vec![table.dataset], lake.prng.one_in(2));
                let (hold_ms, owner) = (1_000, None);
                vec![transaction(ConsumerChange::Create { tables, needs_snapshot, hold_ms, owner })]
            }
            (3..=5, Some(consumer)) => {
                let to = store.applied().expect("it has a table").index;
                let action = ConsumerAction::Advance { from: consumer.position, to };
                let advance = step(ConsumerChange::Alter(consumer.created_at, action));
                return self.race(&store, &table, Some(&advance));
            }
            _ => return self.race(&store, &table, None),
        };
        commands.into_iter().for_each(|command| self.have_done(command, Vec::new()));
    }

    /// Starts two writers, on any nodes. They append to the same stream, or have the same advance.
    fn race(&mut self, leader: &MemoryStore, table: &DatasetRecord, advance: Option<&Step>) {
        let Some(lake) = &mut self.lake else { return };
        let serving = self.wanted.iter().filter_map(|id| {
            let machine = self.machines.get(id)?;
            let (process, _) = machine.serving()?;
            Some((process, lake.node(process)?.clone(), Arc::clone(&machine.store)))
        });
        let (serving, prng) = (Vec::from_iter(serving), &mut lake.prng);
        let contested = prng.below(STREAMS);
        let mut writers = Vec::new();
        for nth in 0..2 {
            let Some((process, node, store)) = prng.pick(&serving).cloned() else { return };
            let other = (contested + 1 + nth) % STREAMS;
            let any = [contested, if prng.one_in(2) { contested } else { other }];
            let (mode, streams) = match (advance, prng.below(3)) {
                // The effects do not conflict, so only the consumer can reject one of them.
                (Some(step), _) => (Mode::Transaction(vec![step.clone()]), [other; 2]),
                (None, 0) => (Mode::Alone, any),
                (None, 1) => (Mode::Transaction(Vec::new()), any),
                (None, _) => (Mode::Combined { is_overtaken: prng.one_in(4) }, [contested, other]),
            };
            // Sometimes its versions would leave a gap.
            let gap = i64::from(prng.one_in(8));
            let heads = streams.map(|it| (it, head(leader, table.dataset, it) + gap));
            let expected = (!prng.one_in(3)).then(|| heads.into());
            let (number, pause) = (lake.written + 1, Duration::from_millis(prng.below(100)));
            lake.written += 2;
            let table = table.clone();
            let writer = Writer { node, store, table, mode, number, streams, expected, pause };
            writers.push((process, writer));
        }
        for (process, writer) in writers {
            self.spawn_caller(process, async move { Box::pin(writer.run()).await });
        }
    }
}

/// Returns the transaction of a `CREATE TABLE` with `stream = 'on'`.
fn create(prng: &mut Prng) -> Command {
    let field = |name: &str, nullable| Field {
        id: FieldId(0),
        name: name.to_owned(),
        data_type: DataType::Int64,
        nullable,
    };
    let mut table = table(TABLE, prng);
    table.schema.fields.push(field("version", false));
    table.schema.key_columns.push("version".to_owned());
    let dataset = DatasetKey { id: DatasetId::of(&table.name), incarnation: Incarnation::UNMADE };
    let changes = vec![SchemaChange::Add(field(POSITION_COLUMN, true))];
    let steps = vec![
        Step::Create(table),
        Step::Evolve(Evolve { dataset, changes }),
        Step::Stream(dataset, StreamChange::Enable { hash_key: [0; 32], is_start_free: false }),
    ];
    Command::Transaction(Transaction { steps })
}

fn head(store: &MemoryStore, table: DatasetKey, stream: u64) -> i64 {
    let mode = catalog::stream_table(store, table).expect(NO_FAULT).map(|it| it.mode);
    let Some(StreamMode::On(rules)) = mode else { return 0 };
    catalog::stream_head(store, &rules, stream.into()).expect(NO_FAULT).map_or(0, |it| it.last)
}

impl Writer {
    async fn run(self) -> Result<(), Error> {
        let opened = self.propose(None, Command::OpenSession(OpenSession { ttl_ms: 0 }), &[]);
        let Outcome::SessionOpened { session: id } = opened.await? else {
            unreachable!("it was accepted")
        };
        let session = |nth: usize| SessionRef { id, sequence: Sequence(nth as u64 + 1) };
        match &self.mode {
            Mode::Alone => self.send_twice(session(0), || self.append(0..2, Vec::new())).await,
            Mode::Combined { is_overtaken } => {
                let own = |nth: usize| self.append(nth..nth + 1, Vec::new());
                let shares = [0, 1].map(|nth| {
                    let (command, body) = own(nth);
                    let payload_hash = payload_hash(&command, &body);
                    Share { session: session(nth), payload_hash, rows: 1 }
                });
                if *is_overtaken {
                    self.send_twice(session(1), || own(1)).await;
                }
                let (combined, body) = self.append(0..2, shares.into());
                drop(self.propose(None, combined, &body).await);
                self.send_twice(session(0), || own(0)).await;
            }
            Mode::Transaction(steps) => self.commit(session(0), steps).await?,
        }
        Ok(())
    }

    async fn propose(
        &self,
        session: Option<SessionRef>,
        command: Command,
        body: &[u8],
    ) -> Result<Outcome, Error> {
        let session = session.map(|it| (it.id, it.sequence));
        let caller = Caller { session, ..Caller::named("user") };
        Ok(Box::pin(self.node.propose(&caller, command, body)).await?.outcome)
    }

    async fn send_twice(&self, session: SessionRef, write: impl Fn() -> (Command, Vec<u8>)) {
        for pause in [Duration::ZERO, self.pause] {
            time::sleep(pause).await;
            let (command, body) = write();
            drop(self.propose(Some(session), command, &body).await);
        }
    }

    /// Stages each event as a part, so that the positions of one write span several entries.
    async fn commit(&self, session: SessionRef, first: &[Step]) -> Result<(), Error> {
        let (dataset, schema_version) = (self.table.dataset, self.table.schema_version);
        let upload = UploadId(self.number.into());
        for (part, events) in [(0, 0..1), (1, 1..2)] {
            let content = StageContent::Rows { schema_version, rows: 1 };
            let stage = Command::Stage(Stage { dataset, upload, part, content });
            self.propose(None, stage, &self.body(events)).await?;
        }
        let source = RowSource::Staged { upload, parts: 2, content_hash: upload.0 };
        let transaction = || {
            let heads = Step::Stream(dataset, StreamChange::Append(self.heads(0..2)));
            let rows = Step::Append(Append { dataset, schema_version, source });
            let steps = [first, &[heads, rows]].concat();
            (Command::Transaction(Transaction { steps }), Vec::new())
        };
        self.send_twice(session, transaction).await;
        let abort = Maintenance::AbortUpload { dataset, upload, begun_at: LogIndex::MAX };
        self.propose(None, Command::Maintenance(abort), &[]).await.map(drop)
    }

    fn append(&self, events: Range<usize>, shares: Vec<Share>) -> (Command, Vec<u8>) {
        let (dataset, schema_version) = (self.table.dataset, self.table.schema_version);
        let (heads, body) = (self.heads(events.clone()), self.body(events.clone()));
        let [rows, rows_bytes] =
            [events.len(), body.len()].map(|it| u32::try_from(it).expect("two events"));
        let source = RowSource::Inline { rows, rows_bytes };
        let write = RowWrite::Events(Append { dataset, schema_version, source }, heads);
        let (unchanged, written) = Default::default();
        (Command::Keyed(KeyedWrite { write, unchanged, written, shares }), body)
    }

    fn body(&self, events: Range<usize>) -> Vec<u8> {
        let row = |nth: usize| Row { client: WRITER, number: self.number + nth as u64, key: 0 };
        events.flat_map(|nth| row(nth).to_bytes(EVENT_BYTES)).collect()
    }

    fn heads(&self, events: Range<usize>) -> StreamHeads {
        let mut runs = BTreeMap::new();
        for &stream in &self.streams[events] {
            let last = match &self.expected {
                Some(heads) => heads[&stream],
                None => head(&self.store, self.table.dataset, stream),
            };
            let empty = VersionRun { stream: stream.into(), first: last + 1, last };
            runs.entry(stream).or_insert(empty).last += 1;
        }
        StreamHeads {
            schema_version: self.table.schema_version,
            runs: RunSource::Inline(runs.into_values().collect()),
            is_numbered: self.expected.is_none(),
        }
    }
}
