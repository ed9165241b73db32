//! Random changes of stream tables and consumers. With the key `id`, a table is a single stream.

use alluvium_types::{
    Append, Command, ConsumerAction, ConsumerChange, DataType, Evolve, Field, FieldId, KeyedWrite,
    LogIndex, Maintenance, POSITION_COLUMN, RowSource, RowWrite, RunSource, SchemaChange, Step,
    StreamChange, StreamHeads, Transaction, VersionRun,
};
use bytes::Bytes;

use super::Workload;
use crate::record::{DatasetRecord, StreamMode};
use crate::{View, ViewError, catalog};

impl Workload {
    pub(super) fn stream_change(
        &mut self,
        view: &dyn View,
        table: &DatasetRecord,
        index: LogIndex,
    ) -> Result<(Command, Bytes), ViewError> {
        let (dataset, name) = (table.dataset, "mailer".to_owned());
        let mode = catalog::stream_table(view, dataset)?.map(|it| it.mode);
        let steps = match (self.prng.below(12), mode, catalog::consumer(view, &name)?) {
            (0, ..) => return Ok((Command::Maintenance(Maintenance::SweepHeads), Bytes::new())),
            (1..=3, _, None) => {
                let (tables, needs_snapshot) = (vec![dataset], self.prng.one_in(2));
                let create =
                    ConsumerChange::Create { tables, needs_snapshot, hold_ms: 2_000, owner: None };
                vec![Step::Consumer(name, create)]
            }
            (1..=3, _, Some(consumer)) => {
                let action = match self.prng.one_in(2) {
                    true => ConsumerAction::Drop,
                    false => ConsumerAction::Advance {
                        from: consumer.position,
                        to: LogIndex(index.0 - 1),
                    },
                };
                vec![Step::Consumer(name, ConsumerChange::Alter(consumer.created_at, action))]
            }
            (4 | 5, Some(StreamMode::On(_)), _) => {
                vec![Step::Stream(dataset, StreamChange::Disable)]
            }
            (_, Some(StreamMode::On(rules)), _) => {
                let stream = self.prng.below(3).into();
                let head = catalog::stream_head(view, &rules, stream)?.map_or(0, |it| it.last);
                return Ok(self.events(table, stream, head));
            }
            (..) => {
                let (id, name, data_type) =
                    (FieldId(0), POSITION_COLUMN.to_owned(), DataType::Int64);
                let changes =
                    vec![SchemaChange::Add(Field { id, name, data_type, nullable: true })];
                let enable = StreamChange::Enable { hash_key: [7; 32], is_start_free: false };
                vec![Step::Evolve(Evolve { dataset, changes }), Step::Stream(dataset, enable)]
            }
        };
        Ok((Command::Transaction(Transaction { steps }), Bytes::new()))
    }

    /// Returns two events after a head, or sometimes after a gap.
    fn events(&mut self, table: &DatasetRecord, stream: u128, head: i64) -> (Command, Bytes) {
        let (body, first) = (self.rows(), head + 1 + i64::from(self.prng.one_in(6)));
        let rows_bytes = u32::try_from(body.len()).expect("a short body");
        let (dataset, schema_version) = (table.dataset, table.schema_version);
        let append =
            Append { dataset, schema_version, source: RowSource::Inline { rows: 2, rows_bytes } };
        let runs = RunSource::Inline(vec![VersionRun { stream, first, last: first + 1 }]);
        let heads = StreamHeads { schema_version, runs, is_numbered: self.prng.one_in(2) };
        let (unchanged, written, shares) = Default::default();
        let write = RowWrite::Events(append, heads);
        (Command::Keyed(KeyedWrite { write, unchanged, written, shares }), body)
    }
}
