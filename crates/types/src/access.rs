//! Users and privileges, as the log stores them.
//!
//! Only verifiers of secrets are stored. A role on a dataset applies to that incarnation, so a
//! later dataset of the same name does not inherit it.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use bincode::{Decode, Encode};

use crate::{DatasetKey, DatasetName, SecretName, UserName};

/// What somebody may do; each may do what those before it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Role {
    /// Reads.
    Reader,
    /// Changes rows; on everything, also which datasets and views there are.
    Writer,
    /// Changes who may do what, and the cluster. Only on everything.
    Admin,
}

/// Something that a role can be on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Object {
    /// A dataset, in this life of its name.
    Dataset(DatasetKey),
    /// A view.
    View(DatasetName),
}

/// A role on one thing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Grant {
    /// On what.
    pub object: Object,
    /// The role; never [`Role::Admin`].
    pub role: Role,
}

/// What is kept of a secret: a verifier of SCRAM-SHA-256 (RFC 5802 section 3).
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct Secret {
    /// What its user calls it.
    pub name: SecretName,
    /// `StoredKey`: checks what a client proves.
    pub stored_key: [u8; 32],
    /// `ServerKey`: proves to the client that the server knows it.
    pub server_key: [u8; 32],
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret({})", self.name)
    }
}

/// Changes who may do what.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AccessChange {
    /// Makes a user.
    CreateUser {
        /// The name; nobody has it.
        name: UserName,
        /// A role on everything.
        role: Option<Role>,
        /// The salt of all secrets of the user.
        salt: [u8; 16],
        /// How often they are hashed.
        iterations: u32,
        /// The first of them.
        secret: Secret,
    },
    /// Ends a user, with all secrets and roles.
    DropUser {
        /// The user.
        name: UserName,
    },
    /// Gives a user a role on everything, in the place of the one before.
    SetRole {
        /// The user.
        user: UserName,
        /// The role; nothing takes it away.
        role: Option<Role>,
    },
    /// Gives a user a secret, in the place of one with the same name.
    PutSecret {
        /// The user.
        user: UserName,
        /// The secret.
        secret: Secret,
    },
    /// Ends a secret.
    DropSecret {
        /// The user.
        user: UserName,
        /// What the user calls it.
        name: SecretName,
    },
    /// Gives a user a role on one thing, in the place of the one before.
    Grant {
        /// The user.
        user: UserName,
        /// On what.
        object: Object,
        /// The role; nothing takes it away.
        role: Option<Role>,
    },
    /// As `CreateUser`, with a secret that expires. Needs entry format 14, as those below do.
    #[expect(missing_docs, reason = "the fields of `CreateUser`, and a Unix time")]
    CreateExpiring {
        name: UserName,
        role: Option<Role>,
        salt: [u8; 16],
        iterations: u32,
        secret: Secret,
        expires_at_ms: u64,
    },
    /// As `PutSecret`, with a secret that expires.
    #[expect(missing_docs, reason = "the fields of `PutSecret`, and a Unix time")]
    PutExpiring { user: UserName, secret: Secret, expires_at_ms: u64 },
    /// Sets a user's role on whatever is in a schema, now or later.
    GrantSchema {
        /// The user.
        user: UserName,
        /// The schema, which may be `public`.
        schema: String,
        /// `None` revokes the role.
        role: Option<Role>,
    },
}

impl AccessChange {
    /// Returns whom it is about.
    #[must_use]
    pub fn user(&self) -> &UserName {
        match self {
            Self::CreateUser { name, .. }
            | Self::CreateExpiring { name, .. }
            | Self::DropUser { name } => name,
            Self::SetRole { user, .. }
            | Self::PutSecret { user, .. }
            | Self::DropSecret { user, .. }
            | Self::PutExpiring { user, .. }
            | Self::GrantSchema { user, .. }
            | Self::Grant { user, .. } => user,
        }
    }
}

/// What a caller may do.
///
/// The default is everything: whoever has a node in their own program can do what they like with it. A server says what those who
/// call it may do.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Rights {
    everywhere: Option<Role>,
    grants: Arc<[Grant]>,
}

impl Default for Rights {
    fn default() -> Self {
        Self::of(Some(Role::Admin), Vec::new())
    }
}

impl Rights {
    /// Returns the rights of somebody with a role on everything, or none, and roles on single things.
    #[must_use]
    pub fn of(everywhere: Option<Role>, grants: Vec<Grant>) -> Self {
        Self { everywhere, grants: grants.into() }
    }

    /// Returns the rights of nobody.
    #[must_use]
    pub fn none() -> Self {
        Self::of(None, Vec::new())
    }

    /// Returns the roles on single things.
    #[must_use]
    pub fn grants(&self) -> &[Grant] {
        &self.grants
    }

    /// Says whether a role is held on everything.
    #[must_use]
    pub fn everywhere(&self, role: Role) -> bool {
        self.everywhere.is_some_and(|held| role <= held)
    }

    /// Says whether a role is held on a dataset.
    #[must_use]
    pub fn on_dataset(&self, dataset: DatasetKey, role: Role) -> bool {
        self.everywhere(role) || self.has(role, |object| *object == Object::Dataset(dataset))
    }

    /// Says whether a role is held on a view.
    #[must_use]
    pub fn on_view(&self, view: &DatasetName, role: Role) -> bool {
        let is_it = |object: &Object| matches!(object, Object::View(name) if name == view);
        self.everywhere(role) || self.has(role, is_it)
    }

    /// Says whether a role is held on anything at all.
    #[must_use]
    pub fn somewhere(&self, role: Role) -> bool {
        self.everywhere(role) || self.has(role, |_| true)
    }

    /// Returns whether every role of `other` is held here too.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.everywhere <= self.everywhere
            && other.grants.iter().all(|it| self.has(it.role, |object| *object == it.object))
    }

    fn has(&self, role: Role, is_it: impl Fn(&Object) -> bool) -> bool {
        self.grants.iter().any(|grant| role <= grant.role && is_it(&grant.object))
    }
}

impl Role {
    /// All roles, the least first.
    pub const ALL: [Self; 3] = [Self::Reader, Self::Writer, Self::Admin];

    /// Returns the role's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Writer => "writer",
            Self::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = crate::Error;

    fn from_str(text: &str) -> Result<Self, crate::Error> {
        let found = Self::ALL.into_iter().find(|role| role.name() == text);
        found.ok_or_else(|| crate::Error::Role { text: text.chars().take(32).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DatasetId, Incarnation};

    #[test]
    fn a_role_on_one_life_of_a_dataset_is_none_on_the_next() {
        let of = |incarnation| DatasetKey { id: DatasetId([1; 16]), incarnation };
        let (first, second) = (of(Incarnation(7)), of(Incarnation(9)));
        let grant = Grant { object: Object::Dataset(first), role: Role::Writer };
        let rights = Rights::of(None, vec![grant]);
        assert!(rights.on_dataset(first, Role::Reader) && rights.on_dataset(first, Role::Writer));
        assert!(!rights.on_dataset(second, Role::Reader) && !rights.everywhere(Role::Reader));
    }

    #[test]
    fn a_role_on_everything_is_one_on_each_thing_and_no_higher_one() {
        let view: DatasetName = "v".parse().expect("a name");
        let rights = Rights::of(Some(Role::Reader), Vec::new());
        assert!(rights.on_view(&view, Role::Reader) && !rights.on_view(&view, Role::Writer));
        assert!(!Rights::none().on_view(&view, Role::Reader));
        assert!(Rights::default().everywhere(Role::Admin));
    }

    #[test]
    fn users_have_plain_names_and_roles_are_words() {
        for name in ["ada", "etl-2", "a_b"] {
            assert_eq!(name.parse::<UserName>().expect(name).as_str(), name);
        }
        for bad in ["", "Ada", "2x", "-a", "a.b", "ä", "a b", &"x".repeat(64)] {
            let error = bad.parse::<UserName>().expect_err(bad);
            assert!(matches!(error, crate::Error::Word { .. }), "{error}");
        }
        for role in Role::ALL {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        assert!("owner".parse::<Role>().is_err_and(|error| error.to_string().contains("reader")));
    }

    #[test]
    fn a_role_on_one_thing_is_none_on_another_and_no_higher_one() {
        let (view, other): (DatasetName, DatasetName) =
            ("v".parse().expect("a name"), "w".parse().expect("a name"));
        let grant = Grant { object: Object::View(view.clone()), role: Role::Reader };
        let rights = Rights::of(None, vec![grant.clone()]);
        assert_eq!(rights.grants(), [grant]);
        assert!(rights.on_view(&view, Role::Reader) && !rights.on_view(&view, Role::Writer));
        assert!(!rights.on_view(&other, Role::Reader));
        assert!(rights.somewhere(Role::Reader) && !rights.somewhere(Role::Writer));
        assert!(!Rights::none().somewhere(Role::Reader));
        assert!(Rights::of(Some(Role::Writer), Vec::new()).somewhere(Role::Writer));
    }

    #[test]
    fn a_change_says_whom_it_is_about_and_what_is_kept_of_a_secret_is_not_shown() {
        let user = || "ada".parse::<UserName>().expect("a name");
        let name = || "laptop".parse::<SecretName>().expect("a name");
        let secret = || Secret { name: name(), stored_key: [7; 32], server_key: [8; 32] };
        let object = Object::View("v".parse().expect("a name"));
        let (salt, iterations) = ([1; 16], 4_096);
        let changes = [
            AccessChange::CreateUser {
                name: user(),
                role: None,
                salt,
                iterations,
                secret: secret(),
            },
            AccessChange::DropUser { name: user() },
            AccessChange::SetRole { user: user(), role: Some(Role::Admin) },
            AccessChange::PutSecret { user: user(), secret: secret() },
            AccessChange::DropSecret { user: user(), name: name() },
            AccessChange::Grant { user: user(), object, role: None },
        ];
        assert!(changes.iter().all(|change| *change.user() == user()));
        assert_eq!(format!("{:?}", secret()), "Secret(laptop)");
    }
}
