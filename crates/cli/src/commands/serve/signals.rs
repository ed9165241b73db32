//! What stops a server: a signal, or with `--embedded` the exit of its last client.

use std::fs::File;
use std::path::Path;

use alluvium_engine::RUN_DIRECTORY;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::failure::Failure;

pub(super) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// Its default action ends the process. Certificates are reloaded without a signal.
    _hangup: Signal,
    is_unused: watch::Receiver<bool>,
}

impl Signals {
    /// `embedded` is the data directory of a server that ends with its clients.
    pub(super) fn catch(embedded: Option<&Path>) -> Result<Self, Failure> {
        let caught = |kind| signal(kind).map_err(|error| Failure::io("catch signals", &error));
        let (sender, is_unused) = watch::channel(false);
        if let Some(directory) = embedded {
            await_clients(&directory.join(RUN_DIRECTORY).join("clients"), sender)?;
        }
        Ok(Self {
            interrupt: caught(SignalKind::interrupt())?,
            terminate: caught(SignalKind::terminate())?,
            _hangup: caught(SignalKind::hangup())?,
            is_unused,
        })
    }

    pub(super) async fn next(&mut self) -> &'static str {
        let is_unused = async { self.is_unused.wait_for(|it| *it).await.is_ok() };
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
            true = is_unused => "the last client has left",
        }
    }
}

/// Each client holds a shared lock, which the kernel releases however it ends.
fn await_clients(path: &Path, is_unused: watch::Sender<bool>) -> Result<(), Failure> {
    let failed = |error| {
        Failure::io(&format!("watch {}", path.display()), &error)
            .with_hint("with --embedded, a client must create and lock this file first")
    };
    let clients = File::options().write(true).open(path).map_err(failed)?;
    let wait = move || {
        if let Err(error) = clients.lock() {
            tracing::error!(%error, "cannot wait for the clients");
        }
        // Held until the process ends, so that a new client waits and then starts another server.
        std::mem::forget(clients);
        is_unused.send_replace(true);
    };
    alluvium_stdx::spawn::thread("clients", wait).map(drop).map_err(failed)
}
