//! `CREATE USER`, `ALTER USER`, `DROP USER`, `GRANT` and `REVOKE`. No error repeats a password.

use std::collections::BTreeSet;
use std::fmt;

use arrow::compute::kernels::cast_utils::string_to_datetime;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use alluvium_types::Role;

use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};
use crate::parser::passwords::without_found;
use crate::syntax::normalized;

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
    /// `GRANT` of a role, or of privileges on one dataset or view.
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

/// A statement, before its names are looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedAccess {
    /// A statement that names no table or view.
    Whole(AccessStatement),
    /// `GRANT` or `REVOKE` on an object.
    Privileges {
        /// True for `GRANT`.
        gives: bool,
        /// The names of the privileges.
        privileges: BTreeSet<String>,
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

/// Reads what follows `GRANT` or `REVOKE`.
pub(crate) fn privileges(words: &mut Cursor<'_>, gives: bool) -> Result<ParsedAccess, Error> {
    words.privileges(gives)
}

/// Reads a statement about a user, to its end.
pub(crate) fn user(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedAccess, Error> {
    words.at += 1;
    let parsed = match verb {
        "CREATE" => words.new_user(),
        "ALTER" => words.new_password(),
        _ => {
            let if_exists = words.take("IF");
            if if_exists {
                words.expect("EXISTS")?;
            }
            return Ok(ParsedAccess::Whole(AccessStatement::Drop {
                user: words.user()?,
                if_exists,
            }));
        }
    };
    parsed.and_then(|it| words.end().map(|()| ParsedAccess::Whole(it))).map_err(without_found)
}

impl Cursor<'_> {
    fn new_password(&mut self) -> Result<AccessStatement, Error> {
        let user = self.user()?;
        self.take("WITH");
        if self.take("VALID") {
            return Err(unsupported("VALID UNTIL without PASSWORD"));
        }
        let password = self.password()?;
        Ok(AccessStatement::SetPassword { user, password, expires_at_ms: self.valid_until()? })
    }

    /// Reads the name of a user. One without quotes is in lowercase.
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
    fn privileges(&mut self, gives: bool) -> Result<ParsedAccess, Error> {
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
        let mut privileges = BTreeSet::new();
        loop {
            privileges.insert(self.ident()?.value.to_uppercase());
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
        if gives && is_schema && !is_all && privileges.contains("ALL") {
            return Err(unsupported("GRANT ALL ON SCHEMA; use GRANT ALL ON ALL TABLES IN SCHEMA"));
        }
        self.take("TABLE");
        let on = if is_schema { vec![self.ident()?] } else { self.name()? };
        if self.next() == Some(&Token::Comma) {
            return Err(unsupported("more than one table in GRANT or REVOKE"));
        }
        self.expect(to)?;
        Ok(ParsedAccess::Privileges {
            gives,
            privileges,
            on,
            is_schema,
            is_all_tables: is_all,
            user: self.user()?,
        })
    }
}
