//! Authentication: from a password, token or SCRAM proof to an [`Identity`].
//!
//! A failure never tells whether the user exists.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::UserRecord;
use alluvium_types::{ErrorKind, LogIndex, Secret, UserName};
use futures::FutureExt as _;

use super::oidc::{Oidc, Refusal};
use super::throttle::{Attempt, Throttle};
use crate::authentication::scram::{Proved, Scram};
use crate::authentication::secrets::SignInCache;
use crate::authentication::secrets::{self, Salt};
use crate::context::Context;
use crate::error::Error;
use crate::log::proposer::Proposer;
use crate::privileges::Identity;

/// How long a member is given to hear of a user that another one has just made.
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// A secret of this length, such as a generated one, cannot be guessed. A right one is accepted
/// from a throttled address too.
const UNGUESSABLE_CHARS: usize = 40;
/// How a JSON Web Token begins, and no user name does.
const JWT_START: &str = "eyJ";

/// Checks credentials against the users in the log.
#[derive(Debug)]
pub(crate) struct Authenticator {
    pub(crate) sign_ins: SignInCache,
    pub(crate) throttle: Throttle,
    pub(crate) oidc: OnceLock<Arc<Oidc>>,
    /// A user that only this node knows, and that acts as a client without authentication does.
    private: OnceLock<(UserName, UserRecord)>,
    pub(crate) proposer: Proposer,
    pub(crate) cx: Arc<Context>,
}

impl Authenticator {
    pub(crate) fn new(proposer: Proposer) -> Self {
        Self {
            sign_ins: SignInCache::new(),
            throttle: Throttle::default(),
            oidc: OnceLock::new(),
            private: OnceLock::new(),
            cx: Arc::clone(&proposer.cx),
            proposer,
        }
    }

    pub(crate) async fn accept_private(&self, name: UserName, secret: &str) {
        let salt = secrets::salt_of(self.cx.cluster_id(), &name);
        let (stored_key, server_key) = self.sign_ins.keys(secret, salt).await;
        let Salt { bytes: salt, iterations } = salt;
        let secrets =
            vec![Secret { name: "private".parse().expect("a valid name"), stored_key, server_key }];
        let (grants, changed_at) = (Vec::new(), LogIndex(0));
        let user = UserRecord { role: None, salt, iterations, secrets, grants, changed_at };
        self.private.get_or_init(|| (name, user));
    }

    fn private_user(&self, name: &UserName) -> Option<&UserRecord> {
        self.private.get().filter(|it| it.0 == *name).map(|it| &it.1)
    }

    pub(crate) fn identity_of(&self, proved: &Proved) -> Result<Option<Identity>, Error> {
        let Proved { user, stored_key } = proved;
        let found = self
            .user(user)?
            .filter(|it| it.secrets.iter().any(|secret| secret.stored_key == *stored_key));
        found.map(|found| self.identity(user, &found)).transpose()
    }

    /// Returns a user with the secrets that have not expired by this node's clock.
    fn user(&self, name: &UserName) -> Result<Option<UserRecord>, Error> {
        if let Some(user) = self.private_user(name) {
            return Ok(Some(user.clone()));
        }
        let before = catalog::user_extension(self.cx.view(), name)?.expiries;
        let Some(mut user) = catalog::user(self.cx.view(), name)? else { return Ok(None) };
        // Read on both sides, so that a secret that is being added or dropped has its expiry.
        for (secret, at_ms) in
            before.into_iter().chain(catalog::user_extension(self.cx.view(), name)?.expiries)
        {
            user.secrets.retain(|it| it.name != secret || self.cx.clock.wall_ms() < at_ms);
        }
        Ok(Some(user))
    }

    fn identity(&self, name: &UserName, user: &UserRecord) -> Result<Identity, Error> {
        if self.private_user(name).is_some() {
            return Ok(Identity::default());
        }
        Ok(Identity {
            user: Some(name.clone()),
            rights: catalog::rights(self.cx.view(), name, user)?,
        })
    }

    /// Authenticates a client of the network, with throttling and auditing.
    pub(crate) async fn log_in(
        &self,
        client: Option<IpAddr>,
        user: &str,
        secret: &str,
    ) -> Result<Option<Identity>, Error> {
        if let Some(oidc) = self.oidc.get().filter(|_| user.starts_with(JWT_START)) {
            return Box::pin(self.log_in_with(oidc, client, &secrets::token_of(user, secret)))
                .await;
        }
        // Zero bytes at the end of a secret do not change its hash.
        let is_guessable = secret.len() < UNGUESSABLE_CHARS || secrets::check(secret).is_err();
        if is_guessable {
            self.admit(client, user, Attempt::NoFailure)?;
        }
        let who = self.sign_in(user, secret).await?;
        if who.is_none() || is_guessable {
            self.settle(client, user, Some(secret), who.is_some())?;
        }
        Ok(who)
    }

    async fn log_in_with(
        &self,
        oidc: &Oidc,
        client: Option<IpAddr>,
        token: &str,
    ) -> Result<Option<Identity>, Error> {
        let user = oidc.user_of(token, self.cx.clock.wall_ms()).await;
        let is_unavailable = matches!(user, Err(Refusal::IssuerUnavailable));
        let reason = match user {
            Ok(name) => {
                if self.user(&name)?.is_none() {
                    self.refresh_users().boxed().await;
                }
                if let Some(user) = self.user(&name)? {
                    return self.identity(&name, &user).map(Some);
                }
                format!("user {name} does not exist")
            }
            Err(Refusal::Invalid(reason)) => reason,
            Err(Refusal::IssuerUnavailable) => {
                "the keys of the issuer cannot be fetched".to_owned()
            }
        };
        // Only the audit log is throttled: the client must learn that it needs a new token.
        if self.admit(client, JWT_START, Attempt::Failure(None)).is_ok() {
            audit_failure(client, "", &format!("OIDC: {reason}"));
        }
        if is_unavailable {
            let message = format!("cannot verify the OIDC token: {reason}; retry later");
            let kind = ErrorKind::Unavailable;
            return Err(alluvium_query::Error::Refused { kind, sqlstate: None, message }.into());
        }
        Ok(None)
    }

    /// Records the outcome of a login. Fails if the client is throttled, and must not learn it.
    pub(crate) fn settle(
        &self,
        client: Option<IpAddr>,
        user: &str,
        secret: Option<&str>,
        is_right: bool,
    ) -> Result<(), Error> {
        self.admit(
            client,
            user,
            if is_right { Attempt::NoFailure } else { Attempt::Failure(secret) },
        )?;
        if !is_right {
            // Any other name may be a secret in the wrong place.
            let exists = user.parse().is_ok_and(|name| matches!(self.user(&name), Ok(Some(_))));
            match exists {
                true => audit_failure(client, user, "wrong or expired secret"),
                false => audit_failure(client, "", "unknown user"),
            }
        }
        Ok(())
    }

    fn admit(&self, client: Option<IpAddr>, user: &str, attempt: Attempt<'_>) -> Result<(), Error> {
        let now_ms = self.cx.clock.monotonic_ns() / 1_000_000;
        match client.is_none_or(|it| self.throttle.admit(it, user, attempt, now_ms)) {
            true => Ok(()),
            false => Err(Error::SignInsFull),
        }
    }

    pub(crate) async fn sign_in(
        &self,
        user: &str,
        secret: &str,
    ) -> Result<Option<Identity>, Error> {
        let Ok(name) = user.parse::<UserName>() else { return Ok(None) };
        let before = self.user(&name)?;
        if let Some(who) = self.authenticate(&name, before.as_ref(), secret).await? {
            return Ok(Some(who));
        }
        self.refresh_users().boxed().await;
        let after = self.user(&name)?;
        match after == before {
            true => Ok(None),
            false => self.authenticate(&name, after.as_ref(), secret).await,
        }
    }

    /// A name that nobody has takes as long as a wrong secret: nobody learns here who there is.
    async fn authenticate(
        &self,
        name: &UserName,
        user: Option<&UserRecord>,
        secret: &str,
    ) -> Result<Option<Identity>, Error> {
        let unknown = || secrets::salt_of(self.cx.cluster_id(), name);
        let salt = user.map_or_else(unknown, Salt::of);
        let kept = user.map_or(&[][..], |user| user.secrets.as_slice());
        let proved = self.sign_ins.proved(secret, salt, kept).await?;
        user.filter(|_| proved.is_some()).map(|user| self.identity(name, user)).transpose()
    }

    /// Waits until this node has what was acknowledged before, if that can be told in time: a member that is cut off goes by what
    /// it knows.
    async fn refresh_users(&self) {
        if let Err(error) = tokio::time::timeout(CATCH_UP_MAX, self.proposer.linearizable())
            .await
            .unwrap_or(Err(alluvium_raft::Error::Unavailable.into()))
        {
            tracing::debug!(%error, "could not catch up with the leader, authenticating against local state");
        }
    }

    pub(crate) async fn scram(&self, user: &str) -> Result<Scram, Error> {
        self.refresh_users().boxed().await;
        let Ok(name) = user.parse::<UserName>() else { return Ok(Scram::of_nobody()) };
        let salt = secrets::salt_of(self.cx.cluster_id(), &name);
        Ok(match self.user(&name)? {
            Some(user) => Scram::new(name, Salt::of(&user), user.secrets),
            None => Scram::new(name, salt, Vec::new()),
        })
    }
}

fn audit_failure(client: Option<IpAddr>, user: &str, reason: &str) {
    let client = client.map(tracing::field::display);
    tracing::info!(target: "alluvium::audit", %user, client, reason, "login failed");
}
