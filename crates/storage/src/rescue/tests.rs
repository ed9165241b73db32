//! Reads of buckets that fail in every way, with copies that are right, wrong and away.

use alluvium_stdx::SystemClock;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};
use uuid::Uuid;

use super::*;
use crate::bucket::BucketKind;
use crate::fault_store::{FaultRates, FaultStore};
use crate::layout::{check_key, data_file_key};

struct Places {
    primary: Arc<InMemory>,
    rescue: Rescue,
    key: Path,
    bytes: Bytes,
}

impl Places {
    /// A file in its bucket, and a copy that may be another one.
    async fn new(copy: &'static [u8]) -> Self {
        let (primary, key) =
            (Arc::new(InMemory::new()), data_file_key(Uuid::from_u128(1), 1, 1, 0));
        let bytes = Bytes::from_static(b"what was attested");
        primary.put(&key, bytes.clone().into()).await.expect("put");
        let bucket = Bucket::over("copies", Arc::new(InMemory::new()), BucketKind::Shared);
        let outages = Outages::new(Arc::new(SystemClock::new()));
        let rescue =
            Rescue::new(bucket, Outages { patience: Duration::from_millis(20), ..outages });
        if !copy.is_empty() {
            rescue.put(&key, Bytes::from_static(copy)).await.expect("put");
        }
        Self { primary, rescue, key, bytes }
    }

    async fn read(&self, rates: FaultRates) -> (Result<Bytes>, u64) {
        let primary = Arc::clone(&self.primary) as Arc<dyn ObjectStore>;
        let broken = Arc::new(FaultStore::new(primary, 1, rates));
        let bucket = Bucket::over("primary", broken, BucketKind::Shared);
        let digest = Arc::new(FileDigest::of(&self.bytes));
        let file = VerifiedFile::new(bucket, self.key.clone(), digest).expect("a digest");
        let read = file.rescued_by(Some(self.rescue.clone())).read(0..file_len(&self.bytes)).await;
        (read, self.rescue.outages.reads().get("primary").copied().unwrap_or(0))
    }
}

fn file_len(bytes: &Bytes) -> u64 {
    bytes.len() as u64
}

const AWAY: FaultRates = FaultRates { refused_one_in: 1, ..FaultRates::NONE };

#[tokio::test]
async fn a_copy_is_read_when_the_file_is_away_missing_damaged_or_slow_and_not_else() {
    let right = b"what was attested";
    let places = Places::new(right).await;
    let (read, rescued) = places.read(FaultRates::NONE).await;
    assert_eq!((read.expect("reads"), rescued), (places.bytes.clone(), 0));
    let slow = FaultRates { slow_one_in: 1, slow_ms_max: 600_000, ..FaultRates::NONE };
    let flipped = FaultRates { flipped_read_one_in: 1, ..FaultRates::NONE };
    for (nth, rates) in [AWAY, flipped, slow].into_iter().enumerate() {
        // A fresh one each: what is known to be away is asked last.
        let places = Places::new(right).await;
        let (read, rescued) = places.read(rates).await;
        assert_eq!((read.expect("reads"), rescued), (places.bytes.clone(), 1), "case {nth}");
    }
    places.primary.delete(&places.key).await.expect("deletes");
    let (read, rescued) = places.read(FaultRates::NONE).await;
    assert_eq!((read.expect("reads"), rescued), (places.bytes.clone(), 1));
}

#[tokio::test]
async fn a_copy_that_is_wrong_or_absent_is_never_believed_and_the_first_error_is_told() {
    for copy in [&b"what was ATTESTED"[..], b"short", b""] {
        let places = Places::new(copy).await;
        let (read, rescued) = places.read(AWAY).await;
        let error = read.expect_err("neither is right");
        assert!(error.to_string().starts_with("bucket primary"), "{error}");
        assert_eq!(rescued, 0);
        places.primary.delete(&places.key).await.expect("deletes");
        let (read, _) = places.read(FaultRates::NONE).await;
        assert!(matches!(read, Err(Error::Missing { .. })), "{read:?}");
    }
}

#[tokio::test]
async fn a_bucket_that_was_away_is_asked_when_there_is_no_copy() {
    let places = Places::new(b"").await;
    places.read(AWAY).await.0.expect_err("there is no copy");
    assert!(places.rescue.outages.is_away("primary"));
    let (read, rescued) = places.read(FaultRates::NONE).await;
    assert_eq!((read.expect("reads"), rescued), (places.bytes.clone(), 0));
}

#[tokio::test]
async fn copies_are_listed_by_the_keys_of_what_they_are_copies_of() {
    let places = Places::new(b"copy").await;
    let other = Path::from("rescuer/x");
    let store = places.rescue.bucket().store();
    store.put(&other, PutPayload::from_static(b"no copy")).await.expect("put");
    let listed = places.rescue.list().await.expect("lists");
    assert_eq!(listed.into_iter().collect::<Vec<_>>(), [(places.key.clone(), 4)]);
    check_key(&copy_key(&places.key)).expect("inside the bucket");
    assert_eq!(copied_key(&places.key), None);
    places.rescue.delete(&places.key).await.expect("deletes");
    assert!(places.rescue.list().await.expect("lists").is_empty());
}
