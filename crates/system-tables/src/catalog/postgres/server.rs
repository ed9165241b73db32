//! The catalogs of the server and the connection: databases and roles.

use alluvium_scan::scope::QueryScope;
use alluvium_sql::syntax::CATALOG;

use super::functions::OWNER_NUMBER;
use super::tables::{Columns, flags, numbers, texts};

/// The predefined role `pg_database_owner`.
pub(super) const BUILT_IN_OWNER: i32 = 6_171;
const FIRST_DATABASE_OID: i32 = 16_384;
const DEFAULT_TABLESPACE_OID: i32 = 1_663;
/// PostgreSQL's number for the encoding.
pub(super) const UTF8: i32 = 6;

/// Returns the name under which the client connected to the only database.
pub(crate) fn current_database(scope: &QueryScope) -> &str {
    scope.pending.names.database.as_deref().unwrap_or(CATALOG)
}

/// Any name connects, so it lists the client's and the two usual ones.
pub(super) fn databases(scope: &QueryScope) -> Columns {
    let mut names = vec![CATALOG, "postgres"];
    if !names.contains(&current_database(scope)) {
        names.push(current_database(scope));
    }
    let all = || names.iter();
    vec![
        ("oid", numbers((FIRST_DATABASE_OID..).take(names.len()))),
        ("datname", texts(all())),
        ("datdba", numbers(all().map(|_| OWNER_NUMBER))),
        ("encoding", numbers(all().map(|_| UTF8))),
        ("datlocprovider", texts(all().map(|_| "c"))),
        ("datcollate", texts(all().map(|_| "C"))),
        ("datctype", texts(all().map(|_| "C"))),
        ("datallowconn", flags(all().map(|_| true))),
        ("datconnlimit", numbers(all().map(|_| -1))),
        ("dattablespace", numbers(all().map(|_| DEFAULT_TABLESPACE_OID))),
    ]
}

/// The owner of users' objects has no name, so that a dump assigns no owners.
pub(super) fn roles() -> Columns {
    let both = |value| flags([value; 2].into_iter());
    vec![
        ("oid", numbers([OWNER_NUMBER, BUILT_IN_OWNER].into_iter())),
        ("rolname", texts(["", "pg_database_owner"].iter())),
        ("rolsuper", both(false)),
        ("rolinherit", both(true)),
        ("rolcanlogin", both(false)),
        ("rolconnlimit", numbers([-1; 2].into_iter())),
    ]
}

/// The connection does not use GSSAPI. Its process ID is that of `pg_backend_pid()`.
pub(super) fn gssapi() -> Columns {
    let no = || flags([false].into_iter());
    vec![
        ("credentials_delegated", no()),
        ("pid", numbers([1].into_iter())),
        ("gss_authenticated", no()),
        ("encrypted", no()),
    ]
}
