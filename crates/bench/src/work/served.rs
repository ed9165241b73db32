//! A node behind its two ports on this machine, and the clients that ask it: a process of their own.
//!
//! Invariant: the servers end when the clients have, however these ended.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Output, Stdio};

use alluvium_engine::Node;
use alluvium_server::ServeOptions;
use anyhow::{Context as _, Result, bail, ensure};
use tokio::sync::watch;

use super::node::{open, runtime};
use crate::sample::{Params, Sample};
use crate::subprocess::{last_line, own_path};

/// Where a node is served.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) flight: u16,
    pub(super) postgres: u16,
}

/// Serves the node in a directory while clients ask it by one protocol; returns what these measured.
pub(super) fn ask(params: &Params) -> Result<Sample> {
    runtime()?.block_on(async {
        let node = open(&params.directory()?).await?;
        let asked = while_served(&node, async |ports| {
            let port = match params.text("protocol")? {
                "flight" => ports.flight,
                "postgres" => ports.postgres,
                unknown => bail!("unknown protocol `{unknown}`"),
            };
            measured_by_clients(params, port).await
        });
        let sample = asked.await?;
        node.shutdown().await?;
        // The peak memory to report is the node's, not that of the clients.
        Ok(Sample { rss_bytes: 0, ..sample })
    })
}

/// Serves a node while `ask` has somebody talk to it, then stops the servers and waits for them.
pub(super) async fn while_served<T>(
    node: &Node,
    ask: impl AsyncFnOnce(Ports) -> Result<T>,
) -> Result<T> {
    let local = ServeOptions::local(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
    let flight = alluvium_server::Server::bind(local.clone()).context("serve Flight SQL")?;
    let postgres =
        alluvium_postgres::Server::bind(local).context("serve the PostgreSQL protocol")?;
    let ports = Ports { flight: flight.address().port(), postgres: postgres.address().port() };
    let (stop, stopped) = watch::channel(());
    let asking = async {
        let answer = ask(ports).await;
        drop(stop);
        answer
    };
    let (served, (), answer) = tokio::join!(
        Box::pin(flight.run(node.clone(), until_dropped(stopped.clone()))),
        Box::pin(postgres.run(node.clone(), until_dropped(stopped))),
        asking,
    );
    served.context("the server of Flight SQL failed")?;
    answer
}

async fn until_dropped(mut stopped: watch::Receiver<()>) {
    drop(stopped.changed().await);
}

/// Returns the command that starts the clients of a measuring process: its own words, and the port.
pub(super) fn clients(params: &Params, port: u16) -> Result<Command> {
    let mut command = Command::new(own_path()?);
    let params = params.clone().suffixed("clients").with("port", port);
    command.arg("measure").args(params.words()).stdin(Stdio::null());
    Ok(command)
}

async fn measured_by_clients(params: &Params, port: u16) -> Result<Sample> {
    let mut command = clients(params, port)?;
    #[expect(clippy::disallowed_methods, reason = "it waits for a process that ends by itself")]
    let run = tokio::task::spawn_blocking(move || command.output()).await;
    let output =
        run.context("the thread waiting for the clients panicked")?.context("start the clients")?;
    check_ended(&output)?;
    Sample::parse(&String::from_utf8_lossy(&output.stdout)).context("what the clients measured")
}

/// Checks that clients ended well; else the error is the last that they said.
pub(super) fn check_ended(output: &Output) -> Result<()> {
    let last = last_line(&output.stderr);
    ensure!(output.status.success(), "the clients failed ({}): {last}", output.status);
    Ok(())
}
