//! Every bound of this crate, named once. Nothing here is configurable.

use std::time::Duration;

/// Bytes under one block hash: the least that a verified read fetches.
pub const BLOCK_BYTES: u32 = 256 * 1024;
/// Longest object key, in bytes.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest segment of an object key, in bytes.
pub const KEY_SEGMENT_BYTES_MAX: usize = 128;
/// Most segments in one object key.
pub const KEY_SEGMENTS_MAX: usize = 16;
/// Largest object put or read in one piece.
pub const OBJECT_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
/// Most tries of one background operation.
pub const RETRY_ATTEMPTS_MAX: u32 = 8;
/// Blocks that a streaming verified read holds at once.
pub const STREAM_BLOCKS: u64 = 16;
/// How long a shared store may take for a request, beside the time for its bytes: far less than a call may last.
pub const ANSWER_MAX: Duration = Duration::from_secs(20);
/// Bytes that a shared store takes or gives in a second, at least.
pub const BYTES_PER_SECOND_MIN: u64 = 256 * 1024;
/// Retries that a request to S3 gets even if the store has never responded, or is known to be down.
pub const S3_QUICK_RETRIES: u32 = 3;
/// How long an outage of S3 is waited for, unless the caller has set another time.
pub const S3_RETRY_TIME: Duration = Duration::from_secs(10);
/// Size of the first range of a read from S3 that was cut off.
pub const RANGE_BYTES_MIN: u64 = 256 * 1024;
/// Size to which those ranges grow.
pub const RANGE_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// Pause before the first retry of a request to S3.
pub const S3_BACKOFF_FIRST: Duration = Duration::from_millis(100);
/// Longest pause between retries of a request to S3.
pub const S3_BACKOFF_MAX: Duration = Duration::from_secs(2);
/// Largest object that is put to S3 in one request if the store supports multipart uploads.
pub const SINGLE_PUT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Size of each part of a multipart upload but the last.
pub const PART_BYTES: usize = 8 * 1024 * 1024;
/// Parts that are sent at once. They share the bandwidth, and each must finish within the timeout.
pub const PARTS_IN_FLIGHT_MAX: usize = 2;
/// Most keys in one bulk delete, as S3 limits them.
pub const DELETE_BATCH_KEYS_MAX: usize = 1000;
/// Most links followed when an error's sources are searched.
pub const ERROR_CHAIN_MAX: usize = 64;

const _: () = assert!(BLOCK_BYTES.is_power_of_two());
// S3 takes at most 10,000 parts, each of at least 5 MiB.
const _: () = assert!(5 * 1024 * 1024 <= PART_BYTES);
const _: () = assert!(OBJECT_BYTES_MAX / PART_BYTES as u64 <= 10_000);
const _: () = assert!(KEY_SEGMENT_BYTES_MAX < KEY_BYTES_MAX);
const _: () = assert!(OBJECT_BYTES_MAX / BLOCK_BYTES as u64 <= u32::MAX as u64);
