//! The deadline of a call: the client's, within limits.
//!
//! Every call has one, early enough for the response to be sent before the client times out.

use std::future::Future;
use std::time::Duration;

use alluvium_types::ErrorKind;
use tonic::metadata::MetadataMap;
use tonic::{Response, Status};

use crate::failures;
use crate::limits::{DEADLINE_DEFAULT, DEADLINE_MAX};

/// The part of a deadline that is kept for the way back.
const RETURN_SHARE: u32 = 50;
/// The most that is kept for it.
const RETURN_MAX: Duration = Duration::from_millis(50);

/// Returns how long the call may last.
pub(crate) fn of(metadata: &MetadataMap) -> Duration {
    within_limits(
        metadata.get("grpc-timeout").and_then(|value| value.to_str().ok()).and_then(parse),
    )
}

/// Returns how long a call may last whose client asked for so much.
pub(crate) fn within_limits(asked: Option<Duration>) -> Duration {
    let asked = asked.unwrap_or(DEADLINE_DEFAULT).min(DEADLINE_MAX);
    asked.saturating_sub((asked / RETURN_SHARE).min(RETURN_MAX))
}

/// Parses at most eight digits and a unit, as the gRPC protocol says.
fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let is_number = !digits.is_empty() && digits.len() <= 8;
    let count: u64 = digits.parse().ok().filter(|_| is_number)?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Runs a call to its end or its deadline, and wraps its answer.
pub(crate) fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> impl Future<Output = Result<Response<T>, Status>> {
    let answer = until(limit, call);
    async { answer.await.map(Response::new) }
}

/// Runs a call to its end or its deadline.
pub(crate) fn until<T, E: From<Status>>(
    limit: Duration,
    call: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, E>> {
    // A write holds some 20 KB between its steps: they are put in one place, and not moved with every future around them.
    let call = Box::pin(call);
    async move {
        let call = alluvium_engine::with_deadline(limit, call);
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_elapsed| Err(passed(limit).into()))
    }
}

fn passed(limit: Duration) -> Status {
    let message = format!(
        "deadline of {} ms exceeded; a write may or may not have taken effect",
        limit.as_millis()
    );
    let hint = "retry with the same session and sequence number and a longer deadline";
    failures::status(ErrorKind::DeadlineExceeded, message, Some(hint.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(header: Option<&str>, expected: Duration) {
        let mut metadata = MetadataMap::new();
        if let Some(header) = header {
            metadata.insert("grpc-timeout", header.parse().expect("ascii"));
        }
        assert_eq!(of(&metadata), expected, "{header:?}");
    }

    #[test]
    fn a_deadline_is_the_clients_within_limits_and_leaves_time_to_answer() {
        check(None, DEADLINE_DEFAULT - RETURN_MAX);
        check(Some("2S"), Duration::from_millis(1_960));
        check(Some("100m"), Duration::from_millis(98));
        check(Some("99999999H"), DEADLINE_MAX - RETURN_MAX);
        for bad in ["", "S", "5", "999999999S", "-1S", "1é", "é"] {
            assert_eq!(parse(bad), None, "{bad:?}");
        }
    }
}
