//! `alluvium load`: creates a table from files if it is missing, and loads them atomically.

use std::sync::atomic::{AtomicBool, Ordering};

use alluvium_ingest::Options;
use alluvium_proto::v1;
use alluvium_server::convert::field_to;
use alluvium_types::{ErrorKind, Field, Rejection, Schema};
use serde_json::json;

use super::dialect::{Run, open_or_create};
use super::rows::{self, Write, schema_of};
use super::{close, dataset};
use crate::args::{Condition, LoadFiles, LoadMode};
use crate::backend::{Backend, ReadPoint};
use crate::config::{Place, Settings};
use crate::failure::{FILE, Failure, UNIMPLEMENTED};
use crate::output::print_record;
use crate::terminal::{counted, note};
use crate::type_text;
use files::{Files, WIDENED};
use inputs::Inputs;

mod drift;
pub(super) mod files;
mod inputs;
mod rejects;
mod stepwise;

/// A load and where it runs.
struct Load<'a> {
    arguments: &'a LoadFiles,
    inputs: Inputs,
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
    let inputs = Box::pin(Inputs::gather(arguments)).await?;
    let mut options = arguments.reading.options();
    (options.keys_in_file_order, options.rejects_rows) = (true, arguments.rejects.is_some());
    if let Place::Directory(directory) = &settings.place
        && !directory.exists()
    {
        note(&format!("creating the data directory {}", directory.display()));
    }
    let settings =
        &rows::with_time_to_load(inputs.files.iter().map(files::size_of).sum(), settings);
    let backend = open_or_create(settings, arguments.first, Run::Real).await?;
    let load = Load {
        arguments,
        inputs,
        declared,
        options,
        backend: &backend,
        settings,
        is_creating: false.into(),
    };
    let done = Box::pin(load.run()).await.map_err(|failure| load.inputs.explain(failure));
    close(backend, done).await
}

/// Describes a table that the load is to create.
fn new_table(name: &str, schema: &Schema) -> v1::Dataset {
    let (columns, key_columns) =
        (schema.fields.iter().map(field_to).collect(), schema.key_columns.clone());
    v1::Dataset { name: name.to_owned(), columns, key_columns, ..v1::Dataset::default() }
}

pub(super) fn note_personal_data(loaded: &v1::LoadResponse) {
    if let Some(view) = &loaded.suggested_view {
        let columns = loaded.personal_columns.join(", ");
        note(&format!("these columns look like personal data: {columns}; to redact them, run:"));
        note(&format!("  {view}"));
    }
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
        let ((written, rejected), is_created) = match self.find(name).await? {
            Some(table) => {
                self.check_flags(&table)?;
                (self.load(&table, &self.options, *condition).await?, false)
            }
            None => (Box::pin(self.create()).await?, true),
        };
        if let Some(table) = self.arguments.rejects.as_ref().filter(|_| 0 < rejected) {
            note(&format!("recorded {} in table {table}", counted(rejected, "rejected row")));
        }
        note_personal_data(&written);
        let record = vec![
            ("index", json!(written.index)),
            ("rows", json!(written.rows)),
            ("files", json!(self.inputs.files.len())),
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

    /// Loads a new table with the types of the first rows. If later rows need others, it starts again
    /// with those of all rows.
    async fn create(&self) -> Result<(v1::LoadResponse, u64), Failure> {
        let LoadFiles { key, mode, condition, .. } = self.arguments;
        if *mode == LoadMode::Upsert && key.is_empty() {
            return Err(Failure::usage("--mode upsert needs a key").with_hint("add --key COLUMNS"));
        }
        let condition = Condition { expected_index: condition.expected_index.or(Some(0)) };
        let infer =
            |options| dataset::schema_of_files(&self.inputs.files, &self.declared, key, options);
        let mut sampling = self.options.clone();
        sampling.sample_types_except = Some(self.declared.clone());
        let Ok(sampled) = infer(&sampling) else {
            return self
                .load(&self.announce(&infer(&self.options)?), &self.options, condition)
                .await;
        };
        let mut table = self.announce(&sampled);
        let failure = match self.load(&table, &sampling, condition).await {
            Err(failure) if [FILE, WIDENED, UNIMPLEMENTED].contains(&failure.kind) => failure,
            done => return done,
        };
        let schema = infer(&self.options)?;
        if schema != sampled {
            note("later rows need other types; starting again (--column avoids this)");
            table = self.announce(&schema);
        } else if failure.kind == FILE {
            return Err(failure);
        }
        self.load(&table, &self.options, condition).await
    }

    /// Prints the columns of the new table, and returns its description.
    fn announce(&self, schema: &Schema) -> v1::Dataset {
        let name = &self.arguments.name;
        note(&format!("creating table {name}:"));
        let width = schema.fields.iter().map(|it| it.name.chars().count()).max().unwrap_or(0);
        for Field { name, data_type, .. } in &schema.fields {
            let key = if schema.key_columns.contains(name) { " (key)" } else { "" };
            note(&format!("  {name:width$}  {data_type}{key}"));
        }
        new_table(name, schema)
    }

    /// Also returns the number of rejected rows.
    async fn load(
        &self,
        table: &v1::Dataset,
        options: &Options,
        condition: Condition,
    ) -> Result<(v1::LoadResponse, u64), Failure> {
        let (mut schema, upsert) = (schema_of(table)?, self.arguments.mode == LoadMode::Upsert);
        if upsert && schema.key_columns.is_empty() {
            return Err(alluvium_engine::Error::Rejected(Rejection::Keyless).into());
        }
        let (files, mut options) = (self.inputs.files.clone(), options.clone());
        options.defaulted.clone_from(&table.defaulted_columns);
        // The server checks the formats too, but fails the whole load.
        for (field, name) in schema.fields.iter_mut().zip(&table.column_formats) {
            if let Some(format) =
                alluvium_types::TextFormat::named(name).filter(|_| options.rejects_rows)
            {
                field.data_type = alluvium_types::DataType::Formatted(format);
            }
        }
        let sends_origins = options.rejects_rows && table.checks_rows;
        let files = Files { table: table.name.clone(), schema, files, options, sends_origins };
        let (mode, source) = (self.arguments.mode, &self.inputs.sources.join(", "));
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
                // A table that is created in a step of its own needs its final types.
                Err(failure)
                    if failure.kind == UNIMPLEMENTED
                        && files.options.sample_types_except.is_none() =>
                {
                    Box::pin(self.load_stepwise(&files, table, rejects, condition)).await?
                }
                written => {
                    self.is_creating.store(!created.is_empty(), Ordering::Relaxed);
                    written?
                }
            };
        for table in created {
            self.warn_of_dot(&table.name).await;
        }
        let rejected = written.rejected + summary.get().map_or(0, |it| it.rejects.count);
        Ok((written, rejected))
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
