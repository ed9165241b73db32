//! Classification of the errors of the S3 client by HTTP status.
//!
//! Invariant: an outage is never taken for a missing feature of the store.

use std::error::Error;

use object_store::client::{HttpError, HttpErrorKind};

use crate::limits::ERROR_CHAIN_MAX;

/// `object_store` keeps its type for HTTP statuses private, so the status is read from the message.
/// The tests against the mock server fail if a new version changes this text.
const STATUS_MESSAGE: &str = "Server returned non-2xx status code: ";
/// The message for a response with status 200 whose body reports `InternalError` or `SlowDown`.
const ERROR_BODY_MESSAGE: &str = "Server returned error response: ";

/// Returns the HTTP status of a failed request, if there was a response.
pub(super) fn status_of(error: &object_store::Error) -> Option<u16> {
    causes(error)
        .find_map(|cause| cause.to_string().strip_prefix(STATUS_MESSAGE)?.get(..3)?.parse().ok())
}

/// Returns whether the network or the store failed, as opposed to the store refusing the request.
pub(super) fn is_outage(error: &object_store::Error) -> bool {
    status_of(error).is_some_and(is_retryable)
        || causes(error).any(|cause| {
            cause.is::<HttpError>() || cause.to_string().starts_with(ERROR_BODY_MESSAGE)
        })
}

/// Returns whether a connection broke, which may be because the response is too large for the link.
pub(super) fn is_cut_off(error: &HttpError) -> bool {
    !matches!(error.kind(), HttpErrorKind::Connect | HttpErrorKind::Timeout)
}

pub(super) fn was_cut_off(error: &object_store::Error) -> bool {
    causes(error).any(|cause| cause.downcast_ref().is_some_and(is_cut_off))
}

/// Returns whether an upload was refused for lack of a checksum, as in a bucket with Object Lock.
pub(super) fn lacks_checksum(error: &object_store::Error) -> bool {
    status_of(error) == Some(400)
        && causes(error).any(|it| it.to_string().to_ascii_lowercase().contains("content-md5"))
}

/// Returns whether a request that got this status may succeed when it is repeated.
pub(super) fn is_retryable(status: u16) -> bool {
    matches!(status, 408 | 429 | 500 | 502..=599)
}

fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    let first: &(dyn Error + 'static) = error;
    std::iter::successors(Some(first), |&cause| cause.source()).take(ERROR_CHAIN_MAX)
}
