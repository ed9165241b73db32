//! The PostgreSQL wire protocol (version 3) for a node, for psql, drivers and BI tools.
//!
//! Each connection has its own session. A write statement or a whole transaction commits atomically
//! through the log. Unsupported requests fail with the matching SQLSTATE. TLS and SCRAM-SHA-256
//! authentication follow the server's options.
//!
//! Start at `session` (the message loop). `simple` and `extended` are the two query protocols, and
//! `statement` executes a statement for both.

#![deny(missing_docs)]

mod auth;
mod cancel;
mod codec;
mod copy;
mod cursor;
mod date_style;
mod datetime_range;
mod disconnect;
mod encode;
mod extended;
mod failure;
mod framing;
pub mod fuzz;
mod numeric;
mod parameters;
mod prepare;
mod rows;
mod server;
mod session;
mod set_show;
mod settings;
mod simple;
mod startup;
mod statement;
mod time_zone;
mod types;
mod vector;

pub use server::Server;
