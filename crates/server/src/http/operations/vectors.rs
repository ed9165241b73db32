//! The operations on Lance tables, indexes, search, profiles and models.

use futures::FutureExt as _;

use super::method::Method;
use super::parameters::{
    ACTOR, AS_OF, COLUMN, DATE_ORDER, DECIMAL, EMBED, ENCODING, HEADER_ROWS, ID, INDEX_NAME, INTO,
    KEEP_EMPTY_ROWS, MODEL, NULL, PROFILE_TABLE, SEPARATOR, SESSION, SHEET, SKIP_FOOTER, SKIP_ROWS,
    UPSERT,
};
use super::{COMMAND, NEW_ROWS, Operation, READ, READ_BY_POST, RESULT, json};
use crate::http::{dataset_types, models, profiles, vector_types, vectors};

/// A change of a profile, which takes no precondition.
const PROFILE_COMMAND: Operation = Operation { headers: &[ACTOR, SESSION], ..COMMAND };

pub(super) static OPERATIONS: &[Operation] = &[
    Operation {
        path: "/vectors/lance/migrate/{name}",
        name: "enableLance",
        summary: "Turns a table's Lance option on. The Lance table is written in the background.",
        gives: &[(200, &[json::<vector_types::LanceSet>()])],
        call: |call| vectors::set_lance(call, true).boxed(),
        ..COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/vectors/lance/migrate/{name}",
        name: "disableLance",
        summary: "Turns a table's Lance option off. The Lance table is deleted in the background.",
        gives: &[(200, &[json::<vector_types::LanceSet>()])],
        call: |call| vectors::set_lance(call, false).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/vectors/lance/index/{name}",
        name: "createIndex",
        summary: "Creates an index, as CREATE INDEX does. It is built in the background.",
        takes: &[json::<vector_types::CreateIndex>()],
        gives: &[(201, &[json::<vector_types::IndexesChanged>()])],
        call: |call| vectors::create_index(call).boxed(),
        ..COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/vectors/lance/index/{name}",
        name: "dropIndex",
        summary: "Drops an index of a table.",
        parameters: &[INDEX_NAME],
        gives: &[(200, &[json::<vector_types::IndexesChanged>()])],
        call: |call| vectors::drop_index(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/vectors/lance/optimize/{name}",
        name: "optimize",
        summary: "Compacts a table, then indexes the rows that its indexes do not cover.",
        gives: &[(200, &[json::<vector_types::Optimized>()])],
        call: |call| vectors::optimize(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/vectors/lance/stats/{name}",
        name: "getStats",
        summary: "Reports a table's row count, Lance table and indexes.",
        gives: &[(200, &[json::<vector_types::TableStats>()])],
        call: |call| vectors::stats(call).boxed(),
        ..READ
    },
    Operation {
        path: "/vectors/lance/search/{name}",
        name: "search",
        summary: "Runs a vector, full-text or hybrid search. The Accept header selects the format.",
        takes: &[json::<vector_types::Search>()],
        gives: &[(200, RESULT)],
        call: |call| vectors::search(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/vectors/lance/doc/{name}",
        name: "getDocument",
        summary: "Fetches the rows with an ID, or returns 404 if there is none.",
        parameters: &[ID, COLUMN, AS_OF],
        gives: &[(200, RESULT)],
        call: |call| vectors::document(call).boxed(),
        ..READ
    },
    Operation {
        path: "/vectors/lance/append/{name}",
        name: "appendEmbedded",
        summary: "Appends or upserts rows atomically, optionally embedding a text column first.",
        parameters: &[
            EMBED,
            INTO,
            MODEL,
            UPSERT,
            SEPARATOR,
            ENCODING,
            SKIP_ROWS,
            HEADER_ROWS,
            SKIP_FOOTER,
            SHEET,
            KEEP_EMPTY_ROWS,
            NULL,
            DECIMAL,
            DATE_ORDER,
        ],
        takes: NEW_ROWS,
        gives: &[(200, &[json::<dataset_types::Appended>()])],
        call: |call| vectors::append(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/vectors/profile",
        name: "listProfiles",
        summary: "Lists the profiles, sorted by name.",
        gives: &[(200, &[json::<profiles::Profiles>()])],
        call: |call| profiles::list(call).boxed(),
        ..READ
    },
    Operation {
        method: Method::Put,
        path: "/vectors/profile/{id}",
        name: "putProfile",
        summary: "Creates a profile, or replaces one that is not active.",
        takes: &[json::<profiles::PutProfile>()],
        gives: &[(200, &[json::<profiles::ProfileChanged>()])],
        call: |call| profiles::put(call).boxed(),
        ..PROFILE_COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/vectors/profile/{id}",
        name: "dropProfile",
        summary: "Drops a profile that is not active.",
        gives: &[(200, &[json::<profiles::ProfileChanged>()])],
        call: |call| profiles::drop_profile(call).boxed(),
        ..PROFILE_COMMAND
    },
    Operation {
        path: "/vectors/profile/{id}/activate",
        name: "activateProfile",
        summary: "Makes a profile the active one, unloads the previous models and preloads its own.",
        gives: &[(200, &[json::<profiles::ActiveProfile>()])],
        call: |call| profiles::activate(call).boxed(),
        ..PROFILE_COMMAND
    },
    Operation {
        path: "/vectors/profile/{id}/deactivate",
        name: "deactivateProfile",
        summary: "Deactivates a profile, which must be the active one, and unloads its models.",
        gives: &[(200, &[json::<profiles::ActiveProfile>()])],
        call: |call| profiles::deactivate(call).boxed(),
        ..PROFILE_COMMAND
    },
    Operation {
        path: "/vectors/profile/deactivate",
        name: "deactivateActiveProfile",
        summary: "Deactivates whichever profile is active, and unloads its models.",
        gives: &[(200, &[json::<profiles::ActiveProfile>()])],
        call: |call| profiles::deactivate(call).boxed(),
        ..PROFILE_COMMAND
    },
    Operation {
        path: "/vectors/profile/active",
        name: "getActiveProfile",
        summary: "Reports the active profile and the models in memory.",
        gives: &[(200, &[json::<profiles::ActiveProfile>()])],
        call: |call| profiles::active(call).boxed(),
        ..READ
    },
    Operation {
        path: "/vectors/agent/enqueue",
        name: "enqueueTrials",
        summary: "Requests trials of a vector index, which the leader runs in the background.",
        takes: &[json::<vector_types::EnqueueTrials>()],
        gives: &[(200, &[json::<vector_types::IndexesChanged>()])],
        call: |call| vectors::enqueue_trials(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/vectors/profile/{id}/search",
        name: "searchProfile",
        summary: "Searches a table of a profile, with that profile's model and options.",
        parameters: &[PROFILE_TABLE],
        takes: &[json::<vector_types::Search>()],
        gives: &[(200, RESULT)],
        call: |call| profiles::search(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/admin/vram",
        name: "listLoadedModels",
        summary: "Reports the memory of each model that this node's Ollama server has loaded.",
        gives: &[(200, &[json::<models::LoadedModels>()])],
        call: |call| models::list(call).boxed(),
        ..READ
    },
    Operation {
        path: "/admin/preload",
        name: "preloadModel",
        summary: "Loads a model into this node's Ollama server.",
        headers: &[],
        takes: &[json::<models::ModelName>()],
        gives: &[(200, &[json::<models::LoadedModels>()])],
        call: |call| models::preload(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/admin/unload",
        name: "unloadModel",
        summary: "Unloads a model from this node's Ollama server.",
        headers: &[],
        takes: &[json::<models::ModelName>()],
        gives: &[(200, &[json::<models::LoadedModels>()])],
        call: |call| models::unload(call).boxed(),
        ..COMMAND
    },
];
