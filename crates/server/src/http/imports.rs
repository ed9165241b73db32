//! Handlers and JSON types of the routes under `/ingest`.

use std::collections::BTreeMap;

use alluvium_engine::import::{Address, Dialect};
use alluvium_proto::v1;
use alluvium_types::{DataType, Field, FieldId};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::dataset_types::Nothing;
use super::problem::Problem;
use super::{HandlerResult, answer};
use crate::calls::invalid;
use crate::convert::field_to;

/// What to import, and where to.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Import {
    /// The table or schema here, which is created if it does not exist.
    name: String,
    /// The URL of the database, without a password.
    from: String,
    /// The table to read. Exactly one of `table`, `query`, `schema` and `all_tables` is required.
    table: Option<String>,
    query: Option<String>,
    /// Follow all tables of this schema.
    schema: Option<String>,
    /// Follow all tables of the database.
    #[serde(default)]
    all_tables: bool,
    /// Patterns for the names of the tables that `schema` or `all_tables` leaves out.
    #[serde(default)]
    exclude: Vec<String>,
    /// The environment variable of the node that holds the password.
    password_env: Option<String>,
    /// The absolute path of the node's file that holds the password.
    password_file: Option<String>,
    /// The key of a new table. By default it is the primary key of the source.
    #[serde(default)]
    key: Vec<String>,
    /// The types of columns of a new table, where they differ from the default.
    #[serde(default)]
    columns: BTreeMap<String, String>,
    #[serde(default)]
    mode: ImportMode,
    /// Create a connector, which copies the table in the background and then applies its changes.
    #[serde(default)]
    follow: bool,
    /// Only check the request and report the columns.
    #[serde(default)]
    dry_run: bool,
}

/// What happens to the rows that the table already has.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ImportMode {
    #[default]
    Append,
    Upsert,
    Replace,
}

/// The result of an import. With `follow`, the rows are still to be copied.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Imported {
    index: u64,
    rows: u64,
    /// The position of the snapshot in the log of the source.
    position: Option<String>,
    created: bool,
    columns: Vec<ImportedColumn>,
    /// What the table does not keep of the source.
    losses: Vec<String>,
    /// The tables that the connector of a schema is about to add.
    tables: Vec<String>,
    /// The columns that look like personal data.
    personal_columns: Vec<String>,
    /// A statement that creates a view with those columns redacted.
    suggested_view: Option<String>,
}

/// A column of the source.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ImportedColumn {
    name: String,
    source_type: String,
    r#type: String,
    key: bool,
}

/// How a connector compares its tables with their sources.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VerifyConnector {
    /// Copy the key ranges that differ.
    #[serde(default)]
    repair: bool,
    /// Verify at this interval from now on, instead of once. Zero stops the schedule.
    every_ms: Option<u64>,
}

/// The result of a command on a connector.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ConnectorChanged {
    index: u64,
    /// Set if the replication slot could not be dropped.
    warning: Option<String>,
}

pub(super) async fn import_mysql(call: Call) -> HandlerResult {
    let address = call.document::<Import>()?.from.parse::<Address>();
    if address.is_ok_and(|address| address.dialect != Dialect::Mysql) {
        return Err(invalid("this route takes a mysql:// URL; use /ingest/db").into());
    }
    import(call).await
}

pub(super) async fn import(call: Call) -> HandlerResult {
    let import: Import = call.document()?;
    let column = |(name, text): (String, String)| {
        let unknown = || invalid(&format!("unknown type {text:?} for column {name:?}"));
        let data_type = DataType::from_text(&text).ok_or_else(unknown)?;
        Ok(field_to(&Field { id: FieldId(0), name, data_type, nullable: true }))
    };
    let mode = match import.mode {
        ImportMode::Append => v1::LoadMode::Append,
        ImportMode::Upsert => v1::LoadMode::Upsert,
        ImportMode::Replace => v1::LoadMode::Replace,
    };
    let request = v1::ImportRequest {
        caller: call.caller()?,
        name: import.name,
        url: import.from,
        table: import.table,
        query: import.query,
        schema: import.schema,
        all_tables: import.all_tables,
        exclude: import.exclude,
        password_env: import.password_env,
        password_file: import.password_file,
        key_columns: import.key,
        columns: import.columns.into_iter().map(column).collect::<Result<_, tonic::Status>>()?,
        mode: mode.into(),
        follow: import.follow,
        dry_run: import.dry_run,
    };
    let v1::ImportResponse { loaded, position, created, columns, losses, tables } =
        call.calls.import(request).await?;
    let v1::LoadResponse { index, rows, personal_columns, suggested_view, .. } =
        loaded.unwrap_or_default();
    let column = |v1::ImportedColumn { name, source_type, r#type, key }| ImportedColumn {
        name,
        source_type,
        r#type,
        key,
    };
    let columns = columns.into_iter().map(column).collect();
    let imported = Imported {
        index,
        rows,
        position,
        created,
        columns,
        losses,
        tables,
        personal_columns,
        suggested_view,
    };
    Ok(answer(StatusCode::OK, index, &imported))
}

pub(super) async fn resume(call: Call) -> HandlerResult {
    let index = call.calls.resume_connector(of_table(&call)?).await?.index;
    Ok(answer(StatusCode::OK, index, &ConnectorChanged { index, warning: None }))
}

pub(super) async fn verify(call: Call) -> HandlerResult {
    let VerifyConnector { repair, every_ms } = call.document()?;
    let request = v1::VerifyConnectorRequest {
        caller: call.caller()?,
        name: call.named.clone(),
        repair,
        every_ms,
    };
    let index = call.calls.verify_connector(request).await?.index;
    Ok(answer(StatusCode::OK, index, &ConnectorChanged { index, warning: None }))
}

pub(super) async fn drop_connector(call: Call) -> HandlerResult {
    let v1::DropConnectorResponse { index, warning } =
        call.calls.drop_connector(of_table(&call)?).await?;
    Ok(answer(StatusCode::OK, index, &ConnectorChanged { index, warning }))
}

fn of_table(call: &Call) -> Result<v1::DatasetRequest, Problem> {
    let Nothing {} = call.document()?;
    Ok(v1::DatasetRequest { caller: call.caller()?, name: call.named.clone() })
}
