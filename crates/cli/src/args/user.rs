//! The arguments of `alluvium user`.

use clap::{Subcommand, ValueEnum};

#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// List users; without the admin role, only yourself
    ///
    /// Prints name, role, grants, secrets (the names of the tokens), changed_at and expiries.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium user list"))]
    List,
    /// Create a user and print their token, which is shown only once
    #[command(after_help = examples!("alluvium user add ada --role reader"))]
    Add {
        /// User name
        name: String,
        /// Global role; without it, the user has no privileges
        #[arg(long, value_enum)]
        role: Option<Role>,
        /// Let the token expire after this time, such as 12h or 90d
        #[arg(long, value_name = "TIME")]
        expires_in: Option<String>,
    },
    /// Remove a user with all their tokens and privileges
    #[command(after_help = examples!("alluvium user remove ada"))]
    Remove {
        /// User name
        name: String,
    },
    /// Set a user's global role
    #[command(after_help = examples!("alluvium user role ada writer"))]
    Role {
        /// User name
        name: String,
        /// Global role
        #[arg(value_enum)]
        role: RoleOrNone,
    },
    /// Grant a user a role on a table, view or schema
    #[command(after_help = examples!("alluvium user grant bob reader flights"))]
    Grant {
        /// User name
        name: String,
        /// Role to grant
        #[arg(value_enum)]
        role: GrantRole,
        /// Table or view name, or `SCHEMA.*` for all that a schema has now or later
        on: String,
    },
    /// Revoke a user's role on a table, view or schema
    #[command(after_help = examples!("alluvium user revoke bob flights"))]
    Revoke {
        /// User name
        name: String,
        /// Table or view name, or `SCHEMA.*` for all that a schema has now or later
        on: String,
    },
    /// Create a token for a user and print it
    #[command(after_help = examples!("alluvium user new-token ada laptop"))]
    NewToken {
        /// User name
        name: String,
        /// Name of the token; an existing token with this name is revoked
        #[arg(default_value = "first")]
        secret: String,
        /// Let the token expire after this time, such as 12h or 90d
        #[arg(long, value_name = "TIME")]
        expires_in: Option<String>,
    },
    /// Revoke one of a user's tokens
    #[command(after_help = examples!("alluvium user end-token ada laptop"))]
    EndToken {
        /// User name
        name: String,
        /// Name of the token, as shown by `user list`
        secret: String,
    },
}

/// A global role. Each includes the privileges of those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// Read all tables and views, the system tables and the log
    Reader,
    /// Also write rows, and create, alter and drop tables and views
    Writer,
    /// Also manage users, buckets and the cluster
    Admin,
}

/// A global role, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleOrNone {
    /// Only the roles granted on individual tables and views
    None,
    /// Read all tables and views, the system tables and the log
    Reader,
    /// Also write rows, and create, alter and drop tables and views
    Writer,
    /// Also manage users, buckets and the cluster
    Admin,
}

/// A role on one table or view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum GrantRole {
    /// Read the table or view
    Reader,
    /// Also write the table's rows
    Writer,
}
