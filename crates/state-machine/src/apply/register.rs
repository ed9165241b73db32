//! Register: a name gets a dataset, once.

use alluvium_types::{DataType, Error, Object, Property};
use alluvium_types::{
    DatasetId, DatasetKey, DatasetName, DatasetOptions, Field, FieldId, Incarnation, LogIndex,
    Outcome, Register, RegisterWith, Rejection, Schema, SchemaVersion, codec, limits,
};

use crate::planted::in_order;
use crate::record::{DatasetCounters, DatasetRecord};
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::{buckets, maintenance, properties, views};

/// Bytes of a bucket's name.
const BUCKET_BYTES_MAX: usize = 256;

pub(super) fn apply(
    draft: &mut Draft<'_>,
    command: &Register,
    branch: Option<&str>,
) -> Result<Outcome, Stop> {
    check(draft, command)?;
    let found = draft.find(branch, &command.name)?;
    // The default writer version changes with an upgrade; a repeated register must still match.
    let stored = found.as_ref().map_or(&command.options, |found| &found.options);
    let fingerprint = fingerprint(command, stored.recipe.writer_version);
    let fingerprint = fingerprint.map_err(|error| draft.illegal_value(&error))?;
    if let Some(found) = found {
        let (dataset, name) = (found.dataset, command.name.clone());
        return match found.fingerprint == fingerprint {
            true => Ok(Outcome::Registered {
                dataset,
                schema_version: found.schema_version,
                existing: true,
            }),
            false => Err(Rejection::SchemaConflict { name, dataset }.into()),
        };
    }
    views::check_free(draft, &command.name)?;
    create(draft, command, fingerprint, branch)
}

pub(super) fn apply_with(
    draft: &mut Draft<'_>,
    command: &RegisterWith,
    branch: Option<&str>,
) -> Result<Outcome, Stop> {
    let RegisterWith { register, settings } = command;
    let outcome = apply(draft, register, branch)?;
    let Outcome::Registered { dataset, existing, .. } = outcome else {
        unreachable!("a register that is not rejected registers")
    };
    if !existing {
        maintenance::set_policy(draft, dataset, settings)?;
    } else if !maintenance::has_settings(draft, dataset, settings)? {
        return Err(Rejection::SchemaConflict { name: register.name.clone(), dataset }.into());
    }
    Ok(outcome)
}

fn create(
    draft: &mut Draft<'_>,
    command: &Register,
    fingerprint: u128,
    branch: Option<&str>,
) -> Result<Outcome, Stop> {
    buckets::check_there(draft, &command.bucket)?;
    let mut record = DatasetRecord { fingerprint, ..record_of(draft, command) };
    let DatasetRecord { dataset, schema_version, .. } = record;
    let reserved = super::reservation::find(draft, dataset)?;
    if reserved.is_some_and(|it| it.bucket != record.bucket || it.options != record.options) {
        return Err(draft.illegal("a reserved table must keep its bucket and options"));
    }
    let mut schema = command.schema.clone();

    let fields = in_order(&mut schema.fields).into_iter();
    fields.for_each(|field| number_fields(field, &mut record.next_field));
    let counters = DatasetCounters { changed_at: draft.index, ..DatasetCounters::default() };
    super::history::record_change(draft, dataset)?;
    draft.put_dataset(branch, &record)?;
    draft.put(Table::Schema, Key::schema(dataset, schema_version), &schema)?;
    draft.put_small(Table::Counters, Key::dataset(dataset), &counters);
    if !schema.key_columns.is_empty() && catalog::enforces_keys(draft.view())? {
        properties::set(draft, &Object::Dataset(dataset), &Property::EnforcedKey(true))?;
    }
    Ok(Outcome::Registered { dataset, schema_version, existing: false })
}

/// Returns the first record of a new dataset, before its columns are numbered.
pub(super) fn record_of(draft: &Draft<'_>, command: &Register) -> DatasetRecord {
    DatasetRecord {
        dataset: draft.resolved(DatasetKey {
            id: DatasetId::of(&command.name),
            incarnation: Incarnation::UNMADE,
        }),
        name: command.name.clone(),
        fingerprint: 0,
        schema_version: SchemaVersion(1),
        next_field: 1,
        bucket: command.bucket.clone(),
        options: command.options.clone(),
        registered_at_ms: draft.now_ms,
        floor: LogIndex(0),
        dropped: false,
    }
}

/// The proposer checked all this; apply checks it again, because an entry may come from another
/// version.
pub(super) fn check(draft: &Draft<'_>, command: &Register) -> Result<(), Stop> {
    let illegal = |error: Error| draft.illegal_value(&error);
    command.name.as_str().parse::<DatasetName>().map_err(illegal)?;
    command.schema.validate().map_err(illegal)?;
    check_bucket(&command.bucket).map_err(illegal)?;
    // A seal that could never be written would hold the log for ever.
    if let Some(fault) = command.options.recipe.fault() {
        return Err(draft.illegal(fault));
    }
    let DatasetOptions { seal_bytes, seal_rows, .. } = command.options;
    if !(1..=limits::SEAL_BYTES_MAX).contains(&seal_bytes) || seal_rows == 0 {
        return Err(draft.illegal("a file is cut at 1 byte to 1.5 GiB and at one row or more"));
    }
    Ok(())
}

/// Refuses a name of a bucket that no record has room for.
pub(super) fn check_bucket(name: &str) -> Result<(), Error> {
    let (length, limit) = (name.len() as u64, BUCKET_BYTES_MAX as u64);
    match length <= limit {
        true => Ok(()),
        false => Err(Error::TooLarge { part: "bucket name", length, limit }),
    }
}

/// Returns what a later register must match: the schema without ids, the bucket and the options.
fn fingerprint(command: &Register, writer_version: u16) -> Result<u128, Error> {
    let mut schema: Schema = command.schema.clone();
    schema.fields.iter_mut().for_each(clear_ids);
    let mut options = command.options.clone();
    options.recipe.writer_version = writer_version;
    let bytes = codec::encode(&(&schema, &command.bucket, &options))?;
    Ok(xxhash_rust::xxh3::xxh3_128(&bytes))
}

fn clear_ids(field: &mut Field) {
    field.id = FieldId(0);
    children_mut(&mut field.data_type).iter_mut().for_each(clear_ids);
}

/// Gives a field and the fields within it the next ids, parents first.
pub(super) fn number_fields(field: &mut Field, next: &mut u32) {
    field.id = FieldId(*next);
    *next = next.checked_add(1).expect("a dataset has fewer than 2^32 columns in its life");
    children_mut(&mut field.data_type).iter_mut().for_each(|child| number_fields(child, next));
}

fn children_mut(data_type: &mut DataType) -> &mut [Field] {
    match data_type {
        DataType::List(element) => std::slice::from_mut(element),
        DataType::Struct(fields) => fields,
        DataType::Boolean
        | DataType::Int8
        | DataType::Int16
        | DataType::Int32
        | DataType::Int64
        | DataType::UInt8
        | DataType::UInt16
        | DataType::UInt32
        | DataType::UInt64
        | DataType::Float32
        | DataType::Float64
        | DataType::Utf8
        | DataType::Binary
        | DataType::FixedSizeBinary(_)
        | DataType::Date32
        | DataType::Time64Microsecond
        | DataType::Timestamp(..)
        | DataType::Decimal128(..)
        | DataType::Duration(_)
        | DataType::Formatted(_)
        | DataType::Vector(_) => &mut [],
    }
}
