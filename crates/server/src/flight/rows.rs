//! A client's rows, message by message.
//!
//! Each batch becomes a complete Arrow stream, with the schema and the dictionaries that preceded
//! it, and is then validated like that of any other protocol.

use std::collections::BTreeMap;

use alluvium_rows::{decode_stream, slice_bytes};
use alluvium_types::ErrorKind;
use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::ipc::writer::IpcWriteOptions;
use arrow::ipc::{MessageHeader, root_as_message};
use arrow_flight::sql::server::PeekableFlightDataStream;
use arrow_flight::{FlightData, IpcMessage, SchemaAsIpc};
use bytes::{BufMut as _, Bytes, BytesMut};
use futures::StreamExt as _;
use tonic::Status;

use super::{internal, misuse};
use crate::failures::{rows_status, status};
use crate::limits::{DICTIONARIES_BYTES_MAX, STREAM_LIMITS, VALUES_BYTES_MAX, VALUES_MAX};

/// What every message of an Arrow stream begins with.
const CONTINUES: u32 = u32::MAX;
/// Messages begin at multiples of so many bytes.
const ALIGNMENT: usize = 8;

/// Returns a schema as prepared statements tell it.
pub(super) fn schema_bytes(schema: &Schema) -> Result<Bytes, Status> {
    let options = IpcWriteOptions::default();
    let message: IpcMessage = SchemaAsIpc::new(schema, &options).try_into().map_err(internal)?;
    Ok(message.0)
}

/// Rows that a client sends.
pub(super) struct Incoming {
    messages: PeekableFlightDataStream,
    /// The columns, which stand before each batch.
    schema: BytesMut,
    /// The dictionaries, which stand there as well.
    dictionaries: BTreeMap<i64, BytesMut>,
}

impl Incoming {
    pub(super) fn new(messages: PeekableFlightDataStream) -> Self {
        Self { messages, schema: BytesMut::new(), dictionaries: BTreeMap::new() }
    }

    /// Returns the next batches; nothing at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<RecordBatch>>, Status> {
        while let Some(message) = self.messages.next().await.transpose()? {
            if message.data_header.is_empty() {
                // It names the command alone.
                continue;
            }
            let header = root_as_message(&message.data_header);
            let header =
                header.map_err(|_no_message| misuse("invalid Arrow IPC message header"))?;
            match header.header_type() {
                MessageHeader::Schema => {
                    self.schema.clear();
                    self.dictionaries.clear();
                    frame(&message, &mut self.schema)?;
                }
                MessageHeader::DictionaryBatch => {
                    let dictionary = header.header_as_dictionary_batch();
                    let dictionary =
                        dictionary.ok_or_else(|| misuse("invalid Arrow dictionary batch"))?;
                    self.keep(&message, dictionary.id(), dictionary.isDelta())?;
                }
                MessageHeader::RecordBatch => {
                    let mut stream = self.before();
                    frame(&message, &mut stream)?;
                    return self.decoded(stream).map(Some);
                }
                _ => {
                    return Err(misuse(
                        "unexpected Arrow IPC message: expected a schema, dictionary or record \
                         batch",
                    ));
                }
            }
        }
        Ok(None)
    }

    /// Keeps a dictionary: it takes the place of the one before, unless it adds to that.
    fn keep(&mut self, message: &FlightData, id: i64, is_added: bool) -> Result<(), Status> {
        let kept = self.dictionaries.entry(id).or_default();
        if !is_added {
            kept.clear();
        }
        frame(message, kept)?;
        match self.dictionaries.values().map(BytesMut::len).sum::<usize>() {
            0..=DICTIONARIES_BYTES_MAX => Ok(()),
            bytes => {
                let limit = DICTIONARIES_BYTES_MAX;
                Err(too_much(format!("dictionaries are too large: {bytes} bytes (limit {limit})")))
            }
        }
    }

    /// Returns what stands before each batch.
    fn before(&self) -> BytesMut {
        let mut stream = self.schema.clone();
        self.dictionaries.values().for_each(|dictionary| stream.put_slice(dictionary));
        stream
    }

    /// Returns an empty batch with the columns that were announced, for rows of which there are none.
    pub(super) fn columns(&self) -> Result<arrow::datatypes::SchemaRef, Status> {
        let mut stream = self.before();
        end(&mut stream);
        let decoded = decode_stream(&stream.freeze(), STREAM_LIMITS);
        decoded.map(|(schema, _)| schema).map_err(|error| rows_status(&error))
    }

    fn decoded(&self, mut stream: BytesMut) -> Result<Vec<RecordBatch>, Status> {
        end(&mut stream);
        let decoded = decode_stream(&stream.freeze(), STREAM_LIMITS);
        decoded.map(|(_, batches)| batches).map_err(|error| rows_status(&error))
    }
}

/// Reads all values that a client gives to a statement.
pub(super) async fn all(messages: PeekableFlightDataStream) -> Result<Vec<RecordBatch>, Status> {
    let (mut incoming, mut all) = (Incoming::new(messages), Vec::new());
    let (mut values, mut bytes) = (0_usize, 0_u64);
    while let Some(batches) = incoming.next().await? {
        for batch in &batches {
            let more = batch.num_rows().saturating_mul(batch.num_columns());
            values = values.saturating_add(more);
            bytes = bytes.saturating_add(slice_bytes(batch));
        }
        if VALUES_MAX < values || VALUES_BYTES_MAX < bytes {
            let limit = format!("limit {VALUES_MAX} values and {VALUES_BYTES_MAX} bytes");
            return Err(too_much(format!(
                "too many parameters: {values} values, {bytes} bytes ({limit})"
            )));
        }
        all.extend(batches);
    }
    Ok(all)
}

fn too_much(message: String) -> Status {
    status(ErrorKind::ResourceExhausted, message, None)
}

/// Writes a message as an Arrow stream has it.
fn frame(message: &FlightData, stream: &mut BytesMut) -> Result<(), Status> {
    let header = message.data_header.len().next_multiple_of(ALIGNMENT);
    let length = u32::try_from(header)
        .map_err(|_too_long| misuse("Arrow IPC message header is too long"))?;
    stream.put_u32_le(CONTINUES);
    stream.put_u32_le(length);
    stream.put_slice(&message.data_header);
    stream.put_bytes(0, header - message.data_header.len());
    stream.put_slice(&message.data_body);
    Ok(())
}

fn end(stream: &mut BytesMut) {
    stream.put_u32_le(CONTINUES);
    stream.put_u32_le(0);
}
