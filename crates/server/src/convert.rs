//! Lossless conversions between messages and the engine's callers. Those of columns and options are
//! in [`alluvium_messages`].

use alluvium_engine::backup::Definitions;
use alluvium_engine::{AccessRequest, Caller, NewSecret, Properties, SearchFault};
pub use alluvium_messages::{
    Error, change_to, changes_from, field_to, fields_from, options_from, type_to,
};
use alluvium_proto::v1;
use alluvium_proto::v1::expiring_secret::Change as Expiring;
use alluvium_types::{
    BucketPlace, Credentials, Field, LogIndex, Role, Schema, Sequence, SessionId, codec,
};

/// Reads who calls; an absent message is a caller without a name.
#[must_use]
pub fn caller_from(message: Option<v1::Caller>) -> Caller {
    let message = message.unwrap_or_default();
    Caller {
        actor: message.actor,
        session: message.session.map(|s| (SessionId(s.id), Sequence(s.sequence))),
        expected_index: message.expected_index.map(LogIndex),
    }
}

/// Makes the message for a caller.
#[must_use]
pub fn caller_to(caller: &Caller) -> v1::Caller {
    v1::Caller {
        actor: caller.actor.clone(),
        session: caller
            .session
            .map(|(id, sequence)| v1::Session { id: id.0, sequence: sequence.0 }),
        expected_index: caller.expected_index.map(|index| index.0),
    }
}

/// Reads a role; nothing stands for none.
///
/// # Errors
/// [`Error`] for one that is not known here.
pub fn role_from(message: i32) -> Result<Option<Role>, Error> {
    let unknown = |_| Error::Impossible { field: "role", value: message.to_string() };
    let role = v1::Role::try_from(message).map_err(unknown)?;
    Ok(match role {
        v1::Role::None => None,
        v1::Role::Reader => Some(Role::Reader),
        v1::Role::Writer => Some(Role::Writer),
        v1::Role::Admin => Some(Role::Admin),
    })
}

/// Makes the message for a role, or for none.
#[must_use]
pub fn role_to(role: Option<Role>) -> v1::Role {
    match role {
        None => v1::Role::None,
        Some(Role::Reader) => v1::Role::Reader,
        Some(Role::Writer) => v1::Role::Writer,
        Some(Role::Admin) => v1::Role::Admin,
    }
}

/// Reads a change of who may do what.
///
/// # Errors
/// [`Error`] when a part is missing, or a role is unknown.
pub fn access_from(
    change: Option<v1::change_access_request::Change>,
) -> Result<AccessRequest, Error> {
    use v1::change_access_request::Change;
    let secret = |secret: Option<v1::Secret>| {
        let v1::Secret { name, text } = secret.ok_or(Error::Missing { field: "secret" })?;
        Ok::<_, Error>(NewSecret { name, text })
    };
    Ok(match change.ok_or(Error::Missing { field: "change" })? {
        Change::CreateUser(new) => {
            let (role, secret) = (role_from(new.role)?, secret(new.secret)?);
            AccessRequest::CreateUser { name: new.name, role, secret }
        }
        Change::Expiring(v1::ExpiringSecret { expires_at_ms, change }) => {
            access_from(change.map(|it| match it {
                Expiring::CreateUser(new) => Change::CreateUser(new),
                Expiring::PutSecret(put) => Change::PutSecret(put),
            }))?
            .until(Some(expires_at_ms))
        }
        Change::DropUser(name) => AccessRequest::DropUser { name },
        Change::SetRole(v1::SetRole { user, role }) => {
            AccessRequest::SetRole { user, role: role_from(role)? }
        }
        Change::PutSecret(put) => {
            AccessRequest::PutSecret { user: put.user, secret: secret(put.secret)? }
        }
        Change::DropSecret(v1::DropSecret { user, name }) => {
            AccessRequest::DropSecret { user, name }
        }
        Change::SetGrant(v1::SetGrant { user, on, role }) => {
            AccessRequest::Grant { user, on, role: role_from(role)? }
        }
    })
}

/// Makes the message for a change of who may do what.
#[must_use]
pub fn access_to(change: AccessRequest) -> v1::change_access_request::Change {
    use v1::change_access_request::Change;
    let secret = |NewSecret { name, text }| Some(v1::Secret { name, text });
    let role = |role| role_to(role).into();
    match change {
        AccessRequest::CreateUser { name, role: held, secret: new } => {
            Change::CreateUser(v1::CreateUser { name, role: role(held), secret: secret(new) })
        }
        AccessRequest::Expiring(request, at_ms) => expiring(access_to(*request), at_ms),
        AccessRequest::DropUser { name } => Change::DropUser(name),
        AccessRequest::SetRole { user, role: held } => {
            Change::SetRole(v1::SetRole { user, role: role(held) })
        }
        AccessRequest::PutSecret { user, secret: new } => {
            Change::PutSecret(v1::PutSecret { user, secret: secret(new) })
        }
        AccessRequest::DropSecret { user, name } => {
            Change::DropSecret(v1::DropSecret { user, name })
        }
        AccessRequest::Grant { user, on, role: held } => {
            Change::SetGrant(v1::SetGrant { user, on, role: role(held) })
        }
    }
}

/// Lets the new secret of a change expire. Any other change becomes invalid.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others have no new secret")]
pub(crate) fn expiring(
    change: v1::change_access_request::Change,
    expires_at_ms: u64,
) -> v1::change_access_request::Change {
    use v1::change_access_request::Change;
    let change = match change {
        Change::CreateUser(new) => Some(Expiring::CreateUser(new)),
        Change::PutSecret(put) => Some(Expiring::PutSecret(put)),
        _ => None,
    };
    Change::Expiring(v1::ExpiringSecret { expires_at_ms, change })
}

/// Reads the definitions of a table.
///
/// # Errors
/// If its constraints or sequences cannot be decoded.
pub fn properties_from(message: v1::TableProperties) -> Result<Definitions, alluvium_types::Error> {
    let [comments, defaults, declared_types] =
        [message.column_comments, message.defaults, message.declared_types]
            .map(|texts| texts.into_iter().map(|it| (it.column, it.text)).collect());
    let mut properties = Properties {
        comment: message.comment,
        comments,
        defaults,
        is_key_enforced: message.key_enforced,
        declared_types,
        ..Properties::default()
    };
    properties.layout.cluster_by = message.cluster_by;
    if !message.constraints.is_empty() {
        properties.constraints = codec::decode(&message.constraints)?;
    }
    let sequences = (!message.sequences.is_empty()).then(|| codec::decode(&message.sequences));
    let mut definitions = Definitions::default();
    definitions.properties = properties;
    definitions.sequences = sequences.transpose()?.unwrap_or_default();
    Ok(definitions)
}

/// Makes the message for the properties of a table.
#[must_use]
pub fn properties_to(
    Definitions { properties, sequences, .. }: Definitions,
    fields: &[Field],
) -> v1::TableProperties {
    let Properties {
        comment,
        comments,
        defaults,
        is_key_enforced,
        declared_types,
        layout,
        constraints,
    } = properties;
    let [column_comments, defaults, declared_types] =
        [comments, defaults, declared_types].map(|texts| {
            texts.into_iter().map(|(column, text)| v1::ColumnText { column, text }).collect()
        });
    v1::TableProperties {
        comment,
        key_enforced: is_key_enforced,
        cluster_by: layout.cluster_by,
        fields: codec::encode(&fields).expect("the columns were in a log entry").into(),
        constraints: codec::encode(&constraints).expect("they were one record").into(),
        sequences: codec::encode(&sequences).unwrap_or_default().into(),
        column_comments,
        defaults,
        declared_types,
    }
}

/// Reads where a bucket is.
#[must_use]
pub fn place_from(place: v1::BucketPlace) -> BucketPlace {
    let v1::BucketPlace { url, endpoint, region, allow_http, key_file } = place;
    let of_file = |path| Credentials::File { path };
    let credentials = key_file.map_or(Credentials::Environment, of_file);
    BucketPlace { url, endpoint, region, allow_http, credentials }
}

/// Makes the message: where a bucket is.
#[must_use]
pub fn place_to(place: BucketPlace) -> v1::BucketPlace {
    let BucketPlace { url, endpoint, region, allow_http, credentials } = place;
    let key_file = match credentials {
        Credentials::Environment => None,
        Credentials::File { path } => Some(path),
    };
    v1::BucketPlace { url, endpoint, region, allow_http, key_file }
}

/// Returns the right error for a file to embed that has the table's vector column. The file's
/// reader reports that column as unknown, because it is given the other columns only.
#[must_use]
pub fn vectors_given(
    error: &alluvium_ingest::Error,
    table: &Schema,
) -> Option<alluvium_engine::Error> {
    use alluvium_ingest::Error::{Unknown, UnknownAt};
    let (Unknown { columns, .. } | UnknownAt { columns, .. }) = error else { return None };
    let field = table.fields.iter().find(|field| columns.contains(&field.name))?;
    Some(SearchFault::VectorsGiven { column: field.name.clone() }.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_survives_the_way_there_and_back() {
        let caller = Caller {
            actor: "ann".to_owned(),
            session: Some((SessionId(3), Sequence(9))),
            expected_index: Some(LogIndex(0)),
        };
        let back = caller_from(Some(caller_to(&caller)));
        assert_eq!(format!("{back:?}"), format!("{caller:?}"));
        assert_eq!(caller_from(None).session, None);
    }

    #[test]
    fn a_change_of_access_survives_the_way_there_and_back() {
        let (user, name) = (|| "ada".to_owned(), || "laptop".to_owned());
        let secret = || NewSecret { name: name(), text: "a secret of hers".to_owned() };
        let changes = [
            AccessRequest::CreateUser { name: user(), role: Some(Role::Admin), secret: secret() },
            AccessRequest::DropUser { name: user() },
            AccessRequest::SetRole { user: user(), role: Some(Role::Writer) },
            AccessRequest::PutSecret { user: user(), secret: secret() },
            AccessRequest::DropSecret { user: user(), name: name() },
            AccessRequest::Grant { user: user(), on: "t".to_owned(), role: Some(Role::Reader) },
            AccessRequest::Grant { user: user(), on: "t".to_owned(), role: None },
        ];
        for change in changes {
            let back = access_from(Some(access_to(change.clone()))).expect("a message of ours");
            assert_eq!(back, change);
        }
        assert_eq!(access_from(None), Err(Error::Missing { field: "change" }));
        assert!(matches!(role_from(9), Err(Error::Impossible { field: "role", .. })));
    }
}
