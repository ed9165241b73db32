//! Where files are: a dataset moves whole or not at all, and what users keep has one meaning.

use alluvium_types::{AttestIn, Blob, BlobChange, BucketChange, Keep, KeepChange, location_in};

use super::*;

fn keep(dataset: DatasetKey, change: KeepChange) -> Command {
    Command::Keep(Keep { dataset, change })
}

fn to(machine: &Machine, dataset: DatasetKey, bucket: &str) -> Command {
    let files = catalog::files_hash(&machine.store, dataset).expect("reads");
    keep(dataset, KeepChange::Move { bucket: bucket.to_owned(), files })
}

fn blob(id: Option<u128>) -> Command {
    let blob = id.map(|id| Blob { id, len_bytes: 3, blake3: [1; 32] });
    let bucket = "lake".parse().expect("legal");
    Command::Blob(BlobChange { bucket, name: "a/b".to_owned(), blob })
}

#[test]
fn a_dataset_moves_when_all_its_files_were_copied_and_those_under_way_follow() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let before = machine.dataset(dataset).bucket;
    machine.live_file(dataset, 3);
    let early = to(&machine, dataset, "lake");
    machine.live_file(dataset, 4);
    let changed = "cannot move the table: its files changed while they were being copied";
    assert_rejected(machine.run(early), changed);
    machine.append(dataset, 2);
    let planned = machine.seal(dataset);
    let past = machine.last();
    assert_eq!(machine.run(to(&machine, dataset, "lake")), Outcome::Kept);
    assert_eq!(machine.dataset(dataset).bucket, "lake");
    let of_past = catalog::dataset(&machine.store, dataset, past).expect("reads");
    assert_eq!(of_past.map(|record| record.bucket).as_deref(), Some("lake"), "the past moved too");
    // What was planned before may have been written where it was: it counts when it says that it is here.
    let record = machine.file(dataset, planned).expect("it is planned");
    let written = crate::workload::written(&machine.store, dataset, &record, 0).expect("reads");
    let outcome = AttestOutcome::Written(Box::new(written));
    let attest = Attest { dataset, file: planned, outcome };
    let elsewhere = format!(
        "data file {planned}: its table was moved while it was being written; it will be written again"
    );
    assert_rejected(machine.run(Command::Attest(attest.clone())), &elsewhere);
    let within = |bucket: &str| {
        Command::AttestIn(AttestIn { bucket: bucket.to_owned(), attest: attest.clone() })
    };
    assert_rejected(machine.run(within(&before)), &elsewhere);
    assert_eq!(machine.run(within("lake")), Outcome::Attested { file: planned });
    // On, but not before the first bucket is empty; and never back to one that others may still delete in.
    let leaving = "cannot move the table: its previous move is not finished: the old bucket still has its files";
    assert_rejected(machine.run(to(&machine, dataset, "local")), leaving);
    let left = catalog::leaving(&machine.store).expect("reads");
    assert_eq!(left.iter().map(|(_, it)| &it.bucket).collect::<Vec<_>>(), [&before]);
    let gone = || keep(dataset, KeepChange::Left);
    assert_eq!(machine.run(gone()), Outcome::Kept);
    assert_eq!(machine.run(to(&machine, dataset, "local")), Outcome::Kept);
    assert_eq!(machine.run(gone()), Outcome::Kept);
    for bucket in ["lake", before.as_str()] {
        let Outcome::Rejected(refused) = machine.run(to(&machine, dataset, bucket)) else {
            panic!("it is back in {bucket}")
        };
        assert!(refused.to_string().contains("moved out of that bucket before"), "{refused}");
    }
    assert_eq!(machine.run(to(&machine, dataset, "cold")), Outcome::Kept);
    assert_eq!(machine.run(gone()), Outcome::Kept);
    assert_eq!(machine.run(to(&machine, dataset, "local")), Outcome::Kept, "each node's own");
}

#[test]
fn a_dataset_comes_back_to_a_bucket_in_a_new_location_that_holds_the_bucket() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let end = || Command::Bucket(BucketChange::Drop { name: "lake".parse().expect("legal") });
    let gone = || keep(dataset, KeepChange::Left);
    let (first, second) = (location_in("lake", 1), location_in("lake", 2));
    machine.run(buckets::put("s3://a", false));
    for location in [first.as_str(), "local", second.as_str()] {
        assert_eq!(machine.run(to(&machine, dataset, location)), Outcome::Kept, "{location}");
        assert_eq!(machine.dataset(dataset).bucket, location);
        let locations = catalog::locations(&machine.store).expect("reads");
        assert!(locations.contains(location), "{locations:?}");
        if location != "local" {
            assert_rejected(machine.run(end()), "bucket \"lake\" is in use by t");
        }
        assert_eq!(machine.run(gone()), Outcome::Kept);
    }
    assert!(!catalog::locations(&machine.store).expect("reads").contains(&first), "nobody has it");
    assert_eq!(machine.run(to(&machine, dataset, "local")), Outcome::Kept);
    let left = "bucket \"lake\" is in use by files that are still to be deleted";
    assert_rejected(machine.run(end()), left);
    assert_eq!(machine.run(gone()), Outcome::Kept);
    assert_eq!(machine.run(end()), Outcome::BucketsChanged);
    let late = to(&machine, dataset, &location_in("lake", 3));
    assert_rejected(machine.run(late), "bucket \"lake\" does not exist");
}

#[test]
fn a_bucket_stays_while_it_rescues_others_or_users_keep_something_there() {
    let mut machine = Machine::new();
    let rescue = |is_set: bool| {
        let name = is_set.then(|| "lake".parse().expect("legal"));
        Command::Bucket(BucketChange::Rescue { name })
    };
    let end = || Command::Bucket(BucketChange::Drop { name: "lake".parse().expect("legal") });
    assert_rejected(machine.run(rescue(true)), "bucket \"lake\" does not exist");
    machine.run(buckets::put("s3://a", false));
    assert_eq!(machine.run(rescue(true)), Outcome::BucketsChanged);
    assert_rejected(
        machine.run(end()),
        "bucket \"lake\" is the rescue bucket, which mirrors the other buckets",
    );
    assert_eq!(machine.run(rescue(false)), Outcome::BucketsChanged);
    assert_rejected(machine.run(blob(None)), "object \"a/b\" does not exist in bucket \"lake\"");
    assert_eq!(machine.run(blob(Some(1))), Outcome::BlobChanged);
    assert_eq!(machine.run(blob(Some(2))), Outcome::BlobChanged);
    let found = catalog::blobs(&machine.store, "lake", "", 9).expect("reads");
    assert_eq!(
        found.iter().map(|(name, it)| (name.as_str(), it.blob.id)).collect::<Vec<_>>(),
        [("a/b", 2)]
    );
    assert!(catalog::blobs(&machine.store, "lake", "a/b", 9).expect("reads").is_empty());
    assert_rejected(machine.run(end()), "bucket \"lake\" is not empty: it contains object \"a/b\"");
    assert_eq!(machine.run(blob(None)), Outcome::BlobChanged);
    assert_eq!(machine.run(end()), Outcome::BucketsChanged);
    assert_rejected(machine.run(blob(Some(3))), "bucket \"lake\" does not exist");
}

#[test]
fn a_pinned_dataset_stays_so_when_it_moves() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let is_pinned = |machine: &Machine| catalog::is_pinned(&machine.store, dataset).expect("reads");
    assert!(!is_pinned(&machine));
    assert_eq!(machine.run(keep(dataset, KeepChange::Pin { is_pinned: true })), Outcome::Kept);
    assert_eq!(machine.run(to(&machine, dataset, "lake")), Outcome::Kept);
    assert!(is_pinned(&machine));
    assert_eq!(machine.run(keep(dataset, KeepChange::Pin { is_pinned: false })), Outcome::Kept);
    assert!(!is_pinned(&machine));
}
