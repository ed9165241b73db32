//! The operations under `/storage` and `/backups`.

use futures::FutureExt as _;

use super::method::Method;
use super::parameters::{
    ACTOR, AFTER, BUCKET, ERRORS, LOST, MINUTES, OBJECT_MATCH, OBJECT_NONE_MATCH, OBJECTS, SESSION,
    SINCE,
};
use super::{COMMAND, Operation, READ, READ_BY_POST, json, plain};
use crate::http::{backups, lost_files, objects, storage};

pub(super) static OPERATIONS: &[Operation] = &[
    Operation {
        path: "/storage/buckets",
        name: "listBuckets",
        summary: "Lists the buckets, sorted by name, and checks that this node can reach each.",
        gives: &[(200, &[json::<storage::Buckets>()])],
        call: |call| storage::list(call).boxed(),
        ..READ
    },
    Operation {
        path: "/storage/buckets",
        name: "putBucket",
        summary: "Adds a shared bucket after checking that it is reachable.",
        takes: &[json::<storage::PutBucket>()],
        gives: &[(201, &[json::<storage::BucketsChanged>()])],
        call: |call| storage::put(call).boxed(),
        ..COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/storage/buckets/{name}",
        name: "dropBucket",
        summary: "Removes an empty bucket.",
        parameters: &[LOST],
        gives: &[(200, &[json::<storage::BucketRemoved>()])],
        call: |call| storage::end(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/storage/buckets/{name}/objects",
        name: "listObjects",
        summary: "Lists the user objects in a bucket, sorted by name.",
        parameters: &[AFTER, OBJECTS],
        gives: &[(200, &[json::<objects::Objects>()])],
        call: |call| objects::list(call).boxed(),
        ..READ
    },
    Operation {
        path: "/storage/buckets/{name}/objects/{*key}",
        name: "getObject",
        summary: "Downloads an object, from the rescue bucket if its own is unavailable.",
        gives: &[(200, &[plain(objects::BYTES)])],
        call: |call| objects::get(call).boxed(),
        ..READ
    },
    Operation {
        method: Method::Put,
        path: "/storage/buckets/{name}/objects/{*key}",
        name: "putObject",
        summary: "Uploads or replaces an object. Never falls back to another bucket.",
        headers: &[ACTOR, SESSION, OBJECT_MATCH, OBJECT_NONE_MATCH],
        takes: &[plain(objects::BYTES)],
        is_body_optional: true,
        is_endless: true,
        gives: &[(201, &[json::<storage::BucketsChanged>()])],
        call: |call| objects::put(call).boxed(),
        ..COMMAND
    },
    Operation {
        method: Method::Delete,
        path: "/storage/buckets/{name}/objects/{*key}",
        name: "dropObject",
        summary: "Deletes an object.",
        headers: &[ACTOR, SESSION, OBJECT_MATCH, OBJECT_NONE_MATCH],
        gives: &[(200, &[json::<storage::BucketsChanged>()])],
        call: |call| objects::end(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/storage/rescue",
        name: "copies",
        summary: "Reports the progress of copying to the rescue bucket.",
        gives: &[(200, &[json::<storage::Rescue>()])],
        call: |call| storage::copies(call).boxed(),
        ..READ
    },
    Operation {
        method: Method::Put,
        path: "/storage/rescue",
        name: "setRescue",
        summary: "Sets the rescue bucket, which holds copies of all other buckets.",
        takes: &[json::<storage::SetRescue>()],
        gives: &[(200, &[json::<storage::BucketsChanged>()])],
        call: |call| storage::set_rescue(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/storage/errors",
        name: "bucketErrors",
        summary: "Lists this node's failed bucket requests, newest first.",
        parameters: &[BUCKET, SINCE, ERRORS],
        gives: &[(200, &[json::<storage::BucketErrors>()])],
        call: |call| storage::errors(call).boxed(),
        ..READ
    },
    Operation {
        path: "/storage/errors/flush",
        name: "flushBucketErrors",
        summary: "Flushes buffered bucket errors to a file, as the node does every minute.",
        gives: &[(200, &[json::<storage::BucketErrorsWritten>()])],
        call: |call| storage::flush_errors(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/storage/errors/compact",
        name: "compactBucketErrors",
        summary: "Merges the bucket error files into one.",
        gives: &[(200, &[json::<storage::BucketErrorsWritten>()])],
        call: |call| storage::compact_errors(call).boxed(),
        ..READ_BY_POST
    },
    Operation {
        path: "/storage/bucket-health",
        name: "bucketHealth",
        summary: "Reports statistics of this node's recent bucket requests.",
        parameters: &[MINUTES],
        gives: &[(200, &[json::<storage::BucketsHealth>()])],
        call: |call| storage::health(call).boxed(),
        ..READ
    },
    Operation {
        path: "/storage/files/repair",
        name: "repairFiles",
        summary: "Puts back data files that are missing or corrupt, from a copy or a backup.",
        headers: &[],
        takes: &[json::<lost_files::RepairFiles>()],
        is_body_optional: true,
        gives: &[(200, &[json::<lost_files::FilesRepaired>()])],
        call: |call| lost_files::repair(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/storage/files/discard",
        name: "discardFiles",
        summary: "Discards the rows of lost data files, or reports what that would lose.",
        headers: &[ACTOR],
        takes: &[json::<lost_files::DiscardFiles>()],
        is_body_optional: true,
        gives: &[(200, &[json::<lost_files::FilesDiscarded>()])],
        call: |call| lost_files::discard(call).boxed(),
        ..COMMAND
    },
    Operation {
        path: "/backups",
        name: "createBackup",
        summary: "Backs up the cluster to an S3 bucket, or to a directory on the responding node.",
        headers: &[],
        takes: &[json::<backups::CreateBackup>()],
        gives: &[(200, &[json::<backups::BackupCreated>()])],
        call: |call| backups::create(call).boxed(),
        ..COMMAND
    },
];
