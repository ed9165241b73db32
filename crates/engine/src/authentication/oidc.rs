//! Bearer tokens of an OpenID Connect issuer, verified against the keys that it publishes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alluvium_types::UserName;
use reqwest::Url;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;

use super::public_key::PublicKey;
use super::token::{Token, check_times, has, is_email_verified};
use crate::error::error_chain;
use crate::runtime::blocking::blocking;

const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Keys are fetched again after this time, so that a withdrawn one stops working.
const KEYS_FRESH_FOR: Duration = Duration::from_secs(300);
/// How long they stay in use while the issuer is down.
const KEYS_VALID_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// Tokens with unknown keys cause at most one fetch in this time.
const FETCH_PAUSE: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES_MAX: usize = 1024 * 1024;

/// An issuer whose tokens authenticate users.
#[derive(Debug)]
pub struct Oidc {
    issuer: String,
    /// Other values of `iss` that are accepted.
    aliases: Vec<String>,
    audience: String,
    audience_claim: String,
    trusts_email: bool,
    /// Replaces the keys that the issuer publishes.
    key_file: Option<PathBuf>,
    claim: String,
    /// Users by the value of the claim. If there are none, that value is the user's name.
    users: BTreeMap<String, UserName>,
    client: reqwest::Client,
    keys: watch::Sender<Option<(Vec<PublicKey>, Instant)>>,
    /// Locked during a fetch.
    last_fetch: tokio::sync::Mutex<Option<Fetch>>,
}

#[derive(Debug, Clone, Copy)]
struct Fetch {
    ended_at: Instant,
    has_failed: bool,
}

/// Why a token authenticates no user.
#[derive(Debug)]
pub(super) enum Refusal {
    Invalid(String),
    /// The keys cannot be fetched, so the token may be valid.
    IssuerUnavailable,
}

impl<T: Into<String>> From<T> for Refusal {
    fn from(reason: T) -> Self {
        Self::Invalid(reason.into())
    }
}

impl Oidc {
    /// Trusts the tokens of `issuer` for `audience`. Nothing is requested before the first token.
    ///
    /// # Errors
    /// If the issuer is no HTTPS URL, except on this machine.
    pub fn new(
        issuer: &str,
        audience: &str,
        claim: &str,
        users: BTreeMap<String, UserName>,
    ) -> Result<Self, String> {
        let mut client = reqwest::Client::builder()
            .timeout(FETCH_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        if is_loopback(&secure_url(issuer)?) {
            client = client.no_proxy();
        }
        let client = client.build().map_err(|error| error_chain(&error))?;
        let [issuer, audience, claim] = [issuer, audience, claim].map(str::to_owned);
        Ok(Self {
            issuer,
            aliases: Vec::new(),
            audience,
            audience_claim: "aud".to_owned(),
            trusts_email: false,
            key_file: None,
            claim,
            users,
            client,
            keys: watch::Sender::default(),
            last_fetch: None.into(),
        })
    }

    /// Also accepts tokens that are signed with the issuer's keys and have one of these as `iss`.
    #[must_use]
    pub fn with_aliases(self, aliases: Vec<String>) -> Self {
        Self { aliases, ..self }
    }

    /// Reads the audience from this claim instead of `aud`.
    #[must_use]
    pub fn with_audience_claim(self, claim: &str) -> Self {
        Self { audience_claim: claim.to_owned(), ..self }
    }

    /// Sets whether the claim `email` identifies a user although the issuer has not verified it.
    #[must_use]
    pub fn with_unverified_email(self, is_trusted: bool) -> Self {
        Self { trusts_email: is_trusted, ..self }
    }

    /// Reads the keys from a file with a JSON Web Key Set, and never contacts the issuer.
    ///
    /// # Errors
    /// If the file cannot be read now, or has no signing key.
    pub fn with_key_file(self, path: &Path) -> Result<Self, String> {
        if read_keys(path)?.is_empty() {
            return Err(format!("{} has no public signing key", path.display()));
        }
        Ok(Self { key_file: Some(path.to_owned()), ..self })
    }

    /// Returns the user of a token.
    pub(super) async fn user_of(&self, token: &str, now_ms: u64) -> Result<UserName, Refusal> {
        let token = Token::parse(token).ok_or("malformed token")?;
        let claims = token.verify(&self.keys(token.key_id()).await?)?;
        let mut issuers = self.aliases.iter().chain([&self.issuer]);
        issuers.any(|it| has(&claims["iss"], it)).ok_or("it is from another issuer")?;
        has(&claims[&self.audience_claim], &self.audience).ok_or("it is for another audience")?;
        check_times(&claims, now_ms)?;
        let value =
            claims[&self.claim].as_str().ok_or_else(|| format!("no claim {}", self.claim))?;
        if self.claim == "email" && !self.trusts_email && !is_email_verified(&claims) {
            return Err("the email address is not verified".into());
        }
        let user =
            if self.users.is_empty() { value.parse().ok() } else { self.users.get(value).cloned() };
        user.ok_or_else(|| format!("{value} is mapped to no user").into())
    }

    async fn keys(&self, id: Option<&str>) -> Result<Vec<PublicKey>, Refusal> {
        if let Some(keys) = self.cached(id, KEYS_FRESH_FOR) {
            return Ok(keys);
        }
        let mut last = match (self.last_fetch.try_lock(), self.cached(id, KEYS_VALID_FOR)) {
            (Ok(turn), _) => turn,
            (Err(_), Some(keys)) => return Ok(keys),
            (Err(_), None) => self.last_fetch.lock().await,
        };
        if last.is_none_or(|it| FETCH_PAUSE < it.ended_at.elapsed()) {
            let fetched = self.fetch_keys().await;
            *last = Some(Fetch { ended_at: Instant::now(), has_failed: fetched.is_err() });
            match fetched {
                Ok(keys) => drop(self.keys.send_replace(Some((keys, Instant::now())))),
                Err(error) => {
                    tracing::warn!(issuer = self.issuer, error, "could not fetch the OIDC keys")
                }
            }
        }
        self.cached(id, KEYS_VALID_FOR).ok_or_else(|| match last.is_some_and(|it| it.has_failed) {
            true => Refusal::IssuerUnavailable,
            false => "the issuer has no such key".into(),
        })
    }

    fn cached(&self, id: Option<&str>, age_max: Duration) -> Option<Vec<PublicKey>> {
        let cached = self.keys.borrow();
        let (keys, _) = cached.as_ref().filter(|(_, at)| at.elapsed() < age_max)?;
        let named = keys.iter().filter(|it| id.is_none() || it.id.as_deref() == id);
        Some(Vec::from_iter(named.cloned())).filter(|it| !it.is_empty())
    }

    async fn fetch_keys(&self) -> Result<Vec<PublicKey>, String> {
        if let Some(path) = self.key_file.clone() {
            return blocking(move || read_keys(&path)).await;
        }
        let discovery = self
            .get(&format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/')))
            .await?;
        if discovery["issuer"] != self.issuer.as_str() {
            return Err(format!("it calls itself {}", discovery["issuer"]));
        }
        let set = self.get(discovery["jwks_uri"].as_str().ok_or("it has no jwks_uri")?).await?;
        Ok(PublicKey::all_of(&set).ok_or("its key set is malformed")?)
    }

    async fn get(&self, url: &str) -> Result<Value, String> {
        let response = self
            .client
            .get(secure_url(url)?)
            .send()
            .await
            .and_then(reqwest::Response::error_for_status);
        let (mut response, mut body) = (response.map_err(|error| error_chain(&error))?, Vec::new());
        while body.len() < DOCUMENT_BYTES_MAX
            && let Some(chunk) = response.chunk().await.map_err(|error| error_chain(&error))?
        {
            body.extend_from_slice(&chunk);
        }
        serde_json::from_slice(&body).map_err(|error| format!("{url} is not JSON: {error}"))
    }
}

fn read_keys(path: &Path) -> Result<Vec<PublicKey>, String> {
    let text = std::fs::read_to_string(path);
    let text = text.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let set = serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default();
    PublicKey::all_of(&set).ok_or_else(|| format!("{} is not a JSON Web Key Set", path.display()))
}

fn secure_url(text: &str) -> Result<Url, String> {
    let is_secure =
        |url: &Url| url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url));
    Url::parse(text)
        .ok()
        .filter(is_secure)
        .ok_or_else(|| format!("{text:?} is not an https:// URL"))
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or("").trim_matches(['[', ']']);
    host.parse::<std::net::IpAddr>().map_or(host == "localhost", |it| it.is_loopback())
}
