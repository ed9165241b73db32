//! The files of `read_parquet`, `read_csv` and `read_json`, which are read as `load` reads them.

use std::iter::once;
use std::sync::Arc;

use alluvium_engine::{FileBatches, LocalFile};
use alluvium_ingest::{DataFile, Error, Input, Options, infer_table, open_with, select_files};
use alluvium_server::failures::chain;
use alluvium_types::Schema;
use arrow::datatypes::SchemaRef;

use crate::terminal::note;

#[derive(Debug)]
struct Files {
    files: Vec<DataFile>,
    schema: Schema,
}

pub(crate) fn open(path: &str) -> Result<Arc<dyn LocalFile>, String> {
    let found = select_files(&[path.into()], None).map_err(|error| chain(&error))?;
    if let Some(warning) = found.warning() {
        note(&warning);
    }
    let files = found.files;
    // Inference and the query each read it.
    let can_reopen =
        |it: &DataFile| matches!(&it.source.input, Input::Path(path) if path.is_file());
    if let Some(other) = files.iter().find(|it| !can_reopen(it)) {
        return Err(format!("{} does not exist, or is not a regular file", other.name()));
    }
    let mut options = Options::default();
    options.keys_in_file_order = true;
    let inferred = infer_table(&files, &[], &[], &options).map_err(|error| chain(&error))?;
    Ok(Arc::new(Files { files, schema: inferred.schema }))
}

impl LocalFile for Files {
    fn schema(&self) -> SchemaRef {
        alluvium_rows::to_arrow(&self.schema)
    }

    fn read(&self) -> FileBatches {
        let schema = self.schema.clone();
        Box::new(self.files.clone().into_iter().flat_map(move |file| -> FileBatches {
            let opened = open_with(&file, &schema, &Options::default());
            let message = move |error: Error| format!("{}: {}", file.name(), chain(&error));
            match opened {
                Ok(reader) => Box::new(reader.map(move |batch| batch.map_err(&message))),
                Err(error) => Box::new(once(Err(message(error)))),
            }
        }))
    }
}
