//! Bearer tokens of an OpenID Connect issuer, verified against the keys that it publishes.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_types::UserName;
use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk};
use reqwest::Url;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;

use super::token::{Token, check_claims};
use crate::error::error_chain;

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
    audience: String,
    claim: String,
    /// Users by the value of the claim. If there are none, that value is the user's name.
    users: BTreeMap<String, UserName>,
    client: reqwest::Client,
    keys: watch::Sender<Option<(Vec<Jwk>, Instant)>>,
    /// When the last fetch ended. Locked during a fetch.
    fetched_at: tokio::sync::Mutex<Option<Instant>>,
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
            audience,
            claim,
            users,
            client,
            keys: watch::Sender::default(),
            fetched_at: None.into(),
        })
    }

    /// Returns the user of a token, or why it is invalid.
    pub(super) async fn user_of(&self, token: &str) -> Result<UserName, String> {
        let token = Token::parse(token).ok_or("malformed token")?;
        let keys = self.keys(token.key_id()).await;
        let claims = token.verify(&keys.ok_or("the issuer has no such key, or is unreachable")?)?;
        check_claims(&claims, &self.issuer, &self.audience)?;
        let value =
            claims[&self.claim].as_str().ok_or_else(|| format!("no claim {}", self.claim))?;
        if self.claim == "email" && claims["email_verified"] != true {
            return Err("the email address is not verified".to_owned());
        }
        let user =
            if self.users.is_empty() { value.parse().ok() } else { self.users.get(value).cloned() };
        user.ok_or_else(|| format!("{value} is mapped to no user"))
    }

    async fn keys(&self, id: Option<&str>) -> Option<Vec<DecodingKey>> {
        if let Some(keys) = self.cached(id, KEYS_FRESH_FOR) {
            return Some(keys);
        }
        let mut fetched_at = match (self.fetched_at.try_lock(), self.cached(id, KEYS_VALID_FOR)) {
            (Ok(turn), _) => turn,
            (Err(_), Some(keys)) => return Some(keys),
            (Err(_), None) => self.fetched_at.lock().await,
        };
        if fetched_at.is_none_or(|at| FETCH_PAUSE < at.elapsed()) {
            match self.fetch_keys().await {
                Ok(keys) => drop(self.keys.send_replace(Some((keys, Instant::now())))),
                Err(error) => {
                    tracing::warn!(issuer = self.issuer, error, "could not fetch the OIDC keys")
                }
            }
            *fetched_at = Some(Instant::now());
        }
        self.cached(id, KEYS_VALID_FOR)
    }

    fn cached(&self, id: Option<&str>, age_max: Duration) -> Option<Vec<DecodingKey>> {
        let cached = self.keys.borrow();
        let (keys, _) = cached.as_ref().filter(|(_, at)| at.elapsed() < age_max)?;
        let named = keys.iter().filter(|it| id.is_none() || it.common.key_id.as_deref() == id);
        Some(Vec::from_iter(named.filter_map(|it| DecodingKey::from_jwk(it).ok())))
            .filter(|it| !it.is_empty())
    }

    async fn fetch_keys(&self) -> Result<Vec<Jwk>, String> {
        let discovery = self
            .get(&format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/')))
            .await?;
        if discovery["issuer"] != self.issuer.as_str() {
            return Err(format!("it calls itself {}", discovery["issuer"]));
        }
        let set = self.get(discovery["jwks_uri"].as_str().ok_or("it has no jwks_uri")?).await?;
        let keys = set["keys"]
            .as_array()
            .ok_or("its key set is malformed")?
            .iter()
            .filter(|it| it["use"] != "enc");
        let keys = keys.filter_map(|it| serde_json::from_value::<Jwk>(it.clone()).ok());
        // With a published symmetric key, any client could sign.
        Ok(keys.filter(|it| !matches!(it.algorithm, AlgorithmParameters::OctetKey(_))).collect())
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
