//! Handlers and JSON types of the routes for the models of a node's Ollama server.

use axum::Json;
use axum::response::IntoResponse as _;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::HandlerResult;
use super::call::Call;

/// A model of the Ollama server.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ModelName {
    model: String,
}

/// A loaded model.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ModelMemory {
    name: String,
    /// All the memory that it takes.
    bytes: u64,
    /// The part of that on a GPU.
    vram_bytes: u64,
}

/// The loaded models, sorted by name, and their total memory.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LoadedModels {
    models: Vec<ModelMemory>,
    bytes: u64,
    vram_bytes: u64,
}

pub(super) async fn list(call: Call) -> HandlerResult {
    let all = call.calls.node().loaded_models().await.map_err(|error| call.calls.failed(&error))?;
    let models = Vec::from_iter(all.into_iter().map(|it| ModelMemory {
        name: it.name,
        bytes: it.bytes,
        vram_bytes: it.vram_bytes,
    }));
    let total = |of: fn(&ModelMemory) -> u64| models.iter().map(of).fold(0, u64::saturating_add);
    let (bytes, vram_bytes) = (total(|it| it.bytes), total(|it| it.vram_bytes));
    Ok(Json(LoadedModels { models, bytes, vram_bytes }).into_response())
}

pub(super) async fn preload(call: Call) -> HandlerResult {
    let ModelName { model } = call.document()?;
    call.calls.node().preload_model(&model).await.map_err(|error| call.calls.failed(&error))?;
    list(call).await
}

pub(super) async fn unload(call: Call) -> HandlerResult {
    let ModelName { model } = call.document()?;
    call.calls.node().unload_model(&model).await.map_err(|error| call.calls.failed(&error))?;
    list(call).await
}
