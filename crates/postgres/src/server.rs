//! The PostgreSQL listener, which runs one task per connection.

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use alluvium_engine::Node;
use alluvium_listen::{Opening, Port, Terms};
use alluvium_server::limits::SHUTDOWN_GRACE;
use alluvium_server::{Error, ServeOptions};
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cancel::Sessions;
use crate::session::{Admission, serve};

/// The maximum number of concurrent client connections.
const CONNECTIONS_MAX: usize = 1_024;
/// The time that a client has to complete startup, including authentication.
const OPENING_MAX: Duration = Duration::from_secs(5);

/// A PostgreSQL listener that is bound, but serves no connections until it is run.
#[derive(Debug)]
pub struct Server {
    port: Port,
    options: ServeOptions,
    database: Option<String>,
}

impl Server {
    /// Binds the listen address.
    ///
    /// # Errors
    /// The same as [`ServeOptions::bind`].
    pub fn bind(options: ServeOptions) -> Result<Self, Error> {
        let terms = Terms {
            connections_max: CONNECTIONS_MAX,
            opening: Opening::Call,
            opening_max: OPENING_MAX,
        };
        let encryption = options.encryption.map(|own| own.speaking(&["postgresql"]));
        let options = ServeOptions { encryption, ..options };
        Ok(Self { port: options.bind(terms)?, options, database: None })
    }

    /// Names the database, and refuses a client that asks for another. With `None`, which is the
    /// default, any name connects, and one other than `alluvium` gets a warning.
    #[must_use]
    pub fn require_database(self, database: Option<String>) -> Self {
        Self { database, ..self }
    }

    /// Returns the bound address, with the actual port number.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Serves sessions until `shutdown` completes, then gives running statements a grace period to
    /// finish.
    pub async fn run(mut self, node: Node, shutdown: impl Future<Output = ()>) {
        let (end, ending) = watch::channel(false);
        let sessions = Sessions::default();
        let mut connections = JoinSet::new();
        let terms = Admission {
            auth: self.options.auth,
            encryption: self.options.encryption,
            database: self.database,
        };
        let mut shutdown = std::pin::pin!(shutdown);
        loop {
            let connection = tokio::select! {
                connection = self.port.next() => connection,
                () = &mut shutdown => None,
            };
            let Some(Ok(connection)) = connection else { break };
            while connections.try_join_next().is_some() {}
            let served =
                serve(connection, (node.clone(), terms.clone()), sessions.clone(), ending.clone());
            let node = node.clone();
            // A panic closes the connection, which fails the client's statement.
            let served = AssertUnwindSafe(served).catch_unwind().map(move |outcome| {
                if outcome.is_err() {
                    node.report_panic("postgres");
                }
            });
            #[expect(clippy::disallowed_methods, reason = "one for each connection, ended here")]
            connections.spawn(served);
        }
        end.send_replace(true);
        let ended = async { while connections.join_next().await.is_some() {} };
        if tokio::time::timeout(SHUTDOWN_GRACE, ended).await.is_err() {
            tracing::warn!(
                "shutdown grace period expired; closing the remaining PostgreSQL sessions"
            );
        }
    }
}
