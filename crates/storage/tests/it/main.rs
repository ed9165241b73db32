//! Tests of the S3 client against a mock server on a loopback address.

mod deletes;
mod multipart;
mod prefixes;
mod server;
mod settings;
