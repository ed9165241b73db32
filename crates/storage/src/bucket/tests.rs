//! Buckets under wrong disks, lost replies and failing probes.

use std::time::Duration;

use uuid::Uuid;

use super::*;
use crate::fault_store::{FaultRates, FaultStore};
use crate::layout::data_file_key;
use crate::retry::RetryPolicy;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().build().expect("runtime").block_on(future)
}

fn identity(bucket: u128) -> BucketIdentity {
    BucketIdentity { cluster: Uuid::from_u128(1), bucket: Uuid::from_u128(bucket) }
}

fn faulty(rates: FaultRates, seed: u64) -> (Bucket, Arc<FaultStore>) {
    let store = Arc::new(FaultStore::new(Arc::new(InMemory::new()), seed, rates));
    let dynamic: Arc<dyn ObjectStore> = Arc::<FaultStore>::clone(&store);
    (Bucket::over("b", dynamic, BucketKind::PerNode), store)
}

fn key(file: u64) -> Path {
    data_file_key(Uuid::from_u128(9), 1, file, 0)
}

#[test]
fn a_swapped_or_emptied_disk_is_refused_and_left_as_it_is() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let config = BucketConfig::Local { root: dir.path().join("a") };
    let open = |id, opening| block_on(Bucket::open("b", &config, &id, opening)).map(|_| ());
    let missing = open(identity(2), Opening::Existing);
    assert!(matches!(missing, Err(Error::MarkerMissing { .. })), "{missing:?}");
    open(identity(2), Opening::Claim).expect("first use");
    open(identity(2), Opening::Existing).expect("second use");
    let swapped = open(identity(3), Opening::Claim);
    assert!(matches!(swapped, Err(Error::WrongBucket { .. })), "{swapped:?}");
    open(identity(2), Opening::Existing).expect("the refusal changed nothing");

    let marker = dir.path().join("a/_alluvium/bucket");
    alluvium_stdx::durable::write(&marker, b"ALVM").expect("damage it");
    let damaged = open(identity(2), Opening::Claim);
    assert!(matches!(damaged, Err(Error::MarkerDamaged { .. })), "{damaged:?}");
}

#[test]
fn damaged_bytes_are_set_aside_and_the_right_ones_take_their_key() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let config = BucketConfig::Local { root: dir.path().join("a") };
    block_on(async {
        let opened = Bucket::open("b", &config, &identity(2), Opening::Claim).await;
        for bucket in [opened.expect("first use"), faulty(FaultRates::NONE, 1).0] {
            bucket.set_aside(&key(1)).await.expect("there is nothing to do");
            for (damaged, right) in [("damaged", "right"), ("right", "other")] {
                if damaged == "damaged" {
                    bucket.put_new(&key(1), damaged.into()).await.expect("new");
                }
                bucket.put_new(&key(1), right.into()).await.expect_err("it has other bytes");
                bucket.set_aside(&key(1)).await.expect("renamed");
                assert_eq!(bucket.get(&key(1)).await.expect("reads"), None);
                bucket.put_new(&key(1), right.into()).await.expect("the key is free");
                let aside = damaged_key(&key(1)).expect("a data file");
                let kept = bucket.get(&aside).await.expect("reads");
                assert_eq!(kept.as_deref(), Some(damaged.as_bytes()));
            }
            bucket.forget_aside(&key(1)).await.expect("deleted");
            let aside = damaged_key(&key(1)).expect("a data file");
            assert_eq!(bucket.get(&aside).await.expect("reads"), None);
            assert_eq!(bucket.get(&key(1)).await.expect("reads").as_deref(), Some(&b"other"[..]));
        }
    });
}

#[test]
fn museum_m27_a_failing_probe_is_never_read_as_absent() {
    for rates in [
        FaultRates { refused_one_in: 1, ..FaultRates::NONE },
        FaultRates { lost_request_one_in: 1, ..FaultRates::NONE },
        FaultRates { lost_reply_one_in: 1, ..FaultRates::NONE },
    ] {
        let (bucket, store) = faulty(rates, 1);
        let get = block_on(bucket.get(&key(1)));
        assert!(matches!(get, Err(Error::Store { operation: Operation::Get, .. })), "{get:?}");
        let head = block_on(bucket.head(&key(1)));
        assert!(matches!(head, Err(Error::Store { operation: Operation::Head, .. })), "{head:?}");
        let opened = block_on(bucket.check_identity(&identity(2), Opening::Claim));
        assert!(matches!(opened, Err(Error::Store { .. })), "{opened:?}");
        store.set_rates(FaultRates::NONE);
        let marker = block_on(bucket.get(&marker_key())).expect("healed");
        assert_eq!(marker, None, "a bucket was claimed on the strength of a failed probe");
    }
}

#[test]
fn a_put_whose_reply_was_lost_succeeds_on_retry_without_a_second_object() {
    let (bucket, store) = faulty(FaultRates { lost_reply_one_in: 1, ..FaultRates::NONE }, 1);
    let first = block_on(bucket.put_new(&key(1), Bytes::from_static(b"rows")));
    assert!(first.as_ref().is_err_and(Error::is_transient), "{first:?}");
    store.set_rates(FaultRates::NONE);
    let second = block_on(bucket.put_new(&key(1), Bytes::from_static(b"rows")));
    assert_eq!(second.expect("healed"), Put::AlreadyIdentical);
}

#[test]
fn through_a_bad_day_no_object_is_lost_replaced_or_torn() {
    let policy = RetryPolicy::new(8, Duration::from_micros(10), Duration::from_micros(50));
    for seed in 0..50 {
        let (bucket, store) =
            faulty(FaultRates { flipped_read_one_in: 0, ..FaultRates::BAD_DAY }, seed);
        let mut prng = alluvium_stdx::Prng::from_seed(seed);
        let mut acknowledged = Vec::new();
        for file in 0..20_u64 {
            let content = Bytes::from(vec![u8::try_from(file).expect("small"); 100]);
            let put =
                policy.run(&mut prng, async || bucket.put_new(&key(file), content.clone()).await);
            match block_on(put) {
                Ok(Put::Created | Put::AlreadyIdentical) => acknowledged.push((file, content)),
                Err(Error::Exhausted { .. } | Error::Length { .. } | Error::Conflict { .. }) => {}
                Err(error) => panic!("seed {seed}: {error:?}"),
            }
        }
        assert!(0 < store.counts().without_effect + store.counts().lost_replies, "no fault struck");
        store.set_rates(FaultRates::NONE);
        for (file, content) in acknowledged {
            let found = block_on(bucket.get(&key(file))).expect("healed");
            assert_eq!(found, Some(content), "seed {seed}, file {file}");
        }
    }
}

#[test]
fn a_partial_object_left_by_a_broken_store_is_a_conflict_not_a_success() {
    let (bucket, store) = faulty(FaultRates { partial_put_one_in: 1, ..FaultRates::NONE }, 4);
    let torn = block_on(bucket.put_new(&key(1), Bytes::from_static(b"whole content")));
    assert!(matches!(torn, Err(Error::Store { .. })), "{torn:?}");
    store.set_rates(FaultRates::NONE);
    let again = block_on(bucket.put_new(&key(1), Bytes::from_static(b"whole content")));
    assert!(matches!(again, Err(Error::Conflict { .. })), "{again:?}");
    assert_eq!(store.counts().partial_puts, 1);
}

#[test]
fn in_a_shared_bucket_the_beginning_of_the_same_data_file_is_completed_and_nothing_else() {
    let whole = Bytes::from_static(b"whole content");
    for (key, left, is_completed) in [
        (key(1), "", true),
        (key(1), "whole", true),
        (key(1), "other", false),
        (key(1), "whole content and more", false),
        (marker_key(), "whole", false),
    ] {
        let bucket = Bucket::over("b", Arc::new(InMemory::new()), BucketKind::Shared);
        block_on(bucket.put_new(&key, left.into())).expect("new");
        let put = block_on(bucket.put_new(&key, whole.clone()));
        assert_eq!(matches!(put, Err(Error::Conflict { .. })), !is_completed, "{left}: {put:?}");
        let expected = if is_completed { whole.clone() } else { left.into() };
        assert_eq!(block_on(bucket.get(&key)).expect("reads"), Some(expected));
    }
}

#[test]
fn a_location_is_a_bucket_within_the_bucket_and_goes_alone() {
    let (bucket, _store) = faulty(FaultRates::NONE, 1);
    assert!(bucket.location("1").is_none(), "it has one spelling");
    let location = |drawn| bucket.location(drawn).expect("a location");
    let (first, second) = (location("0000000000000001"), location("0000000000000002"));
    assert_eq!(first.name(), "b/0000000000000001");
    block_on(async {
        for location in [&first, &second, &bucket] {
            location.put_new(&key(1), location.name().to_owned().into()).await.expect("new");
        }
        let listed = bucket.list_locations().await.expect("lists");
        assert_eq!(listed.keys().collect::<Vec<_>>(), ["0000000000000001", "0000000000000002"]);
        first.clear(&Path::default()).await.expect("deletes");
        let listed = bucket.list_locations().await.expect("lists");
        assert_eq!(listed.keys().collect::<Vec<_>>(), ["0000000000000002"]);
        let left = bucket.get(&key(1)).await.expect("reads");
        assert_eq!(left.as_deref(), Some(&b"b"[..]));
    });
}

#[test]
fn keys_outside_the_grammar_reach_no_store() {
    let (bucket, _store) = faulty(FaultRates::NONE, 1);
    for text in ["a/.hidden", "UPPER", "a b"] {
        let put = block_on(bucket.put_new(&Path::from(text), Bytes::new()));
        assert!(matches!(put, Err(Error::Key { .. })), "{text}: {put:?}");
    }
}

#[test]
fn what_a_store_repeats_of_a_refused_signature_is_not_shown() {
    let answer = "<CanonicalRequest>GET\nx-amz-security-token:hush-hush</CanonicalRequest>";
    let source = object_store::Error::Generic { store: "S3", source: answer.into() };
    let error = faulty(FaultRates::NONE, 1).0.failed(Operation::Get, &key(1), source);
    let said = format!("{error} {error:?}");
    assert!(!said.contains("hush") && said.contains("rejected the request signature"), "{said}");
}
