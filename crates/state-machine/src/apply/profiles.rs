//! Search profiles. Invariant: at most one is active, and meanwhile its definition changes
//! only with the names of its tables.

use alluvium_types::limits::PROFILES_MAX;
use alluvium_types::{Outcome, ProfileChange, ProfileFault, ProfileOptions, Rejection};

use super::draft::{Draft, Stop};
use super::properties::put_unless_default;
use crate::record::ProfileRecord;
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, change: &ProfileChange) -> Result<Outcome, Stop> {
    use ProfileChange::{Put, PutWith};
    let (name, all) = (change.name(), catalog::profiles(draft.view())?);
    let refused = |reason| Stop::from(Rejection::Profile { name: name.to_owned(), reason });
    let options =
        if let PutWith { options, .. } = change { options } else { &ProfileOptions::default() };
    if matches!(change, Put { .. } | PutWith { .. } | ProfileChange::Drop { .. }) {
        super::dependencies::forget_profile(draft, name)?;
    }
    match (change, all.iter().find(|record| record.name == name)) {
        (Put { profile, .. } | PutWith { profile, .. }, Some(known))
            if known.profile == *profile
                && catalog::profile_options(draft.view(), name)? == *options => {}
        (Put { .. } | PutWith { .. } | ProfileChange::Drop { .. }, Some(known))
            if known.is_active =>
        {
            return Err(refused(ProfileFault::Active));
        }
        (Put { .. } | PutWith { .. }, None) if PROFILES_MAX <= all.len() => {
            return Err(refused(ProfileFault::TooMany));
        }
        (Put { profile, .. } | PutWith { profile, .. }, _) => {
            profile.check(name).and_then(|()| options.check(profile)).map_err(refused)?;
            put_unless_default(draft, Table::ProfileOptions, Key::profile(name), options)?;
            let record =
                ProfileRecord { name: name.to_owned(), profile: profile.clone(), is_active: false };
            draft.put(Table::Profile, Key::profile(name), &record)?;
        }
        (_, None) => return Err(refused(ProfileFault::NotFound)),
        (ProfileChange::Drop { .. }, Some(_)) => {
            draft.delete(Table::Profile, Key::profile(name));
            put_unless_default(draft, Table::ProfileOptions, Key::profile(name), options)?;
        }
        (ProfileChange::Deactivate { .. }, Some(known)) if !known.is_active => {
            return Err(refused(ProfileFault::NotActive));
        }
        (ProfileChange::Activate { .. } | ProfileChange::Deactivate { .. }, Some(_)) => {
            for record in &all {
                let is_active =
                    record.name == name && matches!(change, ProfileChange::Activate { .. });
                if is_active != record.is_active {
                    let changed = ProfileRecord { is_active, ..record.clone() };
                    draft.put(Table::Profile, Key::profile(&record.name), &changed)?;
                }
            }
        }
    }
    Ok(Outcome::Maintained)
}
