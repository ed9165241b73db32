//! gRPC-Web, by which browsers call the gRPC services. There is no CORS: only pages that this port
//! serves can use it.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::Version;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use axum::response::Response;
use tonic_web::GrpcWebLayer;
use tower::{Layer as _, ServiceExt as _, service_fn};

use crate::origin::{OriginPolicy, is_from_browser};
use crate::transport::whole;

/// Marks a request whose body was already checked for being cut off. That cannot be told from the
/// decoded body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FromWeb;

/// Checks the origin of a browser's request to a gRPC method, and translates gRPC-Web to gRPC.
pub(crate) async fn enter(
    State(policy): State<Arc<OriginPolicy>>,
    mut request: Request,
    next: Next,
) -> Response {
    // The content type does not matter: a form can post to a gRPC method too.
    if is_from_browser(request.headers())
        && let Some(refusal) = policy.refusal(&request)
    {
        return refusal.into_http();
    }
    let media_type = request.headers().get(CONTENT_TYPE);
    if !media_type.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc-web")) {
        return next.run(request).await;
    }
    request.extensions_mut().insert(FromWeb);
    // HTTP/1 reports a body that was cut off by itself.
    if request.version() == Version::HTTP_2 {
        request = request.map(|body| Body::new(whole(body)));
    }
    let grpc = service_fn(move |request: Request<tonic::body::Body>| {
        let response = next.clone().run(request.map(Body::new));
        async { Ok::<_, Infallible>(response.await) }
    });
    let Ok(response) = GrpcWebLayer::new().layer(grpc).oneshot(request).await;
    response.map(Body::new)
}
