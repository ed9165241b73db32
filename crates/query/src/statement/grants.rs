//! `CREATE USER`, `ALTER USER`, `DROP USER`, `GRANT` and `REVOKE`.
//!
//! A set of privileges that matches no role is rejected, never widened to one. No error repeats a
//! password.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::{LogIndex, Object, Role};
use arrow::compute::kernels::cast_utils::string_to_datetime;

use super::Change;
use crate::error::{Error, invalid, unsupported};
use crate::name_lookup::object;
use crate::parse::cursor::{Cursor, words};
use crate::parse::{Relation, normalized, without_found};
use crate::plan::Planner;
use crate::schemas::schema_named;
use crate::scope::QueryScope;

/// Rights on a table that change rows.
const CHANGES: [&str; 3] = ["DELETE", "INSERT", "UPDATE"];
/// How a password begins that a client has hashed.
const HASHED: &str = "SCRAM-SHA-256$";

/// A password, which only its reader sees.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

/// A statement about users and what they may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessStatement {
    /// `CREATE USER`.
    Create {
        /// The name.
        user: String,
        /// The password.
        password: Password,
        /// `VALID UNTIL`, in milliseconds since 1970; `u64::MAX` is infinity.
        expires_at_ms: Option<u64>,
        /// A role on everything.
        role: Option<Role>,
    },
    /// `ALTER USER .. PASSWORD`.
    SetPassword {
        /// The user.
        user: String,
        /// The new password.
        password: Password,
        /// `VALID UNTIL`, in milliseconds since 1970; `u64::MAX` is infinity.
        expires_at_ms: Option<u64>,
    },
    /// `DROP USER`.
    Drop {
        /// The user.
        user: String,
        /// Whether there may be none.
        if_exists: bool,
    },
    /// `GRANT` of a role, or of rights on one dataset or view.
    Grant {
        /// The user.
        user: String,
        /// On what, as the catalog spells it, or `SCHEMA.*`; nothing for everything.
        on: Option<String>,
        /// What they may do from now on, unless they may do more already.
        role: Role,
    },
    /// `REVOKE` of the same.
    Revoke {
        /// The user.
        user: String,
        /// On what, as the catalog spells it, or `SCHEMA.*`; nothing for everything.
        on: Option<String>,
        /// The role that is taken; nothing for whichever they have.
        role: Option<Role>,
        /// The role that they keep in its place.
        keeps: Option<Role>,
    },
}

/// A statement, before the catalog is asked what it names.
#[derive(Debug)]
pub enum ParsedAccess {
    /// A statement that names no table or view.
    Whole(AccessStatement),
    /// `GRANT` or `REVOKE` on an object.
    Rights {
        /// True for `GRANT`.
        gives: bool,
        /// The names of the privileges.
        rights: BTreeSet<String>,
        /// The parts of the object's name.
        on: Vec<Ident>,
        /// Whether that names a schema.
        is_schema: bool,
        /// Whether it says `ALL TABLES IN SCHEMA`.
        is_all_tables: bool,
        /// The grantee.
        user: String,
    },
}

impl ParsedAccess {
    /// Reads a statement if it is one of these.
    pub fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let mut words = Cursor::new(&tokens);
        let has_password = words.is(0, "CREATE") || words.is(0, "ALTER");
        Self::of(&mut words).map_err(|error| match has_password {
            true => without_found(error),
            false => error,
        })
    }

    fn of(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        let found = if words.take("GRANT") {
            words.rights(true)?
        } else if words.take("REVOKE") {
            words.rights(false)?
        } else if words.take("CREATE") && words.user_or_role() {
            Self::Whole(words.new_user()?)
        } else if words.take("ALTER") && words.user_or_role() {
            let user = words.user()?;
            words.take("WITH");
            if words.take("VALID") {
                return Err(unsupported("VALID UNTIL without PASSWORD"));
            }
            let password = words.password()?;
            Self::Whole(AccessStatement::SetPassword {
                user,
                password,
                expires_at_ms: words.valid_until()?,
            })
        } else if words.take("DROP") && words.user_or_role() {
            let if_exists = words.take("IF");
            if if_exists {
                words.expect("EXISTS")?;
            }
            Self::Whole(AccessStatement::Drop { user: words.user()?, if_exists })
        } else {
            return Ok(None);
        };
        words.end()?;
        Ok(Some(found))
    }
}

impl Cursor<'_> {
    fn user_or_role(&mut self) -> bool {
        self.take("USER") || self.take("ROLE")
    }

    /// Reads the name of a user. One without quotes is in small letters.
    fn user(&mut self) -> Result<String, Error> {
        let name = self.ident()?;
        if self.next() == Some(&Token::Comma) {
            return Err(unsupported("more than one user in a statement"));
        }
        Ok(normalized(&name))
    }

    fn new_user(&mut self) -> Result<AccessStatement, Error> {
        if self.is(self.at, "IF") {
            return Err(unsupported("CREATE USER IF NOT EXISTS"));
        }
        let user = self.user()?;
        self.take("WITH");
        self.take("LOGIN");
        let password = self.password()?;
        let expires_at_ms = self.valid_until()?;
        let role = match self.take("IN") {
            true => {
                self.expect("ROLE")?;
                Some(self.role()?)
            }
            false => None,
        };
        Ok(AccessStatement::Create {
            user,
            password,
            expires_at_ms: self.valid_until()?.or(expires_at_ms),
            role,
        })
    }

    fn valid_until(&mut self) -> Result<Option<u64>, Error> {
        if !self.take("VALID") {
            return Ok(None);
        }
        self.expect("UNTIL")?;
        let malformed =
            || invalid("VALID UNTIL needs a timestamp after 1970 in single quotes, or 'infinity'");
        let Some(Token::SingleQuotedString(text)) = self.next().cloned() else {
            return Err(malformed());
        };
        self.at += 1;
        if text.eq_ignore_ascii_case("infinity") {
            return Ok(Some(u64::MAX));
        }
        let time = string_to_datetime(&chrono::Utc, &text).ok();
        time.and_then(|it| it.timestamp_millis().try_into().ok()).map(Some).ok_or_else(malformed)
    }

    fn role(&mut self) -> Result<Role, Error> {
        let role = Role::ALL.into_iter().find(|role| self.take(role.name()));
        role.ok_or_else(|| self.expected("admin, writer or reader"))
    }

    fn password(&mut self) -> Result<Password, Error> {
        self.take("ENCRYPTED");
        self.expect("PASSWORD")?;
        // What stands there instead is not repeated: it may be the password.
        let Some(Token::SingleQuotedString(text)) = self.next() else {
            return Err(invalid("password must be a string literal in single quotes"));
        };
        if text.starts_with(HASHED) {
            return Err(unsupported(
                "a password hashed by the client (psql's \\password); use ALTER USER ... \
                 PASSWORD with the plain password",
            ));
        }
        let password = Password(text.clone());
        self.at += 1;
        Ok(password)
    }

    /// Reads what is given or taken, and from whom.
    fn rights(&mut self, gives: bool) -> Result<ParsedAccess, Error> {
        let to = if gives { "TO" } else { "FROM" };
        if self.is(self.at + 1, to) {
            let role = self.role()?;
            self.expect(to)?;
            let user = self.user()?;
            return Ok(ParsedAccess::Whole(match gives {
                true => AccessStatement::Grant { user, on: None, role },
                false => AccessStatement::Revoke { user, on: None, role: Some(role), keeps: None },
            }));
        }
        let mut rights = BTreeSet::new();
        loop {
            rights.insert(self.ident()?.value.to_uppercase());
            if !self.sign(&Token::Comma) {
                break;
            }
        }
        self.take("PRIVILEGES");
        self.expect("ON")?;
        let is_all = self.take("ALL");
        if is_all {
            self.expect("TABLES")?;
            self.expect("IN")?;
            self.expect("SCHEMA")?;
        }
        let is_schema = is_all || (!self.is(self.at + 1, to) && self.take("SCHEMA"));
        // In PostgreSQL, that gives no access to rows.
        if gives && is_schema && !is_all && rights.contains("ALL") {
            return Err(unsupported("GRANT ALL ON SCHEMA; use GRANT ALL ON ALL TABLES IN SCHEMA"));
        }
        self.take("TABLE");
        let on = if is_schema { vec![self.ident()?] } else { self.name()? };
        if self.next() == Some(&Token::Comma) {
            return Err(unsupported("more than one table in GRANT or REVOKE"));
        }
        self.expect(to)?;
        Ok(ParsedAccess::Rights {
            gives,
            rights,
            on,
            is_schema,
            is_all_tables: is_all,
            user: self.user()?,
        })
    }
}

impl Planner {
    /// Finds out what a statement about rights names.
    pub(crate) fn access_change(
        &self,
        text: ParsedAccess,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        let (gives, rights, on, is_schema, user) = match text {
            ParsedAccess::Whole(statement) => return Ok(Change::Access(statement)),
            ParsedAccess::Rights { gives, rights, on, is_schema, is_all_tables, user } => {
                if is_all_tables && !gives {
                    refuse_single_grants(&user, &schema_named(&on[0], scope)?, scope)?;
                }
                (gives, rights, on, is_schema, user)
            }
        };
        let on = Some(match is_schema {
            true => format!("{}.*", schema_named(&on[0], scope)?),
            false => object(&Relation { parts: on }, scope)?.0,
        });
        let rights: Vec<&str> = rights.iter().map(String::as_str).collect();
        let is_all = rights == ["ALL"] || rights == ["DELETE", "INSERT", "SELECT", "UPDATE"];
        Ok(Change::Access(match (gives, rights.as_slice()) {
            (true, _) if is_all => AccessStatement::Grant { user, on, role: Role::Writer },
            (true, ["SELECT"]) => AccessStatement::Grant { user, on, role: Role::Reader },
            (false, _) if is_all => AccessStatement::Revoke { user, on, role: None, keeps: None },
            (false, ["SELECT"]) => {
                AccessStatement::Revoke { user, on, role: Some(Role::Reader), keeps: None }
            }
            (false, rights) if rights == CHANGES => {
                let (role, keeps) = (Some(Role::Writer), Some(Role::Reader));
                AccessStatement::Revoke { user, on, role, keeps }
            }
            _ => {
                return Err(unsupported(format!(
                    "the privilege list {}; use SELECT or ALL, or REVOKE INSERT, UPDATE, DELETE \
                     to leave only SELECT",
                    rights.join(", ")
                )));
            }
        }))
    }
}

/// PostgreSQL would revoke the grants on single tables of the schema too, so none may silently stay.
fn refuse_single_grants(user: &str, schema: &str, scope: &QueryScope) -> Result<(), Error> {
    let view = scope.sources.view.as_ref();
    let Some(name) = user.parse().ok().filter(|_| scope.rights.everywhere(Role::Admin)) else {
        return Ok(());
    };
    for grant in catalog::user(view, &name)?.into_iter().flat_map(|it| it.grants) {
        let object = match grant.object {
            Object::View(name) => Some(name),
            Object::Dataset(key) => catalog::dataset(view, key, LogIndex::MAX)?.map(|it| it.name),
        };
        if let Some(object) = object
            && crate::schemas::split(object.as_str(), scope)?.0 == schema
        {
            return Err(invalid(format!(
                "user {user} has a grant on {object} itself; revoke that first, or keep it with REVOKE .. ON SCHEMA"
            )));
        }
    }
    // An undrop would bring these back.
    for (key, trashed) in catalog::trash(view)? {
        if trashed.grants.iter().any(|(holder, ..)| *holder == name)
            && let Some(table) = catalog::dataset(view, key, LogIndex::MAX)?.map(|it| it.name)
            && crate::schemas::split(table.as_str(), scope)?.0 == schema
        {
            return Err(invalid(format!(
                "user {user} has a grant on the dropped table {table}; purge that table first, undrop it and revoke the grant, or keep it with REVOKE .. ON SCHEMA"
            )));
        }
    }
    Ok(())
}
