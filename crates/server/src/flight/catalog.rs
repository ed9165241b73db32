//! Flight SQL metadata: catalogs, schemas, tables with their columns, and the server.
//!
//! It shows only what SQL shows, and lists all tables at one index.

use alluvium_engine::{Caller, Error, Fragment, Isolation, Node, SqlOptions, Statement, compose};
use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use arrow_flight::error::FlightError;
use arrow_flight::sql::metadata::{SqlInfoData, SqlInfoDataBuilder};
use arrow_flight::sql::{
    CommandGetCatalogs, CommandGetDbSchemas, CommandGetTableTypes, CommandGetTables, SqlInfo,
};

/// The one catalog.
pub(super) const CATALOG: &str = "alluvium";
/// The schema of all user tables.
pub(super) const PUBLIC: &str = "public";
const SCHEMAS: [&str; 3] = ["information_schema", PUBLIC, "system"];
const TABLE_TYPES: [&str; 2] = ["BASE TABLE", "VIEW"];
const TABLES: &str = "SELECT table_schema, table_name, table_type FROM information_schema.tables \
                      WHERE table_schema IN ('public', 'system') ORDER BY 1, 2";

/// A table with its columns.
pub(super) struct Table {
    schema: String,
    name: String,
    kind: String,
    columns: SchemaRef,
}

pub(super) fn catalogs(query: CommandGetCatalogs) -> Result<RecordBatch, FlightError> {
    let mut catalogs = query.into_builder();
    catalogs.append(CATALOG);
    catalogs.build()
}

pub(super) fn schemas(query: CommandGetDbSchemas) -> Result<RecordBatch, FlightError> {
    let mut schemas = query.into_builder();
    SCHEMAS.iter().for_each(|schema| schemas.append(CATALOG, schema));
    schemas.build()
}

pub(super) fn table_types(query: CommandGetTableTypes) -> Result<RecordBatch, FlightError> {
    let mut types = query.into_builder();
    TABLE_TYPES.iter().for_each(|kind| types.append(kind));
    types.build()
}

/// Returns all tables.
pub(super) async fn tables(node: &Node) -> Result<Vec<Table>, Error> {
    // It holds everything at one index while the columns are looked up.
    let mut catalog = node.begin(Caller::named("catalog"), Isolation::Snapshot).await?;
    let listed = catalog.sql(TABLES, SqlOptions::default()).await?.collect().await?;
    let mut tables = Vec::new();
    for batch in &listed {
        let text = |column: usize, row: usize| {
            batch.column(column).as_string::<i32>().value(row).to_owned()
        };
        for row in 0..batch.num_rows() {
            let (schema, name, kind) = (text(0, row), text(1, row), text(2, row));
            let parts = [Fragment::name(&schema), Fragment::name(&name)];
            let query = Statement::from(compose("SELECT * FROM {}.{}", parts));
            let columns = catalog.describe_prepared(&query).await?.columns;
            let columns = columns.unwrap_or_else(|| Schema::empty().into());
            tables.push(Table { schema, name, kind, columns });
        }
    }
    Ok(tables)
}

/// Returns those that a client asked for.
pub(super) fn listed(
    query: CommandGetTables,
    tables: &[Table],
) -> Result<RecordBatch, FlightError> {
    let mut found = query.into_builder();
    for Table { schema, name, kind, columns } in tables {
        found.append(CATALOG, schema, name, kind, columns)?;
    }
    found.build()
}

/// Returns what the server says of itself.
pub(super) fn server() -> SqlInfoData {
    let mut info = SqlInfoDataBuilder::new();
    info.append(SqlInfo::FlightSqlServerName, "Alluvium");
    info.append(SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION"));
    info.append(SqlInfo::FlightSqlServerArrowVersion, "1.3");
    info.append(SqlInfo::FlightSqlServerReadOnly, false);
    info.append(SqlInfo::FlightSqlServerSql, true);
    info.append(SqlInfo::FlightSqlServerSubstrait, false);
    // None, as the protocol numbers them.
    info.append(SqlInfo::FlightSqlServerTransaction, 0_i32);
    info.append(SqlInfo::FlightSqlServerCancel, true);
    info.append(SqlInfo::FlightSqlServerBulkIngestion, true);
    info.append(SqlInfo::FlightSqlServerIngestTransactionsSupported, false);
    info.build().expect("these values have a place")
}
