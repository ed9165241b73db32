//! A deterministic Parquet writer, and the reader that verifies its files.
//!
//! Replicas that write the same rows with the same [`Recipe`] produce the same bytes, however the
//! rows were batched, sliced or dictionary-encoded (INV-P1). A file has one footer and contains
//! every row written (INV-P2). Statistics are true bounds. The hidden log-index column is an
//! ordinary column here; buckets, the log and tombstones belong to other crates.
//!
//! | module | contents |
//! |---|---|
//! | [`recipe`] | the writer settings that determine the bytes |
//! | [`schema`] | supported types |
//! | [`canonical`], `encoding` | normalizing arrays; choosing column encodings |
//! | `vector` | the layout of vector columns |
//! | [`writer`], [`reader`] | writing and reading data files |
//! | [`stats`], [`rowhash`] | column bounds; row checksums that detect lost rows |
//! | `streamed` | query results as Parquet, which are not data files |

pub mod canonical;
mod encoding;
pub mod error;
pub mod limits;
pub mod reader;
pub mod recipe;
mod row_group;
pub mod rowhash;
pub mod schema;
mod schema_hint;
pub mod stats;
mod streamed;
mod vector;
pub mod writer;

pub use error::{Error, Result};
pub use reader::{Projection, Verified, open, read_file, verify, verify_with_stats};
pub use recipe::{Codec, Recipe};
pub use row_group::{RowGroup, row_groups};
pub use rowhash::{row_hash_sum, row_hashes};
pub use schema::{UnsupportedType, canonical_schema, check_supported};
pub use schema_hint::with_vector_types;
pub use stats::{ColumnStats, StatValue};
pub use streamed::StreamedFile;
pub use writer::{ParquetTableWriter, TableWriter, WrittenFile};
