//! Publishes a server's addresses: on standard output, and in its data directory (ADR 0083).

use std::fs::File;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use alluvium_engine::{Node, RUN_DIRECTORY, draw_number, draw_secret, token_of};
use alluvium_stdx::durable;
use serde_json::{Value, json};

use crate::failure::Failure;

pub(super) struct Announcer {
    directory: PathBuf,
    /// The private user of an embedded server, and its secret.
    private: Option<(String, String)>,
}

impl Announcer {
    pub(super) fn new(data: &Path, is_embedded: bool) -> Self {
        let private = is_embedded.then(|| (format!("local-{:08x}", draw_number()), draw_secret()));
        Self { directory: data.join(RUN_DIRECTORY), private }
    }

    pub(super) async fn accept_token(&self, node: &Node) -> Result<(), Failure> {
        let Some((user, secret)) = &self.private else { return Ok(()) };
        Ok(node.accept_private_user(user, secret).await?)
    }

    pub(super) fn announce(
        &self,
        scheme: &str,
        listen: SocketAddr,
        postgres: Option<SocketAddr>,
        node: &Node,
    ) -> Result<(), Failure> {
        let line = addresses(scheme, listen, postgres, node);
        match self.write_file(line.clone()) {
            Ok(()) => {}
            Err(error) if self.private.is_some() => {
                return Err(Failure::io("write run/server.json", &error));
            }
            // A server with a full disk still serves queries.
            Err(error) => tracing::info!(%error, "cannot write run/server.json"),
        }
        let mut out = io::stdout().lock();
        writeln!(out, "{line}")
            .and_then(|()| out.flush())
            .map_err(|error| Failure::io("write to standard output", &error))
    }

    /// The file is valid while it is locked, which is until the process ends.
    fn write_file(&self, mut content: Value) -> io::Result<()> {
        if let Some((user, secret)) = &self.private {
            content["token"] = json!(token_of(user, secret));
        }
        let path = self.directory.join("server.json");
        std::fs::create_dir_all(&self.directory)?;
        durable::write_private(&path, content.to_string().as_bytes())?;
        let file = File::options().write(true).open(path)?;
        file.lock()?;
        std::mem::forget(file);
        Ok(())
    }
}

fn addresses(scheme: &str, listen: SocketAddr, postgres: Option<SocketAddr>, node: &Node) -> Value {
    // A browser cannot open the unspecified address.
    let reachable = match listen.ip().is_unspecified() {
        true => node.client_url(node.node_id()),
        false => Some(format!("{scheme}://{listen}")),
    };
    let reachable = reachable.unwrap_or_else(|| format!("{scheme}://localhost:{}", listen.port()));
    let mut line = json!({
        "listening": format!("{scheme}://{listen}"),
        "console": format!("{reachable}/console/"),
        "pid": std::process::id(),
        "node_id": node.node_id(),
    });
    if let Some(peer) = node.peer_address() {
        line["peer"] = json!(peer);
    }
    if let Some(address) = postgres {
        line["postgres"] = json!(format!("postgresql://{address}"));
    }
    line
}
