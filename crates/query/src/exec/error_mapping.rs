//! Maps DataFusion's errors to ours, by type and not by message.
//!
//! An [`Error`] that has passed through DataFusion comes out unchanged, however it was wrapped.

use std::fmt;
use std::sync::Arc;

use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use object_store::path::Path;

use alluvium_scan::stats::QueryStats;
use alluvium_semantics::corrections::GUARDS;
use alluvium_semantics::error::{Error, find, is_full, nearest};
use alluvium_storage::{DataFileName, Error as StorageError};

/// Recovers what went wrong, while planning or while running.
#[expect(clippy::wildcard_enum_match_arm, reason = "DataFusion's errors; the rest are bugs")]
pub(crate) fn from_datafusion(
    error: DataFusionError,
    stats: &QueryStats,
    limit_bytes: usize,
) -> Error {
    if let Some(own) = find::<Error>(&error) {
        return deepen(own.clone(), stats);
    }
    if let Some(storage) = StorageError::find_in(&error) {
        let found = storage_error(storage, stats);
        return found(Arc::new(StorageCause(error)));
    }
    let source = Arc::new(match error {
        // The name of our own rule means nothing to a user.
        DataFusionError::Context(rule, cause) if rule == GUARDS => *cause,
        other => other,
    });
    if is_full(&source) {
        // It had to spill, and could not.
        return Error::Memory { limit_bytes, source };
    }
    match source.find_root() {
        DataFusionError::ResourcesExhausted(_) => Error::Memory { limit_bytes, source },
        DataFusionError::SchemaError(schema, _) => {
            unknown_column(schema).unwrap_or(Error::Plan { source: Arc::clone(&source) })
        }
        DataFusionError::Plan(_)
        | DataFusionError::NotImplemented(_)
        | DataFusionError::Configuration(_)
        | DataFusionError::SQL(..)
        | DataFusionError::Diagnostic(..)
        | DataFusionError::Collection(_) => Error::Plan { source },
        DataFusionError::ArrowError(..) | DataFusionError::Execution(_) => {
            Error::Evaluation { source }
        }
        _ if find::<regex_syntax::Error>(source.as_ref()).is_some() => Error::Evaluation { source },
        _ => Error::Internal { source },
    }
}

/// A [`StorageError`], shown without the wrappers of DataFusion and Parquet.
#[derive(Debug)]
struct StorageCause(DataFusionError);

impl fmt::Display for StorageCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match StorageError::find_in(&self.0) {
            Some(cause) => cause.fmt(f),
            None => self.0.fmt(f),
        }
    }
}

impl std::error::Error for StorageCause {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        StorageError::find_in(&self.0).map(|cause| cause as _)
    }
}

/// An error of ours may have damage below that says more.
fn deepen(own: Error, stats: &QueryStats) -> Error {
    let (Error::Delta { source, .. } | Error::Tombstones { source, .. }) = &own else {
        return own;
    };
    let below = Arc::clone(source);
    match StorageError::find_in(below.as_ref()) {
        Some(storage) => storage_error(storage, stats)(Arc::clone(&below)),
        None => own,
    }
}

fn storage_error(
    storage: &StorageError,
    stats: &QueryStats,
) -> impl FnOnce(alluvium_semantics::error::SharedError) -> Error + use<> {
    let named = if let StorageError::Missing { bucket, key }
    | StorageError::BlockDamaged { bucket, key, .. }
    | StorageError::Length { bucket, key, .. }
    | StorageError::FileHash { bucket, key } = storage
    {
        Some((bucket.clone(), key.clone()))
    } else {
        None
    };
    let file =
        named.as_ref().and_then(|(_, key)| DataFileName::parse(&Path::from(key.as_str())).ok());
    let dataset = file.map(|file| stats.dataset_name(file.dataset, file.incarnation));
    move |source| match (named, file, dataset) {
        (Some((bucket, key)), Some(file), Some(dataset)) => {
            Error::DataFile { dataset, file: file.file, key, bucket, source }
        }
        _ => Error::Storage { source },
    }
}

fn unknown_column(error: &SchemaError) -> Option<Error> {
    let SchemaError::FieldNotFound { field, valid_fields } = error else { return None };
    if let Some(twin) = valid_fields.iter().find(|column| column.name == field.name) {
        // What stands before the name is wrong.
        let (name, suggestion) = (field.flat_name(), Some(twin.flat_name()));
        return Some(Error::ColumnNotFound { name, suggestion });
    }
    let names = valid_fields.iter().map(|column| column.name.as_str());
    let suggestion = nearest(&field.name, names);
    Some(Error::ColumnNotFound { name: field.name.clone(), suggestion })
}
