//! The precedence of a bucket's settings over environment variables.

use alluvium_engine::internals::settings_of;
use alluvium_types::{BucketPlace, Credentials};

#[test]
fn what_a_place_says_goes_before_what_the_process_was_started_with() {
    let place = |endpoint: Option<&str>| BucketPlace {
        url: "s3://lake".to_owned(),
        endpoint: endpoint.map(str::to_owned),
        region: Some("here".to_owned()),
        allow_http: false,
        credentials: Credentials::Environment,
    };
    let of_process = [
        ("AWS_ENDPOINT", "http://a"),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_REGION", "there"),
        ("AWS_ACCESS_KEY_ID", "me"),
    ];
    let settings = |place: &BucketPlace| {
        let variables = of_process.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = settings_of(place, variables.into_iter());
        let one = |(name, value): &(String, String)| format!("{name}={value}");
        settings.iter().map(one).collect::<Vec<_>>().join(" ")
    };
    let own =
        "AWS_ACCESS_KEY_ID=me AWS_ENDPOINT_URL=https://b AWS_ALLOW_HTTP=false AWS_REGION=here";
    assert_eq!(settings(&place(Some("https://b"))), own);
    let other = "AWS_ENDPOINT=http://a AWS_ALLOW_HTTP=true AWS_ACCESS_KEY_ID=me AWS_REGION=here";
    assert_eq!(settings(&place(None)), other);
}

#[test]
fn the_endpoint_of_a_bucket_overrides_every_variable_that_selects_an_s3_endpoint() {
    let names = |endpoint: Option<&str>| {
        let place = BucketPlace {
            url: "s3://lake".to_owned(),
            endpoint: endpoint.map(str::to_owned),
            region: None,
            allow_http: true,
            credentials: Credentials::Environment,
        };
        let variables = ["ENDPOINT_URL_S3", "ENDPOINT_URL_STS", "IGNORE_CONFIGURED_ENDPOINT_URLS"];
        let variables = variables.map(|name| (format!("AWS_{name}"), String::new()));
        let settings = settings_of(&place, variables.into_iter()).into_iter();
        settings.map(|(name, _)| name.replace("AWS_", "")).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names(Some("http://127.0.0.1:1")), "ENDPOINT_URL_STS ENDPOINT_URL ALLOW_HTTP");
    let all = "ENDPOINT_URL_S3 ENDPOINT_URL_STS IGNORE_CONFIGURED_ENDPOINT_URLS ALLOW_HTTP";
    assert_eq!(names(None), all);
}
