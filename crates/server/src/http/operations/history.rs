//! The operations of the change feed and of branches.

use futures::FutureExt as _;

use super::{Operation, Parameter, READ, json, plain};
use crate::http::history;

pub(super) static OPERATIONS: &[Operation] = &[
    Operation {
        path: "/catalog/datasets/by-name/{name}/changes",
        name: "followChanges",
        summary: "Streams the changes of a table or view as server-sent events, in log order.",
        headers: &[Parameter {
            name: history::LAST_EVENT_ID,
            kind: "string",
            about: "The cursor to continue after. It overrides the query parameter.",
        }],
        parameters: &[Parameter {
            name: "cursor",
            kind: "string",
            about: "The cursor to continue after, or a log index. Default: start now.",
        }],
        gives: &[(200, &[plain(history::EVENT_STREAM)])],
        call: |call| history::changes(call).boxed(),
        ..READ
    },
    Operation {
        path: "/branches/{name}/diff",
        name: "diffBranch",
        summary: "Reports what a merge of a branch would do, and its conflicts.",
        gives: &[(200, &[json::<history::BranchDiff>()])],
        call: |call| history::diff_branch(call).boxed(),
        ..READ
    },
];
