//! The `AWS_*` variables of an S3 client: their precedence and validation.
//!
//! `object_store` panics when a value does not fit into a URL or a header, so every such value is
//! checked here. Invariant: an error names the variable and never shows a key or a URL.

use std::collections::BTreeMap;

use object_store::ClientOptions;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::client::{HttpRequest, HttpRequestBody};
use url::Url;

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET_KEY: &str = "AWS_SECRET_ACCESS_KEY";
const CONTAINER_TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
// In each of these lists the first variable that is set takes precedence.
const TOKENS: [&str; 2] = ["AWS_SESSION_TOKEN", "AWS_TOKEN"];
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
const PROFILES: [&str; 2] = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
/// The URLs of the services that issue temporary credentials.
const CREDENTIAL_URLS: [&str; 3] =
    ["AWS_ENDPOINT_URL_STS", "AWS_METADATA_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];

/// Validated settings. There is no `Debug` implementation, because they include keys.
pub(super) struct Settings {
    /// The variables that are not empty, by uppercase name.
    variables: BTreeMap<String, String>,
    /// The URL that object keys are appended to, or `None` for Amazon's own endpoints.
    pub(super) bucket_url: Option<String>,
    pub(super) is_signed: bool,
    pub(super) is_requester_pays: bool,
}

impl Settings {
    /// Reads and validates the settings for `bucket`. A key file replaces the keys in `variables`.
    pub(super) fn read(
        variables: impl IntoIterator<Item = (String, String)>,
        bucket: &str,
        has_key_file: bool,
    ) -> Result<Self, String> {
        let variables = variables.into_iter().filter_map(normalize).collect();
        let mut settings =
            Self { variables, bucket_url: None, is_signed: true, is_requester_pays: false };
        if has_key_file {
            settings.remove(&[KEY_ID, SECRET_KEY]);
            settings.remove(&TOKENS);
        }
        if settings.flag("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")? {
            settings.variables.retain(|name, _| !name.starts_with("AWS_ENDPOINT"));
        }
        for names in [&TOKENS[..], &ENDPOINTS, &REGIONS] {
            if let Some(first) = names.iter().position(|name| settings.has(name)) {
                settings.remove(&names[first + 1..]);
            }
        }
        settings.check_characters()?;
        settings.is_signed = !settings.flag("AWS_SKIP_SIGNATURE")?;
        settings.is_requester_pays = settings.flag("AWS_REQUEST_PAYER")?;
        let has_keys = settings.has_key_pair()? || has_key_file;
        if !has_keys {
            settings.check_container_credentials()?;
        }
        settings.check_profile(has_keys)?;
        settings.check_instance_role(has_keys)?;
        for (name, value) in CREDENTIAL_URLS.iter().filter_map(|name| settings.first(&[name])) {
            parse_url(name, value)?;
        }
        settings.bucket_url = settings.resolve_bucket_url(bucket)?;
        Ok(settings)
    }

    pub(super) fn builder(&self) -> AmazonS3Builder {
        let mut builder = AmazonS3Builder::new();
        for (_, key, value) in self.known() {
            builder = builder.with_config(key, value);
        }
        builder
    }

    pub(super) fn client_options(&self) -> ClientOptions {
        let mut options = ClientOptions::new();
        for (_, key, value) in self.known() {
            if let AmazonS3ConfigKey::Client(key) = key {
                options = options.with_config(key, value);
            }
        }
        options
    }

    pub(super) fn region(&self) -> &str {
        self.first(&REGIONS).map_or("us-east-1", |(_, region)| region)
    }

    /// Adds the name of the variable to an error of the builder, which quotes only its value.
    pub(super) fn explain(&self, error: &object_store::Error) -> String {
        let message = error.to_string();
        match self.known().find(|(_, _, value)| message.contains(&format!("\"{value}\""))) {
            Some((name, ..)) => format!("{name} is invalid: {message}"),
            None => message,
        }
    }

    /// Returns the variables that `object_store` has a setting for.
    fn known(&self) -> impl Iterator<Item = (&str, AmazonS3ConfigKey, &str)> {
        self.variables.iter().filter_map(|(name, value)| {
            Some((name.as_str(), name.to_ascii_lowercase().parse().ok()?, value.as_str()))
        })
    }

    fn has(&self, name: &str) -> bool {
        self.variables.contains_key(name)
    }

    /// Returns the name and value of the first of `names` that is set.
    fn first(&self, names: &[&str]) -> Option<(&str, &str)> {
        let (name, value) = names.iter().find_map(|name| self.variables.get_key_value(*name))?;
        Some((name, value))
    }

    fn remove(&mut self, names: &[&str]) {
        self.variables.retain(|name, _| !names.contains(&name.as_str()));
    }

    /// Parses a boolean as `object_store` does. An unset variable is false.
    fn flag(&self, name: &str) -> Result<bool, String> {
        match self.variables.get(name).map(|value| value.to_ascii_lowercase()).as_deref() {
            Some("true" | "1" | "on" | "yes" | "y") => Ok(true),
            Some("false" | "0" | "off" | "no" | "n") | None => Ok(false),
            Some(_) => Err(format!("{name} must be true or false")),
        }
    }

    fn check_characters(&self) -> Result<(), String> {
        for (name, _, value) in self.known() {
            if value.contains(char::REPLACEMENT_CHARACTER) {
                return Err(format!("{name} is not valid UTF-8"));
            }
            // A certificate in PEM format has several lines.
            if value.contains(char::is_control) && name != "AWS_PROXY_CA_CERTIFICATE" {
                return Err(format!("{name} contains a line break or another control character"));
            }
            let is_in_header = name == KEY_ID || TOKENS.contains(&name) || REGIONS.contains(&name);
            if is_in_header && !value.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err(format!("{name} must be printable ASCII without spaces"));
            }
        }
        Ok(())
    }

    fn has_key_pair(&self) -> Result<bool, String> {
        match (self.has(KEY_ID), self.has(SECRET_KEY)) {
            (true, false) => Err(format!("{SECRET_KEY} is not set, but {KEY_ID} is")),
            (false, true) => Err(format!("{KEY_ID} is not set, but {SECRET_KEY} is")),
            (has_both, _) => Ok(has_both),
        }
    }

    fn check_container_credentials(&self) -> Result<(), String> {
        if let Some((name, path)) = self.first(&["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"])
            && !(path.starts_with('/') && is_uri(path))
        {
            return Err(format!("{name} must be a URL path that begins with /"));
        }
        // The file may not exist yet. The first request reports one that cannot be read.
        if let Some((name, path)) = self.first(&[CONTAINER_TOKEN_FILE])
            && std::fs::read_to_string(path).is_ok_and(|token| token.contains(char::is_control))
        {
            let fault = "contains a line break or another control character";
            return Err(format!("the token in {path} ({name}) {fault}"));
        }
        Ok(())
    }

    /// Refuses a profile that the client would depend on. Ignoring it would send requests to the
    /// default region with the role of the machine. Explicit settings override a profile in the
    /// AWS SDKs, too.
    fn check_profile(&self, has_keys: bool) -> Result<(), String> {
        let Some((name, _)) = self.first(&PROFILES) else { return Ok(()) };
        let remedy = if self.is_signed && !has_keys && !self.has_web_identity() {
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or use a key file"
        } else if self.first(&REGIONS).is_none() && self.first(&ENDPOINTS).is_none() {
            "set AWS_REGION or AWS_ENDPOINT_URL_S3"
        } else {
            return Ok(());
        };
        Err(format!("{name} is set, but AWS profiles are not supported; unset it, or {remedy}"))
    }

    fn has_web_identity(&self) -> bool {
        self.has("AWS_WEB_IDENTITY_TOKEN_FILE") && self.has("AWS_ROLE_ARN")
    }

    /// Refuses settings that leave only the instance metadata service, if that is disabled.
    /// `object_store` does not know the variable. As in the AWS SDKs, only `true` counts.
    fn check_instance_role(&self, has_keys: bool) -> Result<(), String> {
        let is_true = |(_, value): &(&str, &str)| value.eq_ignore_ascii_case("true");
        let Some((name, _)) = self.first(&["AWS_EC2_METADATA_DISABLED"]).filter(is_true) else {
            return Ok(());
        };
        let has_container_role = self.has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            || self.has("AWS_CONTAINER_CREDENTIALS_FULL_URI") && self.has(CONTAINER_TOKEN_FILE);
        if !self.is_signed || has_keys || self.has_web_identity() || has_container_role {
            return Ok(());
        }
        let remedy = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or use a key file";
        Err(format!("there are no credentials, and {name} rules out the instance role; {remedy}"))
    }

    fn resolve_bucket_url(&self, bucket: &str) -> Result<Option<String>, String> {
        let allows_http = self.flag("AWS_ALLOW_HTTP")?;
        let is_virtual_hosted = self.flag("AWS_VIRTUAL_HOSTED_STYLE_REQUEST")?;
        let Some((name, endpoint)) = self.first(&ENDPOINTS) else {
            return self.check_amazon_host(bucket).map(|()| None);
        };
        let parsed = parse_url(name, endpoint)?;
        if endpoint.contains(['?', '#']) {
            return Err(format!("the endpoint ({name}) must not have a query or a fragment"));
        }
        if parsed.scheme() == "http" && !allows_http {
            let remedy = "set AWS_ALLOW_HTTP=true (or use --allow-http) to allow that";
            return Err(format!("the endpoint ({name}) is not encrypted; {remedy}"));
        }
        let url = match is_virtual_hosted {
            true => endpoint.to_owned(),
            false => format!("{}/{bucket}", endpoint.trim_end_matches('/')),
        };
        match is_uri(&url) {
            true => Ok(Some(url)),
            false => Err("the bucket name has a character that a URL cannot contain".to_owned()),
        }
    }

    /// Checks the values that may become part of the host name of an Amazon endpoint.
    fn check_amazon_host(&self, bucket: &str) -> Result<(), String> {
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        for (name, value) in self.first(&REGIONS).into_iter().chain([("the bucket name", bucket)]) {
            if !value.bytes().all(is_legal) {
                return Err(format!("{name} may contain only letters, digits, '.', '-' and '_'"));
            }
        }
        Ok(())
    }
}

/// Trims an `AWS_*` variable. Returns `None` for other variables and for empty ones, which the AWS
/// SDKs treat as unset.
fn normalize((name, value): (String, String)) -> Option<(String, String)> {
    let name = name.starts_with("AWS_").then(|| name.to_ascii_uppercase())?;
    let value = match name == SECRET_KEY {
        // Some stores use a password as the secret key, and its spaces are significant.
        true => value.trim_matches(['\r', '\n']),
        false => value.trim(),
    };
    (!value.is_empty()).then(|| (name, value.to_owned()))
}

fn parse_url(name: &str, value: &str) -> Result<Url, String> {
    let lowercase = value.to_ascii_lowercase();
    if !lowercase.starts_with("http://") && !lowercase.starts_with("https://") {
        return Err(format!("the endpoint ({name}) must begin with http:// or https://"));
    }
    let url = Url::parse(value).ok().filter(|_| is_uri(value));
    let url = url.ok_or_else(|| format!("the endpoint ({name}) is not a valid URL"))?;
    match url.username().is_empty() && url.password().is_none() {
        true => Ok(url),
        false => Err(format!("the endpoint ({name}) must not have a user name or a password")),
    }
}

/// Returns whether the HTTP client accepts `text`. Its parser is stricter than [`Url`].
fn is_uri(text: &str) -> bool {
    let mut request = HttpRequest::new(HttpRequestBody::empty());
    text.parse().map(|uri| *request.uri_mut() = uri).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bucket: &str, variables: &[(&str, &str)]) -> Result<Settings, String> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Settings::read(variables.iter().map(owned), bucket, false)
    }

    #[test]
    fn the_endpoint_follows_the_precedence_of_the_aws_sdks() {
        let s3 = ("AWS_ENDPOINT_URL_S3", "https://127.0.0.1:1/");
        let general = ("AWS_ENDPOINT_URL", "https://127.0.0.1:2");
        let ignore = ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
        for (variables, expected) in [
            (&[][..], None),
            (&[s3], Some(s3.1)),
            (&[s3, general], Some(s3.1)),
            (&[general, s3], Some(s3.1)),
            (&[s3, ("AWS_ENDPOINT_URL", "not a URL")], Some(s3.1)),
            (&[general, ("AWS_ENDPOINT", "https://127.0.0.1:3")], Some(general.1)),
            (&[s3, general, ignore], None),
        ] {
            let settings = read("lake", variables).expect("valid settings");
            let configured = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
            let configured = configured.map(|key| settings.builder().get_config_value(&key));
            let configured = Vec::from_iter(configured.iter().flatten().map(String::as_str));
            assert_eq!(configured, Vec::from_iter(expected), "{variables:?}");
            let url = expected.map(|endpoint| format!("{}/lake", endpoint.trim_end_matches('/')));
            assert_eq!(settings.bucket_url, url);
        }
    }

    #[test]
    fn only_line_breaks_are_trimmed_from_the_secret_key() {
        let settings = read("lake", &[(KEY_ID, " id\n"), (SECRET_KEY, "pass word \r\n")]);
        let builder = settings.expect("valid settings").builder();
        let value = |key| builder.get_config_value(&key).expect("set");
        assert_eq!(value(AmazonS3ConfigKey::AccessKeyId), "id");
        assert_eq!(value(AmazonS3ConfigKey::SecretAccessKey), "pass word ");
    }

    #[test]
    fn values_that_no_request_can_carry_are_refused_by_name() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("token");
        alluvium_stdx::durable::write(&path, b"hush\n").expect("write");
        let path = path.display().to_string();
        for (bucket, variable, expected) in [
            ("lake", ("AWS_DEFAULT_REGION", "eu/west"), "AWS_DEFAULT_REGION"),
            ("la`ke", ("AWS_REGION", "eu-west-1"), "bucket name"),
            ("la`ke", ("AWS_ENDPOINT_URL", "https://127.0.0.1:1"), "bucket name"),
            ("lake", ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/a b"), "RELATIVE_URI"),
            ("lake", (CONTAINER_TOKEN_FILE, &path), &path),
        ] {
            let message = read(bucket, &[variable]).err().expect("refused");
            assert!(message.contains(expected) && !message.contains("hush"), "{message}");
        }
    }
}
