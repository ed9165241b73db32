//! A server with connections on which nothing is asked.
//!
//! Invariant: all connections are open when the memory is read.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use alluvium_stdx::allowance::raise_open_files;
use anyhow::{Context as _, Result, ensure};

use super::clients::connect_postgres;
use super::node::{open, runtime};
use super::served::{check_ended, clients, while_served};
use crate::sample::{Params, Sample, memory_bytes};
use crate::ui;

/// What the clients say when all connections are open; these end when their standard input does.
const READY: &str = "ready";
/// A port takes one of so many files that the process may have open.
const FILES_EACH: u64 = 4;

/// Serves a new node; the figure is the memory of this process while the clients are connected.
pub(super) fn serve(params: &Params) -> Result<Sample> {
    let connections = params.number("connections")?;
    let (needed, allowed) = ((connections + 1) * FILES_EACH, raise_open_files()?);
    ensure!(needed <= allowed, "this needs {needed} open files, {allowed} are allowed: ulimit -n");
    let directory = Path::new(params.text("scratch")?).join("node");
    runtime()?.block_on(async {
        let node = open(&directory).await?;
        let resident = while_served(&node, async |ports| {
            // One query first, so that what is made once is there before and after.
            let mut one = clients(&params.clone().with("connections", 0), ports.postgres)?;
            let mut all = clients(params, ports.postgres)?;
            #[expect(clippy::disallowed_methods, reason = "it waits for processes that end")]
            let run = tokio::task::spawn_blocking(move || {
                anyhow::Ok((resident_beside(&mut one)?, resident_beside(&mut all)?))
            });
            run.await.context("the thread waiting for the clients panicked")?
        });
        let (before, after) = resident.await?;
        node.shutdown().await?;
        let sample = Sample::of(after as f64 / 1_048_576.0);
        Ok(match connections {
            0 => sample,
            _ => sample
                .and("each", after.saturating_sub(before) as f64 / 1024.0 / connections as f64),
        })
    })
}

/// Starts clients and returns the memory of this process once they are ready; then they end.
fn resident_beside(command: &mut Command) -> Result<u64> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().context("start the clients")?;
    let mut line = String::new();
    let said = child.stdout.as_mut().context("it is piped")?;
    BufReader::new(said).read_line(&mut line).context("wait for the clients")?;
    let resident = memory_bytes("self", "VmRSS:")?;
    // This closes their standard input.
    check_ended(&child.wait_with_output().context("wait for the clients to end")?)?;
    ensure!(line.trim() == READY, "the clients printed `{}`, expected `{READY}`", line.trim());
    Ok(resident)
}

/// The clients: one query, then connections that are kept open without a word.
pub(super) fn connect(params: &Params) -> Result<Sample> {
    let port = u16::try_from(params.number("port")?).context("a port is a small number")?;
    let connections = params.number("connections")?;
    raise_open_files()?;
    runtime()?.block_on(async {
        connect_postgres(port).await?.simple_query("SELECT 1").await.context("query the server")?;
        let mut open = Vec::new();
        for number in 1..=connections {
            let client = connect_postgres(port).await;
            open.push(client.with_context(|| format!("connection {number} of {connections}"))?);
        }
        ui::say(READY);
        std::io::read_to_string(std::io::stdin()).context("wait for the server")?;
        let closed = open.iter().filter(|client| client.is_closed()).count();
        ensure!(closed == 0, "{closed} of {connections} connections were closed by the server");
        Ok(Sample::of(0.0))
    })
}
