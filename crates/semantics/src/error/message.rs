//! The messages that take more than a format string.

use datafusion::arrow::error::ArrowError;
use datafusion::common::utils::datafusion_strsim::levenshtein;
use datafusion::error::DataFusionError;

pub(super) fn did_you_mean(suggestion: Option<&str>) -> String {
    suggestion.map_or_else(String::new, |name| format!("; did you mean {name:?}?"))
}

pub(super) fn not_supported(what: &str) -> String {
    match what.split_once("; ") {
        Some((feature, hint)) => format!("{feature} is not supported; {hint}"),
        None => format!("{what} is not supported"),
    }
}

/// Explains why a statement that starts with these keywords cannot run as a query.
pub(super) fn not_a_query(statement: &str) -> String {
    let context = match statement {
        "INSERT" | "UPDATE" | "DELETE" | "CREATE" | "ALTER" | "DROP" | "GRANT" | "REVOKE" => {
            return format!(
                "cannot run {statement} as a read-only query; send it as a statement (HTTP: /query/execute)"
            );
        }
        "BEGIN" | "START" | "COMMIT" | "END" | "ROLLBACK" | "ABORT" | "SAVEPOINT" | "RELEASE"
        | "SET" | "RESET" | "DISCARD" | "DECLARE" | "FETCH" | "CLOSE" | "COPY" => {
            " outside a PostgreSQL session; connect with a PostgreSQL client"
        }
        "CREATE USER" | "CREATE ROLE" | "ALTER USER" | "ALTER ROLE" => {
            " in a query or within another statement"
        }
        "EXPLAIN" => " for statements other than queries",
        _ => "",
    };
    format!("{statement} is not supported{context}")
}

/// Words the root cause of a DataFusion error as PostgreSQL would: without the names of error
/// variants and optimizer rules, and without debug output.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other messages need no change")]
pub(super) fn of_datafusion(error: &DataFusionError) -> String {
    let text = match error.find_root() {
        DataFusionError::ArrowError(error, _) => match error.as_ref() {
            ArrowError::DivideByZero => "division by zero".to_owned(),
            ArrowError::ArithmeticOverflow(text) => {
                format!("numeric overflow: {}", text.trim_start_matches("Overflow happened on: "))
            }
            ArrowError::ExternalError(cause) => cause.to_string(),
            other => alluvium_rows::cast::error_message(other),
        },
        DataFusionError::SQL(error, _) => {
            error.to_string().trim_start_matches("sql parser error: ").to_owned()
        }
        DataFusionError::Plan(text) if text.contains("filter with non-boolean predicate") => {
            let found = text.rsplit(" returning ").next().unwrap_or(text);
            format!("a condition must be type boolean, not type {found}")
        }
        DataFusionError::Plan(text) => unknown_signature(text).unwrap_or_else(|| text.clone()),
        DataFusionError::NotImplemented(text) => not_implemented(text),
        other => other.message().into_owned(),
    };
    let mut text = with_vector_names(text.trim_end().trim_end_matches('.'));
    // A word in capitals is a keyword.
    if text.as_bytes().get(1).is_some_and(|next| next.is_ascii_lowercase() || *next == b' ')
        && !text.starts_with("NaN")
        && let Some(first) = text.get_mut(..1)
    {
        first.make_ascii_lowercase();
    }
    text
}

/// Replaces Arrow's names of the vector types by those of SQL.
fn with_vector_names(text: &str) -> String {
    const FIXED: &str = "FixedSizeList(";
    let text = text.replace("List(Float32, field: 'vector')", "vector");
    let mut parts = text.split(FIXED);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| match part.split_once(" x Float32)") {
        Some((length, rest)) if length.parse::<u16>().is_ok() => {
            format!("{text}vector({length}){rest}")
        }
        _ => format!("{text}{FIXED}{part}"),
    })
}

/// Names the limit that was exceeded: that of one value, or that of the query.
pub(super) fn memory(limit_bytes: usize, error: &DataFusionError) -> String {
    let cause = error.find_root().message();
    match cause.contains(" exceeds the limit of ") {
        true => format!("query exceeded a memory limit: {cause}"),
        false => format!("query exceeded its memory limit of {limit_bytes} bytes: {cause}"),
    }
}

pub(super) fn internal(error: &DataFusionError) -> String {
    let text = error.to_string();
    unknown_signature(&text).unwrap_or_else(|| format!("query failed unexpectedly: {text}"))
}

/// DataFusion reports a call with the wrong argument types as an internal error of its own.
fn unknown_signature(text: &str) -> Option<String> {
    let call = match text.split_once("No function matches the given name and argument types '") {
        Some((_, rest)) => format!("{})", rest.split_once(")'")?.0),
        None => {
            let (before, _) = text.split_once("' failed to match any signature")?;
            format!("{} with these argument types", before.rsplit_once('\'')?.1)
        }
    };
    Some(format!("function {call} does not exist; you might need to add explicit type casts"))
}

fn not_implemented(text: &str) -> String {
    match text.strip_prefix("Unsupported ").or_else(|| text.strip_suffix(" not implemented yet")) {
        Some(feature) => format!("{} is not supported", feature.replacen(": ", " ", 1)),
        None if text.contains("support") => text.to_owned(),
        None => format!("not supported: {text}"),
    }
}

/// Returns the name that is most like `name`, unless none is.
pub fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<String> {
    let folded = name.to_lowercase();
    let scored = candidates.map(|other| (levenshtein(&folded, &other.to_lowercase()), other));
    let (distance, best) = scored.min()?;
    let close = distance <= 1 + name.chars().count() / 3;
    close.then(|| best.to_owned())
}
