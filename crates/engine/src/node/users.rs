//! The facade's methods for users and authentication.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::api::{Caller, Written};
use crate::authentication::oidc::Oidc;
use crate::authentication::scram::{Proved, Scram};
use crate::authentication::users::{AccessRequest, UserAdmin, UserInfo};
use crate::error::Error;
use crate::node::Node;
use crate::privileges::Identity;

impl Node {
    pub(super) fn user_admin(&self) -> UserAdmin {
        let authenticator = Arc::clone(&self.parts.authenticator);
        UserAdmin { authenticator, proposer: self.proposer.clone(), cx: Arc::clone(self.cx()) }
    }

    /// Returns the current privileges of an authenticated client, or `None` if the user or the
    /// secret was dropped.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn identity_of(&self, proved: &Proved) -> Result<Option<Identity>, Error> {
        self.parts.authenticator.identity_of(proved)
    }

    /// Authenticates a user by a secret, and returns no identity if the secret is wrong.
    ///
    /// # Errors
    /// [`Error::SignInsFull`], or if the metadata cannot be read.
    pub async fn sign_in(&self, user: &str, secret: &str) -> Result<Option<Identity>, Error> {
        self.parts.authenticator.sign_in(user, secret).await
    }

    /// Starts a SCRAM exchange, in which the client proves that it knows a secret without sending
    /// it.
    ///
    /// # Errors
    /// If the metadata cannot be read. An unknown user fails only at the end of the exchange.
    pub async fn scram(&self, user: &str) -> Result<Scram, Error> {
        self.parts.authenticator.scram(user).await
    }

    /// Changes users, secrets or privileges. Each member enforces the change once it has applied
    /// the returned index.
    ///
    /// # Errors
    /// [`Rejection::UserExists`](alluvium_types::Rejection::UserExists),
    /// [`Rejection::UserNotFound`](alluvium_types::Rejection::UserNotFound),
    /// [`Rejection::LastAdmin`](alluvium_types::Rejection::LastAdmin), [`Error::BadSecret`], or an
    /// invalid name.
    pub async fn change_access(
        &self,
        caller: &Caller,
        request: AccessRequest,
    ) -> Result<Written, Error> {
        self.user_admin().change_access(caller, request).await
    }

    /// Lists the users in name order, from this node's state. Non-administrators see only
    /// themselves.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn users(&self) -> Result<Vec<UserInfo>, Error> {
        self.user_admin().users()
    }

    /// Bootstraps authentication: if there is no administrator, creates one and writes its token to
    /// a file in the data directory that only the owner can read. Returns the file if its token is
    /// valid. From the first call until one succeeds, the node is [not ready](Node::unready).
    ///
    /// # Errors
    /// If the file cannot be written, or the user cannot be committed.
    pub async fn found_access(&self) -> Result<Option<PathBuf>, Error> {
        self.parts.awaits_admin.store(true, Ordering::SeqCst);
        let file = self.user_admin().found_access().await?;
        self.parts.awaits_admin.store(false, Ordering::SeqCst);
        Ok(file)
    }

    /// As [`Node::sign_in`], for a client of the network: failures are audited, and throttled by its
    /// address. The two parts may also be those of an OIDC token.
    ///
    /// # Errors
    /// As [`Node::sign_in`].
    pub async fn log_in(
        &self,
        client: Option<IpAddr>,
        user: &str,
        secret: &str,
    ) -> Result<Option<Identity>, Error> {
        self.parts.authenticator.log_in(client, user, secret).await
    }

    /// Records the outcome of a SCRAM exchange, as [`Node::log_in`] does.
    ///
    /// # Errors
    /// [`Error::SignInsFull`] if the client is throttled, and must not learn the outcome.
    pub fn settle_login(
        &self,
        client: Option<IpAddr>,
        user: &str,
        is_right: bool,
    ) -> Result<(), Error> {
        self.parts.authenticator.settle(client, user, None, is_right)
    }

    /// Gives full access, on this node alone, to a user that is not in the log. Only the first call
    /// has an effect.
    ///
    /// # Errors
    /// If the name or the secret is invalid.
    pub async fn accept_private_user(&self, name: &str, secret: &str) -> Result<(), Error> {
        crate::authentication::secrets::check(secret)?;
        self.parts.authenticator.accept_private(name.parse()?, secret).await;
        Ok(())
    }

    /// Accepts the tokens of an issuer. Only the first call has an effect.
    pub fn trust_issuer(&self, oidc: Arc<Oidc>) {
        self.parts.authenticator.oidc.get_or_init(|| oidc);
    }
}
