//! Blob chunks, the request log and the settings of buckets.

mod blob_chunks;
mod request_log;
mod s3_settings;
