//! SCRAM-SHA-256 authentication, and refreshing a session's privileges.
//!
//! An unknown user and a wrong password get the same error.

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use pgwire::error::PgWireError;
use pgwire::messages::startup::{Authentication, PasswordMessageFamily, Startup};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};

use crate::failure::{Failure, Stop, state};
use crate::session::{Block, Session};

/// The only SASL mechanism that the server offers.
const METHOD: &str = "SCRAM-SHA-256";

/// Returns the user name of the startup message, by default `postgres`.
pub(crate) fn user_of(startup: &Startup) -> &str {
    startup.parameters.get("user").map_or("postgres", String::as_str)
}

impl Session {
    /// Runs the SASL exchange. On success, the session has the privileges of the authenticated
    /// user.
    pub(crate) async fn authenticate(&mut self, startup: &Startup) -> Result<(), Stop> {
        let user = user_of(startup);
        let wrong = || {
            Failure::new(
                state::BAD_SECRET,
                format!("password authentication failed for user {user:?}"),
            )
        };
        let mut scram = self.node.scram(user).await?;
        self.ask_for(Authentication::SASL(vec![METHOD.to_owned()])).await?;
        let said = self.proof().await?;
        let (method, first) = initial(&said).ok_or_else(no_proof)?;
        if method != METHOD {
            return Err(no_proof().into());
        }
        let answer = scram.begin(&first).ok_or_else(no_proof)?;
        self.ask_for(Authentication::SASLContinue(answer.into())).await?;
        let last = self.proof().await?;
        let (outcome, client) =
            (scram.end(&last), self.socket.get_ref().lock().connection.remote_address());
        self.node.settle_login(client.map(|it| it.ip()), user, outcome.is_some())?;
        let (proof, proved) = outcome.ok_or_else(wrong)?;
        let who = self.node.identity_of(&proved)?.ok_or_else(wrong)?;
        self.node = self.node.acting_for(who);
        self.proved = Some(proved);
        Ok(self
            .feed(PgWireBackendMessage::Authentication(Authentication::SASLFinal(proof.into())))
            .await?)
    }

    async fn ask_for(&mut self, wanted: Authentication) -> Result<(), PgWireError> {
        self.socket.send(PgWireBackendMessage::Authentication(wanted)).await
    }

    async fn proof(&mut self) -> Result<Bytes, Stop> {
        match self.socket.next().await.transpose()? {
            Some(PgWireFrontendMessage::PasswordMessageFamily(PasswordMessageFamily::Raw(
                said,
            ))) => Ok(said.freeze()),
            Some(_) => Err(no_proof().into()),
            None => {
                Err(Stop::Broken(std::io::Error::other("the client closed the connection").into()))
            }
        }
    }

    /// Reloads the user's privileges, which may have changed since the last message.
    ///
    /// # Errors
    /// If the user was dropped or the session's credentials were revoked. The session then ends.
    pub(crate) fn refresh_privileges(&mut self) -> Result<(), Failure> {
        let Some(proved) = &self.proved else { return Ok(()) };
        let gone = || {
            Failure::new(
                state::BAD_SECRET,
                "the credentials of this session were revoked or have expired",
            )
        };
        let who = self.node.identity_of(proved)?.ok_or_else(gone)?;
        if who != *self.node.who() {
            if !who.rights.includes(&self.node.who().rights) {
                // Running portals and cursors were planned with the previous privileges.
                self.portals.retain(|_, portal| !portal.is_running());
                self.cursors.close_all();
            }
            self.node = self.node.acting_for(who);
            if let Block::Open(open) | Block::Failed(open) = &mut self.block {
                open.transaction.act_as(&self.node);
            }
        }
        Ok(())
    }
}

fn no_proof() -> Failure {
    Failure::new(state::PROTOCOL, "expected a SCRAM-SHA-256 authentication message")
}

/// Parses the body of a `SASLInitialResponse` into the mechanism name and the initial response.
pub(crate) fn initial(said: &Bytes) -> Option<(&str, Bytes)> {
    let end = said.iter().position(|byte| *byte == 0)?;
    let method = std::str::from_utf8(&said[..end]).ok()?;
    let length = said.get(end + 1..end + 5)?.try_into().expect("four bytes");
    let first = said.slice(end + 5..);
    let is_whole = usize::try_from(i32::from_be_bytes(length)).is_ok_and(|n| n == first.len());
    is_whole.then_some((method, first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_word_is_a_method_and_as_many_bytes_as_it_says() {
        let good = Bytes::from_static(b"SCRAM-SHA-256\0\0\0\0\x02n,");
        assert_eq!(initial(&good), Some((METHOD, Bytes::from_static(b"n,"))));
        let bad: [&'static [u8]; 6] = [
            b"",
            b"SCRAM-SHA-256",
            b"SCRAM-SHA-256\0",
            b"SCRAM-SHA-256\0\0\0\0",
            b"SCRAM-SHA-256\0\0\0\0\x03n,",
            b"SCRAM-SHA-256\0\xff\xff\xff\xff",
        ];
        for bad in bad {
            assert_eq!(initial(&Bytes::from_static(bad)), None, "{bad:?}");
        }
    }
}
