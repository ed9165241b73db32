//! Errors between nodes. The library keeps only their text, so that carries their class.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;

use alluvium_semantics::error::{Error, find};
use alluvium_types::ErrorKind;

const MARK: &str = "alluvium";
/// An error travels in a trailer, whose size HTTP/2 limits.
const MESSAGE_CHARS_MAX: usize = 2_000;

/// Returns the form in which an error of `node` reaches another node.
pub(super) fn encode(error: &Error, node: u64) -> DataFusionError {
    let (class, detail, message) = match (error, error.kind()) {
        (Error::Worker { node, reason }, _) => ("node", node.to_string(), reason.clone()),
        (Error::ViewBroken { view, reason }, _) => ("view", view.clone(), reason.clone()),
        (Error::Memory { source, .. }, _) => {
            ("memory", String::new(), source.find_root().message().into_owned())
        }
        (_, ErrorKind::InvalidArgument) => {
            ("value", error.sqlstate().unwrap_or("22000").to_owned(), error.to_string())
        }
        (_, ErrorKind::Internal) => ("internal", String::new(), error.to_string()),
        _ => ("node", node.to_string(), error.to_string()),
    };
    let message = String::from_iter(message.chars().take(MESSAGE_CHARS_MAX));
    DataFusionError::Execution(format!("{MARK}\n{class}\n{detail}\n{message}"))
}

/// Returns what an error from `node` stands for. One that is not encoded is of the transport.
pub(super) fn decode(error: &DataFusionError, node: u64) -> DataFusionError {
    let text = error.find_root().message();
    let [MARK, class, detail, message] = Vec::from_iter(text.splitn(4, '\n'))[..] else {
        let reason = find::<tonic::Status>(error).map_or(&*text, tonic::Status::message).to_owned();
        return Error::Worker { node, reason }.into();
    };
    let message = message.to_owned();
    match class {
        "node" => Error::Worker { node: detail.parse().unwrap_or(node), reason: message }.into(),
        "view" => Error::ViewBroken { view: detail.to_owned(), reason: message }.into(),
        "memory" => DataFusionError::ResourcesExhausted(message),
        // As the error of a function, so that a view above still hides the value in it.
        "value" => {
            let cause = alluvium_functions::Error::Argument { sqlstate: interned(detail), message };
            ArrowError::ExternalError(Box::new(cause)).into()
        }
        _ => DataFusionError::Internal(message),
    }
}

/// The sender is this build, so there are only as many as it has SQLSTATEs.
fn interned(sqlstate: &str) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let found = known.get(sqlstate).copied().unwrap_or_else(|| String::leak(sqlstate.to_owned()));
    known.insert(found);
    found
}
