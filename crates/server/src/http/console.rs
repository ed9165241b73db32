//! The files of the web console, compiled into the binary from `crates/server/console/dist`.

use axum::Router;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY};
use axum::response::Redirect;
use axum::routing::get;

use super::AppState;

/// The page may load and call only this origin, runs no inline script or style, cannot be framed,
/// and cannot turn a string into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'; \
                      trusted-types svelte-trusted-html";

macro_rules! built {
    ($name:literal) => {
        include_bytes!(concat!("../../console/dist/", $name))
    };
}

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Each file's path, media type and content.
const FILES: [(&str, &str, &[u8]); 6] = [
    ("/console/", "text/html; charset=utf-8", built!("index.html")),
    ("/console/console.js", SCRIPT, built!("console.js")),
    ("/console/editor.js", SCRIPT, built!("editor.js")),
    ("/console/console.css", "text/css; charset=utf-8", built!("console.css")),
    ("/console/icon.svg", "image/svg+xml", built!("icon.svg")),
    ("/console/licenses.txt", "text/plain; charset=utf-8", built!("licenses.txt")),
];

pub(super) fn routes() -> Router<AppState> {
    let mut router = Router::new().route("/console", get(redirect));
    for (path, media_type, content) in FILES {
        // With `no-referrer`, the page's own POST requests would have `Origin: null`.
        let headers = [
            (CONTENT_TYPE, media_type),
            (CONTENT_SECURITY_POLICY, POLICY),
            (REFERRER_POLICY, "same-origin"),
        ];
        router = router.route(path, get(move || async move { (headers, content) }));
    }
    router
}

/// The location is relative, so that it also works behind a proxy that adds a path prefix.
pub(super) async fn redirect() -> Redirect {
    Redirect::temporary("console/")
}
