//! `-o arrow`: each result is one Arrow IPC stream.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray};
use arrow::ipc::writer::StreamWriter;
use futures::TryStreamExt as _;
use serde_json::Value;

use super::{Format, QueryResult, Record, plain, put};
use crate::failure::Failure;

/// Refuses to write binary data to a terminal.
pub(crate) fn check_output(format: Format) -> Result<(), Failure> {
    match format == Format::Arrow && io::stdout().is_terminal() {
        true => {
            Err(Failure::usage("-o arrow is binary").with_hint("redirect it to a file or a pipe"))
        }
        false => Ok(()),
    }
}

pub(super) async fn print_result(mut result: QueryResult) -> Result<u64, Failure> {
    let (mut writer, mut rows) = (StreamWriter::try_new(Vec::new(), &result.schema)?, 0);
    let batches = async {
        while let Some(batch) = result.batches.try_next().await? {
            writer.write(&batch)?;
            put(&mut io::stdout(), &std::mem::take(writer.get_mut()))?;
            rows += batch.num_rows() as u64;
        }
        Ok::<_, Failure>(())
    };
    if let Err(failure) = batches.await {
        // The buffer still has the schema if nothing was printed.
        if writer.get_ref().is_empty() {
            // Readers accept a stream without its end marker, but not half a message.
            put(&mut io::stdout(), &[0xff, 0xff, 0xff, 0xff, 8, 0, 0, 0])?;
        }
        return Err(failure);
    }
    put(&mut io::stdout(), &writer.into_inner()?)?;
    Ok(rows)
}

pub(super) fn print_records(fields: &[&str], records: &[Record]) -> Result<(), Failure> {
    let names =
        records.first().map_or_else(|| fields.to_vec(), |it| it.iter().map(|it| it.0).collect());
    let columns = names.into_iter().enumerate().map(|(nth, name)| {
        let values =
            records.iter().map(|it| it.get(nth).map(|it| &it.1).filter(|it| !it.is_null()));
        (name, column(&Vec::from_iter(values)), true)
    });
    let batch = RecordBatch::try_from_iter_with_nullable(columns)?;
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(&batch)?;
    put(&mut io::stdout(), &writer.into_inner()?)
}

/// Values that are not all of one simple type become text, as in CSV.
fn column(values: &[Option<&Value>]) -> ArrayRef {
    let (each, present) = (values.iter().copied(), || values.iter().copied().flatten());
    let are = |is: fn(&Value) -> bool| present().next().is_some() && present().all(is);
    if are(Value::is_boolean) {
        Arc::new(BooleanArray::from_iter(each.map(|it| it?.as_bool())))
    } else if are(Value::is_i64) {
        Arc::new(Int64Array::from_iter(each.map(|it| it?.as_i64())))
    } else if are(Value::is_f64) {
        Arc::new(Float64Array::from_iter(each.map(|it| it?.as_f64())))
    } else {
        Arc::new(StringArray::from_iter(each.map(|it| it.map(plain))))
    }
}
