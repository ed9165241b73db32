//! A node behind the protocol of Postgres: psql, drivers and tools work with it as they are.
//!
//! Guarantees: a statement that changes something is a command of the log, and a transaction is one entry; what cannot be
//! done as it was asked for is refused, with the state that SQL has for it. A session is one connection's alone.
//!
//! Does not: check who connects (it listens on this machine alone unless it is told otherwise), or encrypt.
//!
//! Reading order: `serving` (the port), `session` (one connection), `simple` and `extended` (the two ways to ask),
//! `statement` (what each statement does), `rows`, `types`, `encode`, `calendar`, `copying`,
//! `parameters`, `numeric`, `introspection`, `settings`, `configure`, `failure`, `cancel`, `codec`,
//! `whole`.
//! [`fuzz`]: what the fuzz targets call.

#![deny(missing_docs)]

mod calendar;
mod cancel;
mod codec;
mod configure;
mod copying;
mod encode;
mod extended;
mod failure;
pub mod fuzz;
mod identify;
mod introspection;
mod numeric;
mod parameters;
mod rows;
mod serving;
mod session;
mod settings;
mod simple;
mod statement;
mod types;
mod whole;

pub use serving::Server;
