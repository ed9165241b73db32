//! The URLs that the Ollama client accepts.

use std::time::Duration;

use alluvium_engine::Ollama;
use alluvium_engine::internals::ollama_url;

#[test]
fn only_plain_http_urls_are_accepted() {
    let url_of = |url| Ollama::new(url, Duration::from_secs(1)).ok().map(ollama_url);
    assert_eq!(url_of("http://127.0.0.1:1/").as_deref(), Some("http://127.0.0.1:1"));
    assert_eq!(url_of("http://127.0.0.1:1/a/").as_deref(), Some("http://127.0.0.1:1/a"));
    for url in ["", "localhost:1", "file:///a", "http://a:b@127.0.0.1", "http://127.0.0.1?a"] {
        assert_eq!(url_of(url), None, "{url}");
    }
}
