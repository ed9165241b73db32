//! The stages of an erasure (ADR 0060). The leader decides when one is done; apply checks what
//! the state can tell.

use std::collections::BTreeSet;

use alluvium_types::limits::{ERASURE_KEYS_MAX, TARGETED_ERASURE_KEYS_MAX};
use alluvium_types::{
    CatalogFault, DatasetKey, ErasureChange, ErasureTarget, KeyBlock, KeyBlockBuilder, LogIndex,
    NodeId, Outcome, Rejection, Schema,
};
use bytes::Bytes;

use super::draft::{Draft, Stop};
use super::{attest, history, materialized, seal, tombstone, upload, upsert};
use crate::catalog::{ErasedKeys, ErasureScope, MaterializedView, SchemaHistory};
use crate::record::{
    DatasetRecord, ErasureCompletion, ErasurePart, ErasureRecord, ErasureStage, FileState,
    RebuiltView,
};
use crate::{Key, Table, catalog};

mod redact;
pub(super) mod rewrite;

/// Which rows the entry that begins an erasure covers.
#[derive(Debug, Clone, Copy)]
enum Coverage<'a> {
    /// Those with its keys, in the tables that a rule finds.
    Rule(ErasureScope),
    /// Those that its proposer has found at an index.
    Targets(&'a [ErasureTarget], LogIndex),
}

pub(super) fn apply(
    draft: &mut Draft<'_>,
    change: &ErasureChange,
    body: &Bytes,
) -> Result<Outcome, Stop> {
    match change {
        ErasureChange::Begin { dataset, salt } => {
            return begin(draft, *dataset, Coverage::Rule(ErasureScope::PresentName), *salt, body);
        }
        ErasureChange::BeginAcrossRenames { dataset, salt } => {
            return begin(
                draft,
                *dataset,
                Coverage::Rule(ErasureScope::AcrossRenames),
                *salt,
                body,
            );
        }
        ErasureChange::BeginWithTargets { dataset, salt, seen, targets, unreached } => {
            if !unreached.is_empty() {
                note_unreached(draft, draft.index, unreached)?;
            }
            return begin(draft, *dataset, Coverage::Targets(targets, *seen), *salt, body);
        }
        ErasureChange::Rewrite { erasure, dataset, file, generation, rows } => {
            found(draft, *erasure, |it| it.stage == ErasureStage::Rewriting)?;
            return rewrite::plan(draft, *erasure, *dataset, *file, *generation, rows);
        }
        ErasureChange::Confirm { erasure, stage, node, problems } => {
            confirm(draft, *erasure, *stage, *node, problems)?;
        }
        ErasureChange::Advance { erasure, stage, seen } => {
            advance(draft, *erasure, *stage, *seen)?;
        }
        ErasureChange::Check { erasure } => {
            let record = found(draft, *erasure, |it| it.completion.is_some())?;
            enter(draft, *erasure, record, ErasureStage::Checking)?;
        }
        ErasureChange::NoteUnreached { erasure, places } => {
            found(draft, *erasure, |_| true)?;
            note_unreached(draft, *erasure, places)?;
        }
        ErasureChange::NoteBackups { location } => {
            let (key, index) = (Key(location.clone().into_bytes()), draft.index);
            if draft.view().get(Table::BackupLocation, &key)?.is_none() {
                draft.put_small(Table::BackupLocation, key, &index);
            }
        }
    }
    Ok(Outcome::Maintained)
}

fn note_unreached(draft: &mut Draft<'_>, id: LogIndex, places: &[String]) -> Result<(), Stop> {
    let mut all = catalog::unreached(draft.view(), id)?;
    all.extend(places.iter().cloned());
    draft.put(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Unreached), &all)
}

fn wrong_stage(id: LogIndex) -> Stop {
    Rejection::Catalog(CatalogFault::ErasureStage(id.to_string())).into()
}

fn found(
    draft: &Draft<'_>,
    id: LogIndex,
    is_due: impl FnOnce(&ErasureRecord) -> bool,
) -> Result<ErasureRecord, Stop> {
    let missing = || Rejection::Catalog(CatalogFault::ErasureNotFound(id.to_string()));
    let record = catalog::erasure(draft.view(), id)?.ok_or_else(missing)?;
    if is_due(&record) { Ok(record) } else { Err(wrong_stage(id)) }
}

fn begin(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    coverage: Coverage<'_>,
    salt: [u8; 32],
    body: &Bytes,
) -> Result<Outcome, Stop> {
    let (id, named) = (draft.index, draft.stored_dataset(dataset)?);
    materialized::refuse(draft, &named, "is erased through its sources")?;
    tombstone::check_keyed(draft, &named)?;
    let keys = upload::parse_keys(draft, body.clone())?;
    let (keys_max, fault) = match coverage {
        Coverage::Rule(_) => (ERASURE_KEYS_MAX, "an erasure can have at most 4,096 keys"),
        Coverage::Targets(..) => {
            (TARGETED_ERASURE_KEYS_MAX, "an erasure can have at most 131,072 keys")
        }
    };
    if keys_max < keys.len() {
        return Err(draft.illegal(fault));
    }
    let key = catalog::schema(draft.view(), dataset, named.schema_version, LogIndex::MAX)?;
    let root = catalog::root_of(draft.view(), dataset)?;
    let key = (root, key);
    let (roots, targets) = match coverage {
        Coverage::Rule(scope) => (catalog::erasure_roots(draft.view(), &named, scope)?, None),
        Coverage::Targets(targets, _) => (roots_of(draft, root, targets)?, Some(targets.to_vec())),
    };
    let erased = ErasedKeys::new(targets.clone(), &keys);
    let record = ErasureRecord {
        roots,
        table: named.name,
        actor: draft.actor.to_owned(),
        requested_at_ms: draft.now_ms,
        keys: keys.len(),
        salt,
        keys_hash: blake3::keyed_hash(&salt, body).into(),
        stage: ErasureStage::Rewriting,
        stage_since: id,
        confirmed: Vec::new(),
        completion: None,
    };
    for table in catalog::families(draft.view(), &record.roots)? {
        // Their staged rows have earlier indexes, but no tombstone would hide them.
        upload::remove_all(draft, table.dataset)?;
        if table.schema_version.is_provisional() {
            // It was only reserved, and has gone with its upload.
            continue;
        }
        let block = match coverage {
            Coverage::Rule(_) => {
                check_same_key(draft, &table, &key).map(|()| Some(keys.clone()))?
            }
            Coverage::Targets(_, seen) => present_keys(draft, &table, &erased, seen)?,
        };
        delete(draft, &table, block.as_ref())?;
    }
    if let Some(targets) = targets {
        put_targets(draft, &record, targets)?;
    }
    let hashes = keys.iter().flat_map(|key| record.hash(key)).collect();
    draft.put_bytes(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Hashes), hashes);
    draft.put_bytes(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Keys), body.to_vec());
    enter(draft, id, record, ErasureStage::Rewriting)?;
    Ok(Outcome::Tombstoned { keys: keys.len().into() })
}

fn roots_of(
    draft: &Draft<'_>,
    named: DatasetKey,
    targets: &[ErasureTarget],
) -> Result<Vec<DatasetKey>, Stop> {
    let roots = BTreeSet::from_iter(targets.iter().map(|target| target.root));
    match roots.contains(&named) {
        true => Ok(roots.into_iter().collect()),
        false => Err(draft.illegal("an erasure must cover the table that it names")),
    }
}

/// Returns the erased keys under a table's present key. Rejects the entry if the table has changed
/// in a way that could have changed them since `seen`.
fn present_keys(
    draft: &Draft<'_>,
    table: &DatasetRecord,
    erased: &ErasedKeys,
    seen: LogIndex,
) -> Result<Option<KeyBlock>, Stop> {
    let history = SchemaHistory::of(draft.view(), table)?;
    let present = history.present();
    let selector = erased.select(&history, &present.schema);
    let selector = selector.filter(|_| !present.schema.key_columns.is_empty());
    // A clone has only the history of its source, which is checked too.
    let change = history.entries.windows(2).rfind(|it| !it[0].schema.has_key_of(&it[1].schema));
    let keyed_at = change.map(|pair| pair[1].since);
    let actual = match (selector.as_ref().is_some_and(|it| it.is_requested), table.dropped) {
        (true, _) => keyed_at.filter(|at| table.dataset.incarnation.0 < at.0).unwrap_or_default(),
        (false, true) => table.floor,
        (false, false) => catalog::counters(draft.view(), table.dataset)?.changed_at,
    };
    if seen < actual {
        return Err(Rejection::ExpectedIndex { expected: seen, actual }.into());
    }
    let block = selector.map(|it| block_of(it.keys.iter().map(Vec::as_slice))).transpose();
    block.map_err(|error| draft.illegal_value(&error))
}

fn block_of<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Result<KeyBlock, alluvium_types::Error> {
    let mut block = KeyBlockBuilder::default();
    for key in keys {
        block.push(key.to_vec(), 0)?;
    }
    block.build_set()
}

/// Hides the rows of some keys, and has all earlier rows sealed.
fn delete(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    keys: Option<&KeyBlock>,
) -> Result<(), Stop> {
    super::locks::forget_rows(draft, table.dataset)?;
    // Also in a dropped table: every later compaction must leave the rows out.
    upsert::put_blocks(draft, table, Vec::from_iter(keys.map(|it| it.as_bytes().to_vec())));
    if !table.dropped {
        let mut counters = catalog::counters(draft.view(), table.dataset)?;
        counters.changed_at = draft.index;
        counters.keys_hidden =
            counters.keys_hidden.saturating_add(keys.map_or(0, KeyBlock::len).into());
        draft.put_small(Table::Counters, Key::dataset(table.dataset), &counters);
        history::record_change(draft, table.dataset)?;
        attest::abandon_compactions(draft, table)?;
        seal::plan(draft, table)?;
    }
    Ok(())
}

fn put_targets(
    draft: &mut Draft<'_>,
    record: &ErasureRecord,
    mut targets: Vec<ErasureTarget>,
) -> Result<(), Stop> {
    let id = draft.index;
    draft.put(Table::ErasurePart, Key::erasure_part(id, ErasurePart::Targets), &targets)?;
    for key in targets.iter_mut().flat_map(|target| target.keys.iter_mut().flatten()) {
        *key = record.hash(key).to_vec();
    }
    draft.put(Table::ErasurePart, Key::erasure_part(id, ErasurePart::HashedTargets), &targets)
}

/// Refuses to erase from a table that has, or had, rows under another key: they would not be found.
fn check_same_key(
    draft: &Draft<'_>,
    table: &DatasetRecord,
    (root, named): &(DatasetKey, Schema),
) -> Result<(), Stop> {
    let (view, dataset) = (draft.view(), table.dataset);
    let schema = |version| catalog::schema(view, dataset, version, LogIndex::MAX);
    let own = schema(table.schema_version)?;
    let files = catalog::files(view, dataset, LogIndex::MAX)?;
    let mut is_same = catalog::root_of(view, dataset)? != *root || own.has_key_of(named);
    for version in BTreeSet::from_iter(files.iter().map(|file| file.schema_version)) {
        is_same &= version.is_provisional() || own.has_key_of(&schema(version)?);
    }
    match is_same {
        true => Ok(()),
        false => Err(draft.illegal(&format!(
            "table \"{}\" has rows under another primary key; expire its history from before the \
             key was changed, or purge it",
            table.name
        ))),
    }
}

fn enter(
    draft: &mut Draft<'_>,
    id: LogIndex,
    mut record: ErasureRecord,
    stage: ErasureStage,
) -> Result<(), Stop> {
    (record.stage, record.stage_since) = (stage, draft.index);
    if stage == ErasureStage::Complete {
        draft.delete(Table::ErasureQueue, Key::erasure(id));
    } else {
        record.confirmed.clear();
        draft.put_bytes(Table::ErasureQueue, Key::erasure(id), Vec::new());
    }
    draft.put(Table::Erasure, Key::erasure(id), &record)
}

fn confirm(
    draft: &mut Draft<'_>,
    id: LogIndex,
    stage: LogIndex,
    node: NodeId,
    problems: &[String],
) -> Result<(), Stop> {
    let mut record = found(draft, id, |it| it.stage_since == stage && it.stage.needs_members())?;
    record.confirmed.retain(|(other, _)| *other != node);
    record.confirmed.push((node, problems.to_vec()));
    record.confirmed.sort();
    draft.put(Table::Erasure, Key::erasure(id), &record)
}

fn advance(
    draft: &mut Draft<'_>,
    id: LogIndex,
    stage: LogIndex,
    seen: LogIndex,
) -> Result<(), Stop> {
    let mut record = found(draft, id, |it| it.stage_since == stage)?;
    let tables = catalog::families(draft.view(), &record.roots)?;
    let keys = tables.iter().map(|it| it.dataset);
    let next = match record.stage {
        ErasureStage::Rewriting => {
            tables.iter().try_for_each(|table| check_scanned(draft, table.dataset, id, seen))?;
            let views = catalog::materialized_over(draft.view(), keys)?;
            let next =
                if views.is_empty() { ErasureStage::Deleting } else { ErasureStage::Rebuilding };
            for view in views {
                upload::remove_all(draft, view.key())?;
                materialized::rebuild(draft, view)?;
            }
            next
        }
        ErasureStage::Rebuilding => {
            note_rebuilt(draft, id, catalog::materialized_over(draft.view(), keys)?)?;
            ErasureStage::Deleting
        }
        ErasureStage::Deleting => ErasureStage::Redacting { next: None },
        ErasureStage::Redacting { next } => redact::page(draft, id, &tables, next)?,
        ErasureStage::Purging => {
            let members = record.confirmed.drain(..).map(|(node, _)| node).collect();
            let (index, at_ms) = (draft.index, draft.now_ms);
            record.completion =
                Some(ErasureCompletion { index, at_ms, redacted_at: stage, members });
            ErasureStage::Complete
        }
        ErasureStage::Checking => ErasureStage::Complete,
        ErasureStage::Complete => return Err(wrong_stage(id)),
    };
    enter(draft, id, record, next)
}

/// Refuses to go on while a materialized view has rows or history from before its rebuild.
fn note_rebuilt(
    draft: &mut Draft<'_>,
    id: LogIndex,
    views: Vec<MaterializedView>,
) -> Result<(), Stop> {
    if views.iter().any(|it| it.progress.rebuild.is_some()) {
        return Err(wrong_stage(id));
    }
    let rebuilt = views.into_iter().map(|MaterializedView { table, .. }| RebuiltView {
        table: table.dataset,
        name: table.name,
        floor: table.floor,
    });
    draft.put(
        Table::ErasurePart,
        Key::erasure_part(id, ErasurePart::Views),
        &Vec::from_iter(rebuilt),
    )
}

/// Refuses to go on while a table has earlier rows outside the files that the leader saw at `seen`.
fn check_scanned(
    draft: &Draft<'_>,
    table: DatasetKey,
    id: LogIndex,
    seen: LogIndex,
) -> Result<(), Stop> {
    let files = catalog::files(draft.view(), table, LogIndex::MAX)?;
    let mut earlier = files.iter().filter(|file| file.predates(id));
    let deltas = catalog::deltas(draft.view(), table, LogIndex::MAX)?;
    let is_unseen = seen.0 < table.incarnation.0
        || earlier.any(|file| file.state == FileState::Planned || seen.0 < file.file.0)
        || deltas.first().is_some_and(|(index, _)| *index < id);
    if is_unseen { Err(wrong_stage(id)) } else { Ok(()) }
}

pub(super) fn check_none_since(
    draft: &Draft<'_>,
    table: DatasetKey,
    since: LogIndex,
) -> Result<(), Stop> {
    let (name, root) = (draft.live_dataset(table)?.name, catalog::root_of(draft.view(), table)?);
    match catalog::erasures(draft.view(), since)?.iter().any(|(_, it)| it.roots.contains(&root)) {
        true => Err(Rejection::Catalog(CatalogFault::Erasing(name.to_string())).into()),
        false => Ok(()),
    }
}

/// Keeps a table without a key in the trash until an erasure has rewritten its files: no tombstone
/// hides the erased rows there.
pub(super) fn admit_undrop(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    let view = draft.view();
    let schema = catalog::schema(view, table.dataset, table.schema_version, LogIndex::MAX)?;
    let root = catalog::root_of(view, table.dataset)?;
    for (id, record) in catalog::erasure_queue(view)? {
        if schema.key_columns.is_empty()
            && record.stage == ErasureStage::Rewriting
            && record.roots.contains(&root)
            && ErasedKeys::of(view, id)?.is_some_and(|keys| keys.has_targets())
        {
            return Err(Rejection::Catalog(CatalogFault::Erasing(table.name.to_string())).into());
        }
    }
    Ok(())
}

/// Keeps a new clone from carrying erased rows or keys past an erasure of its family.
pub(super) fn admit_clone(
    draft: &mut Draft<'_>,
    source: &DatasetRecord,
    at: LogIndex,
) -> Result<(), Stop> {
    if catalog::awaits_erasure(draft.view(), source.dataset, at)? {
        return Err(Rejection::Catalog(CatalogFault::Erasing(source.name.to_string())).into());
    }
    let root = catalog::root_of(draft.view(), source.dataset)?;
    for (id, record) in catalog::erasure_queue(draft.view())? {
        if matches!(record.stage, ErasureStage::Redacting { .. }) && record.roots.contains(&root) {
            enter(draft, id, record, ErasureStage::Redacting { next: None })?;
        }
    }
    Ok(())
}
