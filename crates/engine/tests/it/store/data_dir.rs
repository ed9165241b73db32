//! The identity and the lock of a data directory.

use std::path::Path;

use alluvium_engine::internals::{
    Claim, DataDir, IDENTITY_FILE, NewIdentity, NodeIdentity, encode_identity,
};
use alluvium_engine::{Error, RealMachine};
use alluvium_stdx::durable;

fn open(root: &Path, node_id: u64) -> Result<NodeIdentity, Error> {
    owned(root, node_id).map(|dir| dir.identity())
}

fn owned(root: &Path, node_id: u64) -> Result<DataDir, Error> {
    let new = NewIdentity { node_id, cluster_id: None, joined: false };
    Claim::take(root)?.open(Some(node_id), new, &RealMachine::default())
}

#[test]
fn a_node_that_joined_is_told_from_one_that_founded() {
    let root = tempfile::tempdir().expect("temporary directory");
    let new = NewIdentity { node_id: 3, cluster_id: Some(7), joined: true };
    let claim = Claim::take(root.path()).expect("new");
    assert_eq!(claim.identity().expect("looks"), None);
    let dir = claim.open(None, new, &RealMachine::default()).expect("new");
    let expected = NodeIdentity { cluster_id: 7, node_id: 3, joined: true };
    assert_eq!(dir.identity(), expected);
    drop(dir);
    let claim = Claim::take(root.path()).expect("free");
    assert_eq!(claim.identity().expect("looks"), Some(expected));
    assert_eq!(encode_identity(expected)[8..16], [1, 0, 1, 0, 0, 0, 0, 0]);
}

#[test]
fn a_directory_keeps_its_identity_and_refuses_another_node() {
    let root = tempfile::tempdir().expect("temporary directory");
    let first = open(root.path(), 1).expect("new");
    assert_eq!(open(root.path(), 1).expect("again"), first);
    let error = open(root.path(), 2).expect_err("another node");
    assert!(matches!(error, Error::ForeignDirectory { found: 1, expected: 2, .. }), "{error}");
}

#[test]
fn a_directory_in_use_is_refused_and_free_again_when_its_owner_is_gone() {
    let root = tempfile::tempdir().expect("temporary directory");
    let owner = owned(root.path(), 1).expect("new");
    let error = open(root.path(), 1).expect_err("locked");
    assert!(matches!(error, Error::DirectoryLocked { .. }), "{error}");
    drop(owner);
    assert_eq!(open(root.path(), 1).expect("free").node_id, 1);
}

#[test]
fn those_who_look_share_a_directory_and_keep_others_out_of_it() {
    let root = tempfile::tempdir().expect("temporary directory");
    let look = || DataDir::look(root.path(), Some(1));
    let error = look().expect_err("nothing is made");
    assert!(matches!(error, Error::DirectoryUnusable { .. }), "{error}");
    assert_eq!(std::fs::read_dir(root.path()).expect("lists").count(), 0);
    let owner = owned(root.path(), 1).expect("new");
    assert!(matches!(look().expect_err("locked"), Error::DirectoryLocked { .. }));
    drop(owner);
    let both = (look().expect("free"), look().expect("shared"));
    let error = open(root.path(), 1).expect_err("somebody looks");
    assert!(matches!(error, Error::DirectoryLocked { .. }), "{error}");
    drop(both);
    assert_eq!(open(root.path(), 1).expect("free").node_id, 1);
}

#[test]
fn every_flipped_bit_of_the_identity_is_found() {
    let root = tempfile::tempdir().expect("temporary directory");
    open(root.path(), 1).expect("new");
    let path = root.path().join(IDENTITY_FILE);
    let good = std::fs::read(&path).expect("read");
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 1;
        durable::write(&path, &bad).expect("write");
        let error = open(root.path(), 1).expect_err("damaged");
        let found = matches!(error, Error::DamagedIdentity { .. } | Error::NewerDirectory { .. });
        assert!(found, "byte {at}: {error}");
    }
}

#[test]
fn a_newer_format_is_refused_by_name() {
    let root = tempfile::tempdir().expect("temporary directory");
    open(root.path(), 1).expect("new");
    let path = root.path().join(IDENTITY_FILE);
    let mut bytes = std::fs::read(&path).expect("read");
    bytes[8] = 9;
    durable::write(&path, &bytes).expect("write");
    let error = open(root.path(), 1).expect_err("newer");
    let named = matches!(error, Error::NewerDirectory { found: 9, supported: 1, .. });
    assert!(named, "{error}");
}

#[test]
fn a_directory_with_foreign_content_is_not_made_ours() {
    let root = tempfile::tempdir().expect("temporary directory");
    durable::write(&root.path().join("thesis.tex"), b"years of work").expect("write");
    let error = open(root.path(), 1).expect_err("foreign");
    assert!(matches!(&error, Error::NotADataDirectory { found, .. } if found == "thesis.tex"));
}
