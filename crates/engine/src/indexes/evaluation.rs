//! Evaluation sets: a user's queries, with the keys of the rows that each should find.

use std::collections::BTreeMap;

use alluvium_materialize::Error as FileError;
use alluvium_materialize::lance::index::IndexedVersion;
use alluvium_query::{EVALUATION_COLUMNS, QueryEngine, QueryRequest, Scan, evaluated_key};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{FileId, LogIndex, Schema};
use arrow::array::{ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::DataType;
use futures::TryStreamExt as _;
use roaring::RoaringBitmap;

use crate::context::Context;
use crate::error::Error;
use crate::indexes::plan::StoredIndex;
use crate::indexes::recall::{Queries, vectors};

const QUERIES_MAX: usize = 1_000;
/// The stored vectors that are the queries without an evaluation set.
const DRAWN_QUERIES: u32 = 64;

fn texts(keys: &ArrayRef) -> Result<StringArray, alluvium_rows::Error> {
    Ok(alluvium_rows::cast::cast(keys, &DataType::Utf8)?.as_string().clone())
}

fn unusable(set: &DatasetRecord, reason: &str) -> Error {
    alluvium_query::Error::refused("22023", format!("evaluation set \"{}\" {reason}", set.name))
        .into()
}

/// Returns the queries that judge an index on a file. Without an evaluation set, they are its vectors.
pub(super) async fn queries(
    cx: &Context,
    engine: &QueryEngine,
    table: &DatasetRecord,
    index: &StoredIndex,
    version: &dyn IndexedVersion,
    file: FileId,
) -> Result<Option<Queries>, Error> {
    let set = catalog::tuning(cx.view(), table.dataset, &index.record.name)?.evaluation;
    let set = set.map(|it| catalog::dataset(cx.view(), it, LogIndex::MAX)).transpose()?.flatten();
    let Some(set) = set.filter(|it| !it.dropped) else {
        return Ok(Queries::draw(version, index, file, DRAWN_QUERIES).await?);
    };
    let schema = |it: &DatasetRecord| {
        catalog::schema(cx.view(), it.dataset, it.schema_version, LogIndex::MAX)
    };
    let key = evaluated_key((&schema(table)?, &index.column), &schema(&set)?)?.clone();

    let scan = Scan::of_key(set.dataset).columns(&EVALUATION_COLUMNS.map(str::to_owned));
    let mut rows = Box::pin(engine.run(scan, QueryRequest::at(cx.applied()))).await?;
    let (mut labelled, mut queries_of) = (Vec::new(), BTreeMap::<String, Vec<usize>>::new());
    while let Some(batch) = rows.try_next().await? {
        let lists = batch
            .column(1)
            .as_list_opt::<i32>()
            .filter(|_| batch.column(0).as_fixed_size_list_opt().is_some());
        let pairs = lists.ok_or_else(|| unusable(&set, "has changed"))?.iter().zip(vectors(&batch));
        for (expected, vector) in pairs.filter_map(|(expected, vector)| expected.zip(vector)) {
            for key in texts(&expected)?.iter().flatten() {
                queries_of.entry(key.to_owned()).or_default().push(labelled.len());
            }
            labelled.push((vector.to_vec(), RoaringBitmap::new()));
        }
        if QUERIES_MAX < labelled.len() {
            return Err(unusable(&set, &format!("has more than {QUERIES_MAX} queries")));
        }
    }

    let key = alluvium_rows::to_arrow(&Schema { fields: vec![key], key_columns: Vec::new() });
    let (mut reader, mut positions) =
        (version.read(file, &key).await.map_err(FileError::from)?, 0..);
    while let Some(batch) = reader.next().await.map_err(FileError::from)? {
        for (key, position) in texts(batch.column(0))?.iter().zip(&mut positions) {
            for nth in key.and_then(|it| queries_of.get(it)).into_iter().flatten() {
                labelled[*nth].1.insert(position);
            }
        }
    }
    let mut live = RoaringBitmap::from_iter(0..positions.start);
    version.version().files.get(&file).into_iter().for_each(|twin| live -= &twin.hidden);
    labelled.iter_mut().for_each(|(_, expected)| *expected &= &live);
    let found = Queries::labelled(index, live, labelled);
    found.map(Some).ok_or_else(|| unusable(&set, "expects no row of the table's largest data file"))
}
