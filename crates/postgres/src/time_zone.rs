//! The values of the `TimeZone` setting.

use std::sync::Arc;

use alluvium_engine::{Zone, parse_interval};

const UTC_NAMES: [&str; 3] = ["UTC", "Etc/UTC", "GMT"];

/// Returns a value as `SHOW` reports it, if it is valid.
pub(crate) fn shown(value: &str) -> Option<String> {
    if let Some(name) = Zone::iana_name(value) {
        return Some(if UTC_NAMES.contains(&name) { "UTC" } else { name }.to_owned());
    }
    let interval = match value.to_lowercase().strip_prefix("interval ") {
        Some(literal) => {
            let (amount, fields) = literal.strip_prefix('\'')?.split_once('\'')?;
            parse_interval(&format!("{amount}{}", if amount.contains(':') { "" } else { fields }))?
        }
        None if value.parse::<f64>().is_ok() => parse_interval(&format!("{value} hours"))?,
        None => return offset(value).map(|_| value.to_uppercase()),
    };
    let (minutes, rest) =
        (interval.nanoseconds / 60_000_000_000, interval.nanoseconds % 60_000_000_000);
    let clock = format!("{:02}:{:02}", minutes.abs() / 60, minutes.abs() % 60);
    match (minutes, clock.trim_end_matches(":00")) {
        _ if (interval.months, interval.days, rest) != (0, 0, 0) => None,
        (0, _) => Some("UTC".to_owned()),
        (1.., size) => shown(&format!("<+{size}>-{size}")),
        (_, size) => shown(&format!("<-{size}>+{size}")),
    }
}

/// Returns the zone of a value of [`shown`] as Arrow names it, unless it is UTC.
pub(crate) fn name(shown: &str) -> Option<Arc<str>> {
    let name = (shown != "UTC").then(|| offset(shown).unwrap_or_else(|| shown.to_owned()))?;
    (name != "+00:00").then(|| name.into())
}

/// Returns the offset of a POSIX zone, in whole minutes.
fn offset(value: &str) -> Option<String> {
    let Zone::Fixed(offset) = Zone::of_posix(value)? else { return None };
    (offset.local_minus_utc() % 60 == 0).then(|| offset.to_string())
}
