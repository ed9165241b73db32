//! Users and their privileges.
//!
//! The last administrator cannot be removed. Invariant: a role is on everything, or on an object
//! that exists.

use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::limits::{GRANTS_MAX, SECRETS_MAX, USERS_MAX};
use alluvium_types::{
    AccessChange, DefinitionFault, Grant, Object, Outcome, Rejection, Role, Secret, UserName,
};

use crate::record::UserRecord;
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::properties::put_unless_default;
use super::session;
use crate::catalog::UserExtension;

pub(super) fn apply(draft: &mut Draft<'_>, change: &AccessChange) -> Result<Outcome, Stop> {
    let name = change.user();
    let before = catalog::user(draft.view(), name)?;
    if let AccessChange::CreateUser { role, salt, iterations, secret, .. }
    | AccessChange::CreateExpiring { role, salt, iterations, secret, .. } = change
    {
        if before.is_some() {
            return Err(Rejection::UserExists { name: name.clone() }.into());
        }
        if USERS_MAX <= catalog::users(draft.view())?.len() {
            return Err(draft.illegal("there are 1,024 users already"));
        }
        let (secrets, grants, changed_at) = (vec![secret.clone()], Vec::new(), draft.index);
        let (role, salt, iterations) = (*role, *salt, *iterations);
        let record = UserRecord { role, salt, iterations, secrets, grants, changed_at };
        if IDENTITY_FORMAT <= catalog::format(draft.view())? {
            forget_predecessor(draft, name)?;
        }
        draft.put(Table::User, Key::user(name), &record)?;
        extend(draft, change)?;
        return Ok(Outcome::AccessChanged);
    }
    let before = before.ok_or_else(|| Rejection::UserNotFound { name: name.clone() })?;
    let after = changed(draft, &before, change)?;
    let was_admin = is_lasting_admin(&before, &catalog::user_extension(draft.view(), name)?);
    let extension = extend(draft, change)?;
    if was_admin && !after.as_ref().is_some_and(|it| is_lasting_admin(it, &extension)) {
        let mut has_other = false;
        for (other, record) in catalog::users(draft.view())? {
            has_other |= other != *name
                && is_lasting_admin(&record, &catalog::user_extension(draft.view(), &other)?);
        }
        if !has_other {
            return Err(Rejection::LastAdmin { name: name.clone() }.into());
        }
    }
    match after {
        Some(after) => draft.put(Table::User, Key::user(name), &after)?,
        None => draft.delete(Table::User, Key::user(name)),
    }
    Ok(Outcome::AccessChanged)
}

fn is_lasting_admin(user: &UserRecord, extension: &UserExtension) -> bool {
    user.is_admin() && extension.expiries.len() < user.secrets.len()
}

/// Applies a change to the extension of its user's record, and returns the result.
fn extend(draft: &mut Draft<'_>, change: &AccessChange) -> Result<UserExtension, Stop> {
    let mut user = catalog::user_extension(draft.view(), change.user())?;
    match change {
        AccessChange::CreateUser { .. }
        | AccessChange::SetRole { .. }
        | AccessChange::Grant { .. } => return Ok(user),
        AccessChange::DropUser { .. } => user = UserExtension::default(),
        AccessChange::PutSecret { secret: Secret { name, .. }, .. }
        | AccessChange::DropSecret { name, .. } => {
            user.expiries.remove(name);
        }
        AccessChange::CreateExpiring { secret, expires_at_ms, .. }
        | AccessChange::PutExpiring { secret, expires_at_ms, .. } => {
            user.expiries.insert(secret.name.clone(), *expires_at_ms);
        }
        AccessChange::GrantSchema { role: Some(Role::Admin), .. } => {
            return Err(draft.illegal("the admin role can only be global"));
        }
        AccessChange::GrantSchema { schema, role, .. } => {
            if schema != catalog::PUBLIC_SCHEMA && !catalog::has_namespace(draft.view(), schema)? {
                return Err(
                    Rejection::Definition(DefinitionFault::SchemaNotFound(schema.clone())).into()
                );
            }
            user.schemas.remove(schema);
            user.schemas.extend(role.map(|role| (schema.clone(), role)));
            if GRANTS_MAX < user.schemas.len() {
                return Err(draft.illegal("a user has a role on at most 512 schemas"));
            }
        }
    }
    put_unless_default(draft, Table::UserExtension, Key::user(change.user()), &user)?;
    Ok(user)
}

/// Revokes the roles on a dropped schema.
pub(super) fn forget_schema(draft: &mut Draft<'_>, schema: &str) -> Result<(), Stop> {
    for (name, _) in catalog::users(draft.view())? {
        let mut user = catalog::user_extension(draft.view(), &name)?;
        if user.schemas.remove(schema).is_some() {
            put_unless_default(draft, Table::UserExtension, Key::user(&name), &user)?;
        }
    }
    Ok(())
}

/// Removes what still refers to a dropped user of this name, so that a new one inherits nothing. The
/// salt cannot tell them apart: it is derived from the name.
fn forget_predecessor(draft: &mut Draft<'_>, name: &UserName) -> Result<(), Stop> {
    for (dataset, mut record) in catalog::trash(draft.view())? {
        if record.grants.iter().any(|(user, ..)| user == name) {
            record.grants.retain(|(user, ..)| user != name);
            draft.put(Table::Trash, Key::dataset(dataset), &record)?;
        }
    }
    for (view, mut record) in catalog::stored_queries(draft.view())? {
        if record.view.owner.as_ref() == Some(name) && record.owner_salt.take().is_some() {
            super::query_views::update(draft, &view, record)?;
        }
    }
    super::consumers::forget_owner(draft, name)?;
    Ok(session::close_owned(draft, name)?)
}

/// Returns a user as a change leaves it; nothing when it ends.
fn changed(
    draft: &Draft<'_>,
    before: &UserRecord,
    change: &AccessChange,
) -> Result<Option<UserRecord>, Stop> {
    let mut user = UserRecord { changed_at: draft.index, ..before.clone() };
    match change {
        AccessChange::GrantSchema { .. } => {}
        AccessChange::CreateUser { .. } | AccessChange::CreateExpiring { .. } => {
            unreachable!("nobody was there before")
        }
        AccessChange::DropUser { .. } => return Ok(None),
        AccessChange::SetRole { role, .. } => user.role = *role,
        AccessChange::PutSecret { secret, .. } | AccessChange::PutExpiring { secret, .. } => {
            user.secrets.retain(|other| other.name != secret.name);
            user.secrets.push(secret.clone());
            user.secrets.sort_by(|one, other| one.name.cmp(&other.name));
            if SECRETS_MAX < user.secrets.len() {
                return Err(draft.illegal("a user has at most 8 secrets"));
            }
        }
        AccessChange::DropSecret { name, .. } => {
            user.secrets.retain(|other| other.name != *name);
            if user.secrets.len() == before.secrets.len() {
                return Err(draft.illegal(&format!("the user has no secret \"{name}\"")));
            }
        }
        AccessChange::Grant { object, role, .. } => {
            user.grants.retain(|grant| grant.object != *object);
            if let Some(role) = *role {
                check_grant(draft, object, role)?;
                user.grants.push(Grant { object: object.clone(), role });
                user.grants.sort_by(|one, other| one.object.cmp(&other.object));
            }
            if GRANTS_MAX < user.grants.len() {
                return Err(draft.illegal("a user has a role on at most 512 things"));
            }
        }
    }
    Ok(Some(user))
}

fn check_grant(draft: &Draft<'_>, object: &Object, role: Role) -> Result<(), Stop> {
    if role == Role::Admin {
        return Err(draft.illegal("an admin is one on everything"));
    }
    match object {
        Object::Dataset(dataset) => draft.live_dataset(*dataset).map(drop),
        Object::View(name) if catalog::view_changed_at(draft.view(), name)?.is_none() => {
            Err(Rejection::ViewNotFound { name: name.clone() }.into())
        }
        Object::View(_) if role == Role::Writer => {
            Err(draft.illegal("a view can only be read: it is changed by what it is over"))
        }
        Object::View(_) => Ok(()),
    }
}

/// Returns the users with a role on an object, each with its salt.
pub(super) fn holders(
    draft: &Draft<'_>,
    object: &Object,
) -> Result<Vec<(UserName, [u8; 16], Role)>, Stop> {
    let role_of = |(name, user): (UserName, UserRecord)| {
        Some((name, user.salt, user.grants.iter().find(|grant| grant.object == *object)?.role))
    };
    Ok(catalog::users(draft.view())?.into_iter().filter_map(role_of).collect())
}

/// Gives their roles back to those [`holders`] that still exist and are below their limit.
pub(super) fn restore(
    draft: &mut Draft<'_>,
    object: &Object,
    holders: &[(UserName, [u8; 16], Role)],
) -> Result<(), Stop> {
    for (name, salt, role) in holders {
        let is_same = |user: &UserRecord| user.salt == *salt && user.grants.len() < GRANTS_MAX;
        let Some(mut user) = catalog::user(draft.view(), name)?.filter(is_same) else { continue };
        user.grants.push(Grant { object: object.clone(), role: *role });
        user.grants.sort_by(|one, other| one.object.cmp(&other.object));
        draft.put(Table::User, Key::user(name), &user)?;
    }
    Ok(())
}

/// Takes the roles on something that ends: what has its name later is another thing.
pub(super) fn forget(draft: &mut Draft<'_>, object: &Object) -> Result<(), Stop> {
    let users: Vec<(UserName, UserRecord)> = catalog::users(draft.view())?;
    for (name, mut user) in users {
        let before = user.grants.len();
        user.grants.retain(|grant| grant.object != *object);
        if user.grants.len() < before {
            draft.put(Table::User, Key::user(&name), &user)?;
        }
    }
    Ok(())
}
