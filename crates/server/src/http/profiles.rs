//! Handlers and JSON types of the routes under `/vectors/profile`.

use alluvium_proto::v1;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::dataset_types::Nothing;
use super::problem::Problem;
use super::vector_types::Search;
use super::{HandlerResult, answer, query};

/// The definition of a profile.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutProfile {
    /// The tables that may be searched while the profile is active.
    tables: Vec<String>,
    /// If set, the tables must also be stored in this bucket.
    bucket: Option<String>,
    embedding_model: String,
    generation_model: Option<String>,
    #[serde(default)]
    options: ProfileOptions,
}

/// The options of a profile.
#[derive(Debug, Default, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProfileOptions {
    /// Whether a text that exceeds the context is cut (the default) or refused.
    truncate: Option<bool>,
    /// The length to which the model shortens its vectors.
    dimensions: Option<u32>,
    /// The context length of the embedding model, in tokens.
    num_ctx: Option<u32>,
    /// What precedes the text of a search when it is embedded.
    query_prefix: Option<String>,
    /// What precedes the text of a row when it is embedded.
    document_prefix: Option<String>,
    /// Where activation creates the bucket, if it does not exist.
    bucket_url: Option<String>,
}

/// A profile.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Profile {
    name: String,
    tables: Vec<String>,
    bucket: Option<String>,
    embedding_model: String,
    generation_model: Option<String>,
    options: ProfileOptions,
    active: bool,
}

/// The profiles, sorted by name.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Profiles {
    index: u64,
    profiles: Vec<Profile>,
}

/// The result of defining or dropping a profile.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ProfileChanged {
    index: u64,
}

/// The active profile, and the models of the responding node's Ollama server.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ActiveProfile {
    index: u64,
    /// Null if no profile is active.
    profile: Option<Profile>,
    /// The models that this request unloaded.
    unloaded: Vec<String>,
    /// The models that this request preloaded.
    preloaded: Vec<String>,
    models_in_memory: Vec<String>,
    /// Why the models could not be listed or changed, if they could not.
    ollama_error: Option<String>,
}

impl From<v1::Profile> for Profile {
    fn from(v1::Profile { name, definition, active }: v1::Profile) -> Self {
        let v1::ProfileDefinition { tables, bucket, embedding_model, generation_model, options } =
            definition.unwrap_or_default();
        let v1::ProfileOptions {
            truncate,
            dimensions,
            num_ctx,
            query_prefix,
            document_prefix,
            bucket_url,
        } = options.unwrap_or_default();
        let options = ProfileOptions {
            truncate,
            dimensions,
            num_ctx,
            query_prefix,
            document_prefix,
            bucket_url,
        };
        Self { name, tables, bucket, embedding_model, generation_model, options, active }
    }
}

pub(super) async fn put(call: Call) -> HandlerResult {
    let PutProfile { tables, bucket, embedding_model, generation_model, options } =
        call.document()?;
    let ProfileOptions { truncate, dimensions, num_ctx, query_prefix, document_prefix, bucket_url } =
        options;
    let options = Some(v1::ProfileOptions {
        truncate,
        dimensions,
        num_ctx,
        query_prefix,
        document_prefix,
        bucket_url,
    });
    let definition =
        Some(v1::ProfileDefinition { tables, bucket, embedding_model, generation_model, options });
    let (caller, name) = (call.caller()?, call.named.clone());
    let index =
        call.calls.put_profile(v1::PutProfileRequest { caller, name, definition }).await?.index;
    Ok(answer(StatusCode::OK, index, &ProfileChanged { index }))
}

pub(super) async fn drop_profile(call: Call) -> HandlerResult {
    let index = call.calls.drop_profile(of_profile(&call)?).await?.index;
    Ok(answer(StatusCode::OK, index, &ProfileChanged { index }))
}

pub(super) async fn list(call: Call) -> HandlerResult {
    let v1::ListProfilesResponse { profiles, index } = call.calls.list_profiles().await?;
    let profiles = profiles.into_iter().map(Profile::from).collect();
    Ok(answer(StatusCode::OK, index, &Profiles { index, profiles }))
}

pub(super) async fn activate(call: Call) -> HandlerResult {
    Ok(reported(call.calls.activate_profile(of_profile(&call)?).await?))
}

/// Serves both routes: the name is empty if the path has none.
pub(super) async fn deactivate(call: Call) -> HandlerResult {
    let v1::ProfileRequest { caller, name } = of_profile(&call)?;
    let name = Some(name).filter(|name| !name.is_empty());
    Ok(reported(
        call.calls.deactivate_profile(v1::DeactivateProfileRequest { caller, name }).await?,
    ))
}

pub(super) async fn active(call: Call) -> HandlerResult {
    Ok(reported(call.calls.get_active_profile().await?))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SearchParams {
    table: Option<String>,
}

pub(super) async fn search(call: Call) -> HandlerResult {
    let (format, SearchParams { table }) = (query::result_format(&call)?, call.parameters()?);
    let request = call.document::<Search>()?.into_message(table.unwrap_or_default());
    query::streamed(call.calls.search_profile(&call.named, request, call.limit).await?, format)
        .await
}

fn of_profile(call: &Call) -> Result<v1::ProfileRequest, Problem> {
    let Nothing {} = call.document()?;
    Ok(v1::ProfileRequest { caller: call.caller()?, name: call.named.clone() })
}

fn reported(active: v1::ActiveProfile) -> Response {
    let v1::ActiveProfile { index, profile, unloaded, preloaded, models_in_memory, ollama_error } =
        active;
    let profile = profile.map(Profile::from);
    let active =
        ActiveProfile { index, profile, unloaded, preloaded, models_in_memory, ollama_error };
    answer(StatusCode::OK, index, &active)
}
