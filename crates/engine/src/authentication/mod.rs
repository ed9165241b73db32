//! Authentication and user administration. Privileges are checked in [`crate::privileges`].

pub(crate) mod authenticator;
pub(crate) mod oidc;
mod public_key;
pub(crate) mod scram;
pub(crate) mod secrets;
pub(crate) mod throttle;
mod token;
pub(crate) mod users;
