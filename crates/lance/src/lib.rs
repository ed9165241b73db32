//! Lance datasets on a local disk: the only user of the `lance` crate.
//!
//! Guarantees: a column that Lance cannot hold is refused by name before anything is written, and a
//! panic inside Lance is returned as an error.
//!
//! Does not: sync files or make a dataset appear atomically. The caller writes to a temporary
//! directory and publishes it.

#![deny(missing_docs)]

mod error;
mod reader;
mod schema;
mod writer;

pub use error::Error;
pub use reader::scan;
pub use schema::check_column;
pub use writer::Writer;
