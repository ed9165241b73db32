//! Calls of Ollama's API: embeddings, and loading and unloading models.

use std::time::Duration;

use alluvium_types::ProfileOptions;
use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use crate::error::SearchFault;
use crate::runtime::ollama::{Ollama, root_cause};

/// The most texts in one request. The timeout applies to each request.
pub(crate) const TEXTS_MAX: usize = 32;
/// Enough for [`TEXTS_MAX`] vectors of the largest size.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// How much of a server's error message is reported.
const MESSAGE_CHARS_MAX: usize = 300;
/// How often, and at which interval, the list of models is polled after an unload.
const UNLOAD_POLLS_MAX: u32 = 100;
const UNLOAD_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The first pause before a request is sent to a busy server again, which then doubles, and the
/// most that the pauses add up to.
const BACKOFF_FIRST: Duration = Duration::from_millis(100);
const BACKOFF_TOTAL_MAX: Duration = Duration::from_secs(30);
/// How much of a text that is too long is quoted.
const EXCERPT_CHARS: usize = 40;
/// The `keep_alive` that keeps a model in memory until it is unloaded.
const FOREVER: i32 = -1;

/// A model, with the way to load it: `/api/generate` refuses embedding models.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Model<'a> {
    Embedding(&'a str, &'a ProfileOptions),
    Generation(&'a str),
}

/// How texts are embedded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Embedder<'a> {
    pub(crate) model: &'a str,
    pub(crate) options: &'a ProfileOptions,
    pub(crate) prefix: &'a str,
    /// Whether the model stays in memory. Any other request resets it to the server's idle timeout.
    pub(crate) keeps_loaded: bool,
}

/// A model in the memory of an Ollama server.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LoadedModel {
    /// Its name, with its tag.
    pub name: String,
    /// All the memory that it takes.
    #[serde(default, rename = "size")]
    pub bytes: u64,
    /// The part of that on a GPU.
    #[serde(default, rename = "size_vram")]
    pub vram_bytes: u64,
}

impl<'a> Model<'a> {
    pub(crate) fn name(self) -> &'a str {
        let (Self::Embedding(name, _) | Self::Generation(name)) = self;
        name
    }
}

/// Returns whether Ollama takes two names for one model: it ignores case, and `latest` is the
/// default tag.
pub(crate) fn is_same_model(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(str::to_ascii_lowercase);
    one.trim_end_matches(":latest") == other.trim_end_matches(":latest")
}

impl Ollama {
    /// Returns one valid vector for each of at most [`TEXTS_MAX`] texts.
    pub(crate) async fn embed(
        &self,
        embedder: Embedder<'_>,
        texts: &[String],
    ) -> Result<Vec<Vec<f32>>, SearchFault> {
        let result = self.embed_together(embedder, texts).await;
        if !result.as_ref().is_err_and(is_too_long) {
            return result;
        }
        // Ollama does not report which text it was.
        for text in texts {
            match self.embed_together(embedder, std::slice::from_ref(text)).await {
                Err(fault) if is_too_long(&fault) => {
                    return Err(SearchFault::TextTooLong {
                        model: embedder.model.to_owned(),
                        start: text.chars().take(EXCERPT_CHARS).collect(),
                        characters: text.chars().count(),
                    });
                }
                other => drop(other?),
            }
        }
        result
    }

    async fn embed_together(
        &self,
        embedder: Embedder<'_>,
        texts: &[String],
    ) -> Result<Vec<Vec<f32>>, SearchFault> {
        #[derive(Deserialize)]
        struct Response {
            embeddings: Vec<Vec<f32>>,
        }
        let Embedder { model, options, prefix, keeps_loaded } = embedder;
        let input = Vec::from_iter(texts.iter().map(|text| format!("{prefix}{text}")));
        let mut body = json!({
            "model": model,
            "input": input,
            "keep_alive": keeps_loaded.then_some(FOREVER),
            "truncate": options.truncate,
            "dimensions": options.dimensions,
            "options": options.num_ctx.map(|tokens| json!({ "num_ctx": tokens })),
        });
        body.as_object_mut().expect("it is an object").retain(|_, value| !value.is_null());
        let Response { embeddings } = self.call("embed", Some((model, body))).await?;
        if embeddings.len() != texts.len() {
            let (vectors, texts) = (embeddings.len(), texts.len());
            return Err(self.invalid(format!("{vectors} vectors for {texts} texts")));
        }
        for vector in &embeddings {
            alluvium_rows::vector::check(vector, None)
                .map_err(|fault| self.invalid(format!("model {model:?}: {fault}")))?;
        }
        Ok(embeddings)
    }

    /// Loads a model, which then stays in memory.
    pub(crate) async fn preload(&self, model: Model<'_>) -> Result<(), SearchFault> {
        match model {
            Model::Embedding(model, options) => self
                .embed(Embedder { model, options, prefix: "", keeps_loaded: true }, &[])
                .await
                .map(drop),
            Model::Generation(name) => self.keep_alive(name, FOREVER).await,
        }
    }

    /// Unloads a model. Ollama responds before it frees the memory, so this then waits until the
    /// model is no longer listed, but not for long: another client may be using it.
    pub(crate) async fn unload(&self, model: &str) -> Result<(), SearchFault> {
        match self.keep_alive(model, 0).await {
            // It was deleted from the server, which also unloads it.
            Err(SearchFault::UnknownModel { .. }) => return Ok(()),
            requested => requested?,
        }
        for _ in 0..UNLOAD_POLLS_MAX {
            if !self.models_in_memory().await?.iter().any(|name| is_same_model(name, model)) {
                break;
            }
            tokio::time::sleep(UNLOAD_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the sorted names of the loaded models.
    pub(crate) async fn models_in_memory(&self) -> Result<Vec<String>, SearchFault> {
        Ok(self.loaded().await?.into_iter().map(|model| model.name).collect())
    }

    /// Returns the loaded models, by name.
    pub(crate) async fn loaded(&self) -> Result<Vec<LoadedModel>, SearchFault> {
        #[derive(Deserialize)]
        struct Response {
            models: Vec<LoadedModel>,
        }
        let Response { mut models } = self.call("ps", None).await?;
        models.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(models)
    }

    async fn keep_alive(&self, model: &str, seconds: i32) -> Result<(), SearchFault> {
        let body = json!({ "model": model, "keep_alive": seconds, "stream": false });
        self.call::<IgnoredAny>("generate", Some((model, body))).await.map(drop)
    }

    /// Posts a body about a model to `/api/{path}`, or gets that path. It retries while the
    /// server is busy, which is safe for every request.
    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        post: Option<(&str, Value)>,
    ) -> Result<T, SearchFault> {
        let (mut pause, mut left) = (BACKOFF_FIRST, self.timeout.min(BACKOFF_TOTAL_MAX));
        loop {
            match self.call_once(path, post.as_ref()).await {
                Err(SearchFault::OllamaRefused { status: 429 | 503, .. }) if pause <= left => {}
                result => return result,
            }
            tokio::time::sleep(pause).await;
            (pause, left) = (pause * 2, left.saturating_sub(pause));
        }
    }

    async fn call_once<T: DeserializeOwned>(
        &self,
        path: &str,
        post: Option<&(&str, Value)>,
    ) -> Result<T, SearchFault> {
        let url = format!("{}/api/{path}", self.url);
        let request = match post {
            Some((_, body)) => self
                .client
                .post(url)
                .header(CONTENT_TYPE, "application/json")
                .body(body.to_string()),
            None => self.client.get(url),
        };
        let mut response = request.send().await.map_err(|error| self.failed(&error))?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.failed(&error))? {
            body.extend_from_slice(&chunk);
            if RESPONSE_BYTES_MAX < body.len() {
                return Err(self.invalid(format!("more than {RESPONSE_BYTES_MAX} bytes")));
            }
        }
        if !response.status().is_success() {
            return Err(self.refused(response.status(), post.map(|(model, _)| *model), &body));
        }
        serde_json::from_slice(&body).map_err(|error| self.invalid(error.to_string()))
    }

    fn refused(&self, status: StatusCode, model: Option<&str>, body: &[u8]) -> SearchFault {
        #[derive(Deserialize)]
        struct Refusal {
            error: String,
        }
        let (url, refusal) = (self.url.clone(), serde_json::from_slice::<Refusal>(body).ok());
        // A 404 in another format is that of a wrong URL.
        if let (StatusCode::NOT_FOUND, Some(model), Some(_)) = (status, model, &refusal) {
            return SearchFault::UnknownModel { url, model: model.to_owned() };
        }
        let message = refusal.as_ref().map_or("not a response of Ollama's API", |it| &it.error);
        SearchFault::OllamaRefused {
            url,
            status: status.as_u16(),
            subject: model.map_or("the list of models".to_owned(), |it| format!("model {it:?}")),
            message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        }
    }

    fn failed(&self, error: &reqwest::Error) -> SearchFault {
        let url = self.url.clone();
        match error.is_timeout() {
            true => SearchFault::OllamaSlow { url, timeout: self.timeout },
            false => SearchFault::OllamaDown { url, reason: root_cause(error) },
        }
    }

    fn invalid(&self, reason: String) -> SearchFault {
        SearchFault::OllamaResponse { url: self.url.clone(), reason }
    }
}

fn is_too_long(fault: &SearchFault) -> bool {
    matches!(fault, SearchFault::OllamaRefused { message, .. } if message.contains("context length"))
}
