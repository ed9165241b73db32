//! Statement handles. Invariant: a handle has everything that its statement needs.

use alluvium_engine::{Returned, Statement, draw_number};
use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use bytes::Buf as _;
use bytes::{BufMut as _, Bytes, BytesMut};
use tonic::Status;

use super::misuse;
use crate::{parameters, returned};

/// Bytes of the length at a handle's start.
const LENGTH_BYTES: usize = size_of::<u32>();

/// What the ticket of rows that are there already begins with: no statement is so long.
const ROWS: [u8; LENGTH_BYTES] = u32::MAX.to_le_bytes();

/// Returns the ticket of the rows that a change answered with: they are in it, because nothing is kept here.
pub(super) fn of_rows(rows: &Returned) -> Bytes {
    let stream = returned::to_stream(rows);
    let mut bytes = BytesMut::with_capacity(ROWS.len() + stream.len());
    bytes.put_slice(&ROWS);
    bytes.put_slice(&stream);
    bytes.freeze()
}

/// Returns the rows in a ticket, if it has any.
pub(super) fn rows_of(ticket: &Bytes) -> Result<Option<(SchemaRef, Vec<RecordBatch>)>, Status> {
    match ticket.starts_with(&ROWS) {
        true => returned::of_stream(&ticket.slice(ROWS.len()..)).map(Some),
        false => Ok(None),
    }
}

/// A statement with its values. On the wire it is the lengths of the text and the values, the
/// number, the text, the values, and in a ticket one byte for each column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Handle {
    /// What tells a ticket from others with the same text; zero when it is none.
    number: u64,
    text: String,
    /// One row as an Arrow stream, or nothing.
    values: Bytes,
    /// Which result columns were announced as nullable.
    nullable: Vec<bool>,
}

impl Handle {
    pub(super) fn new(text: String) -> Self {
        Self { number: 0, text, values: Bytes::new(), nullable: Vec::new() }
    }

    /// Makes it one that has a number of its own, which nobody guesses.
    pub(super) fn numbered(self) -> Self {
        let [high, low] =
            [draw_number(), draw_number()].map(|half| u64::from(half.cast_unsigned()));
        Self { number: (high << 32) | low, ..self }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    pub(super) fn bound(self, row: RecordBatch) -> Self {
        Self {
            values: returned::to_stream(&Returned { schema: row.schema(), batches: vec![row] }),
            ..self
        }
    }

    /// Records the schema that `GetFlightInfo` returns with this ticket.
    pub(super) fn announced(self, schema: &Schema) -> Self {
        Self { nullable: schema.fields().iter().map(|field| field.is_nullable()).collect(), ..self }
    }

    /// Keeps columns nullable that were announced so. The optimizer may find that one has no
    /// NULL, and ADBC refuses a stream whose schema differs from the announced one.
    pub(super) fn as_announced(&self, schema: &Schema) -> SchemaRef {
        let fields = schema.fields().iter().enumerate().map(|(index, field)| {
            let is_nullable = field.is_nullable() || self.nullable.get(index) == Some(&true);
            field.as_ref().clone().with_nullable(is_nullable)
        });
        Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()).into()
    }

    pub(super) fn statement(&self) -> Result<Statement, Status> {
        parameters::bound(Statement::from(&self.text), &self.values)
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        for length in [self.text.len(), self.values.len()] {
            bytes.put_u32_le(length.try_into().expect("a message is shorter"));
        }
        bytes.put_u64_le(self.number);
        bytes.put_slice(self.text.as_bytes());
        bytes.put_slice(&self.values);
        bytes.extend(self.nullable.iter().copied().map(u8::from));
        bytes.freeze()
    }

    pub(super) fn read(mut bytes: &[u8]) -> Result<Self, Status> {
        let mut read = || {
            let (text, values) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u32_le().ok()?);
            let number = bytes.try_get_u64_le().ok()?;
            let text = std::str::from_utf8(bytes.split_off(..text as usize)?).ok()?.to_owned();
            let values = Bytes::copy_from_slice(bytes.split_off(..values as usize)?);
            Some(Self {
                number,
                text,
                values,
                nullable: bytes.iter().map(|flag| *flag != 0).collect(),
            })
        };
        read().ok_or_else(|| misuse("invalid statement handle"))
    }
}

#[cfg(test)]
mod tests {
    use alluvium_engine::Literal;
    use arrow::datatypes::DataType;

    use super::*;

    #[test]
    fn a_handle_reads_back_and_nonsense_does_not() {
        let handle = Handle::new("SELECT $1 AS é".to_owned());
        assert_eq!(Handle::read(&handle.to_bytes()).expect("its own"), handle);
        let seven = std::sync::Arc::new(arrow::array::Int64Array::from(vec![7]));
        let bound = handle.bound(RecordBatch::try_from_iter([("a", seven as _)]).expect("one row"));
        let read = Handle::read(&bound.to_bytes()).expect("its own");
        let expected =
            Statement::from("SELECT $1 AS é").with_values(vec![Some(Literal::Integer(7))]);
        assert_eq!(read.statement().expect("its own"), expected);
        let numbered = || Handle::new("SELECT 1".to_owned()).numbered();
        let (one, other) = (numbered(), numbered());
        assert_ne!(one.number(), other.number());
        assert_eq!(Handle::read(&one.to_bytes()).expect("its own"), one);
        let column = arrow::datatypes::Field::new("x", DataType::Int64, true);
        let ticket = one.announced(&Schema::new(vec![column]));
        assert_eq!(Handle::read(&ticket.to_bytes()).expect("its own"), ticket);
        for nonsense in [&b""[..], b"\x01", b"\xff\xff\xff\xffx", b"\x01\0\0\0\xff"] {
            Handle::read(nonsense).expect_err("no handle");
        }
    }
}
