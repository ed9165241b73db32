//! The operations under `/ingest`: imports from databases, and connectors.

use futures::FutureExt as _;

use super::method::Method;
use super::parameters::{ACTOR, SESSION};
use super::{COMMAND, Operation, json};
use crate::http::imports;

const IMPORT: Operation = Operation {
    path: "/ingest/db",
    name: "importDatabase",
    summary: "Imports a snapshot of a PostgreSQL or MySQL database, or creates a connector.",
    takes: &[json::<imports::Import>()],
    gives: &[(200, &[json::<imports::Imported>()])],
    call: |call| imports::import(call).boxed(),
    ..COMMAND
};

pub(super) static OPERATIONS: &[Operation] = &[
    IMPORT,
    Operation {
        path: "/ingest/mysql",
        name: "importMysql",
        summary: "Does the same as /ingest/db, but only for a MySQL or MariaDB URL.",
        call: |call| imports::import_mysql(call).boxed(),
        ..IMPORT
    },
    Operation {
        path: "/ingest/connectors/{name}/resume",
        name: "resumeConnector",
        summary: "Resumes the paused connector of a table or schema, which copies its source again.",
        headers: &[ACTOR, SESSION],
        gives: &[(200, &[json::<imports::ConnectorChanged>()])],
        call: |call| imports::resume(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/ingest/connectors/{name}/verify",
        name: "verifyConnector",
        summary: "Requests or schedules a comparison with the source. system.connectors has the result.",
        headers: &[ACTOR, SESSION],
        takes: &[json::<imports::VerifyConnector>()],
        gives: &[(200, &[json::<imports::ConnectorChanged>()])],
        call: |call| imports::verify(call).boxed(),
        ..COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/ingest/connectors/{name}",
        name: "dropConnector",
        summary: "Drops the connector of a table or schema. The rows stay.",
        headers: &[ACTOR, SESSION],
        gives: &[(200, &[json::<imports::ConnectorChanged>()])],
        call: |call| imports::drop_connector(call).boxed(),
        ..COMMAND
    },
];
