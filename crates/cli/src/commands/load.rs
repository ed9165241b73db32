//! `alluvium load`: creates a table from files if it is missing, and loads them atomically.

use std::sync::atomic::{AtomicBool, Ordering};

use alluvium_ingest::{DataFile, Input, Options, Source};
use alluvium_proto::v1;
use alluvium_server::convert::field_to;
use alluvium_types::{ErrorKind, Field, Rejection, Schema};
use serde_json::json;
use tempfile::NamedTempFile;

use super::rows::{self, Write, schema_of};
use super::{close, dataset};
use crate::args::{Condition, LoadFiles, LoadMode};
use crate::backend::{Backend, Missing, ReadPoint};
use crate::config::{Place, Settings};
use crate::failure::{Failure, UNIMPLEMENTED};
use crate::output::print_record;
use crate::terminal::{counted, note};
use crate::type_text;
use files::Files;

mod drift;
pub(super) mod files;
mod rejects;
mod stepwise;

/// A load and where it runs.
struct Load<'a> {
    arguments: &'a LoadFiles,
    files: Vec<DataFile>,
    declared: Vec<Field>,
    options: Options,
    backend: &'a Backend,
    settings: &'a Settings,
    /// Whether its commit creates a table, which a concurrent load may do first.
    is_creating: AtomicBool,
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
    let load = Load {
        arguments,
        files,
        declared,
        options,
        backend: &backend,
        settings,
        is_creating: false.into(),
    };
    let done = Box::pin(load.run()).await.map_err(|mut failure| {
        for (copy, name) in &copies {
            failure.message = failure.message.replace(&copy.path().display().to_string(), name);
        }
        failure
    });
    close(backend, done).await
}

/// Describes a table that the load is to create.
fn new_table(name: &str, schema: &Schema) -> v1::Dataset {
    let (columns, key_columns) =
        (schema.fields.iter().map(field_to).collect(), schema.key_columns.clone());
    v1::Dataset { name: name.to_owned(), columns, key_columns, ..v1::Dataset::default() }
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
        match Box::pin(self.attempt()).await {
            Err(failure)
                if failure.kind == ErrorKind::Precondition.name()
                    && self.is_creating.load(Ordering::Relaxed) =>
            {
                Box::pin(self.attempt()).await
            }
            done => done,
        }
    }

    async fn attempt(&self) -> Result<(), Failure> {
        let LoadFiles { name, condition, .. } = self.arguments;
        let (table, is_created) = match self.find(name).await? {
            Some(table) => (self.check_flags(&table).map(|()| table)?, false),
            None => (self.infer()?, true),
        };
        let expected_index = condition.expected_index.or(is_created.then_some(0));
        let (written, rejected) = self.load(&table, Condition { expected_index }).await?;
        if let Some(table) = self.arguments.rejects.as_ref().filter(|_| 0 < rejected) {
            note(&format!("recorded {} in table {table}", counted(rejected, "rejected row")));
        }
        note_personal_data(&written);
        let record = vec![
            ("index", json!(written.index)),
            ("rows", json!(written.rows)),
            ("files", json!(self.files.len())),
            ("rejected", json!(rejected)),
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

    fn infer(&self) -> Result<v1::Dataset, Failure> {
        let LoadFiles { name, key, mode, .. } = self.arguments;
        if *mode == LoadMode::Upsert && key.is_empty() {
            return Err(Failure::usage("--mode upsert needs a key").with_hint("add --key COLUMNS"));
        }
        let schema = dataset::schema_of_files(&self.files, &self.declared, key, &self.options)?;
        note(&format!("creating table {name}:"));
        let width = schema.fields.iter().map(|it| it.name.chars().count()).max().unwrap_or(0);
        for Field { name, data_type, .. } in &schema.fields {
            let key = if schema.key_columns.contains(name) { " (key)" } else { "" };
            note(&format!("  {name:width$}  {data_type}{key}"));
        }
        Ok(new_table(name, &schema))
    }

    /// Also returns the number of rejected rows.
    async fn load(
        &self,
        table: &v1::Dataset,
        condition: Condition,
    ) -> Result<(v1::LoadResponse, u64), Failure> {
        let (schema, upsert) = (schema_of(table)?, self.arguments.mode == LoadMode::Upsert);
        if upsert && schema.key_columns.is_empty() {
            return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
        }
        let (files, options) = (self.files.clone(), self.options.clone());
        let files = Files { table: table.name.clone(), schema, files, options };
        let (mode, source) = (self.arguments.mode, &source_of(&self.arguments.paths));
        let rejects = match &self.arguments.rejects {
            Some(name) => Some(self.rejects_table(name).await?),
            None => None,
        };
        let rejects = rejects.as_ref();
        let created =
            Vec::from_iter(rejects.into_iter().chain([table]).filter(|it| it.changed_at == 0));
        let how = (Write::Load { mode, source, table, rejects }, condition);
        let (written, summary) =
            match Box::pin(rows::write(&files, how, table, self.backend, self.settings)).await {
                Err(failure) if failure.kind == UNIMPLEMENTED => {
                    Box::pin(self.load_stepwise(&files, (table, rejects), condition)).await?
                }
                written => {
                    self.is_creating.store(!created.is_empty(), Ordering::Relaxed);
                    written?
                }
            };
        for table in created {
            self.warn_of_dot(&table.name).await;
        }
        Ok((written, summary.get().map_or(0, |it| it.rejects.count)))
    }

    /// Warns if the dot in the name of a new table does not follow a schema.
    async fn warn_of_dot(&self, name: &str) {
        let Some((schema, table)) = name.split_once('.') else { return };
        let query = format!("SELECT 1 FROM {schema:?}.{table:?} LIMIT 0");
        let found = self.backend.sql(&query, ReadPoint { as_of: None, is_local: false }).await;
        if ["public", "main"].contains(&schema) || found.is_err_and(|it| it.kind == "NOT_FOUND") {
            note(&format!(
                "warning: the dot is part of the new table's name; in SQL it is public.{name:?}"
            ));
        }
    }

    async fn rejects_table(&self, name: &str) -> Result<v1::Dataset, Failure> {
        let wanted = rejects::schema();
        let Some(table) = self.find(name).await? else {
            return Ok(new_table(name, &wanted));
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
}
