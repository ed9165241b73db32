//! The client port of a node: gRPC and gRPC-Web, Arrow Flight SQL, the HTTP API, the web console,
//! health checks and reflection.
//!
//! Every request has a deadline and a size limit, rows are validated before use, and every error is
//! mapped by one table ([`failures::TABLE`], `docs/reference/errors.md`). A non-loopback address
//! requires authentication and TLS unless [`ServeOptions::insecure`] is set.
//!
//! Start at [`Server`] for the listener, [`access`] for authentication and [`Calls`] for what each
//! request does. `service` and `admin` (gRPC), `http` and `flight` adapt their protocols.

#![deny(missing_docs)]

pub mod access;
mod admin;
mod answer;
mod calls;
mod change_feed;
pub mod convert;
mod deadline;
mod error;
pub mod failures;
mod flight;
mod formats;
pub mod fuzz;
mod grpc_web;
mod health;
mod http;
mod ingest;
pub mod limits;
mod origin;
mod panics;
mod parameters;
mod pipeline;
pub mod replies;
pub mod returned;
mod service;
mod serving;
mod session_errors;
mod traced;
mod transport;

pub use alluvium_listen::Encryption;
pub use calls::Calls;
pub use calls::rejects::ORIGIN_COLUMNS;
pub use error::Error;
pub use health::count_dropped_log_line;
pub use serving::{ServeOptions, Server};
