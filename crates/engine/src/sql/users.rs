//! `CREATE USER`, `GRANT` and the other statements about users.
//!
//! A role is changed only if the user has not changed since the statement read it.

use alluvium_query::AccessStatement;
use alluvium_state_machine::catalog;
use alluvium_types::{Command, LogIndex, Rejection, Role, UserName};

use crate::api::Caller;
use crate::authentication::users::{AccessRequest, Grantable, NewSecret};
use crate::error::{Error, StatementFault};
use crate::log::replay::Operation;
use crate::sql::execute::Executed;
use crate::sql::query::SqlExecutor;

/// What the secret is called that a statement sets. Others that the user has stay good.
const PASSWORD: &str = "password";

/// What a user holds.
struct CurrentGrant {
    name: UserName,
    object: Grantable,
    role: Option<Role>,
    /// When something about the user last changed.
    changed_at: LogIndex,
}

impl SqlExecutor {
    pub(crate) async fn execute_access(
        &self,
        caller: &Caller,
        statement: AccessStatement,
        at: LogIndex,
    ) -> Result<Executed, Error> {
        let secret = |text| NewSecret { name: PASSWORD.to_owned(), text };
        let (words, request) = match statement {
            AccessStatement::Create { user, password, expires_at_ms, role } => {
                let secret = secret(password.0);
                (
                    "CREATE USER",
                    AccessRequest::CreateUser { name: user, role, secret }.until(expires_at_ms),
                )
            }
            AccessStatement::SetPassword { user, password, expires_at_ms } => {
                let former = catalog::user_extension(self.cx.view(), &user.parse()?)?.expiries;
                let expiry = expires_at_ms.or(former.get(&PASSWORD.parse()?).copied());
                (
                    "ALTER USER",
                    AccessRequest::PutSecret { user, secret: secret(password.0) }.until(expiry),
                )
            }
            AccessStatement::Drop { user, if_exists } => {
                let dropped =
                    self.users.change_access(caller, AccessRequest::DropUser { name: user });
                return match dropped.await {
                    Err(Error::Rejected(Rejection::UserNotFound { .. })) if if_exists => {
                        Ok(Executed { statement: "DROP USER", index: at, count: 0, rows: None })
                    }
                    dropped => Ok(Executed::of("DROP USER", &dropped?)),
                };
            }
            AccessStatement::Grant { user, on, role } => {
                if let Some(session) = &self.session
                    && on.as_ref().is_some_and(|it| it.ends_with(".*"))
                {
                    session.notify(
                        "the grant also covers what is added to the schema later".to_owned(),
                    );
                }
                // One who may do more already is left alone.
                let after = |held: Option<Role>| Ok(held.max(Some(role)));
                return self.change_role(caller, "GRANT", &user, on.as_deref(), after).await;
            }
            AccessStatement::Revoke { user, on, role, keeps } => {
                let after = |held: Option<Role>| match held {
                    Some(held) if role.is_some_and(|role| role < held) => {
                        Err(StatementFault::HoldsMore { user: user.clone(), role: held }.into())
                    }
                    Some(held) if role.is_none_or(|role| role == held) => Ok(keeps),
                    Some(_) | None => Ok(held),
                };
                return self.change_role(caller, "REVOKE", &user, on.as_deref(), after).await;
            }
        };
        Ok(Executed::of(words, &self.users.change_access(caller, request).await?))
    }

    /// Gives a user the role on one thing, or on everything, that comes `after` the one that they hold when it takes effect.
    async fn change_role(
        &self,
        caller: &Caller,
        statement: &'static str,
        user: &str,
        on: Option<&str>,
        after: impl Fn(Option<Role>) -> Result<Option<Role>, Error>,
    ) -> Result<Executed, Error> {
        // A retry gets its first result, whatever the privileges of the user are by now.
        if let Some(first) = self.proposer.replay(caller, Operation::ChangeAccess).await? {
            return Ok(Executed::of(statement, &first));
        }

        let at = self.proposer.linearizable().await?;
        let CurrentGrant { name, object, role: held, changed_at } = self.held(user, on)?;
        let mut conditional = caller.clone();
        let expected = *conditional.expected_index.get_or_insert(changed_at);
        if expected != changed_at {
            let actual = changed_at;
            return Err(Error::Rejected(Rejection::ExpectedIndex { expected, actual }));
        }
        let role = after(held)?;
        if role == held {
            return Ok(Executed { statement, index: at, count: 0, rows: None });
        }
        let change = object.change(name, role);
        let index = self.proposer.propose(&conditional, Command::Access(change), &[]).await?.index;
        Ok(Executed { statement, index, count: 1, rows: None })
    }

    /// Returns the role that a user holds on one thing, or on everything. Only who rules learns it.
    fn held(&self, user: &str, on: Option<&str>) -> Result<CurrentGrant, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        let name: UserName = user.parse()?;
        let found = catalog::user(self.cx.view(), &name)?;
        let found =
            found.ok_or_else(|| Error::Rejected(Rejection::UserNotFound { name: name.clone() }))?;
        let object = on.map_or(Ok(Grantable::Everything), |on| self.users.grantable(on))?;
        let role = match &object {
            Grantable::Everything => found.role,
            Grantable::Schema(schema) => {
                catalog::user_extension(self.cx.view(), &name)?.schemas.remove(schema)
            }
            Grantable::Object(object) => {
                let grant = found.grants.iter().find(|grant| grant.object == *object);
                grant.map(|grant| grant.role)
            }
        };
        Ok(CurrentGrant { name, object, role, changed_at: found.changed_at })
    }
}
