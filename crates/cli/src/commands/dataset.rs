//! `alluvium dataset`: register, list, show, evolve, lance, drop.

use std::io::{self, IsTerminal};

use alluvium_ingest::{DataFile, Options, Source};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{caller_to, change_to, fields_from};
use alluvium_types::{Field, Schema, SchemaChange};
use serde_json::{Value, json};

use super::{caller, preview};
use crate::args::{Condition, Dataset, DropDataset, Evolve, Lance, Register, Switch};
use crate::backend::{Backend, dataset_request, register_request};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Format, Record, print_record, print_records};
use crate::terminal::{counted, note, typed};
use crate::type_text;

pub(super) async fn run(
    command: &Dataset,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    match command {
        Dataset::Register(arguments) => register(arguments, backend, settings).await,
        Dataset::List(as_of) => list(as_of.as_of, backend, settings.output).await,
        Dataset::Show(show) => {
            let found = backend.dataset(&show.name, show.as_of.as_of).await?;
            print_dataset(settings.output, &found)
        }
        Dataset::Evolve(arguments) => evolve(arguments, backend, settings).await,
        Dataset::Lance(arguments) => set_lance(arguments, backend, settings).await,
        Dataset::Drop(arguments) => drop_dataset(arguments, backend, settings).await,
    }
}

async fn register(
    arguments: &Register,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let columns = arguments.column.iter().map(|text| type_text::column(text));
    let columns: Vec<Field> = columns.collect::<Result<_, _>>()?;
    let schema = match &arguments.schema_from {
        Some(path) => {
            let source = Source { format: arguments.reading.format(), ..Source::at(path) };
            schema_of_files(
                &[source.into()],
                &columns,
                &arguments.key,
                &arguments.reading.options(),
            )?
        }
        None => typed_schema(columns, &arguments.key)?,
    };
    let caller = caller(settings, arguments.condition);
    let Register { name, files_in, lance, .. } = arguments;
    let response = if *lance {
        let table = Some(register_request(&caller, name, &schema, files_in));
        let request = v1::RegisterWithRequest { table, lance: true };
        backend.write(request, Calls::register_with, LakeClient::register_with).await?
    } else {
        backend.register(&caller, name, &schema, files_in).await?
    };
    let record = vec![
        ("name", json!(arguments.name)),
        ("dataset_id", json!(response.dataset_id)),
        ("incarnation", json!(response.incarnation)),
        ("schema_version", json!(response.schema_version)),
        ("existing", json!(response.existing)),
        ("index", json!(response.index)),
    ];
    print_record(settings.output, &record)
}

/// Infers the schema of files, and reports the key columns that become NOT NULL.
pub(super) fn schema_of_files(
    files: &[DataFile],
    declared: &[Field],
    key: &[String],
    options: &Options,
) -> Result<Schema, Failure> {
    if !declared.is_empty() {
        typed_schema(declared.to_vec(), &[])?;
    }
    let inferred = alluvium_ingest::infer_table(files, key, declared, options)?;
    let name = if let [file] = files { file.source.name() } else { "the files".to_owned() };
    for column in &inferred.tightened {
        note(&format!(
            "key column {column:?} is nullable in {name} but has no NULLs; it becomes NOT NULL"
        ));
    }
    Ok(inferred.schema)
}

/// Returns the schema of columns as they were typed. A key column may not be NULL, said or not.
fn typed_schema(mut fields: Vec<Field>, key: &[String]) -> Result<Schema, Failure> {
    for field in fields.iter_mut().filter(|field| key.contains(&field.name)) {
        field.nullable = false;
    }
    let schema = Schema { fields, key_columns: key.to_vec() };
    schema.validate()?;
    Ok(schema)
}

const LIST_FIELDS: [&str; 10] = [
    "name",
    "schema_version",
    "files",
    "file_rows",
    "file_bytes",
    "deltas",
    "delta_rows",
    "tombstones",
    "changed_at",
    "floor",
];

pub(super) async fn list(
    as_of: Option<u64>,
    backend: &Backend,
    format: Format,
) -> Result<(), Failure> {
    let request = v1::ListDatasetsRequest { as_of };
    let listed = backend.read(request, Calls::list_datasets, LakeClient::list_datasets).await?;
    let datasets = listed.datasets;
    match format {
        Format::Table | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => {
            let records: Vec<Record> = datasets.iter().map(row).collect();
            print_records(format, &LIST_FIELDS, &records)
        }
        Format::Json | Format::Jsonl => {
            let records = datasets.iter().map(whole).collect::<Result<Vec<_>, _>>()?;
            print_records(format, &LIST_FIELDS, &records)
        }
    }
}

fn row(dataset: &v1::Dataset) -> Record {
    vec![
        ("name", json!(dataset.name)),
        ("schema_version", json!(dataset.schema_version)),
        ("files", json!(dataset.files)),
        ("file_rows", json!(dataset.file_rows)),
        ("file_bytes", json!(dataset.file_bytes)),
        ("deltas", json!(dataset.deltas)),
        ("delta_rows", json!(dataset.delta_rows)),
        ("tombstones", json!(dataset.tombstones)),
        ("changed_at", json!(dataset.changed_at)),
        ("floor", json!(dataset.floor)),
    ]
}

fn whole(dataset: &v1::Dataset) -> Result<Record, Failure> {
    let fields = fields_from(dataset.columns.clone())?;
    let mut record = row(dataset);
    record.extend([
        ("dataset_id", json!(dataset.dataset_id)),
        ("incarnation", json!(dataset.incarnation)),
        ("columns", Value::Array(fields.iter().map(column_json).collect())),
        ("key_columns", json!(dataset.key_columns)),
        ("bucket", json!(dataset.bucket)),
        ("index", json!(dataset.index)),
    ]);
    record.extend(lance_fields(dataset));
    Ok(record)
}

fn lance_fields(dataset: &v1::Dataset) -> Record {
    vec![
        ("lance", json!(dataset.lance)),
        ("lance_location", json!(dataset.lance_location)),
        ("lance_index", json!(dataset.lance_index)),
    ]
}

fn column_json(field: &Field) -> Value {
    json!({
        "name": field.name,
        "type": field.data_type.to_string(),
        "nullable": field.nullable,
        "id": field.id.0,
    })
}

/// Prints a dataset; in a table its columns follow below it.
pub(super) fn print_dataset(format: Format, dataset: &v1::Dataset) -> Result<(), Failure> {
    match format {
        Format::Json | Format::Jsonl => print_record(format, &whole(dataset)?),
        Format::Table | Format::Csv | Format::SpreadsheetCsv | Format::Arrow => {
            if format == Format::Table {
                let mut record = row(dataset);
                record.push(("bucket", json!(dataset.bucket)));
                record.extend(lance_fields(dataset).into_iter().filter(|_| dataset.lance));
                print_record(format, &record)?;
            }
            let fields = fields_from(dataset.columns.clone())?;
            let key = &dataset.key_columns;
            let position = |name: &String| key.iter().position(|k| k == name).map(|at| at + 1);
            let column = |field: &Field| -> Record {
                vec![
                    ("column", json!(field.name)),
                    ("type", json!(field.data_type.to_string())),
                    ("nullable", json!(field.nullable)),
                    ("key", json!(position(&field.name))),
                ]
            };
            let records: Vec<Record> = fields.iter().map(column).collect();
            print_records(format, &["column", "type", "nullable", "key"], &records)
        }
    }
}

async fn evolve(arguments: &Evolve, backend: &Backend, settings: &Settings) -> Result<(), Failure> {
    let changes = changes(arguments)?;
    if changes.is_empty() {
        return Err(Failure::usage("no schema change specified")
            .with_hint("use --add, --widen, --rename or --drop"));
    }
    let request = v1::EvolveRequest {
        caller: Some(caller_to(&caller(settings, arguments.condition))),
        name: arguments.name.clone(),
        changes: changes.iter().map(change_to).collect(),
    };
    let response = backend.write(request, Calls::evolve, LakeClient::evolve).await?;
    let record = vec![("index", json!(response.index)), ("changes", json!(response.count))];
    print_record(settings.output, &record)
}

fn changes(arguments: &Evolve) -> Result<Vec<SchemaChange>, Failure> {
    let mut changes = Vec::new();
    for text in &arguments.add {
        changes.push(SchemaChange::Add(type_text::column(text)?));
    }
    for text in &arguments.widen {
        let Field { name, data_type, .. } = type_text::column(text)?;
        changes.push(SchemaChange::Widen { column: name, to: data_type });
    }
    for text in &arguments.rename {
        let (column, to) = text.split_once(':').ok_or_else(|| {
            Failure::usage(format!("invalid --rename value {text:?}")).with_hint("use OLD:NEW")
        })?;
        changes.push(SchemaChange::Rename { column: column.to_owned(), to: to.to_owned() });
    }
    changes
        .extend(arguments.drop.iter().map(|column| SchemaChange::Drop { column: column.clone() }));
    Ok(changes)
}

async fn set_lance(
    arguments: &Lance,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let caller = Some(caller_to(&caller(settings, arguments.condition)));
    let lance = arguments.state == Switch::On;
    let request = v1::SetLanceRequest { caller, name: arguments.name.clone(), lance };
    let response = backend.write(request, Calls::set_lance, LakeClient::set_lance).await?;
    print_record(settings.output, &vec![("index", json!(response.index)), ("lance", json!(lance))])
}

async fn drop_dataset(
    arguments: &DropDataset,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let found = backend.dataset(&arguments.name, None).await?;
    preview::check_condition(arguments.condition, &found)?;
    if arguments.dry_run {
        return print_dataset(settings.output, &found);
    }
    if !arguments.yes {
        confirm(&found, arguments.purge)?;
    }
    // The name may have been dropped and made anew since it was shown: then nothing happens.
    let condition = Condition { expected_index: Some(found.changed_at) };
    let request = dataset_request(&caller(settings, condition), &arguments.name);
    let response = match arguments.purge {
        true => backend.write(request, Calls::drop_and_purge, LakeClient::drop_and_purge).await?,
        false => backend.write(request, Calls::drop, LakeClient::drop).await?,
    };
    print_record(settings.output, &vec![("index", json!(response.index))])
}

fn confirm(dataset: &v1::Dataset, is_purge: bool) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("dropping a table needs confirmation")
            .with_hint("use --yes to confirm, or --dry-run to see what would be deleted"));
    }
    let rows = counted(dataset.file_rows + dataset.delta_rows, "row");
    let files = counted(dataset.files, "file");
    let when = if is_purge { "at once" } else { "when the grace period for UNDROP ends" };
    let effect = format!("This deletes {rows} in {files} and all history, {when}.");
    match typed(&effect, "the table name", &dataset.name)? {
        true => Ok(()),
        false => Err(Failure::usage("the table name does not match; nothing was dropped")),
    }
}
