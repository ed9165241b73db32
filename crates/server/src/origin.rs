//! The `Origin` and `Host` checks, which keep a web page of another site from using a node through
//! its visitor's browser.
//!
//! The `Origin` check stops cross-origin requests. The `Host` check stops DNS rebinding, in which
//! the other site points its own name at the node, so that the browser sees one origin.

use std::net::{Ipv4Addr, Ipv6Addr};

use alluvium_types::ErrorKind;
use axum::extract::Request;
use axum::http::header::{HOST, ORIGIN, USER_AGENT};
use axum::http::{HeaderMap, HeaderValue};
use tonic::Status;

use crate::failures::status;

/// Whose `Host` header is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HostCheck {
    /// On a loopback address.
    AllClients,
    /// On another address without authentication, where programs use any name.
    Browsers,
    /// With authentication, a page of another site has no token.
    Off,
}

/// The host names under which a port may be used.
#[derive(Debug)]
pub(crate) struct OriginPolicy {
    pub(crate) host_check: HostCheck,
    /// Allowed in addition to IP addresses and `localhost`. A port is ignored.
    pub(crate) hosts: Vec<String>,
}

impl OriginPolicy {
    /// Returns why a request is refused, if it is.
    pub(crate) fn refusal(&self, request: &Request) -> Option<Status> {
        let text = |name| request.headers().get(name).map(|it| it.to_str().unwrap_or("?"));
        let authority = request.uri().authority().map(|authority| authority.as_str());
        let host = authority.or_else(|| text(HOST)).unwrap_or_default();
        let checks_host = match self.host_check {
            HostCheck::AllClients => true,
            HostCheck::Browsers => is_from_browser(request.headers()),
            HostCheck::Off => false,
        };
        let (message, hint) = if checks_host && !self.allows(host) {
            let hint = "use an IP address or localhost, or start the server with --allow-host NAME";
            (format!("host {host:?} is not allowed"), hint)
        } else {
            let origin = text(ORIGIN).filter(|origin| !is_same(origin, host))?;
            let message = format!("cross-origin request from {origin} is not allowed");
            (message, "the Origin header must match the Host header")
        };
        Some(status(ErrorKind::PermissionDenied, message, Some(hint.to_owned())))
    }

    /// Returns whether no other site can control a host name.
    fn allows(&self, host: &str) -> bool {
        if let Some(rest) = host.strip_prefix('[') {
            return rest.split(']').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
        }
        let name_of = |host: &str| host.split(':').next().unwrap_or_default().to_ascii_lowercase();
        let name = name_of(host);
        // HTTP/1.0 needs no host; browsers always send one.
        name.is_empty()
            || name == "localhost"
            || name.ends_with(".localhost")
            || name.parse::<Ipv4Addr>().is_ok()
            || self.hosts.iter().any(|allowed| name_of(allowed) == name)
    }
}

/// A browser sends `Origin` with every POST, PUT and DELETE. A same-origin GET has none, and is
/// recognized by the word that all browsers have in their `User-Agent`.
pub(crate) fn is_from_browser(headers: &HeaderMap) -> bool {
    let is_browser = |agent: &HeaderValue| agent.to_str().is_ok_and(|it| it.contains("Gecko"));
    headers.contains_key(ORIGIN) || headers.get(USER_AGENT).is_some_and(is_browser)
}

fn is_same(origin: &str, host: &str) -> bool {
    origin.split_once("://").is_some_and(|(_, authority)| authority.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    const BROWSER: (&str, &str) = ("user-agent", "Mozilla/5.0 (KHTML, like Gecko) Chrome/140");
    const PROGRAM: (&str, &str) = ("user-agent", "curl/8.5");

    fn is_served(host_check: HostCheck, host: &str, (name, value): (&str, &str)) -> bool {
        let policy = OriginPolicy { host_check, hosts: vec!["Lake.example:7172".to_owned()] };
        let request = Request::builder().header(HOST, host).header(name, value);
        policy.refusal(&request.body(Body::empty()).expect("a request")).is_none()
    }

    #[test]
    fn a_name_that_another_site_can_control_is_refused_on_loopback() {
        let own = ["127.0.0.1:7171", "LOCALHOST:80", "a.localhost:1", "[::1]:1", "lake.example"];
        for host in own {
            assert!(is_served(HostCheck::AllClients, host, BROWSER), "{host}");
        }
        let other = ["example.com", "localhost.example.com:1", "127.0.0.1.example.com", "[a.com]"];
        for host in other {
            assert!(!is_served(HostCheck::AllClients, host, PROGRAM), "{host}");
        }
    }

    #[test]
    fn on_other_addresses_only_browsers_need_a_known_name() {
        assert!(is_served(HostCheck::Browsers, "db:7171", PROGRAM));
        assert!(!is_served(HostCheck::Browsers, "db:7171", BROWSER));
        assert!(!is_served(HostCheck::Browsers, "db:7171", ("origin", "http://db:7171")));
        assert!(is_served(HostCheck::Browsers, "lake.example:7171", BROWSER));
        assert!(is_served(HostCheck::Off, "db:7171", BROWSER));
    }

    #[test]
    fn the_origin_must_have_the_host_and_port_of_the_request() {
        let served = |origin| is_served(HostCheck::Off, "localhost:7171", ("origin", origin));
        assert!(served("http://localhost:7171"));
        for other in ["null", "http://localhost:8080", "http://localhost", "https://example.com"] {
            assert!(!served(other), "{other}");
        }
    }
}
