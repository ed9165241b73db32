//! Finds the segments of data files. A file that a clone shares can be searched with its owner's.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::utils::collect_columns;

use alluvium_materialize::lance::index::{IndexedVersion, Segment};
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileRecord, IndexRecord};
use alluvium_types::{DatasetKey, Field, LogIndex};

use super::IndexedFile;
use crate::table::parquet::FileScan;

/// A Lance table, and the index under which it has segments.
type Source = (Arc<dyn IndexedVersion>, IndexRecord);

/// Takes those of the files that have a segment.
pub(super) fn take_indexed(
    scan: &FileScan<'_>,
    index: &IndexRecord,
    files: &mut Vec<FileRecord>,
) -> PlanResult<Vec<IndexedFile>> {
    let (dataset, mut indexed) = (scan.dataset, Vec::new());
    let own = scan.scope.sources.system.indexed_version(&dataset.record);
    if let Some(own) = own.filter(|it| it.version().schema_version == dataset.record.schema_version)
    {
        indexed = take_from(scan, &(own, index.clone()), files)?;
    }
    let shared = files.iter().filter(|it| it.is_shared());
    for owner in BTreeSet::from_iter(shared.map(|it| it.owner(dataset.key()))) {
        if let Some(source) = source_of(owner, scan, index)? {
            let mut owned =
                Vec::from_iter(files.extract_if(.., |it| it.owner(dataset.key()) == owner));
            indexed.extend(take_from(scan, &source, &mut owned)?);
            files.append(&mut owned);
        }
    }
    Ok(indexed)
}

/// Returns another table's source, if it has such an index and the same columns that a scan reads.
fn source_of(
    owner: DatasetKey,
    scan: &FileScan<'_>,
    index: &IndexRecord,
) -> Result<Option<Source>, Error> {
    let (sources, own) = (&scan.scope.sources, &scan.dataset.schema);
    let view = sources.view.as_ref();
    let Some(table) = catalog::dataset(view, owner, LogIndex::MAX)?.filter(|it| !it.dropped) else {
        return Ok(None);
    };
    let version = sources.system.indexed_version(&table);
    let Some(version) = version.filter(|it| it.version().schema_version == table.schema_version)
    else {
        return Ok(None);
    };
    // The owner may be dropped at any time. The files are scanned then.
    let Ok(theirs) = catalog::schema(view, owner, table.schema_version, LogIndex::MAX) else {
        return Ok(None);
    };
    let filtered = scan.predicate.map(collect_columns).unwrap_or_default();
    let is_read = |(nth, field): &(usize, &Field)| {
        scan.projection.contains(nth)
            || index.columns.contains(&field.id)
            || own.key_columns.contains(&field.name)
            || filtered.iter().any(|it| it.name() == field.name)
    };
    let fits = own.fields.iter().enumerate().filter(is_read).all(|it| theirs.fields.contains(it.1));
    let serves =
        |it: &IndexRecord| it.columns == index.columns && it.method().is_like(index.method());
    Ok(fits.then_some(version).zip(catalog::indexes(view, owner)?.into_iter().find(serves)))
}

fn take_from(
    scan: &FileScan<'_>,
    (version, index): &Source,
    files: &mut Vec<FileRecord>,
) -> PlanResult<Vec<IndexedFile>> {
    let (dataset, scope, segments) = (scan.dataset, scan.scope, version.segments());
    let segment_of = |record: &FileRecord| {
        version.version().twin_of(record).and_then(|_| Segment::find(&segments, index, record.file))
    };
    let records: Vec<FileRecord> =
        files.extract_if(.., |record| segment_of(record).is_some()).collect();
    scope.stats.note_files(records.len(), 0);
    let (hidden_by, mut indexed) = (scan.tombstones(&records)?, Vec::new());
    for record in records {
        let segment = segment_of(&record).expect("it was just found").clone();
        let attested = record.attested().expect("a live file is attested");
        let admit = || scope.stores.admit(&dataset.record.bucket, dataset.key(), &record, attested);
        let deleted =
            scan.target(&record, hidden_by.as_ref())?.map(|it| admit().map(|open| (it, open)));
        let deleted = deleted.transpose()?;
        indexed.push(IndexedFile { record, segment, version: Arc::clone(version), deleted });
    }
    Ok(indexed)
}
