//! User administration: users, their secrets and grants, and the first administrator.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, iter};

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::UserRecord;
use alluvium_stdx::durable;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    AccessChange, Command, DatasetName, LogIndex, Object, Rejection, Role, Secret, SecretName,
    UserName,
};

use crate::api::{Caller, Written};
use crate::authentication::authenticator::Authenticator;
use crate::authentication::secrets::{self, Salt};
use crate::authentication::secrets::{draw_secret, token_of, token_parts};
use crate::context::Context;
use crate::error::Error;
use crate::log::proposer::Proposer;
use crate::log::replay::Operation;
use crate::privileges::Identity;

/// The first administrator.
const FIRST: &str = "admin";
/// The file that has the first administrator's token.
const TOKEN_FILE: &str = "admin-token";
/// Bytes of that file, at most.
const TOKEN_FILE_BYTES_MAX: u64 = 1_024;

/// A new secret in plain text.
#[derive(Clone, PartialEq, Eq)]
pub struct NewSecret {
    /// The secret's name.
    pub name: String,
    /// The secret itself.
    pub text: String,
}

impl fmt::Debug for NewSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewSecret({})", self.name)
    }
}

/// A request to change users, secrets or privileges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessRequest {
    /// Creates a user.
    CreateUser {
        /// The name.
        name: String,
        /// The role on all tables.
        role: Option<Role>,
        /// The first secret.
        secret: NewSecret,
    },
    /// Drops a user.
    DropUser {
        /// The name.
        name: String,
    },
    /// Grants or revokes a user's role on all tables.
    SetRole {
        /// The user.
        user: String,
        /// The role.
        role: Option<Role>,
    },
    /// Adds a secret to a user, replacing any of the same name.
    PutSecret {
        /// The user.
        user: String,
        /// The secret.
        secret: NewSecret,
    },
    /// Revokes a secret.
    DropSecret {
        /// The user.
        user: String,
        /// The secret's name.
        name: String,
    },
    /// Grants or revokes a user's role on a table or view.
    Grant {
        /// The user.
        user: String,
        /// The table or view, or `SCHEMA.*`.
        on: String,
        /// The role.
        role: Option<Role>,
    },
    /// `CreateUser` or `PutSecret`, whose secret expires at a time in milliseconds since 1970.
    Expiring(Box<AccessRequest>, u64),
}

impl AccessRequest {
    /// Lets the new secret expire, if there is a time.
    #[must_use]
    pub fn until(self, expires_at_ms: Option<u64>) -> Self {
        match expires_at_ms.filter(|at| *at < u64::MAX) {
            Some(at) => Self::Expiring(Box::new(self), at),
            None => self,
        }
    }
}

/// A user, without secret values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserInfo {
    /// The name.
    pub name: UserName,
    /// The role on all tables.
    pub role: Option<Role>,
    /// The names of the secrets.
    pub secrets: Vec<SecretName>,
    /// When secrets expire, in milliseconds since 1970.
    pub expiries: BTreeMap<SecretName, u64>,
    /// Roles on tables, views and schemas (`SCHEMA.*`), by name.
    pub grants: Vec<(String, Role)>,
    /// The index of the last change.
    pub changed_at: LogIndex,
}

/// What a role can be on.
pub(crate) enum Grantable {
    Everything,
    Schema(String),
    Object(Object),
}

impl Grantable {
    pub(crate) fn change(self, user: UserName, role: Option<Role>) -> AccessChange {
        match self {
            Self::Everything => AccessChange::SetRole { user, role },
            Self::Schema(schema) => AccessChange::GrantSchema { user, schema, role },
            Self::Object(object) => AccessChange::Grant { user, object, role },
        }
    }
}

/// Changes users on behalf of one client.
#[derive(Debug, Clone)]
pub(crate) struct UserAdmin {
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) proposer: Proposer,
    pub(crate) cx: Arc<Context>,
}

impl UserAdmin {
    pub(crate) async fn change_access(
        &self,
        caller: &Caller,
        request: AccessRequest,
    ) -> Result<Written, Error> {
        // In a retry, the objects that the request names may be gone.
        if let Some(first) = self.proposer.replay(caller, Operation::ChangeAccess).await? {
            return Ok(first);
        }
        self.proposer.who.check_role(Role::Admin)?;
        self.proposer.linearizable().await?;
        let change = self.resolve(request).await?;
        let index = self.proposer.propose(caller, Command::Access(change), &[]).await?.index;
        Ok(Written { index, count: 1 })
    }

    async fn resolve(&self, request: AccessRequest) -> Result<AccessChange, Error> {
        Ok(match request {
            AccessRequest::CreateUser { name, role, secret } => {
                let name: UserName = name.parse()?;
                if catalog::mentions_user(self.cx.view(), &name)? {
                    // In earlier formats, apply would leave that to the new user.
                    Box::pin(self.proposer.require_format(IDENTITY_FORMAT)).await?;
                }
                let salt = secrets::salt_of(self.cx.cluster_id(), &name);
                let secret = self.hashed(&secret, salt).await?;
                let Salt { bytes: salt, iterations } = salt;
                AccessChange::CreateUser { name, role, salt, iterations, secret }
            }
            AccessRequest::DropUser { name } => AccessChange::DropUser { name: name.parse()? },
            AccessRequest::SetRole { user, role } => {
                AccessChange::SetRole { user: user.parse()?, role }
            }
            AccessRequest::PutSecret { user, secret } => {
                let user: UserName = user.parse()?;
                let found = catalog::user(self.cx.view(), &user)?;
                let found = found.ok_or_else(|| Rejection::UserNotFound { name: user.clone() });
                let found = found.map_err(Error::Rejected)?;
                let secret = self.hashed(&secret, Salt::of(&found)).await?;
                AccessChange::PutSecret { user, secret }
            }
            AccessRequest::DropSecret { user, name } => {
                AccessChange::DropSecret { user: user.parse()?, name: name.parse()? }
            }
            AccessRequest::Grant { user, on, role } => {
                self.grantable(&on)?.change(user.parse()?, role)
            }
            AccessRequest::Expiring(request, expires_at_ms) => {
                expiring(Box::pin(self.resolve(*request)).await?, expires_at_ms)?
            }
        })
    }

    /// Returns what is kept of a secret.
    async fn hashed(&self, new: &NewSecret, salt: Salt) -> Result<Secret, Error> {
        secrets::check(&new.text)?;
        let name = new.name.parse()?;
        let (stored_key, server_key) = self.authenticator.sign_ins.keys(&new.text, salt).await;
        Ok(Secret { name, stored_key, server_key })
    }

    /// Finds what a name stands for now.
    pub(crate) fn grantable(&self, name: &str) -> Result<Grantable, Error> {
        Ok(match name.strip_suffix(".*") {
            Some("main") => Grantable::Schema(catalog::PUBLIC_SCHEMA.to_owned()),
            Some(schema) => Grantable::Schema(schema.to_owned()),
            None => Grantable::Object(self.object(name)?),
        })
    }

    fn object(&self, name: &str) -> Result<Object, Error> {
        let parsed: DatasetName = name.parse()?;
        if catalog::view_changed_at(self.cx.view(), &parsed)?.is_some() {
            return Ok(Object::View(parsed));
        }
        match catalog::find(self.cx.view(), &parsed, LogIndex::MAX)? {
            Some(record) => Ok(Object::Dataset(record.dataset)),
            None => Err(self.proposer.not_found(name, self.cx.applied())?),
        }
    }

    pub(crate) fn users(&self) -> Result<Vec<UserInfo>, Error> {
        let Identity { user, rights } = self.proposer.who.as_ref();
        let is_shown = |(name, _): &(UserName, UserRecord)| {
            rights.everywhere(Role::Admin) || user.as_ref() == Some(name)
        };
        let users = catalog::users(self.cx.view())?.into_iter().filter(is_shown);
        users.map(|(name, record)| self.user_info(name, record)).collect()
    }

    fn user_info(&self, name: UserName, record: UserRecord) -> Result<UserInfo, Error> {
        let UserRecord { role, secrets, grants, changed_at, .. } = record;
        let catalog::UserExtension { expiries, schemas } =
            catalog::user_extension(self.cx.view(), &name)?;
        let mut named =
            Vec::from_iter(schemas.into_iter().map(|(schema, role)| (format!("{schema}.*"), role)));
        for grant in grants {
            let object = match grant.object {
                Object::View(name) => name.to_string(),
                Object::Dataset(key) => {
                    let dataset = catalog::dataset(self.cx.view(), key, LogIndex::MAX)?;
                    dataset.map_or_else(|| key.to_string(), |dataset| dataset.name.to_string())
                }
            };
            named.push((object, grant.role));
        }
        let secrets = secrets.into_iter().map(|secret| secret.name).collect();
        Ok(UserInfo { name, role, secrets, expiries, grants: named, changed_at })
    }

    pub(crate) async fn found_access(&self) -> Result<Option<PathBuf>, Error> {
        self.proposer.linearizable().await?;
        let path = self.cx.config.data_dir.join(TOKEN_FILE);
        let failed = |source| Error::DirectoryUnusable { path: path.clone(), source };
        // Whoever waits for the file finds a token that is good. Until it is, another file has it: a user whose token nobody has
        // could let nobody in.
        let early = path.with_extension("early");
        loop {
            let file = if path.exists() { &path } else { &early };
            let users = catalog::users(self.cx.view())?;
            let is_founded = users.iter().any(|(_, user)| user.is_admin());
            if !file.exists() {
                if is_founded {
                    return Ok(None);
                }
                let token = token_of(&free_name(&users), &draw_secret());
                durable::write_private(file, format!("{token}\n").as_bytes()).map_err(failed)?;
            }
            let token = durable::read_bounded(file, TOKEN_FILE_BYTES_MAX).map_err(failed)?;
            let token = String::from_utf8_lossy(&token).trim().to_owned();
            if let Some((name, text)) = token_parts(&token) {
                if !is_founded {
                    self.make_admin(name, text).await?;
                }
                if self.authenticator.sign_in(name, text).await?.is_some() {
                    if *file == early {
                        durable::rename(file, &path).map_err(failed)?;
                    }
                    tracing::info!(file = %path.display(), "the administrator token is stored in a file");
                    return Ok(Some(path));
                }
            }
            // It is of no use any more. Who else is an administrator, if anybody, is looked at again.
            durable::remove_file(file).map_err(failed)?;
        }
    }

    async fn make_admin(&self, name: &str, text: &str) -> Result<(), Error> {
        let secret = NewSecret { name: "first".to_owned(), text: text.to_owned() };
        let (name, role) = (name.to_owned(), Some(Role::Admin));
        let create = AccessRequest::CreateUser { name, role, secret };
        match self.change_access(&Caller::system(), create).await {
            // Another member was quicker, and has the token.
            Ok(_) | Err(Error::Rejected(Rejection::UserExists { .. })) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Returns a name for the first administrator that nobody has.
fn free_name(users: &[(UserName, UserRecord)]) -> String {
    let is_free = |name: &String| users.iter().all(|(user, _)| user.as_str() != name);
    let names = (2..).map(|number| format!("{FIRST}-{number}"));
    let name = iter::once(FIRST.to_owned()).chain(names).find(is_free);
    name.expect("there are fewer users than numbers")
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others have no new secret")]
fn expiring(change: AccessChange, expires_at_ms: u64) -> Result<AccessChange, Error> {
    match change {
        AccessChange::CreateUser { name, role, salt, iterations, secret } => {
            Ok(AccessChange::CreateExpiring { name, role, salt, iterations, secret, expires_at_ms })
        }
        AccessChange::PutSecret { user, secret } => {
            Ok(AccessChange::PutExpiring { user, secret, expires_at_ms })
        }
        _ => Err(alluvium_query::Error::NotSupported {
            what: "an expiry without a new secret".to_owned(),
        }
        .into()),
    }
}
