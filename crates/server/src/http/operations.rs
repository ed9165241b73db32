//! The table of HTTP operations, from which the routes and the OpenAPI document are built.

use futures::FutureExt;
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::Schema;

use super::call::Call;
use super::{
    HandlerFuture, access, catalog, cluster, dataset_types, monitoring, monitoring_types, query,
    query_types, storage, user_types,
};
use crate::formats::Format;

mod buckets;
mod history;
mod imports;
mod method;
mod parameters;
mod vectors;

use method::Method;
pub(super) use parameters::ALWAYS;
use parameters::{
    ACTOR, AS_OF, DATE_ORDER, DECIMAL, ENCODING, FROM, HEADER_ROWS, IF_MATCH, IF_NONE_MATCH,
    KEEP_EMPTY_ROWS, LIMIT, NULL, SEPARATOR, SESSION, SHEET, SKIP_FOOTER, SKIP_ROWS, UPSERT,
};

/// One operation.
pub(super) struct Operation {
    pub(super) method: Method,
    pub(super) path: &'static str,
    /// Its name in clients that are made from the description.
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    /// The headers that it reads, beside those that every call has.
    pub(super) headers: &'static [Parameter],
    pub(super) parameters: &'static [Parameter],
    pub(super) takes: &'static [Content],
    /// Whether no body is as good as one without fields.
    pub(super) is_body_optional: bool,
    /// Whether a body may be larger than what a call can take at once.
    pub(super) is_endless: bool,
    /// Its answers that are no refusal.
    pub(super) gives: &'static [(u16, &'static [Content])],
    pub(super) call: fn(Call) -> HandlerFuture,
}

/// A parameter of an address, or a header.
#[derive(Clone, Copy)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) kind: &'static str,
    pub(super) about: &'static str,
}

/// A body of one media type.
pub(super) struct Content {
    pub(super) media_type: &'static str,
    /// The document, where it is one of ours.
    pub(super) shape: Option<JsonSchema>,
}

/// A JSON document, by its name and its schemas.
#[derive(Clone, Copy)]
pub(super) struct JsonSchema {
    pub(super) name: fn() -> std::borrow::Cow<'static, str>,
    pub(super) schemas: fn(&mut Vec<(String, RefOr<Schema>)>),
}

impl Operation {
    /// Returns what the operation is called in the table of who may ask what.
    pub(super) fn call_name(&self) -> String {
        format!("{} {}", self.method.name().to_uppercase(), self.path)
    }
}

const JSON: &str = "application/json";

const fn shape<T: ToSchema>() -> JsonSchema {
    JsonSchema {
        name: T::name,
        schemas: |schemas| {
            schemas.push((T::name().into_owned(), T::schema()));
            T::schemas(schemas);
        },
    }
}

const fn json<T: ToSchema>() -> Content {
    Content { media_type: JSON, shape: Some(shape::<T>()) }
}

const fn plain(media_type: &'static str) -> Content {
    Content { media_type, shape: None }
}

/// What most operations have.
const READ: Operation = Operation {
    method: Method::Get,
    path: "",
    name: "",
    summary: "",
    headers: &[],
    parameters: &[],
    takes: &[],
    is_body_optional: false,
    is_endless: false,
    gives: &[],
    call: |call| monitoring::alive(call).boxed(),
};
const COMMAND: Operation =
    Operation { method: Method::Post, headers: &[ACTOR, SESSION, IF_MATCH, IF_NONE_MATCH], ..READ };

/// The formats of uploaded rows.
const NEW_ROWS: &[Content] = &[
    json::<dataset_types::NewRows>(),
    plain(Format::Ndjson.media_type()),
    plain(Format::Csv.media_type()),
    plain(catalog::TSV),
    plain(catalog::XLSX),
    plain(catalog::ARROW),
    plain(Format::Parquet.media_type()),
];
/// The formats of a query result.
const RESULT: &[Content] = &[
    json::<query_types::Rows>(),
    plain(Format::Ndjson.media_type()),
    plain(Format::Csv.media_type()),
    plain(Format::ArrowStream.media_type()),
    plain(Format::Parquet.media_type()),
];

/// Returns every operation.
pub(super) fn all() -> impl Iterator<Item = &'static Operation> {
    [OPERATIONS, vectors::OPERATIONS, imports::OPERATIONS, buckets::OPERATIONS, history::OPERATIONS]
        .into_iter()
        .flatten()
}

static OPERATIONS: &[Operation] = &[
    Operation {
        path: "/catalog/datasets",
        name: "register",
        summary: "Creates a table. Idempotent for the same name, columns and options.",
        takes: &[json::<dataset_types::Register>()],
        gives: &[
            (201, &[json::<dataset_types::Registered>()]),
            (200, &[json::<dataset_types::Registered>()]),
        ],
        call: |call| catalog::register(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets",
        name: "listDatasets",
        summary: "Lists the tables, sorted by name.",
        parameters: &[AS_OF],
        gives: &[(200, &[json::<dataset_types::Datasets>()])],
        call: |call| catalog::list(call).boxed(),
        ..READ
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}",
        name: "getDataset",
        summary: "Describes a table.",
        parameters: &[AS_OF],
        gives: &[(200, &[json::<dataset_types::Dataset>()])],
        call: |call| catalog::describe(call).boxed(),
        ..READ
    },
    Operation {
        method: Method::Delete,
        path: "/catalog/datasets/by-name/{name}",
        name: "dropDataset",
        summary: "Drops a table. UNDROP TABLE brings it back within the grace period.",
        parameters: &[Parameter {
            name: "purge",
            kind: "boolean",
            about: "Delete its data at once. Default: false.",
        }],
        gives: &[(200, &[json::<dataset_types::Dropped>()])],
        call: |call| catalog::drop_dataset(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/evolve",
        name: "evolve",
        summary: "Applies schema changes to a table atomically.",
        takes: &[json::<dataset_types::Evolve>()],
        gives: &[(200, &[json::<dataset_types::Evolved>()])],
        call: |call| catalog::evolve(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/rows",
        name: "append",
        summary: "Appends or upserts rows atomically.",
        parameters: &[
            UPSERT,
            SEPARATOR,
            ENCODING,
            SKIP_ROWS,
            HEADER_ROWS,
            SKIP_FOOTER,
            SHEET,
            KEEP_EMPTY_ROWS,
            NULL,
            DECIMAL,
            DATE_ORDER,
        ],
        takes: NEW_ROWS,
        gives: &[(200, &[json::<dataset_types::Appended>()])],
        call: |call| catalog::append(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/tombstone",
        name: "tombstone",
        summary: "Deletes the current rows that match the keys or a predicate.",
        takes: &[json::<dataset_types::Tombstone>(), plain(catalog::ARROW)],
        gives: &[(200, &[json::<dataset_types::Hidden>()])],
        call: |call| catalog::tombstone(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/seal",
        name: "seal",
        summary: "Writes unsealed rows to data files and waits for them.",
        gives: &[(200, &[json::<dataset_types::Sealed>()])],
        call: |call| catalog::seal(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/expire",
        name: "expire",
        summary: "Discards old history and waits until its files are deleted.",
        takes: &[json::<dataset_types::Expire>()],
        is_body_optional: true,
        gives: &[(200, &[json::<dataset_types::Expired>()])],
        call: |call| catalog::expire(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/move",
        name: "moveDataset",
        summary: "Moves a table's files to another bucket while reads and writes continue.",
        takes: &[json::<storage::Move>()],
        gives: &[(200, &[json::<storage::Moved>()])],
        call: |call| storage::move_dataset(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/query/sql",
        name: "query",
        summary: "Runs a query on one snapshot. The Accept header selects the result format.",
        takes: &[json::<query_types::Query>()],
        gives: &[(200, RESULT)],
        call: |call| query::query(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/query/execute",
        name: "execute",
        summary: "Runs one DML or DDL statement, such as INSERT or CREATE TABLE.",
        takes: &[json::<dataset_types::Execute>()],
        gives: &[(200, &[json::<dataset_types::Executed>()])],
        call: |call| catalog::execute(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/query/compact",
        name: "compact",
        summary: "Rewrites a table's files without deleted rows and waits for completion.",
        takes: &[json::<dataset_types::Compact>()],
        gives: &[(200, &[json::<dataset_types::Compacted>()])],
        call: |call| catalog::compact(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/sessions",
        name: "openSession",
        summary: "Opens a session, which makes writes safe to retry.",
        takes: &[json::<query_types::OpenSession>()],
        is_body_optional: true,
        gives: &[(201, &[json::<query_types::Session>()])],
        headers: &[ACTOR],
        call: |call| query::open_session(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/access/users",
        name: "listUsers",
        summary: "Lists the users, sorted by name. A non-admin sees only their own entry.",
        gives: &[(200, &[json::<user_types::Users>()])],
        call: |call| access::users(call).boxed(),
        ..READ
    },
    Operation {
        path: "/access/changes",
        name: "changeAccess",
        summary: "Changes a user, secret, role or grant.",
        takes: &[json::<user_types::Change>()],
        gives: &[(200, &[json::<user_types::Changed>()])],
        call: |call| access::change(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/log",
        name: "log",
        summary: "Lists log entries.",
        parameters: &[FROM, LIMIT],
        gives: &[(200, &[json::<monitoring_types::Log>()])],
        call: |call| monitoring::log(call).boxed(),
        ..READ
    },
    Operation {
        path: "/cluster/status",
        name: "status",
        summary: "Reports this node's status and health.",
        gives: &[(200, &[json::<monitoring_types::Status>()])],
        call: |call| monitoring::status(call).boxed(),
        ..READ
    },
    Operation {
        path: "/cluster/members",
        name: "members",
        summary: "Lists the members of the cluster.",
        gives: &[(200, &[json::<monitoring_types::Members>()])],
        call: |call| monitoring::members(call).boxed(),
        ..READ
    },
    Operation {
        path: "/cluster/verify",
        name: "verify",
        summary: "Recomputes this node's state digest and checks its data files and log.",
        gives: &[(200, &[json::<monitoring_types::Verified>()])],
        call: |call| monitoring::verify(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/cluster/members",
        name: "changeMembers",
        summary: "Changes the cluster membership or transfers leadership.",
        takes: &[json::<cluster::MembersChange>()],
        gives: &[(200, &[json::<cluster::MembersChanged>()])],
        call: |call| cluster::change_members(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/cluster/reinstall",
        name: "reinstall",
        summary: "Replaces this node's state with a peer's. The node must be quarantined.",
        gives: &[(200, &[json::<cluster::Reinstalling>()])],
        call: |call| cluster::reinstall(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/openapi.json",
        name: "description",
        summary: "Returns this OpenAPI document.",
        gives: &[(200, &[plain(JSON)])],
        call: |call| monitoring::description(call).boxed(),
        ..READ
    },
    Operation {
        path: "/livez",
        name: "livez",
        summary: "Liveness probe.",
        gives: &[(200, &[plain("text/plain")])],
        call: |call| monitoring::alive(call).boxed(),
        ..READ
    },
    Operation {
        path: "/readyz",
        name: "readyz",
        summary: "Readiness probe. A 503 response lists the reasons.",
        gives: &[(200, &[plain("text/plain")]), (503, &[plain("text/plain")])],
        call: |call| monitoring::ready(call).boxed(),
        ..READ
    },
    Operation {
        path: "/metrics",
        name: "metrics",
        summary: "Returns this node's metrics in the OpenMetrics format.",
        gives: &[(200, &[plain("application/openmetrics-text")])],
        call: |call| monitoring::metrics(call).boxed(),
        ..READ
    },
];

const READ_BY_POST: Operation = Operation { method: Method::Post, ..READ };

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{TABLE, needs_of};

    #[test]
    fn every_operation_has_a_line_in_the_table_and_no_line_is_of_none() {
        let names: Vec<String> = all().map(Operation::call_name).collect();
        for name in &names {
            assert!(needs_of(name).is_some(), "{name} has no line in the table");
        }
        let is_route = |call: &str| call.split_once(' ').is_some_and(|(_, at)| at.starts_with('/'));
        let routes =
            TABLE.iter().filter(|line| is_route(line.call) && line.call != "GET /console/");
        assert_eq!(routes.count(), names.len());
    }
}
