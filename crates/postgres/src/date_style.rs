//! The values of the `DateStyle` setting. Output is always ISO 8601; the order applies to input.

use alluvium_engine::DateOrder;

/// The output formats that are not implemented.
const OTHER_FORMATS: [&str; 3] = ["german", "postgres", "sql"];

fn words(value: &str) -> impl Iterator<Item = String> {
    value.split(',').map(|word| word.trim().trim_matches('"').to_lowercase())
}

/// Returns the order after a value is set, unless it is invalid or has another format than ISO.
pub(crate) fn order(value: &str, current: DateOrder) -> Option<DateOrder> {
    let mut named = None;
    for word in words(value) {
        let order = match word.as_str() {
            "iso" => continue,
            "mdy" | "us" | "noneuro" | "noneuropean" => DateOrder::Mdy,
            "dmy" | "euro" | "european" => DateOrder::Dmy,
            "ymd" => DateOrder::Ymd,
            _ => return None,
        };
        if named.replace(order).is_some_and(|earlier| earlier != order) {
            return None;
        }
    }
    Some(named.unwrap_or(current))
}

/// Returns the value that `SHOW` reports.
pub(crate) fn shown(order: DateOrder) -> String {
    format!("ISO, {}", order.name())
}

/// Returns a value with ISO in the place of its output format, and the same order.
pub(crate) fn with_iso(value: &str) -> String {
    let kept = words(value).filter(|word| !OTHER_FORMATS.contains(&word.as_str()));
    let mut kept = Vec::from_iter(kept);
    if kept.is_empty() {
        kept.push(if value.to_lowercase().contains("german") { "dmy" } else { "iso" }.to_owned());
    }
    kept.join(", ")
}
