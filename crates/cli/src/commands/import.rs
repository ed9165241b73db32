//! `alluvium import`.

use std::collections::BTreeSet;

use alluvium_engine::import::{Address, Dialect};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{caller_to, field_to};
use alluvium_server::limits::DEADLINE_MAX;
use serde_json::json;

use super::connector::{TableState, await_tables, texts};
use super::dialect::{Run, open_or_create};
use super::load::note_personal_data;
use super::rows::quoted;
use super::{caller, close};
use crate::args::Import;
use crate::backend::Backend;
use crate::config::{Place, Settings};
use crate::failure::Failure;
use crate::output::{print_record, print_records};
use crate::terminal::{Loading, counted, note, rate};
use crate::type_text;

/// The polls for a missing table after which `--follow` checks that the source still has it.
const POLLS_PER_PLAN: u32 = 50;

pub(super) async fn run(arguments: &Import, settings: &Settings) -> Result<(), Failure> {
    let request = request_of(arguments, settings)?;
    let is_remote = matches!(settings.place, Place::Server(_));
    let statement_timeout = settings.statement_timeout.or(is_remote.then_some(DEADLINE_MAX));
    let settings = &Settings { statement_timeout, ..settings.clone() };
    let run = if arguments.dry_run { Run::Dry } else { Run::Real };
    let backend = open_or_create(settings, arguments.first, run).await?;
    let done = Box::pin(import(request, &backend, settings)).await;
    close(backend, done).await
}

fn request_of(arguments: &Import, settings: &Settings) -> Result<v1::ImportRequest, Failure> {
    // Here too, so that a URL with a password is never sent.
    let address: Address = arguments.from.parse().map_err(alluvium_engine::Error::from)?;
    let usual = if address.dialect == Dialect::Mysql { "MYSQL_PWD" } else { "PGPASSWORD" };
    let is_here = !matches!(settings.place, Place::Server(_));
    let has_usual =
        is_here && arguments.password_file.is_none() && std::env::var_os(usual).is_some();
    let path = |path: &std::path::PathBuf| {
        let absolute = std::path::absolute(path).ok().filter(|_| is_here);
        absolute.as_ref().unwrap_or(path).display().to_string()
    };
    let columns =
        arguments.column.iter().map(|text| type_text::column(text).map(|it| field_to(&it)));
    Ok(v1::ImportRequest {
        caller: Some(caller_to(&caller(settings, arguments.condition))),
        name: arguments.name.clone(),
        url: arguments.from.clone(),
        table: arguments.table.clone(),
        query: arguments.query.clone(),
        schema: arguments.schema.clone(),
        all_tables: arguments.all_tables,
        exclude: arguments.exclude.clone(),
        password_env: arguments
            .password_env
            .clone()
            .or_else(|| has_usual.then(|| usual.to_owned())),
        password_file: arguments.password_file.as_ref().map(path),
        key_columns: arguments.key.clone(),
        columns: columns.collect::<Result<_, _>>()?,
        mode: arguments.mode.number(),
        follow: arguments.follow,
        dry_run: arguments.dry_run,
    })
}

async fn import(
    request: v1::ImportRequest,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let dry_run = v1::ImportRequest { dry_run: true, ..request.clone() };
    let plan = backend.read(dry_run.clone(), Calls::import, LakeClient::import).await?;
    let (name, follows) = (request.name.clone(), request.follow);
    let is_schema = request.schema.is_some() || request.all_tables;
    let tables = if is_schema { plan.tables } else { vec![name.clone()] };
    if is_schema && !request.dry_run {
        note(&format!("copying {} into schema {name}", counted(tables.len() as u64, "table")));
    } else if plan.created && !request.dry_run {
        note_columns(&name, &plan.columns);
    }
    plan.losses.iter().for_each(|loss| note(&format!("lossy: {loss}")));
    if request.dry_run {
        let fields = ["column", "source_type", "type", "key"];
        let record = |it: &v1::ImportedColumn| {
            fields
                .into_iter()
                .zip([json!(it.name), json!(it.source_type), json!(it.r#type), json!(it.key)])
                .collect()
        };
        return print_records(
            settings.output,
            &fields,
            &plan.columns.iter().map(record).collect::<Vec<_>>(),
        );
    }
    let loading = Loading::start();
    let imported = async {
        let mut imported = backend.write(request, Calls::import, LakeClient::import).await?;
        if follows {
            let connector = if is_schema { format!("{name}.*") } else { name.clone() };
            await_copy(&connector, tables, &dry_run, &mut imported, backend).await?;
        }
        Ok::<_, Failure>(imported)
    };
    let (imported, seconds) = (imported.await, loading.finish());
    let v1::ImportResponse { loaded, position, created, .. } = imported?;
    let loaded = loaded.unwrap_or_default();
    note(&format!(
        "{} in {seconds:.2} s ({})",
        counted(loaded.rows, "row"),
        rate(loaded.rows, seconds)
    ));
    note_personal_data(&loaded);
    match (follows, backend) {
        (true, Backend::Embedded(_)) => {
            note("changes are applied while `alluvium serve` runs on this data directory")
        }
        (true, Backend::Remote(_)) => {
            note("the cluster now follows the source; see `alluvium connector list`")
        }
        (false, _) => {}
    }
    let record = vec![
        ("index", json!(loaded.index)),
        ("rows", json!(loaded.rows)),
        ("position", json!(position)),
        ("created", json!(created)),
    ];
    print_record(settings.output, &record)
}

fn note_columns(table: &str, columns: &[v1::ImportedColumn]) {
    note(&format!("creating table {table}:"));
    let width = |of: fn(&v1::ImportedColumn) -> &str| {
        columns.iter().map(|it| of(it).chars().count()).max().unwrap_or(0)
    };
    let (names, types) = (width(|it| &it.name), width(|it| &it.r#type));
    for v1::ImportedColumn { name, source_type, r#type: own, key } in columns {
        let key = if *key { " (key)" } else { "" };
        note(&format!("  {name:names$}  {own:types$}  from {source_type}{key}"));
    }
}

/// Waits until a new connector has copied its tables, and completes the result with those copies.
async fn await_copy(
    name: &str,
    mut tables: Vec<String>,
    dry_run: &v1::ImportRequest,
    imported: &mut v1::ImportResponse,
    backend: &Backend,
) -> Result<(), Failure> {
    let has = |all: &[TableState], table: &String| all.iter().any(|it| it.name == *table);
    let states = loop {
        let mut polls = 0..POLLS_PER_PLAN;
        let states = await_tables(backend, name, |all| {
            let is_copied =
                all.iter().all(|it| it.state != "copying" || !tables.contains(&it.name));
            is_copied && (tables.iter().all(|it| has(all, it)) || polls.next().is_none())
        })
        .await?;
        if tables.iter().all(|it| has(&states, it)) {
            break states;
        }
        // The source may have dropped a table before the connector found it.
        let planned =
            backend.read(dry_run.clone(), Calls::import, LakeClient::import).await?.tables;
        let states = await_tables(backend, name, |_| true).await?;
        tables.retain(|it| planned.contains(it) || has(&states, it));
    };
    if let Some(TableState { name, pause, .. }) =
        states.iter().find(|it| it.state == "paused" && tables.contains(&it.name))
    {
        let hint = format!(
            "remove the cause and run `alluvium connector resume {name}`, or drop the connector"
        );
        return Err(Failure::check(format!("the connector of table {name} has paused: {pause}"))
            .with_hint(&hint));
    }
    let loaded = imported.loaded.get_or_insert_default();
    let copies =
        format!("system.lineage WHERE kind = 'import' AND {} < index ORDER BY index", loaded.index);
    let mut uncounted = BTreeSet::from_iter(&tables);
    for [table, index, rows, position] in
        texts(backend, ["dataset", "index", "rows", "position"], &copies).await?
    {
        if uncounted.remove(&table) {
            (loaded.index, imported.position) = (index.parse().unwrap_or(0), Some(position));
            loaded.rows += rows.parse().unwrap_or(0);
        }
    }
    let personal = format!("system.personal_data WHERE dataset = {}", quoted(name, '\''));
    for [column, view] in texts(backend, ["column_name", "suggested_view"], &personal).await? {
        loaded.personal_columns.push(column);
        loaded.suggested_view = Some(view);
    }
    Ok(())
}
