//! Handlers of the routes under `/vectors/lance` and `/vectors/agent`.

use alluvium_engine::search::Embed;
use alluvium_proto::v1;
use axum::http::StatusCode;
use serde::Deserialize;

use super::call::Call;
use super::dataset_types::{Appended, Nothing};
use super::vector_types::{
    CreateIndex, EnqueueTrials, IndexesChanged, LanceSet, Optimized, Search, TableStats,
};
use super::{HandlerResult, answer, catalog, query};
use crate::calls::invalid;
use crate::ingest;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DropIndexParams {
    index: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DocumentParams {
    id: String,
    column: Option<String>,
    as_of: Option<u64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AppendParams {
    #[serde(default)]
    upsert: bool,
    embed: Option<String>,
    into: Option<String>,
    model: Option<String>,
}

pub(super) async fn set_lance(call: Call, lance: bool) -> HandlerResult {
    let Nothing {} = call.document()?;
    let request = v1::SetLanceRequest { caller: call.caller()?, name: call.named.clone(), lance };
    let index = call.calls.set_lance(request).await?.index;
    Ok(answer(StatusCode::OK, index, &LanceSet { index, lance }))
}

pub(super) async fn create_index(call: Call) -> HandlerResult {
    let wanted: CreateIndex = call.document()?;
    let request = wanted.into_message(call.caller()?, call.named.clone());
    let index = call.calls.create_index(request).await?.index;
    Ok(answer(StatusCode::CREATED, index, &IndexesChanged { index }))
}

pub(super) async fn drop_index(call: Call) -> HandlerResult {
    let Nothing {} = call.document()?;
    let DropIndexParams { index: index_name } = call.parameters()?;
    let (caller, name) = (call.caller()?, call.named.clone());
    let index =
        call.calls.drop_index(v1::DropIndexRequest { caller, name, index_name }).await?.index;
    Ok(answer(StatusCode::OK, index, &IndexesChanged { index }))
}

pub(super) async fn enqueue_trials(call: Call) -> HandlerResult {
    let EnqueueTrials { index: name, grid } = call.document()?;
    let index = call.calls.enqueue_trials(call.caller()?, &name, &grid).await?.index;
    Ok(answer(StatusCode::OK, index, &IndexesChanged { index }))
}

pub(super) async fn optimize(call: Call) -> HandlerResult {
    let v1::OptimizeResponse { index, files_in, files_out, rows_hidden, segments_built } =
        call.calls.optimize(catalog::of_dataset(&call)?).await?;
    let optimized = Optimized { index, files_in, files_out, rows_hidden, segments_built };
    Ok(answer(StatusCode::OK, index, &optimized))
}

pub(super) async fn stats(call: Call) -> HandlerResult {
    let stats = call.calls.get_stats(v1::GetStatsRequest { name: call.named.clone() }).await?;
    Ok(answer(StatusCode::OK, stats.index, &TableStats::from(stats)))
}

pub(super) async fn search(call: Call) -> HandlerResult {
    let format = query::result_format(&call)?;
    let search: Search = call.document()?;
    let begun = call.calls.search(search.into_message(call.named.clone()), call.limit).await?;
    query::streamed(begun, format).await
}

pub(super) async fn document(call: Call) -> HandlerResult {
    let format = query::result_format(&call)?;
    let DocumentParams { id, column, as_of } = call.parameters()?;
    let read = Some(v1::ReadOptions { as_of, ..v1::ReadOptions::default() });
    let request = v1::GetDocumentRequest { name: call.named.clone(), id, column, read };
    query::streamed(call.calls.get_document(request, call.limit).await?, format).await
}

pub(super) async fn append(call: Call) -> HandlerResult {
    let (options, AppendParams { upsert, embed, into, model }) = super::file_options::split(&call)?;
    let Some(text_column) = embed else {
        if into.is_some() || model.is_some() {
            return Err(invalid("the parameters into and model require embed").into());
        }
        return catalog::append_body(call, upsert, options).await;
    };
    let target = v1::AppendTarget { caller: call.caller()?, name: call.named.clone(), upsert };
    let (embed, rows) =
        (Embed { text_column, vector_column: into, model }, catalog::rows(&call, options)?);
    let written =
        Box::pin(ingest::append_embedded(call.calls.node(), target, &embed, rows)).await?;
    let appended = Appended { index: written.index, rows: written.count };
    Ok(answer(StatusCode::OK, appended.index, &appended))
}
