//! The HTTP API, served on the gRPC port.
//!
//! `operations` is the table from which both the routes and the OpenAPI document are built. A
//! request passes through `middleware`, is parsed by `call`, and reaches a handler, which uses
//! [`Calls`] as gRPC does. Every error is returned as RFC 9457 problem details (`problem`).

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{from_fn_with_state, map_request};
use axum::response::{IntoResponse, Response};
use axum::routing::on;
use futures::future::BoxFuture;
use serde::Serialize;
use tower_http::compression::CompressionLayer;
use tracing::{Instrument as _, Span};

use self::bodies::BodyBudget;
use self::call::Call;
use self::operations::Operation;
use self::problem::Problem;
use crate::access::{Gate, Needs, needs_of};
use crate::calls::Calls;
use crate::change_feed::Feeds;
use crate::origin::{OriginPolicy, is_from_browser};
use crate::{deadline, traced};

mod accept;
mod access;
mod backups;
mod bodies;
mod call;
mod catalog;
mod cluster;
mod console;
mod dataset_types;
mod erasure;
mod file_options;
pub(crate) mod fuzz;
mod history;
mod imports;
mod lost_files;
mod middleware;
mod models;
mod monitoring;
mod monitoring_types;
mod objects;
mod openapi;
mod operations;
mod problem;
mod profiles;
mod query;
mod query_types;
pub(crate) mod startup;
mod storage;
mod user_types;
mod vector_types;
mod vectors;

/// What a call ends in.
type HandlerResult = Result<Response, Problem>;
/// A call on its way.
type HandlerFuture = BoxFuture<'static, HandlerResult>;

/// What every request is served with.
#[derive(Debug, Clone)]
struct AppState {
    gate: Gate,
    feeds: Feeds,
    budget: BodyBudget,
    origins: Arc<OriginPolicy>,
}

/// Returns everything that the port answers beside gRPC.
pub(crate) fn routes(feeds: Feeds, origins: Arc<OriginPolicy>) -> Router {
    let state = AppState { gate: feeds.gate.clone(), feeds, budget: BodyBudget::new(), origins };
    let mut router = console::routes();
    for operation in operations::all() {
        let name: Arc<str> = operation.call_name().into();
        let needs = needs_of(&name).expect("a test finds each operation in the table");
        let serve = move |State(state): State<AppState>, request: Request| {
            let span = traced::begun(&name, needs, request.headers());
            Box::pin(serve(state, operation, needs, request)).instrument(span)
        };
        router = router.route(operation.path, on(operation.method.filter(), serve));
    }
    router
        .method_not_allowed_fallback(other_method)
        .fallback(no_route)
        .layer(CompressionLayer::new())
        .layer(map_request(middleware::keep_named_encodings))
        .layer(from_fn_with_state(state.clone(), middleware::enter))
        .with_state(state)
}

async fn serve(
    state: AppState,
    operation: &'static Operation,
    needs: Needs,
    request: Request,
) -> HandlerResult {
    let (mut parts, body) = request.into_parts();
    // Nothing is said, or read, before it is known who asks.
    let calls = Calls::new(
        state
            .gate
            .admit_from(alluvium_listen::remote_address(&parts.extensions), needs, &parts.headers)
            .await?,
    );
    if operation.parameters.is_empty() && parts.uri.query().is_some_and(|query| !query.is_empty()) {
        let detail = format!("{} takes no query parameters", operation.path);
        return Err(Problem::of_request(StatusCode::BAD_REQUEST, detail, None));
    }
    let path = RawPathParams::from_request_parts(&mut parts, &()).await;
    let path = path
        .map_err(|error| Problem::of_request(StatusCode::BAD_REQUEST, error.to_string(), None))?;
    let mut named = path.iter().map(|(_, name)| name.to_owned());
    let (named, key) = (named.next().unwrap_or_default(), named.next().unwrap_or_default());
    let limit = deadline::within_limits(call::timeout(&parts.headers)?);
    let takes_number = operation.headers.iter().any(|header| header.name == call::SESSION);
    let is_unnumbered = takes_number && !parts.headers.contains_key(call::SESSION);
    let call = async {
        let body = match operation.is_endless {
            true => state.budget.begin(&parts.headers, body).await?,
            false => state.budget.receive(&parts.headers, body).await?,
        };
        (operation.call)(Call { calls, feeds: state.feeds.clone(), parts, named, key, body, limit })
            .await
    };
    let answered: HandlerResult = deadline::until(limit, call).await;
    let answered = match is_unnumbered {
        true => answered.map_err(Problem::of_unnumbered),
        false => answered,
    };
    answered.inspect_err(|problem| traced::refused(&Span::current(), problem.status()))
}

async fn no_route(request: Request) -> Response {
    if request.uri().path() == "/" && is_from_browser(request.headers()) {
        return console::redirect().await.into_response();
    }
    let detail = format!("no route for {}", request.uri().path());
    let hint = Some("GET /openapi.json lists the routes");
    Problem::of_request(StatusCode::NOT_FOUND, detail, hint).into_response()
}

async fn other_method(method: Method, request: Request) -> Response {
    // The router adds the methods that there are.
    if method == Method::OPTIONS {
        return StatusCode::NO_CONTENT.into_response();
    }
    let detail = format!("method {method} is not allowed for {}", request.uri().path());
    let hint = Some("the Allow header lists the supported methods");
    Problem::of_request(StatusCode::METHOD_NOT_ALLOWED, detail, hint).into_response()
}

/// Makes an answer of a document that was read or written at an index.
fn answer(code: StatusCode, index: u64, document: &impl Serialize) -> Response {
    let text = serde_json::to_string(document).expect("texts and numbers have a JSON form");
    answer_text(code, index, text)
}

/// Makes an answer of a document that is written already.
fn answer_text(code: StatusCode, index: u64, text: String) -> Response {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    indexed(response, index)
}

fn indexed(mut response: Response, index: u64) -> Response {
    response.headers_mut().insert(call::INDEX, HeaderValue::from(index));
    response
}
