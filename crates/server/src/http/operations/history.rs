//! The operations of the change feed, branches and erasure.

use futures::FutureExt as _;

use super::{COMMAND, Operation, Parameter, READ, READ_BY_POST, json, plain};
use crate::http::{dataset_types, erasure, history};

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
        parameters: &[
            Parameter {
                name: "cursor",
                kind: "string",
                about: "The cursor to continue after, or a log index. Default: start now.",
            },
            Parameter {
                name: "where",
                kind: "string",
                about: "A SQL condition on the inserted or deleted row.",
            },
        ],
        gives: &[(200, &[plain(history::EVENT_STREAM)])],
        call: |call| history::changes(call).boxed(),
        ..READ
    },
    Operation {
        path: "/consumers/{name}/changes",
        name: "followConsumer",
        summary: "Streams the snapshot and the changes of a consumer's tables as server-sent events.",
        headers: &[Parameter {
            name: history::LAST_EVENT_ID,
            kind: "string",
            about: "The cursor to continue after. It overrides the query parameter.",
        }],
        parameters: &[Parameter {
            name: "cursor",
            kind: "string",
            about: "The cursor to continue after. Default: the consumer's position.",
        }],
        gives: &[(200, &[plain(history::EVENT_STREAM)])],
        call: |call| history::consumer_changes(call).boxed(),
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
    Operation {
        path: "/catalog/datasets/by-name/{name}/erase",
        name: "erase",
        summary: "Deletes the rows of some keys, and begins to erase them from all history and files.",
        takes: &[json::<erasure::Erase>()],
        gives: &[(202, &[json::<erasure::Erasure>()])],
        call: |call| erasure::erase(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/catalog/datasets/by-name/{name}/erase/preview",
        name: "previewErasure",
        summary: "Lists the tables and counts the rows that an erasure would remove. It changes nothing.",
        takes: &[json::<erasure::Erase>()],
        gives: &[(200, &[json::<erasure::ErasurePreview>()])],
        call: |call| erasure::preview(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/erasures/{erasure}",
        name: "getErasure",
        summary: "Reports the progress or the receipt of an erasure.",
        gives: &[(200, &[json::<erasure::Erasure>()])],
        call: |call| erasure::get(call).boxed(),
        ..READ
    },
    Operation {
        path: "/erasures/{erasure}/verify",
        name: "verifyErasure",
        summary: "Has every member check a completed erasure.",
        takes: &[json::<dataset_types::Nothing>()],
        is_body_optional: true,
        gives: &[(202, &[json::<erasure::Erasure>()])],
        call: |call| erasure::verify(call).boxed(),
        ..COMMAND
    },
];
