//! The first phase of `append --embed`: the rows of a file get their vectors, in a temporary file.
//!
//! Nothing is proposed in this phase, so a failure of Ollama writes nothing. A retry of the load
//! reads the same vectors again, as its sequence number requires.

use std::fs::File;
use std::io::Seek as _;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;

use alluvium_engine::search::Embed;
use alluvium_ingest::{Format, Options, Source};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_rows::omitted::mask_name;
use alluvium_server::Calls;
use alluvium_server::convert::vectors_given;
use alluvium_server::limits::{EMBED_TEXTS_MAX, REQUEST_BYTES_MAX};
use alluvium_types::Schema;
use arrow::array::{ArrayRef, BooleanArray, RecordBatch, new_null_array};
use arrow::datatypes::{DataType, Field, Schema as ArrowSchema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;

use crate::args::Load;
use crate::backend::Backend;
use crate::failure::Failure;
use crate::terminal::{Loading, counted, note, rate};

/// Rows in one request. Their vectors fit in 4 MiB at the largest number of dimensions.
const CHUNK_ROWS_MAX: usize = 64;
const _: () = assert!(CHUNK_ROWS_MAX <= EMBED_TEXTS_MAX);
/// Bytes of the rows of one request, unless it has only one row.
const CHUNK_BYTES_MAX: u64 = REQUEST_BYTES_MAX as u64 / 2;

/// Rows with their vectors as an Arrow stream. The file has no name, so it cannot be left behind.
pub(super) struct Spool(File);

impl Spool {
    /// Returns the source to load, which is valid while the spool exists.
    pub(super) fn source(&self) -> Source {
        let source = Source::at(format!("/dev/fd/{}", self.0.as_raw_fd()));
        Source { format: Some(Format::ArrowStream), ..source }
    }
}

pub(super) fn requested(arguments: &Load) -> Option<Embed> {
    let (vector_column, model) = (arguments.into.clone(), arguments.model.clone());
    Some(Embed { text_column: arguments.embed.clone()?, vector_column, model })
}

/// Embeds all rows of `source` for a table.
pub(super) async fn spool(
    source: &Source,
    options: &Options,
    name: &str,
    schema: &Schema,
    embed: &Embed,
    backend: &Backend,
) -> Result<Spool, Failure> {
    let refused = |error: alluvium_ingest::Error| {
        vectors_given(&error, schema).map_or_else(|| Failure::from(error), Failure::from)
    };
    let input = embed.input_schema(schema)?;
    let mut reader =
        alluvium_ingest::open_with(&source.clone().into(), &input, options).map_err(refused)?;
    // The columns that the reader omits get their defaults when the spool is loaded.
    let mut spooled = schema.clone();
    spooled.fields.retain(|field| {
        input.field(&field.name).is_none() || reader.schema().field(&field.name).is_some()
    });
    let is_json = matches!(reader.format(), Format::Json | Format::Ndjson);
    let mut masked = options.defaulted.clone();
    masked.retain(|name| is_json && reader.schema().field(name).is_some());
    let columns = with_masks(&alluvium_rows::to_arrow(&spooled), &masked);
    let mut file =
        tempfile::tempfile().map_err(|error| Failure::io("create a temporary file", &error))?;
    let (loading, mut rows) = (Loading::start(), 0);
    let embedding = async {
        let writer = StreamWriter::try_new_buffered(&file, &columns);
        let mut writer = writer.map_err(spool_failure)?;
        while let Some(mut rest) = reader.next().transpose().map_err(refused)? {
            while 0 < rest.num_rows() {
                let chunk = take_chunk(&mut rest);
                let (name, model) = (name.to_owned(), embed.model.clone());
                let request = v1::EmbedRequest { name, model, texts: embed.texts(&chunk)? };
                let response = backend.read(request, Calls::embed, LakeClient::embed).await?;
                let vectors: Vec<_> = response.vectors.into_iter().map(|it| it.values).collect();
                let chunk = embed.with_vectors(schema, &chunk, &vectors)?;
                writer.write(&padded(&chunk, &columns)?).map_err(spool_failure)?;
                rows += chunk.num_rows() as u64;
                loading.advance(reader.progress(), rows);
            }
        }
        writer.finish().and_then(|()| writer.flush()).map_err(spool_failure)
    };
    let embedded: Result<(), Failure> = Box::pin(embedding).await;
    let seconds = loading.finish();
    embedded.map_err(Failure::of_read)?;
    note(&format!("embedded {} in {seconds:.2} s ({})", counted(rows, "row"), rate(rows, seconds)));
    file.rewind().map_err(|error| Failure::io("read the temporary file", &error))?;
    Ok(Spool(file))
}

/// Returns the columns of a spool in which any row can omit the values of `masked`.
fn with_masks(table: &ArrowSchema, masked: &[String]) -> SchemaRef {
    let own = table.fields().iter().map(|it| it.as_ref().clone().with_nullable(true));
    let masks = masked.iter().map(|it| Field::new(mask_name(it), DataType::Boolean, false));
    Arc::new(ArrowSchema::new(Vec::from_iter(own.chain(masks))))
}

/// Gives rows the columns and masks of their spool that they lack.
fn padded(rows: &RecordBatch, spool: &SchemaRef) -> Result<RecordBatch, Failure> {
    let (count, fields) = (rows.num_rows(), spool.fields());
    let column = |field: &Field| -> ArrayRef {
        let masked = fields.iter().find(|it| mask_name(it.name()) == *field.name());
        match (rows.column_by_name(field.name()), masked) {
            (Some(values), _) => Arc::clone(values),
            (None, Some(masked)) => {
                let is_omitted = rows.column_by_name(masked.name()).is_none();
                Arc::new(BooleanArray::from(vec![is_omitted; count]))
            }
            (None, None) => new_null_array(field.data_type(), count),
        }
    };
    RecordBatch::try_new(Arc::clone(spool), fields.iter().map(|it| column(it)).collect())
        .map_err(spool_failure)
}

/// Removes the first rows of `rest`, as many as one request can hold.
fn take_chunk(rest: &mut RecordBatch) -> RecordBatch {
    let mut rows = rest.num_rows().min(CHUNK_ROWS_MAX);
    while 1 < rows && CHUNK_BYTES_MAX < alluvium_rows::slice_bytes(&rest.slice(0, rows)) {
        rows /= 2;
    }
    let chunk = rest.slice(0, rows);
    *rest = rest.slice(rows, rest.num_rows() - rows);
    chunk
}

fn spool_failure(error: ArrowError) -> Failure {
    Failure::io("write the embedded rows to a temporary file", &std::io::Error::other(error))
        .with_hint("set TMPDIR to a directory with more free space")
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;

    use super::*;

    #[test]
    fn a_chunk_is_limited_by_rows_and_by_bytes() {
        for (rows, text_bytes, expected) in [(130, 1, vec![64, 64, 2]), (3, 5 << 20, vec![1; 3])] {
            let texts: ArrayRef = Arc::new(StringArray::from(vec!["x".repeat(text_bytes); rows]));
            let mut rest = RecordBatch::try_from_iter([("body", texts)]).expect("one column");
            let next = || (0 < rest.num_rows()).then(|| take_chunk(&mut rest).num_rows());
            assert_eq!(std::iter::from_fn(next).collect::<Vec<_>>(), expected);
        }
    }
}
