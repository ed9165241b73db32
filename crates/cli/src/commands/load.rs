//! `alluvium load`: creates a table from files if it is missing, and loads them atomically.

use alluvium_ingest::{DataFile, Input, Options, Source};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_types::{Field, Rejection, Schema};
use serde_json::json;
use tempfile::NamedTempFile;

use super::rows::{self, Write, schema_of};
use super::{caller, close, dataset};
use crate::args::{Condition, LoadFiles, LoadMode};
use crate::backend::{Backend, Missing, dataset_request};
use crate::config::{Place, Settings};
use crate::failure::Failure;
use crate::output::print_record;
use crate::terminal::{counted, note};
use crate::type_text;
use files::Files;
use rejects::Rejects;

mod drift;
pub(super) mod files;
mod rejects;

/// A load and where it runs.
struct Load<'a> {
    arguments: &'a LoadFiles,
    files: Vec<DataFile>,
    declared: Vec<Field>,
    options: Options,
    backend: &'a Backend,
    settings: &'a Settings,
}

pub(super) async fn run(arguments: &LoadFiles, settings: &Settings) -> Result<(), Failure> {
    let declared = arguments.column.iter().map(|text| type_text::column(text));
    let declared = declared.collect::<Result<_, _>>()?;
    if arguments.rejects.as_ref() == Some(&arguments.name) {
        return Err(Failure::usage(
            "--rejects must name another table than the one that is loaded",
        ));
    }
    let mut files = alluvium_ingest::find_files(&arguments.paths)?;
    let mut copies = Vec::new();
    for file in &mut files {
        copies.extend(copy_if_piped(&mut file.source)?);
        file.source.format = arguments.reading.format();
    }
    let mut options = arguments.reading.options();
    (options.keys_in_file_order, options.rejects_rows) = (true, arguments.rejects.is_some());
    if let Place::Directory(directory) = &settings.place
        && !directory.exists()
    {
        note(&format!("creating the data directory {}", directory.display()));
    }
    let settings = &rows::with_time_to_load(files.iter().map(files::size_of).sum(), settings);
    let backend = Backend::open(settings, Missing::Create).await?;
    let load = Load { arguments, files, declared, options, backend: &backend, settings };
    let done = Box::pin(load.run()).await.map_err(|mut failure| {
        for (copy, name) in &copies {
            failure.message = failure.message.replace(&copy.path().display().to_string(), name);
        }
        failure
    });
    close(backend, done).await
}

/// Returns the paths of a load as its lineage names them.
fn source_of(paths: &[std::path::PathBuf]) -> String {
    let absolute = |path: &std::path::PathBuf| match std::path::absolute(path) {
        Ok(absolute) if path.as_os_str() != "-" => absolute.display().to_string(),
        Ok(_) | Err(_) => Source::at(path).name(),
    };
    paths.iter().map(absolute).collect::<Vec<_>>().join(", ")
}

pub(super) fn note_personal_data(loaded: &v1::LoadResponse) {
    if let Some(view) = &loaded.suggested_view {
        let columns = loaded.personal_columns.join(", ");
        note(&format!("these columns look like personal data: {columns}; to redact them, run:"));
        note(&format!("  {view}"));
    }
}

/// Replaces a pipe with a temporary file, because a load reads its input more than once. Returns
/// that file and the name of the pipe.
fn copy_if_piped(source: &mut Source) -> Result<Option<(NamedTempFile, String)>, Failure> {
    let name = source.name();
    let mut pipe: Box<dyn std::io::Read> = match &source.input {
        Input::Path(path) if !path.is_file() => {
            let opened = std::fs::File::open(path);
            let failed = |source| alluvium_ingest::Error::Open { name: name.clone(), source };
            Box::new(opened.map_err(failed)?)
        }
        Input::Stdin => Box::new(std::io::stdin()),
        Input::Path(_) | Input::Received(_) => return Ok(None),
    };
    let failed = |error| Failure::io(&format!("copy {name} to a temporary file"), &error);
    let mut copy = NamedTempFile::new().map_err(failed)?;
    std::io::copy(&mut pipe, &mut copy).map_err(failed)?;
    *source = Source::at(copy.path());
    Ok(Some((copy, name)))
}

impl Load<'_> {
    async fn run(&self) -> Result<(), Failure> {
        let LoadFiles { name, condition, .. } = self.arguments;
        let (table, is_created) = match self.find(name).await? {
            Some(table) => (self.check_flags(&table).map(|()| table)?, false),
            None => (self.create().await?, true),
        };
        let condition = if is_created { Condition::default() } else { *condition };
        let loaded = self.load(&table, condition).await;
        if is_created && loaded.as_ref().is_err_and(|failure| !failure.ambiguous) {
            self.drop_if_unchanged(&table).await;
        }
        let (written, mut rejects, rejects_table) = loaded?;
        if let Some(table) = &rejects_table {
            self.record(&mut rejects, table, written.index).await?;
        }
        note_personal_data(&written);
        let record = vec![
            ("index", json!(written.index)),
            ("rows", json!(written.rows)),
            ("files", json!(self.files.len())),
            ("rejected", json!(rejects.count)),
            ("created", json!(is_created)),
        ];
        print_record(self.settings.output, &record)
    }

    async fn find(&self, name: &str) -> Result<Option<v1::Dataset>, Failure> {
        match self.backend.dataset(name, None).await {
            Err(failure) if failure.kind == "NOT_FOUND" => Ok(None),
            found => found.map(Some),
        }
    }

    /// Refuses `--key` and `--column` where they contradict the table. Repeating the command that
    /// created it is fine.
    fn check_flags(&self, table: &v1::Dataset) -> Result<(), Failure> {
        let (schema, name, key) = (schema_of(table)?, &table.name, &self.arguments.key);
        let lowercase = |names: &[String]| names.join(", ").to_lowercase();
        if !key.is_empty() && lowercase(key) != lowercase(&schema.key_columns) {
            let own = schema.key_columns.join(", ");
            return Err(Failure::usage(format!("table {name:?} exists with the key ({own})"))
                .with_hint("--key applies only to a new table"));
        }
        for Field { name: column, data_type, .. } in &self.declared {
            let own =
                schema.fields.iter().find(|it| it.name.to_lowercase() == column.to_lowercase());
            if own.is_none_or(|own| own.data_type.to_string() != data_type.to_string()) {
                let message =
                    format!("table {name:?} exists without a {data_type} column {column:?}");
                return Err(Failure::usage(message).with_hint(
                    "--column applies only to a new table; see `alluvium dataset evolve`",
                ));
            }
        }
        Ok(())
    }

    async fn create(&self) -> Result<v1::Dataset, Failure> {
        let LoadFiles { name, key, mode, condition, .. } = self.arguments;
        if *mode == LoadMode::Upsert && key.is_empty() {
            return Err(Failure::usage("--mode upsert needs a key").with_hint("add --key COLUMNS"));
        }
        let schema = dataset::schema_of_files(&self.files, &self.declared, key, &self.options)?;
        // The table must be this command's own, because a failed load drops it.
        let expected_index = condition.expected_index.or(Some(0));
        let table = self.register(name, &schema, Condition { expected_index }).await?;
        note(&format!("created table {name}:"));
        let width = schema.fields.iter().map(|it| it.name.chars().count()).max().unwrap_or(0);
        for Field { name, data_type, .. } in &schema.fields {
            let key = if schema.key_columns.contains(name) { " (key)" } else { "" };
            note(&format!("  {name:width$}  {data_type}{key}"));
        }
        Ok(table)
    }

    async fn register(
        &self,
        name: &str,
        schema: &Schema,
        condition: Condition,
    ) -> Result<v1::Dataset, Failure> {
        let created =
            self.backend.register(&caller(self.settings, condition), name, schema, "local").await?;
        self.backend.dataset(name, Some(created.index)).await
    }

    /// Returns the write, the rejected rows and their table.
    async fn load(
        &self,
        table: &v1::Dataset,
        condition: Condition,
    ) -> Result<(v1::LoadResponse, Rejects, Option<v1::Dataset>), Failure> {
        let (schema, upsert) = (schema_of(table)?, self.arguments.mode == LoadMode::Upsert);
        if upsert && schema.key_columns.is_empty() {
            return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
        }
        let rejects_table = match &self.arguments.rejects {
            Some(name) => Some(self.rejects_table(name).await?),
            None => None,
        };
        let (files, options) = (self.files.clone(), self.options.clone());
        let files = Files { table: table.name.clone(), schema, files, options };
        let (mode, source) = (self.arguments.mode, &source_of(&self.arguments.paths));
        let how = (Write::Load { mode, source }, condition);
        let written = rows::write(&files, how, table, self.backend, self.settings);
        let (written, summary) = written.await?;
        Ok((written, summary.rejects, rejects_table))
    }

    async fn rejects_table(&self, name: &str) -> Result<v1::Dataset, Failure> {
        let wanted = rejects::schema();
        let Some(table) = self.find(name).await? else {
            return self.register(name, &wanted, Condition::default()).await;
        };
        let own = schema_of(&table)?;
        let is_there =
            |it: &&Field| own.field(&it.name).is_some_and(|own| own.data_type == it.data_type);
        match wanted.fields.iter().find(|field| !is_there(field)) {
            Some(Field { name: column, data_type, .. }) => {
                let message = format!(
                    "table {name:?} has no {data_type} column {column:?} for rejected rows"
                );
                Err(Failure::usage(message).with_hint("give --rejects the name of a new table"))
            }
            None => Ok(table),
        }
    }

    /// Appends the rejected rows of the load that committed at `index`.
    async fn record(
        &self,
        rejects: &mut Rejects,
        table: &v1::Dataset,
        index: u64,
    ) -> Result<(), Failure> {
        let Some(source) = rejects.source() else { return Ok(()) };
        let (path, name) = (source.name(), &table.name);
        note(&format!("recording {} in table {name}", counted(rejects.count, "rejected row")));
        let (schema, files) = (schema_of(table)?, vec![source.into()]);
        let files = Files { table: name.clone(), schema, files, options: Options::default() };
        let how = (Write::Plain { upsert: false }, Condition::default());
        let written = rows::write(&files, how, table, self.backend, self.settings);
        written.await.map(drop).map_err(|failure| {
            rejects.keep();
            let message = format!("the load committed at index {index}, but recording its rejected rows failed: {failure}");
            let hint = Some(format!("do not repeat the load; the rejected rows are in {path}"));
            Failure { message, hint, retryable: false, ..failure }
        })
    }

    async fn drop_if_unchanged(&self, table: &v1::Dataset) {
        let condition = Condition { expected_index: Some(table.changed_at) };
        let request = dataset_request(&caller(self.settings, condition), &table.name);
        note(&match self
            .backend
            .write(request, Calls::drop_and_purge, LakeClient::drop_and_purge)
            .await
        {
            Ok(_) => format!("dropped table {} again, because the load failed", table.name),
            Err(failure) => format!("table {} remains: {failure}", table.name),
        });
    }
}
