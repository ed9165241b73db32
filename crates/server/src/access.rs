//! Authentication of requests, and the table of the role that each request requires.
//!
//! A method or route that is not in the table is not served. Handlers get a node handle that acts
//! as the authenticated user; the engine checks privileges on individual tables.

use std::net::SocketAddr;

use alluvium_engine::{Identity, Node, token_of, token_parts};
use alluvium_listen::remote_address;
use alluvium_types::{ErrorKind, Role};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::AUTHORIZATION;
use axum::http::{Extensions, HeaderMap};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use tonic::Status;
use tracing::Instrument as _;

use crate::failures::{engine_status, status};
use crate::panics::contain;
use crate::traced;

/// With or without signs that fill up the end: drivers of Flight SQL leave them out.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// What somebody needs to have a call taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Nothing: whoever reaches the port may ask.
    Nothing,
    /// To be known.
    User,
    /// The role on each dataset and view that is named.
    On(Role),
    /// The role on anything at all.
    Any(Role),
    /// The role on everything.
    All(Role),
}

/// A call, and what it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Line {
    /// The path of gRPC, the method and path of HTTP, or the first words of a statement.
    pub call: &'static str,
    /// What it needs.
    pub needs: Needs,
}

const fn line(call: &'static str, needs: Needs) -> Line {
    Line { call, needs }
}

const READER: Needs = Needs::On(Role::Reader);
const WRITER: Needs = Needs::On(Role::Writer);
const GLOBAL_READER: Needs = Needs::All(Role::Reader);
const GLOBAL_WRITER: Needs = Needs::All(Role::Writer);
const ADMIN: Needs = Needs::All(Role::Admin);

/// Every call of gRPC, every route of HTTP and every kind of statement, once.
pub const TABLE: &[Line] = &[
    line("/alluvium.v1.Lake/OpenSession", Needs::Any(Role::Writer)),
    line("/alluvium.v1.Lake/Register", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/RegisterWith", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/SetLance", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/Evolve", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/Append", WRITER),
    line("/alluvium.v1.Lake/AppendPipelined", WRITER),
    line("/alluvium.v1.Lake/Tombstone", WRITER),
    line("/alluvium.v1.Lake/Seal", WRITER),
    line("/alluvium.v1.Lake/Compact", WRITER),
    line("/alluvium.v1.Lake/Expire", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/Drop", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/ListDatasets", READER),
    line("/alluvium.v1.Lake/GetDataset", READER),
    line("/alluvium.v1.Lake/Query", READER),
    line("/alluvium.v1.Lake/Execute", Needs::User),
    line("/alluvium.v1.Lake/Log", GLOBAL_READER),
    line("/alluvium.v1.Lake/Status", Needs::User),
    line("/alluvium.v1.Lake/Verify", ADMIN),
    line("/alluvium.v1.Lake/ListMembers", Needs::User),
    line("/alluvium.v1.Lake/ChangeMembers", ADMIN),
    line("/alluvium.v1.Lake/Reinstall", ADMIN),
    line("/alluvium.v1.Lake/ListUsers", Needs::User),
    line("/alluvium.v1.Lake/ChangeAccess", ADMIN),
    line("/alluvium.v1.Lake/ListBuckets", GLOBAL_READER),
    line("/alluvium.v1.Lake/PutBucket", ADMIN),
    line("/alluvium.v1.Lake/DropBucket", ADMIN),
    line("/alluvium.v1.Lake/SetRescue", ADMIN),
    line("/alluvium.v1.Lake/MoveDataset", ADMIN),
    line("/alluvium.v1.Lake/PutView", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/DropView", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/ListViews", READER),
    line("/alluvium.v1.Lake/CreateIndex", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/DropIndex", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/Optimize", WRITER),
    line("/alluvium.v1.Lake/GetStats", READER),
    line("/alluvium.v1.Lake/Search", READER),
    line("/alluvium.v1.Lake/GetDocument", READER),
    line("/alluvium.v1.Lake/Embed", WRITER),
    line("/alluvium.v1.Lake/AppendEmbedded", WRITER),
    line("/alluvium.v1.Lake/Load", WRITER),
    line("/alluvium.v1.Lake/LoadTables", WRITER),
    line("/alluvium.v1.Lake/Import", ADMIN),
    line("/alluvium.v1.Lake/ResumeConnector", ADMIN),
    line("/alluvium.v1.Lake/DropConnector", ADMIN),
    line("/alluvium.v1.Lake/VerifyConnector", ADMIN),
    line("/alluvium.v1.Lake/CreateBackup", ADMIN),
    line("/alluvium.v1.Lake/RepairFiles", ADMIN),
    line("/alluvium.v1.Lake/DiscardFiles", ADMIN),
    line("/alluvium.v1.Lake/DropAndPurge", GLOBAL_WRITER),
    line("/alluvium.v1.Lake/DiffBranch", GLOBAL_READER),
    line("/alluvium.v1.Lake/FollowChanges", READER),
    line("/alluvium.v1.Lake/Erase", ADMIN),
    line("/alluvium.v1.Lake/PreviewErasure", ADMIN),
    line("/alluvium.v1.Lake/GetErasure", ADMIN),
    line("/alluvium.v1.Lake/VerifyErasure", ADMIN),
    line("/alluvium.v1.Lake/PutProfile", ADMIN),
    line("/alluvium.v1.Lake/DropProfile", ADMIN),
    line("/alluvium.v1.Lake/ListProfiles", GLOBAL_READER),
    line("/alluvium.v1.Lake/ActivateProfile", ADMIN),
    line("/alluvium.v1.Lake/DeactivateProfile", ADMIN),
    line("/alluvium.v1.Lake/GetActiveProfile", GLOBAL_READER),
    line("/alluvium.v1.Admin/WatchStatus", Needs::User),
    line("/alluvium.v1.Admin/ListTables", READER),
    line("/alluvium.v1.Admin/DescribeTable", READER),
    line("/alluvium.v1.Admin/ListLog", GLOBAL_READER),
    line("/alluvium.v1.Admin/RunSql", Needs::User),
    line("/alluvium.v1.Admin/RunStatements", Needs::User),
    line("/alluvium.v1.Admin/GetDiagnostics", ADMIN),
    line("/alluvium.v1.Admin/ListBackups", ADMIN),
    line("/arrow.flight.protocol.FlightService/Handshake", Needs::User),
    line("/arrow.flight.protocol.FlightService/ListFlights", Needs::User),
    line("/arrow.flight.protocol.FlightService/GetFlightInfo", READER),
    line("/arrow.flight.protocol.FlightService/PollFlightInfo", READER),
    line("/arrow.flight.protocol.FlightService/GetSchema", READER),
    line("/arrow.flight.protocol.FlightService/DoGet", READER),
    line("/arrow.flight.protocol.FlightService/DoPut", WRITER),
    line("/arrow.flight.protocol.FlightService/DoExchange", WRITER),
    line("/arrow.flight.protocol.FlightService/DoAction", READER),
    line("/arrow.flight.protocol.FlightService/ListActions", Needs::User),
    line("/grpc.health.v1.Health/Check", Needs::Nothing),
    line("/grpc.health.v1.Health/Watch", Needs::Nothing),
    line("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Needs::Nothing),
    line("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Needs::Nothing),
    line("POST /catalog/datasets", GLOBAL_WRITER),
    line("GET /catalog/datasets", READER),
    line("GET /catalog/datasets/by-name/{name}", READER),
    line("DELETE /catalog/datasets/by-name/{name}", GLOBAL_WRITER),
    line("POST /catalog/datasets/by-name/{name}/evolve", GLOBAL_WRITER),
    line("POST /catalog/datasets/by-name/{name}/rows", WRITER),
    line("POST /catalog/datasets/by-name/{name}/tombstone", WRITER),
    line("POST /catalog/datasets/by-name/{name}/seal", WRITER),
    line("POST /catalog/datasets/by-name/{name}/expire", GLOBAL_WRITER),
    line("POST /catalog/datasets/by-name/{name}/move", ADMIN),
    line("POST /vectors/lance/migrate/{name}", GLOBAL_WRITER),
    line("DELETE /vectors/lance/migrate/{name}", GLOBAL_WRITER),
    line("POST /vectors/lance/index/{name}", GLOBAL_WRITER),
    line("DELETE /vectors/lance/index/{name}", GLOBAL_WRITER),
    line("POST /vectors/lance/optimize/{name}", WRITER),
    line("GET /vectors/lance/stats/{name}", READER),
    line("POST /vectors/lance/search/{name}", READER),
    line("GET /vectors/lance/doc/{name}", READER),
    line("POST /vectors/lance/append/{name}", WRITER),
    line("POST /ingest/db", ADMIN),
    line("POST /ingest/mysql", ADMIN),
    line("POST /ingest/connectors/{name}/resume", ADMIN),
    line("POST /ingest/connectors/{name}/verify", ADMIN),
    line("DELETE /ingest/connectors/{name}", ADMIN),
    line("POST /backups", ADMIN),
    line("POST /storage/files/repair", ADMIN),
    line("POST /storage/files/discard", ADMIN),
    line("GET /branches/{name}/diff", GLOBAL_READER),
    line("GET /catalog/datasets/by-name/{name}/changes", READER),
    line("GET /consumers/{name}/changes", READER),
    line("POST /catalog/datasets/by-name/{name}/erase", ADMIN),
    line("POST /catalog/datasets/by-name/{name}/erase/preview", ADMIN),
    line("GET /erasures/{erasure}", ADMIN),
    line("POST /erasures/{erasure}/verify", ADMIN),
    line("GET /vectors/profile", GLOBAL_READER),
    line("PUT /vectors/profile/{id}", ADMIN),
    line("DELETE /vectors/profile/{id}", ADMIN),
    line("POST /vectors/profile/{id}/activate", ADMIN),
    line("POST /vectors/profile/{id}/deactivate", ADMIN),
    line("POST /vectors/profile/deactivate", ADMIN),
    line("POST /vectors/agent/enqueue", GLOBAL_WRITER),
    line("POST /vectors/profile/{id}/search", READER),
    line("GET /admin/vram", GLOBAL_READER),
    line("POST /admin/preload", ADMIN),
    line("POST /admin/unload", ADMIN),
    line("GET /vectors/profile/active", GLOBAL_READER),
    line("POST /query/sql", READER),
    line("POST /query/execute", Needs::User),
    line("POST /query/compact", WRITER),
    line("POST /sessions", Needs::Any(Role::Writer)),
    line("GET /access/users", Needs::User),
    line("POST /access/changes", ADMIN),
    line("GET /storage/buckets", GLOBAL_READER),
    line("POST /storage/buckets", ADMIN),
    line("DELETE /storage/buckets/{name}", ADMIN),
    line("GET /storage/buckets/{name}/objects", GLOBAL_READER),
    line("GET /storage/buckets/{name}/objects/{*key}", GLOBAL_READER),
    line("PUT /storage/buckets/{name}/objects/{*key}", GLOBAL_WRITER),
    line("DELETE /storage/buckets/{name}/objects/{*key}", GLOBAL_WRITER),
    line("GET /storage/rescue", GLOBAL_READER),
    line("PUT /storage/rescue", ADMIN),
    line("GET /storage/errors", GLOBAL_READER),
    line("POST /storage/errors/flush", ADMIN),
    line("POST /storage/errors/compact", ADMIN),
    line("GET /storage/bucket-health", GLOBAL_READER),
    line("GET /log", GLOBAL_READER),
    line("GET /cluster/status", Needs::User),
    line("GET /cluster/members", Needs::User),
    line("POST /cluster/verify", ADMIN),
    line("POST /cluster/members", ADMIN),
    line("POST /cluster/reinstall", ADMIN),
    line("GET /openapi.json", Needs::Nothing),
    line("GET /console/", Needs::Nothing),
    line("GET /livez", Needs::Nothing),
    line("GET /readyz", Needs::Nothing),
    line("GET /metrics", Needs::User),
    line("SELECT", READER),
    line("SELECT of a system table", GLOBAL_READER),
    line("EXPLAIN", GLOBAL_READER),
    line("INSERT", WRITER),
    line("UPDATE", WRITER),
    line("DELETE", WRITER),
    line("MERGE", WRITER),
    line("TRUNCATE TABLE", WRITER),
    line("ANALYZE", Needs::User),
    line("VACUUM", Needs::User),
    line("CREATE EXTENSION", Needs::User),
    line("CREATE SCHEMA", GLOBAL_WRITER),
    line("DROP SCHEMA", GLOBAL_WRITER),
    line("ALTER SCHEMA", GLOBAL_WRITER),
    line("CREATE CONSUMER", GLOBAL_WRITER),
    line("ALTER CONSUMER", Needs::Any(Role::Writer)),
    line("DROP CONSUMER", GLOBAL_WRITER),
    line("CREATE SEQUENCE", GLOBAL_WRITER),
    line("ALTER SEQUENCE", GLOBAL_WRITER),
    line("DROP SEQUENCE", GLOBAL_WRITER),
    line("COMMENT", GLOBAL_WRITER),
    line("CREATE TABLE", GLOBAL_WRITER),
    line("CREATE TABLE AS", GLOBAL_WRITER),
    line("DROP TABLE", GLOBAL_WRITER),
    line("ALTER TABLE", GLOBAL_WRITER),
    line("PIN TABLE", WRITER),
    line("UNPIN TABLE", WRITER),
    line("CREATE VIEW", GLOBAL_WRITER),
    line("ALTER VIEW", GLOBAL_WRITER),
    line("DROP VIEW", GLOBAL_WRITER),
    line("CREATE MATERIALIZED VIEW", GLOBAL_WRITER),
    line("REFRESH MATERIALIZED VIEW", GLOBAL_WRITER),
    line("ALTER MATERIALIZED VIEW", GLOBAL_WRITER),
    line("DROP MATERIALIZED VIEW", GLOBAL_WRITER),
    line("CREATE INDEX", GLOBAL_WRITER),
    line("ALTER INDEX", GLOBAL_WRITER),
    line("REINDEX", GLOBAL_WRITER),
    line("DROP INDEX", GLOBAL_WRITER),
    line("RESTORE TABLE", WRITER),
    line("CREATE TABLE .. CLONE", GLOBAL_WRITER),
    line("ALTER TABLE .. MATERIALIZE", GLOBAL_WRITER),
    line("UNDROP TABLE", GLOBAL_WRITER),
    line("PURGE TABLE", GLOBAL_WRITER),
    line("CREATE BRANCH", GLOBAL_WRITER),
    line("MERGE BRANCH", GLOBAL_WRITER),
    line("DROP BRANCH", GLOBAL_WRITER),
    line("CREATE TAG", ADMIN),
    line("DROP TAG", ADMIN),
    line("ALTER SYSTEM", ADMIN),
    line("CREATE USER", ADMIN),
    line("ALTER USER", ADMIN),
    line("DROP USER", ADMIN),
    line("GRANT", ADMIN),
    line("REVOKE", ADMIN),
];

/// Returns what a call needs; nothing, when there is no such call.
#[must_use]
pub fn needs_of(call: &str) -> Option<Needs> {
    TABLE.iter().find(|line| line.call == call).map(|line| line.needs)
}

/// The header, or gRPC metadata, that names the branch of a request.
pub(crate) const BRANCH: &str = "alluvium-branch";

/// Lets calls in.
#[derive(Debug, Clone)]
pub(crate) struct Gate {
    /// The node, whoever calls.
    node: Node,
    /// Whether somebody who does not say who they are may do everything.
    is_open: bool,
}

impl Gate {
    pub(crate) fn new(node: Node, is_open: bool) -> Self {
        Self { node, is_open }
    }

    /// Returns the node for what it tells of itself alone.
    pub(crate) fn node(&self) -> &Node {
        &self.node
    }

    /// Checks the credentials of a stream again, which has passed [`Gate::admit_from`].
    pub(crate) async fn admit(&self, needs: Needs, headers: &HeaderMap) -> Result<Node, Status> {
        self.admit_from(None, needs, headers).await
    }

    /// Returns the node with the privileges of the client, on the branch that it names.
    pub(crate) async fn admit_from(
        &self,
        client: Option<SocketAddr>,
        needs: Needs,
        headers: &HeaderMap,
    ) -> Result<Node, Status> {
        let node = self.authorize(client, needs, headers).await?;
        let mut branches = headers.get_all(BRANCH).iter().filter(|_| needs != Needs::Nothing);
        let Some(branch) = branches.next() else { return Ok(node) };
        let Some(branch) = branch.to_str().ok().filter(|_| branches.next().is_none()) else {
            let message = format!("malformed or repeated {BRANCH} header");
            return Err(status(ErrorKind::InvalidArgument, message, None));
        };
        Box::pin(node.on_branch(branch)).await.map_err(|error| engine_status(&node, &error))
    }

    async fn authorize(
        &self,
        client: Option<SocketAddr>,
        needs: Needs,
        headers: &HeaderMap,
    ) -> Result<Node, Status> {
        if needs == Needs::Nothing {
            return Ok(self.node.acting_for(Identity::nobody()));
        }
        let Some((user, secret)) = credentials(headers)? else {
            return match self.is_open {
                true => Ok(self.node.clone()),
                false => Err(unauthenticated("authentication required")),
            };
        };
        let known = self.node.log_in(client.map(|it| it.ip()), &user, &secret).await;
        let known = known.map_err(|error| engine_status(&self.node, &error))?;
        let who = known.ok_or_else(|| {
            unauthenticated("authentication failed: wrong user name or secret, or it has expired")
        })?;
        let (is_enough, missing) = match needs {
            Needs::All(role) => (who.rights.everywhere(role), format!("the global {role} role")),
            Needs::Any(role) => {
                (who.rights.somewhere(role), format!("the {role} role, globally or on a table"))
            }
            // The engine knows what is named.
            Needs::Nothing | Needs::User | Needs::On(_) => (true, String::new()),
        };
        if !is_enough {
            let message = format!("permission denied: this request needs {missing}");
            who.audit_denial(&message);
            return Err(status(ErrorKind::PermissionDenied, message, None));
        }
        Ok(self.node.acting_for(who))
    }
}

fn unauthenticated(message: &str) -> Status {
    let hint = "send Authorization: Bearer USER.SECRET, or use Basic authentication";
    status(ErrorKind::Unauthenticated, message, Some(hint.to_owned()))
}

/// Returns the user and the secret that a call shows.
fn credentials(headers: &HeaderMap) -> Result<Option<(String, String)>, Status> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let parts = || {
        let (scheme, said) = value.to_str().ok()?.split_once(' ')?;
        let said = said.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return token_parts(said).map(|(user, secret)| (user.to_owned(), secret.to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let decoded = String::from_utf8(BASE64.decode(said).ok()?).ok()?;
        decoded.split_once(':').map(|(user, secret)| (user.to_owned(), secret.to_owned()))
    };
    match (parts(), values.next()) {
        (Some(credentials), None) => Ok(Some(credentials)),
        (None, _) | (Some(_), Some(_)) => {
            Err(unauthenticated("malformed or repeated Authorization header"))
        }
    }
}

/// Returns what a call shows as one text.
pub(crate) fn token(headers: &HeaderMap) -> Result<Option<String>, Status> {
    Ok(credentials(headers)?.map(|(user, secret)| token_of(&user, &secret)))
}

/// Lets a call of gRPC in.
pub(crate) async fn enter(
    State(gate): State<Gate>,
    mut request: Request,
    next: Next,
) -> Response<Body> {
    // A service is reached by any method that it may have.
    let Some(needs) = needs_of(request.uri().path()) else {
        return Status::unimplemented("unknown gRPC method").into_http();
    };
    let span = traced::begun(request.uri().path(), needs, request.headers());
    let answering = async {
        match gate.admit_from(remote_address(request.extensions()), needs, request.headers()).await
        {
            Ok(node) => {
                request.extensions_mut().insert(node);
                let node = gate.node().clone();
                let response = contain(next.run(request), move || node.report_panic("grpc")).await;
                response.unwrap_or_else(Status::into_http)
            }
            Err(refused) => refused.into_http(),
        }
    };
    let response = answering.instrument(span.clone()).await;
    // A refusal stands in the headers: there is nothing behind them.
    if !span.is_disabled()
        && let Some(refusal) = Status::from_header_map(response.headers())
    {
        traced::refused(&span, &refusal);
    }
    response
}

/// Returns the node that a call was let in to.
pub(crate) fn admitted(extensions: &Extensions) -> Result<Node, Status> {
    let node = extensions.get::<Node>().cloned();
    node.ok_or_else(|| {
        status(ErrorKind::Internal, "request bypassed the authentication middleware", None)
    })
}

const PAGE_START: &str = "\
# Permissions

The role that each gRPC method, HTTP route and SQL statement requires when authentication is on. A
method or route that is not listed is not served. This page is generated from
`crates/server/src/access.rs`.

Each [role](../operations/security.md#roles) includes those before it: reader, writer, admin. A
global role applies to every table and view. Listings omit what the user may not read. `Execute`,
`RunSql` and `POST /query/execute` also require the role of the statement that they run. The
console's files hold no data; it reads and writes through the methods listed here.

| request | requires |
|---|---|
";

/// Generates `docs/reference/permissions.md`.
#[must_use]
pub fn page() -> String {
    let mut page = String::from(PAGE_START);
    for Line { call, needs } in TABLE {
        let needs = match needs {
            Needs::Nothing => "no authentication".to_owned(),
            Needs::User => "any authenticated user".to_owned(),
            Needs::On(role) => format!("{role} on each table or view used"),
            Needs::Any(role) => format!("{role}, global or on any table"),
            Needs::All(role) => format!("global {role}"),
        };
        page.push_str(&format!("| `{call}` | {needs} |\n"));
    }
    page
}

#[cfg(test)]
mod tests {
    use alluvium_proto::DESCRIPTORS;
    use prost::Message as _;

    use super::*;

    fn headers(values: &[&str]) -> HeaderMap {
        let value = |value: &&str| (AUTHORIZATION, value.parse().expect("a value"));
        values.iter().map(value).collect()
    }

    #[test]
    fn a_token_and_a_name_with_a_secret_are_the_same() {
        let read = |values: &[&str]| credentials(&headers(values)).ok();
        let ada = || Some(Some(("ada".to_owned(), "se:cr.et".to_owned())));
        assert_eq!(read(&[]), Some(None));
        assert_eq!(read(&["Bearer ada.se:cr.et"]), ada());
        assert_eq!(read(&["basic YWRhOnNlOmNyLmV0"]), ada());
        // The end of some is filled up, and need not be.
        let bob = |secret: &str| Some(Some(("bob".to_owned(), secret.to_owned())));
        for (value, secret) in [("Ym9iOnNl", "se"), ("Ym9iOnNlYw==", "sec"), ("Ym9iOnNlYw", "sec")]
        {
            assert_eq!(read(&[format!("Basic {value}").as_str()]), bob(secret), "{value}");
        }
        let bad = ["", "Bearer", "Bearer ada", "Basic ???", "Basic YWRh", "Digest a.b"];
        for bad in bad {
            assert_eq!(read(&[bad]), None, "{bad:?}");
        }
        assert_eq!(read(&["Bearer a.b", "Bearer a.b"]), None);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a page under version control")]
    fn the_page_has_the_table() {
        // Read at run time: checkouts that share a target directory share this binary.
        let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo sets it");
        let path = std::path::Path::new(&own).join("../../docs/reference/permissions.md");
        if std::env::var_os("ALLUVIUM_WRITE_PAGES").is_some() {
            std::fs::write(&path, page()).expect("write the page");
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            committed == page(),
            "docs/reference/permissions.md is stale: rerun with ALLUVIUM_WRITE_PAGES=1"
        );
    }

    #[test]
    fn every_call_of_grpc_has_a_line_and_no_line_is_of_none() {
        let files = prost_types::FileDescriptorSet::decode(DESCRIPTORS).expect("descriptors");
        let mut calls = Vec::new();
        for file in &files.file {
            for service in &file.service {
                let name = format!("/{}.{}/", file.package(), service.name());
                calls
                    .extend(service.method.iter().map(|method| format!("{name}{}", method.name())));
            }
        }
        for call in &calls {
            assert!(needs_of(call).is_some(), "{call} has no line in the table");
        }
        let ours = TABLE.iter().filter(|line| line.call.starts_with("/alluvium."));
        assert_eq!(ours.count(), calls.len());
        let names: std::collections::BTreeSet<_> = TABLE.iter().map(|line| line.call).collect();
        assert_eq!(names.len(), TABLE.len(), "a call has one line");
    }
}
