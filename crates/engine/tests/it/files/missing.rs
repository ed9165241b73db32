//! The incremental search for missing data files.

use std::cell::RefCell;

use alluvium_engine::Error;
use alluvium_engine::internals::MissingFiles;
use alluvium_metastore::Changed;
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation};

fn dataset(number: u64) -> DatasetKey {
    DatasetKey { id: DatasetId([1; 16]), incarnation: Incarnation(number) }
}

#[test]
fn a_look_costs_what_changed_and_one_that_fails_is_made_again() {
    let (mut lacking, looked) = (MissingFiles::default(), RefCell::new(Vec::new()));
    let mut look = |changed: Changed, found: &[u64]| {
        looked.borrow_mut().clear();
        let all = || Ok((1..=3).map(dataset).collect());
        let refreshed = lacking.refresh(changed, all, |dataset| {
            looked.borrow_mut().push(dataset.incarnation.0);
            match found {
                [] => Err(Error::NotForObjects),
                found => Ok(found.iter().copied().map(FileId).collect()),
            }
        });
        let files: Vec<_> =
            lacking.files.iter().map(|key| (key.0.incarnation.0, key.1.0)).collect();
        (refreshed.is_ok(), looked.borrow().clone(), files)
    };
    let all = vec![(1, 7), (2, 7), (3, 7)];
    assert_eq!(look(Changed::All, &[7]), (true, vec![1, 2, 3], all.clone()));
    assert_eq!(look(Changed::default(), &[8]), (true, vec![], all.clone()));
    let second = || Changed::These([dataset(2)].into());
    assert_eq!(look(second(), &[]), (false, vec![2], all));
    assert_eq!(
        look(Changed::default(), &[8, 9]),
        (true, vec![2], vec![(1, 7), (2, 8), (2, 9), (3, 7)])
    );
}
