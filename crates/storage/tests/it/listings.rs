//! Listings of a bucket in which other programs have put keys that are no paths.

use alluvium_storage::s3::with_complete_listings;
use object_store::path::Path;

use crate::server::Server;

#[tokio::test]
async fn foreign_keys_are_omitted_unless_the_listing_must_be_complete() {
    let server = Server::start().await;
    let put = |key: &str, bytes: &'static str| {
        let key = format!("here/data/{key}");
        server.state.send_modify(|state| state.objects.extend([(key, bytes.into())]));
    };
    let (bucket, folder) = (server.bucket("s3://lake/here"), Path::from("data"));
    let expected = [Path::from("data/a&b"), Path::from("data/z")];
    for (key, bytes) in [("", ""), ("a&amp;b", "1"), ("folder/", ""), ("x//", ""), ("z", "2")] {
        put(key, bytes);
    }
    let listed = with_complete_listings(bucket.list_outside(&folder)).await;
    assert_eq!(listed.expect("the foreign objects are empty"), expected);
    for key in ["exports//march.csv", "../up", "line&#10;break"] {
        put(key, "3");
        assert_eq!(bucket.list_outside(&folder).await.expect(key), expected);
        with_complete_listings(bucket.list_outside(&folder)).await.expect_err(key);
    }
}
