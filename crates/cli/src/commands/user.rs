//! `alluvium user`: users, tokens and privileges. Secrets are generated here, never by a server.

use alluvium_engine::{AccessRequest, NewSecret, draw_secret, token_of};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::{access_to, caller_to, role_from};
use alluvium_stdx::clock::{Clock as _, SystemClock};
use alluvium_types::Role;
use serde_json::json;

use super::caller;
use crate::args::{self, Condition, GrantRole, RoleOrNone, User};
use crate::backend::Backend;
use crate::commands::observe::utc;
use crate::config::{Settings, parse_duration};
use crate::failure::Failure;
use crate::output::{Format, Record, print_record, print_records};

const FIELDS: [&str; 6] = ["name", "role", "grants", "secrets", "changed_at", "expiries"];
/// What a user's secret is called when nobody says.
const FIRST: &str = "first";

pub(super) async fn run(
    command: User,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let (change, token) = match command {
        User::List => {
            let embedded = async |calls: &Calls, _| calls.list_users();
            let listed = backend.read(v1::ListUsersRequest {}, embedded, LakeClient::list_users);
            return print_users(settings.output, &listed.await?.users);
        }
        User::Add { name, role, expires_in } => {
            let (secret, token) = generate_secret(&name, FIRST);
            let role = role.map(|role| match role {
                args::Role::Reader => Role::Reader,
                args::Role::Writer => Role::Writer,
                args::Role::Admin => Role::Admin,
            });
            (
                AccessRequest::CreateUser { name, role, secret }.until(expiry(expires_in)?),
                Some(token),
            )
        }
        User::Remove { name } => (AccessRequest::DropUser { name }, None),
        User::Role { name, role } => {
            let role = match role {
                RoleOrNone::None => None,
                RoleOrNone::Reader => Some(Role::Reader),
                RoleOrNone::Writer => Some(Role::Writer),
                RoleOrNone::Admin => Some(Role::Admin),
            };
            (AccessRequest::SetRole { user: name, role }, None)
        }
        User::Grant { name, role, on } => {
            let role = match role {
                GrantRole::Reader => Role::Reader,
                GrantRole::Writer => Role::Writer,
            };
            (AccessRequest::Grant { user: name, on, role: Some(role) }, None)
        }
        User::Revoke { name, on } => (AccessRequest::Grant { user: name, on, role: None }, None),
        User::NewToken { name, secret, expires_in } => {
            let (secret, token) = generate_secret(&name, &secret);
            (
                AccessRequest::PutSecret { user: name, secret }.until(expiry(expires_in)?),
                Some(token),
            )
        }
        User::EndToken { name, secret } => {
            (AccessRequest::DropSecret { user: name, name: secret }, None)
        }
    };
    let caller = Some(caller_to(&caller(settings, Condition::default())));
    let request = v1::ChangeAccessRequest { caller, change: Some(access_to(change)) };
    let changed = backend.write(request, Calls::change_access, LakeClient::change_access).await?;
    let mut record = vec![("index", json!(changed.index))];
    record.extend(token.map(|token| ("token", json!(token))));
    print_record(settings.output, &record)
}

fn expiry(lifetime: Option<String>) -> Result<Option<u64>, Failure> {
    let Some(lifetime) = lifetime else { return Ok(None) };
    let ms = u64::try_from(parse_duration(&lifetime)?.as_millis()).unwrap_or(u64::MAX);
    Ok(Some(SystemClock::new().wall_ms().saturating_add(ms)))
}

/// Generates a secret for a user, and the token that contains it.
fn generate_secret(user: &str, name: &str) -> (NewSecret, String) {
    let text = draw_secret();
    let token = token_of(user, &text);
    (NewSecret { name: name.to_owned(), text }, token)
}

fn print_users(format: Format, users: &[v1::User]) -> Result<(), Failure> {
    let role = |role: i32| role_from(role).ok().flatten().map(Role::name);
    let grant = |grant: &v1::Grant| json!({ "on": grant.on, "role": role(grant.role) });
    let record = |user: &v1::User| -> Record {
        vec![
            ("name", json!(user.name)),
            ("role", json!(role(user.role))),
            ("grants", json!(user.grants.iter().map(grant).collect::<Vec<_>>())),
            ("secrets", json!(user.secrets)),
            ("changed_at", json!(user.changed_at)),
            (
                "expiries",
                user.expiries
                    .iter()
                    .map(|it| json!({ "secret": it.name, "at": utc(it.expires_at_ms) }))
                    .collect(),
            ),
        ]
    };
    print_records(format, &FIELDS, &users.iter().map(record).collect::<Vec<_>>())
}
