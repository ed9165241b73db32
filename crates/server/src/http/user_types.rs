//! JSON request and response types for users, secrets and roles.
//!
//! No response includes a secret.

use std::collections::BTreeMap;

use alluvium_proto::v1;
use alluvium_types::Role as Known;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::convert::{role_from, role_to};

/// A role. Each includes the privileges of those before it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Reader,
    Writer,
    Admin,
}

/// A list of users.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Users {
    /// The applied index of the responding node.
    pub(crate) index: u64,
    pub(crate) users: Vec<User>,
}

/// A user.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct User {
    name: String,
    /// The global role.
    role: Option<Role>,
    /// The names of the user's secrets.
    secrets: Vec<String>,
    /// When secrets expire, by name, as Unix time in milliseconds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    expiries: BTreeMap<String, u64>,
    grants: Vec<Grant>,
    changed_at: u64,
}

/// A role on one table or view.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Grant {
    on: String,
    role: Option<Role>,
}

/// A secret chosen by the client: 12 to 128 ASCII letters, digits and punctuation characters.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Secret {
    /// A label, unique among the user's secrets.
    name: String,
    text: String,
    /// When it expires, as Unix time in milliseconds.
    expires_at_ms: Option<u64>,
}

/// A change to a user, secret, role or grant.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = AccessChange)]
pub(crate) enum Change {
    CreateUser {
        name: String,
        /// The global role.
        role: Option<Role>,
        secret: Secret,
    },
    /// Drops the named user with all their secrets and roles.
    DropUser(String),
    SetRole {
        user: String,
        /// The global role; null revokes it.
        role: Option<Role>,
    },
    PutSecret {
        user: String,
        /// Replaces any secret with the same name.
        secret: Secret,
    },
    DropSecret {
        user: String,
        name: String,
    },
    SetGrant {
        user: String,
        /// The name of a table or view, or `SCHEMA.*`.
        on: String,
        /// The role; null revokes it.
        role: Option<Role>,
    },
}

/// The result of an access change.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Changed {
    /// The change takes effect on each node once it has applied this index.
    pub(crate) index: u64,
}

impl Role {
    fn of(message: i32) -> Option<Self> {
        match role_from(message).expect("the engine has the roles that messages have")? {
            Known::Reader => Some(Self::Reader),
            Known::Writer => Some(Self::Writer),
            Known::Admin => Some(Self::Admin),
        }
    }
}

fn number(role: Option<Role>) -> i32 {
    let role = role.map(|role| match role {
        Role::Reader => Known::Reader,
        Role::Writer => Known::Writer,
        Role::Admin => Known::Admin,
    });
    role_to(role).into()
}

impl From<v1::ListUsersResponse> for Users {
    fn from(message: v1::ListUsersResponse) -> Self {
        let grant = |grant: v1::Grant| Grant { on: grant.on, role: Role::of(grant.role) };
        let user = |user: v1::User| User {
            name: user.name,
            role: Role::of(user.role),
            secrets: user.secrets,
            expiries: user.expiries.into_iter().map(|it| (it.name, it.expires_at_ms)).collect(),
            grants: user.grants.into_iter().map(grant).collect(),
            changed_at: user.changed_at,
        };
        Self { index: message.index, users: message.users.into_iter().map(user).collect() }
    }
}

impl Change {
    /// Returns the message for it.
    pub(crate) fn into_message(self, caller: Option<v1::Caller>) -> v1::ChangeAccessRequest {
        use v1::change_access_request::Change as Asked;
        let mut expiry = None;
        let mut secret = |Secret { name, text, expires_at_ms }| {
            expiry = expires_at_ms;
            Some(v1::Secret { name, text })
        };
        let change = match self {
            Self::CreateUser { name, role, secret: new } => {
                Asked::CreateUser(v1::CreateUser { name, role: number(role), secret: secret(new) })
            }
            Self::DropUser(name) => Asked::DropUser(name),
            Self::SetRole { user, role } => {
                Asked::SetRole(v1::SetRole { user, role: number(role) })
            }
            Self::PutSecret { user, secret: new } => {
                Asked::PutSecret(v1::PutSecret { user, secret: secret(new) })
            }
            Self::DropSecret { user, name } => Asked::DropSecret(v1::DropSecret { user, name }),
            Self::SetGrant { user, on, role } => {
                Asked::SetGrant(v1::SetGrant { user, on, role: number(role) })
            }
        };
        v1::ChangeAccessRequest {
            caller,
            change: Some(expiry.into_iter().fold(change, crate::convert::expiring)),
        }
    }
}
