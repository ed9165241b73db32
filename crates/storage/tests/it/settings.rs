//! The `AWS_*` variables: precedence and validation.

use alluvium_storage::s3;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::server::{Operation, Request, Server};

/// Puts an object and returns the request that `server` received for it, if any.
async fn put(server: &Server, overrides: &[(&str, &str)]) -> Option<Request> {
    server.state.send_modify(|state| state.requests.clear());
    let store = server.open("s3://lake", overrides).expect("valid settings");
    store.put(&Path::from("key"), "value".into()).await.expect("put");
    server.requests(Operation::Put).pop()
}

#[tokio::test]
async fn the_s3_endpoint_takes_precedence_over_the_general_endpoint() {
    let (general, specific) = (Server::start().await, Server::start().await);
    let other = specific.endpoint();
    assert!(put(&general, &[("AWS_ENDPOINT_URL_S3", &other)]).await.is_none());
    assert_eq!(specific.keys(), ["key"]);
    assert!(put(&general, &[("AWS_ENDPOINT_URL_S3", "")]).await.is_some(), "empty means unset");
    assert!(put(&general, &[("AWS_ENDPOINT", &other)]).await.is_some());
}

#[tokio::test]
async fn a_trailing_newline_in_a_variable_is_removed() {
    let server = Server::start().await;
    let endpoint = format!("{}\n", server.endpoint());
    let variables = [
        ("AWS_ACCESS_KEY_ID", "test-key\n"),
        ("AWS_SESSION_TOKEN", "token\r\n"),
        ("AWS_REGION", " eu-west-1\n"),
        ("AWS_ENDPOINT_URL", &endpoint),
        ("AWS_ALLOW_HTTP", "TRUE\n"),
    ];
    let headers = put(&server, &variables).await.expect("a request").headers;
    let authorization = &headers["authorization"];
    assert!(authorization.contains("Credential=test-key/"), "{authorization}");
    assert!(authorization.contains("/eu-west-1/s3/"), "{authorization}");
    assert_eq!(headers["x-amz-security-token"], "token");
}

#[tokio::test]
async fn an_invalid_variable_is_refused_by_name_without_its_secret() {
    let server = Server::start().await;
    for (name, value, reason) in [
        ("AWS_ACCESS_KEY_ID", "hush\nhush", "control character"),
        ("AWS_ACCESS_KEY_ID", "hush\u{200b}", "printable ASCII"),
        ("AWS_ACCESS_KEY_ID", "", "is not set"),
        ("AWS_SECRET_ACCESS_KEY", "hush\nhush", "control character"),
        ("AWS_SECRET_ACCESS_KEY", "hush\u{fffd}", "UTF-8"),
        ("AWS_SECRET_ACCESS_KEY", "\n", "is not set"),
        ("AWS_SESSION_TOKEN", "hush hush", "printable ASCII"),
        ("AWS_REGION", "eu west", "printable ASCII"),
        ("AWS_ENDPOINT_URL", "127.0.0.1:1", "http:// or https://"),
        ("AWS_ENDPOINT_URL", "localhost:1", "http:// or https://"),
        ("AWS_ENDPOINT_URL", "ftp://127.0.0.1:1", "http:// or https://"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:99999", "not a valid URL"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:1/a b", "not a valid URL"),
        ("AWS_ENDPOINT_URL_S3", "http://me:hush@127.0.0.1:1", "user name"),
        ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1?key=hush", "query"),
        ("AWS_ENDPOINT_URL_STS", "127.0.0.1:1", "http:// or https://"),
        ("AWS_ALLOW_HTTP", "maybe", "true or false"),
        ("AWS_TIMEOUT", "soon", "Duration"),
    ] {
        let error = server.open("s3://lake", &[(name, value)]).expect_err(value);
        let message = error.to_string();
        assert!(message.contains(name) && message.contains(reason), "{value:?}: {message}");
        assert!(!format!("{error:?}").contains("hush"), "{error:?}");
    }
    assert!(server.state.borrow().requests.is_empty());
}

/// Only opens the store, which sends no request.
fn open(variables: &[(&str, &str)], key_file: Option<&str>) -> Result<(), String> {
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let opened = s3::open_with_keys("s3://lake", variables, key_file.map(std::path::Path::new));
    opened.map(drop).map_err(|error| error.to_string())
}

#[test]
fn an_unencrypted_s3_endpoint_must_be_allowed() {
    let keys = [("AWS_ACCESS_KEY_ID", "test-key"), ("AWS_SECRET_ACCESS_KEY", "hush-hush")];
    let variables = [keys[0], keys[1], ("AWS_ENDPOINT_URL_S3", "HTTP://127.0.0.1:1")];
    let message = open(&variables, None).expect_err("not encrypted");
    assert!(message.contains("AWS_ENDPOINT_URL_S3"), "{message}");
    assert!(message.contains("AWS_ALLOW_HTTP"), "{message}");
}

#[test]
fn a_profile_is_refused_by_name_unless_other_settings_override_it() {
    let endpoint = ("AWS_ENDPOINT_URL", "https://127.0.0.1:1");
    let (id, secret) = (("AWS_ACCESS_KEY_ID", "test-key"), ("AWS_SECRET_ACCESS_KEY", "hush-hush"));
    for name in ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"] {
        let profile = (name, "staging");
        let message = open(&[profile, endpoint], None).expect_err("no keys");
        assert!(message.contains(name) && message.contains("AWS_ACCESS_KEY_ID"), "{message}");
        let message = open(&[profile, id, secret], None).expect_err("no region or endpoint");
        assert!(message.contains(name) && message.contains("AWS_REGION"), "{message}");
        assert_eq!(open(&[profile, endpoint, id, secret], None), Ok(()));
        assert_eq!(open(&[profile, endpoint], Some("/keys")), Ok(()));
    }
}

#[test]
fn keys_in_variables_are_ignored_when_there_is_a_key_file() {
    let variables = [("AWS_ENDPOINT_URL", "https://127.0.0.1:1"), ("AWS_ACCESS_KEY_ID", "a\nb")];
    assert_eq!(open(&variables, Some("/keys")), Ok(()));
}

#[test]
fn a_disabled_metadata_service_requires_other_credentials() {
    let endpoint = ("AWS_ENDPOINT_URL", "https://127.0.0.1:1");
    let disabled = ("AWS_EC2_METADATA_DISABLED", "True");
    let message = open(&[endpoint, disabled], None).expect_err("no credentials");
    assert!(message.contains(disabled.0), "{message}");
    assert_eq!(open(&[endpoint, disabled], Some("/keys")), Ok(()));
    for others in [
        [("AWS_ACCESS_KEY_ID", "test-key"), ("AWS_SECRET_ACCESS_KEY", "hush-hush")],
        [("AWS_WEB_IDENTITY_TOKEN_FILE", "/token"), ("AWS_ROLE_ARN", "role")],
        [("AWS_SKIP_SIGNATURE", "true"), ("AWS_REGION", "eu-west-1")],
    ] {
        assert_eq!(open(&[endpoint, disabled, others[0], others[1]], None), Ok(()), "{others:?}");
    }
}
