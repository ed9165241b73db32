//! Reservations and holds: uploads that are opened before they have parts (ADR 0069).
//!
//! Invariant: a reserved dataset has a provisional schema version, no name, and one upload. Only
//! that upload's commands can name it.

use alluvium_types::{
    Append, DatasetKey, HoldKind, LogIndex, Outcome, Register, Rejection, Reservation, RowSource,
    Schema, SchemaVersion, StageContent, UploadFault, UploadId,
};

use super::draft::{Draft, Stop};
use super::upload::{self, UploadKind};
use super::{append, attest, buckets, drop_dataset, load, register, seal, stage};
use crate::record::{DatasetRecord, UploadRecord};
use crate::view::ViewError;
use crate::{Key, Table, catalog};

pub(super) fn reserve(
    draft: &mut Draft<'_>,
    id: UploadId,
    table: &Reservation,
    schema: &Schema,
) -> Result<Outcome, Stop> {
    schema.validate().map_err(|error| draft.illegal_value(&error))?;
    let schema_version = SchemaVersion::provisional(draft.index);
    let dataset = match table.clone() {
        Reservation::Existing(dataset) => draft.live_dataset(dataset)?.dataset,
        Reservation::New { name, bucket, options } => {
            let table = Register { name, schema: schema.clone(), bucket, options };
            register::check(draft, &table)?;
            buckets::check_there(draft, &table.bucket)?;
            let record = DatasetRecord { schema_version, ..register::record_of(draft, &table) };
            draft.put(Table::Dataset, Key::dataset(record.dataset), &record)?;
            record.dataset
        }
    };
    // It stays after the commit, for a member that is still writing a file from its plan.
    draft.put(Table::Schema, Key::schema(dataset, schema_version), schema)?;
    let opened = stage::begin(draft, id, dataset, StageContent::Rows { schema_version, rows: 0 })?;
    draft.put(Table::Upload, Key::upload(id), &opened)?;
    Ok(Outcome::Registered { dataset, schema_version, existing: false })
}

pub(super) fn hold(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    id: UploadId,
    kind: HoldKind,
) -> Result<Outcome, Stop> {
    let open = match upload::open(draft, id)? {
        Some(open) if open.dataset == dataset => open,
        Some(_) => return Err(upload::fault(id, UploadFault::Mixed)),
        None if kind == HoldKind::Renew => return Err(upload::fault(id, UploadFault::NotFound)),
        None => {
            draft.live_dataset(dataset)?;
            stage::begin(draft, id, dataset, StageContent::Keys)?
        }
    };
    draft.put(
        Table::Upload,
        Key::upload(id),
        &UploadRecord { active_at_ms: draft.now_ms, ..open },
    )?;
    if let HoldKind::Seal(snapshot) | HoldKind::Rewrite(snapshot) = kind {
        let table = draft.live_dataset(dataset)?;
        if kind == HoldKind::Rewrite(snapshot) {
            attest::abandon_compactions(draft, &table)?;
        }
        seal::plan_up_to(draft, &table, snapshot)?;
    }
    Ok(Outcome::Maintained)
}

/// Returns the dataset of an upload, with the schema version that its rows must have.
pub(super) fn target(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    id: UploadId,
) -> Result<DatasetRecord, Stop> {
    let open = upload::open(draft, id)?.filter(|open| open.dataset == dataset);
    match open.and_then(|open| open.reserved_version()) {
        Some(schema_version) => {
            Ok(DatasetRecord { schema_version, ..draft.stored_dataset(dataset)? })
        }
        None => draft.live_dataset(dataset),
    }
}

/// Returns a dataset if it is reserved.
pub(super) fn find(
    draft: &Draft<'_>,
    dataset: DatasetKey,
) -> Result<Option<DatasetRecord>, ViewError> {
    let found = catalog::dataset(draft.view(), dataset, LogIndex::MAX)?;
    Ok(found.filter(|it| it.schema_version.is_provisional() && !it.dropped))
}

/// Adds the rows of a reservation to a dataset that has got their columns.
pub(super) fn adopt(draft: &mut Draft<'_>, command: &Append) -> Result<(), Stop> {
    let (dataset, table) = (command.dataset, draft.live_dataset(command.dataset)?);
    append::check_version(&table, command.schema_version)?;
    let RowSource::Staged { upload: id, parts, .. } = command.source else {
        return Err(draft.illegal("the rows of a transaction must be staged"));
    };
    let staged = target(draft, dataset, id)?.schema_version;
    let schema = |version| catalog::schema(draft.view(), dataset, version, LogIndex::MAX);
    if schema(staged)? != schema(table.schema_version)? {
        return Err(
            Rejection::SchemaVersion { found: staged, current: table.schema_version }.into()
        );
    }
    load::commit(draft, &table, id)?;
    let entries = upload::take(draft, id, parts, dataset, UploadKind::Rows(staged))?.entries;
    if !entries.is_empty() {
        append::add_delta(draft, &table, entries, 0)?;
    }
    Ok(())
}

/// Purges the dataset of an upload that is being removed, if it is still only reserved.
pub(super) fn release(draft: &mut Draft<'_>, id: UploadId) -> Result<(), Stop> {
    let open: Option<UploadRecord> = draft.record(Table::Upload, &Key::upload(id))?;
    let Some(open) = open.filter(|it| it.reserved_version().is_some()) else { return Ok(()) };
    let Some(table) = find(draft, open.dataset)? else { return Ok(()) };
    drop_dataset::release(draft, &table)?;
    draft.put(
        Table::Dataset,
        Key::dataset(open.dataset),
        &DatasetRecord { dropped: true, floor: draft.index, ..table },
    )
}
